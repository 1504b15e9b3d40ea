"""Plan a member replacement: remove the member, move its data aside, and rejoin it as a learner."""

from dataclasses import replace
from datetime import datetime

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EtcdFacts, Member
from holdfast.models.plan import Finding
from holdfast.models.restore import ChangeRequest, RestoreFacts, RestorePlan
from holdfast.restore.execution.rules.renewal import renewal_for
from holdfast.restore.execution.rules.restore_nodes import node_with_files, task_node, worker_nodes
from holdfast.restore.execution.rules.restore_task import ReplaceTask, RestoreDriver, TaskNode
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.inspection.rules.quorum import healthy_voters
from holdfast.restore.plan.rules.checks.replace_findings import (
    QuorumForecast,
    forecast_quorum,
    replacement_findings,
    target_layout,
)
from holdfast.restore.plan.rules.hosts.host_moves import Relocation
from holdfast.restore.plan.rules.planner import no_plan_error

__all__ = ["plan_replacement", "replacement_findings"]


def plan_replacement(
    driver: RestoreDriver,
    spec: ClusterSpec,
    observed: ObservedCluster,
    node: str,
    request: ChangeRequest,
    *,
    run_id: str,
    emergency: str | None,
    findings: tuple[Finding, ...],
    now: datetime,
    backup: ChosenBackup | None = None,
    relocation: Relocation | None = None,
) -> RestorePlan:
    """Build the plan.

    `backup` is used only to restore the files of a host that lost them. If no plan is possible, raises RefusedError
    with the code of the first refusal.
    """
    survey = observed.survey_of(node)
    forecast = forecast_quorum(observed, node, backup, name=relocation.outgoing_member if relocation else "")
    helper = _choose_helper(observed, node)
    if survey is None or forecast is None or helper is None or observed.etcd is None:
        raise no_plan_error(findings, "node_unreachable", f"{node} is unreachable, or no healthy member responded")
    layout = target_layout(survey, backup)
    files_backup = backup if layout is not survey else None
    target = node_with_files(driver, layout, observed.facts.get(node, RestoreFacts()), files_backup)
    target = replace(target, was_crashing=_is_down(observed, node))
    if files_backup:
        target = replace(target, renewal=renewal_for(driver, files_backup, target.bundle, now))
    others = tuple(each for each in _healthy_nodes(observed, node) if each.node != helper.node)
    task = ReplaceTask(
        run_id=run_id,
        node=target,
        helper=helper,
        others=(helper, *others),
        member_id=forecast.outgoing.member_id if forecast.outgoing else "",
        initial_cluster=_initial_cluster(forecast, target),
        voters=forecast.after_promotion.voters,
        raw_size=max((status.db_size for status in observed.etcd.statuses), default=0),
        tallies=(str(forecast.before), str(forecast.after_removal), str(forecast.after_promotion)),
    )
    if relocation:
        bystanders = tuple(task_node(each, observed.facts.get(each.node, RestoreFacts())) for each in relocation.others)
        name = forecast.outgoing.name if forecast.outgoing else ""
        workers = worker_nodes(relocation, observed)
        task = replace(task, relocation=relocation, member_name=name, bystanders=bystanders, workers=workers)
    return RestorePlan(
        job="replace-member",
        cluster_id=spec.id,
        run_id=run_id,
        replaced=node,
        made_at=now,
        driver=spec.driver,
        transport=spec.transport.kind,
        emergency=emergency,
        signature=files_backup.signature if files_backup else "unchecked",
        manifest_sha256=files_backup.manifest_sha256 if files_backup else "",
        bundle_keys={target.node: target.bundle.key} if target.bundle else {},
        allowed=request.allow,
        findings=findings,
        steps=driver.replace_steps(task),
        backup_after=True,  # the new member's log does not reach back to any backup
    )


def _is_down(observed: ObservedCluster, node: str) -> bool:
    """Return whether neither the node's member nor its API server has clients to drain."""
    probe = observed.facts.get(node, RestoreFacts()).health
    return node not in observed.nodes.values() and not (probe and probe.api == "up")


def _healthy_nodes(observed: ObservedCluster, excluded_node: str) -> tuple[TaskNode, ...]:
    """Return the nodes of healthy voters, sorted by name."""
    healthy = healthy_voters(observed.etcd) if observed.etcd else frozenset[str]()
    names = sorted(node for member, node in observed.nodes.items() if member in healthy and node != excluded_node)
    surveys = [survey for name in names if (survey := observed.survey_of(name)) and survey.etcd]
    return tuple(task_node(survey, observed.facts.get(survey.node, RestoreFacts())) for survey in surveys)


def _choose_helper(observed: ObservedCluster, excluded_node: str) -> TaskNode | None:
    """Choose the node that runs the membership commands. Prefer a follower; etcd forwards its calls to the leader."""
    healthy = _healthy_nodes(observed, excluded_node)
    leaders = _leaders(observed.etcd) if observed.etcd else frozenset[str]()
    leader_nodes = {node for member, node in observed.nodes.items() if member in leaders}
    return min(healthy, key=lambda node: (node.node in leader_nodes, node.node), default=None)


def _leaders(etcd: EtcdFacts) -> frozenset[str]:
    return frozenset(status.leader_id for status in etcd.statuses)


def _initial_cluster(forecast: QuorumForecast, target: TaskNode) -> str:
    members = [*forecast.remaining, _as_member(target)]
    return ",".join(f"{member.name}={url}" for member in members for url in member.peer_urls)


def _as_member(node: TaskNode) -> Member:
    layout = node.member
    return Member(member_id="", name=layout.name if layout else node.name, peer_urls=layout.peer_urls if layout else ())
