"""The way back: fills a data folder from its copy. It only reads the copy, and can be interrupted and repeated."""

import fcntl
import os
import threading
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from pathlib import Path

from holdfast.adapters.signing.file import FileSigningKey
from holdfast.adapters.signing.public_keys import read_trusted
from holdfast.adapters.signing.trusted_file import TrustedKeysFile
from holdfast.adapters.storage.folder_files import FolderFiles
from holdfast.catalogue.rules import folder_copy as rules
from holdfast.errors import DamagedError, HoldfastError, InvalidInputError, PermanentError, RefusedError, none_on
from holdfast.models.folder_copy import CopiedFile, CopyAddress, IndexHead
from holdfast.runtime.encrypted_copy import index
from holdfast.runtime.encrypted_copy.destinations import OF_ONE_OBJECT, Destination
from holdfast.runtime.encrypted_copy.health import recover_command
from holdfast.runtime.encrypted_copy.last_sound import earlier_states
from holdfast.runtime.encrypted_copy.local_files import scan
from holdfast.runtime.encrypted_copy.recovery_key import RecoveryKey, signing_key_line
from holdfast.runtime.encrypted_copy.settings import UNFINISHED
from holdfast.runtime.encrypted_copy.streams import decrypt
from holdfast.runtime.workstation import folder_checks
from holdfast.runtime.workstation.data_files import SIGNING_KEY, DataFiles, create_folder

_THREADS = 4
_BATCH_FILES = 200
# The copy's writer may replace the index while it is being read.
_INDEX_ATTEMPTS = 3
_OF_ONE_FILE = (*OF_ONE_OBJECT, "recovery_key_invalid")


@dataclass
class OpenCopy:
    """A copy whose index a trusted key has signed. `passed_over` if a newer index is damaged or not trusted.

    With `lacks_base`, the full list is lost, and `files` has only those that the head names.
    """

    address: CopyAddress
    destination: Destination
    key: RecoveryKey
    head: IndexHead
    files: dict[str, CopiedFile]
    passed_over: bool
    lacks_base: bool = False
    stopping: threading.Event = field(default_factory=threading.Event)

    def decrypt(self, file: CopiedFile, write: Callable[[bytes], object], on_bytes: Callable[[int], None]) -> None:
        def chunks() -> Iterator[bytes]:
            for chunk in self.destination.chunks(file.key, file.stored_size):
                if self.stopping.is_set():
                    raise InterruptedError
                on_bytes(len(chunk))
                yield chunk

        decrypt(chunks(), write, self.key.identities, file.stored_sha256)

    def read(self, name: str) -> bytes:
        pieces: list[bytes] = []
        self.decrypt(self.files[name], pieces.append, lambda _: None)
        return b"".join(pieces)


def open_copy(address: CopyAddress, destination: Destination, key: RecoveryKey) -> OpenCopy:
    """Raises `recovery_key_invalid`, `folder_copy_damaged`, and `bucket_not_found` if there is no copy."""
    sizes = destination.sizes(index.INDEX)
    for _ in range(_INDEX_ATTEMPTS - 1):
        copy = none_on("folder_copy_damaged", partial(_open, address, destination, key, sizes))
        if copy and not copy.lacks_base:
            return copy
        earlier, sizes = sizes, destination.sizes(index.INDEX)
        if sizes == earlier:
            break
    return _open(address, destination, key, sizes)


