"""Checks before a member replacement. The most important one is that the cluster keeps its quorum."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from holdfast.backup.rules.corruption import (
    has_unattributed_corruption,
    has_uncompared_members,
    has_unequal_members,
)
from holdfast.backup.rules.node_findings import check_api_permissions
from holdfast.backup.rules.stale_file import ssh_target
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.text.advised_restore import advised_restore
from holdfast.common.text.figures import human_bytes
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import Member
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.restore import ChangeRequest
from holdfast.restore.execution.rules.restore_task import RestoreDriver, settings_of
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, node_names, with_restored_layout
from holdfast.restore.inspection.rules.quorum import Tally, healthy_voters, tally
from holdfast.restore.plan.rules.checks.restore_backup_checks import (
    check_bundled_certificates,
    check_expiries,
    check_signature,
)
from holdfast.restore.plan.rules.checks.restore_findings import override_and_sort
from holdfast.restore.plan.rules.checks.restore_node_checks import (
    WAL_BYTES,
    can_join,
    check_root_access,
    check_unfinished_restores,
    unit_problem,
    why_unreachable,
)
from holdfast.restore.plan.rules.checks.safeguards import check_joined_workers, wal_problem
from holdfast.restore.plan.rules.edits.named_files import check_named_files
from holdfast.restore.plan.rules.hosts.workers import update_commands
from holdfast.runs.rules.blank_machines import is_blank

COMPARE_MANUALLY = "First check that they are equal: etcdctl endpoint hashkv --cluster --rev REVISION"
_UNEQUAL = "members_unequal"
_REPLACE_MANUALLY = (
    "Replace the member manually with etcdctl: remove it, clear its data, add it as a learner, start it and promote it."
)


@dataclass(frozen=True)
class QuorumForecast:
    """The quorum at each stage of a replacement.

    `outgoing` is the member to remove, or None if it is no longer listed. `remaining` are all the others.
    """

    outgoing: Member | None
    remaining: tuple[Member, ...]
    before: Tally
    after_removal: Tally
    after_promotion: Tally


def forecast_quorum(
    observed: ObservedCluster, node: str, backup: ChosenBackup | None = None, *, name: str = ""
) -> QuorumForecast | None:
    """Forecast the quorum during a replacement, or return None if the member list is unavailable.

    `backup` is used to identify the member of a host that lost its files. `name` is another name that the member may
    have, besides the node's.
    """
    members = observed.member_list()
    if observed.etcd is None or not members:
        return None
    outgoing = _member_of(observed, node, members, backup, name)
    remaining = tuple(member for member in members if member is not outgoing)
    voters = sum(not member.is_learner for member in remaining)
    before = tally(observed.etcd, without=outgoing.member_id if outgoing else "")
    return QuorumForecast(
        outgoing=outgoing,
        remaining=remaining,
        before=before,
        after_removal=Tally(voters, before.healthy),
        after_promotion=Tally(voters + 1, before.healthy + 1),
    )


def _member_of(
    observed: ObservedCluster, node: str, members: tuple[Member, ...], backup: ChosenBackup | None, name: str
) -> Member | None:
    """Find a node's member by reported id, then by peer URL, then by name. An unstarted member has no name."""
    reported_ids = {member for member, member_node in observed.nodes.items() if member_node == node}
    current = observed.survey_of(node)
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
    observed: ObservedCluster,
    node: str,
    request: ChangeRequest,
    now: datetime,
    *,
    backup: ChosenBackup | None = None,
    outgoing: str = "",
) -> tuple[Finding, ...]:
    """Check a replacement. Findings are sorted by level, then in the order of the checks.

    `outgoing` names the member to replace if it was on another machine.
    """
    forecast, facts = forecast_quorum(observed, node, backup, name=outgoing), observed.facts.get(node)
    findings = (
        *unknown_node(spec, observed, node),
        *_unreachable_nodes(spec, observed, node),
        *check_root_access(observed),
        *check_api_permissions(observed.surveys),
        *check_unfinished_restores(observed),
        *quorum_loss(node, forecast, quorum_hint(spec.id, observed)),
        *check_member_health(observed, node, forecast),
        *joining_members(forecast, "Start and promote it, or remove it: etcdctl member remove ID."),
        *_check_layout(observed, node, backup),
        *(check_disk_space(observed, node, facts.data_free) if facts else ()),
        *_check_certificates(driver, observed, node, backup, now),
        *_check_lost_files(observed, node, backup),
        *_check_named_files(observed, node, backup),
    )
    return override_and_sort(request.allow, findings)


