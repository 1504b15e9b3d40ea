"""The input and output of the selection. Values are read on demand, because a large cluster's do not fit in memory."""

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from holdfast.errors import DamagedError
from holdfast.formats.kubernetes.decoder import SharedParts, Wanted
from holdfast.formats.kubernetes.editing import Edits, edit_value
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.stored import StoredObject, encryption_of
from holdfast.formats.kubernetes.well_formed import check_value
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries

# The other fields, above all managedFields, would take most of the time.
METADATA: Wanted = {
    "ObjectMeta": {"name", "uid", "generation", "deletionTimestamp", "labels", "annotations", "ownerReferences"}
}


class DoubtError(Exception):
    """The two states cannot safely be mixed. The argument is the reason, which never quotes a value."""


class UnusableStateError(DoubtError):
    """The doubt is about one state alone, so an older one may do."""


class UnreadableError(DoubtError):
    """One record is encrypted or damaged."""


class Records:
    """The objects of one state of a cluster. `digests` are equal where the values are.

    `encryption_keys` are the labels of the keys with which any value is encrypted.
    """

    def __init__(
        self,
        digests: Mapping[ParsedKey, object],
        read_value: Callable[[ParsedKey], bytes],
        encryption_keys: Collection[str] = (),
        revisions: Mapping[ParsedKey, int] | None = None,
    ) -> None:
        self._revisions = revisions or {}
        self._digests, self.value, self.encryption_keys = digests, read_value, frozenset(encryption_keys)
        self._keys = defaultdict[str, list[ParsedKey]](list)
        for key in sorted(digests):
            self._keys[key.resource].append(key)

    def __contains__(self, key: ParsedKey) -> bool:
        return key in self._digests

    @property
    def resources(self) -> set[str]:
        return set(self._keys)

    def keys_of(self, resource: str) -> list[ParsedKey]:
        return self._keys.get(resource, [])

    def differs(self, other: "Records", key: ParsedKey) -> bool:
        return self.digest(key) != other.digest(key)

    def changed_keys(self, other: "Records", resource: str, limit: int) -> list[ParsedKey] | None:
        """Return the keys whose records differ, or None if they are more than `limit`."""
        keys = [key for key in sorted({*self.keys_of(resource), *other.keys_of(resource)}) if self.differs(other, key)]
        return keys if len(keys) <= limit else None

    def digest(self, key: ParsedKey) -> object:
        """Return None if there is no such object."""
        return self._digests.get(key)

    def revision(self, key: ParsedKey) -> int:
        """Return the revision at which a binding was last written, or 0 if that is unknown."""
        return self._revisions.get(key, 0)

    def is_readable(self, key: ParsedKey) -> bool:
        """Return whether the object exists, and is not encrypted."""
        return key in self and not encryption_of(self.value(key))

    def read(self, key: ParsedKey, wanted: Wanted = METADATA, shared: SharedParts | None = None) -> Object:
        """Return the object, or {} if there is none. Raises DoubtError if it is encrypted or damaged."""
        return self._decode(key, lambda stored: stored.decoded(wanted, shared)[0])

    def read_metadata(self, key: ParsedKey) -> Object:
        """Like `read`, but faster, and with only the kind, the version and what ties the object to others."""
        return self._decode(key, lambda stored: stored.ownership())

    def _decode(self, key: ParsedKey, decode: Callable[[StoredObject], Object]) -> Object:
        if key not in self:
            return {}
        stored = StoredObject(b"", 0, self.value(key))
        if stored.encryption:
            raise UnreadableError(f"the cluster encrypts its {key.resource}")
        try:
            return decode(stored)
        except DamagedError as error:
            raise _undecodable(key) from error


