"""Discovering and registering the clusters of a Rancher server.

Clusters are matched by the address in their secret, `…/k8s/clusters/ID`, because a cluster can be renamed in Rancher or
in Holdfast.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cached_property
from hashlib import sha256
from typing import Literal

from holdfast.adapters.credentials.kubeconfig import build_kubeconfig
from holdfast.adapters.credentials.writer import SecretWriter
from holdfast.adapters.rancher.addresses import MAX_ID_LENGTH, proxy_url, slug, split_proxy_url
from holdfast.adapters.rancher.base import Rancher
from holdfast.adapters.rancher.models import ManagedCluster, Origin, SnapshotSettings
from holdfast.errors import HoldfastError, PermanentError, RefusedError, TransientError
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.base import Model
from holdfast.models.cluster import ClusterSpec
from holdfast.models.credentials import KubernetesAccess
from holdfast.restore.rancher.rancher_list import list_clusters
from holdfast.runs.services import Services

_THREADS = 16
_RANDOM_ID_LENGTH = len("c-m-7gq2x9zw")
# In display order: states that need attention come first.
State = Literal["left out", "failed", "vanished", "new", "created", "registered"]
STATES: tuple[State, ...] = ("left out", "failed", "vanished", "new", "created", "registered")

_WRITABLE_STATES = ("new", "registered")


class DiscoveredCluster(Model):
    """A discovered cluster with its actual or proposed spec.

    `why` explains any problem. `key` is the state of the cluster's secret: "missing", "same" if the secret has
    Rancher's current token and address, or "other" if it does not.
    """

    state: State
    name: str
    rancher_id: str
    cluster_id: str = ""
    why: str = ""
    distribution: str = ""
    version: str = ""
    origin: Origin | None = None
    own_snapshots: SnapshotSettings | None = None
    key: Literal["missing", "same", "other"] = "missing"
    spec: ClusterSpec | None = None


@dataclass(frozen=True)
class _KnownCluster:
    """A cluster that has a spec.

    `server` is its URL at Rancher's proxy. If that is empty, `detail` says how the cluster is reached instead, or why
    its secret cannot be read.
    """

    spec: ClusterSpec
    server: str = ""
    token: str = ""
    detail: str = ""


def discover_rancher(
    services: Services, rancher: Rancher, settings: Mapping[str, object], *, files: Sequence[ClusterSpec] | None = None
) -> tuple[DiscoveredCluster, ...]:
    """Return Rancher's clusters in display order, without changing anything.

    `settings` are additional fields for new specs. If `files` is given, its specs are treated as the registered ones,
    in place of those in the registry. New ids are unique across the files and the registry.
    """
    clusters = list_clusters(rancher)
    specs, broken = services.clusters.readable()
    with ThreadPoolExecutor(_THREADS) as pool:
        in_registry = tuple(pool.map(lambda spec: _known_cluster(services, spec), specs))
        registered = (
            in_registry if files is None else tuple(pool.map(lambda spec: _known_cluster(services, spec), files))
        )
        checked = tuple(pool.map(lambda each: _check_reachable(rancher, each), clusters))
        discovery = _Discovery(services, rancher, settings, checked, in_registry, registered, frozenset(broken))
        discovered = tuple(pool.map(discovery.classify, checked))
    return _in_display_order((*discovered, *discovery.vanished()))


def _in_display_order(clusters: Iterable[DiscoveredCluster]) -> tuple[DiscoveredCluster, ...]:
    return tuple(sorted(clusters, key=lambda each: (STATES.index(each.state), each.name, each.rancher_id)))


def _known_cluster(services: Services, spec: ClusterSpec) -> _KnownCluster:
    if not spec.transport.api_secret:
        return _KnownCluster(spec, detail=f"over {spec.transport.kind}")
    try:
        access = services.credentials.kubernetes(spec.transport.api_secret)
    except TransientError:
        raise
    except HoldfastError as error:
        return _KnownCluster(spec, detail=error.message)
    proxy = split_proxy_url(access.server)
    if proxy is None:
        return _KnownCluster(spec, detail=f"at {access.server}")
    return _KnownCluster(spec, proxy_url(*proxy), _token(access))


def _token(access: KubernetesAccess) -> str:
    return access.token.get_secret_value() if access.token else ""


def _check_reachable(rancher: Rancher, cluster: ManagedCluster) -> ManagedCluster:
    """Set `why_not` if this user cannot reach the cluster through Rancher, or if it has no etcd."""
    if cluster.why_not:
        return cluster
    try:
        nodes = rancher.etcd_nodes(cluster.id)
    except HoldfastError as error:
        return cluster.model_copy(update={"why_not": error.message})
    if nodes:
        return cluster
    reason = "none of its nodes runs etcd: it uses SQLite or an external database"
    return cluster.model_copy(update={"why_not": reason})


@dataclass(frozen=True)
class _Discovery:
    """The state of one discovery.

    `registered` are the clusters from the user's files if any were given, and otherwise the same as `in_registry`.
    `unreadable` are the ids of clusters whose spec cannot be read.
    """

    services: Services
    rancher: Rancher
    settings: Mapping[str, object]
    clusters: tuple[ManagedCluster, ...]
    in_registry: tuple[_KnownCluster, ...]
    registered: tuple[_KnownCluster, ...]
    unreadable: frozenset[str]

    def classify(self, cluster: ManagedCluster) -> DiscoveredCluster:
        discovered = DiscoveredCluster(
            state="left out",
            name=cluster.name,
            rancher_id=cluster.id,
            why=cluster.why_not,
            distribution=cluster.distribution,
            version=cluster.version,
            origin=cluster.origin,
            own_snapshots=cluster.own_snapshots,
        )
        server = proxy_url(self.rancher.url, cluster.id)
        existing = next(
            (each for each in (*self.registered, *self.in_registry) if self._rancher_id(each) == cluster.id), None
        )
        if existing is not None:
            same = (existing.server, existing.token) == (server, _token(self.rancher.access(cluster.id)))
            state = "registered" if existing in self.registered else "new"
            update = {"cluster_id": existing.spec.id, "spec": existing.spec, "key": "same" if same else "other"}
            return discovered.model_copy(update=update | {"state": state})
        if cluster.why_not:
            return discovered
        try:
            cluster_id = self._derive_id(cluster, server)
            self._refuse_foreign_secret(default_secret_name(cluster_id), server)
        except PermanentError as error:
            return discovered.model_copy(update={"why": error.message})
        return discovered.model_copy(
            update={"state": "new", "cluster_id": cluster_id, "spec": self._spec(cluster_id, cluster)}
        )

    def _rancher_id(self, known: _KnownCluster) -> str | None:
        """Return a registered cluster's id in this Rancher, or None if it is reached another way."""
        proxy = split_proxy_url(known.server)
        return proxy[1] if proxy is not None and proxy[0] in self.addresses else None

    @cached_property
    def addresses(self) -> frozenset[str]:
        """All addresses of this Rancher.

        Rancher may have several URLs. A registered cluster's URL counts as one of them if it contains the id of one of
        this Rancher's clusters. Only long random ids count, because short ids and `local` are not unique across
        servers.
        """
        ids = {each.id for each in self.clusters if len(each.id) >= _RANDOM_ID_LENGTH}
        proxies = (split_proxy_url(each.server) for each in (*self.in_registry, *self.registered))
        return frozenset({self.rancher.url, *(each[0] for each in proxies if each is not None and each[1] in ids)})

    def vanished(self) -> Iterator[DiscoveredCluster]:
        existing = {each.id for each in self.clusters}
        for known in self.registered:
            rancher_id = self._rancher_id(known)
            if rancher_id is not None and rancher_id not in existing:
                yield DiscoveredCluster(
                    state="vanished",
                    name=known.spec.id,
                    rancher_id=rancher_id,
                    cluster_id=known.spec.id,
                    why="Rancher no longer lists it: it was removed, or this token cannot see it",
                    spec=known.spec,
                )

    def _derive_id(self, cluster: ManagedCluster, server: str) -> str:
        """Derive an id from the name, with a suffix if it would collide.

        Raises RefusedError `cluster_exists` if every suffix is taken, or if the spec that already has the id might
        describe this same cluster. That is possible if the spec is unreadable, or has no known Rancher proxy URL.
        """
        preferred = _preferred_id(cluster)
        holder = next((each for each in (*self.in_registry, *self.registered) if each.spec.id == preferred), None)
        if preferred in self.unreadable or (holder is not None and not holder.server):
            detail = holder.detail if holder else "by a newer Holdfast"
            text = (
                f"cluster {preferred} is already registered ({detail}); if this is a different one, create a cluster "
                "file for it"
            )
            raise RefusedError("cluster_exists", text)
        preferred_ids = Counter(map(_preferred_id, self.clusters))
        if holder is None and preferred_ids[preferred] == 1:
            return preferred
        taken = {each.spec.id for each in (*self.in_registry, *self.registered)} | set(preferred_ids) | self.unreadable
        for suffix in (slug(cluster.id), sha256(server.encode()).hexdigest()[:8]):
            candidate = f"{preferred[: MAX_ID_LENGTH - 1 - len(suffix)].strip('-')}-{suffix}".strip("-")
            if candidate not in taken:
                return candidate
        raise RefusedError(
            "cluster_exists", f"all candidate ids for {preferred} are taken; create a cluster file for it"
        )

    def _refuse_foreign_secret(self, name: str, server: str) -> None:
        """Refuse an existing secret unless it points to the same server."""
        try:
            access = self.services.credentials.kubernetes(name)
        except PermanentError as error:
            if error.code == "secret_not_found":
                return
            raise
        proxy = split_proxy_url(access.server)
        if proxy is None or proxy_url(*proxy) != server:
            raise RefusedError("secret_exists", f"secret {name} already exists and points to another server")

    def _spec(self, cluster_id: str, cluster: ManagedCluster) -> ClusterSpec:
        overrides = self.settings.get("transport")
        transport = {"kind": "kubernetes", "credentials": default_secret_name(cluster_id), "via": "pod"}
        fields = {"id": cluster_id, "driver": cluster.driver, **self.settings}
        schedule, own_snapshots = fields.get("schedule"), cluster.own_snapshots
        if own_snapshots is not None and not own_snapshots.schedule and isinstance(schedule, dict):
            fields["schedule"] = schedule | {"adopt": False}  # there are no snapshots to adopt
        return ClusterSpec.model_validate(
            fields | {"transport": transport | (overrides if isinstance(overrides, dict) else {})}
        )


