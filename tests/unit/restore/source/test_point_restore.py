"""A point of the continuous log becomes a backup once, and is restored like any other."""

import json
from collections.abc import Callable
from datetime import UTC, timedelta
from pathlib import Path

import pytest

from builders.command_line import holdfast
from builders.continuous_log import CLUSTER, LoggedCluster, logged_cluster
from builders.fake_node_backups import attach_transport
from builders.fake_node_restores import RestorableNodes
from builders.fake_nodes import nodes_spec
from builders.http_api import HttpApi
from builders.live_cluster import live_cluster
from builders.log_proofs import lose_last_write, proved_backup
from builders.machine import run_merges
from builders.messages import mentions
from builders.object_restores import stored_object
from builders.restore_machine import ChangeMachine
from builders.services import MemoryServices, services_with
from holdfast.adapters.notify.message import detail_type
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.api.chat.rules.chat_command import parse_command
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import list_backups, load_manifest, load_runbook, scan_objects
from holdfast.catalogue.holds import hold
from holdfast.catalogue.retention import apply_retention, plan_retention
from holdfast.catalogue.short_ids import resolve_backup_id
from holdfast.common.naming import SIGNATURE, backup_key
from holdfast.common.text.last_runs import last_failures
from holdfast.common.times import target_options
from holdfast.continuous.merge_runs import merge_point
from holdfast.continuous.rules.merges import MAX_BASE_BYTES, can_decrypt, has_other_keys, require_mergeable_size
from holdfast.continuous.rules.targets import parse_target
from holdfast.continuous.timeline import read_timeline
from holdfast.errors import HoldfastError
from holdfast.fleet.recovery.execution import recover
from holdfast.fleet.recovery.plan import plan_recovery
from holdfast.fleet.recovery.source import Source
from holdfast.models.backup import SecretsBundle
from holdfast.models.base import is_merged
from holdfast.models.continuous import MergedPoint, RecoveryTarget
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.models.retention import RetentionSpec
from holdfast.restore.records.run_state import load_plan
from holdfast.restore.started import start
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP

KEY = "/registry/configmaps/default/late"


class _ClusterWithNodes(LoggedCluster):
    nodes: RestorableNodes

    def backup(self, capture: Callable[[timedelta], object] | None = None) -> str:
        self.nodes.snapshot_file = self.snapshot()
        return super().backup(capture)


def cluster_with_nodes() -> _ClusterWithNodes:
    changes = {"continuous": ContinuousSpec(keep="1h"), "retention": RetentionSpec(keep_last=1, keep_at_least=1)}
    cluster = _ClusterWithNodes(services_with(nodes_spec().model_copy(update=changes)))
    cluster.services.bucket = MemoryBucket(clock=cluster.services.clock)
    cluster.nodes = RestorableNodes(cluster.services)
    attach_transport(cluster.nodes)
    cluster.put("/registry/namespaces/kube-system")
    cluster.start_timeline()
    return cluster


def write_then_delete(cluster: LoggedCluster) -> tuple[str, int]:
    """Take a backup, then create and delete a key. Return the backup and the revision that has the key."""
    base = cluster.backup()
    revision = cluster.put(KEY)
    cluster.capture()
    cluster.delete(KEY)
    cluster.capture()
    return base, revision


def merge(cluster: LoggedCluster, revision: int) -> MergedPoint:
    services = cluster.services
    services.clock.advance(timedelta(seconds=1))
    return merge_point(services, CLUSTER, RecoveryTarget(revision=revision), "a", sleep=lambda _: run_merges(services))


def planned(cluster: LoggedCluster, **fields: object) -> RestorePlan:
    """Run the Started state, and return the plan that waits for approval."""
    services, request = cluster.services, ChangeRequest.model_validate({"cluster": CLUSTER, **fields})
    now = services.clock()
    name = f"restore-{now:%H%M%S%f}"
    state = start(services, request, name, now, None)
    while state.poll:
        services.clock.advance(timedelta(seconds=state.poll.wait_s))
        run_merges(services)
        state = start(services, request, name, now, state.poll)
    return load_plan(services, state.run)


