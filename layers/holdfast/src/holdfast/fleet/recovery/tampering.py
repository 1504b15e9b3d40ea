"""Find out from a source's versions whether somebody has tampered with it, and when it was last sound.

Holdfast never changes what a manifest covers, a record of the audit trail or a stored key. So a later version with
other bytes is tampering. So are deletions that no expiry explains, and a change of the signing key.

Someone who can sign with the installation's own key can add backups and records that pass for sound.
"""

import logging
from collections.abc import Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial

from pydantic import ValidationError

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.versions import History, Version, Versions, version_at
from holdfast.catalogue import recovery_files
from holdfast.catalogue.rules.deletions import Lifetime, first_harmful_deletion, start_of_sweep
from holdfast.catalogue.signing import signature_state
from holdfast.common.log_keys import log_prefix, parse_log_key
from holdfast.common.naming import (
    GZIPPED_SNAPSHOT,
    MANIFEST,
    SIGNATURE,
    SNAPSHOT,
    backup_key,
    backup_of_bundle_key,
    backup_of_folder,
    backups_prefix,
    cluster_file_key,
    cluster_prefix,
)
from holdfast.errors import HoldfastError, none_on
from holdfast.fleet.recovery.overwrites import Rewritten, Sign, first_overwrite, has_same_format, rewritten
from holdfast.fleet.recovery.source import Folder, Source, is_cluster_id
from holdfast.models.audit import Configuration
from holdfast.models.base import is_merged
from holdfast.runs.audit.trail import ROOT

_LOG = logging.getLogger(__name__)
_THREADS = 16
_SEALED_FILES = (MANIFEST, SIGNATURE, SNAPSHOT, GZIPPED_SNAPSHOT)
# How deep to search a stack's bucket for the clusters that have a `storage.folder`.
_FOLDER_DEPTH = 3
_MAX_RECORD_BYTES = 1 << 20
_RECORDS = f"{ROOT}/{Configuration.topic}/"


@dataclass(frozen=True)
class Tampering:
    """`later` has the clusters that were backed up or captured after `last_sound`, each with its own last sound time.

    None stands for now.
    """

    sign: Sign
    last_sound: datetime
    later: Mapping[str, datetime | None]


@dataclass
class _Cluster:
    folder: str
    cluster_id: str
    backups: list[Lifetime] = field(default_factory=list)
    rewritten: dict[str, list[Rewritten]] = field(default_factory=dict)  # by backup, and "" for all else
    log: list[Versions] = field(default_factory=list)
    signs: list[Sign] = field(default_factory=list)

    def has_news_since(self, moment: datetime) -> bool:
        written = (*(backup.sealed_at for backup in self.backups), *(versions[0].modified for versions in self.log))
        return any(at > moment for at in written)

    def add(self, backup: str, files: Iterator[Rewritten]) -> None:
        self.rewritten.setdefault(backup, []).extend(files)

    def remaining(self) -> list[Lifetime]:
        """Return the backups that were not deleted, newest first."""
        kept = (backup for backup in self.backups if backup.deleted_at is None)
        return sorted(kept, key=lambda backup: (backup.sealed_at, backup.backup_id), reverse=True)


@dataclass
class _Activity:
    """When Holdfast has created objects, and when somebody has deleted those that are gone."""

    creations: list[datetime] = field(default_factory=list)
    deletions: list[datetime] = field(default_factory=list)

    def last_sound(self, sign_at: datetime) -> datetime | None:
        """An attack may have begun with files that are not inspected. Only a new object shows Holdfast at work."""
        began = start_of_sweep(sign_at, self.deletions)
        return max((moment for moment in self.creations if moment < began), default=None)


