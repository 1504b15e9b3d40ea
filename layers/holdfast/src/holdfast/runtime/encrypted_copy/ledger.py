"""What a folder knows about its copy, in its SQLite file. If that is lost, the copy's index takes its place."""

import secrets
from collections.abc import Iterable
from datetime import datetime

from holdfast.adapters.sqlite import Database
from holdfast.catalogue.rules.folder_copy import KnownFile
from holdfast.models.folder_copy import CopiedFile, CopyState, IndexHead

_STATE = "copy"
# Names the folder that has taken the copy over from this one.
REPLACED_NOTE = "copy taken by"
# Only a folder with a copy has these tables.
_TABLES = (
    (
        "copied_files (name TEXT PRIMARY KEY, size INTEGER, modified_ns INTEGER, digest TEXT, recipients TEXT,"
        " version TEXT, stored_size INTEGER, stored_sha256 TEXT, is_in_base INTEGER, is_gone INTEGER,"
        " damaged_ns INTEGER, read_at REAL)"
    ),
    "unused_objects (key TEXT PRIMARY KEY)",
)


def stored_state(database: Database) -> CopyState | None:
    text = database.note(_STATE)
    return CopyState.model_validate_json(text) if text else None


def stored_files(database: Database) -> dict[str, KnownFile]:
    rows = database.rows("SELECT * FROM copied_files") if database.note(_STATE) else []
    return {row[0]: KnownFile(CopiedFile(*row[:8]), bool(row[8]), bool(row[9]), *row[10:]) for row in rows}


def forget(database: Database) -> None:
    with database.transaction():
        database.change("DROP TABLE IF EXISTS copied_files")
        database.change("DROP TABLE IF EXISTS unused_objects")
        database.put_note(_STATE, "")
        database.put_note(REPLACED_NOTE, "")


class Ledger:
    """Only the process that holds the copy's lock may have one. An object is unused once no file refers to it."""

    def __init__(self, database: Database, now: datetime) -> None:
        self._database, self._now = database, now
        self.files = stored_files(database)
        self.state = stored_state(database) or self._create()

    def _create(self) -> CopyState:
        state = CopyState(writer=secrets.token_hex(3))
        with self._database.transaction():
            for table in _TABLES:
                self._database.change(f"CREATE TABLE IF NOT EXISTS {table}")
            self._database.put_note(_STATE, state.model_dump_json())
        return state

    def save(self, records: Iterable[KnownFile] = (), dropped: Iterable[str] = (), **changes: object) -> None:
        """Store or drop files, and change fields of the state, all or nothing."""
        stored = {record.file.name: record for record in records}
        gone = [self.files[name].file for name in dropped]
        is_changed = any(name not in self.files or self.files[name].file != new.file for name, new in stored.items())
        implied = {
            "unlisted_since": self.state.unlisted_since or (self._now if is_changed or gone else None),
            "dropped": (*self.state.dropped, *(file.name for file in gone)),
        }
        state = self.state.model_copy(update=implied | changes)
        with self._database.transaction():
            for file in (*gone, *(self.files[name].file for name in stored if name in self.files)):
                self._database.change("DELETE FROM copied_files WHERE name = ?", file.name)
                self._database.change("INSERT OR IGNORE INTO unused_objects VALUES (?)", file.key)
            for record in stored.values():
                self._database.change(
                    "INSERT INTO copied_files VALUES (?,?,?,?,?,?,?,?,?,?,?,?)", *record.file, *record[1:]
                )
                self._database.change("DELETE FROM unused_objects WHERE key = ?", record.file.key)
            self._database.put_note(_STATE, state.model_dump_json())
        self.state = state
        self.files |= stored
        for file in gone:
            del self.files[file.name]

    def save_base(self, head: IndexHead) -> None:
        """Record an index whose base has all files."""
        state = self.state.model_copy(update={"head": head, "dropped": (), "unlisted_since": None})
        with self._database.transaction():
            self._database.change("UPDATE copied_files SET is_in_base = 1 WHERE NOT is_in_base")
            self._database.put_note(_STATE, state.model_dump_json())
        self.state = state
        self.files |= {name: record._replace(is_in_base=True) for name, record in self.files.items()}

    def unused(self) -> list[str]:
        return [row[0] for row in self._database.rows("SELECT key FROM unused_objects ORDER BY key")]

    def forget_unused(self, keys: Iterable[str] | None = None) -> None:
        with self._database.transaction():
            for key in self.unused() if keys is None else keys:
                self._database.change("DELETE FROM unused_objects WHERE key = ?", key)
