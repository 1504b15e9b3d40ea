"""Read the node registrations that local/nodes.py writes. They are never cached."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

_INSTANCE = re.compile(r"m?i-[0-9a-f]{8,17}")


@dataclass(frozen=True)
class ManagedNode:
    """A node that is registered with the emulated Systems Manager.

    `enter` is the argv prefix that runs a command as root on the node. `online` is the agent's state, not the
    machine's.
    """

    instance: str
    enter: tuple[str, ...]
    online: bool = True
    tags: Mapping[str, str] = field(default_factory=dict)


def managed_node(folder: Path, instance: str) -> ManagedNode | None:
    """Return the node, or None if it is not registered. There is no fallback to the local machine."""
    if not _INSTANCE.fullmatch(instance):
        return None
    try:
        fields = json.loads((folder / f"{instance}.json").read_text())
    except FileNotFoundError:
        return None
    return ManagedNode(instance, tuple(fields["enter"]), fields["online"], fields["tags"])