def default_secret_name(cluster_id: str) -> str:
    return f"holdfast/{cluster_id}/kubernetes"


def _preferred_id(cluster: ManagedCluster) -> str:
    return slug(cluster.name) or slug(cluster.id)


def register(
    services: Services,
    writer: SecretWriter,
    rancher: Rancher,
    clusters: Sequence[DiscoveredCluster],
    *,
    renew: bool = False,
    save: Callable[[ClusterSpec], object] | None = None,
) -> tuple[DiscoveredCluster, ...]:
    """Register each new cluster, storing its secret first. A failure does not stop the others.

    `renew` updates the token and address in existing secrets. If `save` is given, the specs are passed to it instead of
    being stored in the registry.
    """

    def register_one(cluster: DiscoveredCluster) -> DiscoveredCluster:
        spec = cluster.spec
        if spec is None or not spec.transport.api_secret or cluster.state not in _WRITABLE_STATES:
            return cluster
        key = cluster.key
        try:
            if key == "missing" or (renew and key == "other"):
                secret = build_kubeconfig(spec.id, rancher.access(cluster.rancher_id))
                writer.put(spec.transport.api_secret, secret, replace=True)
                key = "same"
            if cluster.state == "new":
                save(spec) if save else apply_cluster(services, spec)
        except HoldfastError as error:
            return cluster.model_copy(update={"state": "failed", "why": error.message, "key": key})
        return cluster.model_copy(update={"key": key} | ({"state": "created"} if cluster.state == "new" else {}))

    return _in_display_order(map(register_one, clusters))
