"""Adopting snapshots that a cluster uploaded to its own bucket. test_k3s_backup.py covers those on its servers."""

import io
import random
import zipfile
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.fake_nodes import FakeNodes, nodes_spec
from builders.machine import BackupMachine, Killed
from builders.services import START, MemoryServices, services_with
from builders.specs import cluster_spec
from doubles.memory_etcd import FakeEtcdCluster
from holdfast.adapters.storage.memory import MemoryBucket, StoredObject
from holdfast.backup.adoption import list_adoption_candidates, start_adoption
from holdfast.backup.outcome import stop
from holdfast.backup.own_snapshots import MAX_OBJECTS
from holdfast.backup.rules.own_snapshots import snapshot_name
from holdfast.catalogue.catalog import list_backups, load_manifest, scan_objects
from holdfast.common.naming import scheduled_run_id
from holdfast.distributions.base import Distribution
from holdfast.errors import PermanentError, RefusedError
from holdfast.fleet.status.freshness import check_freshness
from holdfast.models.command import Command
from holdfast.models.node import NodeSurvey
from holdfast.models.run import BackupRequest, BackupState, Outcome, StatusChangeEvent

CLUSTER = "prod-1"
LOCATION = {"bucket": "rancher", "folder": "prod", "credentials": "holdfast-store/rancher"}
SCHEDULE = {"cron": "0 * * * *", "adopt": True, "flexible_minutes": 0}
TAKEN_AT = START - timedelta(hours=5)


def snapshot(member: str = "etcd-2") -> bytes:
    """Return a snapshot that is too large to fit in any buffer, even when compressed."""
    source = random.Random(1)
    records = [put(each, f"/registry/pods/default/p{each}".encode(), source.randbytes(3000)) for each in range(2, 300)]
    return with_checksum(etcd_database(records, member=member))


SNAPSHOT = snapshot()


def name_of(taken: datetime, kind: str = "etcd-snapshot") -> str:
    return f"{kind}-s1-{int(taken.timestamp())}"


def send(
    bucket: MemoryBucket, name: str, body: bytes = b"", *, modified: datetime = START, folder: str = "prod"
) -> None:
    """Upload a snapshot as the cluster itself would."""
    bucket.objects[f"{folder}/{name}"] = StoredObject(body or SNAPSHOT, "", modified, "")


def zipped(*files: tuple[str, bytes]) -> bytes:
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, body in files:
            archive.writestr(name, body)
    return out.getvalue()


def services_of(**changes: Any) -> MemoryServices:
    return services_with(cluster_spec(CLUSTER, **{"own_snapshots": LOCATION, "schedule": SCHEDULE} | changes))


@pytest.fixture
def services() -> MemoryServices:
    made = services_of()
    send(made.own_bucket, name_of(TAKEN_AT))
    return made


def run_adoption(services: MemoryServices, **changes: Any) -> Outcome:
    return BackupMachine(services, adopt=True, **changes).execute(CLUSTER, START)


def start_run(services: MemoryServices, moment: datetime = START, **changes: Any) -> BackupState:
    request = BackupRequest.model_validate({"cluster": CLUSTER, "kind": "recurring", "adopt": True} | changes)
    return start_adoption(services, request, scheduled_run_id(CLUSTER, moment), moment)


def test_adopted_backup_has_the_time_of_its_snapshot(services: MemoryServices) -> None:
    outcome = run_adoption(services)
    assert outcome.status == "succeeded", outcome.error
    (entry,) = list_backups(services.bucket, CLUSTER)
    assert (entry.taken_at, entry.state, entry.kind) == (TAKEN_AT, "verified", "recurring")
    manifest, _ = load_manifest(services.bucket, CLUSTER, entry.backup_id)
    assert manifest.source.own_snapshot == name_of(TAKEN_AT)
    assert manifest.snapshot.sha256 == SNAPSHOT[-32:].hex()
    assert services.leases.holder(CLUSTER) is None


def test_scheduled_run_skips_an_already_adopted_snapshot(services: MemoryServices) -> None:
    run_adoption(services)
    before = dict(services.bucket.objects)
    state = start_run(services, START + timedelta(hours=1))
    assert state.skipped
    assert "the cluster has made no newer one" in state.skipped
    assert services.bucket.objects == before
    assert len(services.notifier.outcomes) == 1


def test_manual_run_refuses_an_already_adopted_snapshot(services: MemoryServices) -> None:
    run_adoption(services)
    with pytest.raises(RefusedError) as error:
        start_run(services, START + timedelta(hours=1), kind="manual")
    assert error.value.code == "own_snapshot_known"
    assert list_backups(services.bucket, CLUSTER)[0].backup_id in error.value.message


def test_older_snapshot_can_be_adopted_by_name(services: MemoryServices) -> None:
    older = name_of(TAKEN_AT - timedelta(days=2), "on-demand")
    send(services.own_bucket, f"{older}.zip", zipped((older, SNAPSHOT)))
    assert run_adoption(services, own_snapshot=older).status == "succeeded"
    found = list_adoption_candidates(services, CLUSTER, "look", wait=lambda _pending: None)
    assert [(each.name, bool(each.backup)) for each in found] == [(name_of(TAKEN_AT), False), (older, True)]


