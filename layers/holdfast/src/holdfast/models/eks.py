"""An Amazon EKS cluster, as its cluster file names it and as the EKS API describes it."""

import re
from typing import Annotated, NamedTuple

from pydantic import AfterValidator, StringConstraints

from holdfast.models.base import Model
from holdfast.models.pem import certificates

CLUSTER_ARN = r"^arn:(aws[a-z-]*):eks:([a-z0-9-]+):([0-9]{12}):cluster/([0-9A-Za-z][A-Za-z0-9_-]{0,99})$"
# The formats in the Amazon EKS User Guide, "Cluster API server endpoint". All services share the dual-stack domains, so
# there the host must also have a cluster's form: 32 hex digits, a label such as "gr7", and the region.
_ENDPOINT = re.compile(
    r"https://[A-Za-z0-9.-]+\.eks\.amazonaws\.com(\.cn)?"
    r"|https://[0-9A-Fa-f]{32}(\.[a-z0-9]{3})?(\.eks-cluster)?\.[a-z]+(-[a-z]+)+-[0-9]+"
    r"\.(api\.aws|(api\.)?amazonwebservices\.com\.cn)",
)


def _endpoint(url: str) -> str:
    """Whoever receives a token can use it, so a cluster file must not be able to send it anywhere else."""
    if not _ENDPOINT.fullmatch(url := url.rstrip("/")):
        raise ValueError("must be the endpoint that `aws eks describe-cluster` reports, under a domain of Amazon EKS")
    return url


class EksCluster(Model):
    """`ca` is the cluster's certificate authority, in PEM or base64. None of the fields is secret."""

    arn: Annotated[str, StringConstraints(pattern=CLUSTER_ARN)]
    endpoint: Annotated[str, AfterValidator(_endpoint)]
    ca: Annotated[str, StringConstraints(max_length=20_000), AfterValidator(certificates)]

    @property
    def partition(self) -> str:
        return self.arn.split(":")[1]

    @property
    def region(self) -> str:
        return self.arn.split(":")[3]

    @property
    def name(self) -> str:
        return self.arn.rpartition("/")[2]


class DescribedCluster(NamedTuple):
    cluster: EksCluster
    warnings: tuple[str, ...] = ()


class EksRoles(NamedTuple):
    """The ARNs of the stack's roles, by which clusters know Holdfast."""

    backup: str
    restore: str


class AccessEntry(Model):
    """A role's access to a whole cluster, through one of the access policies of EKS."""

    role: str
    policy: str

    def commands(self, cluster: EksCluster) -> tuple[str, str]:
        """Return the commands that create the entry."""
        target = f"--region {cluster.region} --cluster-name {cluster.name} --principal-arn {self.role}"
        return (
            f"aws eks create-access-entry {target}",
            f"aws eks associate-access-policy {target} --policy-arn {self.policy} --access-scope type=cluster",
        )
