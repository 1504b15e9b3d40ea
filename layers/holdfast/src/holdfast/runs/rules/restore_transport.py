"""Whether a cluster's transport still reaches its nodes while the control plane is down."""

from typing import cast

from holdfast.errors import RefusedError
from holdfast.models.cluster import ClusterSpec, SshTransport, SsmTransport


def require_restore_transport(spec: ClusterSpec) -> SshTransport | SsmTransport:
    """Return the transport. Raises RefusedError `restore_needs_nodes` unless it is ssh or ssm."""
    if spec.transport.can_restore:
        return cast("SshTransport | SsmTransport", spec.transport)
    text = f"a restore runs commands on the nodes, but Holdfast reaches {spec.id} only through etcd's port"
    extra_hint = ""
    if spec.transport.api_secret:
        text = f"Holdfast reaches {spec.id} through its Kubernetes API, which is down during a restore"
        extra_hint = f" If Rancher provisioned the cluster: holdfast rancher restore {spec.id}."
        if spec.transport.hosted_namespace:
            extra_hint = " For a control plane that runs as pods, see docs/distributions/gke-kubeception.md."
    raise RefusedError(
        "restore_needs_nodes",
        text,
        hint="Set transport ssh or ssm in the cluster file, then: holdfast cluster apply -f FILE. Existing backups "
        f"remain usable.{extra_hint}",
    )
