"""The steps of an OpenShift member replacement. A step builder returns None if its step is not needed.

The steps run on a healthy control-plane host, and use that host's API server and etcd member. The exceptions are the
steps that stop a crashing member and handle its data: they run on that member's own host. Everything before
`remove-member` can be rolled back.

Each step rechecks its preconditions before changing anything, because hours may pass between planning and approval.
"""

from collections.abc import Iterable

from holdfast.common.timeouts import ETCD_READY_S, TIMEOUT_MARGIN_S
from holdfast.distributions.openshift import shared_steps as shared
from holdfast.distributions.openshift.shared_steps import (
    OC_S,
    ROLLOUT_S,
    MemberTask,
    access,
    limit,
    member_secrets,
    node_command,
    work_dir,
)
from holdfast.models.restore import RestoreStep
from holdfast.restore.execution.rules.restore_task import report_step

OptionalSteps = Iterable[RestoreStep | None]


def replace_steps(task: MemberTask) -> tuple[RestoreStep, ...]:
    steps = (*_prepare(task), *_remove(task), *_recreate(task), *_finish(task))
    return tuple(step for step in steps if step is not None)


def _prepare(task: MemberTask) -> OptionalSteps:
    """Yield the reversible steps. A crashing member's data is moved aside, so that the member stops crashing."""
    yield still_lost(task)
    if task.procedure == "machine":
        yield save_machine(task)
    if task.host:
        yield shared.stop_pods(task.run_id, [task.host], ("etcd",), name="stop-etcd")
        yield shared.put_data_aside(task.run_id, [task.host])


def _remove(task: MemberTask) -> OptionalSteps:
    """Remove the member, and only then turn the quorum guard off.

    Once the guard is off, the etcd operator starts any pending rollouts, which restart etcd.
    """
    yield remove_member(task)
    if task.guarded:
        yield shared.guard_off(task.helper, task.run_id, phase="Restore" if task.member_id else "Shutdown")
    yield delete_secrets(task)
    if task.procedure in ("machine", "machine-set"):
        yield delete_machine(task)


def _recreate(task: MemberTask) -> OptionalSteps:
    """Bring up a new machine or the same host. The operator then adds the member.

    As in the vendor's procedure, all lost hosts are recreated before anything waits for the operator's rollouts.
    """
    if task.procedure == "machine":
        yield create_machine(task)
    if task.procedure == "machine-set" or task.lacks_machine:
        yield await_machine(task)
    elif task.procedure == "by-hand":
        yield await_host(task)
    if not task.others_lost:
        yield rejoin(task)
    if task.redeploys:
        yield from (shared.redeploy(task.helper, task.run_id, kind) for kind in shared.REDEPLOYED_KINDS)


def _finish(task: MemberTask) -> OptionalSteps:
    if not task.others_lost:
        yield members_settled(task)
    if task.guarded:
        yield shared.guard_on(task.helper, task.run_id, phase="Finished")
    if task.host:
        yield shared.tidy(task.run_id, [task.host])
    yield report_step()


# Terminating an unresponsive instance can be slow, and a new machine must install, reboot and join.
MACHINE_GONE_S = 30 * 60
MACHINE_READY_S = 60 * 60
QUERY_S = 120


def still_lost(task: MemberTask) -> RestoreStep:
    values = {"member_id": task.member_id, "node_name": task.name, "corrupt": "1" if task.corrupt else ""}
    ready = {"node_wanted": "ready" if task.procedure == "same-node" else "lost"}
    return RestoreStep(
        name="still-lost",
        phase="Shutdown",
        title=f"Check that the member on {task.name} is still down, and that the others have a quorum without it",
        script="openshift/still_lost",
        commands=(node_command(task.helper, access(task.helper), values, ready, limit(QUERY_S)),),
        timeout_s=3 * QUERY_S,
        done_when="the member is unreachable, and enough others are healthy",
    )


def save_machine(task: MemberTask) -> RestoreStep:
    return RestoreStep(
        name="save-machine",
        phase="Shutdown",
        title=f"Write the manifest of Machine {task.new_machine}, based on {task.machine}",
        script="openshift/save_machine",
        commands=(node_command(task.helper, _machine_values(task), limit(QUERY_S)),),
        timeout_s=2 * QUERY_S,
        done_when="the manifest has the old one's labels and spec, and no providerID",
        undo="openshift/forget_machine",
    )


