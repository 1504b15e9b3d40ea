"""Merge the nodes' etcd reports into one view, for the preflight checks and for choosing a member."""

from collections.abc import Callable, Sequence

from holdfast.common.text.name_lists import join_all
from holdfast.errors import RefusedError
from holdfast.formats.node_output.etcdctl import alarms_in
from holdfast.models.etcd import Alarm, EndpointFailure, EtcdFacts, Member, MemberStatus
from holdfast.models.node import Abandonment, NodeEtcd, NodeSurvey

ETCD_CLUSTERS_DIFFER = "etcd_clusters_differ"


def merge_etcd_reports(
    surveys: tuple[NodeSurvey, ...], etcds: tuple[NodeEtcd, ...], failures: tuple[EndpointFailure, ...]
) -> EtcdFacts:
    """Merge the reports, with one status per member.

    The member list comes from the most advanced voter that returned one. Listing alarms needs a quorum, so alarms are
    also taken from each member's status. Raises RefusedError `etcd_clusters_differ` if the nodes report several cluster
    ids. If they run separate etcds under one id, only `main_etcd` is merged, and the other nodes count as failed.
    So do the nodes whose etcd a restore has abandoned, whatever its id.
    """
    del surveys
    failures, etcds = (*failures, *_abandoned_failures(etcds)), without_abandoned(etcds)
    clusters = {etcd.cluster_id: etcd.node for etcd in sorted(etcds, key=lambda etcd: etcd.node, reverse=True)}
    if len(clusters) > 1:
        details = ", ".join(f"{node} is in {cluster}" for cluster, node in sorted(clusters.items()))
        raise RefusedError(
            ETCD_CLUSTERS_DIFFER,
            f"the nodes belong to {len(clusters)} etcd clusters: {details}",
            hint="A member that was wiped or restored alone forms its own cluster. Stop etcd on it, then get the "
            "command to restore the cluster or replace that member: holdfast member status ID. If the nodes are "
            "unrelated, list those of only one cluster.",
        )
    failures, etcds = (*failures, *stray_failures(etcds)), main_etcd(etcds)
    statuses: dict[str, MemberStatus] = {}
    for etcd in sorted(etcds, key=lambda etcd: etcd.node):
        statuses.setdefault(etcd.status.member_id, etcd.status)
    alarms = {alarm for etcd in etcds for alarm in etcd.alarms}
    alarms |= set(alarms_in(error for status in statuses.values() for error in status.errors))
    return EtcdFacts(
        cluster_id=next(iter(clusters), ""),
        statuses=tuple(statuses.values()),
        failures=failures,
        members=_members(etcds),
        alarms=tuple(sorted(alarms, key=_alarm_sort_key)),
    )


def main_etcd(etcds: Sequence[NodeEtcd], cluster_id: str = "") -> tuple[NodeEtcd, ...]:
    """Return the reports of the etcd that is the cluster: all of them, unless it is split.

    An etcd that a restore has abandoned is never the cluster. The revisions of two histories are not comparable, so
    they only break a tie of `claim_to_cluster`.
    """
    etcds = without_abandoned(etcds)
    best = max(
        etcds,
        key=lambda each: (claim_to_cluster(each, etcds, cluster_id), each.status.revision, each.node),
        default=None,
    )
    return tuple(each for each in etcds if best and not _are_separate(each, best))


def without_abandoned(etcds: Sequence[NodeEtcd]) -> tuple[NodeEtcd, ...]:
    return tuple(report for report in etcds if report.abandoned is None)


def etcd_sides(etcds: Sequence[NodeEtcd]) -> list[list[NodeEtcd]]:
    """Group the reports by the etcd that they belong to."""
    sides: list[list[NodeEtcd]] = []
    for report in etcds:
        own = next((side for side in sides if not any(_are_separate(report, other) for other in side)), None)
        if own is None:
            sides.append([report])
        else:
            own.append(report)
    return sides


def abandoned_error(nodes: Sequence[str], abandonment: Abandonment, cluster_id: str = "ID") -> RefusedError:
    return RefusedError(
        ETCD_CLUSTERS_DIFFER,
        f"{join_all(nodes)}: the restore {abandonment.run_id} has abandoned this etcd, so its data is not read",
        hint=f"For the cure: holdfast member status {cluster_id}",
    )


def _abandoned_failures(etcds: Sequence[NodeEtcd]) -> tuple[EndpointFailure, ...]:
    return tuple(
        EndpointFailure.of(report.node, abandoned_error([report.node], report.abandoned))
        for report in etcds
        if report.abandoned
    )