def unknown_node(spec: ClusterSpec, observed: ObservedCluster, node: str) -> Iterator[Finding]:
    listed = node_names(spec, observed)
    if node in listed:
        return
    hint = "Use a node name from the cluster file, not a member id."
    if blank := next((each.node for each in observed.surveys if each.node in listed and is_blank(each)), None):
        hint = f"Name the new machine: holdfast member replace {spec.id} {blank} --wait"
    yield refuse("node_unknown", f"the cluster file has no node {node}; it has {', '.join(listed)}", hint)


def _unreachable_nodes(spec: ClusterSpec, observed: ObservedCluster, node: str) -> Iterator[Finding]:
    hint = "Provision a machine with kubelet and a container runtime first, and list it in the cluster file."
    if commands := update_commands(spec, [*_other_machines(spec, node), "NEW"], {}):
        hint = "\n".join((f"{hint} If its address is new, put that in place of NEW:", *commands))
    for each in node_names(spec, observed):
        if observed.survey_of(each) is None or each not in observed.facts:
            yield unreachable_target(observed, each, hint) if each == node else unreachable_peer(observed, each)


def _other_machines(spec: ClusterSpec, node: str) -> list[str]:
    """Return the other nodes and the workers, as `cluster init` takes them."""
    transport = spec.transport
    if transport.ssh_nodes:
        others = (each for each in (*transport.ssh_nodes, *transport.listed_workers) if each.name != node)
        return [each.alias or ssh_target(transport.ssh_user, each.host, each.port) for each in others]
    return [instance for name, instance in transport.instances.items() if name != node]


def unreachable_target(observed: ObservedCluster, node: str, hint: str) -> Finding:
    return refuse("node_unreachable", why_unreachable(observed, node), hint)


def unreachable_peer(observed: ObservedCluster, node: str) -> Finding:
    return warn(
        "node_unreachable",
        why_unreachable(observed, node),
        "Make the node reachable: until then, its member counts as unhealthy.",
    )


def quorum_hint(cluster_id: str, observed: ObservedCluster) -> str:
    """A restore is refused while the cluster has a quorum."""
    if observed.voters().has_quorum:
        return f"The quorum needs this member. For advice: holdfast member status {cluster_id}"
    return f"Recover more voting members, or restore the cluster: {advised_restore(cluster_id)}"


def quorum_loss(node: str, forecast: QuorumForecast | None, hint: str) -> Iterator[Finding]:
    if forecast is None:
        text = "no member returned the member list, and changing that list needs a quorum"
    elif not forecast.before.has_quorum:
        text = f"the cluster has no quorum with {node} stopped: {forecast.before}"
    elif not forecast.after_removal.has_quorum:
        text = f"the cluster has no quorum with {node} removed: {forecast.after_removal}"
    else:
        return
    yield refuse("quorum_would_be_lost", text, hint)


def check_member_health(observed: ObservedCluster, node: str, forecast: QuorumForecast | None) -> Iterator[Finding]:
    if (
        forecast
        and forecast.outgoing
        and observed.etcd
        and forecast.outgoing.member_id in healthy_voters(observed.etcd)
        and not has_unattributed_corruption(observed.etcd)  # then only the operator's comparison can tell
    ):
        yield refuse(
            "member_healthy",
            f"member {forecast.outgoing.name or forecast.outgoing.member_id} on {node} is healthy",
            "Only a member that is unreachable, has no leader or is corrupt can be replaced. To move a healthy one, "
            "stop its etcd first.",
        )


def check_staying_members(observed: ObservedCluster, node: str, cluster_id: str) -> Iterator[Finding]:
    """The new member copies the leader's data, so the members that stay have to agree."""
    outgoing = next((member for member, name in observed.nodes.items() if name == node), "")
    if has_unequal_members(observed.etcd, without=outgoing):
        yield refuse(
            _UNEQUAL,
            f"the members that would stay have different data, and {node} may have writes that they lack",
            f"Save every member, and rebuild etcd from one: {advised_restore(cluster_id, allow=['cluster_healthy'])}",
        )
    elif has_uncompared_members(observed.etcd, without=outgoing):
        yield warn(_UNEQUAL, "the hashes of the members that stay could not be compared", COMPARE_MANUALLY)


