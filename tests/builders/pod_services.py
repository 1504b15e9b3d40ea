"""Backups of hosts that are reached through privileged pods on the API server double."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from datetime import UTC, datetime
from functools import cached_property

from builders.kubernetes_api import kubernetes_api
from builders.kubernetes_state import KubernetesApiServer
from builders.node_services import CLUSTER, NodeServices
from doubles.rancher.api import rancher_api
from holdfast.adapters.rancher.client import RancherClient
from holdfast.adapters.transports.base import Transport
from holdfast.adapters.transports.kubernetes.standing_pod import StandingPodNodes
from holdfast.adapters.transports.kubernetes.transport import KubernetesNodes
from holdfast.models.cluster import ClusterSpec, KubernetesTransport, NodeTransport
from holdfast.models.credentials import KubernetesAccess
from holdfast_emulator.machines.machine import Machine

type Route = Callable[[KubernetesApiServer], AbstractContextManager[KubernetesAccess]]


def direct(server: KubernetesApiServer) -> AbstractContextManager[KubernetesAccess]:
    return nullcontext(server.access)


@contextmanager
def through_rancher(server: KubernetesApiServer) -> Iterator[KubernetesAccess]:
    """Yield access as `cluster discover` finds it: through Rancher's URL and path, CA and token."""
    with rancher_api() as rancher:
        rancher.downstream["c-m-1"] = server
        yield RancherClient(rancher.access).access("c-m-1")


class PodServices(NodeServices):
    kubernetes_access: KubernetesAccess
    server: KubernetesApiServer

    @property
    def capture_nodes(self) -> Callable[[NodeTransport], Transport]:
        def transport(spec: NodeTransport) -> Transport:
            assert isinstance(spec, KubernetesTransport)
            return StandingPodNodes(spec, self.kubernetes_access, now=lambda: self._started_at)

        return transport

    @cached_property
    def _started_at(self) -> datetime:
        """A fixed time, so that a test sees the same pod even if a new hour begins."""
        return datetime.now(UTC)

    @property
    def nodes(self) -> Callable[[NodeTransport], Transport]:
        def transport(spec: NodeTransport) -> Transport:
            assert isinstance(spec, KubernetesTransport)
            return KubernetesNodes(spec, self.kubernetes_access)

        return transport


@contextmanager
def services_by_pod(
    url: str, nodes: Sequence[Machine], driver: str, *, through: Route = direct, via: str = "pod"
) -> Iterator[PodServices]:
    """Yield the services. `url` is the store's URL, and `through` selects the route to the API server."""
    with (
        kubernetes_api(KubernetesApiServer(enter={node.name: node.enter() for node in nodes})) as server,
        through(server) as access,
    ):
        for node in nodes if via == "exec" else ():
            server.add_etcd_pod(node.name, "https://127.0.0.1:2379")
        services = PodServices().with_s3(url)
        assert isinstance(services, PodServices)
        services.kubernetes_access, services.server = access, server
        transport = {"kind": "kubernetes", "credentials": "holdfast/nodes/kubernetes", "via": via, "image": "busybox:1"}
        spec = ClusterSpec.model_validate({"id": CLUSTER, "driver": driver, "transport": transport})
        services.clusters.put(spec, replace=True)
        yield services