def claim_to_cluster(one: NodeEtcd, etcds: Sequence[NodeEtcd], cluster_id: str = "") -> tuple[bool, int, bool]:
    """Rank one side of a split: it has not started again empty, has more members, or has the backups' `cluster_id`."""
    others = [each for each in etcds if _are_separate(each, one)]
    voters = sum(not each.is_learner for each in one.members) if one.status.leader_id != "0" else 0
    size = max(len(etcds) - len(others), voters // 2 + 1)
    return not any(_has_started_empty(one, each) for each in others), size, one.cluster_id == cluster_id


def _has_started_empty(one: NodeEtcd, other: NodeEtcd) -> bool:
    """An etcd that starts empty under the same cluster id gets a new kube-system, and counts from 1 again."""
    if one.cluster_id != other.cluster_id:
        return False
    began, other_began = (each.contents.created_at if each.contents else None for each in (one, other))
    if began and other_began:
        return began > other_began
    return 2 * one.status.revision < other.status.revision


def stray_failures(etcds: Sequence[NodeEtcd]) -> tuple[EndpointFailure, ...]:
    """Return a failure for each node that is not part of `main_etcd`."""
    main = main_etcd(etcds)
    others = ", ".join(sorted(each.node for each in main))
    return _abandoned_failures(etcds) + tuple(
        EndpointFailure(
            endpoint=each.node,
            code=ETCD_CLUSTERS_DIFFER,
            message=f"{each.node}: its etcd is separate from that of {others}, and has data of its own",
            hint="A backup holds the data of only one etcd. For the cure: holdfast member status ID",
        )
        for each in without_abandoned(etcds)
        if each not in main
    )


def _are_separate(one: NodeEtcd, other: NodeEtcd) -> bool:
    """Ids are hashes of the peer URLs and a token, so members that were wiped or restored alone can share them."""
    if one.cluster_id != other.cluster_id:
        return True
    if one.status.member_id == other.status.member_id:
        return one.status.endpoint != other.status.endpoint
    if _is_stranded(one, other) or _is_stranded(other, one):
        return True
    return _follows_stranger(one, other) or _follows_stranger(other, one)


def _is_stranded(one: NodeEtcd, other: NodeEtcd) -> bool:
    """Return whether `one` has data that `other` lacks, while `other` runs a cluster without it.

    kubeadm's first member starts such a cluster when it is wiped. A member that was merely removed is behind.
    """
    listed = {member.member_id for member in other.members}
    if one.status.leader_id != "0" or other.status.leader_id == "0" or not listed or one.status.member_id in listed:
        return False
    uids = {each.contents.cluster_uid for each in (one, other) if each.contents and each.contents.cluster_uid}
    return one.status.revision > other.status.revision or len(uids) > 1


def _follows_stranger(one: NodeEtcd, other: NodeEtcd) -> bool:
    """Compare leaders rather than whole lists, which differ for a moment while a member joins or leaves."""
    listed = {member.member_id for member in other.members}
    return (
        bool(listed)
        and "0" not in (one.status.leader_id, other.status.leader_id)
        and one.status.leader_id not in listed
    )


def without_stray_sqlite(
    surveys: tuple[NodeSurvey, ...], failures: tuple[EndpointFailure, ...]
) -> tuple[NodeSurvey, ...]:
    """Count an SQLite database as the cluster's only if no other node is a server, or may be one.

    A K3s server that loses its etcd data can start on an empty SQLite database, which must not pass for the cluster.
    """
    servers = {each.node for each in surveys if each.topology != "none"} | {each.endpoint for each in failures}

    def excluded(survey: NodeSurvey) -> NodeSurvey:
        others = ", ".join(sorted(servers - {survey.node}))
        problem = f"it uses SQLite, which allows only one server, but the cluster file also lists {others}"
        return survey.model_copy(update={"etcd": None, "topology": "control-plane", "etcd_problem": problem})

    return tuple(excluded(each) if each.uses_sqlite and len(servers) > 1 else each for each in surveys)


def unusable_nodes(
    surveys: tuple[NodeSurvey, ...], expected_bytes: int, why_unusable: Callable[[NodeSurvey, int], str]
) -> dict[str, str]:
    """Return {node: reason} for the member nodes that cannot take a snapshot. `why_unusable` gives the reason."""
    reasons = {survey.node: why_unusable(survey, expected_bytes) for survey in surveys if survey.etcd}
    return {node: reason for node, reason in reasons.items() if reason}


def _members(etcds: tuple[NodeEtcd, ...]) -> tuple[Member, ...]:
    with_list = [etcd for etcd in etcds if etcd.members]
    best = max(
        with_list,
        key=lambda etcd: (not etcd.status.is_learner, etcd.status.raft_applied_index, etcd.node),
        default=None,
    )
    return best.members if best else ()


def _alarm_sort_key(alarm: Alarm) -> tuple[str, str]:
    return alarm.member_id, alarm.kind
