"""The contract for a read-only inspection of an installation."""

from typing import Protocol

from holdfast.models.eks import AccessEntry, DescribedCluster, EksCluster
from holdfast.models.installation import InstallationFacts


class InstallationProbe(Protocol):
    def inspect(self, stack: str) -> InstallationFacts:
        """Collect the facts about a stack.

        A denied, unsupported or failed check is recorded, and the remaining checks still run.

        Raises only if no call can succeed: `identity_access_denied`, `identity_refused` (permanent) or
        `identity_unavailable` (transient). If the credentials are rejected because of clock skew, the facts contain
        only the clock offset.
        """


class EksAccount(Protocol):
    """The EKS clusters of one account and region. Methods raise the `aws_…` errors."""

    region: str

    def names(self) -> list[str]: ...

    def describe(self, name: str) -> DescribedCluster:
        """Also raises PermanentError `eks_cluster_unknown` and RefusedError `eks_cluster_unusable`."""

    def has(self, cluster: EksCluster, entry: AccessEntry) -> bool: ...

    def create(self, cluster: EksCluster, entry: AccessEntry) -> None:
        """Create the entry, or complete it."""
