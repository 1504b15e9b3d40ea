"""`holdfast recover --recovery-key`: bring a data folder back from its encrypted copy."""

from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from holdfast.adapters.sqlite import Database
from holdfast.adapters.storage.folder import FolderBucket
from holdfast.adapters.storage.versions import History
from holdfast.catalogue.evidence import mark_foreign
from holdfast.catalogue.rules.folder_copy import added_backups, is_taken_along, own_backups
from holdfast.catalogue.rules.ownership import parse_claims
from holdfast.cli.admin.copy import progress_bar, warn_of_same_disk
from holdfast.cli.admin.copy_address import missing_keys, parse_address
from holdfast.cli.admin.recover_earlier import AsOf
from holdfast.cli.admin.recover_steps import restore_lines
from holdfast.cli.context import Session
from holdfast.cli.output.render import print_note, print_result
from holdfast.cli.overview.status import folder_lines
from holdfast.common.text.figures import human_bytes, minute, moment, plural
from holdfast.common.text.name_lists import summarize
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError, RefusedError, none_on
from holdfast.models.folder_copy import CopiedFile, CopyAddress, CopySettings
from holdfast.models.plan import Finding, refuse
from holdfast.runtime.encrypted_copy import fetching, settings
from holdfast.runtime.encrypted_copy.destinations import OWNERS, BucketFolder, Destination, open_destination
from holdfast.runtime.encrypted_copy.fetching import Fetcher, OpenCopy
from holdfast.runtime.encrypted_copy.health import recover_command
from holdfast.runtime.encrypted_copy.index import INDEX, REPAIR_HINT, fingerprint
from holdfast.runtime.encrypted_copy.last_sound import SoundState, find_last_sound, was_rolled_back
from holdfast.runtime.encrypted_copy.ledger import stored_files, stored_state
from holdfast.runtime.encrypted_copy.local_files import scan, start_recording
from holdfast.runtime.encrypted_copy.newest_state import files_that_can_wait
from holdfast.runtime.encrypted_copy.recovered import has_own_history, note_recovered, note_taken_back
from holdfast.runtime.encrypted_copy.recovery_key import read_recovery_keys
from holdfast.runtime.workstation.data_files import SIGNING_KEY
from holdfast.runtime.workstation.folder_checks import STATE

if TYPE_CHECKING:
    from holdfast.adapters.aws import AwsSession
    from holdfast.models.storage import StoreKeys

# How often to start again from a newer index, if the copy's writer is still at work.
_ATTEMPTS = 5
_SHOWN_FAILURES = 10
_MAY_BE_TAMPERING = ("bucket_not_found", "folder_copy_damaged", "recovery_key_invalid")
# Older files of less than this are not worth a note.
_LONG_WAIT_BYTES = 256 << 20


@dataclass(frozen=True)
class CopyRequest:
    """`store` has the endpoint, the region and the profile. `trusted` has public keys in DER."""

    location: str
    store: tuple[str | None, str | None, str | None]
    key_files: Sequence[Path]
    trusted: Sequence[bytes]
    newest: int | None
    as_of: AsOf
    dry_run: bool


