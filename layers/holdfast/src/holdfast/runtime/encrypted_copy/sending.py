"""One round of the copy: bring it up to date with the folder.

1. Check that this folder is the copy's writer, and take over the copy's index if it is newer than the ledger.
2. Send the new files, each cluster's newest backup before older ones, and the seals last. Scan again for the files that
   those seals may depend on.
3. Store the index. Only now does a recovery see the new files, and no longer those that Holdfast has removed.
4. Delete the objects that the index no longer names.
5. Once a day, list the objects, and read a sample back. What has vanished, changed or cannot be read is sent again.

So a round can be killed at any moment, and no trouble in the last two steps keeps a new file out. If the destination is
full, what Holdfast has removed goes first, except each cluster's newest complete backup and the log that follows it. If
nothing has changed, a round makes two requests.
"""

import fcntl
import os
import shlex
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from itertools import compress
from typing import TYPE_CHECKING

from holdfast.adapters.signing.file import FileSigningKey
from holdfast.adapters.signing.public_keys import pem
from holdfast.adapters.storage.folder_changes import changes_size
from holdfast.adapters.storage.folder_files import FolderFiles
from holdfast.catalogue.rules import folder_copy as rules
from holdfast.catalogue.rules.folder_copy import KnownFile, LocalFile
from holdfast.common.naming import MANIFEST
from holdfast.errors import DamagedError, HoldfastError, PermanentError, TransientError
from holdfast.models.folder_copy import CopiedFile, CopyFault, CopySettings, IndexHead
from holdfast.runtime.encrypted_copy import index
from holdfast.runtime.encrypted_copy.damage import report_damaged_files
from holdfast.runtime.encrypted_copy.destinations import OF_ONE_OBJECT, OWNERS, Destination, open_destination
from holdfast.runtime.encrypted_copy.file_sender import FileSender, UnreadableError
from holdfast.runtime.encrypted_copy.ledger import Ledger
from holdfast.runtime.encrypted_copy.local_files import Changes, scan, start_recording
from holdfast.runtime.encrypted_copy.owners import Ownership
from holdfast.runtime.encrypted_copy.recovered import foreign_files, note_adopted
from holdfast.runtime.encrypted_copy.settings import UNFINISHED, has_settings, read_keys, read_settings
from holdfast.runtime.encrypted_copy.streams import hash_of
from holdfast.runtime.workstation.data_files import SIGNING_KEY
from holdfast.runtime.workstation.folder_checks import STATE, read_signing_key

if TYPE_CHECKING:
    from holdfast.runtime.data_folder.folder import DataFolder

THREADS = 4
_CHECK_INTERVAL = timedelta(days=1)
# A head with more changes than this gets a new base.
_MAX_CHANGES = 500
# The ledger is saved this often, so a kill loses little.
_SAVE_INTERVAL_S = 2
# After so many failed deletions, the fault is hardly that of the objects.
_MAX_UNDELETED = 8


@dataclass(frozen=True)
class Request:
    """What a user may ask of a round. `on_progress` gets the bytes that are sent, and those to send."""

    verifies_all: bool = False
    trusts_folder: bool = False
    is_setup: bool = False
    on_progress: Callable[[int, int], None] = lambda _done, _total: None


@dataclass
class Result:
    """`resent` counts the objects that had vanished or changed."""

    sent: int = 0
    sent_bytes: int = 0
    resent: int = 0
    deleted: int = 0
    took_over_from: str = ""


@contextmanager
def copy_lock(folder: "DataFolder", *, wait: bool = True) -> Iterator[bool]:
    """Let one process at a time work on the copy. Yields whether this one may."""
    try:
        descriptor = os.open(folder.root / STATE / "copy.lock", os.O_WRONLY | os.O_CREAT, 0o600)
    except OSError as error:
        raise PermanentError("file_failed", f"cannot use {error.filename}: {error.strerror}") from error
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
        except BlockingIOError:
            yield False
        else:
            yield True
    finally:
        os.close(descriptor)