def _open(address: CopyAddress, destination: Destination, key: RecoveryKey, sizes: Mapping[str, int]) -> OpenCopy:
    positions, signers = list(filter(None, map(index.position_of, sizes))), []
    if not positions:
        hint = "Check the address, with the folder in the bucket. If this is a disk, check that it is mounted."
        raise PermanentError("bucket_not_found", f"{address.location} has no complete encrypted copy", hint=hint)
    for head in index.read_heads(destination, sizes, key.signing_keys.__contains__):
        if isinstance(head, IndexHead):
            passed_over = max(positions) > (head.generation, head.serial)
            try:
                listed, lacks_base = index.read_files(destination, head, sizes), False
            except DamagedError:
                if not head.changed:
                    raise
                listed, lacks_base = {file.name: file for file in head.changed}, True
            files = {name: file for name, file in listed.items() if rules.is_copied(name)}
            return OpenCopy(address, destination, key, head, files, passed_over, lacks_base)
        signers.append(head)
    if not (signer := next(filter(None, signers), "")):
        raise DamagedError("folder_copy_damaged", f"the index of {address.location} is damaged", hint=index.REPAIR_HINT)
    if key.signing_keys:
        text = f"this is not the recovery key of {address.location}, or someone else has written that copy"
        raise InvalidInputError("recovery_key_invalid", text, hint="Pass the key that `holdfast copy` wrote for it.")
    text = "the key does not say which folder must have signed the copy"
    hint = (
        "Pass the folder's public signing key with --trust-key. Or add the line that `holdfast copy` printed to the "
        f"key's file. Only if you know that this is the same one, it is `{signing_key_line(signer)}`."
    )
    raise InvalidInputError("recovery_key_invalid", text, hint=hint)


def check_key(copy: OpenCopy) -> None:
    """Raise `recovery_key_invalid` unless the key opens the copy. A damaged file says nothing about that."""
    for file in sorted(copy.files.values(), key=lambda file: (file.name != rules.SETTINGS, file.size))[:10]:
        try:
            copy.read(file.name)
        except InvalidInputError as error:
            text = f"the copy in {copy.address.location} was encrypted for another key"
            raise InvalidInputError(error.code, text, hint="Pass the newest key that `holdfast copy` wrote.") from None
        except PermanentError as error:
            if error.code not in _OF_ONE_FILE:
                raise
        else:
            return


def is_unused(root: Path) -> bool:
    """Return whether a folder has nothing to lose. A command that failed may have left a signing key there."""
    return folder_checks.is_missing(root) or scan(root).keys() == {SIGNING_KEY}


def public_key_of(root: Path) -> bytes | None:
    """Return None if the folder's signing key is missing or damaged."""
    if not (root / SIGNING_KEY).exists():
        return None
    private = none_on("signing_key_unusable", lambda: folder_checks.read_signing_key(root))
    return FileSigningKey(SIGNING_KEY, private).public_key() if private else None


def check_folder(root: Path, copy: OpenCopy) -> None:
    """Accept an unused folder, and one that has a signing key of this copy, or has lost only that key."""
    if is_unused(root):
        return
    if public_key := public_key_of(root):
        trusted = TrustedKeysFile(root, lambda _path, _content: None).read()
        is_same = any(index.fingerprint(key) in copy.key.signing_keys for key in (public_key, *trusted))
    else:
        is_same = any((root / name).is_file() for name in copy.files if name != SIGNING_KEY)
    if not is_same:
        hint = "Choose a new or empty folder with --data or HOLDFAST_DATA."
        raise RefusedError("directory_not_empty", f"{root} is not the folder of this copy, and is not empty", hint=hint)


def needed(root: Path, copy: OpenCopy, damaged: Collection[str]) -> list[CopiedFile]:
    """Return the files that the folder lacks, or has in an older or damaged version."""

    def is_needed(file: CopiedFile) -> bool:
        try:
            is_older = (root / file.name).stat().st_mtime_ns < file.modified_ns
        except FileNotFoundError:
            return True
        # Two folders give their scheduled backups the same ids, and the files of the two must not be mixed.
        return file.name in damaged or (is_older and rules.backup_of(file.name) is None)

    with FolderFiles(root).errors(""):
        return list(filter(is_needed, copy.files.values()))


