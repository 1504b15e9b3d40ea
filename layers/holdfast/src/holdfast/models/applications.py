"""What a restore does to the running applications, and what keeps them from serving afterwards."""

from typing import Annotated

from pydantic import Field

from holdfast.models.backup import SnapshotObject
from holdfast.models.base import JSON_NAMES, Model, StoredModel, json_name
from holdfast.models.etcd import HashKV
from holdfast.models.text import SafeText


class PodCounts(Model):
    """The pods of the newest known state, except static pods, by what the restore does to them."""

    keep_running: int = 0
    roll_back: int = Field(default=0, description="A rolling update replaces them.")
    restart: int = Field(default=0, description="They stop before their successors run.")
    stop: int = 0
    left_to_operator: int = Field(
        default=0,
        description="Their operator's resource goes back, so that operator decides whether they stop.",
        exclude_if=lambda value: not value,
    )
    come_back: int = Field(default=0, description="Further pods of the backup's workloads, which no longer run.")


class MergedSnapshot(Model):
    """A snapshot of the backup with the records of what is running. Only its own run restores it."""

    snapshot: SnapshotObject
    hash_kv: HashKV
    counts: dict[str, int] = Field(description="The keys of each resource.")
    changed: dict[str, int] = Field(description="The records of each resource that differ from the backup.")


class Names(StoredModel):
    """The `first` of `count` names."""

    count: int = 0
    first: tuple[SafeText, ...] = ()


class Applications(Model):
    """What a restore does to the pods."""

    model_config = JSON_NAMES

    exact_requested: bool = False
    exact_because: SafeText = Field(default="", description="Why Holdfast restores exactly without being asked to.")
    basis: SafeText = Field(default="", description="The newest known state.")
    pods: PodCounts | None = Field(default=None, description="Null unless the backup was compared with that state.")
    not_kept: dict[SafeText, int] = Field(default_factory=dict, description="The newer pods that stop, by reason.")
    merged_snapshot: Annotated[MergedSnapshot | None, json_name("mixture")] = Field(
        default=None, description="Null in a dry run, and if the backup's own file is restored."
    )
    has_leaders: bool = Field(
        default=False,
        description="Whether a lock says who leads an application with data.",
        exclude_if=lambda value: not value,
    )
    operated: Names = Field(
        default_factory=Names,
        description="The objects that operators have made, changed or removed since the backup. They stay as they are.",
        exclude_if=lambda value: not value.count,
    )


class ServingFaults(StoredModel):
    """The report of node_scripts/restore/serving.sh. A workload is named NAMESPACE/KIND/NAME."""

    idle: Names = Field(default_factory=Names)  # the workloads that want pods, and have no ready one
    unconfirmed: Names = Field(default_factory=Names)  # those whose pods are ready only according to the restored data
    services: Names = Field(default_factory=Names)  # those without a ready pod, as NAMESPACE/NAME
    blocked: Names = Field(default_factory=Names)  # the workloads that lack pods, and have failed to create one
    silent: Names = Field(default_factory=Names)  # Nodes
    unregistered: Names = Field(default_factory=Names)  # kubelets
    requests: Names = Field(default_factory=Names)  # for serving certificates, as NODE/REQUEST
    labels: dict[SafeText, SafeText] = Field(default_factory=dict)  # of the first silent Node
