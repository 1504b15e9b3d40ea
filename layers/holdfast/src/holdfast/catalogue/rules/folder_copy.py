"""Decide what the encrypted copy of a data folder gets and loses, and in which order it is fetched."""

import hashlib
import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import NamedTuple

from holdfast.common.log_keys import is_upload_key, parse_log_key
from holdfast.common.naming import (
    ACCEPTED,
    BUNDLE_DAMAGED,
    DAMAGED,
    FOREIGN,
    MANIFEST,
    parse_backup_id,
    split_backup_key,
)
from holdfast.models.base import is_merged
from holdfast.models.folder_copy import CopiedFile, CopySettings

SETTINGS = "copy.json"
# In this order: a file may depend on those of later folders, which were written before it.
COPIED = ("captures", "snapshots", "secrets", "locks", "credentials", "trusted-keys.pem", "signing-key.pem", SETTINGS)
_BACKUP_ID = re.compile(r"\d{8}T\d{6}Z-[rmp]-[0-9a-f]{6}")
# A daily sample reads everything within this many days, and a small copy sooner.
_SAMPLE_DAYS, _SAMPLE_FILES, _SAMPLE_BYTES = 30, 100, 64 << 20
# The segments that continue a backup may have been captured while it ran.
_LOG_MARGIN = timedelta(hours=1)


class LocalFile(NamedTuple):
    size: int
    modified_ns: int
    changed_ns: int


class KnownFile(NamedTuple):
    """`is_gone` if its object has vanished or changed. `damaged_ns` is the `changed_ns` of a damaged local file."""

    file: CopiedFile
    is_in_base: bool = False
    is_gone: bool = False
    damaged_ns: int = 0
    read_at: float = 0


def is_copied(name: str) -> bool:
    """Return false for the state, and for files that only pass through the folder."""
    parts = name.split("/")
    if parts[0] not in COPIED or not name.isprintable() or any(not part or part[0] == "." for part in parts):
        return False
    return not (is_object(name) and (is_upload_key(name) or parts[-1] == "upload.txt" or parts[2:3] == ["imports"]))


def is_object(name: str) -> bool:
    """Return whether the file is one that only Holdfast changes or removes."""
    return name.startswith(("snapshots/", "secrets/"))


def is_seal(name: str) -> bool:
    """Return whether the file says that others exist, so that it must travel after them."""
    return name.startswith("captures/") or name.endswith(f"/{MANIFEST}") or name.split("/")[2:3] == ["catalog"]


def recipients_hash(settings: CopySettings) -> str:
    return hashlib.sha256("\n".join(sorted(settings.recipients)).encode()).hexdigest()[:8]


def name_of(key: str) -> str:
    """Return the name of the file that an object holds."""
    return key.removeprefix("files/").rsplit(".", 2)[0]


def was_sent_by(key: str, writer: str) -> bool:
    return key.endswith(f"-{writer}.age")


def differing(found: Mapping[str, LocalFile], known: Mapping[str, KnownFile], recipients: str) -> list[str]:
    """Return the files that the copy may lack, except those that are known to be damaged."""

    def differs(local: LocalFile, record: KnownFile | None) -> bool:
        if record is None:
            return True
        if record.damaged_ns:
            return record.damaged_ns != local.changed_ns
        file = record.file
        is_same = (file.size, file.modified_ns) == (local.size, local.modified_ns)
        return record.is_gone or file.recipients != recipients or not is_same

    return without_local_damage((name for name, local in found.items() if differs(local, known.get(name))), known)


def without_local_damage(names: Iterable[str], known: Mapping[str, KnownFile]) -> list[str]:
    """Leave out the damage reports of backups whose files are damaged only in the folder. The copy's are sound."""
    damaged = {backup_of(name) for name, record in known.items() if record.damaged_ns}
    reports = (f"/{DAMAGED}", f"/{BUNDLE_DAMAGED}")
    return [name for name in names if not (name.endswith(reports) and backup_of(name) in damaged)]


def lacked_writes(names: Collection[str], own: Collection[str]) -> tuple[int, bool]:
    """Return how many backups among `names` a folder with the files `own` lacks, and whether it lacks a capture."""
    manifests = {backup_of(name) for name in names if name.endswith(f"/{MANIFEST}") and name not in own}
    backups = sum(not is_merged(backup) for _, backup in filter(None, manifests))
    own_ends = _log_ends(own)
    return backups, any(log not in own_ends or end > own_ends[log] for log, end in _log_ends(names).items())


def added_backups(names: Iterable[str], known: Collection[str]) -> set[tuple[str, str]]:
    """Return the cluster and the id of each backup among `names` that is not among the `known` files."""
    manifests = (name for name in names if name.endswith(f"/{MANIFEST}") and is_object(name) and name not in known)
    return set(filter(None, map(backup_of, manifests)))


