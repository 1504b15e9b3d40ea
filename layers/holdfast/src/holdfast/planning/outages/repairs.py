"""The commands that repair a node without touching etcd's data. Holdfast prints them, and never runs them."""

import json
import shlex
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass

from holdfast.models.cluster import ClusterSpec
from holdfast.models.health import Cause, CureCommand
from holdfast.planning.naming import parse_backup_id
from holdfast.planning.outages.node_health import InspectedNode
from holdfast.planning.runbooks.runbook import Buckets
from holdfast.planning.text.figures import minute

type Nodes = Sequence[InspectedNode]


@dataclass(frozen=True)
class Repair:
    advice: str
    commands: tuple[CureCommand, ...] = ()


def needs_repair(node: InspectedNode) -> bool:
    """Return whether the node's first fault is one that neither a restore nor a replacement cures.

    Both bring back lost files, but only the files of a member that is down are worth that much.
    """
    cause = node.health.faults[0].cause if node.health.faults else None
    if cause == "files_missing":
        return node.status is not None or not node.should_run_etcd
    return cause in _REPAIRS


def repair_of(cause: Cause, nodes: Nodes, spec: ClusterSpec, buckets: Buckets) -> Repair:
    """Return the repair of the nodes whose first fault has this cause."""
    return _fetch_files(nodes, spec, buckets) if cause == "files_missing" else _REPAIRS[cause](nodes)


def on_nodes(nodes: Nodes, lines_of: Callable[[InspectedNode], Iterable[str]]) -> tuple[CureCommand, ...]:
    """Return each node's lines, but those of several nodes only once if they are the same."""
    names: dict[tuple[str, ...], list[str]] = {}
    for node in nodes:
        names.setdefault(tuple(filter(None, lines_of(node))), []).append(node.name)
    return tuple(CureCommand(line=line, nodes=tuple(group)) for lines, group in names.items() for line in lines)


def _free_disk(nodes: Nodes) -> Repair:
    def lines(node: InspectedNode) -> Iterator[str]:
        folder = node.layout.host_data_dir if node.layout and node.survey else "/var/lib"
        yield f'du -xh -d 3 "$(stat -c %m {shlex.quote(folder)})" | sort -h | tail'
        yield node.controls.restart

    advice = (
        "Find what fills the disk and delete it, but nothing in etcd's member folder. Then restart what has failed."
    )
    return Repair(advice, on_nodes(nodes, lines))


def _return_address(nodes: Nodes) -> Repair:
    """etcd rejects a peer whose source address is not in its certificate, so the routes to the peers change too."""

    def steps(node: InspectedNode) -> Iterator[str]:
        yield f"ip address add {node.lost_address} dev {node.probe.device or 'DEVICE'}"
        if peers := " ".join(node.peer_addresses):
            route = "$(ip -o route get $peer | sed 's/ src .*//')"
            yield f"for peer in {peers}; do ip route replace {route} src {node.lost_address}; done"
        yield node.controls.restart

    advice = (
        "The certificates and etcd's member list name the old address. Check that no other machine has it now, give it "
        "back, and make that permanent in DHCP or the host's network settings."
    )
    return Repair(advice, on_nodes(nodes, lambda node: [" && ".join(filter(None, steps(node)))]))


def _renew_certificates(nodes: Nodes) -> Repair:
    controls = nodes[0].controls
    if not controls.renewal:
        return Repair(controls.renewal_hint)
    expired = {path for node in nodes for path, _ in node.expired}
    layouts = [each for node in nodes if node.survey for each in (node.survey.etcd, node.survey.apiserver) if each]
    if expired & {each.ca for each in layouts}:
        return Repair("A certificate authority has expired. Rotate it, and issue all of its certificates again.")
    advice = "Renew them, and restart the control plane."
    if any(node.survey and expired & set(node.survey.kubelet_files) for node in nodes):
        advice += " That leaves out kubelet's own certificate, which you have to issue again separately."
    return Repair(advice, on_nodes(nodes, lambda node: node.controls.renewal))


def _start_service(nodes: Nodes) -> Repair:
    def lines(node: InspectedNode) -> Iterator[str]:
        if node.is_runtime_down:
            units = (each for each in (node.before.boot_units if node.before else ()) if each != "kubelet")
            yield f"systemctl restart {' '.join(units) or node.controls.runtime}"
        else:
            yield f"journalctl -u {node.controls.service} -n 50 --no-pager"
        yield node.controls.restart

    return Repair("Fix what keeps it from running, and start it.", on_nodes(nodes, lines))


