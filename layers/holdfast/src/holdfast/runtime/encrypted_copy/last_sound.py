"""Use the versions of a copy in a bucket: find when it was last whole, and what a damaged file once held."""

import hashlib
import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime

from holdfast.adapters.storage.versions import Versions, version_at
from holdfast.errors import DamagedError, HoldfastError, PermanentError
from holdfast.models.folder_copy import CopiedFile, IndexHead
from holdfast.runtime.encrypted_copy import index
from holdfast.runtime.encrypted_copy.destinations import BucketFolder, Destination

_LOG = logging.getLogger(__name__)


@dataclass(frozen=True)
class SoundState:
    at: datetime
    changed_at: datetime


def find_last_sound(destination: Destination, is_trusted: Callable[[str], bool]) -> SoundState | None:
    """Return when the newest index was written that was trusted and had all its files, if that has changed since.

    Also returns None if the versions cannot be read.
    """
    if not isinstance(destination, BucketFolder):
        return None
    try:
        return _Search(destination, is_trusted).run()
    except HoldfastError as error:
        _LOG.debug("not checking the copy's versions: %s", error.message)
        return None


def was_rolled_back(destination: Destination, head: IndexHead) -> bool:
    """Return whether later indexes were written, and have all been deleted. The copy's writer never does that.

    A folder that rebuilds a wrecked copy starts its numbers again, so a higher number alone proves nothing.
    """
    own = index.index_name(head.generation, head.serial, "head.2")
    later = [each for each in _versions(destination, index.INDEX, own) if each[0].key > own]
    heads = [versions for versions in later if index.position_of(versions[0].key) and versions[0].modified > head.at]
    return bool(heads) and all(versions[-1].is_deletion for versions in heads)


def earlier_states(destination: Destination, file: CopiedFile) -> list[Destination]:
    """Return the states in which a file's object had an earlier version of the right size, newest first."""
    if not isinstance(destination, BucketFolder):
        return []
    earlier = [version for versions in _versions(destination, file.key) for version in versions[:-1]]
    fitting = (version for version in earlier[::-1] if (version.key, version.size) == (file.key, file.stored_size))
    return [destination.with_version(version) for version in fitting]


def _versions(destination: Destination, prefix: str, after: str = "") -> list[Versions]:
    try:
        return [*destination.history.versions(prefix, after)] if isinstance(destination, BucketFolder) else []
    except PermanentError as error:
        _LOG.debug("not checking the copy's versions: %s", error.message)
        return []


class _Search:
    def __init__(self, bucket: BucketFolder, is_trusted: Callable[[str], bool]) -> None:
        self._bucket, self._is_trusted = bucket, is_trusted
        self._objects: Mapping[str, Versions] = {each[0].key: each for each in bucket.history.versions("")}
        self._index = {key: versions for key, versions in self._objects.items() if index.is_index_key(key)}
        self._heads = [versions for key, versions in self._index.items() if index.position_of(key)]

    def run(self) -> SoundState | None:
        limit = None
        for moment in sorted({versions[0].modified for versions in self._heads}, reverse=True):
            if limit and moment >= limit:
                continue
            found = self._files_at(moment)
            if found is None:
                continue
            files, index_keys = found
            if limit := self._damaged_since(files, moment):
                continue
            needed = (*index_keys, *(file.key for file in files))
            watched = (*(self._objects.get(key, ()) for key in needed), *self._heads)
            later = [version.modified for versions in watched for version in versions if version.modified > moment]
            return SoundState(moment, min(later)) if later else None
        return None

    def _files_at(self, moment: datetime) -> tuple[list[CopiedFile], set[str]] | None:
        """Return the files and the objects of the index that was the newest then, unless it was damaged or foreign."""
        current = (version_at(versions, moment) for versions in self._index.values())
        sizes = {version.key: version.size for version in current if version}
        earlier = self._bucket.as_of(moment)
        head = index.newest_head(earlier, sizes, self._is_trusted)
        if head is None or max(filter(None, map(index.position_of, sizes))) > (head.generation, head.serial):
            return None
        try:
            return [*index.read_files(earlier, head, sizes).values()], index.keys_of(head)
        except DamagedError:
            return None

    def _damaged_since(self, files: list[CopiedFile], moment: datetime) -> datetime | None:
        """Return when one of the files was overwritten or deleted, if that was so at this moment."""
        for file in sorted(files, key=lambda file: file.stored_size):
            versions = [version for version in self._objects.get(file.key, ()) if version.modified <= moment]
            if not versions:  # its versions have expired, or the index was written in the same second
                return moment
            current = versions[-1]
            if current.is_deletion or current.size != file.stored_size:
                return current.modified
            if versions[1:] and self._sha256(file, moment) != file.stored_sha256:
                return current.modified
        return None

    def _sha256(self, file: CopiedFile, moment: datetime) -> str:
        digest = hashlib.sha256()
        for chunk in self._bucket.as_of(moment).chunks(file.key, file.stored_size):
            digest.update(chunk)
        return digest.hexdigest()
