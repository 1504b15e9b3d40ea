"""Report a cluster's members, their nodes, the quorum, and which members can be replaced."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime

from holdfast.backup.rules.corruption import corrupt_members
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import Member, MemberStatus
from holdfast.models.health import CureCommand, Diagnosis
from holdfast.models.members import Health, MemberReport, MemberRow, Replacement
from holdfast.models.restore import ChangeRequest
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, node_names
from holdfast.restore.inspection.rules.quorum import healthy_voters
from holdfast.restore.plan.rules.checks.replace_findings import QuorumForecast, forecast_quorum
from holdfast.restore.plan.rules.planner import Planner

_NO_MEMBER_LIST_NOTE = "the member list is unavailable: each node or endpoint that should run etcd counts as a voter"
_NO_NODE_TRANSPORT_NOTE = "replacing a member requires transport ssh or ssm"


def nodes_without_files(spec: ClusterSpec, observed: ObservedCluster) -> tuple[str, ...]:
    """Return the nodes without etcd's manifest. A replacement restores their files from a backup, if they had any."""
    surveys = {node: observed.survey_of(node) for node in node_names(spec, observed)}
    return tuple(node for node, survey in surveys.items() if survey and survey.etcd is None and observed.member_list())


def member_report(
    planner: Planner | None,
    spec: ClusterSpec,
    observed: ObservedCluster,
    now: datetime,
    file_backups: Mapping[str, ChosenBackup] | None = None,
) -> MemberReport:
    """Build the member report.

    `planner` is None if the nodes cannot be inspected, in which case the report lists no replacements. `file_backups`
    maps each node in `nodes_without_files` to a backup that has its files.
    """
    has_node_transport = spec.transport.can_restore
    member_nodes = _member_nodes(planner, spec, observed)
    counts = observed.voters()
    voters, healthy = counts.voters, counts.healthy
    needed = counts.needed if voters else 0
    replacements: tuple[Replacement, ...] = ()
    if planner and has_node_transport and observed.lost_data is None:
        replacements = tuple(_replacements(planner, spec, observed, now, file_backups or {}))
    return MemberReport(
        cluster_id=spec.id,
        members=tuple(_rows(observed, member_nodes)),
        voters=voters,
        healthy=healthy,
        needed=needed,
        may_fail=healthy - needed,
        replacements=replacements,
        notes=(
            *((_NO_MEMBER_LIST_NOTE,) if not observed.member_list() else ()),
            *(() if has_node_transport else (_NO_NODE_TRANSPORT_NOTE,)),
            *_left_out_notes(spec, observed, member_nodes),
        ),
        lost_data=observed.lost_data if observed.lost_data and observed.lost_data.last_good else None,
        verdict=_with_obstacles(observed.diagnosis, replacements, spec.id) if observed.diagnosis else None,
    )


def _with_obstacles(diagnosis: Diagnosis, replacements: Sequence[Replacement], cluster_id: str) -> Diagnosis:
    """Add what the distribution knows about the replacement that the diagnosis recommends, and what blocks it."""
    commands = {each.line.removesuffix(" --wait") for each in diagnosis.commands}
    chosen = next((each for each in replacements if each.command in commands), None)
    if chosen is None or any(each.backs_up for each in diagnosis.commands):  # that backup changes what is possible
        return diagnosis
    reasons = [f"{chosen.node}: {chosen.reason} ({chosen.cause})"] if chosen.cause else []
    diagnosis = diagnosis.model_copy(update={"evidence": (*diagnosis.evidence, *reasons)})
    if not chosen.refusals:
        return diagnosis
    if unsupported := next((each for each in chosen.refusals if each.code == "mode_unsupported"), None):
        recheck = CureCommand(line=f"holdfast member status {cluster_id}")
        first = diagnosis.commands[:-1]
        advice = f"{diagnosis.advice} {unsupported.hint}" if first else unsupported.hint
        return diagnosis.model_copy(update={"advice": advice, "commands": (*first, recheck)})
    obstacle = chosen.refusals[0]
    problem = (
        "" if obstacle.code == diagnosis.cause else f" That is not possible yet: {obstacle.text} ({obstacle.code})."
    )
    return diagnosis.model_copy(update={"advice": f"{diagnosis.advice}{problem} {obstacle.hint}".strip()})


def _left_out_notes(spec: ClusterSpec, observed: ObservedCluster, member_nodes: Mapping[str, str]) -> Iterator[str]:
    """Name the etcd nodes that an emptied cluster does not list. They have neither a row nor a replacement."""
    if observed.lost_data is None:
        return
    for node in node_names(spec, observed):
        survey = observed.survey_of(node)
        if survey and survey.etcd and node not in member_nodes.values():
            yield f"{node} should run etcd, but is not a member of the emptied cluster"


