"""Drills of a point in the continuous log, with a real etcd, and how they are requested and scheduled."""

import json
from datetime import timedelta
from pathlib import Path

import pytest

from builders.chat_site import ANNA, chat_site
from builders.command_line import holdfast
from builders.continuous_log import CLUSTER
from builders.drills import drill_record
from builders.http_api import HttpApi
from builders.logged_objects import LoggedObjects, logged_objects
from builders.messages import mentions
from builders.single_backup import only_backup
from holdfast.api.chat.channel import answer
from holdfast.catalogue.drill_history import drill_results
from holdfast.catalogue.drill_records import write_record
from holdfast.catalogue.listing import backups_of
from holdfast.catalogue.rules.drill_record_key import drill_time
from holdfast.continuous.log import list_log
from holdfast.continuous.timeline import read_timeline
from holdfast.fleet.drills.rules.schedule import choose_point, slot_minute
from holdfast.fleet.drills.scheduler import schedule_drills
from holdfast.fleet.status.freshness import check_freshness
from holdfast.fleet.status.rules.metrics import freshness_metrics
from holdfast.models.access import AccessSpec
from holdfast.models.continuous import LogRange, RecoveryTarget
from holdfast.models.drill import DrillRequest, DrillResult
from holdfast.runs.services import Services

HOUR, DAY = timedelta(hours=1), timedelta(days=1)


@pytest.fixture
def objects() -> LoggedObjects:
    """After the backup, two ConfigMaps are created and one of them is deleted."""
    objects = logged_objects()
    objects.delete("deployments/shop/web")  # its API version would fail a drill
    for name in ("kept", "settings"):
        objects.put(f"configmaps/shop/{name}", "ConfigMap")
    objects.delete("configmaps/shop/settings")
    objects.cluster.capture()
    return objects


def drill_codes(services: Services) -> list[str]:
    return [each.code for each in check_freshness(services).clusters[0].findings if each.code.startswith("drill")]


def store(objects: LoggedObjects, result: DrillResult, reason: str) -> None:
    services = objects.cluster.services
    services.clock.advance(HOUR)
    record = drill_record(CLUSTER, only_backup(services), services.clock(), result, reason=reason)
    write_record(services.writer, record.model_copy(update={"backup_id": None}) if record.is_of_point else record)


def test_etcd_restores_the_point_before_a_deletion(objects: LoggedObjects, tmp_path: Path) -> None:
    services, revision = objects.cluster.services, objects.cluster.revision - 1
    options = ("--before-deletion", "cm/shop/settings", "--here", "--work-dir", str(tmp_path), "-o", "json")
    result = holdfast("drill", "run", CLUSTER, *options, services=services)
    record = result.value["drill"]
    assert (result.code, record["error"], record["reason"], record["backup_id"]) == (0, None, "point", None)
    assert (record["point"]["revision"], record["point"]["base"]) == (revision, only_backup(services))
    checks = {check["name"]: check for check in record["checks"] if check["status"] == "passed"}
    assert (checks["keys"]["found"], "hashkv" in checks) == ("5", True)  # the backup has 4
    assert "merge" in [step["name"] for step in record["steps"]]
    assert list(tmp_path.iterdir()) == []
    shown = holdfast("drill", "show", CLUSTER, services=services).stdout
    assert (mentions(shown, "point", f"revision {revision}"), mentions(shown, "record", "signed")) == (True, True)
    assert drill_results(services.reader, CLUSTER, services.clock()).restored is None


def test_a_failed_drill_of_a_point_is_no_verdict_on_its_base(objects: LoggedObjects, tmp_path: Path) -> None:
    services = objects.cluster.services
    key = list_log(services.bucket, CLUSTER)[-1].key
    services.bucket.put(key, services.bucket.read(key)[:-5] + b"12345")
    options = ("--revision", str(objects.cluster.revision), "--here", "--work-dir", str(tmp_path), "-o", "json")
    result = holdfast("drill", "run", CLUSTER, *options, services=services)
    assert (result.code, result.value["drill"]["result"], result.error["code"]) == (1, "failed", "log_damaged")
    (base,) = backups_of(services, CLUSTER).entries
    assert (base.state, base.failed_drill) == ("verified", "")
    assert drill_codes(services) == ["drill_point_failed"]
    assert next(freshness_metrics("holdfast", check_freshness(services)))["DrillsFailed"] == 1


