"""What was rebuilt from the write-ahead logs of stopped members."""

from holdfast.models.base import StoredModel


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
