"""Discovering and registering the clusters that an admin cluster manages.

The managed clusters inherit the admin cluster's group and backup rules.
"""

from collections.abc import Callable, Mapping
from contextlib import closing
from typing import Literal

from holdfast.adapters.rancher.addresses import slug
from holdfast.backup.preflight.machines import find_machines
from holdfast.common.schedules.groups import is_group_leader
from holdfast.distributions import base, distribution_of
from holdfast.distributions.base import DiscoveredCluster, Distribution
from holdfast.errors import HoldfastError, RefusedError
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.base import Model
from holdfast.models.cluster import ClusterSpec, ScheduleSpec, node_transport
from holdfast.models.run import Pending
from holdfast.runs.data_folder import store_secret_command
from holdfast.runs.nodes.host_query import query_host
from holdfast.runs.services import Services

# Fields that the user chooses. They do not identify a cluster.
_USER_FIELDS = {
    *("id", "description", "group", "transport"),
    *("schedule", "version_watch", "retention", "lock", "storage", "own_snapshots"),
}


class ManagedCluster(Model):
    """A managed cluster with its actual or proposed spec. `why` explains a failure.

    A cluster in state `incomplete` has no spec: `draft` has the known fields, and `why` says what the user must add.
    """

    state: Literal["new", "created", "registered", "failed", "incomplete"]
    name: str
    cluster_id: str
    spec: ClusterSpec | None
    why: str = ""
    draft: Mapping[str, object] = {}


def find_managed(
    services: Services,
    admin: ClusterSpec,
    schedule: ScheduleSpec | None,
    query_id: str,
    *,
    wait: Callable[[Pending], None],
) -> tuple[ManagedCluster, ...]:
    """Return the managed clusters, sorted by name, without changing anything.

    New clusters get `schedule`, unless the admin cluster's schedule already backs up the whole group.
    """
    registered, broken = services.clusters.readable()
    taken = {spec.id for spec in registered} | set(broken)

    def id_of(name: str) -> str:
        return slug(f"{admin.id}-{name}") if slug(name) in taken else slug(name)

    def describe(managed: DiscoveredCluster) -> ManagedCluster:
        existing = next((each for each in registered if _is_same_cluster(each, managed, admin)), None)
        if existing is not None:
            return ManagedCluster(state="registered", name=managed.name, cluster_id=existing.id, spec=existing)
        cluster_id = id_of(managed.name)
        if managed.spec is None:
            draft = dict(managed.draft) | ({"description": managed_description(admin)} if managed.draft else {})
            return ManagedCluster(
                state="incomplete",
                name=managed.name,
                cluster_id=cluster_id,
                spec=None,
                why=_what_is_missing(services, managed),
                draft=draft,
            )
        changes = {"description": managed_description(admin), "schedule": None if is_group_leader(admin) else schedule}
        return ManagedCluster(
            state="new", name=managed.name, cluster_id=cluster_id, spec=managed.spec.model_copy(update=changes)
        )

    reported = _query_admin(services, admin, query_id, wait, id_of)
    return tuple(describe(managed) for managed in sorted(reported, key=lambda each: each.name))


def managed_description(admin: ClusterSpec) -> str:
    return f"Managed by {admin.id}"


def _is_same_cluster(registered: ClusterSpec, managed: DiscoveredCluster, admin: ClusterSpec) -> bool:
    """Return whether the two are the same cluster. If `managed` has no spec, match by id and description."""
    if managed.spec is None:
        candidate_ids = {slug(f"{admin.id}-{managed.name}")}
        candidate_ids |= {slug(managed.name)} if registered.description == managed_description(admin) else set()
        return registered.id in candidate_ids
    return _identity(registered) == _identity(managed.spec)


def _identity(spec: ClusterSpec) -> tuple[object, ...]:
    """Return the parts of a spec that identify its cluster."""
    return spec.transport.addresses, spec.model_dump_json(exclude=_USER_FIELDS)


def _query_admin(
    services: Services,
    admin: ClusterSpec,
    query_id: str,
    wait: Callable[[Pending], None],
    id_of: Callable[[str], str],
) -> tuple[DiscoveredCluster, ...]:
    """Query the first host that responds, or raise the last host's error."""
    driver: Distribution = distribution_of(admin.driver).for_cluster(admin)
    command, transport_spec = (
        driver.discovery_command(admin),
        node_transport(find_machines(services, admin, wait)[0].transport),
    )
    last_error: HoldfastError = RefusedError(
        "manages_no_clusters",
        f"{admin.id} uses transport {admin.transport.kind}, which cannot run commands on its hosts",
        hint="Set transport ssh or ssm in the cluster file, apply the file, then try again.",
    )
    if transport_spec is None:
        raise last_error
    with closing(services.nodes(transport_spec)) as transport:
        if "exec" in transport.capabilities:
            raise last_error
        for host in transport.nodes:
            try:
                reported = query_host(
                    transport, host, command, query_id=query_id, name="managed", clock=services.clock, wait=wait
                )
                return driver.read_managed_clusters(admin, host, reported, id_of)
            except HoldfastError as error:
                last_error = error
    raise last_error


def register_managed(
    services: Services,
    clusters: tuple[ManagedCluster, ...],
    *,
    save: Callable[[ManagedCluster], object] | None = None,
) -> tuple[ManagedCluster, ...]:
    """Register each new cluster, continuing after failures.

    If `save` is given, the clusters, including incomplete ones, are passed to it instead of being registered.
    """

    def register_one(cluster: ManagedCluster) -> ManagedCluster:
        should_register = cluster.state == "new" or (
            save is not None and cluster.state == "incomplete" and bool(cluster.draft)
        )
        if not should_register:
            return cluster
        try:
            if save is not None:
                save(cluster)
            elif cluster.spec is not None:
                apply_cluster(services, cluster.spec)
        except HoldfastError as error:
            return cluster.model_copy(update={"state": "failed", "why": error.message})
        return cluster.model_copy(update={"state": "created"}) if cluster.state == "new" else cluster

    return tuple(map(register_one, clusters))


def _what_is_missing(services: Services, managed: base.DiscoveredCluster) -> str:
    if not managed.secret:
        return managed.missing
    return f"{managed.missing} |\n    {store_secret_command(services, managed.secret)}"