def own_backups(names: Collection[str]) -> set[tuple[str, str]]:
    """Return a folder's backups, except those that it has fetched from a successor."""
    foreign = {backup_of(name) for name in names if name.endswith(f"/{FOREIGN}")}
    return added_backups(names, ()) - foreign


def is_taken_along(name: str, backups: Collection[tuple[str, str]]) -> bool:
    """Return whether a file comes with one of a successor's backups.

    Its runs stay behind, and so does its acceptance, which would let the backup become `latest`.
    """
    backup = backup_of(name)
    if backup is None or backup not in backups or name.endswith((f"/{ACCEPTED}", ".accept")):
        return False
    return name.removeprefix("locks/").split("/")[2] in (backup[1], "catalog", "drills")


def _log_ends(names: Iterable[str]) -> dict[str, datetime]:
    """Return how far each timeline reaches. A roll-up is a new file, but reaches no further."""
    ends: dict[str, datetime] = {}
    for name in names:
        if file := parse_log_key(name.removeprefix("snapshots/"), 0):
            folder = name.rpartition("/")[0]
            ends[folder] = max(file.until, ends.get(folder, file.until))
    return ends


def holds_removals(lost: Iterable[str]) -> bool:
    """Return whether the copy must keep even what Holdfast removes, given the files that have vanished from the folder.

    Retention takes the rest of a half-deleted backup for leftovers, and removes it.
    """
    return any(map(is_object, lost))


def daily_sample(known: Collection[KnownFile]) -> list[CopiedFile]:
    """Return the files that have not been read back for the longest time."""
    files_left = max(_SAMPLE_FILES, len(known) // _SAMPLE_DAYS + 1)
    bytes_left = max(_SAMPLE_BYTES, sum(record.file.stored_size for record in known) // _SAMPLE_DAYS)
    sample = []
    for record in sorted(known, key=lambda record: (record.read_at, record.file.stored_sha256)):
        if files_left <= 0 and bytes_left <= 0:
            break
        sample.append(record.file)
        files_left -= 1
        bytes_left -= record.file.stored_size
    return sample


def backups_in(names: Iterable[str]) -> dict[str, set[str]]:
    """Return the ids of each cluster's backups."""
    backups: dict[str, set[str]] = {}
    for name in names:
        if name.startswith("snapshots/") and (parts := split_backup_key(name.removeprefix("snapshots/"))):
            backups.setdefault(parts[0], set()).add(parts[1])
    return backups


def backup_of(name: str) -> tuple[str, str] | None:
    """Return the cluster and the id of the backup or run that a file belongs to."""
    parts = name.removeprefix("locks/").split("/")
    if len(parts) < 4 or parts[2] == "restores" or ".restored." in name:  # a restore's markers outlive its backup
        return None
    found = _BACKUP_ID.search(name)
    return (parts[3] if parts[1] == "_evidence" else parts[1], found[0]) if found else None


def can_wait(name: str, *, older: Mapping[str, Collection[str]], since: Mapping[str, datetime]) -> bool:
    """Return whether a restore of the newest state does without a file.

    `older` has each cluster's backups that it does not need. `since` has the time of the one that it starts from.
    """
    if name.startswith("snapshots/_tools/"):
        return True
    if log := parse_log_key(name.removeprefix("snapshots/").removesuffix(".sig"), 0):
        start = since.get(name.split("/")[1])
        return start is not None and log.until < start - _LOG_MARGIN
    cluster_id, backup = backup_of(name) or ("", "")
    return backup in older.get(cluster_id, ())


def precedes_newest(names: Collection[str], incomplete: Iterable[str] = ()) -> Callable[[str], bool]:
    """Return a test for the files that are older than their cluster's newest backup among `names`.

    A backup does not count if one of its files is `incomplete`, or if it is a merged point, which has no keys.
    """
    unfit = set(map(backup_of, incomplete))
    sealed = {backup_of(name) for name in names if name.endswith(f"/{MANIFEST}")}
    newest = dict(sorted(backup for backup in sealed - unfit if backup and not is_merged(backup[1])))
    older: dict[str, set[str]] = {}
    for cluster_id, backup in filter(None, map(backup_of, names)):
        if backup < newest.get(cluster_id, ""):
            older.setdefault(cluster_id, set()).add(backup)
    since = {cluster_id: parse_backup_id(backup)[0] for cluster_id, backup in newest.items()}
    return partial(can_wait, older=older, since=since)


def newest_first(files: Iterable[CopiedFile], batch_size: int) -> Iterable[Sequence[CopiedFile]]:
    """Yield the files in batches. A backup is never split, so that an interruption leaves most of them whole."""
    groups: dict[object, list[CopiedFile]] = {}
    for file in sorted(files, key=lambda file: -file.modified_ns):
        groups.setdefault(backup_of(file.name) or file.name, []).append(file)
    batch: list[CopiedFile] = []
    for group in groups.values():
        batch += group
        if len(batch) >= batch_size:
            yield batch
            batch = []
    if batch:
        yield batch
