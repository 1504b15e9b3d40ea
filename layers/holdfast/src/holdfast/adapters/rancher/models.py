"""Rancher's view of a managed cluster."""

from datetime import datetime
from typing import Literal

from holdfast.models.base import Model

# The cluster that Rancher itself runs in is `local`.
Origin = Literal["provisioned", "imported", "hosted", "local"]


class SnapshotSettings(Model):
    """Settings for the snapshots that Rancher schedules on a cluster's servers. `schedule` is "" if disabled.

    `keeps` is the number of snapshots that are retained, and `place` is where they are stored.
    """

    schedule: str
    keeps: int
    place: str


class RancherSnapshot(Model):
    """One copy of a snapshot.

    `name` is the name of its Rancher object, `file` its file name on the server, and `kubernetes` the cluster's version
    at the time ("" if unknown). `why_not` explains why it cannot be restored, and `warning` says what to check first.
    For RKE1, Rancher reports neither `node` nor `size`, so they are "" and 0.
    """

    name: str
    file: str
    node: str
    place: str
    taken_at: datetime | None
    size: int
    kubernetes: str = ""
    why_not: str = ""
    warning: str = ""


class Operation(Model):
    """A restore or snapshot requested from Rancher.

    On a provisioned cluster, `number` identifies the request. On an imported cluster, and for an RKE1 snapshot,
    `operation` names the request's object. For an RKE1 restore, `number` is the cluster's `status.nodeVersion`, which
    Rancher increments on completion.
    """

    kind: Literal["restore", "save"]
    snapshot: str = ""
    config: str = ""
    number: int = 0
    operation: str = ""


class Progress(Model):
    """The progress of an operation.

    `phase` is Rancher's phase name ("" until the operation starts); `words` is Rancher's status message.
    """

    phase: str
    state: Literal["waiting", "running", "succeeded", "failed"]
    words: str = ""


class ManagedCluster(Model):
    """A cluster that Rancher manages.

    `driver` is Holdfast's driver for the distribution ("" if unsupported). `why_not` explains why the cluster cannot be
    reached or backed up now ("" if it can). `place` is the "namespace/name" of its configuration object.

    `asked_by` is how restores and snapshots are requested: by incrementing a counter in a provisioned cluster's
    configuration, by creating one object per request, or with a `/v3` action (RKE1). It is "" if Rancher can neither
    restore nor snapshot the cluster.
    """

    id: str
    name: str
    driver: str = ""
    distribution: str = ""
    version: str = ""
    origin: Origin = "imported"
    place: str = ""
    own_snapshots: SnapshotSettings | None = None
    asked_by: Literal["counter", "object", "action", ""] = ""
    why_not: str = ""
