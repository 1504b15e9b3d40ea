"""Registering EKS clusters. Their access entries name the stack's two roles, so no secret is stored."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Literal

from holdfast.adapters.aws_account.base import EksAccount
from holdfast.adapters.rancher.addresses import slug
from holdfast.errors import HoldfastError, PermanentError, RefusedError
from holdfast.models.base import Model
from holdfast.models.cluster import ApiTransport, ClusterSpec
from holdfast.models.eks import AccessEntry, EksCluster, EksRoles


class FoundCluster(Model):
    """An EKS cluster with its actual or proposed spec. `why` explains a failure."""

    state: Literal["new", "created", "registered", "failed"]
    name: str
    cluster_id: str = ""
    spec: ClusterSpec | None = None
    missing_access: tuple[AccessEntry, ...] = ()
    warnings: tuple[str, ...] = ()
    why: str = ""

    @property
    def eks(self) -> EksCluster:
        if self.spec is None or self.spec.transport.eks_cluster is None:
            raise ValueError(f"{self.name} was not described")
        return self.spec.transport.eks_cluster

    @property
    def commands(self) -> list[str]:
        """The commands that create the missing access entries."""
        return [command for entry in self.missing_access for command in entry.commands(self.eks)]


def inspect_cluster(
    account: EksAccount, roles: EksRoles, name: str, cluster_id: str, settings: Mapping[str, object]
) -> FoundCluster:
    """Describe a cluster, and find the access entries that it lacks. Raises the same errors as `EksAccount`."""
    cluster, warnings = account.describe(name)
    if (partition := roles.backup.split(":")[1]) != cluster.partition:
        text = f"{name} is in the partition {cluster.partition}, where the roles of a stack in {partition} are unknown"
        raise RefusedError("eks_cluster_unusable", text, hint="Use a token: holdfast cluster init ID --kubeconfig FILE")
    policies = f"arn:{partition}:eks::aws:cluster-access-policy"
    entries = (
        AccessEntry(role=roles.backup, policy=f"{policies}/AmazonEKSAdminViewPolicy"),
        AccessEntry(role=roles.restore, policy=f"{policies}/AmazonEKSClusterAdminPolicy"),
    )
    transport = ApiTransport(kind="api", eks=cluster)
    spec = ClusterSpec.model_validate({**settings, "id": cluster_id, "driver": "kubernetes", "transport": transport})
    missing = tuple(each for each in entries if not account.has(cluster, each))
    return FoundCluster(
        state="new", name=name, cluster_id=cluster_id, spec=spec, missing_access=missing, warnings=warnings
    )


def grant_access(account: EksAccount, found: FoundCluster) -> None:
    """Create the missing access entries. If that is denied, the error's hint has the commands for an administrator."""
    try:
        for entry in found.missing_access:
            account.create(found.eks, entry)
    except PermanentError as error:
        if error.code != "aws_access_denied":
            raise
        hint = f"Have these run in the cluster's account, then repeat this command: {'; '.join(found.commands)}"
        raise PermanentError(error.code, error.message, hint=hint) from error


def find_clusters(
    account: EksAccount,
    roles: EksRoles,
    settings: Mapping[str, object],
    known: Iterable[ClusterSpec],
    unreadable: Iterable[str] = (),
) -> Iterator[FoundCluster]:
    """Yield every cluster of the account and region. One that is `known` keeps its spec; a new one gets a free id."""
    by_id = {each.id: each for each in known}
    by_arn = {each.transport.eks_cluster.arn: each for each in by_id.values() if each.transport.eks_cluster}
    taken = {*by_id, *unreadable}
    for name in account.names():
        try:
            found = inspect_cluster(account, roles, name, slug(name), settings)
            if spec := by_arn.get(found.eks.arn):
                yield _as_registered(found, spec)
            else:
                yield (found := _with_free_id(found, taken))
                taken.add(found.cluster_id)
        except HoldfastError as error:
            yield failed(FoundCluster(state="new", name=name), error)


def failed(found: FoundCluster, error: HoldfastError) -> FoundCluster:
    return found.model_copy(update={"state": "failed", "why": ". ".join(filter(None, (error.message, error.hint)))})


def _as_registered(found: FoundCluster, spec: ClusterSpec) -> FoundCluster:
    if spec.transport.eks_cluster != found.eks:
        text = f"{found.name} has another endpoint or certificate authority than the cluster {spec.id}"
        hint = f"Update its file: holdfast cluster init {spec.id} --eks {found.eks.arn} --replace"
        raise RefusedError("cluster_exists", text, hint=hint)
    return found.model_copy(update={"state": "registered", "cluster_id": spec.id, "spec": spec})


def _with_free_id(found: FoundCluster, taken: set[str]) -> FoundCluster:
    """Names repeat across regions and accounts, which then become part of the id."""
    region, account = found.eks.arn.split(":")[3:5]
    ids = (found.cluster_id, *(slug(f"{found.name[: 47 - len(each)]}-{each}") for each in (region, account)))
    if found.spec is None or (free := next((each for each in ids if each not in taken), None)) is None:
        hint = f"Choose an id: holdfast cluster init ID --eks {found.eks.arn}"
        raise RefusedError("cluster_exists", f"other clusters have the ids {', '.join(ids)}", hint=hint)
    return found.model_copy(update={"cluster_id": free, "spec": found.spec.model_copy(update={"id": free})})
