"""Find cluster ids that lead to the same nodes, as when a cluster file was copied and only its id was changed.

If two ids name the same nodes, a limited role must cover both to start, approve or resume a restore of either, and the
plan names the other (`nodes_shared`). Holdfast compares the addresses in the files, so it misses a machine that has two
names or is reached through two transports.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterable

from holdfast.common.text.name_lists import summarize
from holdfast.models.cluster import ClusterSpec, SshTransport, Transport
from holdfast.models.tags import describe_tags


class SharedNodes:
    """An index of a fleet's addresses. It cannot tell that two names, or two transports, lead to one machine."""

    def __init__(self, fleet: Iterable[ClusterSpec]) -> None:
        self._ids: dict[Hashable, set[str]] = defaultdict(set)
        self._specs = {spec.id: spec for spec in fleet}
        for spec in self._specs.values():
            for place in _places(spec):
                self._ids[place].add(spec.id)

    def others(self, spec: ClusterSpec) -> list[str]:
        """Return the other ids that have one of this cluster's nodes."""
        names = {name for place in _places(spec) for name in self._ids.get(place, ())} - {spec.id}
        return sorted(name for name in names if not _are_apart(spec.transport, self._specs[name].transport))

    def warnings(self, spec: ClusterSpec) -> tuple[str, ...]:
        others = summarize(self.others(spec))
        return (
            (f"{spec.id} has the same nodes as {others}, so a restore of one changes the other too",) if others else ()
        )


def _are_apart(one: Transport, other: Transport) -> bool:
    """Accounts and regions may reuse tags. But a role or region may also be the stack's own, under its name."""
    if one.aws_place == other.aws_place:
        return False
    if one.instances and other.instances:
        return set(one.instances.values()).isdisjoint(other.instances.values())
    return any(ours and theirs and ours != theirs for ours, theirs in zip(one.aws_place, other.aws_place, strict=True))


def _places(spec: ClusterSpec) -> list[Hashable]:
    """Sites behind different jump hosts may reuse addresses, and one admin workstation manages many clusters."""
    jump = spec.transport.jump if isinstance(spec.transport, SshTransport) else None
    route = (jump.host.lower(), jump.port) if jump else None
    managed = (spec.gkectl.kubeconfig, spec.gkectl.user_cluster) if spec.gkectl else None
    tags = describe_tags(spec.transport.machine_tags)
    return [(route, managed, address.lower().rstrip("/")) for address in (*spec.transport.addresses, tags) if address]