def test_point_is_merged_once_into_a_verified_backup_that_counts_for_nothing() -> None:
    cluster = cluster_with_nodes()
    services, (base, revision) = cluster.services, write_then_delete(cluster)
    cluster.nodes.unreachable = frozenset(nodes_spec().transport.node_names)

    merged = merge(cluster, revision).backup_id

    manifest, _ = load_manifest(services.reader, CLUSTER, merged)
    report = load_report(services.reader, CLUSTER, merged)
    assert (report.database.head.revision, report.database.live_keys) == (revision, 2)
    assert manifest.bundles == load_manifest(services.reader, CLUSTER, base)[0].bundles != ()
    assert manifest.bundles[0].key in load_runbook(services.reader, CLUSTER, merged)
    objects = set(services.bucket.objects)
    assert (merge(cluster, revision).backup_id, set(services.bucket.objects)) == (merged, objects)
    assert [each.backup_id for each in list_backups(services.reader, CLUSTER)] == [base]
    assert [each.backup_id for each in read_timeline(services.reader, CLUSTER).ranges[0].bases] == [base]
    assert [resolve_backup_id(services, CLUSTER, typed) for typed in ("latest", merged[-6:])] == [base, merged]
    assert mentions(holdfast("backup", "list", CLUSTER, services=services).stdout, merged, "verified, merged")
    assert "is gone" not in holdfast("backup", "show", CLUSTER, merged, services=services).stdout
    outcome = services.runs.list(CLUSTER, 1)[0].outcome
    assert outcome
    assert detail_type(outcome) == "Holdfast Merge Succeeded"


def test_refused_target_reaches_the_caller_but_is_no_failed_backup() -> None:
    cluster = logged_cluster()
    write_then_delete(cluster)
    with pytest.raises(HoldfastError, match="point_unrecoverable"):
        merge(cluster, 3)
    assert len(cluster.services.runs.list(CLUSTER, 10)) == 1
    assert last_failures(cluster.services.runs.list(CLUSTER, 10)) == ()


def test_restore_reports_the_error_of_its_merge_and_nothing_is_left_behind() -> None:
    cluster = cluster_with_nodes()
    services, (_, revision) = cluster.services, write_then_delete(cluster)
    machine = ChangeMachine(services, on_wait=lambda seconds: services.clock.advance(timedelta(seconds=seconds)))
    refused = machine.execute("early", ChangeRequest(cluster=CLUSTER, target=RecoveryTarget(revision=1)))
    assert refused.error
    assert (refused.status, refused.error.code) == ("refused", "point_unrecoverable")

    base = next(key for key in services.bucket.objects if key.endswith("snapshot.db.zst"))
    body = services.bucket.read(base)
    services.bucket.put(base, body[:20] + bytes([body[20] ^ 1]) + body[21:])
    failed = machine.execute("damaged", ChangeRequest(cluster=CLUSTER, target=RecoveryTarget(revision=revision)))
    assert failed.error
    assert failed.error.family == "damaged"
    assert not [each for each in scan_objects(services.reader, CLUSTER, merged=True) if is_merged(each.backup_id)]
    assert cluster.backup(), "the lease is free"


def test_merge_waits_for_the_next_capture_unless_captures_have_stopped() -> None:
    cluster = logged_cluster()
    services = cluster.services
    write_then_delete(cluster)
    revision = cluster.put(KEY)
    services.clock.advance(timedelta(seconds=5))

    def capture(_: int) -> None:
        cluster.capture()

    def capture_meanwhile(_: float) -> None:
        run_merges(services, capture)

    target = RecoveryTarget(revision=revision)
    assert merge_point(services, CLUSTER, target, "a", sleep=capture_meanwhile).point.revision == revision
    lost = cluster.put(KEY)
    services.clock.advance(timedelta(minutes=10))
    with pytest.raises(HoldfastError, match="point_unrecoverable"):
        merge(cluster, lost)
    newest = merge_point(services, CLUSTER, RecoveryTarget(newest=True), "b", sleep=lambda _: run_merges(services))
    assert newest.point.revision == revision


def test_damaged_merged_backup_is_replaced() -> None:
    cluster = logged_cluster()
    _, revision = write_then_delete(cluster)
    first = merge(cluster, revision).backup_id
    cluster.services.bucket.remove([backup_key(CLUSTER, first, "snapshot.db.zst")])
    second = merge(cluster, revision).backup_id
    assert first != second == merge(cluster, revision).backup_id


def test_signature_of_a_merged_backup_does_not_cover_up_an_unsigned_base() -> None:
    cluster = cluster_with_nodes()
    base, revision = write_then_delete(cluster)
    assert cluster.services.bucket.remove([backup_key(CLUSTER, base, SIGNATURE)])
    with pytest.raises(HoldfastError, match="manifest_unsigned"):
        merge(cluster, revision)
    plan = planned(cluster, target={"revision": revision}, allow=["cluster_healthy", "manifest_unsigned"])
    with pytest.raises(HoldfastError, match="manifest_unsigned"):
        planned(cluster, backup=plan.backup_id, allow=["cluster_healthy"])


