"""Find out from a source's versions whether somebody has tampered with it, and when it was last sound.

Holdfast never changes what a manifest covers, a record of the audit trail or a stored key. So a later version with
other bytes is tampering. So are deletions that no expiry explains, and a change of the signing key.

Someone who can sign with the installation's own key can add backups and records that pass for sound.
"""

import logging
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from itertools import takewhile

from pydantic import ValidationError

from holdfast.engine.catalogue import recovery_files
from holdfast.engine.catalogue.signing import signature_state
from holdfast.engine.evidence.trail import ROOT
from holdfast.engine.recovery.source import Folder, Source, is_cluster_id
from holdfast.errors import HoldfastError, TransientError, none_on
from holdfast.models.audit import Configuration
from holdfast.models.base import is_merged
from holdfast.planning.lifecycle.deletions import Lifetime, first_harmful_deletion
from holdfast.planning.naming import (
    GZIPPED_SNAPSHOT,
    MANIFEST,
    SIGNATURE,
    SNAPSHOT,
    backup_key,
    backup_of_bundle_key,
    backup_of_folder,
    backups_prefix,
    cluster_prefix,
)
from holdfast.signing.base import Signing
from holdfast.storage.versions import History, Version, Versions, version_at

_LOG = logging.getLogger(__name__)
_THREADS = 16
_SEALED_FILES = (MANIFEST, SIGNATURE, SNAPSHOT, GZIPPED_SNAPSHOT)
# How deep to search a stack's bucket for the clusters that have a `storage.folder`.
_FOLDER_DEPTH = 3
_FIRST_PART_BYTES, _PART_BYTES = 1 << 16, 1 << 24
_MAX_RECORD_BYTES = 1 << 20


@dataclass(frozen=True)
class Tampering:
    """`last_sound` is the time of the last new object before `began`. `is_takeover` if it may be a new data folder."""

    began: datetime
    evidence: str
    last_sound: datetime
    is_takeover: bool = False


@dataclass(frozen=True, order=True)
class _Sign:
    at: datetime
    evidence: str
    is_takeover: bool = False


@dataclass(frozen=True)
class _Rewritten:
    """A file with later versions than its sound one."""

    later: Versions
    is_sound: Callable[[Version], bool]

    def sign(self) -> _Sign | None:
        """Return None if the current version is sound: a retry, the hourly job or a repair has written it."""
        unsound = [*takewhile(lambda version: version.is_deletion or not self.is_sound(version), self.later[::-1])]
        return _Sign(unsound[-1].modified, f"{unsound[-1].key} was overwritten") if unsound else None


@dataclass
class _Cluster:
    folder: str
    cluster_id: str
    backups: list[Lifetime] = field(default_factory=list)
    rewritten: list[_Rewritten] = field(default_factory=list)
    other_key: _Sign | None = None


def find_tampering(source: Source, selected: Collection[str], known_keys: Sequence[bytes]) -> Tampering | None:
    """Also return None if the versions cannot be read. `known_keys` are those that the installation trusts."""
    if source.history is None:
        return None
    try:
        return _Inspection(source, source.history, known_keys).find(selected)
    except TransientError:
        raise
    except HoldfastError as error:
        _LOG.debug("not checking the versions in %s: %s", source.name, error.message)
        return None


