"""Resolving a time, a revision or a deletion to a point of the continuous log."""

import random
import shlex
from datetime import datetime, timedelta
from typing import Any

import pytest

from builders.continuous_log import CLUSTER
from builders.logged_objects import ENCRYPTED, TERMINATING, LoggedObjects, logged_objects
from builders.object_backups import RestrictedBucket
from holdfast.catalogue.catalog import load_manifest
from holdfast.common.naming import MANIFEST, SNAPSHOT, backup_key
from holdfast.common.times import parse_time
from holdfast.continuous.log import list_log, store_segment
from holdfast.continuous.rules.targets import describe_point
from holdfast.continuous.timeline import read_timeline
from holdfast.errors import HoldfastError, RefusedError

SECOND = timedelta(seconds=1)


def _busy_minutes(objects: LoggedObjects, seed: int, *, skew: float = 0, slow: float = 0) -> dict[int, datetime]:
    """Simulate two leader elections and other writes, and return when each revision was really written."""
    chance, start, clock = random.Random(seed), objects.now, objects.cluster.services.clock
    schedule: list[tuple[float, str, float]] = [(chance.uniform(0, 180), "", 0) for _ in range(200)]
    schedule += [(60.0 * minute, "capture", 0) for minute in (1, 2, 3)]
    for lease in ("kube-scheduler", "kube-controller-manager"):
        sent = chance.uniform(0, 2)
        while sent < 177:
            stored = sent + (chance.uniform(0, slow) if chance.random() < 0.2 else 0) + chance.uniform(0.005, 0.05)
            schedule.append((stored, lease, sent))
            sent = stored + 2
    written = {}
    for stored, what, sent in sorted(schedule):
        clock.now = max(clock.now, start + stored * SECOND)
        if what == "capture":
            objects.cluster.capture(timedelta())
        elif what:
            written[objects.renew(what, start + (sent + skew) * SECOND)] = clock.now
        else:
            written[objects.put("configmaps/shop/busy", "ConfigMap")] = clock.now
    return written


@pytest.mark.parametrize(("skew", "slow", "precision"), [(0, 0, 3), (0, 1.7, 7), (-20, 0, 61), (20, 0, 61)])
def test_a_time_is_never_matched_late_and_the_point_says_how_early(skew: float, slow: float, precision: int) -> None:
    objects = logged_objects()
    start = objects.now
    written = _busy_minutes(objects, 1, skew=skew, slow=slow)
    for seconds in range(1, 180, 7):
        moment = start + seconds * SECOND
        point = objects.point(at=moment)

        assert written.get(point.revision, start) <= moment
        assert moment - precision * SECOND <= point.at <= min(moment, written[point.revision + 1])
        assert ("Leases were ignored" in " ".join(point.notes)) is bool(skew)
        assert point.at == moment or "may be missing" in point.notes[0]


def test_with_encrypted_leases_a_time_is_matched_to_the_capture_before_it() -> None:
    objects = logged_objects()
    before, start = objects.cluster.revision, objects.now
    objects.cluster.put("/registry/leases/kube-system/kube-scheduler", ENCRYPTED)
    objects.cluster.capture()
    objects.cluster.capture()

    point = objects.point(at=start + 39.5 * SECOND)

    assert point.revision == before
    assert "captures alone. Writes in the last 40 s" in point.notes[0]
    idle = objects.point(at=start + 90 * SECOND)
    assert (idle.revision, idle.at, idle.notes) == (before + 1, start + 90 * SECOND, ())


def test_a_capture_that_fell_behind_dates_none_of_its_writes() -> None:
    objects = logged_objects()
    cluster = objects.cluster
    caught_up = cluster.capture()
    objects.wait(30)
    objects.put("configmaps/shop/a", "ConfigMap")
    behind = caught_up.model_copy(update={"polls": ()})
    store_segment(cluster.services.bucket, behind, cluster.history[-1:])
    objects.wait(30)
    cluster.capture()

    for seconds in (0, 10):
        assert objects.point(at=caught_up.until + seconds * SECOND).revision == caught_up.last


