"""The conversion of kine's SQLite database. In scenario/test_k3s_sqlite.py, real etcd serves the result."""

import io
import random
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from builders.k3s_sqlite import kine_file
from holdfast.errors import DamagedError
from holdfast.formats.snapshot.kine import convert, read_sqlite_head
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.source import BytesSource
from holdfast.models.database import SqliteDatabase
from holdfast_emulator.machines.kine import Kine

VALUES = {f"/registry/configmaps/default/c{number}".encode(): b"%900d" % number for number in range(60)}


def converted(path: Path) -> dict[str, tuple[bytes, int]]:
    out = io.BytesIO()
    convert(path, out)
    return {each.key.decode(): (each.value, each.revision) for each in live_keys(BytesSource(out.getvalue()[:-32]))}


@pytest.mark.parametrize("seed", range(5))
def test_snapshot_has_the_keys_that_a_history_leaves(tmp_path: Path, seed: int) -> None:
    chance, path = random.Random(seed), tmp_path / "a b?#%.db"
    expected: dict[str, tuple[bytes, int]] = {}
    with closing(Kine(path)) as kine:
        kine.put("compact_rev_key_apiserver", b"1|40")
        for number in range(300):
            key, value = f"/registry/pods/é/{chance.randrange(30)}", chance.randbytes(chance.choice((0, 9, 9000)))
            if chance.random() < 0.3:
                kine.delete(key)
                expected.pop(key, None)
            else:
                expected[key] = value, kine.put(key, value, ttl=chance.choice((0, 15)))
            if number == 200:
                kine.compact(150)
        kine.fill_gap()
        revision = kine.revision()
    assert converted(path) == expected
    assert convert(path, io.BytesIO()) == SqliteDatabase(revision=revision, compact_revision=150)
    assert list(tmp_path.iterdir()) == [path]


ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT old.* FROM old, n"


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ("DROP TABLE kine", "no table kine"),
        ("DELETE FROM kine", "no valid revision"),
        ("UPDATE kine SET deleted = 1", "no keys"),
        (f"ALTER TABLE kine RENAME TO old; CREATE VIEW kine AS {ENDLESS}", ""),
        ("ALTER TABLE kine DROP COLUMN value; ALTER TABLE kine ADD value AS (zeroblob(1e9))", "no table kine"),
        ("ALTER TABLE kine RENAME TO old; CREATE TABLE kine AS SELECT * FROM old", "no table kine"),
        ("UPDATE kine SET lease = 'long' WHERE id = 9", "row 9"),
        ("UPDATE kine SET name = NULL WHERE id = 9", "row 9"),
        ("UPDATE kine SET created = 0, create_revision = 10 WHERE id = 9", "row 9"),
        ("UPDATE kine SET id = -9 WHERE id = 9", "row -9"),
        ("UPDATE kine SET id = 9223372036854775807 WHERE id = 9", "no valid revision"),
    ],
)
def test_database_that_kine_did_not_write_is_refused(tmp_path: Path, change: str, reason: str) -> None:
    path = kine_file(tmp_path / "state.db", VALUES)
    with closing(sqlite3.connect(path, isolation_level=None)) as database:
        database.executescript(change)
    with pytest.raises(DamagedError, match=f"unusable: .*{reason}") as refused:
        converted(path)
    assert refused.value.code == "sqlite_damaged"


def test_index_that_disagrees_with_the_table_is_damage(tmp_path: Path) -> None:
    """K3s would not find the key, although every page is well formed."""
    path = kine_file(tmp_path / "state.db", VALUES)
    path.write_bytes(path.read_bytes().replace(b"default/c42", b"default/c4Z", 1))
    with pytest.raises(DamagedError, match="index"):
        converted(path)


def test_random_damage_is_reported_or_loses_no_key(tmp_path: Path) -> None:
    path = kine_file(tmp_path / "state.db", dict.fromkeys(VALUES, b"v"))
    original, chance, keys, refusals = path.read_bytes(), random.Random(1), converted(path).keys(), 0
    used = [offset for offset, byte in enumerate(original) if byte]
    for _ in range(200):
        damaged = bytearray(original)
        damaged[chance.choice(used)] ^= 1 << chance.randrange(8)
        path.write_bytes(damaged)
        try:
            assert converted(path).keys() == keys
        except DamagedError:
            refusals += 1
    assert refusals > 100


def test_header_must_describe_the_whole_file(tmp_path: Path) -> None:
    body = kine_file(tmp_path / "state.db", VALUES).read_bytes()
    reported = SqliteDatabase(revision=63, compact_revision=0)
    head = read_sqlite_head(BytesSource(body), reported)
    assert (head.revision, head.compact_revision, head.page_size * head.high_water_pages) == (63, -1, len(body))
    for wrong in (body[:-4096], b"x" + body[1:]):
        with pytest.raises(DamagedError, match="header"):
            read_sqlite_head(BytesSource(wrong), reported)
