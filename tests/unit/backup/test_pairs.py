"""A snapshot and its bundle are kept together on their node, uploaded separately, and never mixed with others."""

import hashlib
from datetime import timedelta
from typing import Any

import pytest

from builders.etcd_facts import endpoint, etcd_facts, status
from builders.fake_nodes import FakeNodes, failure, nodes_spec
from builders.openshift_facts import openshift_survey
from builders.services import START, MemoryServices, services_with
from builders.single_backup import rewrite_manifest
from builders.specs import cluster_spec
from doubles.memory_transports import MemoryTransport
from holdfast.backup.backup import put_manifest, start
from holdfast.backup.node_snapshot import poll_node_snapshot
from holdfast.backup.rules.backup_plan import plan_backup
from holdfast.backup.secrets import bundle_secrets, nodes_with_secrets
from holdfast.catalogue.signing import load_signed
from holdfast.common.naming import backup_id
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.command import Command
from holdfast.models.plan import BackupPlan, MemberChoice
from holdfast.models.run import BackupRequest, BackupRun, BackupState

CLUSTER = "prod-1"
BACKUP = backup_id(START, "manual", "x")
RUN = f"{CLUSTER}-{BACKUP}"
DRIVER = distribution_of("openshift")


class Site:
    """One run in its Snapshot state, with in-memory hosts."""

    def __init__(self, *, force: bool = False, **answers: Any) -> None:
        spec = nodes_spec(driver="openshift")
        self.services: MemoryServices = services_with(spec)
        self.commands: list[tuple[str, Command]] = []
        self.hosts = FakeNodes(
            self.services, on_command=lambda node, command: self.commands.append((node, command)), **answers
        )
        self.transport: MemoryTransport = self.hosts.transport(polls=0)
        member = MemberChoice(
            endpoint=endpoint(1), member_id="a1", name="etcd-1", version="3.5.18", reason="it", node="n1"
        )
        self.plan: BackupPlan = plan_backup(
            spec,
            etcd_facts(*(status(number) for number in (1, 2, 3))),
            member,
            findings=(),
            surveys=tuple(openshift_survey(number) for number in (1, 2, 3)),
            run_id=RUN,
            backup=BACKUP,
            kind="manual",
            now=START,
            force=force,
            saves_pair=DRIVER.snapshot_includes_bundle,
        )
        run = BackupRun(run_id=RUN, cluster_id=CLUSTER, backup_id=BACKUP, kind="manual", started_at=START)
        self.state = BackupState(run=run, bundled=True)

    def snapshot(self) -> BackupState:
        """Poll once."""
        self.state = poll_node_snapshot(self.services, self.transport, DRIVER, self.plan, self.state)
        return self.state

    def snapshots(self) -> BackupState:
        while self.snapshot().pending:
            self.services.clock.advance(timedelta(seconds=60))
        return self.state

    def secrets(self) -> BackupState:
        self.state = bundle_secrets(self.services, self.transport, DRIVER, self.plan, self.state)
        return self.state

    def commands_with(self, name: str) -> list[tuple[str, Command]]:
        return [(node, command) for node, command in self.commands if name in command.secrets]


def test_the_bundle_from_the_snapshots_own_step_is_uploaded_and_then_removed() -> None:
    site = Site()
    state = site.snapshots()
    assert state.kept == f"{RUN}.snapshot.snapshot.1"
    assert not state.possibly_dirty
    assert nodes_with_secrets(site.plan) == ("n1",)
    done = site.secrets()
    ((node, command),) = site.commands_with("bundle_url")
    assert state.snapshot
    assert (node, command.values["kept"], command.values["snapshot_sha256"]) == (
        "n1",
        state.kept,
        state.snapshot.sha256,
    )
    assert [bundle.node for bundle in done.bundles] == ["n1"]
    assert ("n1", state.kept) in site.transport.cancelled


def test_a_retry_first_removes_the_previous_attempt_and_its_files() -> None:
    site = Site(snapshot_results=[failure("openshift_progressing", "the etcd operator is progressing")])
    pending = site.snapshot().pending
    assert pending
    assert pending.wait_s == 270, "a rollout takes minutes"
    first, second = (f"{RUN}.snapshot.snapshot.{attempt}" for attempt in (1, 2))
    assert [(step.key, step.replaces) for step in pending.steps] == [(second, first)]
    assert site.snapshots().kept == second
    assert ("n1", first) in site.transport.cancelled


def test_an_endless_rollout_fails_the_backup_after_three_attempts() -> None:
    site = Site(snapshot_results=[failure("openshift_progressing")] * 3)
    with pytest.raises(HoldfastError) as raised:
        site.snapshots()
    assert (raised.value.code, raised.value.family) == ("openshift_progressing", "transient")


