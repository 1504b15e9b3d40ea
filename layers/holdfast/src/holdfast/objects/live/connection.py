"""Finding a route to the API server of a registered cluster.

The route for each transport:

- `ssh`: Runs `curl` on a control-plane node with that node's admin kubeconfig. If `curl` fails on every node, Holdfast
  uses a stored kubeconfig (as for `ssm`).
- `kubernetes`: Uses the transport's credentials. With `etcd_namespace`, those belong to the hosting cluster, so
  Holdfast uses a stored kubeconfig instead.
- `ssm`, `etcd`: Connects directly with the kubeconfig that `holdfast credentials kubeconfig ID` stores. The functions
  need a route to the API server.
- `api`: Connects directly, with the credentials for restores, never with those for backups.
"""

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from typing import cast

from holdfast.adapters.transports.node_api import NodeApi, ProgramRunner
from holdfast.backup.api.access import open_backup_api
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError, PermanentError, RefusedError, combine_errors
from holdfast.models.cluster import ClusterSpec, NodeTransport
from holdfast.models.credentials import KubernetesAccess
from holdfast.objects.live.cluster import LiveCluster
from holdfast.objects.rules.api_secrets import restore_secrets
from holdfast.runs.services import Services


@contextmanager
def connect(services: Services, spec: ClusterSpec) -> Iterator[LiveCluster]:
    """Connect through the first SSH node that reaches the API server, or directly with the stored kubeconfig.

    Raises RefusedError `cluster_api_unknown` if there is no route. If every route fails, raises their combined error.
    """
    with ExitStack() as stack:
        yield _first_working(spec, _routes(services, spec, stack))


@contextmanager
def connect_to_list(services: Services, spec: ClusterSpec) -> Iterator[LiveCluster]:
    """Like `connect`, but use the credentials for backups where those can list the objects."""
    if spec.objects_only:
        with closing(open_backup_api(services, spec)) as api:
            yield LiveCluster(api, f"{api.server} with the credentials for backups", list_only=True)
    else:
        with connect(services, spec) as cluster:
            yield cluster


def _routes(services: Services, spec: ClusterSpec, stack: ExitStack) -> Iterator[LiveCluster]:
    if spec.transport.streams_programs and (kubeconfig := distribution_of(spec.driver).admin_kubeconfig):
        transport = stack.enter_context(closing(services.nodes(cast("NodeTransport", spec.transport))))
        for node in transport.nodes:
            yield LiveCluster(NodeApi(cast("ProgramRunner", transport), node, kubeconfig), f"{kubeconfig} on {node}")
    if eks := spec.transport.eks_cluster:
        yield LiveCluster(stack.enter_context(closing(services.eks_api(eks))), eks.arn, eks.endpoint)
        return
    if spec.objects_only and (secret := _secret_name(spec)) == spec.transport.api_secret:
        text = f"the secret {secret} is for the backups of {spec.id}, and restores need their own"
        hint = "Name another secret as restore_credentials in the cluster file, and apply it."
        raise RefusedError("cluster_api_unknown", text, hint=hint)
    if stored := _stored_access(services, spec):
        secret, access = stored
        api = stack.enter_context(closing(services.cluster_api(access)))
        yield LiveCluster(api, f"{access.server} with {secret}", access.server)


def _stored_access(services: Services, spec: ClusterSpec) -> tuple[str, KubernetesAccess] | None:
    """Return the first secret that exists, with its content. A person's policy may name only the older secret."""
    denied: PermanentError | None = None
    for secret in restore_secrets(spec.id, spec.transport):
        try:
            return secret, services.credentials.kubernetes(secret)
        except PermanentError as error:
            if error.code == "secret_access_denied":
                denied = denied or error
            elif error.code != "secret_not_found":
                raise
    if denied:
        raise denied
    return None


def _first_working(spec: ClusterSpec, routes: Iterator[LiveCluster]) -> LiveCluster:
    errors: list[HoldfastError] = []
    store_command = f"holdfast credentials kubeconfig {spec.id}"
    for cluster in routes:
        try:
            if cluster.resource("v1", "Namespace"):
                return cluster
            text = f"{cluster.route} does not serve the Kubernetes API"
            errors.append(PermanentError("kubernetes_refused", text, hint=f"Store another kubeconfig: {store_command}"))
        except HoldfastError as error:
            errors.append(error)
    renew = f"holdfast credentials kubeconfig {spec.id} --admin KUBECONFIG --replace"
    if spec.objects_only and errors and errors[0].code == "kubernetes_unauthorized":
        eks = spec.transport.eks_cluster
        hint = "Check the access entries: holdfast cluster discover --eks" if eks else f"Renew the token: {renew}"
        text = f"{spec.id} rejects the credentials for restores: {errors[0].message}"
        raise PermanentError("kubernetes_unauthorized", text, hint=hint) from errors[0]
    if errors:
        hint = f"Check the cluster: holdfast cluster check {spec.id}"
        raise combine_errors(
            "kubernetes_unreachable", [(each.code, each.message) for each in errors], errors, hint=hint
        )
    if spec.objects_only:
        text = f"no credentials for restores are stored for {spec.id}, and those for backups can only list"
        raise RefusedError("cluster_api_unknown", text, hint=f"Store a token for one day: {renew}")
    raise RefusedError(
        "cluster_api_unknown",
        f"no kubeconfig is stored for {spec.id} (secret {_secret_name(spec)})",
        hint=f"Store one: kubectl config view --flatten --minify --raw | {store_command}",
    )


def _secret_name(spec: ClusterSpec) -> str:
    return restore_secrets(spec.id, spec.transport)[0]
