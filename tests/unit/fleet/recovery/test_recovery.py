"""Recovering an installation from its own bucket and from the buckets of another one."""

import hashlib
import random
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from builders.changes import RUN, restore_plan
from builders.command_line import holdfast
from builders.drills import drill_record
from builders.fake_node_backups import three_node_cluster, with_advancing_clock
from builders.fake_node_restores import RestorableNodes, run_started_state
from builders.fake_nodes import nodes_spec
from builders.machine import BackupMachine
from builders.phases import CLUSTER, STEPS, PhaseScene, phase_scene
from builders.restore_machine import ChangeMachine
from builders.s3_server import client_of, new_bucket
from builders.services import START, MemoryServices, services_with
from builders.single_backup import rewrite_manifest, tamper_with_manifest
from builders.specs import cluster_spec
from builders.stores import storage
from doubles.memory_signing import MemorySigningKey
from doubles.memory_state import MemoryAccess, MemoryClusters, MemoryLeases, MemoryRuns
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.signing.public_keys import pem
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.catalog import list_backups, load_manifest
from holdfast.catalogue.drill_records import list_drills, load_record, sign_record, write_record
from holdfast.catalogue.holds import hold, hold_of
from holdfast.catalogue.signing import load_signed
from holdfast.catalogue.suspicion import mark_restored
from holdfast.cli.files.spec_file import load_cluster_spec
from holdfast.common.naming import run_key
from holdfast.errors import HoldfastError, TransientError, none_on
from holdfast.fleet.recovery.execution import recover
from holdfast.fleet.recovery.plan import plan_recovery
from holdfast.fleet.recovery.source import Source
from holdfast.models.access import AccessSpec, Caller
from holdfast.models.audit import ACCESS
from holdfast.models.evidence import InstallationFacts
from holdfast.models.restore import (
    ChangeEndedEvent,
    ChangePhase,
    ChangeRequest,
    EndedState,
    ExecutionContext,
    Failure,
    FailureDecision,
)
from holdfast.restore.approvals.approval import decline
from holdfast.restore.outcomes.outcome import end, finish, stop_unreported
from holdfast.restore.records.plan_signature import sign_plan
from holdfast.runs.audit.recording import reconcile, record_configuration
from holdfast.runs.permission import authorize

ANNA = {"name": "anna", "roles": ["admin"], "iam": ["arn:aws:iam::123456789012:user/anna"]}
FILE = AccessSpec.model_validate({"people": [ANNA]})
SPEC = nodes_spec(schedule={"rate": "1 hour"})


def old_installation(backups: int = 1) -> tuple[MemoryServices, list[str]]:
    """Return an installation whose audit trail is in its snapshots bucket, and its backups, newest first."""
    services, _ = three_node_cluster()
    services.audit_trail = services.bucket
    services.clusters.put(SPEC, replace=True)
    services.access.put(FILE)
    reconcile(services, InstallationFacts())
    for hour in range(backups):
        outcome = with_advancing_clock(BackupMachine(services)).execute(CLUSTER, START + timedelta(hours=hour))
        assert outcome.status == "succeeded", outcome.error
    return services, [entry.backup_id for entry in list_backups(services.bucket, CLUSTER)]


def source_of(old: MemoryServices) -> Source:
    assert old.signing.key
    return Source("s3://old", old.bucket, old.secrets, trusted=(old.signing.key.public_key(),))


def run_recovery(new: MemoryServices, source: Source, newest: int | None = None) -> list[str]:
    """Plan and recover, and return the codes of all findings."""
    plan = plan_recovery(new, source, newest=newest)
    return [each.code for each in (*plan.findings, *recover(new, plan, source))]


def backups_of(services: MemoryServices) -> list[str]:
    return [entry.backup_id for entry in list_backups(services.bucket, CLUSTER) if entry.state == "verified"]


