"""Facts about kubeadm nodes for a restore, and variables for the node_scripts/restore/ scripts (see their headers)."""

from collections.abc import Iterable, Iterator
from pathlib import PurePosixPath

from holdfast.common import node_scripts as node
from holdfast.common.timeouts import API_READY_S, PODS_S, RESTORE_FACTS_S, UNIT_S, snapshot_timeout_s
from holdfast.models.command import Command
from holdfast.models.node import Inventory, NodeSurvey
from holdfast.models.restore import PodFile, RestoreFacts
from holdfast.models.settings import NodeSettings
from holdfast.restore.execution.rules import member_steps
from holdfast.restore.execution.rules.restore_task import TaskNode
from holdfast.runs.rules.etcd_versions import can_bump_revision
from holdfast.runs.rules.etcdctl import CONTAINER

API, CONTROLLERS = "kube-apiserver", ("kube-controller-manager", "kube-scheduler")
# kubeadm's default. On a node without a member, downloads go next to this path.
DATA_DIR = "/var/lib/etcd"
_MANIFESTS = "/etc/kubernetes/manifests"
_UNIT = "etcd"
# kubelet rotates this certificate itself. The node cannot become Ready without a valid one.
_KUBELET_CERTIFICATE = "/var/lib/kubelet/pki/kubelet-client-current.pem"
# Certificates that kubeadm puts next to the CAs of etcd and the API server (kubeadm: phases/certs).
_ETCD_CERTIFICATES = ("server.crt", "peer.crt", "healthcheck-client.crt")
_API_CERTIFICATES = (
    "apiserver.crt",
    "apiserver-etcd-client.crt",
    "apiserver-kubelet-client.crt",
    "front-proxy-client.crt",
)
_KUBECONFIGS = ("controller-manager.conf", "scheduler.conf")


def facts_command(survey: NodeSurvey) -> Command:
    etcd = survey.etcd
    values = {
        "manifests": survey.static_pod_path or "",
        "data_dir": etcd.host_data_dir if etcd else DATA_DIR,
        "etcd_image": etcd.image if etcd else "",
        "how": "host" if etcd and not etcd.container else "container",
        "etcd_name": CONTAINER,
        "certificates": "\n".join(certificates(survey)),
        "encryption_config": (survey.apiserver.encryption_config if survey.apiserver else None) or "",
        **_pod_variables(survey),
    }
    if survey.etcd_unit:
        values["etcd_unit"] = survey.etcd_unit.name
    return Command(node.restore_script("facts"), values, timeout_s=RESTORE_FACTS_S)


def _pod_variables(survey: NodeSurvey) -> dict[str, str]:
    """List the control plane's manifests. kubeadm's name for a file stands in for contents that were not read."""
    names, folder = (CONTAINER, API, *CONTROLLERS), survey.static_pod_path or _MANIFESTS
    usual = {f"{folder}/{name}.yaml": name for name in names}
    files = survey.settings.of_kind("pod") if survey.settings else ()
    found = [(file.path, name) for file in files for name in file.containers if name in names]
    unread = [file.path for file in files if file.is_unreadable and not file.containers]
    found += [(path, usual[path]) for path in unread if path in usual]
    if not files:
        inventory = survey.inventory or Inventory()
        found += (usual | {path: name for name, path in inventory.manifests.items()}).items()
    return {
        "pods": "\n".join(f"{name} {path}" for path, name in sorted(found)),
        "unread": "\n".join(path for path in unread if not path.startswith(tuple(usual))),
    }


def mounts(settings: NodeSettings) -> str:
    return "\n".join(sorted({each for file in settings.files for each in file.mounts}))


def certificates(survey: NodeSurvey) -> tuple[str, ...]:
    return tuple(sorted(set(_certificates(survey))))


