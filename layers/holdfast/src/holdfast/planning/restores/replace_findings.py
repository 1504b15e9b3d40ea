"""Checks before a member replacement. The most important one is that the cluster keeps its quorum."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import Member
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.restore import ChangeRequest
from holdfast.planning.restores.quorum import Tally, healthy_voters, tally
from holdfast.planning.restores.restore_backup_checks import expiring, signature
from holdfast.planning.restores.restore_findings import ordered
from holdfast.planning.restores.restore_node_checks import LOG_BYTES, root, unfinished, why_unreachable
from holdfast.planning.restores.restore_seen import ChosenBackup, ObservedCluster, node_names, restored
from holdfast.planning.restores.restore_task import RestoreDriver

_RESTORE_HINT = "Recover more voting members, or restore the cluster from a backup: holdfast restore run."
_REPLACE_MANUALLY = (
    "Replace the member manually with etcdctl: remove it, clear its data, add it as a learner, start it and promote it."
)


@dataclass(frozen=True)
class QuorumForecast:
    """The quorum at each stage of a replacement.

    `gone` is the member to remove, or None if it is no longer listed. `staying` are all the others.
    """

    gone: Member | None
    staying: tuple[Member, ...]
    before: Tally
    removed: Tally
    promoted: Tally


def forecast_quorum(
    seen: ObservedCluster, node: str, backup: ChosenBackup | None = None, *, name: str = ""
) -> QuorumForecast | None:
    """Forecast the quorum during a replacement, or return None if the member list is unavailable.

    `backup` is used to identify the member of a host that lost its files. `name` is another name that the member may
    have, besides the node's.
    """
    members = seen.member_list()
    if seen.etcd is None or not members:
        return None
    outgoing = _member_of(seen, node, members, backup, name)
    remaining = tuple(member for member in members if member is not outgoing)
    voters = sum(not member.is_learner for member in remaining)
    before = tally(seen.etcd, without=outgoing.member_id if outgoing else "")
    return QuorumForecast(
        gone=outgoing,
        staying=remaining,
        before=before,
        removed=Tally(voters, before.healthy),
        promoted=Tally(voters + 1, before.healthy + 1),
    )


def _member_of(
    seen: ObservedCluster, node: str, members: tuple[Member, ...], backup: ChosenBackup | None, name: str
) -> Member | None:
    """Find a node's member by reported id, then by peer URL, then by name. An unstarted member has no name."""
    reported_ids = {member for member, member_node in seen.nodes.items() if member_node == node}
    current = seen.survey_of(node)
    survey = target_layout(current, backup) if current else None
    urls = set(survey.etcd.peer_urls) if survey and survey.etcd else set()
    names = {node, name or node} | (
        {survey.etcd.name} if survey and survey.etcd else {survey.hostname} if survey else set()
    )
    matches = (
        *(member for member in members if member.member_id in reported_ids),
        *(member for member in members if urls & set(member.peer_urls)),
        *(member for member in members if member.name in names),
    )
    return next(iter(matches), None)


def replacement_findings(
    driver: RestoreDriver,
    spec: ClusterSpec,
    seen: ObservedCluster,
    node: str,
    request: ChangeRequest,
    now: datetime,
    *,
    backup: ChosenBackup | None = None,
) -> tuple[Finding, ...]:
    """Check a replacement. Findings are sorted by level, then in the order of the checks."""
    forecast, facts = forecast_quorum(seen, node, backup), seen.facts.get(node)
    findings = (
        *unknown_node(spec, seen, node),
        *_unreachable_nodes(spec, seen, node),
        *root(seen),
        *unfinished(seen),
        *quorum_loss(node, forecast, _RESTORE_HINT),
        *_check_member_health(seen, node, forecast),
        *joining_members(forecast, "Start and promote it, or remove it: etcdctl member remove ID."),
        *_check_layout(seen, node, backup),
        *(space_for_copy(seen, node, facts.data_free) if facts else ()),
        *_check_certificates(driver, seen, node, backup, now),
        *_check_lost_files(seen, node, backup),
    )
    return ordered(request.allow, findings)


def unknown_node(spec: ClusterSpec, seen: ObservedCluster, node: str) -> Iterator[Finding]:
    if node not in node_names(spec, seen):
        yield refuse(
            "node_unknown",
            f"the cluster file has no node {node}; it has {', '.join(node_names(spec, seen))}",
            "Use a node name from the cluster file, not a member id.",
        )


def _unreachable_nodes(spec: ClusterSpec, seen: ObservedCluster, node: str) -> Iterator[Finding]:
    hint = "Provision a machine with that name and address first, with kubelet and a container runtime."
    for each in node_names(spec, seen):
        if seen.survey_of(each) is None or each not in seen.facts:
            yield unreachable_target(seen, each, hint) if each == node else unreachable_peer(seen, each)


def unreachable_target(seen: ObservedCluster, node: str, hint: str) -> Finding:
    return refuse("node_unreachable", why_unreachable(seen, node), hint)


