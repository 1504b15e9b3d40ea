"""kubeadm has no command that restores etcd, so spell out etcd's documented procedures with the nodes' own values."""

import shlex
from collections.abc import Callable, Iterable, Iterator

from holdfast.models.health import CureCommand, Effects
from holdfast.restore.diagnosis.rules.manual_steps import ManualSteps
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.repairs import Nodes
from holdfast.restore.diagnosis.rules.restarts import quietly, stop_containers
from holdfast.restore.diagnosis.rules.safety import kept_nodes
from holdfast.restore.diagnosis.rules.subjects.repair import Repair, on_nodes, with_effects
from holdfast.restore.diagnosis.rules.subjects.reported_node import COMPONENTS, ETCD
from holdfast.restore.plan.rules.edits.members import joining, member_files
from holdfast.restore.plan.rules.edits.splices import combined, edit_command
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP

_IMAGE = "/var/lib/etcd-image"


class _KubeadmSteps(ManualSteps):
    def stop(self, nodes: Nodes) -> tuple[CureCommand, ...]:
        commands = on_nodes(nodes, lambda node: _stop(node, *COMPONENTS))
        return with_effects(commands, Effects(stops=tuple(node.name for node in nodes)))

    def needing_snapshot(self, members: Nodes) -> Nodes:
        return members

    def restore(self, nodes: Nodes, file: str) -> Repair:
        members = [node for node in nodes if node.layout]
        layouts = [node.layout for node in members if node.layout]
        cluster = ",".join(f"{each.name}={url}" for each in layouts for url in each.peer_urls)
        shared = [file, "--initial-cluster", cluster, "--initial-cluster-token", _stamp(nodes[0])]
        advice = "Then restore it on each member."
        if all(node.facts and node.facts.tool_bumps for node in members):
            shared += ["--bump-revision", str(MIN_REVISION_BUMP), "--mark-compacted"]
        else:
            advice += " This etcd cannot raise the revision, so restart every kubelet and operator afterwards."
        commands = (
            *on_nodes(members, _open_image),
            *on_nodes(members, lambda node: _restore(node, shared)),
            *_replacing_data(members, _swap),
            *on_nodes(members, lambda node: (*_close_image(node), f"rm {file}")),
            *on_nodes(nodes, lambda node: [node.controls.restart]),
        )
        return Repair(advice, commands)

    def replace(self, lost: InspectedNode, nodes: Nodes) -> Repair:
        helper = next((each for each in kept_nodes(nodes) if each is not lost and not each.has_bad_data), None)
        layout, manifests = lost.layout, lost.manifests(ETCD)
        if helper is None:
            return super().replace(lost, nodes)
        etcdctl = helper.controls.etcdctl
        remove = [f"{etcdctl} member remove {lost.member.member_id} >/dev/null"] if lost.member else []
        removal = with_effects(on_nodes([helper], lambda _: remove), Effects(removes=(lost.name,)))
        files = member_files(lost.survey.settings, layout, None) if lost.survey and lost.survey.settings else ()
        if layout is None or len(manifests) != 1 or not files:
            return Repair(
                super().replace(lost, nodes).advice, removal or on_nodes([helper], lambda _: [f"{etcdctl} member list"])
            )
        staying = [each for each in lost.observed.member_list() if each != lost.member]
        peers = [*((each.name, each.peer_urls) for each in staying), (layout.name, layout.peer_urls)]
        cluster = ",".join(f"{name}={url}" for name, urls in peers for url in urls)
        edits = combined(joining(files, cluster))
        add = f"{etcdctl} member add {shlex.quote(layout.name)} --peer-urls {shlex.quote(','.join(layout.peer_urls))}"
        commands = (
            *self.stop([lost]),
            *_replacing_data([lost], lambda node: [" && ".join((*map(edit_command, edits), _put_aside(node)))]),
            *removal,
            *on_nodes([helper], lambda _: [f"{add} >/dev/null"]),
            *on_nodes([lost], lambda node: [node.controls.restart]),
        )
        return Repair(f"Have {lost.name} join them again with an empty member. Stop if a command fails.", commands)


