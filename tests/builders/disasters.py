"""Disasters that any distribution's test nodes can suffer, and an operator who only follows the printed advice."""

import re
import shlex
import time
from collections.abc import Callable, Sequence
from itertools import pairwise, repeat
from pathlib import Path
from typing import Any

from builders.command_line import holdfast
from builders.node_services import CLUSTER
from holdfast.local.machines.machine import Machine
from holdfast.models.health import Diagnosis
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome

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


DISASTERS: dict[str, Callable[[Sequence[Machine]], None]] = {
    "power cut": _cut_power,
    "unequal members": _change_each_member,
}


def advice_for(scene: Any) -> Diagnosis:
    """Wait for a cure that touches the data: the nodes may still be starting."""
    scene.services.ssh_nodes.disconnect()
    end, pauses = time.monotonic() + 60, repeat(lambda: time.sleep(0.2))
    while True:
        shown = holdfast("member", "status", CLUSTER, "-o", "json", services=scene.services, while_waiting=pauses)
        verdict = Diagnosis.model_validate(shown.value["members"]["verdict"])
        if verdict.cure not in ("none", "repair"):
            return verdict
        assert time.monotonic() < end, "\n".join((verdict.summary, *verdict.evidence, verdict.advice))


def follow(scene: Any, verdict: Diagnosis) -> Outcome:
    """Start the advised restore or replacement, and approve it."""
    (command,) = verdict.commands
    words = shlex.split(command.line)
    request = {
        "cluster": CLUSTER,
        "allow": [value for option, value in pairwise(words) if option == "--allow"],
        "replace": words[4] if words[1:3] == ["member", "replace"] else None,
        "mode": "new-hosts" if "--new-hosts" in words else "etcd",
    }
    outcome: Outcome = scene.machine().execute(scene.next_run_name(), ChangeRequest.model_validate(request))
    return outcome
