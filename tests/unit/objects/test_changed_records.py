"""Comparing two databases record by record agrees with comparing all their live keys."""

import random

import pytest

from builders.bolt_writer import delete, etcd_database, put
from holdfast.formats.snapshot.source import BytesSource
from holdfast.objects.changed_records import changed_entries
from holdfast.objects.index import scan

KEYS = [b"/registry/pods/shop/%s" % (b"x" * length) for length in (*range(1, 12), 107, 108, 300)]


@pytest.mark.parametrize("seed", range(4))
def test_the_changed_entries_are_those_of_two_full_scans(seed: int) -> None:
    rng = random.Random(seed)

    def record(revision: int) -> tuple[bytes, bytes]:
        key = rng.choice(KEYS)
        return (
            delete(revision, key) if rng.random() < 0.2 else put(revision, key, rng.randbytes(rng.choice((0, 9, 900))))
        )

    for _ in range(50):
        shared = [record(revision) for revision in range(2, rng.randrange(2, 60))]
        # Each side lacks some records, as after a compaction, and has others of its own, as after a restore.
        same = rng.choice((0.8, 0.99))
        sides = (
            [each if rng.random() < same else record(at) for at, each in enumerate(shared, 2) if rng.random() < same]
            for _ in range(2)
        )
        old, new = (BytesSource(etcd_database(records)) for records in sides)
        before, after = ({entry.key: entry for entry in scan(each)} for each in (old, new))
        pairs = {(before.get(key), after.get(key)) for key in KEYS}
        expected = {pair for pair in pairs if len({each and (each.revision, each.digest) for each in pair}) == 2}
        identical: list[bytes] = []
        assert set(changed_entries(old, new, identical.extend)) == expected
        changed = {entry.key for pair in expected for entry in pair if entry}
        assert sorted(identical) == sorted(entry.key for entry in scan(old) if entry.key not in changed)
