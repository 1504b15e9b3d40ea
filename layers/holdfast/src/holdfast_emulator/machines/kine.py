"""A stand-in for kine on a real SQLite database, with kine's schema and rows. It serves no API.

Test servers run this file as a script, so it imports only the standard library. (Source: kine `pkg/drivers/sqlite`,
`pkg/drivers/generic` and `pkg/logstructured`.)
"""

import signal
import sqlite3
import sys
from pathlib import Path
from typing import NamedTuple

_SCHEMA = """
PRAGMA journal_mode = WAL;
PRAGMA synchronous = OFF;
CREATE TABLE IF NOT EXISTS kine (
    id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, created INTEGER, deleted INTEGER, create_revision INTEGER,
    prev_revision INTEGER, lease INTEGER, value BLOB, old_value BLOB
);
CREATE INDEX IF NOT EXISTS kine_name_index ON kine (name);
CREATE INDEX IF NOT EXISTS kine_name_id_index ON kine (name, id);
CREATE INDEX IF NOT EXISTS kine_id_deleted_index ON kine (id, deleted);
CREATE INDEX IF NOT EXISTS kine_prev_revision_index ON kine (prev_revision);
CREATE UNIQUE INDEX IF NOT EXISTS kine_name_prev_revision_uindex ON kine (name, prev_revision);
CREATE INDEX IF NOT EXISTS kine_id_compact_rev_key_with_prev_revision_index ON kine (id, name, prev_revision)
    WHERE name != 'compact_rev_key' AND prev_revision != 0;
"""
_INSERT = "INSERT INTO kine VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, ?)"
_OWN_KEYS = {"compact_rev_key": b"", "/registry/health": b'{"health":"true"}'}


class KeyValue(NamedTuple):
    value: bytes
    create_revision: int
    mod_revision: int
    lease: int


class Kine:
    """A connection to the database, which it creates if necessary. Each write is one transaction."""

    def __init__(self, path: Path) -> None:
        self.database = sqlite3.connect(path, timeout=60, isolation_level=None)
        self.database.executescript(_SCHEMA)
        for key, value in _OWN_KEYS.items():
            if not self._newest(key)[0]:
                self.put(key, value)

    def close(self) -> None:
        self.database.close()

    def put(self, key: str, value: bytes, ttl: int = 0) -> int:
        """Create or update a key, and return the revision."""
        previous, old = self._newest(key)
        created, old_value = (old.create_revision, old.value) if old else (0, None)
        return self._insert(key, old is None, 0, created, previous, ttl, value, old_value)

    def delete(self, key: str) -> None:
        previous, old = self._newest(key)
        if old:
            self._insert(key, 0, 1, old.create_revision, previous, old.lease, old.value, old.value)

    def fill_gap(self) -> None:
        """Fill a revision that a failed transaction skipped."""
        self._insert(f"gap-{self.revision() + 1}", 0, 1, 0, 0, 0, None, None)

    def compact(self, revision: int) -> None:
        """Remove the rows that were replaced or deleted up to `revision`."""
        replaced = "SELECT prev_revision FROM kine WHERE name != 'compact_rev_key' AND id <= :last"
        self.database.execute(
            f"DELETE FROM kine WHERE id IN ({replaced}) OR (deleted AND id <= :last)",  # noqa: S608 - a constant
            {"last": revision},
        )
        self.database.execute("UPDATE kine SET prev_revision = ? WHERE name = 'compact_rev_key'", (revision,))

    def revision(self) -> int:
        return int(self.database.execute("SELECT MAX(id) FROM kine").fetchone()[0])

    def items(self, prefix: str = "/", revision: int = 0) -> dict[str, KeyValue]:
        """Return the keys that exist at `revision` (default: now), by replaying the rows."""
        rows = self.database.execute(
            "SELECT id, name, created, deleted, create_revision, lease, value FROM kine WHERE id <= ? ORDER BY id",
            (revision or self.revision(),),
        )
        found = {}
        for number, key, created, deleted, create_revision, lease, value in rows:
            found[key] = None if deleted else KeyValue(value, number if created else create_revision, number, lease)
        return {key: item for key, item in found.items() if item and key.startswith(prefix) and key not in _OWN_KEYS}

    def _newest(self, key: str) -> tuple[int, KeyValue | None]:
        """Return the revision of the key's newest row or 0, and the key if it exists."""
        query = "SELECT id, created, deleted, create_revision, lease, value FROM kine WHERE name = ? ORDER BY id DESC"
        row = self.database.execute(f"{query} LIMIT 1", (key,)).fetchone()
        number, created, deleted, create_revision, lease, value = row or (0, 0, 1, 0, 0, b"")
        return number, None if deleted else KeyValue(value, number if created else create_revision, number, lease)

    def _insert(self, *row: object) -> int:
        return self.database.execute(_INSERT, row).lastrowid or 0


def _main(verb: str, path: str, key: str = "") -> None:
    """Run `bootstrap PATH KEY` or `serve PATH`.

    `bootstrap` prints the cluster's keys, and first stores those on standard input if there are none. `serve` keeps the
    database open until it is killed, which leaves the WAL behind.
    """
    kine = Kine(Path(path))
    if verb == "serve":
        signal.pause()
    if not kine.items("/bootstrap/"):
        kine.put(key, sys.stdin.buffer.read())
    stored = kine.items(key).get(key)
    sys.stdout.buffer.write(stored.value if stored else b"")


if __name__ == "__main__":
    _main(*sys.argv[1:])