def test_merged_backup_keeps_its_bundles_and_expires_unless_held() -> None:
    cluster = cluster_with_nodes()
    services, (base, revision) = cluster.services, write_then_delete(cluster)
    merged, held = merge(cluster, revision).backup_id, merge(cluster, revision + 1).backup_id
    hold(services, CLUSTER, held)
    assert plan_retention(services, CLUSTER).plan.removals == ()
    services.clock.advance(timedelta(days=4))
    cluster.start_timeline("gap")
    newest = cluster.backup()
    cluster.capture(timedelta(hours=2))
    apply_retention(services, CLUSTER, digest=plan_retention(services, CLUSTER).plan.digest, owner="test")
    assert {each.backup_id for each in list_backups(services.reader, CLUSTER, merged=True)} == {newest, held, base}
    assert not any(merged in key and "/runs/" not in key for key in services.bucket.objects)


def test_recovery_copies_a_held_merged_backup_with_its_bundles_and_no_other() -> None:
    cluster = cluster_with_nodes()
    old, (base, revision) = cluster.services, write_then_delete(cluster)
    held, _ = merge(cluster, revision).backup_id, merge(cluster, revision + 1)
    hold(old, CLUSTER, held)
    newest = cluster.backup()
    new = MemoryServices(clock=old.clock, signing=old.signing)
    new.clusters.put(old.clusters.get(CLUSTER), replace=True)
    source = Source("old", old.bucket, secrets=old.secrets)
    recover(new, plan_recovery(new, source, newest=1), source)
    assert {each.backup_id for each in list_backups(new.reader, CLUSTER, merged=True)} == {newest, held, base}
    assert {each.key for each in load_manifest(new.reader, CLUSTER, held)[0].bundles} <= new.secrets.objects.keys()


def test_expired_merged_backup_stays_while_a_restore_waits_for_approval() -> None:
    cluster = cluster_with_nodes()
    _, revision = write_then_delete(cluster)
    merged = merge(cluster, revision).backup_id
    cluster.services.clock.advance(timedelta(days=4))
    assert merged in {each.backup_id for each in plan_retention(cluster.services, CLUSTER).plan.removals}
    plan = planned(cluster, target={"revision": revision}, allow=["cluster_healthy"])
    verdict = next(each for each in plan_retention(cluster.services, CLUSTER).plan.verdicts if each.backup_id == merged)
    assert (verdict.keep, plan.run_id in verdict.reason) == (True, True)


def test_plan_for_a_point_before_a_restore_binds_the_point_and_bumps_past_every_revision() -> None:
    cluster = cluster_with_nodes()
    cluster.nodes.facts = {"tool_bumps": True, "etcd_tool": "3.4.23"}
    _, revision = write_then_delete(cluster)
    fields = {"target": {"revision": revision}, "allow": ["cluster_healthy"]}
    first = planned(cluster, **fields)
    assert first.raised
    cluster.revision = first.raised.revision
    cluster.services.clock.advance(timedelta(minutes=5))
    cluster.start_timeline("restore")

    plan = planned(cluster, **fields)

    assert plan.point
    assert plan.raised
    assert (plan.point.revision, plan.revision, plan.backup_id) == (revision, revision, first.backup_id)
    assert plan.raised.revision > max(cluster.revision + 1_000_000, MIN_REVISION_BUMP)
    assert plan.digest != plan.model_copy(update={"point": None}).digest
    assert cluster.services.runs.get(CLUSTER, plan.run_id).backup_id == plan.backup_id
    lost = next(each.text for each in plan.findings if each.code == "written_since_backup")
    assert mentions(lost, "since the point", "unknown")


def test_dry_runs_store_nothing_and_the_plan_of_latest_names_the_newer_writes() -> None:
    cluster = cluster_with_nodes()
    services, (base, revision) = cluster.services, write_then_delete(cluster)
    attach_transport(cluster.nodes, polls=0)
    objects, plan = set(services.bucket.objects), ("restore", "plan", CLUSTER, "--allow", "cluster_healthy")

    at_point = holdfast(*plan, "--revision", str(revision), services=services)
    latest = holdfast(*plan, "latest", services=services)
    listed = holdfast("object", "list", CLUSTER, "--revision", str(revision), services=services)

    assert mentions(at_point.stdout, "point", f"revision {revision}")
    assert mentions(at_point.stdout, "point_not_merged", base)
    assert mentions(at_point.stdout, f"holdfast restore run {CLUSTER} --revision {revision}")
    assert mentions(latest.stdout, "newer writes", "--at latest")
    assert "late" in listed.stdout
    assert (set(services.bucket.objects), services.executions.payloads) == (objects, {})