def _delete_shop(objects: LoggedObjects) -> int:
    """Delete the namespace as Kubernetes does, and return the revision of the request."""
    requested = objects.put("namespaces/shop", "Namespace", TERMINATING)
    objects.delete("deployments/shop/web")
    objects.cluster.capture()
    objects.put("namespaces/shop", "Namespace", TERMINATING, status={"conditions": []})
    objects.delete("secrets/shop/login")
    objects.delete("namespaces/shop")
    objects.cluster.capture()
    return requested


@pytest.mark.parametrize("prefix", ["/registry", "/clusters/prod.example"])
def test_a_deletion_starts_with_its_request_and_an_object_names_the_namespace_that_took_it(prefix: str) -> None:
    objects = logged_objects(prefix)
    requested = _delete_shop(objects)

    for name in ("ns/shop", "Namespace/shop", "namespaces/shop"):
        point = objects.point(before_deletion=name, namespace="shop")
        assert (point.revision, point.notes) == (requested - 1, ())
    subjects = ["namespace/shop", "deployment/web in shop", "secret/login in shop"]
    assert [(each.action, each.subject) for each in point.next_changes] == [("delete", each) for each in subjects]
    web = objects.point(before_deletion="deployments.apps/web")
    assert web.revision == requested - 1
    assert web.notes[1].endswith(f"--revision {requested}")
    objects.put("configmaps/other/late", "ConfigMap")
    objects.put("namespaces/other", "Namespace", TERMINATING)
    for _ in range(3):
        objects.cluster.capture()
    objects.delete("configmaps/other/late")
    objects.cluster.capture()
    assert objects.point(before_deletion="cm/late").notes[0].endswith("--before-deletion namespace/other")


def test_a_deletion_is_found_while_it_is_stuck_and_when_it_ends_days_later_or_after_a_gap() -> None:
    objects = logged_objects()
    requested = objects.put("namespaces/shop", "Namespace", TERMINATING)
    objects.cluster.capture()
    assert objects.point(before_deletion="ns/shop").revision == requested - 1

    for _ in range(40):
        objects.put("configmaps/default/other", "ConfigMap")
        objects.cluster.capture(timedelta(hours=2))
    objects.cluster.backup()
    objects.put("namespaces/shop", "Namespace", TERMINATING, status={})
    objects.cluster.capture()
    assert objects.point(before_deletion="ns/shop").revision == requested - 1

    objects.put("configmaps/default/lost", "ConfigMap")
    objects.cluster.start_timeline("gap")
    objects.cluster.backup()
    objects.delete("namespaces/shop")
    objects.cluster.capture()
    assert objects.point(before_deletion="ns/shop").revision == requested - 1


def test_a_deletion_that_began_before_the_log_is_refused() -> None:
    objects = logged_objects()
    objects.put("namespaces/shop", "Namespace", TERMINATING)
    objects.cluster.start_timeline("gap")
    objects.cluster.backup()
    objects.delete("namespaces/shop")
    objects.cluster.capture()

    with pytest.raises(RefusedError, match="the start of the deletion of namespace/shop is in a gap"):
        objects.point(before_deletion="ns/shop")


def test_of_several_deletions_the_newest_counts_and_the_namespace_must_be_clear() -> None:
    objects = logged_objects()
    for namespace in ("shop", "shop", "other"):
        objects.put(f"configmaps/{namespace}/settings", "ConfigMap")
        deleted = objects.delete(f"configmaps/{namespace}/settings")
        objects.cluster.capture()

    point = objects.point(before_deletion="cm/settings", namespace="shop")

    assert point.revision == deleted - 3
    assert "deleted at least 2 times" in point.notes[0]
    for name, code in {
        "cm/settings": "object_ambiguous",
        "cm/nothing": "deletion_unknown",
        "x/y": "kind_unknown",
    }.items():
        with pytest.raises(HoldfastError, match=code):
            objects.point(before_deletion=name)


def test_a_search_for_a_deletion_says_what_the_log_does_not_cover() -> None:
    objects = logged_objects()
    objects.delete("secrets/shop/login")
    objects.cluster.capture()
    objects.wait(3600)

    assert objects.point(before_deletion="secret/login").notes[0].startswith("The log ends at")
    with pytest.raises(HoldfastError, match="no deletion of deploy/web, but it ends at"):
        objects.point(before_deletion="deploy/web")

    objects.delete("deployments/shop/web")
    objects.cluster.start_timeline("gap")
    objects.cluster.backup()
    objects.cluster.capture()

    with pytest.raises(HoldfastError, match="but it has 1 gap") as error:
        objects.point(before_deletion="deploy/shop/web")
    assert error.value.hint.endswith(f"holdfast object find {CLUSTER} deploy/web -n shop")


