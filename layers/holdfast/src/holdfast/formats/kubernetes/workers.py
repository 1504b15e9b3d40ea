"""The workers among a snapshot's Nodes, which have to follow the API if its address changes."""

from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address
from typing import Any

from holdfast.errors import PermanentError
from holdfast.formats.kubernetes.decoder import Wanted
from holdfast.formats.kubernetes.stored import StoredObject

CONTROL_PLANE_ROLES = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")
_WANTED: Wanted = {"Node": {"metadata", "status"}, "ObjectMeta": {"labels"}, "NodeStatus": {"addresses"}}


def worker_addresses(nodes: Mapping[str, bytes]) -> dict[str, str] | None:
    """Return the workers' addresses by name, or None if a Node is unreadable. A name stands in for a missing one."""
    try:
        decoded = {name: StoredObject(b"", 0, value).decoded(_WANTED)[0] for name, value in sorted(nodes.items())}
        return {name: _address(node) or name for name, node in decoded.items() if _is_worker(node)}
    except PermanentError, AttributeError, TypeError:  # encrypted, damaged, or JSON of another shape
        return None


def _is_worker(node: Mapping[str, Any]) -> bool:
    labels = node.get("metadata", {}).get("labels") or {}
    return not any(role in labels for role in CONTROL_PLANE_ROLES)


def _address(node: Mapping[str, Any]) -> str:
    """A kubelet chooses this text, and it ends up in a command, so only a valid IP address counts."""
    addresses = node.get("status", {}).get("addresses") or ()
    for each in sorted(addresses, key=lambda each: each.get("type") != "InternalIP"):
        with suppress(ValueError):
            return str(ip_address(str(each.get("address")).partition("%")[0]))
    return ""