def joining_members(forecast: QuorumForecast | None, hint: str) -> Iterator[Finding]:
    """Refuse while another member is joining.

    etcd allows only one learner, and a new member needs the names of all its peers.
    """
    joining = [member for member in forecast.remaining if member.is_learner or not member.name] if forecast else []
    if joining:
        details = ", ".join(f"{member.name or 'unnamed'} ({member.member_id})" for member in joining)
        yield refuse("member_half_joined", f"another member has not finished joining: {details}", hint)


def _check_layout(observed: ObservedCluster, node: str, backup: ChosenBackup | None) -> Iterator[Finding]:
    survey, facts = observed.survey_of(node), observed.facts.get(node)
    if survey is None:
        return
    layout = target_layout(survey, backup)
    yield from check_joined_workers(observed, backup, [node] if layout.etcd else [])
    if problem := wal_problem(layout, facts):
        yield refuse("layout_unknown", f"{node}: {problem}", _REPLACE_MANUALLY)
    elif layout.etcd is None or not layout.etcd.peer_urls:
        yield refuse(
            "layout_unknown",
            f"{node}: {layout.etcd_problem or 'no etcd manifest with a member name and peer URL'}",
            "Restore the node's files from its secrets bundle (docs/runbooks/restore-by-hand.md, step 4).",
        )
    elif not can_join(layout):
        yield refuse(
            "mode_unsupported",
            f"{node}: a replacement edits etcd's settings, but the file that holds them was not found",
            _REPLACE_MANUALLY,
        )
    elif facts and (problem := unit_problem(layout, facts, restores_files=layout is not survey)):
        yield refuse("layout_unknown", f"{node}: {problem}", "Install etcd and its unit on the node, then try again.")


def _check_named_files(observed: ObservedCluster, node: str, backup: ChosenBackup | None) -> Iterator[Finding]:
    survey, facts = observed.survey_of(node), observed.facts.get(node)
    if survey and facts and backup and (layout := target_layout(survey, backup)) is not survey:
        yield from check_named_files(layout, facts.absent, can_edit=bool(settings_of(layout, backup.bundle_of(node))))


def target_layout(survey: NodeSurvey, backup: ChosenBackup | None) -> NodeSurvey:
    """Return the node's layout, taken from the backup if the node lost its manifests."""
    backed_up = backup.survey_of(survey.node) if backup and backup.bundle_of(survey.node) else None
    return with_restored_layout(survey, backed_up) if backed_up and survey.etcd is None else survey


def check_disk_space(observed: ObservedCluster, node: str, free: int) -> Iterator[Finding]:
    """Check that there is enough space to keep the old data and receive a full copy from the other members."""
    size = max((status.db_size for status in observed.etcd.statuses), default=0) if observed.etcd else 0
    needed = 2 * size + WAL_BYTES
    if free < needed:
        yield refuse(
            "restore_disk_short",
            f"{node} has {human_bytes(free)} free on etcd's file system; {human_bytes(needed)} are needed",
            "Free up space on the node: the old data is kept next to the new.",
        )


def _check_certificates(
    driver: RestoreDriver, observed: ObservedCluster, node: str, backup: ChosenBackup | None, now: datetime
) -> Iterator[Finding]:
    """Check the certificates that the member will use: the node's own, or those restored from its secrets bundle."""
    survey, facts = observed.survey_of(node), observed.facts.get(node)
    bundle = backup.bundle_of(node) if backup and survey and target_layout(survey, backup) is not survey else None
    if backup and bundle:
        yield from check_bundled_certificates(driver, observed, backup, [bundle], now)
    elif facts:
        expiries = {f"{node}: {path}": float(expiry) for path, expiry in facts.certificates}
        yield from check_expiries(expiries, now, driver.renewal_hint)


def _check_lost_files(observed: ObservedCluster, node: str, backup: ChosenBackup | None) -> Iterator[Finding]:
    survey = observed.survey_of(node)
    if backup and survey and (layout := target_layout(survey, backup)) is not survey:
        events = layout.events_unit
        yield info(
            "files_from_backup",
            f"{node} has no control-plane files, and will get them from backup {backup.manifest.backup_id}",
            f"Replace its member of the etcd for events manually: {events.name} stays stopped." if events else "",
        )
        yield from check_signature(backup)
