"""A point is refused only if it must be, and in words that lead on."""

import json
import shlex
import time
from collections.abc import Iterator
from datetime import timedelta
from zoneinfo import ZoneInfo

import pytest

from builders.captured_cluster import captured_cluster
from builders.command_line import holdfast
from builders.continuous_log import CLUSTER
from builders.machine import run_merges
from builders.services import services_with
from holdfast.adapters.state import items
from holdfast.common.naming import SIGNATURE, backup_key
from holdfast.continuous.merge_runs import merge_point
from holdfast.continuous.points import resolve_point
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.continuous import RecoveryTarget


@pytest.fixture
def tokyo(monkeypatch: pytest.MonkeyPatch) -> Iterator[ZoneInfo]:
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "JST-9")
        time.tzset()
        yield ZoneInfo("Asia/Tokyo")
    time.tzset()


def test_an_unreadable_capture_state_blocks_only_the_points_that_it_vouches_for() -> None:
    cluster = captured_cluster()
    services = cluster.services
    cluster.hours(2)
    signed, newest = cluster.files("rollup")[-1].last, cluster.write()
    cluster.poll()
    with pytest.raises(PermanentError, match="capture_unreadable") as unreadable:
        items.capture_from(items.key(items.CAPTURES, CLUSTER) | {"state": {"S": "{}"}})
    services.captures.fail("get", *[unreadable.value] * 1000)

    def merge(target: RecoveryTarget, *allow: str) -> int:
        seed = f"{target}{allow}"
        return merge_point(
            services, CLUSTER, target, seed, sleep=lambda _: run_merges(services), allow=allow
        ).point.revision

    assert merge(RecoveryTarget(revision=signed)) == signed
    for target in (RecoveryTarget(revision=newest), RecoveryTarget(newest=True)):
        with pytest.raises(RefusedError, match=r"log_unsigned: .*capture_unreadable") as refused:
            resolve_point(services, CLUSTER, target)
        assert all(each in refused.value.hint for each in ("holdfast restore plan", "--allow log_unsigned"))
    assert merge(RecoveryTarget(newest=True), "log_unsigned") == newest
    report = cluster.timeline()
    assert (report.ranges[-1].last_revision, report.findings[0].code) == (signed, "capture_unreadable")


def test_a_refused_time_is_shown_as_it_was_typed(tokyo: ZoneInfo) -> None:
    cluster = captured_cluster()
    moment = cluster.timeline().ranges[0].start - timedelta(hours=1)
    typed = f"{moment.astimezone(tokyo):%Y-%m-%d %H:%M:%S}"
    command = ("object", "list", CLUSTER, "--at", typed)

    assert f"{typed} JST = {moment:%H:%M:%S} UTC is before" in holdfast(*command, services=cluster.services).stderr
    as_json = json.loads(holdfast(*command, "-o", "json", services=cluster.services).stderr)
    assert as_json["error"]["message"].startswith(f"{moment:%Y-%m-%d %H:%M:%S} UTC")


@pytest.mark.parametrize("command", ["restore", "extract -o nowhere"])
@pytest.mark.parametrize(
    ("options", "ending"),
    [
        ("--before-deletion ns/shop --into other", "add: -n shop"),
        ("--before-deletion deploy/shop/web --into other", "add: deploy/web -n shop"),
        ("--before-deletion ns/shop -n shop --storage-class a=b", "--help"),
    ],
)
def test_a_copy_without_a_selection_suggests_the_deleted_object(command: str, options: str, ending: str) -> None:
    name, *rest = command.split()
    result = holdfast("object", name, CLUSTER, *rest, *shlex.split(options), services=services_with())
    assert (result.code, result.stderr.rstrip().endswith(ending)) == (2, True), result.stderr


def test_points_whose_only_base_lost_its_signature_are_a_gap_until_the_next_backup() -> None:
    cluster = captured_cluster()
    bucket, base = cluster.services.bucket, cluster.timeline().ranges[0].bases[0].backup_id
    cluster.hours(2)
    bucket.remove([backup_key(CLUSTER, base, SIGNATURE)])
    assert (cluster.offered(), cluster.gaps(), cluster.has_alarm()) == ([], ["no_base"], True)

    cluster.proved_backup()
    first = cluster.revision
    cluster.hours(1)
    later = cluster.proved_backup()
    bucket.remove([backup_key(CLUSTER, later, SIGNATURE)])
    assert (cluster.offered(), cluster.gaps()) == (list(range(first, cluster.revision + 1)), ["no_base"])
