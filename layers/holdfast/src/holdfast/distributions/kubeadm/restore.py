"""The sequence of steps in a kubeadm restore or replacement.

The new data is built next to the old while the cluster still runs. Then all API servers stop, and then all etcd
members. No data is swapped until all have stopped, because a surviving member would serve the old data. Everything
before `swap` can be rolled back.

Members join as learners, which do not vote until they have caught up. Each step that changes the member list
first checks that enough voters are healthy.

- Listed workers get the API's new address before the controllers start, which would otherwise declare them dead. Those
  under `transport.nodes` also get a kubelet restart. A worker's kubelet that is stopped stays so.
- Static pods other than the control plane's, such as kube-vip, keepalived and haproxy, are never stopped.

Everything stops before the swap. API servers, controllers and schedulers are killed after one second, so buffered audit
events may be lost. Then etcd stops cleanly. The swap follows within seconds.
"""

from collections.abc import Iterable, Sequence

from holdfast.common.timeouts import ETCD_READY_S, TIMEOUT_MARGIN_S
from holdfast.distributions.kubeadm import file_steps, move_steps, steps, values
from holdfast.models.node import EtcdUnit
from holdfast.models.restore import ChangePhase, RestoreStep
from holdfast.restore.execution.rules import data_steps, member_steps
from holdfast.restore.execution.rules.data_steps import data_paths, node_command
from holdfast.restore.execution.rules.member_steps import etcd_access_variables, initial_cluster
from holdfast.restore.execution.rules.renewal import renew_certificates
from holdfast.restore.execution.rules.restore_task import ReplaceTask, RestoreTask, TaskNode, report_step

OptionalSteps = Iterable[RestoreStep | None]


def restore_steps(task: RestoreTask) -> tuple[RestoreStep, ...]:
    members = [node for node in task.nodes if node.member]
    api_nodes = [node for node in task.nodes if node.apiserver or node.desired_pods]
    if task.mode == "one-first":
        return _without_none(
            [
                *_restore_data(task, members[:1]),
                data_steps.move_data_aside(task.run_id, members[1:]),
                *steps.start_etcd(task.run_id, members[:1]),
                _ready(task, members[:1]),
                *_join_others(task, members),
                *_restart_control_plane(task, members, api_nodes),
            ]
        )
    return _without_none(
        [
            *_restore_data(task, members),
            *steps.start_etcd(task.run_id, members),
            _ready(task, members),
            *_restart_control_plane(task, members, api_nodes),
        ]
    )


def _restore_data(task: RestoreTask, members: Sequence[TaskNode]) -> OptionalSteps:
    bundle_nodes = [node for node in task.nodes if node.bundle] if task.mode in ("full", "new-hosts") else []
    joiners = [node for node in task.nodes if node.member] if task.mode == "one-first" else []
    joins = {node.node: initial_cluster(joiners[:number]) for number, node in enumerate(joiners[1:], start=2)}
    return [
        data_steps.fetch(task, members, phase="Shutdown"),
        member_steps.rebuild(task, members, members),
        data_steps.fetch_bundle(task.run_id, bundle_nodes, phase="Shutdown"),
        file_steps.edit_bundles(task.run_id, task.relocation, bundle_nodes, initial_cluster(members), joins=False),
        renew_certificates(task.run_id, bundle_nodes, phase="Shutdown"),
        move_steps.adapt_files(task.run_id, task.relocation, bundle_nodes, initial_cluster(members), phase="Shutdown"),
        move_steps.check_alone(task.run_id, task.relocation, bundle_nodes, phase="Shutdown"),
        file_steps.check_files(task.run_id, task.nodes, task.relocation, joins),
        steps.stop_api(task.run_id, task.nodes, drain=False),
        *steps.stop_etcd(task.run_id, task.nodes),
        file_steps.edit_kept_files(task.run_id, bundle_nodes),
        steps.swap_files(task.run_id, bundle_nodes, only_missing=task.keeps_files),
        member_steps.swap(task.run_id, members),
        steps.start_kubelet(bundle_nodes, with_events=True),
        steps.enable_units(bundle_nodes, with_events=True),
    ]


def _ready(task: RestoreTask, members: Sequence[TaskNode], name: str = "etcd-ready") -> RestoreStep | None:
    return member_steps.etcd_ready(members, voters=len(members), revision=task.revision + task.bump, name=name)