def recover_copy(
    session: Session, request: CopyRequest, command_as_of: Callable[[datetime], str]
) -> tuple[Finding, ...]:
    """Fill the folder, and print the result."""
    key = read_recovery_keys(request.key_files)
    key = key._replace(signing_keys=key.signing_keys | set(map(fingerprint, request.trusted)))
    root, newest, as_of, dry_run = session.folder_path, request.newest, request.as_of.moment, request.dry_run
    address, keys = parse_address(request.location, *request.store, prefix="--from")
    current = open_destination(address, lambda: keys or _identity(root, address, profile=request.store[2]))
    way_back = partial(_way_back, current, key.signing_keys, command_as_of)
    try:
        copy = fetching.open_copy(address, _as_of(current, address, as_of), key)
    except HoldfastError as error:
        if error.code in _MAY_BE_TAMPERING and key.signing_keys:
            error.hint = way_back(error.hint)
        raise
    if not request.as_of.is_given and (copy.passed_over or copy.lacks_base or was_rolled_back(current, copy.head)):
        _refuse_if_once_sound(current, copy, command_as_of)
    fetching.check_key(copy)
    fetching.check_folder(root, copy)
    if not as_of and _was_replaced(root, copy):
        return _allow_taking_back(session, copy, dry_run=dry_run)
    _refuse_own_history(root, copy)
    is_unused = fetching.is_unused(root)
    damaged = _damaged_files(root)
    if is_unused or fetching.public_key_of(root) is None:
        damaged.add(SIGNING_KEY)
    is_new = is_unused or not (root / STATE).exists()
    was_interrupted = (root / settings.UNFINISHED).exists()
    if dry_run:
        files, findings, left_out = fetching.needed(root, copy, damaged), tuple(_index_findings(copy)), 0
    else:
        settle = partial(_settle, session, address, keys, is_new=is_new and not as_of)
        fetcher = _fetch(Fetcher(root, copy, as_of), root, damaged, newest, settle)
        copy, files, findings = fetcher.copy, fetcher.fetched, (*_index_findings(fetcher.copy), *_failures(fetcher))
        left_out = len(fetcher.failures)
        if fetcher.rescued:
            print_note(
                f"warning: the copy has lost {plural(len(fetcher.rescued), 'file')}, which came from earlier versions. "
                "Find out who or which rule has changed them. After the next backup here: holdfast copy --verify"
            )
    if findings and not request.as_of.is_given:
        findings = (findings[0].model_copy(update={"hint": way_back(findings[0].hint)}), *findings[1:])
    size = sum(file.size for file in files)

    def view() -> Iterator[str]:
        yield from folder_lines(findings)
        yield f"source: the encrypted copy in {address.location}, as of {minute(copy.head.at)}"
        amount = f"{plural(len(files), 'file')} ({human_bytes(size)})"
        if dry_run:
            yield f"would fetch {amount} into {root}; nothing was changed"
            return
        yield f"recovered {amount}" + (f"; {left_out} could not be recovered" if left_out else "")
        if newest and fetching.needed(root, copy, ()):
            command = recover_command(address, str(request.key_files[0]), as_of=as_of)
            yield f"To fetch the older backups later: {command}"
        if as_of:  # the keys that read versions are too powerful to keep
            yield f"After the restore, give the copy new keys and a new place: {settings.SETUP_COMMAND}"
        if is_new or was_interrupted:
            yield from _next_steps(session)

    summary = {"location": address.location, "copied_at": copy.head.at, "files": len(files), "size": size}
    print_result({"copy": summary, "applied": not dry_run, "findings": findings}, view, as_json=session.as_json)
    return findings


def _as_of(destination: Destination, address: CopyAddress, as_of: datetime | None) -> Destination:
    if as_of is None:
        return destination
    if not isinstance(destination, BucketFolder):
        raise InvalidInputError("input_invalid", f"{address.location} is a directory", hint="Omit --as-of.")
    return destination.as_of(as_of)


def _refuse_if_once_sound(current: Destination, copy: OpenCopy, command_as_of: Callable[[datetime], str]) -> None:
    """An older index that is still there would bring back less than the versions have."""
    if sound := find_last_sound(current, copy.key.signing_keys.__contains__):
        advice = _advice(sound, command_as_of)
        text = f"the newest index of {copy.address.location} was deleted, overwritten or signed by another key"
        raise RefusedError("recovery_source_changed", text, hint=f"{advice}\nIf that was you, pass --as-of now.")


def _way_back(
    destination: Destination, signers: Collection[str], command_as_of: Callable[[datetime], str], hint: str
) -> str:
    """Return the advice for a copy that is empty, damaged or foreign. `hint` is for one without an earlier state."""
    if not isinstance(destination, BucketFolder):
        return hint
    if sound := find_last_sound(destination, signers.__contains__):
        return _advice(sound, command_as_of)
    return f"{hint}\nIf the bucket has versioning, repeat this with keys that may list and read its versions."


def _advice(sound: SoundState, command_as_of: Callable[[datetime], str]) -> str:
    return f"The copy was whole until {moment(sound.changed_at)}. To recover it as it was: {command_as_of(sound.at)}"


def is_store(session: Session, location: str, store: tuple[str | None, str | None, str | None]) -> bool:
    """Return whether the location is a cluster's own store, and holds no encrypted copy."""
    address, keys = parse_address(location, *store, prefix="--from")
    if not address.is_bucket:
        return False
    destination = open_destination(address, lambda: keys or _identity(session.folder_path, address, profile=store[2]))
    if destination.sizes(INDEX):
        return False
    if any(key.split("/")[1:2] == ["recovery"] for key in destination.sizes("")):
        return True
    return isinstance(destination, BucketFolder) and _was_store(destination.history)


def _was_store(history: History) -> bool:
    try:
        return any(any(history.versions(f"{folder}recovery/")) for folder in history.folders(""))
    except PermanentError, InvalidInputError:  # these keys or this store cannot list versions
        return False