def test_a_new_installation_gets_everything_and_can_plan_a_restore() -> None:
    (old, backups), new = old_installation(2), MemoryServices()
    hold(old, CLUSTER, backups[1], reason="the audit", held_by="anna")
    before = dict(old.bucket.objects), dict(old.secrets.objects), dict(old.bucket.locks)
    assert run_recovery(new, source_of(old)) == []
    assert (old.bucket.objects, old.secrets.objects, old.bucket.locks) == before
    assert (new.access.get(), backups_of(new), new.secrets.objects.keys()) == (
        FILE,
        backups,
        old.secrets.objects.keys(),
    )
    assert hold_of(new, CLUSTER, backups[1]) == hold_of(old, CLUSTER, backups[1])
    assert (new.bucket.locks, new.secrets.locks) == (old.bucket.locks, old.secrets.locks)
    schedule = new.schedules.get(CLUSTER)
    assert schedule
    assert not schedule.enabled
    new.transport, new.credentials = RestorableNodes(new).transport(polls=1), old.credentials
    assert run_started_state(new, backup=backups[0], mode="full", allow=["cluster_healthy"]).signature == "valid"


def test_the_plan_changes_nothing_and_lists_the_missing_secrets() -> None:
    new = MemoryServices()
    plan = plan_recovery(new, source_of(old_installation()[0]))
    assert [each.error for each in plan.secrets] == ["secret_not_found"]
    assert (new.bucket.objects, new.audit_trail.objects, new.clusters.list(), new.access.get()) == ({}, {}, [], None)


@pytest.mark.parametrize("trusted", [(), (MemorySigningKey().public_key(),)])
def test_a_key_that_is_neither_passed_nor_offered_is_not_trusted(trusted: tuple[bytes, ...]) -> None:
    (old, backups), new = old_installation(), MemoryServices()
    if not trusted:  # a key that is passed replaces the stored ones
        old.bucket.remove([info.key for info in old.bucket.list(f"{CLUSTER}/recovery/keys/")])
    assert run_recovery(new, replace(source_of(old), trusted=trusted)) == ["manifest_signature_invalid"]
    assert (backups_of(new), new.secrets.objects) == ([], {})
    assert (run_recovery(new, source_of(old)), backups_of(new)) == ([], backups)


def test_a_forged_or_unsigned_manifest_is_never_signed() -> None:
    (old, (forged, unsigned)), new = old_installation(2), MemoryServices()
    tamper_with_manifest(old, forged, warnings=["forged"])
    old.bucket.remove([f"{CLUSTER}/{unsigned}/manifest.sig"])
    codes = run_recovery(new, source_of(old))
    assert (codes, backups_of(new)) == (["manifest_signature_invalid", "manifest_unsigned"], [unsigned])
    assert load_signed(new, CLUSTER, unsigned).signature == "missing"


def test_a_manifest_that_changes_after_the_plan_is_not_signed() -> None:
    (old, backups), new = old_installation(), MemoryServices()
    plan = plan_recovery(new, source_of(old))
    tamper_with_manifest(old, backups[0], warnings=["forged"])
    assert [each.code for each in recover(new, plan, source_of(old))] == ["object_sha256_mismatch"]
    assert backups_of(new) == []


@pytest.mark.parametrize("part", ["snapshot", "bundle"])
def test_a_damaged_object_costs_only_its_own_backup(part: str) -> None:
    (old, backups), new = old_installation(2), MemoryServices()
    manifest, _ = load_manifest(old.bucket, CLUSTER, backups[0])
    bucket, key = (old.bucket, manifest.snapshot.key) if part == "snapshot" else (old.secrets, manifest.bundles[0].key)
    bucket.put(key, bucket.read(key)[::-1])
    assert (run_recovery(new, source_of(old)), backups_of(new)) == (["object_sha256_mismatch"], backups[1:])


@pytest.mark.parametrize("intact", [True, False])
def test_a_large_snapshot_is_copied_in_parts(*, intact: bool) -> None:
    (old, backups), new = old_installation(), MemoryServices()
    snapshot = load_manifest(old.bucket, CLUSTER, backups[0])[0].snapshot
    body = random.Random(1).randbytes(17 * 1024**2)
    old.bucket.put(snapshot.key, body if intact else body[::-1])
    changes = {"size": len(body), "object_sha256": hashlib.sha256(body).hexdigest()}
    rewrite_manifest(old, backups[0], snapshot=snapshot.model_dump(mode="json") | changes)
    run_recovery(new, source_of(old))
    stored = new.bucket.objects.get(snapshot.key)
    assert (stored is not None and stored.body == body, list(new.bucket.unfinished)) == (intact, [])


