"""Results from the object indexes of a cluster's backups. They contain names and versions, but never contents."""

from pydantic import Field

from holdfast.models.base import BackupId, Model, StoredModel


class ObjectVersion(Model):
    """One version of an object, and the consecutive backups that contain it.

    `size` is its stored size in bytes. `hash` identifies the version, and is not derived from the object's content.
    """

    revision: int
    size: int
    hash: str
    first_backup: BackupId
    last_backup: BackupId
    backups: int
    missing_from: BackupId | None  # the next backup, if the object is not in it
    terminating: bool | None = None  # None if that was not checked; only Namespaces are


class FoundObject(Model):
    """An object's versions, oldest first. `kind` is the resource name for custom resources."""

    kind: str
    namespace: str
    name: str
    deleted: bool
    last_backup: BackupId
    versions: tuple[ObjectVersion, ...]
    last_active_backup: BackupId | None = None  # of a Namespace: the last backup in which it was not Terminating


class ObjectSearch(Model):
    """A search result. `searched` is the number of backups searched.

    The backups in `unindexed` and `future_dated` were skipped. `other_keys` counts the etcd keys that end with a
    matching name but are not Kubernetes keys. Some backups could not list the resources in `unlisted`, and were not
    searched for those.
    """

    objects: tuple[FoundObject, ...]
    truncated: bool
    searched: int
    unindexed: tuple[BackupId, ...]
    future_dated: tuple[BackupId, ...] = ()
    other_keys: int = 0
    unlisted: tuple[str, ...] = ()
    unmatched: tuple[str, ...] = ()  # the terms of the selection that match nothing in any backup


class Deletion(StoredModel):
    """The objects of one namespace that disappeared between two backups. `examples` are KIND/NAME."""

    namespace: str
    last_backup: BackupId
    missing_from: BackupId
    objects: int
    examples: tuple[str, ...]


class HistorySummary(StoredModel):
    """The metadata of `objects.history`: the backups that it covers, oldest first, and the latest deletions.

    `unindexed` are the backups that no history covered when this one was written, so a search need not try them.
    """

    backups: tuple[BackupId, ...]
    deletions: tuple[Deletion, ...] = ()
    unindexed: tuple[BackupId, ...] = ()
    # A backup could not list some resource, so a search must read the markers (formats/kubernetes/listed.py).
    has_gaps: bool = Field(default=False, exclude_if=lambda value: not value)
