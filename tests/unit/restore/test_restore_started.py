"""The Started state with in-memory nodes: when a run gets its plan, and where a lost node's files come from."""

import json
from datetime import timedelta

import pytest

from builders.fake_node_backups import CLUSTER, attach_transport
from builders.fake_node_restores import RUN_NAME, RestorableNodes, restorable_cluster, run_started_state
from builders.fake_nodes import SURVEY, FakeNodes, failure
from builders.frames import framed_output
from builders.runs import failed
from builders.services import START, MemoryServices
from doubles.storage_faults import Fault, FaultyBucket, slow_down
from holdfast.catalogue.catalog import load_manifest
from holdfast.cli.restores.plan_view import _header
from holdfast.common.naming import run_key
from holdfast.errors import InvalidInputError, RefusedError, TransientError
from holdfast.formats.node_output.sections import sections
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import ChangeRequest, ChangeStartedEvent
from holdfast.restore.diagnosis.members import inspect_members
from holdfast.restore.records.run_state import LEASE_DURATION, find_plan, load_plan, resume_or_abort, run_of
from holdfast.restore.started import start
from holdfast.runs.leases import take_lease
from holdfast.runtime.handler import parse

HEALTHY = ("cluster_healthy",)


def urls(services: MemoryServices) -> bytes:
    return services.bucket.read(run_key(CLUSTER, RUN_NAME, "upload.txt"))


def test_the_run_has_no_plan_until_its_emergency_backup_exists() -> None:
    services, _, backup = restorable_cluster()
    request = ChangeRequest(cluster=CLUSTER, backup=backup, allow=HEALTHY)
    state = start(services, request, RUN_NAME, START, None)
    plans = []
    while state.poll:
        plans.append(find_plan(services, state.run))
        services.clock.advance(timedelta(seconds=state.poll.wait_s))
        state = start(services, request, RUN_NAME, START, state.poll)
    assert state.poll is None
    assert plans
    assert set(plans) == {None}
    plan = load_plan(services, state.run)
    assert services.bucket.read(f"{CLUSTER}/{plan.emergency}/manifest.json")


def test_a_plan_records_its_requester() -> None:
    services, _, backup = restorable_cluster()
    name = "arn:aws:iam::123456789012:user/ops"
    assert run_started_state(services, backup=backup, allow=HEALTHY, requested_by=name).requested_by == name


def test_steps_with_lost_reports_are_retried() -> None:
    """This covers the emergency backup, and the facts that a restore collects from a node."""
    services, nodes, backup = restorable_cluster()
    nodes.snapshot_results = [CommandResult(0, "")] * 2
    nodes.lost_facts = ["n2", "n2"]
    plan = run_started_state(services, backup=backup, allow=HEALTHY)
    assert plan.emergency
    manifest = load_manifest(services.bucket, CLUSTER, plan.emergency)[0]
    assert any("attempt 1" in warning and "report did not arrive" in warning for warning in manifest.warnings)


def test_a_failing_emergency_backup_is_retried_before_the_run_is_refused() -> None:
    services, nodes, backup = restorable_cluster()
    nodes.snapshot_results = [CommandResult(0, "", "no space left on device")] * 3
    with pytest.raises(RefusedError, match="no_emergency_snapshot") as raised:
        run_started_state(services, backup=backup, allow=HEALTHY)
    assert raised.value.hint.index("start another run") < raised.value.hint.index("--allow")


# Transient node failures are reported with their own code once all attempts are used up.
@pytest.mark.parametrize("code", ["node_snapshot_failed", "upload_unreachable", "node_etcd_not_running"])
def test_a_run_without_its_emergency_backup_is_refused_and_cannot_be_resumed(code: str) -> None:
    services, nodes, backup = restorable_cluster()
    nodes.snapshot_results = [failure(code)] * 3
    with pytest.raises(RefusedError) as raised:
        run_started_state(services, backup=backup, allow=HEALTHY)
    assert raised.value.code == "no_emergency_snapshot"
    assert code in raised.value.message
    assert urls(services) == b""
    assert services.bucket.unfinished == []

    record = services.runs.get(CLUSTER, RUN_NAME)
    assert find_plan(services, run_of(record)) is None
    for action in ("resume", "abort"):
        with pytest.raises(RefusedError, match="nothing_to_resume"):
            resume_or_abort(
                services, ChangeRequest.model_validate({"cluster": CLUSTER, action: RUN_NAME}), f"{RUN_NAME}-2"
            )


def test_the_plan_warns_if_the_emergency_backup_was_skipped() -> None:
    services, nodes, backup = restorable_cluster()
    nodes.snapshot_results = [failure("node_snapshot_failed")] * 3
    plan = run_started_state(services, backup=backup, allow=(*HEALTHY, "no_emergency_snapshot"))
    assert plan.emergency is None
    overridden = {finding.code: finding for finding in plan.findings}["no_emergency_snapshot"]
    assert (overridden.level, "node_snapshot_failed" in overridden.text) == ("warn", True)
    assert ("fallback", "no emergency backup: none could be taken") in _header(plan)
    page = services.bucket.read(run_key(CLUSTER, RUN_NAME, "runbook.md")).decode()
    assert "took an emergency backup" not in page
    assert services.leases.holder(CLUSTER) is None