def unreachable_peer(seen: ObservedCluster, node: str) -> Finding:
    return warn(
        "node_unreachable",
        why_unreachable(seen, node),
        "Make the node reachable: until then, its member counts as unhealthy.",
    )


def quorum_loss(node: str, forecast: QuorumForecast | None, hint: str) -> Iterator[Finding]:
    if forecast is None:
        text = "no member returned the member list, and changing that list needs a quorum"
    elif not forecast.before.has_quorum:
        text = f"the cluster has no quorum with {node} stopped: {forecast.before}"
    elif not forecast.removed.has_quorum:
        text = f"the cluster has no quorum with {node} removed: {forecast.removed}"
    else:
        return
    yield refuse("quorum_would_be_lost", text, hint)


def _check_member_health(seen: ObservedCluster, node: str, forecast: QuorumForecast | None) -> Iterator[Finding]:
    if forecast and forecast.gone and seen.etcd and forecast.gone.member_id in healthy_voters(seen.etcd):
        yield refuse(
            "member_healthy",
            f"member {forecast.gone.name or forecast.gone.member_id} on {node} is healthy",
            "Only a member that is unreachable, has no leader or has a CORRUPT alarm can be replaced. To move a "
            "healthy one, stop its etcd first.",
        )


def joining_members(forecast: QuorumForecast | None, hint: str) -> Iterator[Finding]:
    """Refuse while another member is joining.

    etcd allows only one learner, and a new member needs the names of all its peers.
    """
    joining = [member for member in forecast.staying if member.is_learner or not member.name] if forecast else []
    if joining:
        details = ", ".join(f"{member.name or 'unnamed'} ({member.member_id})" for member in joining)
        yield refuse("member_half_joined", f"another member has not finished joining: {details}", hint)


def _check_layout(seen: ObservedCluster, node: str, backup: ChosenBackup | None) -> Iterator[Finding]:
    survey, facts = seen.survey_of(node), seen.facts.get(node)
    if survey is None:
        return
    layout = target_layout(survey, backup)
    if facts and facts.wal_dir:
        yield refuse(
            "layout_unknown",
            f"{node}: etcd has a separate WAL directory ({facts.wal_dir}), and Holdfast only moves the data directory",
            _REPLACE_MANUALLY,
        )
    elif layout.etcd is None or not layout.etcd.peer_urls:
        yield refuse(
            "layout_unknown",
            f"{node}: {layout.etcd_problem or 'no etcd manifest with a member name and peer URL'}",
            "Restore the node's files from its secrets bundle (docs/runbooks/restore-by-hand.md, step 4).",
        )
    elif not layout.etcd.container:
        yield refuse(
            "mode_unsupported",
            f"{node}: etcd runs under systemd, and Holdfast only replaces members in static pods",
            _REPLACE_MANUALLY,
        )


def target_layout(survey: NodeSurvey, backup: ChosenBackup | None) -> NodeSurvey:
    """Return the node's layout, taken from the backup if the node lost its manifests."""
    backed_up = backup.survey_of(survey.node) if backup and backup.bundle_of(survey.node) else None
    return restored(survey, backed_up) if backed_up and survey.etcd is None else survey


def space_for_copy(seen: ObservedCluster, node: str, free: int) -> Iterator[Finding]:
    """Check that there is enough space to keep the old data and receive a full copy from the other members."""
    size = max((status.db_size for status in seen.etcd.statuses), default=0) if seen.etcd else 0
    needed = 2 * size + LOG_BYTES
    if free < needed:
        yield refuse(
            "restore_disk_short",
            f"{node} has {free} bytes free on etcd's file system; {needed} are needed",
            "Free up space on the node: the old data is kept next to the new.",
        )


def _check_certificates(
    driver: RestoreDriver, seen: ObservedCluster, node: str, backup: ChosenBackup | None, now: datetime
) -> Iterator[Finding]:
    """Check the certificates that the member will use: the node's own, or those restored from its secrets bundle."""
    survey, facts = seen.survey_of(node), seen.facts.get(node)
    bundle = backup.bundle_of(node) if backup and survey and target_layout(survey, backup) is not survey else None
    expiries = {path: float(expiry) for path, expiry in facts.certificates} if facts else {}
    if survey and bundle:
        used = set(driver.certificates(target_layout(survey, backup)))
        expiries = {each.path: each.not_after.timestamp() for each in bundle.certificates if each.path in used}
    yield from expiring({f"{node}: {path}": expiry for path, expiry in expiries.items()}, now, driver.renewal)


def _check_lost_files(seen: ObservedCluster, node: str, backup: ChosenBackup | None) -> Iterator[Finding]:
    survey = seen.survey_of(node)
    if backup and survey and target_layout(survey, backup) is not survey:
        yield info(
            "files_from_backup", f"{node} has lost its files and will get them from backup {backup.manifest.backup_id}"
        )
        yield from signature(backup)
