"""Disasters that any distribution's test nodes can suffer, and an operator who only follows the printed advice."""

import re
import shlex
import shutil
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import replace
from itertools import pairwise, repeat
from pathlib import Path
from typing import Any

from builders.command_line import holdfast
from builders.kubeadm_node import KubeadmNode
from builders.node_services import CLUSTER, spec_over_ssh
from builders.ssh_keys import CLIENT
from holdfast.models.health import Diagnosis
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome
from holdfast_emulator.machines.k3s import Server
from holdfast_emulator.machines.kubeadm_files import Member
from holdfast_emulator.machines.machine import Machine

LAST_WRITE = "/disaster/last-write"
_VALUE = b"as written: 0"


def write_last(scene: Any) -> None:
    """Write a key that is in no backup, and give etcd time to commit it to its database file."""
    scene.cluster.writer().put(LAST_WRITE.encode(), _VALUE)
    time.sleep(1)


def _member_folder(node: Machine) -> Path:
    return node.path(f"{getattr(node, 'etcd', '/var/lib/etcd')}/member")


def _cut_power(nodes: Sequence[Machine]) -> None:
    """Neither meta page has reached the disk."""
    for node in nodes:
        node.stop()
    for node in nodes:
        with (_member_folder(node) / "snap/db").open("r+b") as file:
            file.write(bytes(8192))
        node.start()


def _change_each_member(nodes: Sequence[Machine]) -> None:
    """etcd maps the file into memory, and has no checksum of a value."""
    for number, node in enumerate(nodes):
        with (_member_folder(node) / "snap/db").open("r+b") as file:
            for found in re.finditer(_VALUE, file.read()):
                file.seek(found.end() - 1)
                file.write(b"%d" % number)


def _lose_folder(node: Machine) -> None:
    node.stop()
    shutil.rmtree(_member_folder(node))
    node.start()


def _lose_quorum(scene: Any) -> None:
    for node in scene.cluster.nodes[1:]:
        node.stop()
    scene.cluster = replace(scene.cluster, nodes=scene.cluster.nodes[:1])


def _lose_machines(scene: Any, stack: ExitStack) -> None:
    for node in scene.cluster.nodes:
        node.stop()
    list_new_machine(scene, stack)


def list_new_machine(scene: Any, stack: ExitStack) -> None:
    """Put a blank machine, with another name and address, into the cluster file in place of all others."""
    cluster, old = scene.cluster, scene.cluster.nodes[0]
    folder, address = old.folder.parent / "new", f"{old.address}0"
    if isinstance(old, Server):
        new = Server(folder, "new", address, old.product, old.data, cluster.public_key)
        scene.cluster = replace(cluster, nodes=(new,))
        stack.callback(scene.cluster.stop)
        scene.cluster.replace()
        scene.backup_scene = replace(scene.backup_scene, cluster=scene.cluster)
        scene.connect()
        return
    node = KubeadmNode(folder, Member("new", address), cluster.authorities, CLIENT.public, api=True)
    for each in ("/etc/kubernetes", "/var/lib/kubelet"):
        shutil.rmtree(node.path(each))
    scene.cluster = replace(cluster, nodes=(stack.enter_context(node),))
    spec = spec_over_ssh("kubeadm", [node])
    scene.services.connect(spec.transport)
    scene.services.clusters.put(spec, replace=True)


DISASTERS: dict[str, Callable[[Any, ExitStack], None]] = {
    "power cut": lambda scene, _: _cut_power(scene.cluster.nodes),
    "damaged member": lambda scene, _: _cut_power(scene.cluster.nodes[-1:]),
    "lost data directory": lambda scene, _: _lose_folder(scene.cluster.nodes[-1]),
    "lost quorum": lambda scene, _: _lose_quorum(scene),
    "members' data differs": lambda scene, _: _change_each_member(scene.cluster.nodes),
    "lost machines": _lose_machines,
    "cluster still runs": list_new_machine,
}


def advice_for(scene: Any) -> Diagnosis:
    """Wait for a cure that touches the data: the nodes may still be starting."""
    scene.services.ssh_nodes.disconnect()
    end, pauses = time.monotonic() + 90, repeat(lambda: time.sleep(0.2))
    while True:
        shown = holdfast("member", "status", CLUSTER, "-o", "json", services=scene.services, while_waiting=pauses)
        verdict = Diagnosis.model_validate(shown.value["members"]["verdict"])
        if verdict.cure not in ("none", "repair"):
            return verdict
        assert time.monotonic() < end, "\n".join((verdict.summary, *verdict.evidence, verdict.advice))
        time.sleep(2)  # a diagnosis keeps the cores busy


def follow(scene: Any, verdict: Diagnosis) -> Outcome:
    """Start the advised restore or replacement, and approve it."""
    (command,) = (each for each in verdict.commands if re.match("holdfast (restore run|member replace)", each.line))
    words = shlex.split(command.line)
    request = {
        "cluster": CLUSTER,
        "allow": [value for option, value in pairwise(words) if option == "--allow"],
        "replace": words[4] if words[1:3] == ["member", "replace"] else None,
        "quorum": "--quorum" in words,
        "mode": "new-hosts" if "--new-hosts" in words else "etcd",
    }
    outcome: Outcome = scene.machine().execute(scene.next_run_name(), ChangeRequest.model_validate(request))
    if outcome.error and outcome.error.code == "member_may_return":  # its hint: wait, or else override
        request["allow"] = [outcome.error.code]
        outcome = scene.machine().execute(scene.next_run_name(), ChangeRequest.model_validate(request))
    return outcome
