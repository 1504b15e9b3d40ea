"""The first state of the OpenShift version watch, on a host that runs the real survey script."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path

import pytest

from builders.fake_nodes import FakeNodes, nodes_spec
from builders.messages import mentions
from builders.openshift_host import OC_OUTPUTS, openshift_host, run_survey
from builders.services import START, MemoryServices
from builders.single_backup import CLUSTER, one_backup, only_backup, rewrite_manifest
from holdfast.backup import backup
from holdfast.backup.version_watch import last_backup, start_if_changed
from holdfast.common.naming import run_key, scheduled_run_id
from holdfast.common.timeouts import LEASE_DURATION
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.command import CommandResult
from holdfast.models.plan import BackupPlan
from holdfast.models.run import BackupRequest, BackupState

NOW = START + timedelta(hours=6)
RUN = scheduled_run_id(CLUSTER, NOW, "version-changed")
REQUEST = BackupRequest(cluster=CLUSTER, kind="recurring", when="version-changed")
VERSION = "clusterversion version"
OPERATORS = "clusteroperators"


@dataclass
class OpenShift(FakeNodes):
    """One host. `answers` overrides the default responses of its API."""

    folder: Path = Path()
    answers: dict[str, str | None] = field(default_factory=dict)
    asked: int = 0

    def _survey(self, node: str) -> CommandResult:
        del node
        self.asked += 1
        return run_survey(self.folder / f"ask-{self.asked}", self.folder / "root", outputs=self.answers)


def version_row(version: str, progressing: str = "False") -> str:
    return f"{version}\t{progressing}\t2026-03-01T08:00:00Z"


@pytest.fixture
def host(tmp_path: Path) -> OpenShift:
    """Return a cluster on 4.18.12 whose only backup was taken on 4.18.11."""
    services = one_backup()
    rewrite_release(services, "4.18.11")
    services.clusters.put(nodes_spec(CLUSTER, count=1, driver="openshift"), replace=True)
    openshift_host(tmp_path / "root")
    made = OpenShift(services, count=1, members=1, folder=tmp_path)
    services.transport = made.transport()
    services.clock.now = NOW
    return made


def rewrite_release(services: MemoryServices, version: str, **changes: object) -> None:
    backup = only_backup(services)
    source = json.loads(services.bucket.read(f"{CLUSTER}/{backup}/manifest.json"))["source"]
    rewrite_manifest(services, backup, source=source | {"platform_version": version}, **changes)


def run_started_phase(
    host: OpenShift, before_each: Callable[[], None] = lambda: None, *, run: str = RUN
) -> BackupState:
    """Run Started until nothing is pending, passing the state through JSON between calls."""
    state: BackupState | None = None
    for _ in range(20):
        before_each()
        state = start_if_changed(host.services, REQUEST, run, NOW, state.pending if state else None)
        state = BackupState.model_validate_json(state.model_dump_json())
        if state.pending is None:
            return state
        host.services.clock.advance(timedelta(seconds=state.pending.wait_s))
    raise AssertionError("the Started phase never finished")


def skip_reason(host: OpenShift) -> str:
    """Assert that the run is skipped without storing or announcing anything, and return the reason."""
    before = dict(host.services.bucket.objects)
    state = run_started_phase(host)
    assert state.skipped
    assert state.plan_sha256 is None
    assert host.services.bucket.objects == before
    assert host.services.runs.list(CLUSTER, 10)[0].run_id != RUN
    assert host.services.leases.holder(CLUSTER) != RUN
    assert len(host.services.notifier.outcomes) == 1
    return state.skipped


def test_version_change_starts_a_backup_with_the_reason(host: OpenShift) -> None:
    state = run_started_phase(host)
    assert (state.skipped, state.run.run_id, state.run.kind) == (None, RUN, "recurring")
    assert host.services.leases.holder(CLUSTER) == RUN
    assert host.services.runs.get(CLUSTER, RUN).status == "running"
    plan = BackupPlan.model_validate_json(host.services.bucket.read(run_key(CLUSTER, RUN, "plan.json")))
    assert plan.findings[0].code == "version_changed"
    assert mentions(plan.findings[0].text, "runs 4.18.12", only_backup(host.services), "4.18.11")


def test_backup_records_the_new_version_and_the_next_check_skips(host: OpenShift) -> None:
    state = run_started_phase(host)
    for phase in (backup.take_snapshot, backup.take_secrets):
        state = phase(host.services, state)
        while state.pending:
            host.services.clock.advance(timedelta(seconds=state.pending.wait_s))
            state = phase(host.services, state)
    assert backup.seal(host.services, state).source.platform_version == "4.18.12"
    host.services.leases.release(CLUSTER, RUN)
    next_run = scheduled_run_id(CLUSTER, NOW + timedelta(hours=1), "version-changed")
    assert mentions(run_started_phase(host, run=next_run).skipped, f"{state.run.backup_id}", "current", "4.18.12")


@pytest.mark.parametrize("now_is", [version_row("4.18.12"), version_row("4.18.12", "True"), None])
def test_started_backup_continues_whatever_version_a_retry_sees(host: OpenShift, now_is: str | None) -> None:
    """Simulates a function that is killed right after it takes the lease."""
    host.services.runs.fail("open", TransientError("state_unavailable", "the test says so"))
    with pytest.raises(TransientError, match="state_unavailable"):
        run_started_phase(host)
    host.answers[VERSION] = now_is
    state = run_started_phase(host)
    assert state.skipped is None
    assert state.plan_sha256
    assert host.services.leases.holder(CLUSTER) == RUN


@pytest.mark.parametrize(
    ("answers", "why"),
    [
        ({VERSION: version_row("4.18.11")}, "current version 4.18.11"),
        ({VERSION: version_row("4.18.12", "True")}, "upgrading to 4.18.12"),
        ({VERSION: None}, "no API server"),
        (
            {OPERATORS: OC_OUTPUTS[OPERATORS].replace("etcd\tTrue\tFalse", "etcd\tTrue\tTrue")},
            "[openshift_progressing]",
        ),
    ],
)
def test_check_skips_quietly_if_the_version_is_unchanged_or_the_cluster_is_not_ready(
    host: OpenShift, answers: Mapping[str, str | None], why: str
) -> None:
    host.answers.update(answers)
    assert why in skip_reason(host)


def test_check_skips_if_there_is_no_earlier_backup(host: OpenShift) -> None:
    services = host.services
    services.bucket.remove([key for key in list(services.bucket.objects) if "/runs/" not in key])
    assert "no backup yet" in skip_reason(host)


def test_check_skips_while_another_run_holds_the_lease(host: OpenShift) -> None:
    now = host.services.clock()
    host.services.leases.acquire(CLUSTER, "the other run", now=now, expires_at=now + LEASE_DURATION)
    assert "[lease_held]" in skip_reason(host)
    assert host.services.leases.holder(CLUSTER) == "the other run"


def test_a_version_check_takes_no_lease(host: OpenShift) -> None:
    host.answers[VERSION] = version_row("4.18.11")
    owners: set[str | None] = set()
    assert run_started_phase(host, lambda: owners.add(host.services.leases.holder(CLUSTER))).skipped
    assert owners == {None}


@pytest.mark.parametrize("error", [TransientError, PermanentError])
def test_unreachable_hosts_cause_no_notification(host: OpenShift, error: type[HoldfastError]) -> None:
    transport = host.transport()
    transport.fail("run", *[error("node_unreachable", "nobody answers")] * 10)
    host.services.transport = transport
    assert "node_unreachable" in skip_reason(host)


def test_removed_cluster_causes_no_notification(host: OpenShift) -> None:
    host.services.clusters.remove(CLUSTER)
    assert "[cluster_unknown]" in skip_reason(host)


def test_possibly_dirty_backup_is_ignored(host: OpenShift) -> None:
    rewrite_release(host.services, "4.18.12", possibly_dirty=True)
    assert last_backup(host.services, CLUSTER) is None


def test_backup_without_a_recorded_version_triggers_a_new_one(host: OpenShift) -> None:
    rewrite_release(host.services, "")
    assert run_started_phase(host).skipped is None