def run_round(folder: "DataFolder", request: Request | None = None) -> Result:
    """Call this inside `copy_lock`. An error is raised, and kept for `status`."""
    if not has_settings(folder.root):  # it was turned off while this process waited for the lock
        return Result()
    ledger = Ledger(folder.database, folder.services.clock())
    copied_before = ledger.state.copied_at
    try:
        return _Round(folder, read_settings(folder.root), ledger, request or Request()).run()
    except HoldfastError as error:
        earlier = ledger.state.fault
        fault = CopyFault(
            since=earlier.since if earlier else folder.services.clock(),
            code=error.code,
            message=error.message,
            hint=error.hint,
            is_transient=isinstance(error, TransientError),
            is_of_upkeep=ledger.state.copied_at != copied_before,
        )
        ledger.save(fault=fault)
        raise
    finally:
        folder.known_changes = changes_size(folder.root)


class _Round:
    def __init__(self, folder: "DataFolder", settings: CopySettings, ledger: Ledger, request: Request) -> None:
        self._folder, self._root, self._settings = folder, folder.root, settings
        self._ledger, self._request, self._result = ledger, request, Result()
        self._now = folder.services.clock()
        self._destination = open_destination(settings.address, partial(read_keys, folder.root))
        with FolderFiles(folder.root).errors(SIGNING_KEY):
            private = read_signing_key(folder.root)  # not the one in memory: the file is what gets copied
        self._key = FileSigningKey(SIGNING_KEY, private)
        self._sender = FileSender(
            folder.root,
            settings,
            self._destination,
            private,
            ledger.state.writer,
            self._count,
            trusts_folder=request.trusts_folder,
        )
        self._ownership = Ownership(folder, settings, self._destination, ledger, is_setup=request.is_setup)
        self._done_bytes = self._total_bytes = 0
        self._unreadable: dict[str, UnreadableError] = {}
        self._newly_damaged: list[str] = []
        self._needs_base = False
        self._stored_index: dict[str, int] = {}
        self._upkeep_errors: list[HoldfastError] = []

    def run(self) -> Result:
        self._require_signing_key()
        start_recording(self._root)
        generation = self._require_ownership()
        self._stored_index = self._destination.sizes(index.INDEX)
        self._adopt_newer_index(self._stored_index, generation)
        note_adopted(self._folder)
        head = self._ledger.state.head
        if head is None or not index.keys_of(head) <= self._stored_index.keys():
            self._needs_base = True
            with self._upkeep():
                self._check_listing()
        # A new index should name nothing that is gone.
        self._catch_up(repairs=self._needs_base)
        with self._upkeep():
            self._check_and_repair()
        with self._upkeep():
            report_damaged_files(self._folder.services, self._newly_damaged)
        if self._request.trusts_folder:
            (self._root / UNFINISHED).unlink(missing_ok=True)

        for error in self._unreadable.values():
            raise PermanentError(
                "file_failed", f"cannot read {error}", hint="Check the file's permissions and its disk."
            )
        if self._upkeep_errors:
            self._ledger.save(copied_at=self._now)
            raise self._upkeep_errors[0]
        self._ledger.save(copied_at=self._now, fault=None)
        return self._result

    @contextmanager
    def _upkeep(self) -> Iterator[None]:
        """Put an error off until the end of the round."""
        try:
            yield
        except HoldfastError as error:
            if error.code == "folder_copy_taken":
                raise
            self._upkeep_errors.append(error)

    def _catch_up(self, doubted: Collection[str] = (), *, repairs: bool) -> None:
        changes = Changes(self._root)
        found = self._send_changes({*doubted, *changes.touched}, changes, repairs=repairs)
        dropped, held = self._removals(found, changes)
        if dropped:
            self._ledger.save(dropped=dropped)
        self._publish()
        changes.forget(kept_removals=held)

    def _check_and_repair(self) -> None:
        state = self._ledger.state
        is_due = state.checked_at is not None and abs(self._now - state.checked_at) >= _CHECK_INTERVAL
        sample = self._check() if is_due or self._request.verifies_all else []
        if state.checked_at is None:
            self._ledger.save(checked_at=self._now)
        gone = (name for name, record in self._ledger.files.items() if record.is_gone and not record.damaged_ns)
        if sample or self._needs_base or any((self._root / name).exists() for name in gone):
            self._catch_up(sample, repairs=True)

    def _require_signing_key(self) -> None:
        if index.fingerprint(self._key.public_key()) != self._settings.signing_key:
            text = f"{self._root / SIGNING_KEY} is not the key that the recovery key names"
            hint = "Put the old key back, or create a new recovery key: holdfast copy --recovery-key NEW-FILE"
            raise PermanentError("signing_key_unusable", text, hint=hint)

    def _require_ownership(self) -> int:
        claims, address = self._destination.sizes(OWNERS), self._settings.address
        if not (claims or address.is_bucket or self._request.is_setup):
            # It may be the mount point of a disk, and filling it would look like a copy.
            hint = f"Mount its disk. If it was emptied, fill it again: holdfast copy {shlex.quote(address.location)}"
            raise PermanentError("bucket_not_found", f"{address.location} has no copy any more", hint=hint)
        generation = self._ownership.require(claims)
        self._result.took_over_from = self._ownership.took_over_from
        return max(generation, self._ledger.state.generation)

    def _adopt_newer_index(self, sizes: Mapping[str, int], generation: int) -> None:
        """That is the case if the ledger is new, or if another folder has written the copy since."""
        state = self._ledger.state
        own = state.generation, state.serial
        newer = {key: size for key, size in sizes.items() if (index.position_of(key) or own) > own}
        head = index.newest_head(self._destination, newer, trusted_fingerprints(self._folder).__contains__)
        if head is None:
            return
        if head.generation > generation and not self._ownership.is_asked:  # its claim is gone
            raise self._ownership.refusal()
        try:
            files = index.read_files(self._destination, head, sizes)
        except DamagedError:
            files = {}  # everything is sent again
        foreign = foreign_files(self._folder, files, self._ledger.files) if head.generation < generation else ()
        self._ledger.save(
            (KnownFile(file) for file in files.values()),
            dropped=self._ledger.files.keys() - files.keys(),
            generation=head.generation,
            serial=max(head.serial, state.serial),
            head=None,
        )
        self._ledger.save(dropped=foreign)

    def _check(self) -> list[str]:
        """Mark the objects that have vanished or changed. Return the names of those that were read back."""
        head, stored = self._ledger.state.head, self._destination.sizes(index.INDEX)
        self._needs_base = not (head and index.is_intact(self._destination, head, stored, self._settings.signing_key))
        self._check_listing()
        sample = self._read_back()
        self._ledger.save(checked_at=self._now)
        return sample

    def _check_listing(self) -> None:
        sizes, known = self._destination.sizes("files/"), self._ledger.files.values()
        self._mark_gone([record for record in known if sizes.get(record.file.key) != record.file.stored_size])
        # An object that this ledger does not know may be the only one of its file, unless a killed round has left it.
        unknown = sizes.keys() - {record.file.key for record in known} - set(self._ledger.unused())
        self._remove([key for key in unknown if rules.was_sent_by(key, self._ledger.state.writer)])
        with self._upkeep():
            self._destination.remove_unfinished()

    def _read_back(self) -> list[str]:
        known = [record for record in self._ledger.files.values() if not record.is_gone]
        sample = [record.file for record in known] if self._request.verifies_all else rules.daily_sample(known)
        with self._threads() as pool:
            verdicts = list(pool.map(partial(_is_sound, self._destination), sample))
        records = [self._ledger.files[file.name]._replace(read_at=self._now.timestamp()) for file in sample]
        self._ledger.save(records)
        self._mark_gone([record for record, is_sound in zip(records, verdicts, strict=True) if not is_sound])
        return [file.name for file in sample]

    def _mark_gone(self, records: Collection[KnownFile]) -> None:
        if news := [record._replace(is_gone=True) for record in records if not record.is_gone]:
            self._require_ownership()  # a disk that was unmounted meanwhile has lost nothing
            self._ledger.save(news)

    def _send_changes(self, doubted: Collection[str], changes: Changes, *, repairs: bool) -> dict[str, LocalFile]:
        """Return the files that the folder had. Those in `doubted` are compared even if they look unchanged."""
        known, found = self._ledger.files, scan(self._root)
        names = {*self._differing(found, repairs=repairs), *rules.without_local_damage(found.keys() & doubted, known)}
        if self._request.trusts_folder:
            names |= {name for name in found if name in known and known[name].damaged_ns}
        self._total_bytes += sum(found[name].size for name in names if name not in known or name not in doubted)
        unsent = names - known.keys()
        older = set(filter(rules.precedes_newest(found), unsent)) if unsent else set()
        self._send_with_room(names - older, found, changes)
        if older:
            if any(name.endswith(f"/{MANIFEST}") for name in unsent - older):
                is_first = self._needs_base
                self._publish()  # the older backups may take hours, or not fit
                self._needs_base = is_first
            self._send_with_room(older, found, changes)
        return found

    def _differing(self, found: Mapping[str, LocalFile], *, repairs: bool) -> list[str]:
        known = self._ledger.files
        names = rules.differing(found, known, rules.recipients_hash(self._settings))
        return [name for name in names if repairs or not (name in known and known[name].is_gone)]

    def _send_with_room(self, names: Collection[str], found: Mapping[str, LocalFile], changes: Changes) -> None:
        while True:
            try:
                return self._send_in_order(names, found)
            except PermanentError as error:
                if error.code != "storage_full" or not self._make_room(found, changes):
                    raise

    def _send_in_order(self, names: Collection[str], found: Mapping[str, LocalFile]) -> None:
        sent_before = self._result.sent
        self._send([name for name in names if not rules.is_seal(name)], found)
        incomplete = set(filter(None, map(rules.backup_of, self._unreadable)))
        self._send([name for name in names if rules.is_seal(name) and rules.backup_of(name) not in incomplete], found)
        if self._result.sent > sent_before:
            scanned = scan(self._root).items()
            later = {name: local for name, local in scanned if local != found.get(name) and not rules.is_seal(name)}
            self._send(self._differing(later, repairs=False), later)

    def _make_room(self, found: Mapping[str, LocalFile], changes: Changes) -> bool:
        """Drop what Holdfast has removed, except the newest complete backups. Return whether that freed anything."""
        known, deleted_before = self._ledger.files, self._result.deleted
        removed, _ = self._removals(found, changes)
        leaving = set(map(rules.backup_of, removed))  # the record of a removal is no part of that backup
        incomplete = [name for name in found.keys() - known.keys() if rules.backup_of(name) not in leaving]
        incomplete += [name for name, record in known.items() if record.is_gone]
        if dropped := set(filter(rules.precedes_newest(known, incomplete), removed)):
            self._ledger.save(dropped=dropped)
        unfinished = 0
        with self._upkeep():
            unfinished = self._destination.remove_unfinished()
        if self._ledger.unused():
            self._publish()
        return bool(unfinished) or self._result.deleted > deleted_before

    def _send(self, names: Collection[str], found: Mapping[str, LocalFile]) -> None:
        state, known = self._ledger.state, self._ledger.files
        version = f"{state.serial + 1}-{state.writer}"
        records: list[KnownFile] = []
        saved_at = time.monotonic()
        try:
            with self._threads() as pool:
                largest_first = sorted(names, key=lambda name: -found[name].size)
                jobs = {pool.submit(self._sender.send, name, known.get(name), version): name for name in largest_first}
                for job in as_completed(jobs):
                    name = jobs.pop(job)
                    try:
                        record = job.result()
                    except UnreadableError as error:
                        self._unreadable[name] = error
                        continue
                    if record and record != known.get(name):
                        self._note_sent(record.file, known.get(name))
                        records.append(record)
                        if record.damaged_ns:
                            self._newly_damaged.append(name)
                    if records and time.monotonic() - saved_at > _SAVE_INTERVAL_S:
                        self._ledger.save(records)
                        records, saved_at = [], time.monotonic()
        finally:
            if records:
                self._ledger.save(records)

    def _note_sent(self, file: CopiedFile, earlier: KnownFile | None) -> None:
        if earlier is None or earlier.file.stored_sha256 != file.stored_sha256:
            self._result.sent += 1
            self._result.sent_bytes += file.size
            self._result.resent += bool(earlier and earlier.is_gone)

    def _count(self, size: int) -> None:
        self._done_bytes += size
        self._request.on_progress(self._done_bytes, max(self._done_bytes, self._total_bytes))

    def _removals(self, found: Collection[str], changes: Changes) -> tuple[set[str], set[str]]:
        """Return the files to drop from the copy, and the removals that have to wait."""
        known = self._ledger.files
        absent = {name for name in known if name not in found and not (self._root / name).exists()}
        lost = absent - Changes(self._root).removed if absent else set()
        removed = absent & changes.removed
        if self._request.trusts_folder:
            return removed | lost, set()
        return (set(), removed) if rules.holds_removals(lost) else (removed, set())

    def _publish(self) -> None:
        """Store the index if it has changed, and delete what it no longer names."""
        if self._ledger.state.unlisted_since or self._needs_base:
            generation = self._require_ownership()
            try:
                self._store_index(generation)
            except PermanentError as error:
                if error.code != "storage_full" or not self._delete_dropped():
                    raise
                self._store_index(generation)
            self._needs_base = False
        self._delete_unused()

    def _store_index(self, generation: int) -> None:
        ledger, serial = self._ledger, self._ledger.state.serial + 1
        # First, so that no later upload reuses the versions that this head names.
        ledger.save(generation=generation, serial=serial, unlisted_since=ledger.state.unlisted_since or self._now)
        head, dropped = ledger.state.head, ledger.state.dropped
        changed = [record for record in ledger.files.values() if not record.is_in_base]
        common = {
            "generation": generation,
            "serial": serial,
            "at": self._now,
            "public_key": pem(self._key.public_key()),
        }
        if head and not self._needs_base and len(changed) + len(dropped) <= _MAX_CHANGES:
            head = head.model_copy(update=common)
            changes = {"changed": tuple(record.file for record in changed), "dropped": dropped}
            index.write_head(self._destination, head.model_copy(update=changes), self._key)
            ledger.save(head=head, unlisted_since=None)
            return
        base = index.index_name(generation, serial, "base")
        sha256 = index.write_base(self._destination, base, (record.file for record in ledger.files.values()))
        head = IndexHead.model_validate(common | {"base": base, "base_sha256": sha256})
        index.write_head(self._destination, head, self._key)
        ledger.save_base(head)

    def _delete_unused(self) -> None:
        """Delete the old index first, so that no head names an object that is gone."""
        if head := self._ledger.state.head:
            current = index.keys_of(head)
            self._remove(sorted(self._stored_index.keys() - current, reverse=True))
            self._stored_index = dict.fromkeys(current, 0)
        self._delete_objects(self._ledger.unused())

    def _delete_dropped(self) -> bool:
        """Make room for the index itself. The stored one then names removed files that are gone, but lacks no other."""
        dropped = set(self._ledger.state.dropped) - self._ledger.files.keys()
        return self._delete_objects([key for key in self._ledger.unused() if rules.name_of(key) in dropped])

    def _delete_objects(self, unused: Collection[str]) -> bool:
        manifests = {key for key in unused if f"/{MANIFEST}." in key}
        deleted = (*self._remove(manifests), *self._remove([key for key in unused if key not in manifests]))
        if deleted:
            self._ledger.forget_unused(deleted)
        self._result.deleted += len(deleted)
        return bool(deleted)

    def _remove(self, keys: Collection[str]) -> list[str]:
        """Return the keys that are gone. One that cannot be deleted is an error of the upkeep, and stops no other."""

        def remove(key: str) -> bool:
            if len(self._upkeep_errors) < _MAX_UNDELETED:
                with self._upkeep():
                    self._destination.remove([key])
                    return True
            return False

        with self._threads() as pool:
            return list(compress(keys, pool.map(remove, keys)))

    @contextmanager
    def _threads(self) -> Iterator[ThreadPoolExecutor]:
        """After an error or Ctrl-C, stop the other threads within their files."""
        self._sender.stopping.clear()
        with ThreadPoolExecutor(THREADS) as pool:
            try:
                yield pool
            except BaseException:
                self._sender.stopping.set()
                pool.shutdown(cancel_futures=True)
                raise


def trusted_fingerprints(folder: "DataFolder") -> set[str]:
    own = FileSigningKey(SIGNING_KEY, read_signing_key(folder.root)).public_key()
    return {index.fingerprint(key) for key in (own, *folder.services.trusted_keys_file.read())}


def _is_sound(destination: Destination, file: CopiedFile) -> bool:
    try:
        return hash_of(destination.chunks(file.key, file.stored_size)).sha256.hexdigest() == file.stored_sha256
    except PermanentError as error:
        if error.code not in OF_ONE_OBJECT:
            raise
        return False