@pytest.mark.parametrize(
    ("name", "taken"),
    [
        ("c-abcde-rl-x7k2p_2026-11-20T09:00:00Z.zip", datetime(2026, 11, 20, 9, tzinfo=UTC)),
        ("2026-11-20T09-00-00Z_etcd.zip", datetime(2026, 11, 20, 9, tzinfo=UTC)),
    ],
)
def test_rke1_zip_is_adopted_without_its_key_file(name: str, taken: datetime) -> None:
    services = services_of(driver="rke1")
    state_file = b'{"certificatesBundle": "a private key"}'
    send(services.own_bucket, name, zipped(("backup/x", SNAPSHOT), ("etc/kubernetes/x.rkestate", state_file)))
    assert run_adoption(services).status == "succeeded"
    assert list_backups(services.bucket, CLUSTER)[0].taken_at == taken
    assert all(b"a private key" not in each.body for each in services.bucket.objects.values())


def test_secrets_bundles_of_reachable_nodes_are_included() -> None:
    services = services_with(nodes_spec(CLUSTER, own_snapshots=LOCATION))
    nodes = FakeNodes(services)
    services.transport = nodes.transport()
    send(services.own_bucket, name_of(TAKEN_AT), snapshot("n2"))
    outcome = run_adoption(services, on_wait=lambda seconds: services.clock.advance(timedelta(seconds=seconds)))
    assert outcome.status == "succeeded", outcome.error
    manifest, _ = load_manifest(services.bucket, CLUSTER, str(outcome.backup_id))
    assert [each.node for each in manifest.bundles] == ["n1", "n2", "n3"]


def test_bundle_script_receives_the_name_of_the_adopted_snapshot(monkeypatch: pytest.MonkeyPatch) -> None:
    """An RKE1 bundle must hold the keys from the time of the snapshot."""
    original = Distribution.bundle

    def bundle(self: Distribution, survey: NodeSurvey) -> Command:
        made = original(self, survey)
        return Command(made.script, {**made.values, "own_snapshot": ""}, timeout_s=made.timeout_s)

    monkeypatch.setattr(Distribution, "bundle", bundle)
    snapshot_names: set[str] = set()
    services = services_with(nodes_spec(CLUSTER, own_snapshots=LOCATION))
    nodes = FakeNodes(
        services, on_command=lambda _, command: snapshot_names.add(command.values.get("own_snapshot", ""))
    )
    services.transport = nodes.transport()
    send(services.own_bucket, name_of(TAKEN_AT), snapshot("n2"))
    assert run_adoption(services, on_wait=lambda seconds: services.clock.advance(timedelta(seconds=seconds))).backup_id
    assert snapshot_names == {"", name_of(TAKEN_AT)}


def test_adoption_works_while_the_cluster_is_down(services: MemoryServices) -> None:
    services.member = FakeEtcdCluster(facts_result=PermanentError("etcd_unreachable", "nobody answers"))
    outcome = run_adoption(services)
    assert outcome.status == "succeeded", outcome.error
    assert any("nobody answers" in each for each in outcome.warnings)


def test_snapshot_of_another_cluster_is_adopted_only_when_named() -> None:
    services = services_of()
    send(services.own_bucket, name_of(TAKEN_AT), snapshot("elsewhere-1"))
    outcome = run_adoption(services)
    assert outcome.error
    assert outcome.error.code == "own_snapshot_of_other_cluster"
    assert "elsewhere-1" in outcome.error.message
    assert scan_objects(services.bucket, CLUSTER) == []
    assert run_adoption(services, own_snapshot=name_of(TAKEN_AT)).status == "succeeded"


@pytest.mark.parametrize(
    ("body", "code"),
    [
        (SNAPSHOT[:-32], "snapshot_hash_missing"),
        (SNAPSHOT[:-600], "snapshot_truncated"),
        (zipped(("readme", b"text")), "snapshot_foreign"),
        (zipped(("x", SNAPSHOT))[:-100], "snapshot_compression_invalid"),
        (b"<html>sign in</html>", "snapshot_foreign"),
    ],
)
def test_damaged_or_foreign_file_is_not_adopted(body: bytes, code: str) -> None:
    services = services_of()
    send(services.own_bucket, name_of(TAKEN_AT), body)
    outcome = run_adoption(services)
    assert outcome.error
    assert outcome.error.code == code
    assert scan_objects(services.bucket, CLUSTER) == []
    assert services.leases.holder(CLUSTER) is None


def test_snapshot_still_being_uploaded_is_left_for_the_next_run(services: MemoryServices) -> None:
    send(services.own_bucket, name_of(START - timedelta(seconds=10)), b"half a snapsh")
    assert run_adoption(services).status == "succeeded"
    assert list_backups(services.bucket, CLUSTER)[0].taken_at == TAKEN_AT


