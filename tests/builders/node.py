"""A test machine (holdfast_emulator.machines) that accepts the tests' SSH key. Tests skip where none can run."""

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from builders.ssh_keys import CLIENT
from holdfast_emulator.machines.machine import USER, Machine, Sudo
from holdfast_emulator.machines.machine import why_no_machines as why_no_nodes

__all__ = ["USER", "Node", "Sudo", "node_behind_jump_host", "require_nodes", "why_no_nodes"]


def require_nodes() -> None:
    if why := why_no_nodes():
        pytest.skip(why)


class Node(Machine):
    """A machine that runs inside `with Node(folder, "n1") as node:`."""

    def __init__(self, folder: Path, name: str, **options: Any) -> None:
        require_nodes()
        super().__init__(folder, name, CLIENT.public, **options)


@contextlib.contextmanager
def node_behind_jump_host(folder: Path) -> Iterator[tuple[Node, Node]]:
    """Yield (node, jump host). They share a loopback interface, so the node is also directly reachable."""
    with Node(folder, "jump", forwarding=True, sudo="none") as jump, Node(folder, "n1") as node:
        yield node, jump
