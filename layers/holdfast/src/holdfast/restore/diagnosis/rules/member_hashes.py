"""The comparison of the members in a diagnosis or a plan. backup/rules/hash_queries.py chooses the queries."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from holdfast.backup.rules.corruption import (
    compared_revision,
    corrupt_members,
    has_unattributed_corruption,
    has_uncompared_members,
    revision_to_compare,
)
from holdfast.backup.rules.hash_queries import LARGE_BYTES, ComparedCluster, next_query
from holdfast.common.text.name_lists import join_all
from holdfast.models.comparison import HashProgress, MemberHash
from holdfast.models.etcd import EtcdFacts, HashKV, MemberDigest, MemberStatus
from holdfast.models.node import NodeSurvey
from holdfast.models.run import Pending
from holdfast.runs.rules.node_facts import main_etcd, merge_etcd_reports

# The authority, certificate and key for etcd's peer port, if it does not accept a client's.
type _PeerFiles = tuple[str, str, str] | None

# How long the query for a node's facts waits for a scan. That is longer if a member may have to be replaced.
_HASH_S, _THOROUGH_HASH_S = 3, 8


def digest_variables(peer: _PeerFiles, survey: NodeSurvey, surveyed: Pending) -> dict[str, str]:
    """Return the variables with which the query for a node's facts makes the first scan, if that is this node's."""
    reports, cluster = main_etcd(surveyed.etcds), _compared_nodes(surveyed)
    if cluster is None or survey.node not in cluster.members:
        return {}
    etcd = merge_etcd_reports((), reports, ())
    may_replace = len(reports) < max(len(etcd.members), len(surveyed.etcds)) or cluster.is_suspected
    revision = cluster.revision if survey.node in _scanned_with_facts(cluster) else 0
    return hash_variables(peer, survey, surveyed, revision, _THOROUGH_HASH_S if may_replace else _HASH_S)


def hash_variables(
    peer: _PeerFiles, survey: NodeSurvey, surveyed: Pending, revision: int, timeout_s: int
) -> dict[str, str]:
    """Return the variables of `probe_digest` in node_scripts/health_peers.sh."""
    if survey.etcd is None:
        return {}
    reports = main_etcd(surveyed.etcds)
    own_ids = {report.status.member_id for report in reports if report.node == survey.node}
    members = merge_etcd_reports((), reports, ()).members
    own_urls = (url for member in members if member.member_id in own_ids for url in member.peer_urls)
    client = (survey.etcd.ca, survey.etcd.cert, survey.etcd.key)
    return {
        **dict(zip(("etcd_ca", "etcd_cert", "etcd_key"), client, strict=True)),
        **dict(zip(("peer_ca", "peer_cert", "peer_key"), peer or client, strict=True)),
        "own_peer_url": next(own_urls, ""),
        "digest_at": str(revision),
        "hash_s": str(timeout_s),
        "etcd_url": survey.etcd_http_url,
    }


def after_facts(
    surveyed: Pending, digests: Mapping[str, MemberDigest], *, is_routine: bool
) -> tuple[ComparedCluster | None, HashProgress]:
    """Return what is left to compare once the nodes have reported `digests` with their facts, and the scans in them."""
    cluster = _compared_nodes(surveyed)
    if cluster is None:
        return None, HashProgress()
    members, asked = tuple(node for node in cluster.members if node in digests), _scanned_with_facts(cluster)
    scanned = {node: as_member_hash(node, digests[node]) for node in members if node in asked or digests[node].revision}
    return replace(cluster, members=members, is_routine=is_routine), HashProgress(scanned=scanned)


def as_member_hash(node: str, digest: MemberDigest) -> MemberHash:
    if not digest.revision:
        return MemberHash(member=node, error="the member returned no hash")
    hashed = HashKV(hash=digest.hash, revision=digest.revision, compact_revision=digest.compact_revision)
    return MemberHash(member=node, hash_kv=hashed)


def with_hash(digest: MemberDigest, answer: MemberHash | None) -> MemberDigest:
    hashed = answer.hash_kv.model_dump() if answer and answer.hash_kv else {}
    return MemberDigest(reached=digest.reached, **hashed)


def comparison_notes(etcd: EtcdFacts | None) -> Iterator[str]:
    """Yield what the comparison of members that do not differ has left out."""
    revision = compared_revision(etcd)
    if etcd is None or not etcd.digests:
        return
    if has_uncompared_members(etcd) and not revision:
        yield "the members' hashes could not be compared, only their revisions"
    elif has_uncompared_members(etcd):
        compared = {member for member, digest in etcd.digests.items() if digest.revision == revision}
        names = [
            each.name for each in etcd.members if each.member_id not in compared and each.member_id in etcd.digests
        ]
        subject = f"the hash of {join_all(names)}" if names else "some members' hashes"
        yield f"{subject} could not be compared with the others' at revision {revision}"
    elif revision and any(status.db_size >= LARGE_BYTES for status in etcd.statuses):
        yield f"the members' hashes were compared at revision {revision}, so later writes are not covered"


def compared_cluster(etcd: EtcdFacts, statuses: Mapping[str, MemberStatus]) -> ComparedCluster | None:
    """Return what a diagnosis compares, or None if fewer than two voters serve. `statuses` are by node or endpoint."""
    serving = {name: status for name, status in statuses.items() if status.leader_id != "0" and not status.is_learner}
    revision = revision_to_compare(serving.values())
    if not revision:
        return None
    largest = max(serving.values(), key=lambda status: status.db_size)
    return ComparedCluster(
        members=tuple(serving),
        leader=next((name for name, status in serving.items() if status.is_leader), ""),
        size=largest.db_size,
        version=largest.version,
        revision=revision,
        accepts_writes=not etcd.alarms,
        is_suspected=bool(corrupt_members(etcd)) or has_unattributed_corruption(etcd),
        is_routine=True,
    )


def _compared_nodes(surveyed: Pending) -> ComparedCluster | None:
    reports = main_etcd(surveyed.etcds)
    if not reports:
        return None
    return compared_cluster(merge_etcd_reports((), reports, ()), {report.node: report.status for report in reports})


def _scanned_with_facts(cluster: ComparedCluster) -> tuple[str, ...]:
    query = next_query(cluster, HashProgress())
    return query.members if query and query.kind == "scanned" else ()
