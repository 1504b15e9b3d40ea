"""Copying a cluster's admin kubeconfig from a host into the cluster's secret.

This is needed after a restore that brings back old certificates, which may invalidate the stored kubeconfig.

If the cluster uses the `kubernetes` transport, the kubeconfig is stored in that transport's secret; with `api`, in
`restore_credentials`; otherwise, in `holdfast/ID/kubernetes`.
"""

import json
from shlex import quote
from typing import Literal

from holdfast.adapters.credentials.client_pair import not_after
from holdfast.adapters.credentials.decoding import find_object
from holdfast.adapters.credentials.failures import KUBERNETES
from holdfast.adapters.credentials.formats import parse_kubernetes_access
from holdfast.adapters.credentials.kubeconfig import build_kubeconfig
from holdfast.adapters.credentials.writer import SecretWriter
from holdfast.adapters.state.base import ClusterRegistry
from holdfast.common import node_scripts as node
from holdfast.errors import HoldfastError, RefusedError
from holdfast.fleet.registry.etcd_client import decode_input, known_transport, script_error
from holdfast.models.base import ClusterId, Model, Utc
from holdfast.models.credentials import KubernetesAccess
from holdfast.objects.rules.api_secrets import restore_secrets
from holdfast.runs.services import Services


class StoredKubeconfig(Model):
    """A stored kubeconfig.

    `source` is its path on the host, or "given" if the user supplied it. `not_after` is None if it uses a token.
    """

    cluster_id: ClusterId
    secret: str
    change: Literal["created", "replaced"]
    source: str
    server: str
    not_after: Utc | None


def kubeconfig_script(cluster_id: str, file: str) -> str:
    """Return a script, to run as root, that prints the kubeconfig. An empty `file` selects the default paths."""
    return f"cluster_id={quote(cluster_id)}\nfile={quote(file)}\nroot=\n{node.script('kubeconfig')}"


def secret_name(clusters: ClusterRegistry, cluster_id: str) -> str:
    """Return the secret named in the cluster's file, or the default name.

    A control plane that runs in pods also gets the default name, because the secret in its cluster file belongs to the
    hosting cluster.
    """
    return restore_secrets(cluster_id, known_transport(clusters, cluster_id))[0]


def refuse_other_cluster(services: Services, cluster_id: str, access: KubernetesAccess) -> None:
    """Raise RefusedError `cluster_mismatch` if the cluster's backups list another API server than that of `access`.

    Another address with the same CA is the same cluster.
    """
    transport = known_transport(services.clusters, cluster_id)
    if transport is None or transport.kind != "api" or not transport.api_secret:
        return
    try:
        known = services.credentials.kubernetes(transport.api_secret)
    except HoldfastError:
        return  # a restore must not depend on that secret, and its plan checks the cluster's identity too
    if access.server != known.server and not (access.ca and access.ca == known.ca):
        raise RefusedError(
            "cluster_mismatch",
            f"the kubeconfig is for {access.server}, but {cluster_id} is registered at {known.server}",
            hint=f"Choose its context with --kube-context. If the cluster was rebuilt, add --server {access.server}",
        )


def store_kubeconfig(
    writer: SecretWriter,
    cluster_id: str,
    name: str,
    data: bytes,
    *,
    server: str = "",
    replace: bool,
) -> StoredKubeconfig:
    """Store the script's output or a user's file. `server` overrides the address in the kubeconfig.

    Raises the script's error, `node_output_unreadable` for empty input, and the same errors as
    `parse_kubernetes_access` and SecretWriter.
    """
    text = decode_input(name, data, KUBERNETES, "no kubeconfig was received")
    output = find_object(text) or {}
    if "code" in output and "clusters" not in output:
        raise script_error(str(output["code"]), str(output.get("message", "")))
    embedded = output.get("kubeconfig")
    access = parse_kubernetes_access(name, embedded if isinstance(embedded, str) else text)
    if server:
        access = parse_kubernetes_access(name, json.dumps(_fields(access) | {"server": server}))
    new = writer.put(name, build_kubeconfig(cluster_id, access), replace=replace)
    return StoredKubeconfig(
        cluster_id=cluster_id,
        secret=name,
        change="created" if new else "replaced",
        source=str(output.get("source", "given")) if isinstance(embedded, str) else "given",
        server=access.server,
        not_after=not_after(access.cert.get_secret_value()) if access.cert else None,
    )


def _fields(access: KubernetesAccess) -> dict[str, str]:
    secrets = {name: getattr(access, name) for name in ("ca", "token", "cert", "key")}
    values = {name: secret.get_secret_value() for name, secret in secrets.items() if secret is not None}
    return values | ({"server_name": access.server_name} if access.server_name else {})