@pytest.mark.parametrize("reported", [False, True])
@pytest.mark.parametrize("force", [False, True])
def test_a_pair_is_possibly_dirty_if_it_was_forced_or_the_node_reports_so(force: bool, reported: bool) -> None:
    site = Site(force=force, edit=lambda report: report | {"possibly_dirty": reported})
    state = site.snapshots()
    assert state.possibly_dirty == (force or reported)
    ((_, command),) = site.commands_with("plan_url")
    assert command.values["force"] == ("1" if force else "")


@pytest.mark.parametrize("code", ["openshift_pair_lost", "upload_denied"])
def test_the_backup_fails_without_its_bundle(code: str) -> None:
    site = Site(bundle_results={"n1": [failure(code)]})
    site.snapshots()
    with pytest.raises(HoldfastError) as raised:
        site.secrets()
    assert raised.value.code == code


def test_a_failed_bundle_upload_is_retried_from_the_same_files() -> None:
    site = Site(bundle_results={"n1": [failure("upload_unreachable")]})
    kept = site.snapshots().kept
    assert site.secrets().pending
    assert ("n1", kept) not in site.transport.cancelled
    assert site.secrets().bundles
    assert [command.values["kept"] for _, command in site.commands_with("bundle_url")] == [kept, kept]


def test_the_manifest_records_the_release_and_that_the_backup_was_forced() -> None:
    site = Site(force=True)
    site.snapshots()
    state = site.secrets()
    assert state.snapshot
    digest = hashlib.sha256(b"x").hexdigest()
    manifest = put_manifest(site.services, site.plan, state, state.snapshot, plan_sha256=digest)
    assert manifest.possibly_dirty
    assert manifest.source.platform_version == "4.18.12"
    assert any("possibly dirty" in warning for warning in manifest.warnings)


def test_a_seal_that_is_retried_after_an_update_keeps_the_manifest_of_the_earlier_build() -> None:
    site = Site()
    site.snapshots()
    state = site.secrets()
    assert state.snapshot
    put_manifest(site.services, site.plan, state, state.snapshot, plan_sha256="0" * 64)
    rewrite_manifest(site.services, BACKUP, holdfast_version="0.1.0")
    earlier = load_signed(site.services, CLUSTER, BACKUP)
    assert put_manifest(site.services, site.plan, state, state.snapshot, plan_sha256="0" * 64) == earlier.manifest
    with pytest.raises(RefusedError) as caught:
        put_manifest(site.services, site.plan, state, state.snapshot, plan_sha256="1" * 64)
    assert caught.value.code == "object_exists"
    assert load_signed(site.services, CLUSTER, BACKUP) == earlier


def test_the_release_is_unknown_after_a_rollout_during_the_backup() -> None:
    """The rollout may have started an upgrade. The pair is then from a newer release, or from two releases."""
    site = Site(snapshot_results=[failure("openshift_progressing", "the etcd operator is progressing")])
    site.snapshots()
    state = BackupState.model_validate_json(site.secrets().model_dump_json())
    assert state.snapshot
    manifest = put_manifest(site.services, site.plan, state, state.snapshot, plan_sha256="0" * 64)
    assert manifest.source.platform_version == ""


def test_the_release_stays_known_after_any_other_failed_attempt() -> None:
    site = Site(snapshot_results=[failure("upload_unreachable")])
    site.snapshots()
    state = site.secrets()
    assert state.snapshot
    manifest = put_manifest(site.services, site.plan, state, state.snapshot, plan_sha256="0" * 64)
    assert manifest.source.platform_version == "4.18.12"


def test_an_archive_that_stays_on_its_host_is_not_uploaded() -> None:
    site = Site()
    site.plan = site.plan.model_copy(update={"keep_at": "/var/lib/holdfast-old/run-1/emergency"})
    assert site.snapshots().kept is None
    ((_, command),) = site.commands_with("plan_url")
    assert command.values["keep_at"] == "/var/lib/holdfast-old/run-1/emergency"


@pytest.mark.parametrize("spec", [nodes_spec(), cluster_spec("prod-1", driver="openshift")], ids=["kubeadm", "direct"])
def test_force_is_refused_if_there_is_no_check_to_override(spec: Any) -> None:
    services = services_with(spec)
    with pytest.raises(RefusedError) as refused:
        start(services, BackupRequest(cluster=spec.id, force=True), RUN, START)
    assert refused.value.code == "force_unsupported"


def test_the_vendors_script_cannot_run_over_exec_alone() -> None:
    site = Site()
    site.transport.capabilities = frozenset({"exec"})
    with pytest.raises(RefusedError) as refused:
        site.snapshot()
    assert refused.value.code == "openshift_needs_hosts"