def _join_others(task: RestoreTask, members: Sequence[TaskNode]) -> OptionalSteps:
    """Join the other members one at a time. Adding a learner does not affect the quorum."""
    first, join_steps = members[0], []
    for number, new in enumerate(members[1:], start=2):
        voters = number - 1
        join_steps += [
            add_learner(first, new, f"voters: still {voters}", name=f"add-learner-{number}"),
            _join(task.run_id, new, initial_cluster(members[:number]), f"join-files-{number}"),
            *steps.start_etcd(task.run_id, [new], name=f"start-etcd-{number}"),
            promote(first, new, task.raw_size, f"voters afterwards: {number}", name=f"promote-{number}"),
            _ready(task, members[:number], name=f"etcd-ready-{number}"),
        ]
    return join_steps


def _restart_control_plane(
    task: RestoreTask, members: Sequence[TaskNode], api_nodes: Sequence[TaskNode]
) -> OptionalSteps:
    return [
        member_steps.count_keys(members, revision=task.revision + task.bump, size=task.raw_size),
        member_steps.reclaim_space(task, members),
        steps.start_api(task.run_id, api_nodes),
        move_steps.point_to_api(task.relocation, (*task.nodes, *task.workers)),
        steps.start_controllers(task.run_id, api_nodes),
        move_steps.publish_address(task.run_id, task.relocation, task.former_hosts, task.nodes),
        steps.restart_kubelet(task.nodes),
        # Clean up before any check that could fail: the downloads contain every Secret in plain text.
        data_steps.tidy(task.run_id, [node for node in task.nodes if node.member or node.bundle]),
        member_steps.node_ready(api_nodes),
        steps.write_watch(task.run_id, api_nodes),
        report_step(),
    ]


def replace_steps(task: ReplaceTask) -> tuple[RestoreStep, ...]:
    """Replace one member while the others keep running. The API server that depends on it is stopped first."""
    target = [task.node]
    quorum_before, quorum_after_removal, quorum_after_promotion = task.tallies
    member_name = task.member_name or (task.node.member.name if task.node.member else "")
    bundle_nodes = [task.node] if task.node.bundle else []
    bystanders = [each for each in task.bystanders if each not in task.others]
    name = task.node.node
    stop_etcd_title = f"Stop etcd on {name}; the other members keep running"
    return _without_none(
        [
            file_steps.check_files(
                task.run_id, [*target, *task.bystanders], task.relocation, {name: task.initial_cluster}
            ),
            _titled(steps.stop_api(task.run_id, target), f"Stop the API server, controllers and scheduler on {name}"),
            *(_titled(step, stop_etcd_title) for step in steps.stop_etcd(task.run_id, target)),
            data_steps.fetch_bundle(task.run_id, bundle_nodes),
            file_steps.edit_bundles(task.run_id, task.relocation, bundle_nodes, task.initial_cluster, joins=True),
            renew_certificates(task.run_id, bundle_nodes),
            move_steps.adapt_files(task.run_id, task.relocation, bundle_nodes, task.initial_cluster, phase="Restore"),
            move_steps.check_alone(task.run_id, task.relocation, bundle_nodes, phase="Restore"),
            steps.swap_files(task.run_id, bundle_nodes),
            remove_member(task.helper, member_name, task.member_id, quorum_before) if task.member_id else None,
            data_steps.move_data_aside(task.run_id, target),
            steps.start_kubelet(bundle_nodes),
            steps.enable_units(bundle_nodes, with_events=False),
            _with_api(add_learner(task.helper, task.node, quorum_after_removal, name="add-learner"), task.helper),
            _join(task.run_id, task.node, task.initial_cluster, "join-files"),
            *steps.start_etcd(task.run_id, target),
            promote(task.helper, task.node, task.raw_size, quorum_after_promotion, name="promote"),
            member_steps.etcd_ready([*task.others, task.node], voters=task.voters, revision=0),
            _titled(steps.start_api(task.run_id, target), f"Start the API server on {name}"),
            _titled(steps.start_controllers(task.run_id, target), f"Start the controllers and scheduler on {name}"),
            move_steps.point_to_api(task.relocation, (*task.bystanders, *task.workers)),
            move_steps.publish_address(task.run_id, task.relocation, (), (*task.others, *bystanders, task.node)),
            data_steps.tidy(task.run_id, target),
            member_steps.node_ready(target),
            steps.write_watch(task.run_id, target),
            report_step(),
        ]
    )


