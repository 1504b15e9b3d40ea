"""Plan a restore that Rancher carries out, from Rancher's snapshots and the state of the cluster's members."""

from contextlib import closing
from dataclasses import dataclass
from datetime import datetime

from holdfast.distributions import distribution_of
from holdfast.models.cluster import ClusterSpec, node_transport
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import BackupPlan, Finding, info
from holdfast.models.rancher_restore import RancherPlan, RancherRequest
from holdfast.models.restore import ChangeRequest, ChangeRun, RestorePlan, StartedPoll
from holdfast.models.run import Pending
from holdfast.restore.approvals.rules.gate import assumptions_of
from holdfast.restore.execution.rules.rancher_plan import rancher_steps
from holdfast.restore.plan.rules.checks.restore_findings import emergency_backup_failed, override_and_sort
from holdfast.restore.rancher.rancher_cluster import find_cluster, rancher_access_of
from holdfast.restore.rancher.rancher_restore import choose_restore
from holdfast.restore.records.gate_facts import API_ENDPOINT, inspect_unless_down, one_cluster
from holdfast.restore.records.history import with_history
from holdfast.restore.source import emergency
from holdfast.runs.nodes.node_facts import NodeReports
from holdfast.runs.services import Services


@dataclass(frozen=True)
class PlannedRestore:
    """A plan, which may have refusals among its findings, and the emergency backup that it promises."""

    plan: RestorePlan
    emergency: BackupPlan | None


def poll_rancher_plan(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    wanted: RancherRequest,
    run: ChangeRun,
    poll: StartedPoll | None,
) -> StartedPoll | PlannedRestore:
    """Poll the members once. Raises the errors of `rancher_access_of`, `find_cluster` and `choose_restore`."""
    now = services.clock()
    # Ask Rancher first, so that a request that it cannot serve starts nothing on the nodes.
    described = None if poll else _ask_rancher(services, spec, wanted, request, now)
    reports = _inspect(services, spec, run, poll)
    if isinstance(reports, Pending):
        return StartedPoll(wait_s=reports.wait_s, since=poll.since if poll else now, nodes=reports)
    rancher_plan, warnings = described or _ask_rancher(services, spec, wanted, request, now)
    observed = with_history(services.reader, spec.id, one_cluster(reports, None))
    planned = emergency.emergency_plan(services, spec, observed, run)
    backup = planned if isinstance(planned, BackupPlan) else None
    failure = planned if isinstance(planned, EndpointFailure) else next(iter(reports.failures), None)
    plan = RestorePlan(
        job="restore",
        cluster_id=spec.id,
        run_id=run.run_id,
        made_at=now,
        driver=spec.driver,
        transport=spec.transport.kind,
        emergency=backup.backup_id if backup else None,
        allowed=request.allow,
        findings=override_and_sort(request.allow, warnings if backup else (*warnings, _no_backup(failure))),
        steps=rancher_steps(rancher_plan.request),
        requested_by=request.requested_by,
        backup_after=True,
        rancher=rancher_plan,
    )
    return PlannedRestore(plan.model_copy(update={"assumes": assumptions_of(observed, plan)}), backup)


def _ask_rancher(
    services: Services, spec: ClusterSpec, wanted: RancherRequest, request: ChangeRequest, now: datetime
) -> tuple[RancherPlan, tuple[Finding, ...]]:
    access, rancher_id = rancher_access_of(services, spec)
    rancher = services.rancher(access)
    cluster = find_cluster(rancher, rancher_id)
    watch_command = f"holdfast rancher watch {spec.id}"
    choice = choose_restore(rancher, cluster, wanted, now, watch_command=watch_command, allow=request.allow)
    snapshot = choice.snapshot
    plan = RancherPlan(
        request=wanted.model_copy(update={"snapshot": snapshot.name}),
        url=rancher.url,
        taken_at=snapshot.taken_at,
        size=snapshot.size,
        place=f"{snapshot.place} {snapshot.node}".strip(),
        kubernetes_before=cluster.version,
        kubernetes_after=cluster.version if wanted.config == "none" else snapshot.kubernetes,
        cluster=cluster.model_dump(mode="json"),
        last_request=choice.last_seen.model_dump(mode="json") if choice.last_seen else None,
    )
    return plan, choice.warnings


def _inspect(services: Services, spec: ClusterSpec, run: ChangeRun, poll: StartedPoll | None) -> Pending | NodeReports:
    transport_spec = node_transport(spec.transport)
    if transport_spec is None:
        text = f"an emergency backup runs on a node, and the transport of {spec.id} runs no commands"
        return NodeReports((), (), (EndpointFailure(endpoint="", code="restore_needs_nodes", message=text),), ())
    driver = distribution_of(spec.driver).for_cluster(spec)
    with closing(services.nodes(transport_spec)) as transport:
        return inspect_unless_down(transport, driver, run.run_id, poll.nodes if poll else None, services.clock)


def _no_backup(failure: EndpointFailure | None) -> Finding:
    """A cluster whose API responds may still have data to lose, even if no member could be queried."""
    if failure and (failure.endpoint, failure.code) == (API_ENDPOINT, "kubernetes_unreachable"):
        return info("no_emergency_snapshot", "the cluster's API is unreachable, so no emergency backup can be taken")
    return emergency_backup_failed(failure)
