"""The sequence of steps in an RKE1 restore.

As with kubeadm, every member is rebuilt from the snapshot. The control plane consists of Docker containers with restart
policies. The scripts in scripts/restore/ stop and start the containers by name.

- If etcd's data was deleted, Docker has started an empty cluster in its place. That cluster has a quorum, but Holdfast
  recognizes the loss, so the restore needs no override.
- The restore turns off the restart policies of the containers that it stops. The original policies are saved in
  `/etc/kubernetes/holdfast-RUN`.
"""

from collections.abc import Iterable, Sequence

from holdfast.common.timeouts import API_READY_S, DRAIN_S, TIMEOUT_MARGIN_S
from holdfast.models.restore import NodeCommand, RestoreStep
from holdfast.restore.execution.rules import data_steps, member_steps
from holdfast.restore.execution.rules.data_steps import node_command, unless_empty
from holdfast.restore.execution.rules.restore_task import RestoreTask, TaskNode, report_step

# RKE1's container names (rancher/rke: services/services.go).
ETCD, API, CONTROLLERS = "etcd", "kube-apiserver", ("kube-controller-manager", "kube-scheduler")
WATCHERS = ("kubelet", "kube-proxy")
# A run records each container that it stops in /etc/kubernetes/holdfast-RUN. facts.sh detects unfinished runs by
# looking for such folders next to the static pod folder, so it needs STATIC_PODS_DIR although RKE1 has no static pods.
_KUBERNETES = "/etc/kubernetes"
STATIC_PODS_DIR = f"{_KUBERNETES}/manifests"
CONTAINER_TIMEOUT_S = 120  # the timeout for a container to stop or start
DOCKER_ONLY = {"clients": "docker"}  # the only client that sees etcd's container and image


def restore_steps(task: RestoreTask) -> tuple[RestoreStep, ...]:
    members = [node for node in task.nodes if node.member]
    api_nodes = [node for node in task.nodes if node.apiserver]
    revision = task.revision + task.bump
    steps = (
        data_steps.fetch(task, members, phase="Shutdown"),
        _docker_only(member_steps.rebuild(task, members, members)),
        _stop(
            task,
            api_nodes,
            (API, *CONTROLLERS),
            "stop-api",
            "Stop the API servers, controllers and schedulers, so that nothing writes",
            drain_s=str(DRAIN_S),
        ),
        _stop(task, members, (ETCD,), "stop-etcd", "Stop etcd, and keep Docker from restarting it"),
        member_steps.swap(task.run_id, members),
        _start(task, members, (ETCD,), "start-etcd", "Start etcd on all nodes at once: it needs a quorum"),
        _docker_only(member_steps.etcd_ready(members, voters=len(members), revision=revision)),
        _docker_only(member_steps.count_keys(members, revision=revision, size=task.raw_size)),
        _docker_only(member_steps.reclaim_space(task, members)),
        _start_api(task, api_nodes),
        _start(task, api_nodes, CONTROLLERS, "start-controllers", "Start the controllers and schedulers"),
        _restart(task.nodes),
        # Clean up before any check that could fail: the downloads contain every Secret in plain text.
        data_steps.tidy(task.run_id, members),
        member_steps.node_ready(api_nodes),
        report_step(),
    )
    return tuple(step for step in steps if step is not None)


def _container_values(run_id: str, containers: Iterable[str]) -> dict[str, str]:
    stopped_manifests_dir = {"aside": f"{_KUBERNETES}/holdfast-{run_id}"}
    return stopped_manifests_dir | {"containers": " ".join(containers), "limit_s": str(CONTAINER_TIMEOUT_S)}


def _stop(
    task: RestoreTask, nodes: Sequence[TaskNode], containers: tuple[str, ...], name: str, title: str, **more: str
) -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name=name,
            phase="Shutdown",
            title=title,
            script="rke1/stop_containers",
            commands=tuple(node_command(each, _container_values(task.run_id, containers), more) for each in nodes),
            timeout_s=2 * CONTAINER_TIMEOUT_S + TIMEOUT_MARGIN_S,
            done_when="the containers have exited, and their restart policy is off",
            undo="rke1/put_containers_back",
        )
    )


def _start(
    task: RestoreTask, nodes: Sequence[TaskNode], containers: tuple[str, ...], name: str, title: str
) -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name=name,
            phase="RestartCluster",
            title=title,
            script="rke1/start_containers",
            commands=tuple(node_command(each, _container_values(task.run_id, containers)) for each in nodes),
            timeout_s=CONTAINER_TIMEOUT_S + TIMEOUT_MARGIN_S,
            done_when="the containers are running with their original restart policies",
        )
    )


def _start_api(task: RestoreTask, nodes: Sequence[TaskNode]) -> RestoreStep | None:
    limit = {"limit_s": str(API_READY_S)}
    return unless_empty(
        RestoreStep(
            name="start-api",
            phase="RestartCluster",
            title="Start the API servers",
            script="rke1/start_api",
            commands=tuple(
                node_command(each, _container_values(task.run_id, (API,)), member_steps.api_variables(each), limit)
                for each in nodes
            ),
            timeout_s=API_READY_S + TIMEOUT_MARGIN_S,
            done_when="/readyz returns ok",
        )
    )


def _restart(nodes: Sequence[TaskNode]) -> RestoreStep | None:
    values = {"containers": " ".join(WATCHERS), "limit_s": str(CONTAINER_TIMEOUT_S)}
    return unless_empty(
        RestoreStep(
            name="restart-kubelet",
            phase="RestartCluster",
            title="Restart kubelet and kube-proxy: their watches are ahead of the restored data",
            script="rke1/restart_containers",
            commands=tuple(node_command(each, values) for each in nodes if each.kubelet),
            timeout_s=2 * CONTAINER_TIMEOUT_S,
            done_when="both containers stay running",
        )
    )


def _docker_only(step: RestoreStep | None) -> RestoreStep | None:
    """Use only the docker CLI. crictl and ctr cannot see Docker's containers, and may take ten seconds to fail."""

    def with_docker(command: NodeCommand) -> NodeCommand:
        return command.model_copy(update={"values": command.values | DOCKER_ONLY})

    return step.model_copy(update={"commands": tuple(map(with_docker, step.commands))}) if step else None