class Fetcher:
    """`failures` has the error for each file that is damaged or missing in the copy."""

    def __init__(self, root: Path, copy: OpenCopy, as_of: datetime | None = None) -> None:
        self.copy, self._files, self._as_of = copy, FolderFiles(root), as_of
        self.failures: dict[str, HoldfastError] = {}
        self.fetched: list[CopiedFile] = []
        self.rescued: list[CopiedFile] = []  # from an earlier version
        try:
            create_folder(root)
            folder_checks.make_private(root)
        except OSError as error:
            raise folder_checks.unusable_folder(root, error) from error

    def fetch(self, files: Iterable[CopiedFile], on_progress: Callable[[int, int], None]) -> None:
        """The signing key comes first, because it makes the folder a data folder."""

        wanted = {file.name: file for file in files}
        done, total = 0, sum(file.stored_size for file in wanted.values())

        def count(size: int) -> None:
            nonlocal done
            done += size
            on_progress(done, total)

        with self._in_use():
            if key := wanted.pop(SIGNING_KEY, None):
                self._fetch_all([key], count)
            if wanted and (self._files.root / SIGNING_KEY).exists():
                with self._files.errors(UNFINISHED):
                    (self._files.root / UNFINISHED).write_text(recover_command(self.copy.address, as_of=self._as_of))
            for batch in rules.newest_first(wanted.values(), _BATCH_FILES):
                self._fetch_all([file for file in batch if not rules.is_seal(file.name)], count)
                self._fetch_all([file for file in batch if rules.is_seal(file.name)], count)

    @contextmanager
    def _in_use(self) -> Iterator[None]:
        """Share the folder as a command does. One that finds itself alone removes the files that are being written."""
        with self._files.errors(""):
            descriptor = os.open(self._files.root, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_SH)
            yield
        finally:
            os.close(descriptor)

    def replace_lost_signing_key(self) -> None:
        """Without a signing key, the folder would not open. The public key in the index still verifies the backups."""
        files = DataFiles(self._files.root)
        with self._files.errors(SIGNING_KEY):
            if files.read(SIGNING_KEY) is None:
                trusted = TrustedKeysFile(files.root, lambda path, content: files.write(path.name, content))
                trusted.add(read_trusted(self.copy.head.public_key))
                folder_checks.ensure_signing_key(files, lambda _: None)

    def follow_writer(self) -> bool:
        """If a file is missing because the copy has changed meanwhile, read the new index, and return true."""
        copy = self.copy
        if not any(error.code == "object_not_found" for error in self.failures.values()):
            return False
        self.copy = open_copy(copy.address, copy.destination, copy.key)
        if self.copy.head == copy.head:
            return False
        self.failures.clear()
        return True

    def _fetch_all(self, files: Sequence[CopiedFile], on_bytes: Callable[[int], None]) -> None:
        with ThreadPoolExecutor(_THREADS) as pool:
            try:
                list(pool.map(partial(self._fetch, on_bytes), sorted(files, key=lambda file: -file.size)))
            except BaseException:
                self.copy.stopping.set()
                pool.shutdown(cancel_futures=True)
                raise

    def _fetch(self, on_bytes: Callable[[int], None], file: CopiedFile) -> None:
        """The signed index has each object's hash, so an earlier version that matches it is as good as the current."""
        error = self._store(self.copy, file, on_bytes)
        for earlier in earlier_states(self.copy.destination, file) if error else ():
            if self._store(replace(self.copy, destination=earlier), file, lambda _: None) is None:
                error = None
                self.rescued.append(file)
                break
        if error:
            self.failures[file.name] = error
        else:
            self.fetched.append(file)

    def _store(self, copy: OpenCopy, file: CopiedFile, on_bytes: Callable[[int], None]) -> HoldfastError | None:
        """Return an error that concerns only this file."""
        try:
            with self._files.errors(file.name), self._files.stage() as staged:
                copy.decrypt(file, staged.file.write, on_bytes)
                staged.file.flush()
                os.utime(staged.file.fileno(), ns=(file.modified_ns, file.modified_ns))
                staged.sync()
                with self._files.locked():
                    self._files.commit(staged, file.name)
        except PermanentError as error:
            if error.code not in _OF_ONE_FILE:
                raise
            return error
        return None
