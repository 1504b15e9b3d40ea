"""Decide which lost member a blank machine replaces."""

from collections.abc import Collection

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.addresses import host_of
from holdfast.models.etcd import Member
from holdfast.models.node import NodeSurvey
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.inspection.rules.quorum import healthy_voters
from holdfast.restore.plan.rules.hosts.host_identity import hosts_of, url_hosts, with_identity
from holdfast.restore.plan.rules.hosts.host_moves import Relocation, plan_move
from holdfast.runs.rules.blank_machines import is_blank


def new_machine_for(observed: ObservedCluster, listed: Collection[str], name: str) -> str:
    """Return the node to replace for `name`. A lost member's name means the only blank machine in the list."""
    blank = [survey.node for survey in observed.surveys if survey.node in listed and is_blank(survey)]
    members = (member for member in observed.member_list() if member.name == name)
    is_lost = any(not any(_runs(survey, member) for survey in observed.surveys) for member in members)
    return blank[0] if name not in listed and is_lost and len(blank) == 1 else name


def map_member(observed: ObservedCluster, backup: ChosenBackup, node: str) -> Relocation | None:
    """Return the move onto `node`, or None if that machine has its own files, or the backup's fit it."""
    now, recorded = observed.survey_of(node), backup.survey_of(node)
    template = next((each for each in backup.surveys if each.etcd and backup.bundle_of(each.node)), None)
    if now is None or template is None or now.topology != "none":
        return None
    if not is_blank(now) and not (recorded and recorded.etcd):
        return None
    before = recorded if recorded and recorded.etcd else None
    member = _lost_member(observed, backup, now, before)
    if member and not (before and _runs(before, member)):
        moved_since = next((each for each in backup.surveys if _runs(each, member)), None) or _assumed(template, member)
        before = moved_since if before is None or _resembles(now, member) else before
    move = plan_move(now, before, (before or template).topology, backup, observed.surveys)
    if not move.is_moved and before == recorded:
        return None
    return Relocation((move,), others=tuple(each for each in observed.surveys if each.node != node))


def _lost_member(
    observed: ObservedCluster, backup: ChosenBackup, now: NodeSurvey, before: NodeSurvey | None
) -> Member | None:
    """Choose among the members on no reachable machine. The run proves that it is down before removing it."""
    reached = [each for survey in observed.surveys if survey != now for each in (survey, backup.survey_of(survey.node))]
    unreachable = [backup.survey_of(each.endpoint) for each in observed.failures]
    healthy = healthy_voters(observed.etcd) if observed.etcd else ()

    def preference(member: Member) -> tuple[bool, ...]:
        is_listed = any(_runs(each, member) for each in unreachable)
        return _runs(before, member), _resembles(now, member), member.member_id not in healthy, not is_listed

    members = (each for each in observed.member_list() if each.name and each.peer_urls)
    return max(
        (each for each in members if not any(_runs(host, each) for host in reached)), key=preference, default=None
    )


def _runs(survey: NodeSurvey | None, member: Member) -> bool:
    return bool(survey and survey.etcd and set(survey.etcd.peer_urls) & set(member.peer_urls))


def _resembles(now: NodeSurvey, member: Member) -> bool:
    return not {member.name, *map(host_of, member.peer_urls)}.isdisjoint((now.node, *hosts_of(now), *now.addresses))


def _assumed(template: NodeSurvey, member: Member) -> NodeSurvey:
    """Describe the machine of a member that the backup lacks, as any backup since its loss does."""
    hosts = dict.fromkeys(url_hosts(template), host_of(member.peer_urls[0]))
    unknown = {"node": member.name, "hostname": member.name, "addresses": (), "inventory": None}
    return with_identity(template, member.name, member.name, hosts).model_copy(update=unknown)