def test_newest_copies_held_backups_too_and_a_repeat_copies_the_rest() -> None:
    (old, backups), new = old_installation(3), MemoryServices()
    hold(old, CLUSTER, backups[2])
    run_recovery(new, source_of(old), newest=1)
    assert backups_of(new) == [backups[0], backups[2]]
    (cluster,) = plan_recovery(new, source_of(old)).clusters
    assert ([each.backup_id for each in cluster.copies], cluster.present, cluster.spec) == ([backups[1]], 2, None)


def test_a_failed_drill_comes_along_with_its_backup() -> None:
    (old, backups), new = old_installation(), MemoryServices()
    write_record(old.writer, drill_record(CLUSTER, backups[0], START, "failed"))
    run_recovery(new, source_of(old))
    assert len(list(new.bucket.list(f"{CLUSTER}/drills/"))) == 1


@pytest.mark.parametrize("signer", ["old key", "another key", "nobody"])
def test_a_drill_record_is_signed_again_only_if_the_old_key_signed_it(signer: str) -> None:
    (old, backups), new = old_installation(), MemoryServices()
    signing = {"old key": old.signing, "another key": Signing(MemorySigningKey()), "nobody": Signing()}[signer]
    write_record(old.writer, sign_record(signing, drill_record(CLUSTER, backups[0], START)))
    run_recovery(new, source_of(old))
    (entry,) = list_drills(new.reader, CLUSTER)
    record = none_on("drill_record_unreadable", lambda: load_record(new.reader, entry, new.signing))
    assert (record and bool(record.signature)) == {"old key": True, "another key": None, "nobody": False}[signer]


def test_backups_that_a_restore_undid_stay_marked() -> None:
    (old, backups), new = old_installation(2), MemoryServices()
    old.clock.advance(timedelta(days=1))
    mark_restored(old, CLUSTER, backups[1])
    run_recovery(new, source_of(old))
    assert [entry.undone for entry in list_backups(new.bucket, CLUSTER)] == [True, False]


def test_bundles_can_be_recovered_later() -> None:
    (old, _), new = old_installation(), MemoryServices()
    assert run_recovery(new, replace(source_of(old), secrets=None)) == ["bundle_missing"]
    assert (run_recovery(new, source_of(old)), new.secrets.objects.keys()) == ([], old.secrets.objects.keys())
    assert not plan_recovery(new, source_of(old)).has_work