def _certificates(survey: NodeSurvey) -> Iterator[str]:
    """Yield only known certificates, so that a stale *.crt file cannot block a restore."""
    if survey.etcd:
        yield from (survey.etcd.ca, survey.etcd.cert, *survey.etcd.own_certificates)
        yield from (_sibling(survey.etcd.ca, name) for name in _ETCD_CERTIFICATES)
    if survey.apiserver:
        yield from (path for path in (survey.apiserver.ca, survey.apiserver.client_cert) if path)
        if survey.apiserver.ca:
            yield from (_sibling(survey.apiserver.ca, name) for name in _API_CERTIFICATES)
        yield from survey.kubelet_certificates or (_KUBELET_CERTIFICATE,)
        yield from (path for path in survey.bundle_paths if path.endswith(_KUBECONFIGS))


def _sibling(path: str, name: str) -> str:
    return str(PurePosixPath(path).parent / name)


def assumed_facts(survey: NodeSurvey, etcd_version: str) -> RestoreFacts:
    """Prefer kubeadm's names for the manifests, and assume that etcd's image contains the restore tool."""
    folder = survey.static_pod_path or _MANIFESTS
    inventory = survey.inventory or Inventory()
    known = {name: path for name, path in inventory.manifests.items() if f"{folder}/{name}.yaml" not in inventory.files}
    in_pod = survey.etcd is not None and survey.etcd.container
    containers = ((CONTAINER,) if in_pod else ()) + ((API, *CONTROLLERS) if survey.apiserver else ())
    unit_name = survey.etcd_unit.name if survey.etcd_unit else _UNIT
    return RestoreFacts(
        pods=tuple(PodFile(container=name, path=known.get(name, f"{folder}/{name}.yaml")) for name in containers),
        unit=unit_name if survey.etcd and not in_pod else "",
        data_exists=survey.etcd is not None,
        data_free=survey.data_free,
        etcd_tool=etcd_version,
        tool_bumps=can_bump_revision(etcd_version),
        kubelet=survey.static_pod_path is not None,
    )


def stopped_manifests_dir(run_id: str, node: TaskNode) -> dict[str, str]:
    """Return where stopped manifests go: outside the static pod folder, because kubelet runs every file there."""
    folder = PurePosixPath(node.static_pod_dir or _MANIFESTS)
    return {"aside": str(folder.parent / f"holdfast-{run_id}")}


def pods(run_id: str, node: TaskNode, containers: Iterable[str], *, starting: bool = False) -> dict[str, str]:
    """Return the variables for stopping pods or, with `starting`, for starting them.

    The variable `pods` is empty if the node has none of `containers`. Stopping also needs the node name if it differs
    from the hostname, because pod sandboxes are named after the node.
    """
    names = tuple(containers)
    files = node.desired_pods if starting else node.current_pods
    lines = [f"{file.container} {file.path}" for name in names for file in files if file.container == name]
    name = {"node_name": node.name_override} if node.name_override and not starting else {}
    return stopped_manifests_dir(run_id, node) | {"pods": "\n".join(lines), "limit_s": str(PODS_S)} | name


def unit(node: TaskNode) -> dict[str, str]:
    return {"unit": node.desired_unit, "limit_s": str(UNIT_S)}


def units_to_enable(node: TaskNode, *, with_events: bool) -> dict[str, str]:
    events = node.events_unit if with_events else None
    return {
        "unit": node.desired_unit,
        "data_dir": node.data_dir,
        "events_unit": events.name if events else "",
        "events_dir": events.data_dir if events else "",
        "events_files": "\n".join(events.files) if events else "",
    }


def api_start(run_id: str, node: TaskNode, container: str) -> dict[str, str]:
    return (
        pods(run_id, node, (container,), starting=True)
        | member_steps.api_variables(node)
        | {"limit_s": str(API_READY_S)}
    )


def member_add_values(node: TaskNode) -> dict[str, str]:
    layout = node.member
    return {"name": layout.name if layout else "", "peer_urls": ",".join(layout.peer_urls) if layout else ""}


def learner_sync_timeout_s(size: int) -> int:
    """Return the timeout for a learner to receive the whole database."""
    return snapshot_timeout_s(size)
