"""Convert the SQLite database of kine, which K3s uses in place of etcd, to an etcd snapshot.

The table `kine` has one row per write, and a row's `id` is its revision. A key's current value is in its newest row,
unless that row is `deleted`. The row that creates a key has `created` set, and no `create_revision`. A lease's id is
its TTL. Keys have no version. (Source: kine `pkg/drivers/generic`, `pkg/logstructured/sqllog`, `pkg/server/lease.go`.)

The file comes from a node, so it is opened as https://sqlite.org/security.html advises for untrusted databases.
"""

import sqlite3
from collections.abc import Iterator
from contextlib import closing
from itertools import chain, count
from pathlib import Path
from typing import Any, BinaryIO

from holdfast.errors import DamagedError, TransientError
from holdfast.formats.snapshot.events import Event, put_event
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.snapshot.writer import ETCD_VERSION, write_snapshot
from holdfast.models.database import DatabaseHead, SqliteDatabase

MAGIC = b"SQLite format 3\0"
_HEADER_BYTES = 100
# A row holds two values, and Kubernetes limits each to a few megabytes.
_MAX_ROW_BYTES = 64 << 20
_MAX_REVISION, _MAX_TTL_S = 1 << 62, 9_000_000_000
# A schema can make SQLite run any expression. Checking and reading a real database takes under 2 steps per byte.
_MAX_STEPS_PER_BYTE, _STEPS_PER_CALL = 20, 10_000
_NO_RESOURCES = (sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR, sqlite3.SQLITE_CANTOPEN)
_COLUMNS = frozenset(("id", "name", "created", "deleted", "create_revision", "prev_revision", "lease", "value"))
_REVISIONS = """
    SELECT MAX(id), (SELECT IFNULL(MAX(prev_revision), 0) FROM kine WHERE name = 'compact_rev_key') FROM kine
"""
# The named keys are kine's own bookkeeping. Its rows `gap-N`, which fill skipped revisions, are `deleted`.
_LIVE_ROWS = """
    SELECT id, CAST(name AS BLOB), CASE WHEN created THEN id ELSE create_revision END, lease, CAST(value AS BLOB)
    FROM kine
    WHERE id IN (SELECT MAX(id) FROM kine GROUP BY name)
        AND deleted = 0
        AND IFNULL(name, '') NOT IN ('compact_rev_key', 'compact_rev_key_apiserver', '/registry/health')
    ORDER BY id DESC
"""


def read_sqlite_head(source: PageSource, reported: SqliteDatabase) -> DatabaseHead:
    """Check the file's header, and combine it with what the node reported. Raises DamagedError `sqlite_damaged`."""
    header = source.read(0, _HEADER_BYTES)
    page_size, pages = int.from_bytes(header[16:18]), int.from_bytes(header[28:32])
    page_size = 65_536 if page_size == 1 else page_size
    if not header.startswith(MAGIC) or page_size * pages != source.size:
        raise _damaged(f"its header does not describe a database of {source.size} bytes")
    return DatabaseHead(
        page_size=page_size,
        high_water_pages=pages,
        txid=0,
        revision=reported.revision,
        compact_revision=reported.compact_revision or -1,
        cluster_version=ETCD_VERSION,
    )


def convert(path: Path, out: BinaryIO) -> SqliteDatabase:
    """Check every page of the database, write its live keys to `out` as a snapshot, and return its revisions.

    `out` must be empty, seekable and readable. The snapshot's revision is that of its newest key, from which etcd
    counts a revision bump. Raises DamagedError `sqlite_damaged`, or TransientError `sqlite_not_read`.
    """
    try:
        with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro&immutable=1", uri=True)) as database:
            _restrict(database, path.stat().st_size)
            _check(database)
            revision, compacted = database.execute(_REVISIONS).fetchone()
            if not _is_within(revision, 1, _MAX_REVISION) or not _is_within(compacted, 0, _MAX_REVISION):
                raise _damaged("the table kine has no valid revision")
            ttls: dict[int, int] = {}
            events = _events(database.execute(_LIVE_ROWS), ttls)
            newest = next(events, None)
            if newest is None:
                raise _damaged("the table kine has no keys")
            records = (event.record for event in chain((newest,), events))
            write_snapshot(out, records, revision=newest.revision, lease_ttls=ttls)
    except (sqlite3.Error, UnicodeDecodeError) as error:
        # Our own lack of space must not mark a backup as damaged.
        if getattr(error, "sqlite_errorcode", 0) & 0xFF in _NO_RESOURCES:
            hint = "Free up space in the temporary directory, then try again."
            raise TransientError("sqlite_not_read", f"SQLite could not read {path}: {error}", hint=hint) from error
        raise _damaged(ascii(str(error))[1:-1]) from error
    return SqliteDatabase(revision=revision, compact_revision=compacted)


def _restrict(database: sqlite3.Connection, size: int) -> None:
    database.setconfig(sqlite3.SQLITE_DBCONFIG_DEFENSIVE, True)
    for option in (sqlite3.SQLITE_DBCONFIG_TRUSTED_SCHEMA, sqlite3.SQLITE_DBCONFIG_ENABLE_VIEW):
        database.setconfig(option, False)
    database.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, _MAX_ROW_BYTES)
    calls = count()
    database.set_progress_handler(lambda: next(calls) * _STEPS_PER_CALL > _MAX_STEPS_PER_BYTE * size, _STEPS_PER_CALL)
    database.execute("PRAGMA cell_size_check = ON")
    database.execute("PRAGMA mmap_size = 0")
    database.execute("PRAGMA ignore_check_constraints = ON")


def _check(database: sqlite3.Connection) -> None:
    """Require an intact file whose table `kine` stores its columns, and computes none."""
    stored = {
        name: (kind.upper(), key)
        for _, name, kind, _, _, key, hidden in database.execute("PRAGMA table_xinfo(kine)")
        if not hidden
    }
    tables = database.execute("SELECT 1 FROM sqlite_master WHERE name = 'kine' AND type = 'table' AND rootpage > 0")
    if not tables.fetchone() or not stored.keys() >= _COLUMNS or stored["id"] != ("INTEGER", 1):
        raise _damaged("it has no table kine with the expected columns")
    (verdict,) = database.execute("PRAGMA integrity_check(1)").fetchone()
    if verdict != "ok":
        raise _damaged(ascii(verdict.rpartition("\n")[2])[1:-1])


def _events(rows: Iterator[tuple[Any, ...]], ttls: dict[int, int]) -> Iterator[Event]:
    """Yield each row as a put, and collect the leases in `ttls`."""
    previous = _MAX_REVISION + 1
    for revision, key, created, lease, value in rows:
        is_in_order = _is_within(revision, 1, previous - 1)
        if not (is_in_order and key and _is_within(created, 0, revision) and _is_within(lease, 0, _MAX_TTL_S)):
            raise _damaged(f"row {revision!a} of the table kine is invalid")
        previous = revision
        ttls[lease] = lease
        yield put_event(key, value or b"", revision, created=created, lease=lease)


def _is_within(value: object, lowest: int, highest: int) -> bool:
    return isinstance(value, int) and lowest <= value <= highest


def _damaged(reason: str) -> DamagedError:
    hint = "Use another backup. If new backups are damaged too, run `PRAGMA integrity_check` on the server's state.db."
    return DamagedError("sqlite_damaged", f"the SQLite database is unusable: {reason[:300]}", hint=hint)
