"""Keep the histories of two folders that have written one copy apart.

A recovered folder must not overwrite the backups and captures that the other has added since. Whatever else the other
has added leaves the copy with the takeover. If a folder takes its copy back, it first fetches its successor's backups,
and all else that the successor has added leaves.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING

from holdfast.adapters.schedules.attendance import read_scheduler_record
from holdfast.adapters.sqlite import Database
from holdfast.catalogue.rules import folder_copy as rules
from holdfast.common.naming import MANIFEST
from holdfast.common.text.figures import minute, plural
from holdfast.common.text.name_lists import join_all
from holdfast.errors import none_on
from holdfast.models.folder_copy import CopiedFile, CopySettings, IndexHead
from holdfast.runtime.encrypted_copy import index
from holdfast.runtime.encrypted_copy.destinations import Destination, open_destination, require_response
from holdfast.runtime.encrypted_copy.health import recover_command
from holdfast.runtime.encrypted_copy.ledger import stored_files, stored_state
from holdfast.runtime.encrypted_copy.local_files import scan
from holdfast.runtime.encrypted_copy.settings import read_keys, read_settings
from holdfast.runtime.wiring.folder import RECOVERED_NOTE, USER_RUN_NOTE

if TYPE_CHECKING:
    from holdfast.runtime.data_folder.folder import DataFolder

# The time of the state that was recovered. It stays, because another disk may have a newer state.
_STATE_NOTE = "copy recovered as of"
# Set until a folder that takes its copy back has dropped its successor's files. It lists the backups that were fetched.
_TAKEN_BACK_NOTE = "copy taken back"


@dataclass(frozen=True)
class NewerState:
    """What another folder has written to the copy since the recovery."""

    text: str
    hint: str


def note_recovered(folder: "DataFolder", head: IndexHead) -> None:
    """Let the user's next backup or restore take over, and nothing else."""
    _allow_takeover(folder)
    folder.database.put_note(_STATE_NOTE, head.at.isoformat())


def note_taken_back(folder: "DataFolder", backups: Iterable[tuple[str, str]]) -> None:
    """Like `note_recovered`, for a replaced folder that keeps its own history, whatever the copy has."""
    folder.database.put_note(_TAKEN_BACK_NOTE, " ".join(("fetched:", *sorted(map("/".join, backups)))))
    folder.database.put_note(_STATE_NOTE, "")
    _allow_takeover(folder)


def _allow_takeover(folder: "DataFolder") -> None:
    folder.database.put_note(USER_RUN_NOTE, "")
    folder.services.forget_applied_files()
    folder.database.put_note(RECOVERED_NOTE, "yes")


def note_adopted(folder: "DataFolder") -> None:
    if folder.database.note(_TAKEN_BACK_NOTE):
        folder.database.put_note(_TAKEN_BACK_NOTE, "")


def foreign_files(
    folder: "DataFolder", files: Mapping[str, CopiedFile], known: Mapping[str, rules.KnownFile]
) -> list[str]:
    """Return the names in an earlier writer's index that belong to its history, and not to this folder's."""
    recovered_ns = _recovered_ns(folder.database)
    if folder.database.note(_TAKEN_BACK_NOTE):
        added = [file for name, file in files.items() if name not in known or known[name].file.digest != file.digest]
    elif recovered_ns:
        added = [file for file in files.values() if file.modified_ns > recovered_ns]
    else:
        return []
    own = {(name, local.size, local.modified_ns) for name, local in scan(folder.root).items()}
    return [file.name for file in added if (file.name, file.size, file.modified_ns) not in own]


def _recovered_ns(database: Database) -> float:
    note = database.note(_STATE_NOTE)
    return datetime.fromisoformat(note).timestamp() * 1e9 if note else 0


def is_recovered(folder: "DataFolder") -> bool:
    return bool(folder.database.note(RECOVERED_NOTE))


def has_own_history(database: Database, head: IndexHead) -> bool:
    """Return whether a recovered folder has run something beside the copy's writer. The two cannot be merged."""
    if not (database.note(RECOVERED_NOTE) and _has_written(database)):
        return False
    return head.at > datetime.fromisoformat(database.note(_STATE_NOTE) or head.at.isoformat())