def _member_nodes(planner: Planner | None, spec: ClusterSpec, observed: ObservedCluster) -> dict[str, str]:
    """Map member ids to nodes, including unreachable members."""
    forecasts = {node: _forecast(planner, spec, observed, node) for node in node_names(spec, observed)}
    from_member_list = {
        forecast.outgoing.member_id: node for node, forecast in forecasts.items() if forecast and forecast.outgoing
    }
    return from_member_list | dict(observed.nodes)


def _forecast(
    planner: Planner | None, spec: ClusterSpec, observed: ObservedCluster, node: str
) -> QuorumForecast | None:
    return forecast_quorum(observed, node, name=planner.member_name(spec, observed, node) if planner else "")


def _rows(observed: ObservedCluster, member_nodes: dict[str, str]) -> Iterator[MemberRow]:
    statuses = {status.member_id: status for status in observed.etcd.statuses} if observed.etcd else {}
    listed = {member.member_id: member for member in observed.member_list()}
    unlisted = {each: Member(member_id=each, name="") for each in statuses if each not in listed}
    for member in sorted((listed | unlisted).values(), key=lambda each: (each.name, each.member_id)):
        node = member_nodes.get(member.member_id, "")
        yield _row(observed, member, statuses.get(member.member_id), node)


def _row(observed: ObservedCluster, member: Member, status: MemberStatus | None, node: str) -> MemberRow:
    row = MemberRow(
        name=member.name,
        member_id=member.member_id,
        node=node,
        health=_health(observed, member, status),
        is_learner=member.is_learner,
        problem=_problem(observed, member, node) if status is None else "; ".join(status.errors),
    )
    if status is None:
        return row
    return row.model_copy(
        update={
            "is_learner": status.is_learner,
            "is_leader": status.is_leader,
            "version": status.version,
            "db_size": status.db_size,
            "db_size_in_use": status.db_size_in_use,
            "revision": status.revision,
        }
    )


def _health(observed: ObservedCluster, member: Member, status: MemberStatus | None) -> Health:
    if member.member_id in _working_unseen(observed):
        return "healthy"
    if status is None:
        return "no answer" if member.name else "not started"
    if member.member_id in corrupt_members(observed.etcd):
        return "corrupt"
    return "no leader" if status.leader_id == "0" else "healthy"


def _working_unseen(observed: ObservedCluster) -> set[str]:
    return {each.member.member_id for each in observed.unseen_members() if each.member and each.state == "working"}


def _problem(observed: ObservedCluster, member: Member, node: str) -> str:
    """Return the first failure recorded for the member's node or client URLs."""
    addresses = {node, *member.client_urls} - {""}
    messages = [f"{failure.code}: {failure.message}" for failure in observed.failures if failure.endpoint in addresses]
    return messages[0] if messages else ""


def _replacements(
    planner: Planner,
    spec: ClusterSpec,
    observed: ObservedCluster,
    now: datetime,
    file_backups: Mapping[str, ChosenBackup],
) -> Iterator[Replacement]:
    """Yield a replacement for each node whose member is unhealthy or missing from the member list."""
    healthy = healthy_voters(observed.etcd) if observed.etcd else frozenset[str]()
    healthy |= _working_unseen(observed)
    for node in node_names(spec, observed):
        forecast, survey = _forecast(planner, spec, observed, node), observed.survey_of(node)
        outgoing = forecast.outgoing if forecast else None
        before = file_backups[node].survey_of(node) if node in file_backups else None
        if outgoing is None and not any(each and each.etcd for each in (survey, before)):
            continue
        if outgoing and (outgoing.member_id in healthy or _is_healthy_learner(observed, outgoing)):
            continue
        request = ChangeRequest(cluster=spec.id, replace=node)
        findings = planner.findings(spec, observed, file_backups.get(node), request, now)
        cause = planner.failure_cause(spec, observed, node, now)
        yield Replacement(
            node=node,
            member=(outgoing.name or outgoing.member_id) if outgoing else "",
            refusals=tuple(finding for finding in findings if finding.level == "refuse"),
            command=f"holdfast member replace {spec.id} {node}",
            cause=cause.keyword if cause else "",
            reason=cause.reason if cause else "",
        )


def _is_healthy_learner(observed: ObservedCluster, member: Member) -> bool:
    """Return whether the member is a responding learner, which only needs a promotion."""
    statuses = observed.etcd.statuses if observed.etcd else ()
    return any(status.member_id == member.member_id and status.is_learner for status in statuses)
