"""Timelines, compared with a plain table of every backup's version."""

import random

from holdfast.formats.kubernetes.timeline import Point, TimelineMerger, spans


def test_backups_can_be_added_and_removed_in_any_order() -> None:
    rng = random.Random(28)
    for _ in range(300):
        table = {b"%02d" % number: rng.choice((b"", b"a", b"a", b"b")) for number in range(12)}
        covered: list[bytes] = []
        points: list[Point] = []
        for _ in range(6):
            kept = [each for each in covered if rng.random() < 0.8]
            added = [each for each in table if each not in kept and rng.random() < 0.3]
            points = TimelineMerger(kept, added).merge(points, {each: table[each] for each in added if table[each]})
            covered = sorted(kept + added)
            remaining = [each for each in covered if rng.random() < 0.8]
            found = {each: version for start, end, version in spans(points, remaining) for each in remaining[start:end]}
            assert found == {each: table[each] for each in remaining if table[each]}
            assert {backup for backup, _ in points} <= set(covered)
