"""Predicting HashKV after a restore. The expected values come from a real etcd 3.5.30 (tests/data/README.md)."""

import pytest
import zstandard

from builders.bolt_writer import Items, delete, etcd_database, put, revision_bump
from builders.real_etcd import DATA
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.source import BytesSource
from holdfast.models.database import DatabaseSummary
from holdfast.models.etcd import HashKV
from holdfast.restore.execution.rules.restored_hash import hash_after_restore


def summary(database: bytes) -> DatabaseSummary:
    return read_summary(BytesSource(database), "0" * 64, len(database) + 32)


def test_predicted_hash_matches_a_real_restored_etcd() -> None:
    backup = summary(zstandard.decompress((DATA / "raised.db.zst").read_bytes())[:-32])
    expected = HashKV(hash=2875435856, revision=6000106, compact_revision=6000106)
    assert hash_after_restore(backup, 3_000_000) == expected
    assert hash_after_restore(backup, 0) == backup.hash_kv


@pytest.mark.parametrize("history", [[put(2, b"a", b"old")], [put(2, b"b"), delete(3, b"b")], [revision_bump(3)]])
def test_history_deletions_and_earlier_restores_do_not_count(history: Items) -> None:
    newest = put(9, b"a", b"new")
    found = summary(etcd_database([*history, newest], scheduled=3))
    assert hash_after_restore(found, 100) == hash_after_restore(summary(etcd_database([newest])), 100)


def test_no_hash_is_predicted_from_an_older_report() -> None:
    report = summary(etcd_database([put(2, b"a")])).model_dump()
    del report["living_crc"]
    assert hash_after_restore(DatabaseSummary.model_validate(report), 100) is None


def test_no_hash_is_predicted_if_compaction_removed_the_last_record() -> None:
    """The last record was a deletion, so etcdutl adds the bump to the revision of the record before it."""
    assert hash_after_restore(summary(etcd_database([put(2, b"a")], finished=3)), 100) is None