def _next_steps(session: Session) -> Iterator[str]:
    services = session.folder.services
    yield "Your first backup or approved restore in this folder makes it the copy's only writer."
    specs = services.clusters.readable()[0]
    if not specs:
        yield "No cluster was recovered. To use its backups, register it under its old id: holdfast cluster init -h"
    for spec in specs:
        yield f"If the machines of {spec.id} are intact, `holdfast member status {spec.id}` says what it needs."
        yield from restore_lines(services, spec)


def _identity(root: Path, address: CopyAddress, *, profile: str | None) -> "StoreKeys | AwsSession":
    """A folder that is being repaired has the keys of its own copy. A recovery only reads, so a login will do too."""
    from botocore.exceptions import BotoCoreError, ClientError

    from holdfast.runtime.wiring.session import BotocoreSession

    own = none_on("file_failed", lambda: settings.read_settings(root).address)
    if own and (own.location, own.endpoint) == (address.location, address.endpoint) and not profile:
        return settings.read_keys(root)
    try:
        login = BotocoreSession(profile)
        has_credentials = login.get_credentials() is not None
    except (BotoCoreError, ClientError) as error:
        raise missing_keys("--from") from error
    if not has_credentials:
        raise missing_keys("--from")
    return login


def _was_replaced(root: Path, copy: OpenCopy) -> bool:
    """Return whether the folder has written this copy, and another has claimed it since."""
    state = _read_state(root, stored_state)
    if not (state and state.claim):
        return False
    claims = parse_claims(key.removeprefix(OWNERS) for key in copy.destination.sizes(OWNERS))
    return (claims.current or "") > state.claim


def _allow_taking_back(session: Session, copy: OpenCopy, *, dry_run: bool) -> tuple[Finding, ...]:
    """Fetch only the successor's backups, as foreign ones: its cluster files may be those of other machines."""
    root = session.folder_path
    added, own = added_backups(copy.files, _read_state(root, stored_files) or ()), scan(root)
    backups = added - own_backups(own)  # two folders give their scheduled backups the same ids
    files = [file for name, file in copy.files.items() if name not in own and is_taken_along(name, backups)]
    findings: tuple[Finding, ...] = ()
    if not dry_run:
        fetcher = _fetch_foreign(session, copy, backups, files)
        files, findings = fetcher.fetched, tuple(_failures(fetcher))
        note_taken_back(session.folder, added)

    def view() -> Iterator[str]:
        yield from folder_lines(findings)
        yield f"another folder has taken the copy over; {root} keeps its own clusters and continuous logs"
        if backups:
            count = plural(len(backups), "backup")
            yield f"{'would fetch' if dry_run else 'fetched'} that folder's {count}, which `latest` passes over"
        if twins := [backup for _, backup in added - backups]:
            yield (
                f"warning: both folders have a backup {summarize(twins)}, and only this one's stays in the copy. "
                "To keep the other, first recover into a new data folder."
            )
        if not dry_run:
            cluster_id = next((spec.id for spec in session.folder.services.clusters.readable()[0]), "ID")
            yield f"Your next backup or approved restore takes it back: holdfast backup run {cluster_id} --wait"

    size = sum(file.size for file in files)
    summary = {"location": copy.address.location, "copied_at": copy.head.at, "files": len(files), "size": size}
    print_result({"copy": summary, "applied": not dry_run, "findings": findings}, view, as_json=session.as_json)
    return findings


def _fetch_foreign(
    session: Session, copy: OpenCopy, backups: Collection[tuple[str, str]], files: Sequence[CopiedFile]
) -> Fetcher:
    """Mark each backup first, so that it cannot be `latest` if this is interrupted."""
    root = session.folder_path
    if fetching.public_key_of(root) is None and SIGNING_KEY in copy.files:  # without it, the folder does not open
        Fetcher(root, copy).fetch([copy.files[SIGNING_KEY]], lambda _done, _total: None)
    session.creates_folder = True  # so a round follows, which updates what `status` says
    bucket, fetcher = FolderBucket(session.folder.root, "snapshots"), Fetcher(root, copy)
    was_unfinished = (root / settings.UNFINISHED).exists()
    for cluster_id, backup in backups:
        mark_foreign(bucket, cluster_id, backup)
    try:
        _fetch_with_bar(fetcher, "that folder's backups", files)
    finally:
        if not was_unfinished:  # until the fetch succeeds, `status` prints this command anyway
            (root / settings.UNFINISHED).unlink(missing_ok=True)
    return fetcher


def _read_state[T](root: Path, read: Callable[[Database], T]) -> T | None:
    """Return None if there is no state yet. The folder itself may be too damaged to open."""
    path = root / STATE / "holdfast.db"
    if not path.exists():
        return None
    with closing(Database(path)) as database:
        return read(database)


