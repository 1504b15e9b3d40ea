"""The chain of history files, compared with a model that remembers every backup's objects."""

import random
from collections import Counter
from datetime import timedelta
from itertools import groupby
from pathlib import Path

import pytest

from builders.backup_store import backup_store
from builders.object_search import find_objects
from builders.services import START
from builders.specs import cluster_spec
from holdfast.adapters.storage.sorted_file import write_sorted
from holdfast.catalogue.catalog import list_backups, load_manifest
from holdfast.catalogue.removal import remove_backup
from holdfast.formats.snapshot.source import BytesSource
from holdfast.objects.find import recent_deletions
from holdfast.objects.history import newest_history
from holdfast.objects.index import Entry, digest_of, write_index
from holdfast.objects.indexing import index_backups, index_verified_backup

type Revisions = dict[str, int]


class Cluster:
    """Backups of Secrets, with the revision of each Secret in each backup."""

    def __init__(self, work_dir: Path) -> None:
        self.store = backup_store(cluster_spec("prod-1"))
        self.services, self.work_dir = self.store.services, work_dir
        self.model: dict[str, Revisions] = {}
        self.hours = 0

    def back_up(self, revisions: Revisions, *, history: bool = True) -> str:
        self.hours += 1
        backup = self.store.put("prod-1", START - timedelta(hours=1000 - self.hours))
        self.model[backup] = dict(revisions)
        manifest, _ = load_manifest(self.services.reader, "prod-1", backup)
        entries = (
            Entry(f"/registry/secrets/shop/{name}".encode(), revision, 9, digest_of(b"%d" % revision), 1)
            for name, revision in revisions.items()
        )
        write_index(self.services.writer, manifest, entries, None)
        if history:
            index_verified_backup(self.services, manifest, BytesSource(b""), self.work_dir)
        return backup

    def remove(self, backup: str) -> None:
        remove_backup(self.services, "prod-1", backup)
        del self.model[backup]

    def files(self) -> int:
        history = newest_history(self.services.reader, "prod-1", self.model)
        return len(history.files) if history else 0

    def assert_find_agrees(self) -> None:
        expected = []
        for name in sorted({name for revisions in self.model.values() for name in revisions}):
            timeline = [(backup, revisions.get(name)) for backup, revisions in self.model.items()]
            for revision, run in groupby(timeline, lambda point: point[1]):
                backups = [backup for backup, _ in run]
                expected += [(name, revision, backups[0], backups[-1])] if revision else []
        search = find_objects(self.services, "prod-1", "*")
        found = [(obj.name, v.revision, v.first_backup, v.last_backup) for obj in search.objects for v in obj.versions]
        assert (found, search.unindexed) == (expected, ())

    def assert_deletions_agree(self) -> None:
        last_seen = {name: backup for backup, revisions in self.model.items() for name in revisions}
        expected = Counter(backup for backup in last_seen.values() if backup != max(self.model))
        deletions = recent_deletions(self.services.reader, "prod-1", list_backups(self.services.reader, "prod-1"))
        assert [(each.last_backup, each.objects) for each in deletions] == sorted(expected.items(), reverse=True)[:5]


@pytest.mark.parametrize("seed", range(2))
def test_find_is_right_whichever_backups_retention_removes(seed: int, tmp_path: Path) -> None:
    rng, cluster, revisions, longest = random.Random(seed), Cluster(tmp_path), dict[str, int](), 0
    for step in range(1, 70):
        for name in (f"s{number}" for number in range(25)):
            if rng.random() < (0.9 if name in revisions else 0.1):
                revisions[name] = rng.randrange(1, 10**9)
            elif rng.random() < 0.3:
                revisions.pop(name, None)
        if rng.random() < 0.1:
            cluster.back_up(revisions, history=False)
        cluster.back_up(revisions)
        cluster.assert_deletions_agree()
        if step > 20 and rng.random() < 0.3:
            for backup in rng.sample(list(cluster.model), rng.randrange(1, 5)):
                cluster.remove(backup)
        cluster.assert_find_agrees()
        longest = max(longest, cluster.files())
    assert longest > 1


def test_most_files_are_small_and_the_chain_stays_short(tmp_path: Path) -> None:
    rng, cluster = random.Random(0), Cluster(tmp_path)
    covered = 0
    for _ in range(140):
        backup = cluster.back_up({f"s{number}": rng.randrange(1, 10**9) for number in range(20)})
        history = newest_history(cluster.services.reader, "prod-1", [backup])
        assert history
        covered += len(history.backups)
        assert cluster.files() <= 3
    assert covered / 140 < 15  # it would be 70 if each file covered all backups
    cluster.assert_find_agrees()


def test_backups_that_were_indexed_together_outlast_the_newest_of_them(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path)
    ids = [cluster.back_up({"a": number // 3 + 1}, history=False) for number in range(20)]
    assert index_backups(cluster.services, "prod-1", tmp_path).indexed == ids
    for backup in (ids[19], ids[15]):
        cluster.remove(backup)
    cluster.assert_find_agrees()


def test_a_history_of_an_earlier_release_is_read_and_continued(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path)
    ids = [cluster.back_up({"a": 7}, history=False) for _ in range(2)]
    line = f"a\t/registry/secrets/shop/\t{ids[0]}=7,9,{digest_of(b'7')}\n".encode()
    summary = {"backups": ids, "deletions": []}
    write_sorted(cluster.services.writer, f"prod-1/{ids[1]}/objects.history", [line], lambda: summary)
    cluster.assert_find_agrees()
    cluster.back_up({"a": 7})
    cluster.assert_find_agrees()


def test_the_next_backup_repairs_a_damaged_older_file(tmp_path: Path) -> None:
    rng, cluster = random.Random(0), Cluster(tmp_path)
    while cluster.files() < 2:
        cluster.back_up({f"s{number}": rng.randrange(1, 10**9) for number in range(20)})
    cluster.services.bucket.put(f"prod-1/{list(cluster.model)[-2]}/objects.history", b"damaged")
    cluster.back_up({"s0": 1})
    cluster.assert_find_agrees()