class FailingBucket(MemoryBucket):
    puts_left = -1

    def put(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        self.puts_left -= 1
        if self.puts_left == 0:
            raise TransientError("storage_unavailable", key)
        return super().put(key, body, content_type=content_type)


def test_a_recovery_that_fails_at_any_write_is_completed_by_the_next() -> None:
    (old, backups), whole = old_installation(), MemoryServices()
    run_recovery(whole, source_of(old))
    for number in range(1, len(whole.bucket.objects) + 1):
        bucket = FailingBucket()
        bucket.puts_left = number
        new = MemoryServices(bucket=bucket, signing=whole.signing)
        with pytest.raises(TransientError):
            run_recovery(new, source_of(old))
        assert (run_recovery(new, source_of(old)), bucket.objects.keys()) == ([], whole.bucket.objects.keys())
        assert load_signed(new, CLUSTER, backups[0]).signature == "valid"


def test_what_the_installation_has_is_kept() -> None:
    new = services_with(cluster_spec())
    own = AccessSpec.model_validate({"people": [ANNA | {"roles": ["viewer"]}]})
    new.access.put(own)
    assert run_recovery(new, source_of(old_installation()[0])) == ["cluster_exists"]
    assert (new.clusters.get(CLUSTER), new.access.get()) == (cluster_spec(), own)


def test_another_cluster_with_the_same_id_gets_the_backups_only_if_it_is_named() -> None:
    (old, backups), new = old_installation(), services_with(cluster_spec())
    assert (run_recovery(new, source_of(old)), new.bucket.objects) == (["cluster_exists"], {})
    plan = plan_recovery(new, source_of(old), clusters=[CLUSTER])
    recover(new, plan, source_of(old))
    assert ([each.level for each in plan.findings], backups_of(new)) == (["warn"], backups)


def test_the_plan_shows_every_setting_of_an_unsigned_cluster_file() -> None:
    services, _ = old_installation(0)
    record_configuration(services, CLUSTER, nodes_spec(retention={"keep_last": 1, "keep_at_least": 1}))
    services.clusters = MemoryClusters()
    assert "\n      keep_at_least: 1\n" in holdfast("recover", "--dry-run", services=services).stdout


def test_a_backup_whose_plan_was_altered_is_left_out() -> None:
    (old, backups), new = old_installation(), MemoryServices()
    key = run_key(CLUSTER, load_manifest(old.bucket, CLUSTER, backups[0])[0].run_id, "plan.json")
    old.bucket.put(key, old.bucket.read(key) + b" ")
    assert (run_recovery(new, source_of(old)), backups_of(new)) == (["backup_plan_changed"], [])


@pytest.mark.parametrize("with_source", [True, False])
def test_backups_that_stay_in_place_with_an_untrusted_signature_are_a_problem(*, with_source: bool) -> None:
    old, _ = old_installation()
    new = MemoryServices(bucket=old.bucket, secrets=old.secrets, audit_trail=old.bucket)
    (finding,) = plan_recovery(new, source_of(old) if with_source else None).findings
    assert (finding.level, finding.code) == ("refuse", "manifest_signature_invalid")
    assert "TrustedKeys" in finding.hint


def test_a_snapshot_that_the_installation_has_lost_is_copied_again() -> None:
    (old, backups), new = old_installation(), MemoryServices()
    run_recovery(new, source_of(old))
    key = load_manifest(old.bucket, CLUSTER, backups[0])[0].snapshot.key
    new.bucket.remove([key])
    assert (run_recovery(new, source_of(old)), new.bucket.read(key)) == (["backup_damaged"], old.bucket.read(key))
    assert load_signed(new, CLUSTER, backups[0]).signature == "valid"


def test_a_removed_cluster_stays_removed_and_one_with_its_own_store_is_only_registered() -> None:
    (old, backups), new = old_installation(), MemoryServices()
    record_configuration(old, CLUSTER, None)
    record_configuration(old, "away", cluster_spec("away", storage=storage().model_dump(mode="json")))
    assert run_recovery(new, source_of(old)) == ["cluster_removed"]
    assert ([spec.id for spec in new.clusters.list()], new.bucket.objects) == (["away"], {})
    hold(old, CLUSTER, backups[0])
    assert "on hold" in plan_recovery(new, source_of(old)).findings[-1].text
    new.clusters.put(SPEC, replace=False)
    assert (run_recovery(new, source_of(old)), backups_of(new)) == ([], backups)


def test_the_backups_of_a_cluster_that_came_back_without_a_record_are_copied() -> None:
    (old, _), new = old_installation(0), MemoryServices()
    old.bucket = old.audit_trail = MemoryBucket(clock=old.clock)
    record_configuration(old, CLUSTER, None)
    old.clock.advance(timedelta(days=1))
    later = with_advancing_clock(BackupMachine(old)).execute(CLUSTER, old.clock()).backup_id
    assert (run_recovery(new, source_of(old)), backups_of(new)) == (["cluster_unreadable", "access_unknown"], [later])


def test_an_unreadable_access_file_does_not_bring_back_an_older_one() -> None:
    (old, _), new = old_installation(), MemoryServices()
    record_configuration(old, ACCESS, SPEC)
    assert (run_recovery(new, source_of(old)), new.access.get()) == (["access_unreadable"], None)
    with pytest.raises(HoldfastError, match="access_denied"):
        authorize(new, Caller(kind="iam", id="arn:aws:iam::123456789012:user/anna"), "view")


def test_a_record_that_the_access_file_was_removed_does_not_open_the_api() -> None:
    (old, _), new = old_installation(0), MemoryServices()
    record_configuration(old, ACCESS, None)
    run_recovery(new, source_of(old))
    assert new.access.get() == FILE
    old.access = MemoryAccess()
    with pytest.raises(HoldfastError, match="access_denied"):
        authorize(old, Caller(kind="iam", id="arn:aws:iam::123456789012:user/anna"), "view")


@pytest.mark.parametrize("with_trail", [True, False])
def test_backups_are_found_in_a_folder(*, with_trail: bool) -> None:
    (old, backups), new = old_installation(), MemoryServices()
    snapshots, secrets = MemoryBucket(), MemoryBucket()
    for bucket, target in ((old.bucket, snapshots), (old.secrets, secrets)):
        for key in (each for each in bucket.objects if with_trail or not each.startswith("_evidence/")):
            target.put(f"team/etcd/{key}", bucket.read(key))
    source = replace(source_of(old), snapshots=snapshots, secrets=secrets)
    with pytest.raises(HoldfastError, match="recovery_source_empty"):
        plan_recovery(new, source)
    codes = run_recovery(new, replace(source, folder="team/etcd"))
    assert (codes, backups_of(new)) == ([] if with_trail else ["access_unknown"], backups)


@pytest.mark.parametrize(
    ("phases", "interrupted"),
    [
        (("Shutdown",), True),
        (("Shutdown", "Rollback"), False),
        (("Shutdown", "Restore", "RestartCluster"), False),
    ],
)
def test_an_interrupted_restore_continues_in_the_new_installation(
    phases: tuple[ChangePhase, ...], *, interrupted: bool
) -> None:
    old, new = old_installation()[0], MemoryServices()
    scene = phase_scene(restore_plan(steps=STEPS), old)
    sign_plan(old, CLUSTER, RUN, old.bucket.read(run_key(CLUSTER, RUN, "plan.json")))
    for phase in phases:
        scene.run_phase(phase)
    run_recovery(new, replace(source_of(old), trusted=()))  # the operator forgot the key at first
    run_recovery(new, source_of(old))
    assert ("change_unfinished" in holdfast("status", services=new).stdout) == interrupted
    if interrupted:
        new.transport = scene.transport
        machine = ChangeMachine(new, on_wait=lambda _: None)
        assert machine.execute(f"{RUN}-2", ChangeRequest(cluster=CLUSTER, resume=RUN)).status == "succeeded"
        assert [name for name, _ in scene.nodes.ran].count("stop_pods") == 6


def test_a_repeat_brings_the_journal_up_to_date_with_the_source() -> None:
    old, new = old_installation()[0], MemoryServices()
    scene = phase_scene(restore_plan(steps=STEPS), old)
    sign_plan(old, CLUSTER, RUN, old.bucket.read(run_key(CLUSTER, RUN, "plan.json")))
    new.transport = scene.transport
    phases: tuple[ChangePhase, ...] = ("Shutdown", "Restore")
    for phase in phases:
        scene.run_phase(phase)
        run_recovery(new, source_of(old))
    aborted = ChangeMachine(new, on_wait=lambda _: None).execute(f"{RUN}-2", ChangeRequest(cluster=CLUSTER, abort=RUN))
    assert (aborted.error and aborted.error.code) == "past_no_return"
    scene.run_phase("RestartCluster")
    finish(old, scene.run)
    run_recovery(new, source_of(old))
    assert new.runs.get(CLUSTER, RUN).status == "succeeded"


def test_a_repeat_does_not_offer_a_run_that_a_later_restore_has_replaced() -> None:
    old, new = old_installation()[0], MemoryServices()
    phase_scene(restore_plan(steps=STEPS), old).run_phase("Shutdown")
    run_recovery(new, source_of(old))
    later = restore_plan(run_id="later", made_at=START, steps=())
    new.bucket.put(run_key(CLUSTER, "later", "plan.json"), later.model_dump_json().encode())
    new.bucket.put(run_key(CLUSTER, "later", "steps/swap.n1.1.do.done.json"), b"{}")
    assert not plan_recovery(new, source_of(old)).has_work


def test_a_restore_that_the_cluster_has_outlived_is_not_offered_for_resuming() -> None:
    services, _ = old_installation(0)
    transport, scene = services.transport, phase_scene(restore_plan(steps=STEPS), services)
    sign_plan(services, CLUSTER, RUN, services.bucket.read(run_key(CLUSTER, RUN, "plan.json")))
    scene.run_phase("Shutdown")
    services.runs, services.leases, services.transport = MemoryRuns(), MemoryLeases(), transport
    services.clock.advance(timedelta(days=90))
    later = with_advancing_clock(BackupMachine(services)).execute(CLUSTER, services.clock()).backup_id
    output = holdfast("recover", "--yes", services=services).stdout
    assert (f"backup {later}" in output, "restore resume" in output) == (True, False)
    services.transport = scene.transport
    machine = ChangeMachine(services, on_wait=lambda _: None)
    resumed = machine.execute(f"{RUN}-2", ChangeRequest(cluster=CLUSTER, resume=RUN))
    aborted = machine.execute(f"{RUN}-3", ChangeRequest(cluster=CLUSTER, abort=RUN))
    assert [each.error and each.error.code for each in (resumed, aborted)] == ["nothing_to_resume", "run_aborted"]
    assert any(f"backup {later}" in text for each in services.notifier.outcomes for text in each.warnings)
    assert "swap" not in dict(scene.nodes.ran)


def test_the_command_recovers_an_emptied_table_only_after_confirmation(tmp_path: Path) -> None:
    services, _ = old_installation()
    services.clusters, services.access = MemoryClusters(), MemoryAccess()
    reconcile(services, InstallationFacts())
    dry_run = holdfast("recover", "--dry-run", services=services)
    assert (
        dry_run.code,
        SPEC.transport.addresses[0].partition(":")[0] in dry_run.stdout,
        "anna" in dry_run.stdout,
    ) == (0, True, True)
    assert "approval_unattended" in holdfast("recover", services=services).stderr
    assert holdfast("recover", services=services, on_prompt=lambda _: "no").code == 3
    assert services.clusters.list() == []
    assert holdfast("recover", "--save-files", str(tmp_path), services=services, on_prompt=lambda _: "yes").code == 0
    assert (load_cluster_spec(tmp_path / f"{CLUSTER}.yaml"), services.access.get()) == (SPEC, FILE)
    assert holdfast("status", "-o", "json", services=services).value["clusters"][0]["state"] == "paused"
    repeated = holdfast("recover", "--save-files", str(tmp_path / "again"), services=services)
    assert ("nothing to recover" in repeated.stdout, "was not written" in repeated.stderr) == (True, True)


def test_the_command_reads_another_s3_store_with_a_profile(
    s3_url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (old, backups), new, store = old_installation(), MemoryServices(), client_of(s3_url)
    snapshots, secrets = new_bucket(store), new_bucket(store)
    for bucket, name in ((old.bucket, snapshots), (old.secrets, secrets)):
        for key in bucket.objects:
            store.put_object(Bucket=name, Key=key, Body=bucket.read(key))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    Path("config").write_text("[profile copies]\naws_access_key_id = test\naws_secret_access_key = test\n")
    Path("old.pem").write_text(pem(source_of(old).trusted[0]), encoding="utf-16")  # as PowerShell saves it
    source = f"--from s3://{snapshots}/ --from-secrets {secrets} --from-profile copies --from-endpoint {s3_url}"
    result = holdfast("recover", *source.split(), "--trust-key", "old.pem", "--yes", services=new)
    assert (result.code, backups_of(new)) == (0, backups), result.stderr
    assert (load_signed(new, CLUSTER, backups[0]).signature, new.secrets.objects.keys()) == (
        "valid",
        old.secrets.objects.keys(),
    )
    assert "holdfast cluster init prod-1 --update" in result.stdout  # which replaces the lost SSH key


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("--newest 1", "--from is missing"),
        ("--from old --from-endpoint https://s3.example.com", "--from-profile"),
        ("--from https://s3.example.com/old", "--from-endpoint"),
        ("--from old --from-profile copies --from-endpoint http://s3.example.com", "https://"),
        ("--from old/a --from-secrets secrets/b", "folder"),
        ("--from old --trust-key nowhere.pem", "nowhere.pem"),
        ("nobody", "nothing to recover for nobody"),
    ],
)
def test_a_wrong_argument_is_named(arguments: str, message: str) -> None:
    result = holdfast("recover", *arguments.split(), services=services_with())
    assert (result.code != 0, message in result.stderr) == (True, True), result.stderr