def _refuse_own_history(root: Path, copy: OpenCopy) -> None:
    if not _read_state(root, lambda database: has_own_history(database, copy.head)):
        return
    text = f"a scheduler or backup has run in {root} while another folder wrote the copy, so two histories would mix"
    hint = (
        "Choose a new folder with --data or HOLDFAST_DATA. "
        f"To go on with this one instead, give it a copy in another place: {settings.SETUP_COMMAND}"
    )
    raise RefusedError("directory_not_empty", text, hint=hint)


def _damaged_files(root: Path) -> set[str]:
    known = _read_state(root, stored_files) or {}
    return {name for name, record in known.items() if record.damaged_ns}


def _fetch(
    fetcher: Fetcher, root: Path, damaged: Collection[str], newest: int | None, settle: Callable[[OpenCopy], None]
) -> Fetcher:
    """Fetch the newest state, call `settle`, and fetch the rest unless `newest` limits the backups."""
    for _ in range(_ATTEMPTS):
        can_wait = files_that_can_wait(fetcher.copy, newest or 1, datetime.now(UTC))
        files = fetching.needed(root, fetcher.copy, set(damaged) - {file.name for file in fetcher.fetched})
        later = [] if newest else [file for file in files if can_wait(file.name)]
        _fetch_with_bar(fetcher, "the newest state", [file for file in files if not can_wait(file.name)])
        if fetcher.follow_writer():
            continue
        fetcher.replace_lost_signing_key()
        settle(fetcher.copy)
        if sum(file.size for file in later) > _LONG_WAIT_BYTES:
            print_note("The older backups follow. To restore meanwhile, start in another terminal: holdfast status")
        _fetch_with_bar(fetcher, "older backups", later)
        if not fetcher.follow_writer():
            break
    if all(file.name in fetcher.failures for file in fetching.needed(root, fetcher.copy, ())):
        (root / settings.UNFINISHED).unlink(missing_ok=True)
    return fetcher


def _fetch_with_bar(fetcher: Fetcher, title: str, files: Sequence[CopiedFile]) -> None:
    with progress_bar(title) as show:
        fetcher.fetch(files, show)


def _settle(session: Session, address: CopyAddress, keys: "StoreKeys | None", copy: OpenCopy, *, is_new: bool) -> None:
    """Open the folder. A new one continues the copy."""
    root = session.folder_path
    start_recording(root)
    if is_new and (copied := none_on("file_failed", lambda: settings.read_settings(root))):
        _continue_copy(root, copied, address, keys)
    session.creates_folder = True  # so a round follows, which sees the repair or learns who owns the copy
    note_recovered(session.folder, copy.head)


def _continue_copy(root: Path, copied: CopySettings, source: CopyAddress, keys: "StoreKeys | None") -> None:
    """Use the address and the keys that have just worked, unless the source is a download of a bucket."""
    former = copied.address
    if former.is_bucket and not source.is_bucket:
        print_note(
            f"note: the encrypted copy stays in {former.location}, and {source.location} is not updated. "
            f"To give it new keys or another place: {settings.SETUP_COMMAND}"
        )
        return
    settings.write_settings(root, copied.model_copy(update={"address": source}), keys)
    if source.location != former.location:
        print_note(f"note: the encrypted copy is now kept in {source.location}, and no longer in {former.location}")
        warn_of_same_disk(source, root)


def _index_findings(copy: OpenCopy) -> Iterator[Finding]:
    if copy.passed_over:
        text = "the copy has a newer index that is damaged, or that this folder has not signed; it was ignored"
        yield refuse("folder_copy_damaged", text, "Find out who can write to the destination.")
    if copy.lacks_base:
        text = f"the copy's list of files, {copy.head.base}, is missing or damaged, so only newer files are recovered"
        yield refuse("folder_copy_damaged", text, REPAIR_HINT)


def _failures(fetcher: Fetcher) -> Iterator[Finding]:
    def finding(name: str, error: HoldfastError) -> Finding:
        if error.code == "recovery_key_invalid":
            return refuse(error.code, f"{name} was left out: {error.message}", "Add the earlier --recovery-key.")
        reason = "the copy has lost it" if error.code == "object_not_found" else error.message
        hint = "If the old folder still exists, repair the copy from there: holdfast copy --verify"
        return refuse("folder_copy_damaged", f"{name} was left out: {reason}", hint)

    failures = sorted(fetcher.failures.items())
    yield from (finding(name, error) for name, error in failures[:_SHOWN_FAILURES])
    if rest := failures[_SHOWN_FAILURES:]:
        yield finding(f"each of {plural(len(rest), 'more file')}", rest[0][1])
