"""Retention and `holdfast recover` keep the log together with its bases."""

from dataclasses import replace
from datetime import timedelta

import pytest

from builders.continuous_log import CLUSTER, LoggedCluster, logged_cluster
from builders.log_proofs import proved_backup
from builders.services import MemoryServices
from doubles.memory_signing import MemorySigningKey
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.retention import plan_retention
from holdfast.common.naming import MANIFEST, backup_key
from holdfast.continuous.log import list_log, open_log
from holdfast.continuous.rollup import roll_up
from holdfast.continuous.timeline import read_timeline, report_timeline
from holdfast.errors import RefusedError
from holdfast.fleet.recovery.execution import recover
from holdfast.fleet.recovery.plan import plan_recovery
from holdfast.fleet.recovery.source import Source
from holdfast.models.backup import SecretsBundle
from holdfast.models.cluster import LockSpec
from holdfast.models.evidence import InstallationFacts
from holdfast.models.retention import RetentionSpec
from holdfast.models.schedule import CONTINUOUS_PURPOSES
from holdfast.runs.audit.recording import reconcile


def configure(cluster: LoggedCluster, **changes: object) -> LoggedCluster:
    clusters = cluster.services.clusters
    clusters.put(clusters.get(CLUSTER).model_copy(update=changes), replace=True)
    return cluster


def sparing_cluster() -> LoggedCluster:
    """Return a cluster whose rules keep one backup, and whose log is kept for 20 hours."""
    return configure(logged_cluster(keep="20h"), retention=RetentionSpec(keep_last=1, keep_at_least=1))


def live(cluster: LoggedCluster, periods: int) -> list[str]:
    """Take a backup, which applies retention, and roll up once in every period of 12 hours."""
    backups = []
    for _ in range(periods):
        backups.append(cluster.backup())
        for hours in (0.1, 11.9):
            cluster.put("/registry/configmaps/default/a")
            cluster.capture(timedelta(hours=hours))
        roll_up(cluster.services, CLUSTER)
    return backups


def test_retention_keeps_the_bases_of_the_window_and_removes_the_older_log() -> None:
    cluster = sparing_cluster()
    backups = live(cluster, 6)
    verdicts = plan_retention(cluster.services, CLUSTER).plan.verdicts
    assert [(each.backup_id, each.reason) for each in verdicts] == [
        (backups[5], "recurring: one of the newest 1"),
        (backups[4], "continuous: a base for the points after it"),
        (backups[3], "continuous: the base for the oldest points of its range"),
    ]
    (found,) = read_timeline(cluster.services.reader, CLUSTER).ranges
    assert (found.bases[0].backup_id, found.last_revision) == (backups[3], cluster.revision)
    files = list_log(cluster.services.reader, CLUSTER)
    assert min(file.last for file in files) == found.first_revision
    signatures = [key for key in cluster.services.bucket.objects if key.endswith(".rollup.sig")]
    assert len(signatures) == sum(file.kind == "rollup" for file in files)


def test_a_base_whose_snapshot_is_gone_replaces_no_older_one() -> None:
    cluster = sparing_cluster()
    backups = live(cluster, 3)
    cluster.services.bucket.remove([f"{CLUSTER}/{backups[1]}/snapshot.db.zst"])
    live(cluster, 1)
    assert read_timeline(cluster.services.reader, CLUSTER).ranges[0].bases[0].backup_id == backups[0]


def back_up_hourly(cluster: LoggedCluster, hours: int) -> list[str]:
    """The first backup is at 15:43, so the next two are in the same period of six hours."""
    backups = []
    for _ in range(hours):
        backups.append(proved_backup(cluster).backup_id)
        cluster.put("/registry/configmaps/default/a")
        cluster.capture(timedelta(hours=1))
    return backups


def test_the_backup_after_a_damaged_file_stays_because_no_older_one_reaches_its_points() -> None:
    cluster = sparing_cluster()
    bucket = cluster.services.bucket
    back_up_hourly(cluster, 1)
    damaged = list_log(bucket, CLUSTER)[-1].key
    bucket.put(damaged, bucket.read(damaged)[:-5] + b"12345")
    cluster.put("/registry/configmaps/default/b")
    after, *_ = back_up_hourly(cluster, 3)

    timeline = report_timeline(cluster.services, CLUSTER)
    assert timeline.ranges[-1].bases[0].backup_id == after
    assert [gap.reason for gap in timeline.gaps] == ["damaged"]


