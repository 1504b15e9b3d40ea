"""Every sample event is valid input for its function, and does what its name says."""

import json
import re
from datetime import timedelta
from pathlib import Path
from typing import Any, cast

import pytest

from builders.continuous_log import logged_cluster
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from doubles.slack.people import SIGNING_SECRET
from holdfast.adapters.slack.request import parse_request as read_request
from holdfast.adapters.slack.signature import signature_for_worker
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.base import Model
from holdfast.models.cluster import LockSpec
from holdfast.models.drill import DrillRequest
from holdfast.models.fleet import FleetRequest
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import BackupRequest, BackupState
from holdfast.runs.services import Services
from holdfast.runtime.handler import settings
from template.handlers import BARE, HTTP, REACHING, USES, Watched, event_type_of, invoke, sample
from template.stack import ROOT

EVENTS = sorted((ROOT / "events").iterdir())
CLUSTER = "lab-a"
CHAIN = (
    "backup_started",
    "backup_snapshot",
    "backup_seal",
    "backup_verify",
    "backup_lock",
    "backup_retain",
    "backup_compare",
    "backup_finished",
)

# The event, the expected error code, and whether the sample's run already holds the lease.
ENDINGS = [
    ("backup_failed-not-started", "cluster_unknown", False),
    ("backup_failed-lease-held", "lease_held", True),
    ("backup_failed-snapshot-transient", "etcd_unavailable", True),
    ("backup_failed-function-killed", "function_killed", True),
    ("backup_failed-task-timeout", "phase_timeout", True),
    ("backup_stopped-aborted", "run_aborted", True),
    ("backup_stopped-failed", "input_too_large", False),
    ("backup_stopped-timed-out", "run_timeout", False),
]


@pytest.fixture
def services() -> MemoryServices:
    return services_with(cluster_spec(CLUSTER))


def watched(name: str, event: dict[str, Any], services: MemoryServices) -> tuple[Any, set[str]]:
    watch = Watched(services)
    return invoke(name, event, cast("Services", watch)), watch.used


def run_through(services: MemoryServices, until: str = "backup_finished") -> dict[str, tuple[Any, set[str]]]:
    """Invoke the samples of one scheduled run in state order, filling in Snapshot's result and the plan's hash."""
    results: dict[str, tuple[Any, set[str]]] = {}
    for name in CHAIN[: CHAIN.index(until) + 1]:
        event = sample(f"{name}-schedule")
        if "state" in event:
            event["state"]["plan_sha256"] = results["backup_started"][0].plan_sha256
        if name == "backup_seal":
            event["state"]["snapshot"] = results["backup_snapshot"][0].snapshot.model_dump(mode="json")
        results[name] = watched(name, event, services)
    return results


@pytest.mark.parametrize("path", EVENTS, ids=lambda path: path.name)
def test_sample_event_is_valid_for_its_function(path: Path) -> None:
    """Samples are named <function>-<case>.json. `console-…` samples are inputs for Start execution in the console."""
    match = re.fullmatch(r"([a-z_]+)-([a-z0-9-]+)\.json", path.name)
    assert match, "not named <function>-<case>.json"
    if match[1] in BARE:
        return  # covered by test_endpoint_turns_its_sample_into_the_workers_sample
    console_models: dict[str, type[Model]] = dict.fromkeys(("adopt", "backup", "verify"), BackupRequest)
    console_models["fleet"] = FleetRequest
    if match[1] in HTTP:
        assert json.loads(path.read_text())["requestContext"]["identity"]["userArn"]
        return
    expected = console_models.get(match[2], ChangeRequest) if match[1] == "console" else event_type_of(match[1])
    expected.model_validate(json.loads(path.read_text()))


def test_every_function_has_a_sample_event() -> None:
    assert {path.name.partition("-")[0] for path in EVENTS} == {*USES, "console"}


def test_endpoint_turns_its_sample_into_the_workers_sample() -> None:
    event = sample("chat_endpoint-command")
    request = read_request(event["body"].encode(), event["headers"]["X-Slack-Signature"])
    assert request is not None
    del request["trigger"]
    signature = signature_for_worker(SIGNING_SECRET, request)
    assert {"request": request, "signature": signature} == sample("chat_worker-command")


def test_every_input_on_the_console_page_is_valid() -> None:
    page = (ROOT / "docs/how-to/console.md").read_text()
    models: dict[str, type[Model]] = {
        "backup": BackupRequest,
        "drill": DrillRequest,
        "fleet": FleetRequest,
        "restore": ChangeRequest,
    }
    rows = re.findall(r"`STACK-([a-z]+)` \| `(\{.*\})` \|", page)
    assert len(rows) == 14
    for machine, given in rows:
        models[machine].model_validate_json(given)
    options = re.findall(r'`("(?:exact|prevent_dangers|allow)": [^`]+)`', page)
    assert len(options) == 3
    for option in options:
        ChangeRequest.model_validate_json(f'{{"cluster": "prod-1", "backup": "latest", {option}}}')


