"""Record in a plan which machines the control plane ends up on, and describe that."""

from collections.abc import Iterator

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.text.name_lists import join_all, join_first
from holdfast.models.advice import Task, Urgency
from holdfast.models.hosts import HostPlan, PlannedHost
from holdfast.models.node import NodeSurvey
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.move_findings import holds_other_cluster
from holdfast.restore.plan.rules.hosts.differences import kubernetes_name
from holdfast.restore.plan.rules.hosts.host_identity import former_hosts, url_hosts
from holdfast.restore.plan.rules.hosts.host_moves import Relocation
from holdfast.restore.plan.rules.hosts.workers import workers_to_reconnect

_MAX_NAMES = 10


def hosts_after_move(relocation: Relocation, observed: ObservedCluster, backup: ChosenBackup) -> HostPlan:
    machines = []
    for move in relocation.moves:
        machine = _planned(move.after, backup)
        if move.is_moved:
            fields = {
                "is_new": move.now.topology == "none" or holds_other_cluster(move, observed, backup),
                "files_of": kubernetes_name(move.template),
                "replaces": kubernetes_name(move.before) if move.before else "",
                "former_address": _address(move.before) if move.before else "",
            }
            machine = machine.model_copy(update=fields)
        machines.append(machine)
    former = {kubernetes_name(each) for each in relocation.predecessors} if relocation.moved else set()
    retired = tuple(sorted(former - set(map(kubernetes_name, relocation.layouts))))
    workers = tuple(each.node for each in workers_to_reconnect(relocation, observed))
    return HostPlan(machines=tuple(machines), retired=retired, api_address=relocation.api_address, workers=workers)


def hosts_as_they_are(observed: ObservedCluster, backup: ChosenBackup) -> HostPlan | None:
    """Return None unless a machine has joined the control plane since the backup."""
    machines = tuple(_planned(each, backup) for each in observed.reported_surveys if each.topology != "none")
    if all(each.is_in_backup for each in machines):
        return None
    unreachable = {each.endpoint for each in observed.failures if observed.survey_of(each.endpoint) is None}
    former = {kubernetes_name(each) for each in backup.surveys if each.apiserver and each.node not in unreachable}
    return HostPlan(machines=machines, retired=tuple(sorted(former - set(map(kubernetes_name, observed.surveys)))))


def replaced_hosts(observed: ObservedCluster, backup: ChosenBackup) -> tuple[str, ...]:
    """Return the backup's names and addresses that are gone, if the control plane has others in their place."""
    has_others = former_hosts(observed.surveys, backup.surveys)
    return former_hosts(backup.surveys, observed.surveys) if has_others else ()


def _planned(survey: NodeSurvey, backup: ChosenBackup) -> PlannedHost:
    name = kubernetes_name(survey)
    if backup.surveys:
        is_in_backup = any(kubernetes_name(each) == name and each.topology != "none" for each in backup.surveys)
    else:
        is_in_backup = survey.etcd is None or survey.etcd.name in backup.manifest.database.members
    return PlannedHost(
        node=survey.node,
        name=name,
        address=_address(survey),
        has_api_server=survey.apiserver is not None,
        is_in_backup=is_in_backup,
    )


def _address(survey: NodeSurvey) -> str:
    return next(iter(url_hosts(survey)), "")


def describe_hosts(hosts: HostPlan) -> Iterator[tuple[str, str]]:
    """Yield (label, value) pairs for a plan's summary."""
    if hosts.moved:
        yield "machines", "\n".join(map(_describe, hosts.machines))
    if hosts.workers:
        yield "machines", f"workers that get the API's new address: {join_first(hosts.workers, _MAX_NAMES)}"
    if hosts.api_address:
        yield "API", f"clients will use https://{hosts.api_address}"
    elif any(each.has_api_server and each.replaces for each in hosts.moved):
        yield "API", "clients keep their address, unless it was a replaced machine's own: then they get its successor's"
    if warning := keep_off_warning(hosts):
        yield "keep off", warning


def keep_off_warning(hosts: HostPlan) -> str:
    old = {each.replaces for each in hosts.moved if each.is_new and each.replaces} | set(hosts.retired)
    if not (old and hosts.moved):
        return ""
    names = join_all(sorted(old))
    text = f"never start the old {names} again: the disks have the cluster's keys and old data"
    return Task(text, f"the old {names}", Urgency.DANGER)


def _describe(machine: PlannedHost) -> str:
    details = [machine.name] if machine.name != machine.node else []
    details += [machine.address] if machine.has_api_server else [machine.address, "etcd only"]
    subject = f"{machine.node} ({', '.join(details)})"
    if not machine.files_of:
        return f"{subject} stays"
    files = f", with the files of {machine.files_of}" if machine.files_of != machine.replaces else ""
    if machine.replaces:
        return f"{subject} replaces {machine.replaces} ({machine.former_address}){files}"
    return f"{subject} is added{files}"