class _Inspection:
    def __init__(self, source: Source, history: History, known_keys: Sequence[bytes]) -> None:
        self._source, self._history, self._known_keys = source, history, known_keys
        roots = (history.within(folder) for folder in (source.folder, ""))
        self._trail = next((root for root in roots if any(root.folders(f"{ROOT}/"))), None)

    def find(self, selected: Collection[str]) -> Tampering | None:
        found = self._clusters(self._source.folder, _FOLDER_DEPTH if self._trail else 0)
        clusters = [cluster for cluster in found if not selected or cluster.cluster_id in selected]
        with ThreadPoolExecutor(_THREADS) as pool:
            list(pool.map(self._inspect, clusters))
            signs = [cluster.other_key for cluster in clusters if cluster.other_key]
            deleted = first_harmful_deletion([backup for cluster in clusters for backup in cluster.backups])
            if deleted and deleted.deleted_at:
                signs.append(_Sign(deleted.deleted_at, f"{deleted.cluster_id}/{deleted.backup_id} was deleted"))
            rewritten = [*self._rewritten_records(), *(file for cluster in clusters for file in cluster.rewritten)]
            signs += _first_overwrite(rewritten)
            if not signs:
                return None
            first = min([sign for sign in signs if not sign.is_takeover] or signs)
            places = [(place, cluster_prefix(each.cluster_id)) for each in clusters for place in self._places(each)]
            places += [(self._trail, f"{ROOT}/{Configuration.topic}/")] if self._trail else []
            times = pool.map(lambda place: _last_creation(place[0].versions(place[1]), first.at), places)
            last_sound = max(filter(None, times), default=None)
        return Tampering(first.at, first.evidence, last_sound, first.is_takeover) if last_sound else None

    def _clusters(self, folder: str, depth: int) -> Iterator[_Cluster]:
        history = self._history.within(folder)
        for name in (each.removesuffix("/") for each in history.folders("")):
            backups = history.folders(backups_prefix(name)) if is_cluster_id(name) else ()
            if any(backup_of_folder(name, backup) for backup in backups):
                yield _Cluster(folder, name)
            elif depth and name != ROOT:
                yield from self._clusters(f"{folder}/{name}".removeprefix("/"), depth - 1)

    def _places(self, cluster: _Cluster) -> list[History]:
        """Return where its snapshots and its bundles are."""
        bundles = self._source.bundle_history(cluster.folder)
        return [self._history.within(cluster.folder), *([bundles] if bundles else [])]

    def _rewritten_records(self) -> Iterator[_Rewritten]:
        if self._trail:
            yield from _rewritten(self._trail, self._trail.versions(f"{ROOT}/{Configuration.topic}/"))

    def _inspect(self, cluster: _Cluster) -> None:
        history, cluster_id = self._history.within(cluster.folder), cluster.cluster_id
        prefix = backups_prefix(cluster_id)
        files = [(place, versions) for place in self._places(cluster) for versions in place.versions(prefix)]
        manifests = (versions[0] for _, versions in files if _sealed_file(versions[0].key)[1] == MANIFEST)
        sealed = {_sealed_file(first.key)[0]: first.modified for first in manifests if not first.is_deletion}
        deleted: dict[str, datetime] = {}
        for place, versions in files:
            backup = _sealed_file(versions[0].key)[0]
            if backup not in sealed:
                continue
            if versions[-1].is_deletion:
                deleted[backup] = min(versions[-1].modified, deleted.get(backup, versions[-1].modified))
            else:  # a phase that is retried writes its file again, until the manifest exists
                is_manifest = versions[0].key == backup_key(cluster_id, backup, MANIFEST)
                original = versions[0] if is_manifest else version_at(versions, sealed[backup]) or versions[0]
                cluster.rewritten += _rewritten(place, [versions[versions.index(original) :]])
        cluster.backups = [Lifetime(cluster_id, backup, at, deleted.get(backup)) for backup, at in sealed.items()]
        keys = [*history.versions(recovery_files.keys_prefix(cluster_id))]
        cluster.rewritten += _rewritten(history, keys)
        for versions in history.versions(recovery_files.file_key(cluster_id)):
            if versions[1:] and not versions[-1].is_deletion:
                cluster.rewritten.append(_Rewritten(versions[1:], partial(_is_cluster_file, history)))
        cluster.other_key = self._other_key(cluster, [versions[0] for versions in keys])

    def _other_key(self, cluster: _Cluster, key_files: Sequence[Version]) -> _Sign | None:
        """Unless the operator has passed keys, the one that was stored first counts as the installation's."""
        source, history = self._source, self._history.within(cluster.folder)
        stored = sorted((file.modified, key) for file in key_files for key in _keys_in(history, file))
        first_keys = [key for at, key in stored if at == stored[0][0]]
        trusted = source.trusted or first_keys
        if not trusted:
            return None
        signing = Signing(trusted=(*trusted, *self._known_keys))
        signs = [*self._foreign_backups(cluster, signing)][-1:]
        if not source.trusted:
            text = f"{cluster.cluster_id} got another signing key"
            signs += [(at, text) for at, key in stored if key not in signing.trusted]
        if not signs:
            return None
        has_owners = any(history.versions(f"{cluster_prefix(cluster.cluster_id)}recovery/owner/"))
        return _Sign(*min(signs), is_takeover=has_owners and not (source.trusted or self._trail))

    def _foreign_backups(self, cluster: _Cluster, signing: Signing) -> list[tuple[datetime, str]]:
        """Return the backups that follow the last one with a trusted signature, newest first."""
        reader, cluster_id = Folder(self._source.snapshots, cluster.folder), cluster.cluster_id
        foreign = []
        for backup in sorted(cluster.backups, key=lambda each: (each.sealed_at, each.backup_id), reverse=True):
            if backup.deleted_at:
                continue
            body = reader.read(backup_key(cluster_id, backup.backup_id, MANIFEST))
            check = partial(signature_state, reader, signing, cluster_id, backup.backup_id, body)
            if none_on("manifest_signature_invalid", check) == "valid":
                return foreign
            foreign.append((backup.sealed_at, f"{cluster_id}/{backup.backup_id} was not signed with the same key"))
        return []


