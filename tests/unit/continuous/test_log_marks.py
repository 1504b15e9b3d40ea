"""A mark of damage, or an invalid record, never keeps an intact log from being recovered."""

from dataclasses import replace

import pytest

from builders.captured_cluster import CapturedCluster, captured_cluster
from builders.continuous_log import CLUSTER
from builders.machine import run_merges
from builders.services import MemoryServices
from holdfast.adapters.signing.base import Signing
from holdfast.common.log_keys import records_key
from holdfast.continuous.damage import mark_damaged_files
from holdfast.continuous.merge_runs import merge_point
from holdfast.continuous.timeline import report_timeline
from holdfast.errors import DamagedError
from holdfast.fleet.recovery.execution import recover
from holdfast.fleet.recovery.plan import plan_recovery
from holdfast.fleet.recovery.source import Source
from holdfast.models.continuous import RecoveryTarget


def merge(cluster: CapturedCluster, revision: int) -> object:
    services = cluster.services
    target = RecoveryTarget(revision=revision)
    return merge_point(services, CLUSTER, target, "anna", sleep=lambda _: run_merges(services))


def test_trusting_the_old_key_as_the_hint_says_brings_its_points_back() -> None:
    cluster = captured_cluster()
    services = cluster.services
    cluster.hours(2)
    revision, old_key = cluster.revision, services.signing.key
    cluster.hours(2)
    services.signing = MemoryServices().signing
    with pytest.raises(DamagedError, match="trusted key"):
        merge(cluster, revision)
    cluster.hours(1)
    assert "damaged" in cluster.gaps()

    assert old_key is not None
    services.signing = Signing(services.signing.key, (old_key.public_key(),))

    assert merge(cluster, revision)
    cluster.hours(1)
    assert (cluster.gaps(), revision in cluster.offered()) == ([], True)


def test_recover_copies_an_intact_file_whose_mark_a_replica_still_has() -> None:
    cluster = captured_cluster()
    cluster.hours(3)
    old, new = cluster.services, MemoryServices(clock=cluster.services.clock)
    ranges, signing = cluster.timeline().ranges, old.signing
    old.signing = MemoryServices().signing
    assert mark_damaged_files(old, CLUSTER, cluster.files("rollup")[1:2])
    new.clusters.put(old.clusters.get(CLUSTER), replace=True)
    assert signing.key is not None
    source = replace(Source("old", old.bucket), trusted=(signing.key.public_key(),))
    recover(new, plan_recovery(new, source), source)
    assert report_timeline(new, CLUSTER).ranges == ranges


def test_a_record_with_an_impossible_date_is_reported_and_replaced_without_keys() -> None:
    cluster = captured_cluster()
    cluster.hours(1)
    cluster.services.signing = Signing()
    bucket, key, timeline = cluster.services.bucket, records_key(CLUSTER), cluster.files("rollup")[0].timeline
    bucket.put(key, bucket.read(key).replace(timeline[:8].encode(), b"20269999"))
    assert (cluster.point(newest=True).revision, cluster.has_alarm()) == (cluster.revision, True)
    cluster.hours(1)
    assert not cluster.has_alarm()