def test_the_console_page_sends_proofs_and_no_names() -> None:
    page = (ROOT / "docs/how-to/console.md").read_text()
    pasted = "\n".join(line for line in page.splitlines() if line.startswith(("    ", "|")))
    assert not re.search("requested_by|approved_by", pasted)
    assert re.findall(r'--arg proof "\$\(proof "(\w+):', pasted) == ["request", "approve"]


@pytest.mark.parametrize("name", sorted({*USES} - HTTP - BARE))
def test_function_rejects_an_unrelated_event(name: str) -> None:
    with pytest.raises(ValueError, match="validation error"):
        event_type_of(name).model_validate({"hello": "world"})


def test_the_samples_of_a_run_make_a_verified_backup(services: MemoryServices) -> None:
    results = run_through(services)
    observed = results["backup_started"][0].model_dump(include={"plan_sha256", "member_ids", "listed_members"})
    expected = sample("backup_snapshot-schedule")["state"] | observed
    assert results["backup_started"][0] == BackupState.model_validate(expected)
    assert results["backup_finished"][0].status == "succeeded"
    assert services.notifier.outcomes == [results["backup_finished"][0]]


def test_schedule_sample_starts_the_run_of_the_other_samples(services: MemoryServices) -> None:
    event = sample("start_backup-schedule")
    first, used = watched("start_backup", event, services)
    second, _ = watched("start_backup", event, services)
    assert (first.new, second.new) == (True, False)
    assert first.run_id == sample("backup_started-schedule")["run_id"]
    assert json.loads(services.executions.payloads[first.run_id]) == sample("backup_started-schedule")["input"]
    assert used - {"clock"} == {"executions"}


def test_group_schedule_starts_one_execution_for_all_its_clusters(services: MemoryServices) -> None:
    services.clusters.put(cluster_spec(CLUSTER, group="site-a"), replace=True)
    first, used = watched("start_backup", sample("start_backup-group"), services)
    assert FleetRequest.model_validate_json(services.fleets.payloads[first.execution]).clusters == (CLUSTER,)
    assert used - {"clock"} == USES["start_backup"] - {"executions"}


def test_version_watch_sample_starts_a_run_that_skips_the_backup(
    services: MemoryServices,
) -> None:
    first, _ = watched("start_backup", sample("start_backup-version-watch"), services)
    event = sample("backup_started-version-watch")
    assert first.run_id == event["run_id"]
    assert json.loads(services.executions.payloads[first.run_id]) == event["input"]
    state, used = watched("backup_started", event, services)
    assert "no API server" in state.skipped
    assert used <= USES["backup_started"] | {"clock", "etcd"}
    assert services.runs.list(CLUSTER, 10) == []


def test_capture_sample_starts_a_log_only_with_continuous_backup(services: MemoryServices) -> None:
    assert watched("capture", sample("capture-schedule"), services) == (None, {"clusters"})
    services.clusters.put(cluster_spec(CLUSTER, continuous=True), replace=True)
    state, used = watched("capture", sample("capture-schedule"), services)
    assert state == services.captures.get(CLUSTER)
    assert used - REACHING == USES["capture"] - {"grants", "notifier", "signing"}


def test_rollup_sample_signs_locks_and_later_deletes_segments() -> None:
    cluster = logged_cluster()
    services, event = cluster.services, sample("rollup-schedule") | {"cluster": "prod-1"}
    spec = services.clusters.get("prod-1").model_copy(update={"lock": LockSpec(mode="governance", days=1)})
    services.clusters.put(spec, replace=True)
    cluster.backup()
    cluster.capture()
    first, used = watched("rollup", event, services)
    services.clock.advance(timedelta(hours=1))
    second, used_later = watched("rollup", event, services)
    assert (len(first.written), second.deleted) == (1, 2)
    assert (used | used_later) - REACHING == USES["rollup"]


def test_console_run_needs_only_the_cluster_id(services: MemoryServices) -> None:
    event = sample("backup_started-console")
    assert event["input"] == sample("console-backup")
    state, _ = watched("backup_started", event, services)
    assert (state.run.cluster_id, state.run.kind) == (CLUSTER, "manual")


def test_adopting_a_snapshot_needs_no_additional_service(services: MemoryServices) -> None:
    place = {"bucket": "rancher", "credentials": "holdfast-store/rancher"}
    services.clusters.put(cluster_spec(CLUSTER, own_snapshots=place), replace=True)
    event = sample("backup_started-console") | {"input": sample("console-adopt")}
    watch = Watched(services)
    with pytest.raises(HoldfastError, match="own_snapshot_missing"):
        invoke("backup_started", event, cast("Services", watch))
    assert watch.used <= USES["backup_started"] | REACHING


