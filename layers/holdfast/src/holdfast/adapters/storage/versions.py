"""The earlier states of a bucket with versioning. It raises the errors of adapters/storage/base.py."""

import builtins
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol

from holdfast.adapters.storage.base import ObjectInfo
from holdfast.errors import PermanentError

_THREADS = 16


@dataclass(frozen=True)
class Version:
    """One write or deletion of an object. A replica has the time of its source."""

    key: str
    version_id: str
    modified: datetime
    size: int = 0
    etag: str = ""
    is_deletion: bool = False


type Versions = tuple[Version, ...]  # of one key, oldest first


class History(Protocol):
    def versions(self, prefix: str, after: str = "") -> Iterator[Versions]:
        """List the versions of each key under the prefix, in key order, from the first that follows `after`."""

    def folders(self, prefix: str) -> Iterator[str]:
        """List the common prefixes that have any version, each with its trailing slash."""

    def read(self, version: Version, *, start: int = 0, end: int | None = None) -> bytes: ...

    def within(self, folder: str) -> "History":
        """Return the history of one folder, with keys that are relative to it."""


def version_at(versions: Versions, moment: datetime) -> Version | None:
    """Return the version that was current then, or None if the object did not exist."""
    current = next((version for version in reversed(versions) if version.modified <= moment), None)
    return None if current is None or current.is_deletion else current


class BucketAsOf:
    """An ObjectReader for the objects as they were at one moment. The past does not change, so answers are kept."""

    def __init__(self, history: History, moment: datetime, *known: Version) -> None:
        self._history, self._moment = history, moment
        self._found: dict[str, Version | None] = {version.key: version for version in known}
        self._folders: dict[str, builtins.list[str]] = {}

    def _version(self, key: str) -> Version:
        if key not in self._found:
            versions = next(self._history.versions(key), ())
            self._found[key] = version_at(versions, self._moment) if versions and versions[0].key == key else None
        version = self._found[key]
        if version is None:
            raise PermanentError("object_not_found", f"{key} did not exist at {self._moment:%Y-%m-%d %H:%M:%SZ}")
        return version

    def head(self, key: str) -> ObjectInfo:
        return _info(self._version(key))

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        return self._history.read(self._version(key), start=start, end=end)

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        for versions in self._history.versions(prefix):
            version = self._found[versions[0].key] = version_at(versions, self._moment)
            if version:
                yield _info(version)

    def folders(self, prefix: str) -> Iterator[str]:
        if prefix not in self._folders:
            names = [*self._history.folders(prefix)]
            with ThreadPoolExecutor(_THREADS) as pool:
                existed = pool.map(lambda name: any(self.list(name)), names)
                self._folders[prefix] = [name for name, is_there in zip(names, existed, strict=True) if is_there]
        return iter(self._folders[prefix])


def _info(version: Version) -> ObjectInfo:
    return ObjectInfo(key=version.key, size=version.size, modified=version.modified, version_id=version.version_id)