class Overlay(Records):
    """The backup, with the records of `keys` as they are in the newest state, present or absent."""

    def __init__(self, backup: Records, newest: Records, keys: Collection[ParsedKey]) -> None:
        super().__init__({}, lambda key: self._source(key).value(key), backup.encryption_keys, backup._revisions)
        self._backup, self._newest, self._overlaid = backup, newest, keys
        self._added = defaultdict[str, list[ParsedKey]](list)
        for key in keys:
            self._added[key.resource] += [] if key in backup else [key]

    def _source(self, key: ParsedKey) -> Records:
        return self._newest if key in self._overlaid else self._backup

    def __contains__(self, key: ParsedKey) -> bool:
        return key in self._source(key)

    @property
    def resources(self) -> set[str]:
        return self._backup.resources | self._added.keys()

    def keys_of(self, resource: str) -> list[ParsedKey]:
        keys = self._backup.keys_of(resource)
        return sorted(filter(self.__contains__, (*keys, *self._added[resource]))) if resource in self._added else keys

    def changed_keys(self, other: Records, resource: str, limit: int) -> list[ParsedKey] | None:
        """`other` must be the newest state."""
        keys = self._backup.changed_keys(other, resource, limit)
        return keys and [key for key in keys if key not in self._overlaid]

    def digest(self, key: ParsedKey) -> object:
        return self._source(key).digest(key)


class Version(NamedTuple):
    """A record as it is in `source`, with `edits`."""

    source: Records
    edits: Edits

    def value(self, key: ParsedKey) -> bytes:
        """Raises DoubtError if an API server could not decode it: one such record fails every list of its kind."""
        try:
            value = edit_value(self.source.value(key), self.edits)
            if key.resource != "secrets" or not encryption_of(value):
                check_value(key.resource, value)
        except DamagedError as error:
            raise _undecodable(key) from error
        return value


@dataclass
class SnapshotMerge:
    """The backup, and how the restored data differs from it: None in `changes` drops a record."""

    backup: Records
    newest: Records
    changes: dict[ParsedKey, Version | None] = field(default_factory=dict)

    def keys_of(self, resource: str) -> list[ParsedKey]:
        """Return the keys of either state."""
        return sorted({*self.backup.keys_of(resource), *self.newest.keys_of(resource)})

    def differs(self, key: ParsedKey) -> bool:
        return self.backup.differs(self.newest, key)

    def keep(self, key: ParsedKey, edits: Edits | None = None) -> None:
        """Leave a record as it is in the newest state, where it may be absent."""
        if key not in self.newest:
            self.drop(key)
        elif edits or self.differs(key):
            self.changes[key] = Version(self.newest, edits or {})

    def restore(self, key: ParsedKey, edits: Edits) -> None:
        """Restore the backup's record with edits."""
        if edits:
            self.changes[key] = Version(self.backup, edits)

    def edit(self, key: ParsedKey, edits: Edits) -> None:
        """Add edits to whichever version of a record is restored."""
        if edits and (version := self.version(key)):
            self.changes[key] = Version(version.source, {**version.edits, **edits})

    def drop(self, key: ParsedKey) -> None:
        if key in self.backup:
            self.changes[key] = None

    def version(self, key: ParsedKey) -> Version | None:
        """Return what the restored data has, as far as that is decided."""
        return self.changes.get(key, Version(self.backup, {}) if key in self.backup else None)

    def read(self, key: ParsedKey) -> Object:
        """Like `Records.read`, for the restored data."""
        version = self.version(key)
        if version is None or not version.edits:
            return version.source.read(key) if version else {}
        return Records({key: None}, version.value).read(key)

    def has_namespace(self, name: str) -> bool:
        """Return whether an object can stay in this namespace. "" stands for the cluster."""
        found = self.backup.read(ParsedKey("namespaces", "", name))
        return not name or (bool(found) and not dig(found, "metadata", "deletionTimestamp"))


def uid_of(obj: Object) -> str:
    return str(dig(obj, "metadata", "uid") or "")


def labels_of(obj: Object) -> dict[str, str]:
    return dict(dig(obj, "metadata", "labels") or {})


def annotations_of(obj: Object) -> dict[str, str]:
    return dict(dig(obj, "metadata", "annotations") or {})


def condition_of(obj: Object, name: str) -> str:
    """Return "True", "False" or "Unknown", or "" if the object's status has no such condition."""
    found = (each for each in entries(obj, "status", "conditions") if each.get("type") == name)
    return str(next(found, {}).get("status", ""))


def effective_edits(obj: Object, edits: Edits) -> Edits:
    """Return the edits that change the object."""
    return {path: value for path, value in edits.items() if (dig(obj, *path.split(".")) or None) != (value or None)}


def _undecodable(key: ParsedKey) -> DoubtError:
    return UnreadableError(f"{'/'.join(filter(None, key))} cannot be decoded")
