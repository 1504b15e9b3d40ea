"""The members that have not reported through their own nodes, and what the rest of the cluster shows about them.

The cluster file only says where Holdfast can log in. A member counts as down only if a node has tried to reach it.

The members come from etcd's own list, which its HTTP API returns even without a leader. If no member responds, the
manifests, the stopped members' files and the backup name the addresses to try. Each reachable node then queries the
members that have not reported, and tests their peer ports. What a node can find out about such a member:

- works: It has the cluster's id and follows its leader, so it counts towards the quorum.
- accepts connections, or could not be checked: It may be working.
- refuses connections, or is unreachable from the nodes: It is down, as far as any node can tell. Its data is `unknown`,
  not `lost`.

A member that completes a request through its leader also proves a quorum, even if no other member is in sight. A
restore's plan counts the same way, and so does the check after its approval.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal
from urllib.parse import urlsplit

from holdfast.models.etcd import EtcdFacts, Member, MemberDigest
from holdfast.models.health import Peer
from holdfast.models.node import NodeEtcd
from holdfast.models.restore import RestoreFacts

# "listening": its peer port is open, but its status is unknown. "stopped": its host refuses the connection.
# "silent": no node can connect to its host. "unknown": no node has tried.
type PeerState = Literal["working", "leaderless", "listening", "stopped", "silent", "unknown"]

_BEST_FIRST: tuple[PeerState, ...] = ("working", "leaderless", "listening", "stopped", "silent", "unknown")
_BY_PORT: dict[str, PeerState] = {"open": "listening", "refused": "stopped", "blocked": "silent"}


@dataclass(frozen=True)
class UnseenMember:
    """`member` is None if etcd's list is unknown or lacks it, and only a file or a backup names it."""

    url: str
    state: PeerState
    member: Member | None = None

    @property
    def name(self) -> str:
        host = host_of(self.url)
        if self.member is None:
            return host
        return f"{self.member.name} ({host})" if self.member.name else f"{self.member.member_id} ({self.url})"

    @property
    def may_work(self) -> bool:
        return self.state in ("working", "listening", "unknown") and not self.is_unstarted

    @property
    def is_down(self) -> bool:
        return self.state in ("stopped", "silent")

    @property
    def is_unstarted(self) -> bool:
        return self.member is not None and not self.member.name and self.is_down

    @property
    def is_voter(self) -> bool:
        return self.member is not None and not self.member.is_learner


def host_of(url: str) -> str:
    try:
        return urlsplit(url).hostname or url
    except ValueError:
        return url


def digests_in(facts: Mapping[str, RestoreFacts], nodes: Mapping[str, str]) -> dict[str, MemberDigest]:
    """Return the digests by member id. `nodes` maps those ids to their nodes."""
    probes = {member: facts[node].health for member, node in nodes.items() if node in facts}
    return {member: probe.digest for member, probe in probes.items() if probe and probe.digest}


def peers_in(facts: Mapping[str, RestoreFacts]) -> list[Peer]:
    return [peer for each in facts.values() if each.health for peer in each.health.peers]


def listed_by_peers(etcd: EtcdFacts | None, peers: Iterable[Peer]) -> tuple[Member, ...]:
    """Return the member list that etcd's HTTP API gave. It has to include the members that have reported."""
    seen = {each.member_id for each in etcd.statuses} if etcd else set()
    fitting = (each for each in peers if seen <= {member.member_id for member in each.members})
    best = max(fitting, key=lambda each: (len(each.members) > 1, each.has_leader, len(each.members)), default=None)
    return best.members if best else ()


def has_proved_quorum(report: NodeEtcd) -> bool:
    """A member still names its leader for a moment after the quorum is lost, but it can no longer list the alarms."""
    return report.status.leader_id != "0" and bool(report.members) and not report.notes


def unseen_members(
    members: Sequence[Member], reports: Sequence[NodeEtcd], peers: Sequence[Peer]
) -> tuple[UnseenMember, ...]:
    """Return the listed members without a report, then the other addresses that were probed."""
    seen = {each.status.member_id for each in reports}
    leaders = {each.status.leader_id for each in reports if has_proved_quorum(each)}
    clusters = {"0", *(each.cluster_id for each in reports)}

    def is_probe_of(peer: Peer, member: Member) -> bool:
        return _is_probe_of(peer, member) and (peer.cluster_id in clusters or not reports)

    unseen = []
    for member in (each for each in members if each.member_id not in seen):
        own = (_unless_apart(each, leaders) for each in peers if is_probe_of(each, member))
        state = "working" if member.member_id in leaders else _best_state(own)
        unseen.append(UnseenMember(next(iter(member.peer_urls), ""), state, member))
    others: dict[str, list[Peer]] = {}
    for peer in peers:
        if peer.member_id not in seen and not any(is_probe_of(peer, each) for each in members):
            others.setdefault(host_of(peer.url), []).append(peer)
    return (*unseen, *(UnseenMember(each[0].url, _best_state(each)) for _, each in sorted(others.items())))


def _unless_apart(peer: Peer, leaders: Collection[str]) -> Peer:
    """A member that was wiped or restored alone can keep both of its ids, but it follows another leader."""
    if leaders and peer.has_leader and peer.leader_id not in leaders:
        return Peer(url=peer.url, port="open")
    return peer


def _is_probe_of(peer: Peer, member: Member) -> bool:
    if peer.has_responded:
        return peer.member_id == member.member_id
    return peer.url in (url.rstrip("/") for url in (*member.peer_urls, *member.client_urls))


def _best_state(probes: Iterable[Peer]) -> PeerState:
    return min(map(_state, probes), key=_BEST_FIRST.index, default="unknown")


def _state(peer: Peer) -> PeerState:
    if peer.has_responded:
        return "working" if peer.has_leader else "leaderless"
    return _BY_PORT.get(peer.port, "unknown")