def _with_api(step: RestoreStep, helper: TaskNode) -> RestoreStep:
    """Record how the helper reaches its API server, through which node_objects.py brings back a deleted Node."""
    command = node_command(helper, step.commands[0].values, member_steps.api_variables(helper))
    return step.model_copy(update={"commands": (command,)}) if helper.apiserver else step


def _titled(step: RestoreStep | None, title: str) -> RestoreStep | None:
    return step.model_copy(update={"title": title}) if step else None


def _without_none(candidates: OptionalSteps) -> tuple[RestoreStep, ...]:
    return tuple(step for step in candidates if step is not None)


def remove_member(helper: TaskNode, name: str, member_id: str, tally: str) -> RestoreStep:
    removal = {"name": name, "member_id": member_id, "limit_s": str(ETCD_READY_S)}
    return RestoreStep(
        name="remove-member",
        phase="Restore",
        title=f"Remove {name or member_id} from the member list ({tally})",
        script="remove_member",
        commands=(node_command(helper, etcd_access_variables(helper), removal),),
        timeout_s=ETCD_READY_S + TIMEOUT_MARGIN_S,
        done_when="the member is no longer listed",
        no_return=True,
    )


def add_learner(
    helper: TaskNode, new: TaskNode, tally: str, *, name: str, phase: ChangePhase = "RestartCluster"
) -> RestoreStep:
    return RestoreStep(
        name=name,
        phase=phase,
        title=f"Add {new.name} to the member list as a learner ({tally})",
        script="add_learner",
        commands=(
            node_command(
                helper, etcd_access_variables(helper), values.member_add_values(new), {"limit_s": str(ETCD_READY_S)}
            ),
        ),
        timeout_s=ETCD_READY_S + TIMEOUT_MARGIN_S,
        done_when="the member is listed as a learner",
    )


def _join(run_id: str, new: TaskNode, initial_cluster: str, name: str) -> RestoreStep | None:
    if new.settings:
        return file_steps.edit_to_join(run_id, new, initial_cluster, name)
    return join_files(run_id, new, initial_cluster, name=name)


def join_files(run_id: str, new: TaskNode, initial_cluster: str, *, name: str) -> RestoreStep:
    """Return the step for a node whose settings are unknown."""
    if new.etcd_unit:
        return _join_unit(run_id, new, new.etcd_unit, initial_cluster, name)
    paths = data_paths(run_id, new) | values.stopped_manifests_dir(run_id, new)
    return RestoreStep(
        name=name,
        phase="RestartCluster",
        title=f"Edit the etcd manifest on {new.name} to join the existing cluster",
        script="join_files",
        commands=(node_command(new, paths, {"initial_cluster": initial_cluster}),),
        timeout_s=TIMEOUT_MARGIN_S,
        done_when="the manifest lists all members and has --initial-cluster-state=existing",
    )


def _join_unit(run_id: str, new: TaskNode, unit: EtcdUnit, initial_cluster: str, name: str) -> RestoreStep:
    files = {"settings_file": unit.settings_file or "", "files": "\n".join(unit.files)}
    return RestoreStep(
        name=name,
        phase="RestartCluster",
        title=f"Edit {unit.settings_file or unit.name} on {new.name} to join the existing cluster",
        script="join_unit",
        commands=(node_command(new, data_paths(run_id, new), files, {"initial_cluster": initial_cluster}),),
        timeout_s=TIMEOUT_MARGIN_S,
        done_when="etcd's settings list all members, and its initial cluster state is `existing`",
    )


def promote(helper: TaskNode, new: TaskNode, size: int, tally: str, *, name: str) -> RestoreStep:
    limit = values.learner_sync_timeout_s(size)
    return RestoreStep(
        name=name,
        phase="RestartCluster",
        title=f"Promote {new.name} once it has caught up ({tally})",
        script="promote",
        commands=(
            node_command(
                helper,
                etcd_access_variables(helper),
                {"name": values.member_add_values(new)["name"], "limit_s": str(limit)},
            ),
        ),
        timeout_s=limit + TIMEOUT_MARGIN_S,
        done_when="the member is listed as a voter",
    )