def find_tampering(source: Source, selected: Collection[str], known_keys: Sequence[bytes]) -> Tampering | None:
    """Also return None if the versions cannot be read. `known_keys` are those that the installation trusts."""
    if source.history is None:
        return None
    try:
        return _Inspection(source, source.history, known_keys).find(selected)
    except HoldfastError as error:
        if error.code not in ("input_invalid", "storage_access_denied"):
            raise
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
        sign = self._first_sign(clusters)
        if sign is None:
            return None
        activity = self._activity(clusters)
        last_sound = activity.last_sound(sign.at)
        if last_sound is None:
            return None
        continued = [] if sign.is_of_key else [each for each in clusters if each.has_news_since(last_sound)]
        later = {each.cluster_id: self._later_state(each, last_sound, activity) for each in continued}
        return Tampering(sign, last_sound, later)

    def _later_state(self, cluster: _Cluster, since: datetime, activity: _Activity) -> datetime | None:
        """Return when the newest backup and the log after it were last intact, or None if they still are."""
        newest = max(cluster.backups, key=lambda backup: backup.sealed_at, default=None)
        files, harms = list[Rewritten](), list[datetime | None]()
        if newest and newest.sealed_at > since:
            since, files, harms = newest.sealed_at, [*cluster.rewritten.get(newest.backup_id, ())], [newest.deleted_at]
        log = [versions for versions in cluster.log if versions[0].modified > since]
        files += rewritten(self._history.within(cluster.folder), log, has_same_format)
        harms += (versions[-1].modified for versions in log if versions[-1].is_deletion)
        if overwrite := first_overwrite(files):
            harms.append(overwrite.at)
        harmed_at = min(filter(None, harms), default=None)
        return harmed_at and max((moment for moment in activity.creations if moment < harmed_at), default=since)

    def _first_sign(self, clusters: Sequence[_Cluster]) -> Sign | None:
        signs = [sign for cluster in clusters for sign in cluster.signs]
        deleted = first_harmful_deletion([backup for cluster in clusters for backup in cluster.backups])
        if deleted and deleted.deleted_at:
            signs.append(Sign(deleted.deleted_at, f"{deleted.cluster_id}/{deleted.backup_id} was deleted"))
        files = [file for cluster in clusters for group in cluster.rewritten.values() for file in group]
        files += rewritten(self._trail, self._trail.versions(_RECORDS)) if self._trail else ()
        signs += filter(None, [first_overwrite(files)])
        return min([sign for sign in signs if not sign.is_takeover] or signs, default=None)

    def _activity(self, clusters: Sequence[_Cluster]) -> _Activity:
        activity = _Activity()

        def note(history: History, prefix: str) -> None:
            for versions in history.versions(prefix):
                if not versions[0].is_deletion and _is_own_name(versions[0].key):
                    activity.creations.append(versions[0].modified)
                if versions[-1].is_deletion:
                    activity.deletions.append(versions[-1].modified)

        places = [(place, cluster_prefix(each.cluster_id)) for each in clusters for place in self._places(each)]
        places += [(self._trail, _RECORDS)] if self._trail else []
        with ThreadPoolExecutor(_THREADS) as pool:
            list(pool.map(lambda place: note(*place), places))
        return activity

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

    def _inspect(self, cluster: _Cluster) -> None:
        history, cluster_id = self._history.within(cluster.folder), cluster.cluster_id
        self._inspect_backups(cluster)
        self._inspect_log(cluster, history)
        keys = [*history.versions(recovery_files.keys_prefix(cluster_id))]
        cluster.add("", rewritten(history, keys))
        cluster.add("", rewritten(history, history.versions(cluster_file_key(cluster_id)), _is_cluster_file))
        self._inspect_signers(cluster, history, [versions[0] for versions in keys])

    def _inspect_backups(self, cluster: _Cluster) -> None:
        cluster_id, prefix = cluster.cluster_id, backups_prefix(cluster.cluster_id)
        files = [(place, versions) for place in self._places(cluster) for versions in place.versions(prefix)]
        manifests = (versions[0] for _, versions in files if _sealed_file(versions[0].key)[1] == MANIFEST)
        sealed = {_sealed_file(first.key)[0]: first.modified for first in manifests if not first.is_deletion}
        deleted: dict[str, datetime] = {}
        for place, versions in files:
            backup, name = _sealed_file(versions[0].key)
            if backup not in sealed:
                continue
            if versions[-1].is_deletion:
                deleted[backup] = min(versions[-1].modified, deleted.get(backup, versions[-1].modified))
            elif not (name == SIGNATURE and versions[1:] and self._is_signed_again(cluster, backup)):
                # A phase that is retried writes its file again, until the manifest exists.
                original = versions[0] if name == MANIFEST else version_at(versions, sealed[backup]) or versions[0]
                cluster.add(backup, rewritten(place, [versions[versions.index(original) :]]))
        cluster.backups = [Lifetime(cluster_id, backup, at, deleted.get(backup)) for backup, at in sealed.items()]

    def _inspect_log(self, cluster: _Cluster, history: History) -> None:
        """No expiry or clean-up deletes the files that follow the newest backup. A repeated roll-up may differ."""
        listing = history.versions(log_prefix(cluster.cluster_id))
        files = cluster.log = [versions for versions in listing if _is_log_file(versions[0].key)]
        cluster.add("", rewritten(history, files, has_same_format))
        for newest in cluster.remaining()[:1]:
            needed = (versions[-1] for versions in files if versions[0].modified >= newest.sealed_at)
            cluster.signs += (Sign(last.modified, f"{last.key} was deleted") for last in needed if last.is_deletion)

    def _inspect_signers(self, cluster: _Cluster, history: History, key_files: Sequence[Version]) -> None:
        """Unless the operator has passed keys, the first stored one that has signed a backup counts as genuine."""
        passed, cluster_id = self._source.trusted, cluster.cluster_id
        stored = sorted((file.modified, key) for file in key_files for key in _keys_in(history, file))
        for keys in [passed] if passed else [(key,) for _, key in stored]:
            foreign = self._foreign_backups(cluster, (*keys, *self._known_keys))
            if foreign is not None:
                break
        else:
            return
        found = [(each.sealed_at, f"{cluster_id}/{each.backup_id} was signed with another key") for each in foreign]
        if not passed:
            since = min(at for at, key in stored if key in keys)
            added = (at for at, key in stored if at > since and key not in self._known_keys)
            found += ((at, f"{cluster_id} got another signing key") for at in added)
        if found:
            has_owners = any(history.versions(f"{cluster_prefix(cluster_id)}recovery/owner/"))
            is_takeover = has_owners and not (passed or self._trail)
            cluster.signs.append(Sign(*min(found), is_of_key=True, is_takeover=is_takeover))

    def _foreign_backups(self, cluster: _Cluster, keys: tuple[bytes, ...]) -> list[Lifetime] | None:
        """Return the backups that follow the last one that these keys have signed, or None if they signed none."""
        backups = cluster.remaining()
        signed = (index for index, backup in enumerate(backups) if self._is_signed(cluster, backup.backup_id, keys))
        last = next(signed, None)
        return None if last is None else backups[:last]

    def _is_signed_again(self, cluster: _Cluster, backup: str) -> bool:
        """A recovered stack signs the backups again, and may replicate into the same copies."""
        return self._is_signed(cluster, backup, (*self._source.trusted, *self._known_keys))

    def _is_signed(self, cluster: _Cluster, backup: str, keys: tuple[bytes, ...]) -> bool:
        reader = Folder(self._source.snapshots, cluster.folder)
        body = none_on("object_not_found", partial(reader.read, backup_key(cluster.cluster_id, backup, MANIFEST)))
        check = partial(signature_state, reader, Signing(trusted=keys), cluster.cluster_id, backup, body or b"")
        return none_on("manifest_signature_invalid", check) == "valid"


def _sealed_file(key: str) -> tuple[str, str]:
    """Return the backup and the name of a file that a manifest covers, or empty strings. Merges can be repeated."""
    cluster_id, backup, name = (*key.split("/", 2), "", "")[:3]
    is_backup = backup_of_folder(cluster_id, f"{cluster_id}/{backup}/") and not is_merged(backup)
    return (backup, name) if is_backup and (name in _SEALED_FILES or backup_of_bundle_key(key)) else ("", "")


def _is_log_file(key: str) -> bool:
    file = parse_log_key(key, 0)
    return file is not None and file.kind != "mismatch"


def _is_own_name(key: str) -> bool:
    """Return false for a ransom note, or a file that was renamed."""
    return key.endswith(".json") or _is_log_file(key) or bool(_sealed_file(key)[0])


def _is_cluster_file(history: History, _first: Version, version: Version) -> bool:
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
