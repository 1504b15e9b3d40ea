"""`holdfast member status`: a cluster's etcd members, queried through its nodes or directly."""

from collections.abc import Callable

from holdfast.distributions import planner_of
from holdfast.engine.nodes.observe import observe_cluster
from holdfast.engine.restore.outage import inspect_hosts, with_outage
from holdfast.engine.services import Services
from holdfast.models.cluster import ClusterSpec
from holdfast.models.members import MemberReport
from holdfast.models.run import Pending
from holdfast.planning.restores.members import member_report
from holdfast.planning.restores.observed_cluster import ObservedCluster
from holdfast.planning.text.listing import objects_only_error


def inspect_members(
    services: Services, spec: ClusterSpec, look_id: str, *, wait: Callable[[Pending], None]
) -> MemberReport:
    """Query the members without a lease, calling `wait` between polls. Raises an error if none is reachable."""
    if spec.objects_only:
        raise objects_only_error(f"Holdfast knows no members of {spec.id}, because it reaches only", spec.id)
    if spec.transport.can_restore:
        observed, files = inspect_hosts(services, spec, look_id, wait)
        return member_report(planner_of(spec.driver), spec, observed, services.clock(), files)
    observed = with_outage(services, spec, _observe_directly(services, spec, look_id, wait))
    return member_report(planner_of(spec.driver) if observed.surveys else None, spec, observed, services.clock())


def _observe_directly(
    services: Services, spec: ClusterSpec, look_id: str, wait: Callable[[Pending], None]
) -> ObservedCluster:
    observed = observe_cluster(services, spec, look_id, None, is_urgent=True)
    while isinstance(observed, Pending):
        wait(observed)
        observed = observe_cluster(services, spec, look_id, observed, is_urgent=True)
    etcd = observed.etcd
    return ObservedCluster(observed.surveys, {}, etcd, etcd.members, etcd.failures, observed.nodes)