def test_a_custom_resource_that_no_backup_defines_is_found_by_its_short_name_and_names_its_owner() -> None:
    objects = logged_objects()
    definition = "apiextensions.k8s.io/customresourcedefinitions/moorings.quay.example.com"
    objects.put(definition, "CustomResourceDefinition", spec={"names": {"kind": "Mooring", "shortNames": ["moor"]}})
    objects.put(
        "quay.example.com/moorings/shop/east", "Mooring", {"ownerReferences": [{"kind": "Deployment", "name": "web"}]}
    )
    objects.delete("deployments/shop/web")
    for _ in range(3):
        objects.cluster.capture()
    deleted = objects.delete("quay.example.com/moorings/shop/east")
    objects.delete(definition)
    objects.cluster.capture()

    point = objects.point(before_deletion="moor/east")

    assert point.revision == deleted - 1
    assert point.notes[-1].endswith("--before-deletion deployment/shop/web")


def test_the_deletion_of_an_encrypted_namespace_is_estimated_early() -> None:
    objects = logged_objects()
    cluster = objects.cluster
    secret = cluster.put("/registry/secrets/shop/login", ENCRYPTED)
    cluster.put("/registry/namespaces/shop", ENCRYPTED)
    cluster.capture(timedelta(hours=1))
    requested = cluster.put("/registry/namespaces/shop", ENCRYPTED)
    objects.delete("secrets/shop/login")
    cluster.put("/registry/namespaces/shop", ENCRYPTED)
    objects.delete("namespaces/shop")
    cluster.capture()

    point = objects.point(before_deletion="ns/shop")

    assert point.revision == requested - 1
    assert "is encrypted" in point.notes[0]
    assert objects.point(before_deletion="secret/login").revision == secret + 2


def test_the_next_changes_name_the_manager_and_leave_out_noise_and_values() -> None:
    objects = logged_objects()
    revision = objects.cluster.revision
    objects.renew("kube-scheduler", objects.now)
    objects.put("events/shop/web.1", "Event")
    objects.put("deployments/shop/web", "Deployment", by="controller", status={"ready": 1})
    for _ in range(2):
        objects.put("secrets/shop/login", "Secret", by="kubectl-edit", data={"password": "bmV3"})
    objects.put("configmaps/shop/new\x1b", "ConfigMap", by="helm")
    objects.cluster.capture()

    point = objects.point(revision=revision)

    assert [line.split("  ")[-1] for line in describe_point(point)[3:]] == [
        "update secret/login in shop by kubectl-edit",
        "create configmap/new� in shop by helm",
    ]
    assert "bmV3" not in point.model_dump_json()


def _refusal(objects: LoggedObjects, **target: Any) -> tuple[str, list[tuple[str, int]]]:
    """Return why a target is refused, and the timeline and revision to which each suggested command leads."""
    with pytest.raises(RefusedError) as refusal:
        objects.point(**target)
    options = [shlex.split(line)[-2:] for line in refusal.value.hint.splitlines() if "restore plan" in line]
    points = [
        objects.point(at=parse_time(value, now=objects.now, zone=None))
        if name == "--at"
        else objects.point(revision=value)
        for name, value in options
    ]
    return refusal.value.message, [(point.timeline, point.revision) for point in points]


