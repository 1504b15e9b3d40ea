"""The SQLite file of a data folder, which the threads of several processes share.

It uses a rollback journal that stays allocated, not a write-ahead log. So it can be read on a full disk, and with the
space that `reserve` sets aside, a run that has filled the disk can still record its failure.
"""

import os
import shlex
import sqlite3
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from holdfast.errors import HoldfastError, PermanentError, TransientError

_BUSY_TIMEOUT_S = 30
_RESERVE_BYTES = 1 << 20
_VERSION = 1
# Times are in seconds since the epoch, and documents are JSON.
_TABLES = (
    "clusters (id TEXT PRIMARY KEY, spec TEXT NOT NULL, instances TEXT NOT NULL)",
    "leases (cluster TEXT PRIMARY KEY, owner TEXT NOT NULL, expires_at REAL NOT NULL)",
    (
        "runs (cluster TEXT, id TEXT, started_at TEXT NOT NULL, record TEXT NOT NULL, spec TEXT,"
        " PRIMARY KEY (cluster, id))"
    ),
    "decisions (cluster TEXT NOT NULL, run TEXT NOT NULL, at TEXT NOT NULL, decision TEXT NOT NULL)",
    "freshness (cluster TEXT PRIMARY KEY, codes TEXT NOT NULL, announcements TEXT)",
    (
        "schedules (cluster TEXT, purpose TEXT, request TEXT NOT NULL, applied_at REAL NOT NULL, fired_at REAL,"
        " PRIMARY KEY (cluster, purpose))"
    ),
    (
        "executions (machine TEXT, name TEXT, status TEXT NOT NULL, input TEXT NOT NULL, started_at REAL NOT NULL,"
        " owner TEXT, entered TEXT NOT NULL DEFAULT '[]', output TEXT NOT NULL DEFAULT '',"
        " error TEXT NOT NULL DEFAULT '', cause TEXT NOT NULL DEFAULT '', token TEXT UNIQUE, token_expires_at REAL,"
        " checkpoint TEXT, answer TEXT, reports_left INTEGER NOT NULL DEFAULT 0, PRIMARY KEY (machine, name))"
    ),
    (
        "outbox (id INTEGER PRIMARY KEY, secret TEXT NOT NULL, message TEXT NOT NULL, created_at REAL NOT NULL,"
        " due_at REAL NOT NULL)"
    ),
    "notes (name TEXT PRIMARY KEY, value TEXT NOT NULL)",
    "reserve (space BLOB)",
)
_INDEXES = (
    "runs_by_start ON runs (cluster, started_at, id)",
    "decisions_by_run ON decisions (cluster, run)",
    "open_executions ON executions (status) WHERE status = 'RUNNING' OR reports_left > 0",
)


class Database:
    """Opens or creates the file.

    Every method raises TransientError `state_unavailable`, or PermanentError `storage_full` or `state_refused`.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self._lock = threading.RLock()
        if not path.exists():
            os.close(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600))  # the journal gets the same permissions
        with self._errors():
            self._connection = sqlite3.connect(
                path, timeout=_BUSY_TIMEOUT_S, isolation_level=None, check_same_thread=False
            )
        self._connection.row_factory = sqlite3.Row
        self.rows("PRAGMA journal_mode = PERSIST")
        self.rows("PRAGMA synchronous = FULL")
        self.rows("PRAGMA fullfsync = ON")  # see `system.sync_file`
        version = self.rows("PRAGMA user_version")[0][0]
        if version > _VERSION:
            raise PermanentError("state_refused", f"a newer release wrote {path}", hint="Upgrade Holdfast.")
        if version < _VERSION:
            self._create()

    def _create(self) -> None:
        with self.transaction():
            for table in _TABLES:
                self.change(f"CREATE TABLE IF NOT EXISTS {table}")
            for index in _INDEXES:
                self.change(f"CREATE INDEX IF NOT EXISTS {index}")
            self.change(f"PRAGMA user_version = {_VERSION}")

    def close(self) -> None:
        with self._lock:
            self._connection.close()

    def rows(self, query: str, *values: Any) -> list[sqlite3.Row]:
        with self._lock, self._errors():
            return self._connection.execute(query, values).fetchall()

    def row(self, query: str, *values: Any) -> sqlite3.Row | None:
        return next(iter(self.rows(query, *values)), None)

    def change(self, statement: str, *values: Any) -> bool:
        """Return whether the statement changed a row. Outside a transaction, the change is on disk by then."""
        with self._lock, self._errors():
            return self._connection.execute(statement, values).rowcount > 0

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Keep every other thread and process from writing, and roll back if the block raises."""
        with self._lock:
            try:
                self.change("BEGIN IMMEDIATE")
                yield
                self.change("COMMIT")
            finally:
                with self._errors():
                    self._connection.rollback()

    def note(self, name: str) -> str | None:
        row = self.row("SELECT value FROM notes WHERE name = ?", name)
        return str(row["value"]) if row else None

    def put_note(self, name: str, value: str) -> None:
        self.change("INSERT OR REPLACE INTO notes VALUES (?, ?)", name, value)

    def reserve(self) -> None:
        """Grow the file and its journal, unless the file has enough free pages."""
        free = self.rows("PRAGMA freelist_count")[0][0] * self.rows("PRAGMA page_size")[0][0]
        if free < _RESERVE_BYTES // 2:
            self.change("INSERT INTO reserve VALUES (zeroblob(?))", _RESERVE_BYTES)
            self.change("UPDATE reserve SET space = randomblob(length(space))")
            self.change("DELETE FROM reserve")

    @contextmanager
    def _errors(self) -> Iterator[None]:
        try:
            yield
        except sqlite3.Error as error:
            raise self._classified(error) from error

    def _classified(self, error: sqlite3.Error) -> HoldfastError:
        text = f"cannot use {self.path}: {error}"
        code = getattr(error, "sqlite_errorcode", 0) & 0xFF
        if code in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED):
            return TransientError("state_unavailable", text, hint="Resume or end any suspended holdfast command.")
        if code == sqlite3.SQLITE_FULL:
            return PermanentError("storage_full", text, hint="Free some space on its disk.")
        if code in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB):
            path = shlex.quote(str(self.path))
            hint = f"Move it away, and the next command rebuilds it from the folder: mv {path} {path}.damaged"
            return PermanentError("state_refused", text, hint=hint)
        return PermanentError("state_refused", text, hint="Check the folder's disk, its permissions and free space.")