def _sealed_file(key: str) -> tuple[str, str]:
    """Return the backup and the name of a file that a manifest covers, or empty strings. Merges can be repeated."""
    cluster_id, backup, name = (*key.split("/", 2), "", "")[:3]
    is_backup = backup_of_folder(cluster_id, f"{cluster_id}/{backup}/") and not is_merged(backup)
    return (backup, name) if is_backup and (name in _SEALED_FILES or backup_of_bundle_key(key)) else ("", "")


def _rewritten(history: History, files: Iterable[Versions]) -> Iterator[_Rewritten]:
    """Yield the files that exist, and that must still equal their first version."""
    for first, *later in files:
        if later and not (first.is_deletion or later[-1].is_deletion):
            yield _Rewritten(tuple(later), partial(_has_same_bytes, history, first))


def _first_overwrite(files: Sequence[_Rewritten]) -> list[_Sign]:
    """Read only the files that could have been overwritten before the earliest that is known."""
    signs: list[_Sign] = []
    for file in sorted(files, key=lambda file: file.later[0].modified):
        if signs and file.later[0].modified >= signs[0].at:
            break
        if sign := file.sign():
            signs = [min((*signs, sign))]
    return signs


def _has_same_bytes(history: History, first: Version, other: Version) -> bool:
    """With KMS, each write of the same bytes gets another ETag."""
    if first.size != other.size:
        return False
    if first.etag and first.etag == other.etag:
        return True
    starts = [0, *range(_FIRST_PART_BYTES, first.size, _PART_BYTES)] if first.size else []
    return all(
        history.read(first, start=start, end=end) == history.read(other, start=start, end=end)
        for start, end in zip(starts, (*starts[1:], first.size), strict=False)
    )


def _is_cluster_file(history: History, version: Version) -> bool:
    if version.size > _MAX_RECORD_BYTES:
        return False
    try:
        Configuration.model_validate_json(history.read(version))
    except ValidationError:
        return False
    return True


def _keys_in(history: History, file: Version) -> tuple[bytes, ...]:
    is_readable = not file.is_deletion and file.size <= recovery_files.MAX_KEY_BYTES
    return recovery_files.keys_in(history.read(file)) if is_readable else ()


def _last_creation(files: Iterable[Versions], before: datetime) -> datetime | None:
    """An attack may have begun with files that are not inspected. Only a new object shows Holdfast at work."""
    created = (versions[0] for versions in files if not versions[0].is_deletion)
    return max((version.modified for version in created if version.modified < before), default=None)
