"""`holdfast member status`: a cluster's etcd members, queried through its nodes or directly."""

import secrets
from collections.abc import Callable
from contextlib import suppress

from holdfast.backup.preflight.member_hashes import query_endpoints
from holdfast.backup.preflight.observe import etcd_of, observe_cluster
from holdfast.backup.rules.hash_queries import deciding_hashes
from holdfast.catalogue.short_ids import resolve_cluster_id
from holdfast.common.text.listing import objects_only_error
from holdfast.distributions import planner_of
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EtcdFacts, MemberDigest
from holdfast.models.members import MemberReport
from holdfast.models.run import Pending
from holdfast.restore.diagnosis.accepted_advice import diagnose_hosts
from holdfast.restore.diagnosis.outage import with_outage
from holdfast.restore.diagnosis.rules.member_hashes import compared_cluster, with_hash
from holdfast.restore.diagnosis.without_store import (
    is_store_error,
    pin_short_timeouts,
    with_empty_store,
    with_store_error,
)
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.members import member_report
from holdfast.runs.remote_diagnosis import diagnose_in_stack
from holdfast.runs.services import Services

_SAME_IN_STACK = ("cluster_unknown", "id_ambiguous", "objects_only")


def inspect_here_or_in_stack(services: Services, cluster: str, *, wait: Callable[[Pending], None]) -> MemberReport:
    """Inspect with the caller's own access. If that reaches no node or no store, have the stack do it."""
    try:
        report = _inspect(services, _spec_of(services, cluster), _new_query_id(), wait)
    except HoldfastError as error:
        if error.code in _SAME_IN_STACK:
            raise
        try:
            return diagnose_in_stack(services, cluster)
        except HoldfastError as in_stack:
            if not in_stack.code.startswith("functions_"):
                raise
            if is_store_error(error):
                return _inspect_without_store(services, _spec_of(services, cluster), _new_query_id(), wait, error)
            advice = f"With OperatorPolicy, the stack checks the cluster instead, but: {in_stack.message}"
            error.hint = f"{error.hint}\n{advice}".strip()
            raise error from in_stack
    nodes = report.verdict.nodes if report.verdict else ()
    if nodes and not any(each.reachable.state == "ok" for each in nodes):
        with suppress(HoldfastError):  # the report says why each node is unreachable from here
            return diagnose_in_stack(services, report.cluster_id)
    return report


def inspect_registered(services: Services, cluster: str, *, wait: Callable[[Pending], None]) -> MemberReport:
    """Like `inspect_members`, for a cluster's id or its beginning."""
    return inspect_members(services, _spec_of(services, cluster), _new_query_id(), wait=wait)


def limit_store_waits(services: Services, cluster: str) -> None:
    """Like `pin_short_timeouts`, for a cluster's id or its beginning."""
    with suppress(HoldfastError):  # the diagnosis reports a cluster that cannot be read, or leaves it to the stack
        pin_short_timeouts(services, _spec_of(services, cluster))


def _spec_of(services: Services, cluster: str) -> ClusterSpec:
    return services.clusters.get(resolve_cluster_id(services, cluster))


def _new_query_id() -> str:
    return f"members-{secrets.token_hex(6)}"


def inspect_members(
    services: Services, spec: ClusterSpec, query_id: str, *, wait: Callable[[Pending], None]
) -> MemberReport:
    """Query the members without a lease, calling `wait` between polls. Raises an error if none is reachable."""
    try:
        return _inspect(services, spec, query_id, wait)
    except HoldfastError as error:
        if not is_store_error(error):
            raise
        return _inspect_without_store(services, spec, query_id, wait, error)


def _inspect_without_store(
    services: Services, spec: ClusterSpec, query_id: str, wait: Callable[[Pending], None], error: HoldfastError
) -> MemberReport:
    report = _inspect(with_empty_store(services), spec, query_id, wait, has_store=False)
    return with_store_error(report, error)


def _inspect(
    services: Services, spec: ClusterSpec, query_id: str, wait: Callable[[Pending], None], *, has_store: bool = True
) -> MemberReport:
    if spec.objects_only:
        raise objects_only_error(f"Holdfast knows no members of {spec.id}, because it reaches only", spec.id)
    if spec.transport.can_restore:
        observed, files = diagnose_hosts(services, spec, query_id, wait, has_store=has_store)
        spec = spec.with_instances(observed.answers.surveyed.machines if observed.answers else {})
        return member_report(planner_of(spec.driver), spec, observed, services.clock(), files)
    observed = with_outage(services, spec, _observe_directly(services, spec, query_id, wait))
    return member_report(planner_of(spec.driver) if observed.surveys else None, spec, observed, services.clock())


def _observe_directly(
    services: Services, spec: ClusterSpec, query_id: str, wait: Callable[[Pending], None]
) -> ObservedCluster:
    observed = observe_cluster(services, spec, query_id, None, is_urgent=True)
    while isinstance(observed, Pending):
        wait(observed)
        observed = observe_cluster(services, spec, query_id, observed, is_urgent=True)
    etcd = observed.etcd if spec.transport.runs_commands else _with_hashes(services, spec, observed.etcd)
    return ObservedCluster(observed.surveys, {}, etcd, etcd.members, etcd.failures, observed.nodes)


def _with_hashes(services: Services, spec: ClusterSpec, etcd: EtcdFacts) -> EtcdFacts:
    statuses = {status.endpoint: status for status in etcd.statuses}
    cluster = compared_cluster(etcd, statuses)
    if cluster is None:
        return etcd
    hashes, _ = deciding_hashes(query_endpoints(cluster, etcd_of(services, spec), services.clock))
    digests = {statuses[each].member_id: with_hash(MemberDigest(), hashes.get(each)) for each in cluster.members}
    return etcd.model_copy(update={"digests": digests})
