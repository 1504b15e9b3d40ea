"""Write access to the bucket alone is not enough to get a plan executed or approved."""

import json

import pytest

from builders.changes import RUN, begin, end, record_approval, record_step, restore_plan
from builders.fake_node_backups import CLUSTER as DOUBLED
from builders.fake_node_restores import RUN_NAME, restorable_cluster, run_started_state
from builders.fake_nodes import nodes_spec
from builders.phases import STEPS, PhaseScene, phase_scene
from builders.services import services_with
from holdfast.common.naming import run_key
from holdfast.errors import RefusedError
from holdfast.models.approval import Approval
from holdfast.models.restore import ChangeFailedEvent, ChangeRequest, ExecutionContext, RestorePlan
from holdfast.models.run import CaughtError
from holdfast.restore.outcomes.outcome import decide
from holdfast.restore.records.run_state import find_approval, resume_or_abort, run_of
from holdfast.restore.source.emergency import load

CLUSTER = "prod-1"
PLAN = restore_plan(steps=STEPS)


def tampered_plan() -> RestorePlan:
    """Return a plan with a different snapshot and data directory."""
    text = PLAN.model_dump_json().replace("/var/lib/etcd", "/var/lib/evil")
    return RestorePlan.model_validate_json(text).model_copy(update={"snapshot_key": f"{CLUSTER}/evil.db"})


def overwrite(scene: PhaseScene, plan: RestorePlan) -> None:
    """Overwrite the plan in the bucket, together with a matching approval."""
    approval = Approval(cluster=CLUSTER, digest=plan.digest, approved_by="ops", approved_at=scene.services.clock())
    scene.services.bucket.put(run_key(CLUSTER, RUN, "plan.json"), plan.model_dump_json().encode())
    scene.services.bucket.put(run_key(CLUSTER, RUN, "approval.json"), approval.model_dump_json().encode())


def test_an_overwritten_plan_and_approval_reach_no_node() -> None:
    scene = phase_scene(PLAN)
    overwrite(scene, tampered_plan())
    with pytest.raises(RefusedError, match="plan_changed"):
        scene.poll("Shutdown")
    assert scene.nodes.ran == []


def test_a_tampered_plan_is_not_rolled_back_either() -> None:
    """Rollback scripts also run as root, and need no approval."""
    scene = phase_scene(PLAN)
    record_step(scene.services, "stop-api", status="started")
    overwrite(scene, tampered_plan())
    with pytest.raises(RefusedError, match="plan_changed"):
        scene.poll("Rollback")
    assert scene.nodes.ran == []


def test_an_approval_written_directly_to_the_bucket_is_ignored() -> None:
    scene = phase_scene(PLAN)
    overwrite(scene, PLAN)
    assert find_approval(scene.services, scene.run) is None


def test_a_resumed_run_keeps_its_plan_and_approval() -> None:
    services = services_with(nodes_spec())
    begin(services)
    record_approval(services)
    end(services, code="node_unreachable", phase="Restore")
    state = resume_or_abort(services, ChangeRequest(cluster=CLUSTER, resume=RUN), f"{RUN}-2")
    assert state.approved


def test_a_resumed_run_does_not_trust_an_approval_that_is_only_in_the_bucket() -> None:
    scene = phase_scene(PLAN)
    overwrite(scene, PLAN)
    end(scene.services, code="node_unreachable", phase="Restore")
    assert not resume_or_abort(scene.services, ChangeRequest(cluster=CLUSTER, resume=RUN), f"{RUN}-2").approved


def test_a_plan_cannot_be_changed_while_it_waits_for_the_emergency_backup() -> None:
    services, _, backup = restorable_cluster()
    run_started_state(services, backup=backup, allow=("cluster_healthy",))
    key = run_key(DOUBLED, RUN_NAME, "emergency.json")
    stored = json.loads(services.bucket.read(key))
    stored["plan"]["snapshot_key"] = f"{DOUBLED}/evil.db"
    services.bucket.put(key, json.dumps(stored).encode())
    with pytest.raises(RefusedError, match="plan_changed"):
        load(services, run_of(services.runs.get(DOUBLED, RUN_NAME)))


def test_a_failure_is_still_handled_if_the_plan_was_overwritten() -> None:
    scene = phase_scene(PLAN)
    record_step(scene.services, "stop-api", status="started")
    overwrite(scene, tampered_plan())
    execution = ExecutionContext.model_validate({"Name": RUN, "StartTime": scene.services.clock()})
    caught = CaughtError(Error="RefusedError", Cause="{}")
    failure = decide(scene.services, ChangeFailedEvent(execution=execution, run=scene.run, error=caught))
    assert not failure.goes_back