def remove_member(task: MemberTask) -> RestoreStep | None:
    if not task.member_id:
        return None
    # Check again that the member is lost: if the run stopped after `still_lost`, the member may have returned since.
    removal = {"name": task.name, "member_id": task.member_id, "lost": "" if task.corrupt else "1"}
    return RestoreStep(
        name="remove-member",
        phase="Restore",
        title=f"Remove {task.name} from the member list ({task.tallies[0]})",
        script="remove_member",
        commands=(node_command(task.helper, access(task.helper), removal, limit(ETCD_READY_S)),),
        timeout_s=ETCD_READY_S + TIMEOUT_MARGIN_S,
        done_when="the member is no longer listed",
        no_return=True,
    )


def delete_secrets(task: MemberTask) -> RestoreStep:
    return RestoreStep(
        name="delete-secrets",
        phase="Restore",
        title=f"Delete the three certificate secrets of the member on {task.name} ({task.tallies[1]})",
        script="openshift/delete_secrets",
        commands=(
            node_command(task.helper, work_dir(task.run_id), {"secrets": member_secrets(task.name)}, limit(OC_S)),
        ),
        timeout_s=3 * OC_S,
        done_when="the three original secrets are gone",
        no_return=True,
    )


def delete_machine(task: MemberTask) -> RestoreStep | None:
    """Delete the Machine. With a ControlPlaneMachineSet, it may remain until its replacement is up."""
    if not task.machine:
        return None
    wait_until_gone = task.procedure == "machine"
    done = "the Machine is gone" if wait_until_gone else "the deletion has been requested"
    values = _machine_values(task) | {"gone": "1" if wait_until_gone else ""}
    return RestoreStep(
        name="delete-machine",
        phase="Restore",
        title=f"Delete the Machine {task.machine} and its instance",
        script="openshift/delete_machine",
        commands=(node_command(task.helper, values, limit(MACHINE_GONE_S)),),
        timeout_s=2 * MACHINE_GONE_S + QUERY_S,
        done_when=done,
        no_return=True,
    )


def create_machine(task: MemberTask) -> RestoreStep:
    return RestoreStep(
        name="create-machine",
        phase="RestartCluster",
        title=f"Create the Machine {task.new_machine}, and wait for its node",
        script="openshift/create_machine",
        commands=(node_command(task.helper, _machine_values(task), limit(MACHINE_READY_S)),),
        timeout_s=MACHINE_READY_S + QUERY_S,
        done_when="the Machine is Running and its node Ready",
    )


def await_machine(task: MemberTask) -> RestoreStep:
    """Wait for a new Machine. If a person must create it, wait briefly and then stop, as `await_host` does."""
    limit_s = QUERY_S if task.instructions else MACHINE_READY_S + MACHINE_GONE_S
    values = {"machine": task.machine, "known": " ".join(task.existing_machines), "instructions": task.instructions}
    creator = "a person" if task.instructions else "the ControlPlaneMachineSet"
    return RestoreStep(
        name="await-machine",
        phase="RestartCluster",
        title=f"Wait for {creator} to create a Machine, and for its node",
        script="openshift/await_machine",
        commands=(node_command(task.helper, values, limit(limit_s)),),
        timeout_s=limit_s + QUERY_S,
        done_when="a new Machine is Running, its node is Ready, and the old Machine is gone",
    )


def await_host(task: MemberTask) -> RestoreStep:
    """Wait briefly for the host. If it is not back, stop the run with instructions; the user then resumes it."""
    values = {"node_name": task.name, "instructions": task.instructions}
    return RestoreStep(
        name="await-host",
        phase="RestartCluster",
        title=f"Check that host {task.name} is back; if not, stop with instructions",
        script="openshift/await_host",
        commands=(node_command(task.helper, values, limit(QUERY_S)),),
        timeout_s=2 * QUERY_S,
        done_when="its node is Ready",
    )


def rejoin(task: MemberTask) -> RestoreStep:
    """Wait for the member. If the node is reused, nothing triggers the operator, so force a redeployment right away."""
    patience_s = 0 if task.procedure == "same-node" else shared.REDEPLOY_AFTER_S
    return shared.rejoin(task.helper, task.run_id, voters=task.voters, size=task.raw_size, patience_s=patience_s)


def members_settled(task: MemberTask) -> RestoreStep:
    return RestoreStep(
        name="members-settled",
        phase="Finished",
        title="Wait until all etcd pods are Ready at the same revision, and the operator sees all members",
        script="openshift/members_settled",
        commands=(node_command(task.helper, access(task.helper), {"voters": str(task.voters)}, limit(ROLLOUT_S)),),
        timeout_s=ROLLOUT_S + TIMEOUT_MARGIN_S,
        done_when="EtcdMembersAvailable is True, and all nodes are at the latest revision",
    )


def _machine_values(task: MemberTask) -> dict[str, str]:
    return work_dir(task.run_id) | {"machine": task.machine, "new_machine": task.new_machine}
