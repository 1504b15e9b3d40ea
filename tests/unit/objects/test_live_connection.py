"""Which route to a cluster's API server is chosen."""

import json
from typing import cast

import pytest

from builders.live_cluster import MemoryApiServer, live_cluster
from builders.services import MemoryServices
from builders.specs import cluster_spec
from holdfast.adapters.transports.base import Transport
from holdfast.adapters.transports.cluster_api import ApiResponse
from holdfast.errors import HoldfastError
from holdfast.models.cluster import KubernetesTransport, SshTransport
from holdfast.objects.live.connection import connect

SSH = SshTransport.model_construct(kind="ssh", nodes=(), user="core", credentials="holdfast/prod-1/ssh")
NO_KUBECONFIG, CONNECTION_REFUSED = 110, 7


class Nodes:
    """Nodes on which node_scripts/api_request.sh exits with the given codes."""

    def __init__(self, **exit_codes: int) -> None:
        self.nodes, self.closed, self._exit_codes = tuple(exit_codes), False, exit_codes

    def communicate(self, node: str, argv: tuple[str, ...], _data: bytes, *, limit: int) -> tuple[int, bytes, bytes]:
        response = MemoryApiServer(()).request("GET", argv[-2])
        return self._exit_codes[node], f"{json.dumps(response.body)}\n{response.status}".encode()[:limit], b""

    def close(self) -> None:
        self.closed = True


def route(services: MemoryServices, transport: SshTransport | KubernetesTransport) -> str:
    with connect(services, cluster_spec().model_copy(update={"transport": transport})) as cluster:
        return cluster.route


def test_ssh_uses_the_first_node_that_reaches_the_api_server() -> None:
    nodes = Nodes(n1=NO_KUBECONFIG, n2=CONNECTION_REFUSED, n3=0)
    assert route(MemoryServices(transport=cast("Transport", nodes)), SSH).endswith("n3")
    assert nodes.closed


def test_ssh_falls_back_to_the_stored_kubeconfig_or_names_each_nodes_failure() -> None:
    services = MemoryServices(transport=cast("Transport", Nodes(n1=NO_KUBECONFIG, n2=CONNECTION_REFUSED)))
    with pytest.raises(HoldfastError, match=r"^kubernetes_unreachable.*n1.*n2"):
        route(services, SSH)
    live_cluster(services, ())
    assert "holdfast/prod-1/kubernetes" in route(services, SSH)


def test_a_control_plane_in_pods_is_never_confused_with_the_cluster_that_hosts_it() -> None:
    services = MemoryServices(api_server=MemoryApiServer(()))
    services.credentials.put("holdfast/admin", json.dumps({"server": "https://admin.example", "token": "t"}))
    own = KubernetesTransport(kind="kubernetes", credentials="holdfast/admin", etcd_credentials="holdfast/etcd")
    assert "admin.example" in route(services, own)
    with pytest.raises(HoldfastError, match="cluster_api_unknown"):
        route(services, own.model_copy(update={"etcd_namespace": "user-1"}))


class Unauthorized(MemoryApiServer):
    def request(self, *_arguments: object, **_options: object) -> ApiResponse:
        return ApiResponse(401, {})


def test_an_expired_token_for_restores_is_reported_with_the_command_that_renews_it() -> None:
    services = MemoryServices()
    live_cluster(services, ())
    services.api_server = Unauthorized(())
    spec = cluster_spec(driver="kubernetes", transport={"kind": "api", "credentials": "holdfast/prod-1/backup"})
    with pytest.raises(HoldfastError, match="kubernetes_unauthorized") as raised, connect(services, spec):
        pass
    assert "holdfast credentials kubeconfig prod-1 --admin" in raised.value.hint


def listed_route(services: MemoryServices, backup: str = "holdfast/prod-1/backup") -> str:
    spec = cluster_spec(driver="kubernetes", transport={"kind": "api", "credentials": backup})
    with connect(services, spec) as cluster:
        return cluster.route


def test_a_token_that_an_earlier_release_stored_works_until_a_new_one_is_stored() -> None:
    services = MemoryServices()
    live_cluster(services, ())
    assert listed_route(services).endswith("holdfast/prod-1/kubernetes")
    services.credentials.put("holdfast/prod-1/restore-token", json.dumps({"server": "https://a.example", "token": "t"}))
    assert listed_route(services).endswith("holdfast/prod-1/restore-token")


def test_the_credentials_for_backups_are_never_taken_for_an_earlier_releases_token() -> None:
    services = MemoryServices()
    live_cluster(services, ())
    with pytest.raises(HoldfastError, match="no credentials for restores"):
        listed_route(services, backup="holdfast/prod-1/kubernetes")
