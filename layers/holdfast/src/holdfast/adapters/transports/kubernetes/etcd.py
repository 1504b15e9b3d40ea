"""Reach etcd's gRPC API through port-forwards to its pods. This needs no etcdctl, shell or node access."""

from collections.abc import Iterator
from contextlib import contextmanager
from urllib.parse import urlsplit

from holdfast.adapters.etcd.base import EtcdDeadlines
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.adapters.transports.kubernetes.pods import EtcdPod, etcd_pods, hosted_etcd_pods
from holdfast.adapters.transports.kubernetes.port_forward import port_forward
from holdfast.errors import PermanentError
from holdfast.models.cluster import KubernetesTransport
from holdfast.models.credentials import EtcdTls, KubernetesAccess

_PORT = 2379


def kubernetes_etcd(
    transport: KubernetesTransport,
    access: KubernetesAccess,
    tls: EtcdTls,
    *,
    deadlines: EtcdDeadlines | None = None,
) -> GrpcEtcdCluster:
    """Connect to the client URLs that the etcd pods advertise.

    An endpoint's pod is looked up again for every etcd operation. Pods without a client URL are skipped. Raises
    PermanentError `kubernetes_no_etcd_pods` if no pod has a URL.
    """

    def find_pods(api: KubernetesApi) -> tuple[EtcdPod, ...]:
        namespace = transport.etcd_namespace
        return hosted_etcd_pods(api, namespace) if namespace else etcd_pods(api)

    with KubernetesApi(access) as api:
        pods = find_pods(api)
    endpoints = tuple(url for pod in pods for url in pod.urls[:1])
    if not endpoints:
        raise PermanentError(
            "kubernetes_no_etcd_pods",
            f"no etcd pod advertises a client URL: {_describe(pods)}",
            hint="Check that the pods' command lines include --advertise-client-urls.",
        )

    @contextmanager
    def dial(endpoint: str) -> Iterator[tuple[str, int]]:
        with KubernetesApi(access) as api:
            pod = _pod_of(endpoint, find_pods(api))
            port = urlsplit(endpoint).port or _PORT
            with port_forward(api, pod.container.namespace, pod.container.pod, port) as listener:
                yield listener

    return GrpcEtcdCluster(endpoints, tls, server_name=transport.server_name, dial=dial, deadlines=deadlines)


def _pod_of(endpoint: str, pods: tuple[EtcdPod, ...]) -> EtcdPod:
    for pod in pods:
        if endpoint in pod.urls:
            return pod
    raise PermanentError(
        "etcd_pod_moved",
        f"no etcd pod advertises {endpoint} any more; current pods: {_describe(pods)}",
        hint="Start a new run, which will choose among the current members.",
    )


def _describe(pods: tuple[EtcdPod, ...]) -> str:
    return "; ".join(map(str, pods))