def test_objects_of_a_point_are_planned_and_extracted_without_storing_it(tmp_path: Path) -> None:
    cluster = LoggedCluster(services_with())
    services, namespace = cluster.services, stored_object("v1", "Namespace", "shop", namespace="")
    settings = stored_object("v1", "ConfigMap", "settings")
    cluster.put("/registry/namespaces/shop", json.dumps(namespace).encode())
    cluster.start_timeline()
    cluster.backup()
    cluster.put("/registry/configmaps/shop/settings", json.dumps(settings).encode())
    cluster.delete("/registry/configmaps/shop/settings")
    cluster.put(
        "/registry/configmaps/shop/unrelated", json.dumps(stored_object("v1", "ConfigMap", "unrelated")).encode()
    )
    cluster.capture()
    live_cluster(services, (namespace, settings)).objects.pop(("ConfigMap", "shop", "settings"))
    stored, point = set(services.bucket.objects), (CLUSTER, "--before-deletion", "cm/settings", "-n", "shop")

    planned = holdfast("object", "restore", *point, "cm/settings", "--dry-run", services=services)
    extracted = holdfast("object", "extract", *point, "cm/settings", "-o", str(tmp_path / "out"), services=services)

    assert mentions(planned.stdout, "create", "ConfigMap/settings")
    assert mentions(planned.stdout, "avoids", "delete", "settings")
    assert "unrelated" not in planned.stdout
    assert mentions(planned.stdout, f"holdfast object restore {CLUSTER} --before-deletion cm/shop/settings")
    assert mentions(extracted.stdout, "ConfigMap/settings", "yaml")
    assert set(services.bucket.objects) == stored


def test_download_of_a_point_is_the_snapshot_of_that_revision(tmp_path: Path) -> None:
    cluster = logged_cluster()
    services, (_, revision) = cluster.services, write_then_delete(cluster)
    arguments = ("backup", "download", CLUSTER, "--revision", str(revision), str(tmp_path / "out"))
    result = holdfast(*arguments, services=services, while_waiting=[lambda: run_merges(services)])
    assert result.code == 0, result.stderr
    assert (tmp_path / "out" / "snapshot.db").read_bytes() == cluster.snapshot(revision)


@pytest.mark.parametrize(
    "command", ["backup download {out}", "object list", "object diff latest", "object extract -A -o {out}"]
)
def test_override_that_a_refusal_suggests_works_for_the_same_command(command: str, tmp_path: Path) -> None:
    cluster = logged_cluster()
    services, (_, revision) = cluster.services, write_then_delete(cluster)
    group, name, *rest = (each.format(out=tmp_path / "out") for each in command.split())
    arguments = (group, name, CLUSTER, *rest, "--revision", str(revision))
    services.captures.remove(CLUSTER)

    refused = holdfast(*arguments, services=services, while_waiting=[lambda: run_merges(services)])
    allowed = holdfast(
        *arguments, "--allow", "log_unsigned", services=services, while_waiting=[lambda: run_merges(services)]
    )

    assert mentions(refused.stderr, "--allow log_unsigned")
    assert f"revision {revision}" in allowed.stderr
    assert "error[" not in allowed.stderr


def test_download_accepts_the_override_for_an_unsigned_base(tmp_path: Path) -> None:
    cluster = logged_cluster()
    services, (base, revision) = cluster.services, write_then_delete(cluster)
    assert services.bucket.remove([backup_key(CLUSTER, base, SIGNATURE)])
    arguments = ("backup", "download", CLUSTER, str(tmp_path / "out"), "--revision", str(revision))

    refused, allowed = (
        holdfast(*arguments, *allow, services=services, while_waiting=[lambda: run_merges(services)])
        for allow in ((), ("--allow", "manifest_unsigned"))
    )

    assert mentions(refused.stderr, "--allow manifest_unsigned")
    assert "error[" not in allowed.stderr
    assert (tmp_path / "out" / "snapshot.db").exists()


@pytest.mark.parametrize("command", ["backup download {out}", "object list", "object restore -n shop --dry-run"])
def test_refused_point_suggests_no_restore_of_the_cluster_to_other_commands(command: str, tmp_path: Path) -> None:
    cluster = logged_cluster()
    services, _ = cluster.services, write_then_delete(cluster)
    services.credentials.put(
        f"holdfast/{CLUSTER}/kubernetes", json.dumps({"server": "https://a.example", "token": "t"})
    )
    group, name, *rest = (each.format(out=tmp_path / "out") for each in command.split())

    result = holdfast(
        group, name, CLUSTER, *rest, "--revision", "1", services=services, while_waiting=[lambda: run_merges(services)]
    )

    assert mentions(result.stderr, "nearest later point", "repeat the command with --revision")


