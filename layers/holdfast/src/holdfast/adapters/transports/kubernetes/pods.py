"""Find etcd pods and control-plane nodes through the API."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from holdfast.adapters.transports.kubernetes.client import KubernetesApi, Object
from holdfast.adapters.transports.kubernetes.exec import Container
from holdfast.distributions import ALL
from holdfast.errors import InvalidInputError, PermanentError, TransientError

# The namespace and label selector of each distribution's etcd pods.
ETCD_POD_SELECTORS = tuple(dict.fromkeys(each.etcd_pods for each in ALL))
# Node role labels. kubeadm uses `control-plane` since 1.20, and used `master` until 1.24. K3s, RKE2 and RKE1 set `etcd`
# on etcd servers, which might not run any other control-plane component. RKE1 sets `controlplane` on its other
# control-plane nodes.
_CONTROL_PLANE_LABELS = (
    "node-role.kubernetes.io/control-plane",
    "node-role.kubernetes.io/master",
    "node-role.kubernetes.io/etcd",
    "node-role.kubernetes.io/controlplane",
)
# GKE on-prem uses `kube-etcd` in control planes that run as pods of another cluster.
_ETCD_CONTAINERS = ("etcd", "kube-etcd")
_CLIENT_URLS_FLAG = "--advertise-client-urls"
_VARIABLE = re.compile(r"\$\{([A-Za-z_][A-Za-z0-9_]*)\}|\$([A-Za-z_][A-Za-z0-9_]*)", re.ASCII)


@dataclass(frozen=True)
class EtcdPod:
    """An etcd pod, with its container's command line (`flags`) and advertised client `urls`."""

    container: Container
    node: str
    ready: bool
    flags: tuple[str, ...]
    urls: tuple[str, ...]

    def __str__(self) -> str:
        return (
            f"{self.container} on {self.node} ({', '.join(self.urls) or 'no URL'}{'' if self.ready else ', not ready'})"
        )


def hosted_etcd_pods(api: KubernetesApi, namespace: str) -> tuple[EtcdPod, ...]:
    """List the etcd pods of a control plane hosted in this cluster. Raises PermanentError `kubernetes_no_etcd_pods`."""
    candidates = (_etcd_pod(namespace, each) for each in api.pods(namespace))
    pods = sorted(
        (each for each in candidates if each.container.name in _ETCD_CONTAINERS), key=lambda each: each.container.pod
    )
    if pods:
        return tuple(pods)
    raise PermanentError(
        "kubernetes_no_etcd_pods",
        f"{api.server}: no pod in {namespace} has a container named {' or '.join(_ETCD_CONTAINERS)}",
        hint="Set transport.etcd_namespace to the namespace of the cluster's control plane.",
    )


def etcd_pods(api: KubernetesApi, selectors: Sequence[tuple[str, str]] = ETCD_POD_SELECTORS) -> tuple[EtcdPod, ...]:
    """List the etcd pods, sorted by node, using the first (namespace, label selector) in `selectors` that finds pods.

    Denied access to one namespace is ignored if another namespace has etcd pods. Raises PermanentError
    `kubernetes_no_etcd_pods` if etcd is external or hidden by the provider.
    """
    denied: PermanentError | None = None
    for namespace, labels in selectors:
        try:
            resources = api.pods(namespace, labels=labels)
        except PermanentError as error:
            if error.code != "kubernetes_forbidden":
                raise
            denied = denied or error
            continue
        pods = sorted((_etcd_pod(namespace, each) for each in resources), key=lambda pod: pod.node)
        if pods:
            return tuple(pods)
    if denied is not None:
        raise denied
    raise PermanentError(
        "kubernetes_no_etcd_pods",
        f"{api.server}: no etcd pods in {' or '.join(namespace for namespace, _ in selectors)}",
        hint="If etcd is external, use another transport. If the provider hides it, back up the objects with driver "
        "kubernetes: see docs/distributions/managed.md.",
    )


def etcd_pod_on(api: KubernetesApi, node: str) -> EtcdPod:
    """Return the node's etcd pod. Raises InvalidInputError `node_unknown` or TransientError `etcd_pod_not_ready`."""
    pods = etcd_pods(api)
    for pod in pods:
        if pod.node == node:
            if not pod.ready:
                raise TransientError(
                    "etcd_pod_not_ready", f"cannot use the etcd pod {pod}", hint="Check the pod's log and its node."
                )
            return pod
    known = ", ".join(pod.node for pod in pods)
    raise InvalidInputError("node_unknown", f"no etcd pod runs on {node}", hint=f"Choose one of: {known}.")


def control_plane_nodes(api: KubernetesApi) -> tuple[str, ...]:
    """List the control-plane nodes' names. Queries by label, since a full node list can take many megabytes."""
    return tuple(sorted({_name(node) for label in _CONTROL_PLANE_LABELS for node in api.nodes(labels=label)}))


def is_ready(resource: Object) -> bool:
    """Return whether a pod or node has the Ready condition."""
    conditions = (resource.get("status") or {}).get("conditions") or []
    return any(each.get("type") == "Ready" and each.get("status") == "True" for each in conditions)


def _name(resource: Object) -> str:
    return str(resource["metadata"]["name"])


def _etcd_pod(namespace: str, pod: Object) -> EtcdPod:
    containers = pod["spec"].get("containers") or [{}]
    container = next((each for each in containers if each.get("name") in _ETCD_CONTAINERS), containers[0])
    words = [*(container.get("command") or []), *(container.get("args") or [])]
    # Split shell scripts into words too: OpenShift starts etcd from a script that uses the container's variables.
    flags = tuple(_expand_variables(flag, container.get("env") or []) for word in words for flag in str(word).split())
    return EtcdPod(
        container=Container(namespace, _name(pod), str(container.get("name", ""))),
        node=str(pod["spec"].get("nodeName", "")),
        ready=is_ready(pod),
        flags=flags,
        urls=_advertised_urls(flags),
    )


def _expand_variables(word: str, environment: Sequence[Object]) -> str:
    """Expand variables as a shell would, but leave undefined ones unchanged."""
    variables = {str(each.get("name")): str(each.get("value", "")) for each in environment}

    def value(match: re.Match[str]) -> str:
        return variables.get(match[1] or match[2] or "", match[0])

    return _VARIABLE.sub(value, word).replace('"', "") if "$" in word else word


def _advertised_urls(flags: Sequence[str]) -> tuple[str, ...]:
    for index, flag in enumerate(flags):
        name, equals, value = flag.partition("=")
        if name == _CLIENT_URLS_FLAG:
            text = value if equals else "".join(flags[index + 1 : index + 2])
            return tuple(url for url in text.split(",") if url and "$" not in url)
    return ()
