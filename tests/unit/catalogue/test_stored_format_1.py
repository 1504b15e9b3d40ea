"""Everything that the first release stored is still readable. That release wrote tests/data/stored-v1.json.gz."""

from pathlib import Path

import pytest

from builders.services import MemoryServices
from builders.stored_v1 import BACKUP, CLUSTER, RESTORE, stored_services
from holdfast.backup.verification import load_report, verify_backup
from holdfast.catalogue.catalog import list_backups, load_manifest, scan_objects
from holdfast.catalogue.signing import signature_state
from holdfast.common.naming import run_key
from holdfast.models.run import Outcome
from holdfast.restore.records.run_state import load_plan, run_of


@pytest.fixture(scope="module")
def services() -> MemoryServices:
    return stored_services()


def test_the_cluster_and_its_runs_are_readable(services: MemoryServices) -> None:
    assert services.clusters.get(CLUSTER).transport.addresses == ("10.78.0.11:22", "10.78.0.12:22", "10.78.0.13:22")
    assert {(run.run_id, run.job, run.status) for run in services.runs.list(CLUSTER, 10)} == {
        (f"{CLUSTER}-{BACKUP}", "backup", "succeeded"),
        (RESTORE, "restore", "running"),
    }


def test_backups_are_listed_from_the_catalogue_and_from_the_objects(services: MemoryServices) -> None:
    for list_entries in (list_backups, scan_objects):
        found = {entry.backup_id: entry.state for entry in list_entries(services.reader, CLUSTER)}
        assert found[BACKUP] == "verified"
        assert sorted(found.values()) == ["sealed", "verified"]


def test_a_backup_is_signed_and_verified_as_before(services: MemoryServices, tmp_path: Path) -> None:
    manifest, body = load_manifest(services.reader, CLUSTER, BACKUP)
    assert signature_state(services.reader, services.signing, CLUSTER, BACKUP, body) == "valid"
    again = verify_backup(
        services.reader, CLUSTER, BACKUP, signing=services.signing, work_dir=tmp_path, clock=services.clock
    )
    before = load_report(services.reader, CLUSTER, BACKUP)
    assert again.database.hash_kv == before.database.hash_kv is not None
    assert again.database.resources == before.database.resources
    assert manifest.snapshot.raw_size == before.database.size


def test_the_plan_of_a_pending_restore_matches_its_recorded_hash(services: MemoryServices) -> None:
    plan = load_plan(services, run_of(services.runs.get(CLUSTER, RESTORE)))
    assert plan.backup_id == BACKUP
    assert [step.name for step in plan.steps][:2] == ["stop-api", "stop-etcd"]


def test_a_runs_report_is_readable(services: MemoryServices) -> None:
    body = services.reader.read(run_key(CLUSTER, f"{CLUSTER}-{BACKUP}", "report.json"))
    assert Outcome.model_validate_json(body).status == "succeeded"
