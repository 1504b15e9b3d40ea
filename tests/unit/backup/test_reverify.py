"""A re-verification run reads an existing backup back and does nothing else."""

from datetime import timedelta

import pytest
from pydantic import ValidationError

from builders.fake_node_backups import CLUSTER, leftovers, manifest_of, run, three_node_cluster
from builders.machine import BackupMachine
from builders.services import MemoryServices
from holdfast.adapters.notify.message import body, detail_type
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.catalog import find_backup
from holdfast.models.run import BackupRequest, Outcome
from holdfast.runs.following import observe


def reverify(services: MemoryServices, backup: str) -> Outcome:
    services.clock.advance(timedelta(days=1))
    return BackupMachine(services, verify=backup).execute(CLUSTER, services.clock())


def state_of(services: MemoryServices, backup: str) -> str:
    found = find_backup(services.reader, CLUSTER, backup)
    assert found
    return found.state


def objects(bucket: MemoryBucket) -> dict[str, bytes]:
    return {key: each.body for key, each in bucket.objects.items() if "/runs/" not in key}


def test_an_intact_backup_is_unchanged_and_the_run_reports_success() -> None:
    services, _ = three_node_cluster()
    manifest = manifest_of(services, run(services))
    before = objects(services.bucket)
    outcome = reverify(services, manifest.backup_id)
    assert (outcome.status, outcome.backup_id, outcome.read_again) == ("succeeded", manifest.backup_id, True)
    assert outcome.figures is None
    assert objects(services.bucket) == before
    assert services.leases.holder(CLUSTER) is None
    record = services.runs.get(CLUSTER, outcome.run_id)
    assert (record.read_again, record.status) == (True, "succeeded")
    assert observe(services, CLUSTER, outcome.run_id).entered_phases == ("Started", "Verify", "Finished")
    assert detail_type(outcome) == "Holdfast Verification Succeeded"
    assert "The verification of prod-1 succeeded" in body(outcome)


def test_new_damage_is_recorded_and_nothing_is_removed() -> None:
    services, _ = three_node_cluster()
    manifest = manifest_of(services, run(services))
    key = manifest.snapshot.key
    services.bucket.put(key, services.bucket.read(key)[:-9] + bytes(9))
    outcome = reverify(services, manifest.backup_id)
    assert (outcome.status, outcome.read_again, outcome.backup_id) == ("failed", True, manifest.backup_id)
    assert state_of(services, manifest.backup_id) == "damaged"
    assert key in services.bucket.objects
    assert leftovers(services) == []


def test_an_unknown_backup_is_reported() -> None:
    services, _ = three_node_cluster()
    outcome = reverify(services, "20200101T000000Z-r-000000")
    assert outcome.error
    assert outcome.error.code == "backup_unknown"


def test_verify_cannot_be_combined_with_backup_options() -> None:
    with pytest.raises(ValidationError, match="verify cannot be combined"):
        BackupRequest.model_validate({"cluster": CLUSTER, "verify": "20200101T000000Z-r-000000", "force": True})