def _replacing_data(nodes: Nodes, lines_of: Callable[[InspectedNode], Iterable[str]]) -> Iterator[CureCommand]:
    """Yield the commands for lines that include `_put_aside`."""
    for command in on_nodes(nodes, lines_of):
        node = next(each for each in nodes if each.name in command.nodes)
        folder = f"{_data_dir(node)}/old-{_stamp(node)}"
        yield from with_effects([command], Effects(overwrites=command.nodes, saves=command.nodes, saved_in=folder))


def _stamp(node: InspectedNode) -> str:
    return f"{node.now:%Y%m%dT%H%M%SZ}"


def _data_dir(node: InspectedNode) -> str:
    return shlex.quote(node.layout.host_data_dir if node.layout else "")


def _stop(node: InspectedNode, *components: str) -> Iterator[str]:
    """Without kubelet, nothing restarts the containers."""
    if node.controls.runtime:
        yield "systemctl stop kubelet"
        yield stop_containers(node, list(components))
    yield node.controls.stop_etcd


def _image_client(node: InspectedNode) -> str:
    """Return the program that gets at etcd's tools in its image, or "" if they have to be on the host."""
    clients = ("ctr", "podman") if node.probe.client != "docker" else ("docker",)
    tools = node.facts.tools if node.facts and node.layout and node.layout.container else ()
    return next((each for each in clients if each in tools), "")


def _open_image(node: InspectedNode) -> Iterator[str]:
    client, image = _image_client(node), shlex.quote(node.layout.image if node.layout else "")
    if client == "ctr":
        yield f"mkdir -p {_IMAGE} && ctr -n k8s.io images mount {image} {_IMAGE} >/dev/null"
    elif client:
        copy = f"{client} cp $id:/usr/local/bin {_IMAGE}/usr/local"
        create = f"id=$({client} create {image} etcd)"
        yield f"mkdir -p {_IMAGE}/usr/local && {create} && {copy} && {client} rm $id >/dev/null"


def _close_image(node: InspectedNode) -> Iterator[str]:
    if _image_client(node) == "ctr":
        yield f"ctr -n k8s.io images unmount --rm {_IMAGE} >/dev/null && rmdir {_IMAGE}"
    elif _image_client(node):
        yield f"rm -r {_IMAGE}"


def _restore(node: InspectedNode, shared: list[str]) -> Iterator[str]:
    """Older images have only etcdctl. The new data is built inside the data directory, which may be a mount."""
    if node.layout:
        own = ("--name", node.layout.name, "--initial-advertise-peer-urls", ",".join(node.layout.peer_urls))
        tool = f"$(PATH={_IMAGE}/usr/local/bin:$PATH; command -v etcdutl || command -v etcdctl)"
        folder = f"{_data_dir(node)}/new-{_stamp(node)}"
        yield quietly(f"{tool} snapshot restore {shlex.join((*shared, *own))} --data-dir {folder}")


def _swap(node: InspectedNode) -> Iterator[str]:
    """The first command fails if there is no new data, which leaves the old data in place."""
    data = _data_dir(node)
    new = f"{data}/new-{_stamp(node)}"
    own = f"chown -R $(stat -Lc %u:%g {data}) {new}/member"
    swap = f"{own} && {_put_aside(node)} && mv {new}/member {data} && rmdir {new}"
    if node.layout and node.layout.wal_dir:
        swap += f" && mv {data}/member/wal/*.wal {shlex.quote(node.layout.wal_dir)}"
    yield swap


def _put_aside(node: InspectedNode) -> str:
    member, old = f"{_data_dir(node)}/member", f"{_data_dir(node)}/old-{_stamp(node)}"
    line = f"{{ [ ! -e {member} ] || mv {member} {old}; }}"
    if node.layout and node.layout.wal_dir:
        logs = f"{shlex.quote(node.layout.wal_dir)}/ -name '*.wal'"
        line += f" && mkdir -p {old}/wal && find {logs} -exec mv {{}} {old}/wal ';'"
    return line


MANUAL_STEPS: ManualSteps = _KubeadmSteps(
    replacing="Remove the member of {node}. Then join a clean machine, as with `kubeadm join --control-plane`.",
    recreating_files=(
        "Look for moved files first. `kubeadm init phase` recreates certs, kubeconfig, control-plane and etcd, given "
        "the cluster's --config. Never let it create a new CA."
    ),
)