def outlived_restore(*, record_lost: bool = False) -> tuple[MemoryServices, PhaseScene]:
    """Return a restore that was stopped before its swap, on a cluster that has run and been backed up since."""
    services, _ = old_installation(0)
    transport, scene = services.transport, phase_scene(restore_plan(steps=STEPS), services)
    sign_plan(services, CLUSTER, RUN, services.bucket.read(run_key(CLUSTER, RUN, "plan.json")))
    scene.run_phase("Shutdown")
    services.restore_executions.stop(RUN, "stopped in the console")
    stop_unreported(services, scene.run, None)
    if record_lost:
        services.runs = MemoryRuns()
    services.transport = transport
    services.clock.advance(timedelta(days=90))
    assert with_advancing_clock(BackupMachine(services)).execute(CLUSTER, services.clock()).status == "succeeded"
    services.transport = scene.transport
    return services, scene


@pytest.mark.parametrize("record_lost", [False, True])
def test_an_outlived_restore_is_never_resumed(*, record_lost: bool) -> None:
    services, scene = outlived_restore(record_lost=record_lost)
    if record_lost:  # an abort rebuilds the record, even if it is then declined
        declining = ChangeMachine(
            services, on_wait=lambda _: None, approve=lambda *_: decline(services, CLUSTER, RUN, declined_by="anna")
        )
        declining.execute(f"{RUN}-2", ChangeRequest(cluster=CLUSTER, abort=RUN))
    machine = ChangeMachine(services, on_wait=lambda _: None)
    resumed = machine.execute(f"{RUN}-3", ChangeRequest(cluster=CLUSTER, resume=RUN))
    assert (resumed.error and resumed.error.code, "swap" in dict(scene.nodes.ran)) == ("nothing_to_resume", False)
    for options in ((), ("--dry-run",)):
        assert "newer data" in holdfast("restore", "resume", RUN, *options, services=services).stderr
    aborted = machine.execute(f"{RUN}-4", ChangeRequest(cluster=CLUSTER, abort=RUN))
    assert (aborted.error and aborted.error.code) == "run_aborted"


