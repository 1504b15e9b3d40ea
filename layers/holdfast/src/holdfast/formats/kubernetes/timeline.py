"""The versions of one key over a series of backups, stored as the points at which the key changed."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from operator import itemgetter

# A backup id, and the version that the key has from that backup on. The version is empty if the key is absent.
type Point = tuple[bytes, bytes]

_backup_of = itemgetter(0)


def spans(points: Sequence[Point], backups: Sequence[bytes]) -> Iterator[tuple[int, int, bytes]]:
    """Yield (start, end, version) for each slice of the sorted `backups` in which the key exists unchanged."""
    current = TimelineMerger(backups, ()).merge(points, {})
    bounds = [*(bisect_left(backups, backup) for backup, _ in current), len(backups)]
    for index, (_, version) in enumerate(current):
        if version:
            yield bounds[index], bounds[index + 1], version


class TimelineMerger:
    """Updates timelines when the set of backups changes.

    `kept` are the backups that the timelines already cover, and `added` are the backups to add. An added backup may be
    older than a kept one. Both lists are sorted, and no backup is in both.
    """

    def __init__(self, kept: Sequence[bytes], added: Sequence[bytes]) -> None:
        self._kept = kept
        self._absent = dict.fromkeys(added, b"")
        # The first kept backup after each added one. From there on, a key's existing timeline applies again.
        self._resumed = {kept[index] for backup in added if (index := bisect_left(kept, backup)) < len(kept)}

    def merge(self, points: Sequence[Point], versions: Mapping[bytes, bytes]) -> list[Point]:
        """Return a key's updated timeline, or [] if no backup has the key.

        `points` is the existing timeline, and `versions` maps added backups to the key's version in each.
        """
        kept = self._kept
        states = {
            kept[index]: version for backup, version in points if (index := bisect_left(kept, backup)) < len(kept)
        }
        for backup in self._resumed:
            before = bisect_right(points, backup, key=_backup_of)
            states[backup] = points[before - 1][1] if before else b""
        merged: list[Point] = []
        previous = b""
        for backup, version in sorted({**states, **self._absent, **versions}.items()):
            if version != previous:
                merged.append((backup, version))
                previous = version
        return merged


class TimelineJoiner:
    """Joins a key's timelines from several files, each of which answers for other backups."""

    def __init__(self, backups_by_file: Sequence[Iterable[bytes]]) -> None:
        ordered = sorted((backup, file) for file, backups in enumerate(backups_by_file) for backup in backups)
        runs = ((file, [backup for backup, _ in run]) for file, run in groupby(ordered, itemgetter(1)))
        self._runs = [(file, backups[0], backups[-1]) for file, backups in runs]

    def join(self, timelines: Mapping[int, Sequence[Point]]) -> list[Point]:
        """Return one timeline, given each file's by its number. Consecutive points may have the same version."""
        joined: list[Point] = []
        for file, first, last in self._runs:
            points = timelines.get(file, ())
            start, end = bisect_right(points, first, key=_backup_of), bisect_right(points, last, key=_backup_of)
            joined.append((first, points[start - 1][1] if start else b""))
            joined += points[start:end]
        return joined
