"""What was rebuilt from the write-ahead logs of stopped members."""

from operator import not_
from typing import Literal

from pydantic import Field

from holdfast.models.base import StoredModel

KeyDoubtKind = Literal["missing", "outdated", "revived", "damaged", "rebuilt"]


class KeyDoubt(StoredModel):
    """The keys that may differ from the cluster's last state in one way. `objects` may name only some of them."""

    kind: KeyDoubtKind
    count: int
    objects: tuple[str, ...]


class RestoredCluster(StoredModel):
    """The etcd cluster that a restore made from a snapshot, and the revision at which it began."""

    cluster_id: str  # hexadecimal
    revision: int


class SalvageReport(StoredModel):
    """The entries from `first_index` to `last_index` of the log of `member` were replayed onto `base`.

    `member` is empty if no log added anything to a member's database. `gap` says why acknowledged writes may be
    missing, and is empty if none are.
    """

    base: str
    base_revision: int
    revision: int
    member: str = ""
    first_index: int = 0
    last_index: int = 0
    gap: str = ""
    unused: tuple[str, ...] = ()  # what is wrong with the other databases and logs
    # The remaining fields are left out when they are empty, so that earlier plans keep their digests.
    damaged: tuple[str, ...] = Field(default=(), exclude_if=not_)  # the names of members' databases
    diverged: tuple[str, ...] = Field(default=(), exclude_if=not_)  # the members or the base of another history
    committed_revision: int = Field(default=0, exclude_if=not_)  # if the cluster could still discard the later ones
    certain_revision: int = Field(default=0, exclude_if=not_)  # if `gap` concerns writes before `revision` too
    seen_revision: int = Field(default=0, exclude_if=not_)  # if a file shows a later one than `revision`
    unchecked_keys: int = Field(default=0, exclude_if=not_)  # no checksum, log or other member confirms their values
    skipped_user_changes: int = Field(default=0, exclude_if=not_)  # requests to change etcd's own users or roles
    is_inexact: bool = Field(default=False, exclude_if=not_)  # the cluster may never have had this state
    is_base_rebuilt: bool = Field(default=False, exclude_if=not_)  # it may be the result of an inexact salvage
    lost_revisions: tuple[tuple[int, int], ...] = Field(default=(), exclude_if=not_)  # from first to last
    doubts: tuple[KeyDoubt, ...] = Field(default=(), exclude_if=not_)
