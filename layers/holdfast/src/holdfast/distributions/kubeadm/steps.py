"""Steps that stop, restore, restart and check a kubeadm control plane.

A step is None if no node needs it. Every step before the point of no return either changes nothing or has an undo. Old
data is renamed, never deleted.

Restored data gets the file mode and SELinux label of the old data. Its owner is the user in etcd's manifest or, if the
manifest names none, the owner of the old data. On new machines, kubelet and the container runtime are set to start at
boot. The final check creates and deletes a ConfigMap in `kube-system`; if a policy, webhook or quota denies that, the
outcome has a warning.

A kubelet that has not reached an API server since it started stops no pod. So if the cluster is down, or a pod still
runs after 55 s, Holdfast restarts kubelet and kills the containers. It also restarts kubelet if a pod has not started
after 25 s, which ends a CrashLoopBackOff.
"""

from collections.abc import Iterable

from holdfast.common.timeouts import (
    API_READY_S,
    DRAIN_S,
    PODS_S,
    TIMEOUT_MARGIN_S,
    UNIT_S,
)
from holdfast.distributions.kubeadm import values
from holdfast.distributions.kubeadm.values import API, CONTROLLERS
from holdfast.models.restore import NodeCommand, RestoreStep
from holdfast.restore.execution.rules import member_steps
from holdfast.restore.execution.rules.data_steps import Nodes, data_paths, node_command, unless_empty
from holdfast.restore.execution.rules.restore_task import TaskNode, have_settings
from holdfast.runs.rules.etcdctl import CONTAINER


def nodes_with(nodes: Nodes, containers: Iterable[str], *, desired: bool = False) -> list[TaskNode]:
    names = set(containers)
    return [
        node
        for node in nodes
        if names & {file.container for file in (node.desired_pods if desired else node.current_pods)}
    ]


def _at_once(node: TaskNode) -> dict[str, str]:
    """Return the variables that stop crashing pods without waiting for kubelet, and clear their back-off."""
    return {"drain_s": "0", "patience_s": "0"} if node.was_crashing else {}


def _needs_kubelet(node: TaskNode) -> dict[str, str]:
    """kubelet may stop between the plan and its approval. A node that gets its files also gets kubelet started."""
    return {"needs_kubelet": "1"} if node.kubelet and not node.bundle else {}


def stop_api(run_id: str, nodes: Nodes, *, drain: bool = True) -> RestoreStep | None:
    """Without `drain`, the containers are killed after DRAIN_S instead of waiting for their watches to end."""
    names = (API, *CONTROLLERS)
    limit = {} if drain else {"drain_s": str(DRAIN_S)}
    return unless_empty(
        RestoreStep(
            name="stop-api",
            phase="Shutdown",
            title="Stop the API servers, controllers and schedulers, so that nothing writes",
            script="stop_pods",
            commands=tuple(
                node_command(each, values.pods(run_id, each, names), limit | _at_once(each), _needs_kubelet(each))
                for each in nodes_with(nodes, names)
            ),
            timeout_s=PODS_S + TIMEOUT_MARGIN_S,
            done_when="their containers have stopped on every node",
            undo="put_pods_back",
        )
    )


def stop_etcd(run_id: str, nodes: Nodes) -> list[RestoreStep | None]:
    pods, units = nodes_with(nodes, (CONTAINER,)), [node for node in nodes if node.unit]
    step = RestoreStep(
        name="stop-etcd",
        phase="Shutdown",
        title="Stop etcd and wait until it has exited",
        script="stop_pods",
        commands=tuple(node_command(each, values.pods(run_id, each, (CONTAINER,)), _at_once(each)) for each in pods),
        timeout_s=PODS_S + TIMEOUT_MARGIN_S,
        done_when="no etcd container is running",
        undo="put_pods_back",
    )
    unit = step.model_copy(
        update={
            "name": "stop-etcd-units" if pods else "stop-etcd",
            "script": "stop_unit",
            "commands": tuple(node_command(each, values.unit(each), {"run_id": run_id}) for each in units),
            "timeout_s": UNIT_S + TIMEOUT_MARGIN_S,
            "done_when": "the systemd unit is inactive",
            "undo": "put_unit_back",
        }
    )
    return [unless_empty(step), unless_empty(unit)]


def swap_files(run_id: str, nodes: Nodes, *, only_missing: bool = False) -> RestoreStep | None:
    def command(node: TaskNode) -> NodeCommand:
        pod_values = values.pods(run_id, node, {file.container for file in node.desired_pods}, starting=True)
        manifest_values = {"manifests": node.static_pod_dir, "aside": pod_values["aside"], "pods": pod_values["pods"]}
        if node.settings:
            manifest_values["strays"] = "\n".join(_stray_manifests(node))
        if only_missing:
            manifest_values["only_missing"] = "1"
        return node_command(node, data_paths(run_id, node), manifest_values)

    return unless_empty(
        RestoreStep(
            name="swap-files",
            phase="Restore",
            title="Move certificates, keys and manifests into place; keep the old ones",
            script="swap_files",
            commands=tuple(command(node) for node in nodes if node.bundle),
            timeout_s=2 * TIMEOUT_MARGIN_S,
            done_when=(
                "the bundle's files are in place, and the control plane's manifests are staged next to the static pod "
                "folder"
            ),
            undo="put_files_back",
        )
    )


def _stray_manifests(node: TaskNode) -> list[str]:
    """Return the bundle's second manifests of the control plane's pods."""
    manifests, wanted = node.known_settings.of_kind("pod"), {each.path for each in node.desired_pods}
    names = {each.pod for each in manifests if each.path in wanted and each.pod}
    return [each.path for each in manifests if each.pod in names and each.path not in wanted]