def test_only_the_drill_of_another_point_clears_a_failure(objects: LoggedObjects) -> None:
    services = objects.cluster.services
    store(objects, "failed", "random-point")
    services.clock.advance(3 * DAY)
    store(objects, "passed", "newest")
    store(objects, "inconclusive", "point")
    assert drill_codes(services) == ["drill_point_failed"]
    store(objects, "passed", "point")
    assert drill_codes(services) == []
    store(objects, "inconclusive", "random-point")
    assert drill_codes(services) == ["drill_inconclusive"]


def test_the_record_of_a_backups_drill_has_no_new_field(objects: LoggedObjects) -> None:
    record = drill_record(CLUSTER, only_backup(objects.cluster.services), objects.now)
    assert not {"point", "target"} & {*record.model_dump(), *DrillRequest(cluster=CLUSTER).model_dump()}


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        (("--revision", "9999"), "point_unrecoverable"),
        (("--at", "2 days ago"), "point_unrecoverable"),
        (("--at", "teatime"), "time_invalid"),
        (("abc123", "--revision", "20"), "usage"),
    ],
)
def test_a_point_that_cannot_be_drilled_starts_nothing(
    objects: LoggedObjects, arguments: tuple[str, ...], code: str
) -> None:
    result = holdfast("drill", "run", CLUSTER, *arguments, "-o", "json", services=objects.cluster.services)
    assert (result.error["code"], objects.cluster.services.drills.payloads) == (code, {})


def test_the_api_and_the_chats_start_drills_of_points(objects: LoggedObjects) -> None:
    services, revision = objects.cluster.services, objects.cluster.revision
    group = {"name": "platform", "roles": ["operator"], "iam": ["arn:aws:iam::123456789012:role/platform"]}
    services.access.put(AccessSpec.model_validate({"groups": [group], "channel": {"roles": ["operator"]}}))
    api, path = HttpApi(services), f"/clusters/{CLUSTER}/drills"
    assert api.post(path, {"revision": revision, "backup": "latest"}).value["code"] == "input_invalid"
    assert api.post(path, {"revision": 9999}).value["code"] == "point_unrecoverable"
    assert api.post(path, {"revision": revision}).status == 202
    answer(services, "drill prod-1 before-deletion cm/shop/settings")
    with chat_site(services) as site:
        site.on_sleep = lambda _: services.drills.finish([*services.drills.payloads][-1])
        site.type_command(ANNA, "drill prod-1 at 30 seconds ago")
    by_api, by_channel, by_slack = (json.loads(each)["target"] for each in services.drills.payloads.values())
    assert (by_api["revision"], by_channel["before_deletion"], "at" in by_slack) == (revision, "cm/settings", True)


def test_one_night_a_week_drills_a_random_point_and_an_older_backup(objects: LoggedObjects) -> None:
    cluster, services = objects.cluster, objects.cluster.services
    newest = cluster.backup()
    cluster.capture(8 * DAY)
    now, requests = objects.now.replace(hour=3, minute=slot_minute(CLUSTER)), []
    for moment in (now + day * DAY + hour * HOUR for day in range(-6, 1) for hour in range(4)):
        if drill_id := schedule_drills(services, moment).started.get(CLUSTER):
            request = DrillRequest.model_validate_json(services.drills.payloads[f"{CLUSTER}-{drill_id}"])
            record = drill_record(CLUSTER, newest, drill_time(drill_id), etcd_version="", holdfast_version="")
            write_record(
                services.writer, record.model_copy(update={"backup_id": request.backup, "reason": request.reason})
            )
            requests.append(request)
    assert [each.reason for each in requests if each.reason != "newest"] == ["random-point", "random"]
    (moment,) = (each.target.at for each in requests if each.target and each.target.at)
    (found,) = read_timeline(services.reader, CLUSTER).ranges
    assert found.start <= moment <= found.end


def test_a_random_point_depends_on_its_seed_and_is_never_in_a_gap(objects: LoggedObjects) -> None:
    (found,) = read_timeline(objects.cluster.services.reader, CLUSTER).ranges
    start = found.start
    ranges: list[LogRange] = [
        found.model_copy(update={"start": start + first * HOUR, "end": start + last * HOUR})
        for first, last in ((0, 2), (5, 6))
    ]
    chosen = [choose_point(ranges, str(seed), start + HOUR) for seed in range(50)]
    assert {(each.at - start) // HOUR for each in chosen if each and each.at} == {1, 5}
    assert isinstance(chosen[0], RecoveryTarget)
    assert chosen[0] == choose_point(ranges, "0", start + HOUR)
    assert choose_point(ranges, "0", start + 7 * HOUR) is None