def test_input_that_is_not_an_object_is_rejected(services: MemoryServices) -> None:
    with pytest.raises(HoldfastError, match="input_invalid"):
        watched("backup_started", sample("backup_started-console-text"), services)


@pytest.mark.parametrize(("name", "code", "leased"), ENDINGS)
def test_failed_run_is_reported_and_releases_its_lease(
    services: MemoryServices, name: str, code: str, leased: bool
) -> None:
    if leased:
        run_through(services, until="backup_snapshot")
    outcome, used = watched(name.partition("-")[0], sample(name), services)
    assert outcome.error.code == code
    assert services.notifier.outcomes == [outcome]
    assert used <= USES[name.partition("-")[0]] | {"clock"}
    services.leases.acquire(CLUSTER, "the next run", now=services.clock(), expires_at=services.clock())


def test_each_function_uses_only_the_listed_services(services: MemoryServices) -> None:
    """The tests of environments and roles rely on this list."""
    used = {name: seen for name, (_, seen) in run_through(services).items()}
    for name in ("backup_failed", "backup_stopped"):
        used[name] = set().union(
            *(watched(name, sample(case), services)[1] for case, _, _ in ENDINGS if case.startswith(name))
        )
    used["backup_started"] |= watched("backup_started", sample("backup_started-version-watch"), services)[1]
    for name, seen in used.items():
        assert seen - {"clock", "etcd"} <= USES[name], name
    assert used["backup_started"] - {"clock", "etcd"} == USES["backup_started"] - {"signing"}  # only for a merge


def test_freshness_check_writes_metrics_and_reports_each_change_once(
    services: MemoryServices, capsys: pytest.CaptureFixture[str]
) -> None:
    first, used = watched("check_freshness", sample("check_freshness-rule"), services)
    assert (first.checked, first.late, first.has_notified) == (1, 1, True)
    # Only a continuous log needs the captures, and only a backup with bundles needs the secrets bucket.
    assert used - {"clock"} == USES["check_freshness"] - {"captures", "secrets_reader"}
    documents = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert [(each["Stack"], each["ClustersStale"]) for each in documents] == [("holdfast", 1)]
    again, _ = watched("check_freshness", sample("check_freshness-rule"), services)
    assert again.has_notified is False

    run_through(services)
    written = [json.loads(line) for line in capsys.readouterr().out.splitlines() if "BackupBytes" in line]
    assert [each["ClusterId"] for each in written] == [CLUSTER]
    third, _ = watched("check_freshness", sample("check_freshness-rule"), services)
    assert (third.late, third.has_notified) == (0, True)
    assert [change.cleared for change in services.notifier.freshness] == [(), (CLUSTER,)]


def test_metrics_are_written_even_if_publishing_fails(
    services: MemoryServices, capsys: pytest.CaptureFixture[str]
) -> None:
    services.notifier.fail("publish_freshness", PermanentError("notify_access_denied", "no"))
    with pytest.raises(PermanentError, match="notify_access_denied"):
        watched("check_freshness", sample("check_freshness-rule"), services)
    assert '"ClustersStale": 1' in capsys.readouterr().out


@pytest.mark.parametrize(
    ("name", "case", "expected"),
    [
        ("notify_slack", "alarm", "FreshnessNotCheckedAlarm"),
        ("notify_slack", "freshness", "lab-a: stale"),
        ("notify_webhook", "outcome", '"code": "etcd_unreachable"'),
    ],
)
def test_topic_message_is_forwarded_to_the_webhook(
    services: MemoryServices, monkeypatch: pytest.MonkeyPatch, name: str, case: str, expected: str
) -> None:
    monkeypatch.setenv("HOLDFAST_NOTIFY_SECRET", "holdfast-notify/x")
    services.credentials.put("holdfast-notify/x", '{"url": "https://hooks.example/a"}')
    settings.cache_clear()
    _, used = watched(name, sample(f"{name}-{case}"), services)
    settings.cache_clear()
    ((_, body, _),) = services.webhook_sender.sent
    assert expected in body.decode()
    assert used - REACHING == USES[name]


def test_topic_message_is_forwarded_to_amazon_q(services: MemoryServices) -> None:
    _, used = watched("notify_amazon_q", sample("notify_amazon_q-alarm"), services)
    (forwarded,) = map(json.loads, services.notifier.texts)
    assert "FreshnessNotCheckedAlarm" in forwarded["content"]["title"]
    assert used == USES["notify_amazon_q"]