@pytest.mark.parametrize(
    "command", ["restore run", "object list", "object restore -n shop", "object extract -n shop -o nowhere"]
)
def test_backup_and_point_exclude_each_other(command: str) -> None:
    result = holdfast(*command.split(), CLUSTER, "latest", "--revision", "5", services=logged_cluster().services)
    assert (result.code, "BACKUP" in result.stderr) == (2, True)


def test_api_merges_a_point_and_starts_one_restore_for_a_repeated_relative_time() -> None:
    cluster = cluster_with_nodes()
    services, (_, revision) = cluster.services, write_then_delete(cluster)
    api = HttpApi(services)
    path = f"/clusters/{CLUSTER}/" + api.post(f"/clusters/{CLUSTER}/points", {"revision": revision}).headers["Location"]
    assert api.get(path).value["status"] == "running"
    run_merges(services)
    assert api.get(path).value["backup_id"] == merge(cluster, revision).backup_id
    assert api.post(f"/clusters/{CLUSTER}/points", {}).status == 400

    for is_new in (True, False):
        response = api.post(f"/clusters/{CLUSTER}/restores", {"at": "1m ago"}, key="k")
        assert (response.status, response.value["new"]) == (202, is_new)
        services.clock.advance(timedelta(seconds=10))
    (payload,) = services.restore_executions.payloads.values()
    assert json.loads(payload)["target"].keys() == {"at"}


@pytest.mark.parametrize(
    ("text", "options"),
    [
        ("at 10 minutes ago allow cluster_healthy", "--at '10 minutes ago' --allow cluster_healthy"),
        ("\u2014at \u201c2026-11-20 14:09:30 -05:00\u201d", "--at '2026-11-20 14:09:30 -05:00'"),
        ("--revision=42 --wait", "--revision 42"),
        ("before-deletion ns/shop", "--before-deletion ns/shop"),
    ],
)
def test_chat_accepts_a_point(text: str, options: str) -> None:
    assert parse_command(f"restore {CLUSTER} {text}").command_line == f"holdfast restore run {CLUSTER} {options}"


def test_options_of_a_target_name_the_same_target() -> None:
    now = services_with().clock()
    for target in (RecoveryTarget(at=now), RecoveryTarget(before_deletion="cm/a", namespace="b")):
        options = dict([target_options(target).split()])
        assert parse_target(options.get("--at"), None, options.get("--before-deletion"), now=now, zone=UTC) == target


def test_bundles_are_chosen_by_the_keys_that_they_have() -> None:
    def bundle(node: str, *keys: str) -> SecretsBundle:
        sizes = {"size": 1, "files": 1, "object_sha256": "0" * 64, "compression": "zstd"}
        return SecretsBundle.model_validate({"node": node, "key": node, "encryption_keys": keys, **sizes})

    old, new = [bundle("cp", "aescbc:a"), bundle("etcd")], [bundle("cp", "aescbc:a", "aescbc:b"), bundle("etcd")]
    assert [has_other_keys(old, later) for later in (new, old, new[:1])] == [True, False, False]
    assert [can_decrypt(each, ["aescbc:v1:b"]) for each in (old, new, [bundle("cp")])] == [False, True, False]


def test_base_that_is_too_large_is_refused() -> None:
    cluster = logged_cluster()
    manifest, _ = load_manifest(cluster.services.reader, CLUSTER, cluster.backup())
    snapshot = manifest.snapshot.model_copy(update={"raw_size": MAX_BASE_BYTES + 1})
    with pytest.raises(HoldfastError, match="point_too_large"):
        require_mergeable_size(manifest.model_copy(update={"snapshot": snapshot}))


def test_backup_that_was_merged_before_a_mismatch_was_found_is_restored_with_a_warning() -> None:
    cluster = cluster_with_nodes()
    cluster.backup()
    before = cluster.revision
    revision = cluster.put(KEY)
    lose_last_write(cluster)
    cluster.capture()
    sound, wrong = merge(cluster, before).backup_id, merge(cluster, revision).backup_id
    assert proved_backup(cluster).result == "mismatch"

    for backup in (sound, wrong):
        result = holdfast("restore", "plan", CLUSTER, backup, "--allow", "cluster_healthy", services=cluster.services)
        assert (result.code, "log_mismatch" in result.stdout) == (0, backup == wrong), result.stdout
