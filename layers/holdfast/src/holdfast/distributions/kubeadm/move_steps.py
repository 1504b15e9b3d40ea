"""The steps that put a kubeadm control plane on other machines (restore/plan/rules/hosts/host_moves.py maps them).

The files are adapted while they are still in the run's folder, so a failure leaves the machine as it was.

A second manifest of a control-plane pod, such as `etcd.yaml.bak`, is not installed.

A new address of the API goes into the API servers' certificates, the kubeconfigs, and the ConfigMaps `cluster-info`,
`kube-proxy` and `kubeadm-config`. The pods of kube-proxy are restarted. Workers in the cluster file are updated, and
the outcome has one command for those that stay silent, which needs `kubectl`. A kubeconfig that points to a proxy on
`localhost` is left alone.
"""

import shlex
from collections.abc import Iterable, Mapping

from holdfast.common.timeouts import TIMEOUT_MARGIN_S
from holdfast.distributions.kubeadm import configmaps
from holdfast.models.restore import ChangePhase, NodeCommand, RestoreStep
from holdfast.restore.execution.rules.data_steps import Nodes, data_paths, node_command, unless_empty
from holdfast.restore.execution.rules.member_steps import api_variables
from holdfast.restore.execution.rules.restore_task import TaskNode, have_settings
from holdfast.restore.execution.rules.second_copy import check_alone_step
from holdfast.restore.plan.rules.edits.addresses import current_server
from holdfast.restore.plan.rules.edits.moves import MovedFiles, is_control_plane, pointing_to_api
from holdfast.restore.plan.rules.edits.steps import with_edits
from holdfast.restore.plan.rules.hosts.differences import kubernetes_name
from holdfast.restore.plan.rules.hosts.host_identity import (
    HostMove,
    authorities_of,
    former_hosts,
    key_files,
    missing_ca_keys,
    url_hosts,
)
from holdfast.restore.plan.rules.hosts.host_moves import Relocation


def check_alone(run_id: str, relocation: Relocation | None, nodes: Nodes, *, phase: ChangePhase) -> RestoreStep | None:
    """The clients' address counts only if no listed machine has an API server, which might be the one that responds."""
    if relocation is None:
        return None
    has_api_server = any(each.apiserver for each in (*relocation.others, *(move.now for move in relocation.moves)))
    if has_api_server and not relocation.outside_urls:
        return None
    shared = {"urls": " ".join(relocation.outside_urls), "checks_endpoint": "" if has_api_server else "1"}
    commands = []
    for node in nodes:
        member = node.member
        files = {"cert": member.cert if member else "", "key_file": member.key if member else ""}
        files["authorities"] = " ".join(authorities_of(_move_of(relocation, node).template))
        if node.settings:
            files["old_endpoint"] = _endpoint(node)
        commands.append(node_command(node, data_paths(run_id, node), shared, files))
    return check_alone_step(commands, phase)


def adapt_files(
    run_id: str, relocation: Relocation | None, nodes: Nodes, initial_cluster: str, *, phase: ChangePhase
) -> RestoreStep | None:
    if relocation is None or not relocation.changes_files:
        return None
    if have_settings(nodes):
        return _issue_keys(run_id, relocation, nodes, phase)
    shared = _address_values(relocation) | {"initial_cluster": initial_cluster}
    return unless_empty(
        RestoreStep(
            name="adapt-files",
            phase=phase,
            title="Put each machine's name and address into the downloaded files, and issue its keys and certificates",
            script="adapt_files",
            commands=tuple(
                node_command(each, data_paths(run_id, each), shared, _identity_values(relocation, each))
                for each in nodes
            ),
            timeout_s=3 * TIMEOUT_MARGIN_S,
            done_when="the settings name this machine, and its certificates verify against the cluster's authorities",
            undo="forget_new",
        )
    )


def _issue_keys(run_id: str, relocation: Relocation, nodes: Nodes, phase: ChangePhase) -> RestoreStep | None:
    return unless_empty(
        RestoreStep(
            name="adapt-files",
            phase=phase,
            title="Issue each machine's keys and certificates, among the downloaded files",
            script="issue_keys",
            commands=tuple(
                node_command(each, data_paths(run_id, each), _key_values(relocation, each)) for each in nodes
            ),
            timeout_s=3 * TIMEOUT_MARGIN_S,
            done_when="the machine's certificates verify against the cluster's authorities",
            undo="forget_new",
        )
    )


def _key_values(relocation: Relocation, node: TaskNode) -> dict[str, str]:
    files, known = moved_files(relocation, node), _address_values(relocation) | _identity_values(relocation, node)
    names = ("own", "former", "old_name", "node_name", "authorities", "borrowed_keys", "kubelet_files")
    other_pods = (
        (file.path, *(each.partition(" ")[2] for each in file.mounts if " /etc/" in each))
        for file in files.settings.of_kind("pod")
        if not is_control_plane(file)
    )
    return {name: known[name] for name in names} | {
        "pairs": "\n".join(" ".join(each).rstrip() for each in dict.fromkeys(files.certificates())),
        "kubelet_folder": files.kubelet_folder,
        "kubelet_certificate": files.kubelet_certificate,
        "other_pods": "\n".join(map(" ".join, other_pods)),
    }


def moved_files(relocation: Relocation, node: TaskNode, initial_cluster: str = "") -> MovedFiles:
    return MovedFiles(relocation, _move_of(relocation, node), node.known_settings, initial_cluster)


def _endpoint(node: TaskNode) -> str:
    """Return the server in admin.conf before the run, or ""."""
    admin = node.known_settings.kubeconfig("admin.conf")
    return admin.value("server") if admin else ""


