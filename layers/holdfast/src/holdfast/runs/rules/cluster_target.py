"""Check whether two cluster specs point to the same nodes and storage."""

from collections.abc import Hashable

from holdfast.models.cluster import ClusterSpec, Transport
from holdfast.runs.rules.storage_locations import storage_locations


def same_target(one: ClusterSpec, other: ClusterSpec) -> bool:
    """Return whether a run that started with one spec may continue with the other.

    Credentials, host keys, proxies and an SSH node's address may differ, so that the operator can correct them and
    resume the run.
    """
    return _target(one) == _target(other) and _same_nodes(one.transport, other.transport)


def _target(spec: ClusterSpec) -> Hashable:
    return spec.driver, spec.transport.kind, spec.transport.method, spec.transport.aws_place, storage_locations(spec)


def _same_nodes(one: Transport, other: Transport) -> bool:
    """Compare nodes by name, which is how plans and step records identify them.

    An SSH node's address may change, as long as at least one node keeps its address and no address moves to another
    node.
    """
    names, other_names = _names(one), _names(other)
    if not one.addresses_may_change:
        return names == other_names
    unchanged = names.keys() & other_names.keys()
    same_names = set(names.values()) == set(other_names.values())
    return same_names and bool(unchanged) and all(names[address] == other_names[address] for address in unchanged)


def _names(transport: Transport) -> dict[str, str]:
    """Map node addresses to names, or to "" if the transport has no names."""
    if transport.node_names:
        return dict(zip(transport.addresses, transport.node_names, strict=True))
    return dict.fromkeys(transport.addresses, "")