def test_after_a_restore_both_histories_stay_reachable_and_a_refusal_offers_the_nearest_points() -> None:
    objects = logged_objects()
    cluster, restored = objects.cluster, objects.cluster.revision
    objects.put("configmaps/shop/a", "ConfigMap")
    cluster.capture()
    objects.wait(60)
    in_gap = objects.now
    cluster.revision, cluster.history = restored, cluster.history[:-1]
    cluster.start_timeline("restore")
    cluster.backup()
    for _ in range(2):
        objects.put("configmaps/shop/b", "ConfigMap")
    cluster.capture()
    old, new = read_timeline(cluster.services.reader, CLUSTER).ranges

    reused = objects.point(revision=restored + 1)
    assert reused.timeline == new.timeline
    assert "also existed before a restore" in reused.notes[0]
    earlier = objects.point(at=parse_time(reused.notes[0].partition("--at ")[2], now=objects.now, zone=None))
    assert (earlier.timeline, earlier.revision) == (old.timeline, restored + 1)
    assert "from before that restore" in objects.point(at=old.end).notes[0]
    message, nearest = _refusal(objects, at=in_gap)
    assert message.endswith("in a gap in the log of prod-1: etcd was restored or reset")
    assert nearest == [(old.timeline, restored + 1), (new.timeline, restored)]
    for target in ({"at": old.start - SECOND}, {"revision": 1}):
        message, nearest = _refusal(objects, **target)
        assert ("before the first range" in message, nearest) == (True, [(old.timeline, restored)])
    for target in ({"at": new.end + SECOND}, {"revision": 999}):
        message, nearest = _refusal(objects, **target)
        assert ("after the last capture" in message, nearest) == (True, [(new.timeline, restored + 2)])


@pytest.mark.parametrize(("name", "body"), [(SNAPSHOT, None), (SNAPSHOT, b"cut"), (MANIFEST, b"{")])
def test_an_older_backup_is_the_base_if_the_newest_is_unusable(name: str, body: bytes | None) -> None:
    objects = logged_objects()
    bucket, older = objects.cluster.services.bucket, objects.point(revision=objects.cluster.revision).base
    revision = objects.put("configmaps/shop/a", "ConfigMap")
    newer = objects.cluster.backup()
    objects.cluster.capture()
    assert objects.point(revision=revision).base == newer

    key = backup_key(CLUSTER, newer, name)
    bucket.remove([key])
    if body:
        bucket.put(key, body)

    assert objects.point(revision=revision).base == older


def test_a_recent_target_reads_only_the_end_of_a_long_log() -> None:
    objects = logged_objects()
    services = objects.cluster.services
    for _ in range(100):
        objects.put("configmaps/shop/a", "ConfigMap")
        objects.cluster.capture(timedelta(hours=2))
    objects.cluster.backup()
    moment, requested = objects.now, _delete_shop(objects)
    bucket = RestrictedBucket.install(services)

    assert objects.point(before_deletion="ns/shop").revision == objects.point(at=moment).revision == requested - 1
    assert not any(bucket.fetched[file.key] for file in list_log(bucket, CLUSTER)[:60])


def test_the_newest_point_names_a_backup_that_started_before_the_last_capture_but_has_later_writes() -> None:
    objects = logged_objects()
    cluster = objects.cluster
    started_at = objects.now - SECOND
    objects.put("configmaps/shop/late", "ConfigMap")
    backup = cluster.backup()
    manifest, _ = load_manifest(cluster.services.reader, CLUSTER, backup)
    snapshot = manifest.snapshot.model_copy(update={"started_at": started_at})
    body = manifest.model_copy(update={"snapshot": snapshot}).model_dump_json().encode()
    cluster.services.bucket.put(backup_key(CLUSTER, backup, MANIFEST), body)

    assert f"Backup {backup} is newer" in " ".join(objects.point(newest=True).notes)


@pytest.mark.parametrize("fault", ["damage", "gap"])
def test_an_encrypted_namespace_whose_deletion_began_in_a_lost_part_is_not_taken_for_full(fault: str) -> None:
    objects = logged_objects()
    cluster, bucket = objects.cluster, objects.cluster.services.bucket
    cluster.put("/registry/namespaces/shop", ENCRYPTED)
    objects.delete("secrets/shop/login")
    if fault == "gap":
        cluster.start_timeline("gap")
    else:
        cluster.capture()
        damaged = list_log(bucket, CLUSTER)[-1].key
        bucket.put(damaged, bucket.read(damaged)[:-5] + b"12345")
    objects.put("configmaps/default/other", "ConfigMap")
    cluster.backup()
    for _ in range(10):
        objects.put("configmaps/default/other", "ConfigMap")
        cluster.capture()
    objects.delete("namespaces/shop")
    cluster.capture()

    with pytest.raises(RefusedError, match="the start of the deletion of namespace/shop"):
        objects.point(before_deletion="ns/shop")