def test_the_backup_with_both_keys_of_a_rotation_stays() -> None:
    cluster = sparing_cluster()
    bucket, backups = cluster.services.bucket, []
    for keys in (["aescbc:old"], ["aescbc:old", "aescbc:new"], ["aescbc:old", "aescbc:new"], ["aescbc:new"]):
        backups += back_up_hourly(cluster, 1)
        manifest, _ = load_manifest(bucket, CLUSTER, backups[-1])
        sizes = {"size": 1, "files": 1, "object_sha256": "0" * 64, "compression": "zstd"}
        bundle = SecretsBundle.model_validate({"node": "n1", "key": "n1", "encryption_keys": keys, **sizes})
        body = manifest.model_copy(update={"bundles": (bundle,)}).model_dump_json().encode()
        bucket.put(backup_key(CLUSTER, backups[-1], MANIFEST), body)

    (found,) = read_timeline(bucket, CLUSTER).ranges
    assert [base.backup_id for base in found.bases] == [backups[0], backups[1], backups[3]]


def test_a_locked_log_stays_with_its_base() -> None:
    cluster = configure(sparing_cluster(), lock=LockSpec(mode="governance", days=30))
    backups = live(cluster, 6)
    (found,) = read_timeline(cluster.services.reader, CLUSTER).ranges
    assert [base.backup_id for base in found.bases] == backups


def test_the_log_expires_after_continuous_backup_is_turned_off() -> None:
    cluster = sparing_cluster()
    live(cluster, 1)
    configure(cluster, continuous=None).backup()
    assert read_timeline(cluster.services.reader, CLUSTER).ranges
    cluster.services.clock.advance(timedelta(days=8))
    cluster.backup()
    assert list(cluster.services.bucket.list(f"{CLUSTER}/log/")) == []


def test_a_recovered_cluster_captures_nothing_until_it_is_resumed() -> None:
    services = logged_cluster().services
    reconcile(services, InstallationFacts())
    services.clusters.remove(CLUSTER)
    assert recover(services, plan_recovery(services)) == ()
    capture, rollup = (services.schedules.get(CLUSTER, purpose) for purpose in CONTINUOUS_PURPOSES)
    assert (capture and capture.enabled, rollup and rollup.expression) == (False, "rate(1 hour)")


def test_recover_brings_the_log_of_the_copied_backups_and_signs_only_what_was_signed() -> None:
    cluster = logged_cluster()
    live(cluster, 3)
    signed = cluster.revision
    cluster.put("/registry/configmaps/default/a")
    cluster.capture()
    old, new = cluster.services, MemoryServices(clock=cluster.services.clock)
    new.clusters.put(old.clusters.get(CLUSTER), replace=True)
    assert old.signing.key is not None
    source = Source("old", old.bucket, trusted=(old.signing.key.public_key(),))
    plan = plan_recovery(new, source, newest=2)
    assert [finding.code for finding in plan.findings] == ["log_unsigned", "access_unknown"]
    assert recover(new, plan, source) == ()
    assert len(list_log(new.reader, CLUSTER)) == plan.clusters[0].log_files
    (found,) = read_timeline(new.reader, CLUSTER).ranges
    assert (len(found.bases), found.last_revision) == (2, cluster.revision)
    log = open_log(new, CLUSTER, found.timeline)
    expected = [event for event in cluster.history if found.first_revision < event.revision <= signed]
    assert list(log.events(found.first_revision, signed)) == expected
    with pytest.raises(RefusedError, match="cannot be authenticated"):
        list(log.events(signed, cluster.revision))
    assert not plan_recovery(new, source, newest=2).has_work

    new.bucket.remove([info.key for info in new.bucket.list(f"{CLUSTER}/log/")])
    untrusted = replace(source, trusted=(MemorySigningKey().public_key(),))
    findings = recover(new, plan_recovery(new, untrusted, newest=2), untrusted)
    assert [finding.code for finding in findings] == ["log_damaged"]
    assert {file.kind for file in list_log(new.reader, CLUSTER)} == {"segment"}


@pytest.mark.parametrize("case", ["its proof never ran", "it was running when the window starts"])
def test_the_backup_after_a_damaged_file_also_stays_if(case: str) -> None:
    cluster = sparing_cluster()
    bucket = cluster.services.bucket
    back_up_hourly(cluster, 1)
    damaged = list_log(bucket, CLUSTER)[-1].key
    bucket.put(damaged, bucket.read(damaged)[:-5] + b"12345")
    cluster.put("/registry/configmaps/default/b")
    after = cluster.backup() if case == "its proof never ran" else proved_backup(cluster).backup_id
    manifest, _ = load_manifest(bucket, CLUSTER, after)
    snapshot = manifest.snapshot.model_copy(update={"finished_at": manifest.snapshot.started_at + timedelta(minutes=2)})
    body = manifest.model_copy(update={"snapshot": snapshot}).model_dump_json().encode()
    bucket.put(backup_key(CLUSTER, after, MANIFEST), body)
    revision = cluster.put("/registry/configmaps/default/c")
    cluster.capture(timedelta(hours=1))
    if case != "its proof never ran":
        cluster.capture(snapshot.started_at + timedelta(hours=20, minutes=1) - cluster.services.clock.now)

    cluster.backup()

    (found,) = read_timeline(bucket, CLUSTER).ranges
    assert found.base_for(revision - 1).backup_id == after