def test_a_restore_is_not_resumed_over_a_later_one() -> None:
    services, (backup,) = old_installation()
    services.clock.advance(timedelta(days=1))
    scene = phase_scene(restore_plan(steps=STEPS), services)
    mark_restored(services, CLUSTER, backup)
    scene.run_phase("Shutdown")
    stop_unreported(services, scene.run, None)
    assert holdfast("restore", "resume", RUN, "--dry-run", services=services).code == 0
    services.clock.advance(timedelta(minutes=10))
    mark_restored(services, CLUSTER, backup)
    assert "has been restored since" in holdfast("restore", "resume", RUN, services=services).stderr


def test_an_outlived_restore_is_not_redriven() -> None:
    services, scene = outlived_restore()
    execution = {"Name": RUN, "StartTime": START, "Input": {"cluster": CLUSTER, "resume": RUN}, "RedriveCount": 1}
    failure = {"error": {"code": "run_aborted", "family": "permanent", "message": "stopped"}, "phase": "Shutdown"}
    state = EndedState(
        run=scene.run, decided=FailureDecision(failure=Failure.model_validate(failure | {"goes_back": False}))
    )
    with pytest.raises(HoldfastError, match="newer data"):
        end(services, ChangeEndedEvent(execution=ExecutionContext.model_validate(execution), state=state))


