"""One copy of a cluster's data, wherever it is, and the copies that a restore leaves behind."""

from typing import Literal

from pydantic import Field

from holdfast.models.base import BackupId, Model, Utc
from holdfast.models.continuous import RecoveryTarget

type CopyKind = Literal["member", "file", "wal", "backup", "import", "log", "snapshot"]
# `read` is a node's data that has been uploaded and opened. Only the source among those is verified.
type Condition = Literal["verified", "read", "unread", "damaged", "unreachable"]
# Why a copy is restored only if it is named:
#   emptied   it is from after the cluster lost its data
#   undone    an earlier restore has given it up
#   unproved  the cluster may never have had this state, or not at that date
#   doubted   anything else that its assessment or its node shows
type Objection = Literal["", "emptied", "undone", "unproved", "doubted"]


class DataCopy(Model):
    """A running member, a stopped one's file or log, a server's own snapshot, a backup, an import or a point."""

    kind: CopyKind
    name: str = Field(description="The node, the backup or the log's timeline.")
    condition: Condition
    identity: str = Field(default="", description="A digest of the UID of kube-system, if it is known.")
    since: str | None = Field(
        default=None, description="The last backup before it that shows the whole cluster's state; null for the newest."
    )
    history: int = Field(default=0, description="Numbers the nodes' histories, if their logs have diverged.")
    revision: int = Field(default=0, description="0 if it is unknown.")
    objection: Objection = Field(default="", description="Why it is restored only if it is named.")
    is_diverged: bool = Field(default=False, description="Its records contradict the source's, or may do so.")
    is_complete: bool = Field(default=False, description="A majority confirms that it has every acknowledged write.")
    backup: BackupId | None = Field(default=None, description="The backup that holds it.")
    target: RecoveryTarget | None = Field(default=None, description="How to name it, if it is a point.")
    stored_at: Utc | None = None
    folder: str = Field(
        default="",
        exclude_if=lambda value: not value,
        description="Where it is on its node, if that is not the configured data directory.",
    )
    etcd_cluster_id: str = Field(default="", exclude_if=lambda value: not value, description="That of such a folder.")

    @property
    def is_on_node(self) -> bool:
        return self.kind in ("member", "file", "wal")

    @property
    def is_stored(self) -> bool:
        return self.kind in ("backup", "import", "log")


class Remainder(Model):
    """A restore's source, and the copies that have or may have writes which it lacks, newest first."""

    source: DataCopy | None = None
    copies: tuple[DataCopy, ...] = ()
