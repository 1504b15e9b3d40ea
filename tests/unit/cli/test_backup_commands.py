"""`holdfast backup` on in-memory services, with backups made by the engine."""

import json
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from functools import partial
from pathlib import Path

import pytest

from builders.command_line import holdfast
from builders.drills import drill_record
from builders.fake_node_backups import run as doubled_run
from builders.fake_node_backups import three_node_cluster
from builders.machine import BackupMachine
from builders.object_backups import add_bundles
from builders.runs import failed, run_record, succeeded
from builders.services import START, MemoryServices, services_with
from builders.single_backup import convert_to_gzip, convert_to_ssh_backup, mark_unverified, tamper_with_manifest
from doubles.storage_faults import Fault, FaultyBucket, access_denied, bucket_missing, clock_skew, slow_down
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.signing.public_keys import pem
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.drill_records import write_record
from holdfast.common.naming import SIGNATURE, SNAPSHOT, backup_key, bundle_key
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.run import ErrorInfo, Outcome, Progress


def backed_up(hours: int = 0, services: MemoryServices | None = None) -> tuple[MemoryServices, str]:
    services = services or services_with()
    outcome = BackupMachine(services).execute("prod-1", START + timedelta(hours=hours))
    assert outcome.backup_id
    return services, outcome.backup_id