def _fix_owner(nodes: Nodes) -> Repair:
    def lines(node: InspectedNode) -> Iterator[str]:
        if node.layout:
            yield f"chown -R {node.layout.runs_as} {shlex.quote(node.layout.host_data_dir)}/"
        yield node.controls.restart

    return Repair("Give the data to the user that etcd runs as.", on_nodes(nodes, lines))


_REPAIRS: dict[Cause, Callable[[Nodes], Repair]] = {
    "disk_full": _free_disk,
    "address_changed": _return_address,
    "certificates_expired": _renew_certificates,
    "service_down": _start_service,
    "data_owner": _fix_owner,
}


def _fetch_files(nodes: Nodes, spec: ClusterSpec, buckets: Buckets) -> Repair:
    files = nodes[0].files
    if files is None or not all(files.bundle_of(node.name) for node in nodes):
        return Repair("No backup has these files. Copy them from another node, or create them again.")
    taken_at = minute(parse_backup_id(files.manifest.backup_id)[0])
    commands = [CureCommand(line=line) for line in buckets.store]
    for node in nodes:
        commands += _bundle_commands(node, spec.transport.login_command(node.name), buckets.secrets or "SECRETS")
    advice = (
        f"Take them from the backup of {taken_at}. If a file has changed since, as after a key rotation, copy it from "
        "a node that still has it instead."
    )
    return Repair(advice, (*commands, *on_nodes(nodes, lambda node: [node.controls.restart])))


def _bundle_commands(node: InspectedNode, login: tuple[str, ...], bucket: str) -> Iterator[CureCommand]:
    bundle = node.files.bundle_of(node.name) if node.files else None
    if bundle is None:
        return
    paths = shlex.join(path.lstrip("/") for path in node.missing_files)
    extract = f"tar -xp --{bundle.compression} --skip-old-files -C / -f"
    download = f"aws s3 cp {shlex.quote(f's3://{bucket}/{bundle.key}')}"
    if login:
        yield CureCommand(line=f"{download} - | {shlex.join((*login, f'{extract} - {paths}'))}")
    else:
        yield CureCommand(line=f"{download} {node.name}.tar  # then copy it to {node.name}")
        yield CureCommand(line=f"{extract} {node.name}.tar {paths} && rm {node.name}.tar", nodes=(node.name,))


def reclaim_space(node: InspectedNode | None, revision: int) -> Repair:
    """Return etcd's documented cure for a NOSPACE alarm. Without `node`, the user's own etcdctl has to connect."""
    etcdctl, where = (node.controls.etcdctl, (node.name,)) if node else ("etcdctl", ())
    lines = (
        f'ectl() {{ {etcdctl} --command-timeout=10m "$@"; }}',
        f"ectl compact --physical {revision}",
        "ectl defrag --cluster",
        "ectl alarm disarm",
    )
    advice = (
        "Drop etcd's old revisions, shrink its files and clear the alarm. If the alarm returns, delete large objects "
        "and repeat this, or raise --quota-backend-bytes."
    )
    return Repair(advice, tuple(CureCommand(line=line, nodes=where) for line in lines))


def bypass_webhook(node: InspectedNode) -> Repair:
    probe, kubectl = node.probe, node.controls.kubectl
    patch = json.dumps({"webhooks": [{"name": probe.webhook, "failurePolicy": "Ignore"}]}, separators=(",", ":"))
    owner = shlex.quote(probe.webhook_configuration or "KIND/NAME")
    command = CureCommand(
        line=f"{kubectl or 'kubectl'} patch {owner} -p {shlex.quote(patch)}", nodes=(node.name,) if kubectl else ()
    )
    advice = "Let requests bypass the webhook until its service runs again. Afterwards, set failurePolicy back to Fail."
    return Repair(advice, (command,))


def stop_members(nodes: Nodes) -> tuple[CureCommand, ...]:
    def lines(node: InspectedNode) -> list[str]:
        manifests = [pod.path for pod in (node.facts.pods if node.facts else ()) if pod.container == "etcd"]
        return [f"mv {shlex.join(manifests)} /root/" if manifests else node.controls.stop_etcd]

    return on_nodes(nodes, lines)