def _move_of(relocation: Relocation, node: TaskNode) -> HostMove:
    return next(each for each in relocation.moves if each.now.node == node.node)


def _address_values(relocation: Relocation) -> dict[str, str]:
    return {
        "successors": _pairs(relocation.successors),
        "former": " ".join(former_hosts(relocation.predecessors, relocation.layouts)),
        "api_address": relocation.api_address,
    }


def _identity_values(relocation: Relocation, node: TaskNode) -> dict[str, str]:
    move = _move_of(relocation, node)
    old, new = move.template, move.after
    certificates = node.bundle.certificates if node.bundle else ()
    units = (each for each in (old.etcd_unit, old.events_unit) if each)
    borrowed = missing_ca_keys(move.before) if move.before else ()
    return {
        "own": _pairs(move.replacements),
        "addresses": " ".join(dict.fromkeys((*url_hosts(new), *new.addresses))),
        "old_name": kubernetes_name(old),
        "node_name": kubernetes_name(new),
        "old_member": old.etcd.name if old.etcd else "",
        "member": new.etcd.name if new.etcd else "",
        "old_peer_url": next(iter(old.etcd.peer_urls), "") if old.etcd else "",
        "peer_urls": ",".join(new.etcd.peer_urls) if new.etcd else "",
        "api_url": new.apiserver.url if new.apiserver else "",
        "etcd_servers": ",".join(relocation.etcd_servers(move)),
        "manifests": old.static_pod_path or "",
        "unit_files": " ".join(path for each in units for path in each.files),
        "kubelet_files": " ".join(old.kubelet_files),
        "authorities": " ".join(sorted({each.path for each in certificates if each.is_ca} | {*authorities_of(old)})),
        "borrowed_keys": " ".join(path for each in borrowed for path in key_files(each)),
    }


def _pairs(hosts: Mapping[str, str]) -> str:
    return " ".join(f"{old}={new}" for old, new in sorted(hosts.items()))


def point_to_api(relocation: Relocation | None, nodes: Iterable[TaskNode]) -> RestoreStep | None:
    """Return the step for the listed machines that keep their files."""
    if relocation is None or not (relocation.successors or relocation.api_address):
        return None
    values, staying = _address_values(relocation), [each for each in nodes if not each.bundle]

    def command(node: TaskNode) -> NodeCommand:
        return edit(node).model_copy(update={"is_optional": node.is_worker})

    def edit(node: TaskNode) -> NodeCommand:
        if not have_settings(staying):
            return node_command(node, values)
        edits = pointing_to_api(node.known_settings, relocation)
        servers = _pairs({each.file.path: url for each in edits for url in each.values.values()})
        return with_edits(node, edits, {"servers": servers, "former": values["former"]})

    return unless_empty(
        RestoreStep(
            name="point-to-api",
            phase="RestartCluster",
            title="If the API's address has changed, update the kubeconfigs on the other listed machines",
            script="edit_kubeconfigs" if have_settings(staying) else "point_to_api",
            commands=tuple(map(command, staying)),
            timeout_s=2 * TIMEOUT_MARGIN_S,
            done_when="their kubeconfigs have the API's current address",
        )
    )


def publish_address(
    run_id: str, relocation: Relocation | None, former: Iterable[str], nodes: Nodes
) -> RestoreStep | None:
    """Without a relocation, `former` are the names and addresses of machines that were replaced after the backup."""
    values = {"former": " ".join(former), "successors": "", "api_address": ""}
    if relocation:
        values = _address_values(relocation)
    if not any(values.values()) and not (relocation and relocation.moved):
        return None
    values["etcd_servers"] = " ".join(each.member.client_urls[0] for each in nodes if each.member)
    writer = next((each for each in nodes if each.apiserver), None)
    if writer is None:
        return None
    step = RestoreStep(
        name="publish-address",
        phase="RestartCluster",
        title="If they have changed, update the addresses in cluster-info, kube-proxy and kubeadm-config",
        script="publish_address",
        commands=(node_command(writer, data_paths(run_id, writer), api_variables(writer), values),),
        timeout_s=4 * TIMEOUT_MARGIN_S,
        done_when="the ConfigMaps have the current addresses, or are named for the outcome",
    )
    return _in_rounds(step, relocation, writer, api_variables(writer) | values) if writer.settings else step


def _in_rounds(
    step: RestoreStep, relocation: Relocation | None, writer: TaskNode, values: dict[str, str]
) -> RestoreStep:
    endpoint = current_server(_endpoint(writer), relocation.successors if relocation else {}) or values["api_url"]
    if values["api_address"]:
        endpoint = f"https://{values['api_address']}"
    command = node_command(writer, values, {"names": " ".join(configmaps.ENTRIES), "endpoint": endpoint})
    kubectl = "kubectl --kubeconfig /etc/kubernetes/admin.conf -n"
    lines = (
        f"The API is at {endpoint}, and etcd at {values['etcd_servers']}. If that has changed, run:",
        *(f"{kubectl} {name.replace('/', ' edit configmap ')}" for name in configmaps.ENTRIES),
        f"{kubectl} kube-system delete pods -l k8s-app=kube-proxy",
        configmaps.worker_advice(endpoint),
    )
    by_hand = "".join(f"say {shlex.quote(each)}\n" for each in lines) + "result '{}'\n"
    changes = {"script": "edit_configmaps", "rounds": "configmaps", "commands": (command,), "by_hand": by_hand}
    return step.model_copy(update=changes)
