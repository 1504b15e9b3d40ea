"""What a backup through the Kubernetes API listed, and what it could not."""

from pydantic import Field

from holdfast.models.base import StoredModel


class ApiListing(StoredModel):
    """The kinds of one backup. They are grouped, so that thousands of them fit into a state machine's payload.

    `consistent` has the plurals that were listed at `resource_version`, by API version, and `inconsistent` those that
    were listed at a later moment. `gaps` has the resources that could not be listed, or only in part, by reason.
    `*.GROUP` stands for all resources of an API group.
    """

    resource_version: int
    kubernetes_version: str
    objects: int
    consistent: dict[str, tuple[str, ...]]
    inconsistent: dict[str, tuple[str, ...]] = Field(default_factory=dict)
    gaps: dict[str, tuple[str, ...]] = Field(default_factory=dict)

    @property
    def reasons(self) -> dict[str, str]:
        """Why each resource in `gaps` could not be listed."""
        return {resource: reason for reason, resources in self.gaps.items() for resource in resources}
