"""Read the node registrations that holdfast_emulator/nodes.py writes. They are never cached."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

_INSTANCE = re.compile(r"m?i-[0-9a-f]{8,17}")
# The service may return fewer nodes than were asked for. This is small enough to page every control plane.
_PAGE = 2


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
    hostname: str = ""
    place: str = ""  # REGION:ACCOUNT, or "" for everywhere


def managed_node(folder: Path, instance: str) -> ManagedNode | None:
    """Return the node, or None if it is not registered. There is no fallback to the local machine."""
    if not _INSTANCE.fullmatch(instance):
        return None
    try:
        fields = json.loads((folder / f"{instance}.json").read_text())
    except FileNotFoundError:
        return None
    return ManagedNode(
        instance,
        tuple(fields["enter"]),
        fields["online"],
        fields["tags"],
        fields.get("hostname", ""),
        fields.get("place", ""),
    )


def instance_information(folder: Path, request: Mapping[str, Any], place: str = "") -> dict[str, Any]:
    """Answer DescribeInstanceInformation. Only filters by id or tag are emulated; any other matches nothing."""
    after = request.get("NextToken", "")
    nodes = filter(None, (managed_node(folder, each.stem) for each in sorted(folder.glob("*.json"))))
    filters = request.get("Filters", ())
    found = [node for node in nodes if node.instance > after and all(_matches(node, each) for each in filters)]
    found = [node for node in found if node.place in ("", place)]
    page = [
        {"InstanceId": each.instance, "PingStatus": "Online" if each.online else "ConnectionLost"}
        | ({"ComputerName": each.hostname} if each.hostname else {})
        for each in found[:_PAGE]
    ]
    return {"InstanceInformationList": page, **({"NextToken": page[-1]["InstanceId"]} if found[_PAGE:] else {})}


def _matches(node: ManagedNode, wanted: Mapping[str, Any]) -> bool:
    if wanted["Key"] == "InstanceIds":
        return node.instance in wanted["Values"]
    if wanted["Key"] == "tag-key":
        return not node.tags.keys().isdisjoint(wanted["Values"])
    return any(wanted["Key"] == f"tag:{key}" and value in wanted["Values"] for key, value in node.tags.items())