def test_a_brief_store_outage_does_not_skip_the_emergency_backup() -> None:
    services, nodes, backup = restorable_cluster()

    def break_store(_node: str, command: Command) -> None:
        if "plan_url" in command.secrets:
            services.store = FaultyBucket(services.bucket, [Fault("put", slow_down)])

    nodes.on_command = break_store
    with pytest.raises(TransientError, match="storage_unavailable"):
        run_started_state(services, backup=backup, allow=HEALTHY)


def test_a_stopped_and_redriven_execution_starts_nothing() -> None:
    services, _, backup = restorable_cluster()
    run_started_state(services, backup=backup, allow=HEALTHY)
    record = services.runs.get(CLUSTER, RUN_NAME)
    services.runs.close(failed("run_aborted", run_id=RUN_NAME, job="restore"))
    with pytest.raises(RefusedError, match="lease_lost"):
        run_started_state(services, backup=backup, allow=HEALTHY)
    assert services.runs.get(CLUSTER, RUN_NAME).execution == record.execution


class OneLost(RestorableNodes):
    """Nodes of which n3 has only a kubelet and a container runtime."""

    def program(self, node: str, command: Command) -> CommandResult:
        if node != "n3" or "tool_names" not in command.values:
            result = super().program(node, command)
            if node == "n3" and "encryption_config" in command.values:
                fields = json.loads(result.stdout) | {"pods": [], "data_exists": False, "certificates": []}
                return CommandResult(0, json.dumps(fields))
            return result
        fields = dict(sections("n3", SURVEY, FakeNodes._survey(self, node)))
        gone = [name for name in fields if name.startswith(("manifest ", "etcd "))]
        return framed_output(SURVEY, {name: text for name, text in fields.items() if name not in gone})


def lost() -> tuple[MemoryServices, OneLost, str]:
    services, before, backup = restorable_cluster()
    nodes = OneLost(before.services)
    nodes.etcd_down = frozenset({"n3"})
    attach_transport(nodes)
    return services, nodes, backup


def test_a_lost_nodes_files_come_from_the_newest_backup_that_has_them() -> None:
    services, _, backup = lost()
    plan = run_started_state(services, replace="n3")
    names = [step.name for step in plan.steps]
    assert names.index("fetch-bundle") < names.index("swap-files") < names.index("remove-member")
    assert "start-kubelet" in names
    assert plan.bundle_keys == {"n3": f"{CLUSTER}/{backup}/n3/bundle.tar"}
    assert [finding.code for finding in plan.findings if backup in finding.text] == ["files_from_backup"]


def test_member_status_predicts_what_a_replacement_would_find() -> None:
    services, _, backup = lost()
    (spec,) = services.clusters.list()
    for refusals in ([], ["layout_unknown"]):
        (found,) = inspect_members(services, spec, f"look-{len(refusals)}", wait=lambda _: None).replacements
        assert (found.node, [each.code for each in found.refusals]) == ("n3", refusals)
        services.bucket.remove([f"{CLUSTER}/{backup}/manifest.json"])


def test_a_sealed_backup_is_used_if_none_is_verified() -> None:
    services, _, backup = lost()
    services.bucket.remove([f"{CLUSTER}/{backup}/verified.json"])
    assert run_started_state(services, replace="n3").bundle_keys


def test_the_layout_is_unknown_without_a_backup_of_the_nodes_files() -> None:
    services, _, backup = lost()
    services.bucket.remove([f"{CLUSTER}/{backup}/manifest.json"])
    with pytest.raises(RefusedError, match="layout_unknown"):
        run_started_state(services, replace="n3")


def test_a_node_that_has_its_files_keeps_them() -> None:
    services, nodes, _ = restorable_cluster()
    nodes.etcd_down = frozenset({"n3"})
    plan = run_started_state(services, replace="n3")
    assert "swap-files" not in [step.name for step in plan.steps]
    assert plan.bundle_keys == {}


def test_an_invalid_execution_name_is_refused_as_input() -> None:
    event = {"execution": {"Name": "a.b", "StartTime": START, "Input": {}}}
    with pytest.raises(InvalidInputError, match="Name"):
        parse(ChangeStartedEvent, event)


def test_a_run_keeps_its_lease_if_the_registry_is_unavailable_or_empty_between_polls() -> None:
    """Without the lease, another backup could start and abort the upload of the emergency backup."""
    services, _, backup = restorable_cluster()
    request = ChangeRequest(cluster=CLUSTER, backup=backup, allow=HEALTHY)
    state = start(services, request, RUN_NAME, START, None)
    services.clusters.fail("get", TransientError("state_unavailable", "the table is unavailable"))
    with pytest.raises(TransientError, match="state_unavailable"):
        start(services, request, RUN_NAME, START, state.poll)
    with pytest.raises(RefusedError, match="lease_held"):
        take_lease(services, CLUSTER, "a-backup", LEASE_DURATION)
    services.clusters.remove(CLUSTER)
    assert start(services, request, RUN_NAME, START, state.poll).run == state.run
