"""The request and the plan of a restore that Rancher carries out."""

from typing import Annotated, Any, Literal

from pydantic import Field, StringConstraints

from holdfast.models.base import ExecutionInput, Model, Utc
from holdfast.models.text import SafeText

# What Rancher restores besides the database, in its own terms.
RancherScope = Literal["none", "kubernetesVersion", "all"]


class RancherRequest(ExecutionInput):
    """Have Rancher restore one of its own snapshots."""

    snapshot: Annotated[str, StringConstraints(min_length=1, max_length=253)] = Field(
        default="latest", description="The snapshot's name, part of it, or `latest`."
    )
    config: RancherScope = Field(default="none", description="Rancher settings to restore with the database.")
    replace: bool = Field(default=False, description="Start even if another Rancher operation is stuck.")


class RancherPlan(Model):
    """What Rancher is to restore. `request` has the snapshot's full name."""

    request: RancherRequest
    url: str
    taken_at: Utc | None
    size: int  # 0 if unknown
    place: SafeText
    kubernetes_before: SafeText  # "" if unknown, like the next
    kubernetes_after: SafeText
    # Rancher's view at planning time: a ManagedCluster, and the Operation that was requested last
    # (adapters/rancher/models.py).
    cluster: dict[str, Any]
    last_request: dict[str, Any] | None