def start_etcd(run_id: str, nodes: Nodes, *, name: str = "start-etcd") -> list[RestoreStep | None]:
    """Start pods before units: starting a unit may block until there is a quorum."""
    pods, units = nodes_with(nodes, (CONTAINER,), desired=True), [node for node in nodes if node.desired_unit]
    step = RestoreStep(
        name=name,
        phase="RestartCluster",
        title="Start etcd" if len(nodes) == 1 else "Start etcd on all nodes at once: it needs a quorum to become ready",
        script="start_pods",
        commands=tuple(
            node_command(each, values.pods(run_id, each, (CONTAINER,), starting=True), {"turn": str(turn)})
            for turn, each in enumerate(pods)
        ),
        timeout_s=PODS_S + TIMEOUT_MARGIN_S,
        done_when="the etcd container is running",
    )
    unit = step.model_copy(
        update={
            "name": f"{name}-units" if pods else name,
            "script": "start_unit",
            "commands": tuple(node_command(each, values.unit(each)) for each in units),
            "timeout_s": UNIT_S + TIMEOUT_MARGIN_S,
            "done_when": "the systemd unit is active",
        }
    )
    return [unless_empty(step), unless_empty(unit)]


def start_api(run_id: str, nodes: Nodes) -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name="start-api",
            phase="RestartCluster",
            title="Start the API servers",
            script="start_api",
            commands=tuple(
                node_command(each, values.api_start(run_id, each, API))
                for each in nodes_with(nodes, (API,), desired=True)
            ),
            timeout_s=PODS_S + API_READY_S + TIMEOUT_MARGIN_S,
            done_when="/readyz returns ok",
        )
    )


def start_controllers(run_id: str, nodes: Nodes) -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name="start-controllers",
            phase="RestartCluster",
            title="Start the controllers and schedulers",
            script="start_pods",
            commands=tuple(
                node_command(each, values.pods(run_id, each, CONTROLLERS, starting=True))
                for each in nodes_with(nodes, CONTROLLERS, desired=True)
            ),
            timeout_s=PODS_S + TIMEOUT_MARGIN_S,
            done_when="their containers are running",
        )
    )


def restart_kubelet(nodes: Nodes, *, name: str = "restart-kubelet", title: str = "") -> RestoreStep | None:
    def command(node: TaskNode) -> NodeCommand:
        return node_command(node, {"limit_s": str(TIMEOUT_MARGIN_S)}, {"if_running": "1"} if node.is_worker else {})

    return unless_empty(
        RestoreStep(
            name=name,
            phase="RestartCluster",
            title=title or "Restart the kubelets: their watches are ahead of the restored data",
            script="restart_kubelet",
            commands=tuple(command(each) for each in nodes if each.kubelet),
            timeout_s=2 * TIMEOUT_MARGIN_S,
            done_when="the kubelet service is active",
        )
    )


def start_kubelet(nodes: Nodes, *, with_events: bool = False) -> RestoreStep | None:
    """Restart kubelet with the bundle's files. Must run before any static pod is put in place."""

    def pod_values(node: TaskNode) -> dict[str, str]:
        if node.static_pod_dir and have_settings(nodes):
            return {"manifests": node.static_pod_dir, "mounts": values.mounts(node.known_settings)}
        return (
            {"manifests": node.static_pod_dir, "starts_events": "1" if with_events else ""}
            if node.static_pod_dir
            else {}
        )

    return unless_empty(
        RestoreStep(
            name="start-kubelet",
            phase="RestartCluster",
            title="Restart the kubelets with the restored files, and enable them at boot",
            script="start_kubelet",
            commands=tuple(
                node_command(
                    each, {"boot_units": "\n".join(each.boot_units), "limit_s": str(TIMEOUT_MARGIN_S)}, pod_values(each)
                )
                for each in nodes
                if each.kubelet
            ),
            timeout_s=2 * TIMEOUT_MARGIN_S,
            done_when="the kubelet service is active",
        )
    )


def enable_units(nodes: Nodes, *, with_events: bool) -> RestoreStep | None:
    """Prepare etcd's restored units. `with_events` also starts the etcd for events, which needs all of its members."""
    edited = {"events_files": ""} if have_settings(nodes) else {}
    return unless_empty(
        RestoreStep(
            name="enable-units",
            phase="RestartCluster",
            title="Enable etcd at boot"
            + (", and start the etcd for events" if with_events and any(each.events_unit for each in nodes) else ""),
            script="enable_units",
            commands=tuple(
                node_command(each, values.units_to_enable(each, with_events=with_events), edited)
                for each in nodes
                if each.desired_unit
            ),
            timeout_s=2 * TIMEOUT_MARGIN_S,
            done_when="the systemd unit is enabled",
        )
    )


def write_watch(run_id: str, nodes: Nodes) -> RestoreStep | None:
    api_nodes = [node for node in nodes if node.apiserver][:1]
    return unless_empty(
        RestoreStep(
            name="write-watch",
            phase="Finished",
            title="Create a test object through the API, watch for it, and delete it",
            script="write_watch",
            commands=tuple(
                node_command(each, member_steps.api_variables(each), {"run": run_id, "limit_s": str(API_READY_S)})
                for each in api_nodes
            ),
            timeout_s=API_READY_S + TIMEOUT_MARGIN_S,
            done_when="the watch reports the object",
        )
    )
