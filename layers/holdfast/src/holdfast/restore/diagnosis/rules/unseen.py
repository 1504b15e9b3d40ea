"""Match the members that have not reported with the nodes, and decide whether they may have a quorum."""

from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.repairs import Nodes
from holdfast.restore.inspection.rules.membership import UnseenMember
from holdfast.restore.inspection.rules.quorum import quorum_of
from holdfast.restore.plan.rules.restore_scope import are_unreachable_members_running

# With this many members in sight, silent addresses in old files are taken for machines that were retired.
_USUAL_MEMBERS = 3


def beyond_reach(nodes: Nodes) -> list[UnseenMember]:
    """Return the members on whose hosts Holdfast has not logged in. etcd's list outranks an address in a file."""
    if not nodes:
        return []
    observed = nodes[0].observed
    own = [node.as_peer for node in nodes if node.is_reachable]
    separate = {url for node in nodes if node.status and node.layout for url in node.layout.peer_urls}
    return [
        each
        for each in observed.unseen_members()
        if each not in own and each.url not in separate
        if each.member or each.state in ("working", "leaderless") or not observed.member_list()
    ]


def without_host(nodes: Nodes) -> list[UnseenMember]:
    """Return the members that the user has not listed. A host without a login may stand for any one of them."""
    matched = [node.as_peer for node in nodes]
    members = [each for each in beyond_reach(nodes) if each not in matched and not each.is_unstarted]
    hosts = [node for node in nodes if not node.is_reachable and node.as_peer is None]
    return members if len(members) > len(hosts) else []


def may_work_unseen(node: InspectedNode, nodes: Nodes) -> bool:
    """Return whether a member may be working on a node from which there is no status."""
    if node.as_peer:
        return node.as_peer.state == "working" if node.is_reachable else node.as_peer.may_work
    matched = [each.as_peer for each in nodes]
    return not node.is_reachable and any(each.may_work for each in beyond_reach(nodes) if each not in matched)


def is_view_blocked(nodes: Nodes) -> bool:
    """Return whether some members could be probed only from nodes whose own connections fail."""
    reached = [node for node in nodes if node.is_reachable]
    has_others = len(reached) < len(nodes) or bool(beyond_reach(nodes))
    blocked = [node for node in reached if any(each.cause == "port_blocked" for each in node.health.faults)]
    return has_others and 0 < len(blocked) == len(reached)


def may_hide_quorum(nodes: Nodes) -> bool:
    """Return whether members that a restore would not stop may be accepting writes."""
    if not nodes:
        return False
    observed, others = nodes[0].observed, beyond_reach(nodes)
    if are_unreachable_members_running(observed) and (others or not observed.member_list()):
        return True
    if any(each.state == "working" for each in others):
        return True
    if listed := observed.member_list():
        own = [node.as_peer for node in nodes if node.is_reachable]
        forgotten = [each for each in observed.unseen_members() if each.member is None and each not in own]
        if sum(each.state == "listening" for each in forgotten) > len(listed):  # as by a member that was wiped
            return True
        # A member without a leader speaks for all the peers that it can reach.
        states = ("listening",) if observed.etcds else ("listening", "unknown")
        candidates = sum(each.is_voter and each.state in states for each in others)
        return candidates >= quorum_of(sum(not each.is_learner for each in listed))
    if any(each.may_work for each in others):
        return True
    if any(node.survey and node.facts is None for node in nodes) and not (observed.facts or observed.etcds):
        return True
    hosts = sum(node.should_run_etcd or node.is_blank for node in nodes)
    silent = sum(each.state == "silent" for each in without_host(nodes))
    return hosts < min(silent, _USUAL_MEMBERS) and not any(node.is_blank for node in nodes)