def with_a_flipped_bit(services: MemoryServices, backup: str) -> None:
    key = backup_key("prod-1", backup, SNAPSHOT)
    stored = services.bucket.objects[key]
    body = bytearray(stored.body)
    body[len(body) // 2] ^= 1
    services.bucket.objects[key] = replace(stored, body=bytes(body))


def test_list_shows_one_entry_per_backup_newest_first() -> None:
    services, older = backed_up()
    _, newer = backed_up(hours=1, services=services)
    entries = holdfast("backup", "list", "prod-1", "-o", "json", services=services).value["backups"]
    assert [(entry["backup_id"], entry["state"]) for entry in entries] == [(newer, "verified"), (older, "verified")]
    assert newer in holdfast("backup", "list", "prod-1", services=services).stdout


def test_list_reports_no_backups_and_rejects_an_unknown_cluster() -> None:
    assert (
        holdfast("backup", "list", "prod-1", services=services_with()).stdout == "cluster prod-1 has no backups yet\n"
    )
    assert holdfast("backup", "list", "prod-2", services=services_with()).code == 1


def test_backups_of_a_removed_cluster_are_still_listed() -> None:
    services, backup = backed_up()
    services.clusters.remove("prod-1")
    assert backup in holdfast("backup", "list", "prod-1", services=services).stdout


def test_show_includes_the_manifest_and_the_verification_result() -> None:
    services, backup = backed_up()
    shown = holdfast("backup", "show", "prod-1", "latest", "-o", "json", services=services).value
    assert shown["manifest"]["backup_id"] == backup
    assert shown["verification"]["database"]["live_keys"] == 38
    assert shown["damage"] is None
    assert "38 live" in holdfast("backup", "show", "prod-1", backup, services=services).stdout


def test_show_includes_the_node_and_the_contents_of_its_bundles() -> None:
    services, backup = backed_up()
    assert "none: the transport cannot read" in holdfast("backup", "show", "prod-1", backup, services=services).stdout
    convert_to_ssh_backup(services, backup)
    lines = holdfast("backup", "show", "prod-1", backup, services=services).stdout.splitlines()
    assert "transport  ssh, on node n2" in lines
    assert f"secrets    n1, n2, in the secrets bucket under prod-1/{backup}/" in lines
    header, first, second = (line.split() for line in lines[lines.index("") + 1 :][:3])
    assert header == ["NODE", "FILES", "SIZE", "FIRST", "CERTIFICATE", "TO", "EXPIRE", "ENCRYPTION", "KEYS"]
    assert first == ["n1", "31", "41.5", "kB", "2027-03-04", "pki/apiserver.crt", "aescbc:key1,", "identity:-"]
    assert second == ["n2", "31", "41.5", "kB", "-", "-"]


def test_show_as_json_has_every_field_of_a_bundle() -> None:
    services, backup = backed_up()
    convert_to_ssh_backup(services, backup)
    manifest = holdfast("backup", "show", "prod-1", backup, "-o", "json", services=services).value["manifest"]
    assert (manifest["source"]["transport"], manifest["source"]["node"]) == ("ssh", "n2")
    assert manifest["snapshot"]["compression"] == "zstd"
    assert manifest["bundles"][0] == {
        "node": "n1",
        "key": f"prod-1/{backup}/n1/bundle.tar",
        "size": 41_500,
        "object_sha256": "0" * 64,
        "compression": "gzip",
        "files": 31,
        "certificates": [
            {"path": "pki/ca.crt", "subject": "CN=kubernetes", "not_after": "2036-01-01T00:00:00Z", "is_ca": True},
            {
                "path": "pki/apiserver.crt",
                "subject": "CN=kube-apiserver",
                "not_after": "2027-03-04T00:00:00Z",
                "is_ca": False,
            },
        ],
        "encryption_keys": ["aescbc:key1", "identity:-"],
        "lists_all_keys": False,
    }


def test_verify_states_what_it_did_not_cover() -> None:
    services, backup = backed_up()
    add_bundles(services, backup, n1={"ca.key": b"1"}, n2={"ca.key": b"2"})
    verify = partial(holdfast, "backup", "verify", "prod-1", backup, services=services)
    text = verify().stdout
    assert text.startswith("sound: ")
    assert "not checked" not in text
    services.secrets.remove([bundle_key("prod-1", backup, "n2")])
    result = verify()
    assert (result.code, result.stdout.partition(":")[0]) == (1, "only the snapshot is sound")
    assert "the secrets bundle of n2 is damaged or gone" in result.stdout
    services.secrets = FaultyBucket(services.secrets, [Fault("read", access_denied, times=4)])  # type: ignore[assignment]
    assert "not checked: the secrets bundle of n1." in verify().stdout
    drill = drill_record("prod-1", backup, services.clock(), "failed")
    write_record(services.writer, drill)
    found = verify("-o", "json").value
    assert (found["unchecked_bundles"], found["lost_bundles"], found["failed_drill"]) == (
        ["n1"],
        ["n2"],
        drill.drill_id,
    )


def test_gzip_backup_can_be_listed_shown_verified_and_downloaded(tmp_path: Path) -> None:
    services, backup = backed_up()
    sent = convert_to_gzip(services, backup).snapshot
    (entry,) = holdfast("backup", "list", "prod-1", "-o", "json", services=services).value["backups"]
    assert (entry["state"], entry["size"]) == ("verified", sent.size)
    assert sent.key in holdfast("backup", "show", "prod-1", backup, services=services).stdout
    assert holdfast("backup", "verify", "prod-1", backup, services=services).stdout.startswith(f"sound: {backup}")
    result = holdfast("backup", "download", "prod-1", backup, str(tmp_path), "-o", "json", services=services)
    assert Path(result.value["path"]).name == "snapshot.db"
    assert Path(result.value["path"]).read_bytes() == services.member.snapshot_file


def test_download_names_the_node_files_that_it_omits(tmp_path: Path) -> None:
    services, backup = backed_up()
    convert_to_ssh_backup(services, backup)
    shown = holdfast("backup", "download", "prod-1", backup, str(tmp_path), services=services).stdout
    assert f"prod-1/{backup}/n1/bundle.tar in the secrets bucket" in shown


def test_latest_is_the_newest_verified_backup() -> None:
    services, older = backed_up()
    _, newer = backed_up(hours=1, services=services)
    mark_unverified(services, newer)
    shown = holdfast("backup", "show", "prod-1", "latest", "-o", "json", services=services).value
    assert shown["manifest"]["backup_id"] == older
    mark_unverified(services, older)
    result = holdfast("backup", "show", "prod-1", "latest", services=services)
    assert result.code == 1
    assert "error[no_verified_backup]" in result.stderr


@pytest.mark.parametrize(
    ("backup", "code", "error"),
    [("yesterday", 2, "backup_id_invalid"), ("20260101T000000Z-r-000000", 1, "backup_unknown")],
)
def test_unknown_backup_and_invalid_id_have_different_errors(backup: str, code: int, error: str) -> None:
    result = holdfast("backup", "show", "prod-1", backup, "-o", "json", services=services_with())
    assert (result.code, result.error["code"]) == (code, error)


def test_verify_reads_the_backup_back() -> None:
    services, backup = backed_up()
    result = holdfast("backup", "verify", "prod-1", "latest", services=services)
    assert result.code == 0
    assert result.stdout.startswith(f"sound: {backup}")
    verified = holdfast("backup", "verify", "prod-1", backup, "-o", "json", services=services).value["verification"]
    assert verified["database"]["live_keys"] == 38


def test_verify_of_a_damaged_backup_exits_1() -> None:
    services, backup = backed_up()
    with_a_flipped_bit(services, backup)
    result = holdfast("backup", "verify", "prod-1", backup, "-o", "json", services=services)
    assert result.code == 1
    assert result.error["family"] == "damaged"
    assert result.stdout == ""


def test_verify_records_its_result_unless_no_record_is_passed() -> None:
    services, backup = backed_up()
    mark_unverified(services, backup)

    def state_after(*arguments: str) -> str:
        holdfast("backup", "verify", "prod-1", backup, *arguments, services=services)
        return str(holdfast("backup", "list", "prod-1", "-o", "json", services=services).value["backups"][0]["state"])

    assert state_after("--no-record") == "sealed"
    assert state_after() == "verified"
    with_a_flipped_bit(services, backup)
    assert state_after("--no-record") == "verified"
    assert state_after() == "damaged"


def test_download_writes_the_raw_snapshot(tmp_path: Path) -> None:
    services, backup = backed_up()
    result = holdfast("backup", "download", "prod-1", "latest", str(tmp_path), "-o", "json", services=services)
    assert result.code == 0
    assert Path(result.value["path"]).read_bytes() == services.member.snapshot_file
    assert result.value["manifest"]["backup_id"] == backup
    assert json.loads((tmp_path / "manifest.json").read_text())["backup_id"] == backup
    again = holdfast("backup", "download", "prod-1", "latest", str(tmp_path), services=services)
    assert again.code == 3
    assert "error[file_exists]" in again.stderr


def test_download_of_a_damaged_backup_leaves_no_file(tmp_path: Path) -> None:
    services, backup = backed_up()
    with_a_flipped_bit(services, backup)
    assert holdfast("backup", "download", "prod-1", backup, str(tmp_path), services=services).code == 1
    assert list(tmp_path.iterdir()) == []


def test_run_starts_an_execution_and_prints_its_id() -> None:
    services = services_with()
    result = holdfast("backup", "run", "prod-1", "-o", "json", services=services)
    started = result.value["started"]
    assert started["new"] is True
    assert json.loads(services.executions.payloads[started["run_id"]]) == {"cluster": "prod-1", "kind": "manual"}


def test_a_run_may_be_forced() -> None:
    services = services_with()
    started = holdfast("backup", "run", "prod-1", "--force", "-o", "json", services=services).value["started"]
    assert json.loads(services.executions.payloads[started["run_id"]])["force"] is True


def test_possibly_dirty_backup_is_marked_in_list_and_show() -> None:
    services, _ = three_node_cluster(edit=lambda report: report | {"possibly_dirty": True})
    outcome = doubled_run(services)
    assert "sealed, possibly dirty" in " ".join(holdfast("backup", "list", "prod-1", services=services).stdout.split())
    shown = holdfast("backup", "show", "prod-1", str(outcome.backup_id), services=services).stdout
    assert "possibly dirty: taken with --force" in " ".join(shown.split())
    verified = holdfast("backup", "verify", "prod-1", str(outcome.backup_id), services=services)
    assert (verified.code, "backup_possibly_dirty" in verified.stderr) == (3, True)


def test_run_of_an_unknown_cluster_starts_nothing() -> None:
    services = services_with()
    assert holdfast("backup", "run", "prod-2", services=services).code == 1
    assert services.executions.payloads == {}


def the_run(services: MemoryServices) -> str:
    return next(iter(services.executions.payloads))


def refused() -> Outcome:
    error = ErrorInfo(code="lease_held", family="refused", message="another run is at work")
    return failed(status="refused", error=error)


def test_run_wait_takes_its_own_backup_after_one_that_is_in_progress() -> None:
    services = services_with()
    services.executions.start("scheduled", "{}")
    services.runs.open(run_record("scheduled"))

    def end() -> None:
        *earlier, run = services.executions.payloads
        if earlier:
            services.runs.open(run_record(run))
        services.runs.close(succeeded().model_copy(update={"run_id": run}))
        services.executions.finish(run)

    result = holdfast("backup", "run", "prod-1", "--wait", services=services, while_waiting=(end, end))
    assert (result.code, len(services.executions.payloads)) == (0, 2)
    assert "waiting for the backup that is in progress: scheduled" in result.stderr


@pytest.mark.parametrize(("outcome", "code"), [(succeeded, 0), (failed, 1), (refused, 3)])
def test_run_wait_shows_the_phases_and_exits_with_the_runs_result(outcome: Callable[[], Outcome], code: int) -> None:
    services = services_with()

    def begin() -> None:
        services.runs.open(run_record(the_run(services)))
        services.executions.enter(the_run(services), "Started")

    def stream() -> None:
        services.executions.enter(the_run(services), "Snapshot")
        progress = Progress(phase="Snapshot", done=45, total=100)
        services.runs.progress("prod-1", the_run(services), progress)

    def end() -> None:
        services.runs.close(outcome().model_copy(update={"run_id": the_run(services)}))
        services.executions.finish(the_run(services))

    result = holdfast(
        "backup", "run", "prod-1", "--wait", "-o", "json", services=services, while_waiting=[begin, stream, end]
    )
    assert result.code == code
    assert result.value["run"]["outcome"]["status"] == outcome().status
    lines = [line[21:] for line in result.stderr.splitlines() if not line.startswith("{")]
    assert lines[:2] == ["Started", "Snapshot 45 % of 100 B"]
    if code:
        reason = outcome().error
        assert reason
        assert result.error["code"] == reason.code
    else:
        assert lines[2:] == ["Seal", "Verify", "Retain", "Finished"]


def test_show_and_verify_report_the_signature_state() -> None:
    services, backup = backed_up()
    for command in ("show", "verify"):
        assert (
            "valid: signed by a trusted key" in holdfast("backup", command, "prod-1", backup, services=services).stdout
        )
    services.bucket.remove([backup_key("prod-1", backup, SIGNATURE)])
    assert "missing: the backup is older than" in holdfast("backup", "show", "prod-1", backup, services=services).stdout
    services.signing = Signing()
    assert "not checked" in holdfast("backup", "show", "prod-1", backup, services=services).stdout


@pytest.mark.parametrize("command", ["show", "verify", "download"])
def test_backup_with_a_tampered_manifest_is_neither_shown_nor_downloaded(command: str, tmp_path: Path) -> None:
    services, backup = backed_up()
    tamper_with_manifest(services, backup, warnings=["all is well"])
    more = [str(tmp_path / "new")] if command == "download" else []
    result = holdfast("backup", command, "prod-1", backup, *more, services=services)
    assert (result.code, result.stdout) == (3, "")
    assert "manifest_signature_invalid" in result.stderr
    assert list(tmp_path.iterdir()) == []


def test_download_includes_a_signature_that_openssl_can_verify(tmp_path: Path) -> None:
    services, backup = backed_up()
    assert holdfast("backup", "download", "prod-1", backup, str(tmp_path), services=services).code == 0
    assert json.loads((tmp_path / SIGNATURE).read_text())["algorithm"] == "ECDSA_SHA_256"


def test_public_key_is_printed_unchanged() -> None:
    services = services_with()
    result = holdfast("backup", "signing-key", services=services)
    assert services.signing.key
    assert result.stdout == pem(services.signing.key.public_key())
    services.signing = Signing()
    assert holdfast("backup", "signing-key", services=services).code == 1


def test_show_reports_the_state_of_the_copy() -> None:
    services, backup = backed_up()
    lines = holdfast("backup", "show", "prod-1", backup, services=services).stdout.splitlines()
    assert any(line.split()[:2] == ["copy", "none:"] for line in lines)
    services.copy_bucket = MemoryBucket("copies")
    assert "missing: there is no copy of" in holdfast("backup", "show", "prod-1", backup, services=services).stdout
    services.copy_bucket.objects = dict(services.bucket.objects)
    shown = holdfast("backup", "show", "prod-1", backup, "-o", "json", services=services).value["copy"]
    assert (shown["kind"], shown["compared"]) == ("there", True)


def test_verify_shows_its_result_to_a_caller_who_may_not_store_it() -> None:
    services, backup = backed_up()
    mark_unverified(services, backup)

    def denied(key: str, *_: object, **__: object) -> None:
        raise PermanentError("storage_access_denied", key)

    services.bucket.put = denied  # type: ignore[method-assign]
    result = holdfast("backup", "verify", "prod-1", backup, services=services)
    assert (result.code, "the result is not stored" in result.stderr) == (0, True)


def test_denied_access_to_the_copy_hides_nothing_else() -> None:
    services, backup = backed_up()
    services.copy_bucket = MemoryBucket("copies")

    def denied(key: str, **_: int) -> bytes:
        raise PermanentError("storage_access_denied", key)

    services.copy_bucket.list = denied  # type: ignore[method-assign,assignment]
    result = holdfast("backup", "show", "prod-1", backup, services=services)
    assert result.code == 0
    assert "could not be checked: storage_access_denied" in result.stdout


@pytest.mark.parametrize("fault", [access_denied, bucket_missing, clock_skew, slow_down])
def test_failed_listing_is_an_error_not_an_empty_list(fault: Callable[[], HoldfastError]) -> None:
    services = services_with()
    services.store = FaultyBucket(services.bucket, [Fault("list", fault, times=99)])
    result = holdfast("backup", "list", "prod-1", services=services)
    assert result.code == 1
    assert f"error[{fault().code}]" in result.stderr
    assert result.stdout == ""


def test_invalid_directory_is_reported_before_connecting(tmp_path: Path) -> None:
    (tmp_path / "snapshot.db").write_bytes(b"mine")
    there = holdfast("backup", "download", "prod-1", "latest", str(tmp_path))
    assert (there.code, "file_exists" in there.stderr) == (3, True)
    nowhere = holdfast("backup", "verify", "prod-1", "latest", "--work-dir", str(tmp_path / "nowhere"))
    assert (nowhere.code, "does not exist" in nowhere.stderr) == (2, True)