def _has_written(database: Database) -> bool:
    backups = database.rows("SELECT 1 FROM executions WHERE machine = 'backup' AND status = 'SUCCEEDED' LIMIT 1")
    return bool(backups or read_scheduler_record(database).rounds)


def find_newer_state(folder: "DataFolder") -> NewerState | None:
    """Raises the errors of the destination, also if that is slow to respond."""
    settings = read_settings(folder.root)
    destination = open_destination(settings.address, partial(read_keys, folder.root))
    require_response(destination, settings.address)
    return (newer_state if is_recovered(folder) else _state_before_rollback)(folder, settings, destination)


def _state_before_rollback(folder: "DataFolder", settings: CopySettings, destination: Destination) -> NewerState | None:
    """A folder that was put back from a disk image lacks what it has itself sent to the copy since."""
    state, sizes = stored_state(folder.database), destination.sizes(index.INDEX)
    head = index.newest_head(destination, sizes, settings.signing_key.__eq__)
    if not (state and head) or head.generation != state.generation:
        return None
    files = {name: record.file for name, record in stored_files(folder.database).items()}
    if head.serial > state.serial:
        files = dict(index.read_files(destination, head, sizes))
    own = scan(folder.root)
    backups = [rules.backup_of(name) for name in own if name.endswith(f"/{MANIFEST}")]
    newest = dict(sorted(filter(None, backups)))
    later = [name for name in files if (found := rules.backup_of(name)) and found[1] > newest.get(found[0], "")]
    count, _ = rules.lacked_writes(later, own)
    if not count:
        return None
    text = f"the encrypted copy has {plural(count, 'newer backup')} than this folder"
    return NewerState(text, f"To fetch what is missing first: {recover_command(settings.address)}")


def unfetched_backups(folder: "DataFolder", settings: CopySettings, destination: Destination) -> NewerState | None:
    """Return what a successor has backed up since this folder began to take the copy back."""
    if not (note := folder.database.note(_TAKEN_BACK_NOTE)):
        return None
    sizes = destination.sizes(index.INDEX)
    head = index.newest_head(destination, sizes, settings.signing_key.__eq__)
    files = none_on("folder_copy_damaged", partial(index.read_files, destination, head, sizes)) if head else None
    added = rules.added_backups(files or (), {*stored_files(folder.database), *scan(folder.root)})
    if not (count := len(set(map("/".join, added)) - set(note.split()))):
        return None
    text = f"another folder has added {plural(count, 'backup')} to the encrypted copy"
    hint = f"Stop that folder's scheduler, and fetch them: {recover_command(settings.address)}. Then back up again."
    return NewerState(text, hint)


def newer_state(folder: "DataFolder", settings: CopySettings, destination: Destination) -> NewerState | None:
    if not (note := folder.database.note(_STATE_NOTE)):
        return None
    recovered_at = datetime.fromisoformat(note)
    sizes = destination.sizes(index.INDEX)
    head = index.newest_head(destination, sizes, settings.signing_key.__eq__)
    if head is None or head.at <= recovered_at:
        return None
    state = stored_state(folder.database)
    if state and head.generation == state.generation and head.serial <= state.serial:  # this folder wrote it
        return None
    files = index.read_files(destination, head, sizes)
    added = [name for name, file in files.items() if file.modified_ns > _recovered_ns(folder.database)]
    backups, lacks_capture = rules.lacked_writes(added, scan(folder.root))
    news = [plural(backups, "newer backup")] if backups else []
    if lacks_capture:
        news.append("a newer continuous log")
    if rules.SETTINGS in added and files[rules.SETTINGS].recipients != rules.recipients_hash(settings):
        news.append("other recovery keys")
    if not news:
        return None
    text = (
        f"the encrypted copy has changed since this folder was recovered, last at {minute(head.at)}, "
        f"and has {join_all(news)}"
    )
    place = "into a new data folder" if has_own_history(folder.database, head) else "first"
    hint = (
        f"In a rehearsal, leave it so. To replace the other folder once it has stopped, fetch that {place}: "
        f"{recover_command(settings.address)}"
    )
    return NewerState(text, hint)