@pytest.mark.parametrize("source_has", ["the same addresses", "a removed cluster", "no audit trail"])
def test_newer_backups_with_no_common_history_are_copied_only_if_the_cluster_is_named(source_has: str) -> None:
    """Addresses do not always tell: private ones repeat, and the name of a kubeconfig's secret comes from the id."""
    (new, own), (old, _) = old_installation(), old_installation(0)
    foreign = with_advancing_clock(BackupMachine(old)).execute(CLUSTER, START + timedelta(days=1)).backup_id
    if source_has == "a removed cluster":
        record_configuration(old, CLUSTER, None)
    elif source_has == "no audit trail":
        old.bucket.remove([key for key in old.bucket.objects if key.startswith("_evidence/")])
    assert (run_recovery(new, source_of(old)), backups_of(new)) == (["cluster_exists"], own)
    recover(new, plan_recovery(new, source_of(old), clusters=[CLUSTER]), source_of(old))
    assert backups_of(new) == [foreign, *own]


def test_older_backups_are_copied_to_a_cluster_that_has_been_backed_up_again() -> None:
    (old, backups), (new, _) = old_installation(), old_installation(0)
    own = with_advancing_clock(BackupMachine(new)).execute(CLUSTER, START + timedelta(days=1)).backup_id
    assert (run_recovery(new, source_of(old)), backups_of(new)) == ([], [own, *backups])
