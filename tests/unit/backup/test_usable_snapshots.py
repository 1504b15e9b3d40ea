"""Unrelated files on a node do not prevent the cluster's newest snapshot from being adopted."""

import pytest

from builders.services import START
from holdfast.backup.usable_snapshots import leading_misnamed_files
from holdfast.models.node import OwnSnapshot

SNAPSHOT = "etcd-snapshot-s1-1766484000"


def on_node(*files: str) -> list[OwnSnapshot]:
    return [
        OwnSnapshot(name=file.removesuffix(".zip"), node="s1", path=f"/snapshots/{file}", size=1, taken_at=START)
        for file in files
    ]


@pytest.mark.parametrize(
    ("files", "skipped"),
    [
        (["notes.txt", "etcd.db.old", SNAPSHOT, "older.txt"], ["notes.txt", "etcd.db.old"]),
        (["before-the-upgrade.zip", SNAPSHOT], []),
        (["2026-12-23T10:00:00Z_etcd", "x"], []),
        (["copy", "another-copy"], []),
        ([], []),
    ],
)
def test_files_with_other_names_are_skipped_if_there_is_a_snapshot(files: list[str], skipped: list[str]) -> None:
    found = leading_misnamed_files(on_node(*files))
    assert [each.snapshot.name for each in found] == skipped
    assert all(each.snapshot.path in each.finding.text for each in found)
