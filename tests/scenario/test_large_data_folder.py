"""Listing one cluster's backups does not get slower with the other clusters in a data folder."""

import time
from datetime import timedelta
from pathlib import Path

import pytest

from builders.data_folders import data_folder
from builders.folder_user import FolderUser
from builders.history import entry
from builders.runs import NOON
from builders.specs import cluster_spec
from builders.stored_history import write_backups
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.fleet.registry.clusters import apply_cluster

pytestmark = pytest.mark.exhaustive


def user_with(folder: Path, clusters: int) -> FolderUser:
    """Each cluster has 100 backups. Their files are not synced, which would take minutes."""
    user, buckets = FolderUser(folder, ()), {"snapshots": MemoryBucket(), "secrets": MemoryBucket()}
    with data_folder(user.data) as opened:
        for name in (f"prod-{number + 1}" for number in range(clusters)):
            apply_cluster(opened.services, cluster_spec(name), check_credentials=False)
            history = (entry(NOON - timedelta(hours=age), cluster=name) for age in range(100))
            write_backups(buckets["snapshots"], buckets["secrets"], history)
    for side, bucket in buckets.items():
        for info in bucket.list(""):
            path = user.data / side / info.key
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(bucket.read(info.key))
    return user


def seconds_to_list(user: FolderUser) -> float:
    began = time.perf_counter()
    assert len(user.json("backup list prod-1")["backups"]) == 100
    return time.perf_counter() - began


def test_with_50_clusters_a_list_takes_at_most_half_as_long_again(tmp_path: Path) -> None:
    users = user_with(tmp_path / "alone", 1), user_with(tmp_path / "fleet", 50)
    alone, in_fleet = map(min, zip(*([seconds_to_list(each) for each in users] for _ in range(5)), strict=True))
    assert in_fleet <= 1.5 * alone
    print(f"alone {alone:.2f} s, among 50 clusters {in_fleet:.2f} s")  # noqa: T201 - shown by pytest -s