@pytest.mark.parametrize("prefix", ["before upgrade", "(old) café & co", "it's $HOME", "vor\u00a0Update", "-x"])
def test_snapshot_with_an_unusual_name_is_listed_and_adopted(services: MemoryServices, prefix: str) -> None:
    name = name_of(START - timedelta(hours=1), prefix)
    send(services.own_bucket, name)
    found = list_adoption_candidates(services, CLUSTER, "look", wait=lambda _pending: None)
    assert [each.name for each in found] == [name, name_of(TAKEN_AT)]
    assert run_adoption(services, own_snapshot=snapshot_name(f"prod/{name}.zip")).status == "succeeded"
    assert list_backups(services.bucket, CLUSTER)[0].taken_at == START - timedelta(hours=1)


@pytest.mark.parametrize(
    "body",
    [b'{"Rules": []}', b"%PDF-1.7\n\x00\x01\xff", b"\0" * 4096, SNAPSHOT[:-600], zipped(("readme", b"text"))],
    ids=["json", "pdf", "zeros", "cut", "zip"],
)
def test_unrelated_object_is_skipped_and_reported(services: MemoryServices, body: bytes) -> None:
    send(services.own_bucket, "lifecycle.json", body, modified=START - timedelta(hours=2))
    outcome = run_adoption(services)
    assert outcome.status == "succeeded", outcome.error
    assert any("prod/lifecycle.json" in each for each in outcome.warnings)
    found = list_adoption_candidates(services, CLUSTER, "look", wait=lambda _pending: None)
    assert [(each.name, bool(each.problem), bool(each.backup)) for each in found] == [
        ("lifecycle.json", True, False),
        (name_of(TAKEN_AT), False, True),
    ]
    assert "no newer one" in str(start_run(services, START + timedelta(hours=1)).skipped)


def test_run_fails_if_the_only_new_snapshots_are_damaged(
    services: MemoryServices,
) -> None:
    """A cluster that makes unusable snapshots must not be reported as having nothing new."""
    send(services.own_bucket, name_of(START - timedelta(hours=1)), SNAPSHOT[:-600])
    assert run_adoption(services).status == "succeeded"
    with pytest.raises(PermanentError) as error:
        start_run(services, START + timedelta(hours=1))
    assert error.value.code == "snapshot_truncated"
    assert name_of(START - timedelta(hours=1)) in error.value.message


def test_hidden_files_and_other_folders_are_ignored() -> None:
    services = services_of()
    for name in (".metadata/etcd-snapshot-s1-1766484000", "old/etcd-snapshot-s1-1766484000", ".x"):
        send(services.own_bucket, name)
    send(services.own_bucket, name_of(TAKEN_AT), folder="prod-2")
    with pytest.raises(RefusedError) as error:
        start_run(services)
    assert error.value.code == "own_snapshot_missing"


def test_bucket_with_too_many_objects_is_refused() -> None:
    services = services_of()
    stored_object = StoredObject(b"x", "", START, "")
    services.own_bucket.objects |= {f"prod/{number}": stored_object for number in range(MAX_OBJECTS + 1)}
    with pytest.raises(RefusedError) as error:
        start_run(services)
    assert error.value.code == "own_snapshots_too_many"


def test_retry_continues_with_the_same_snapshot(services: MemoryServices) -> None:
    first = start_run(services)
    send(services.own_bucket, name_of(START - timedelta(minutes=2)))
    assert start_run(services).run == first.run


def test_killed_adoption_leaves_no_objects(services: MemoryServices) -> None:
    def kill(phase: str) -> None:
        if phase == "Seal":
            raise Killed

    with pytest.raises(Killed):
        run_adoption(services, on_phase=kill)
    assert scan_objects(services.bucket, CLUSTER) != []
    _stop(services)
    assert scan_objects(services.bucket, CLUSTER) == []


def _stop(services: MemoryServices) -> None:
    detail = {
        "name": scheduled_run_id(CLUSTER, START),
        "status": "ABORTED",
        "startDate": START.isoformat(),
        "input": BackupRequest(cluster=CLUSTER, kind="recurring", adopt=True).model_dump_json(),
    }
    stop(services, StatusChangeEvent.model_validate({"detail": detail}))


def freshness_states(services: MemoryServices, after: Sequence[timedelta]) -> list[str]:
    found: list[str] = []
    for each in after:
        services.clock.now = START + each
        found.append(check_freshness(services).clusters[0].state)
    return found


def test_cluster_becomes_stale_without_new_snapshots(services: MemoryServices) -> None:
    """The newest snapshot may already be an hour old when the schedule fires, which still counts as fresh."""
    send(services.own_bucket, name_of(START - timedelta(minutes=50)))
    run_adoption(services)
    assert freshness_states(services, [timedelta(minutes=10), timedelta(hours=3)]) == ["fresh", "stale"]
