"""A restore trusts nothing that was written to the bucket without the signing key."""

import hashlib
import json
from collections.abc import Mapping
from typing import Any

import pytest

from builders.fake_node_backups import CLUSTER
from builders.fake_node_restores import RUN_NAME, restorable_cluster, run_started_state
from builders.services import MemoryServices, small_snapshot
from holdfast.adapters.signing.base import Signing
from holdfast.catalogue.catalog import load_manifest
from holdfast.common.naming import MANIFEST, SIGNATURE, backup_key, run_key
from holdfast.errors import RefusedError
from holdfast.models.restore import RestorePlan
from holdfast.restore.execution.steps import StepRunner
from holdfast.restore.inspection.observe import load_chosen_backup

HEALTHY = ("cluster_healthy",)


def forge_snapshot(services: MemoryServices, backup: str) -> str:
    """Forge a different database and a matching manifest, and return the new hash."""
    manifest, _ = load_manifest(services.bucket, CLUSTER, backup)
    body = b"an attacker's own forged database" * 100
    sha256 = hashlib.sha256(small_snapshot() + b"doctored").hexdigest()
    services.bucket.put(manifest.snapshot.key, body)
    snapshot = manifest.snapshot.model_copy(
        update={
            "size": len(body),
            "object_sha256": hashlib.sha256(body).hexdigest(),
            "sha256": sha256,
            "checksum": services.bucket.head(manifest.snapshot.key).checksum,
        }
    )
    text = manifest.model_copy(update={"snapshot": snapshot}).model_dump_json(indent=2)
    services.bucket.put(backup_key(CLUSTER, backup, MANIFEST), text.encode())
    return sha256


def unsign(services: MemoryServices, backup: str) -> None:
    services.bucket.remove([backup_key(CLUSTER, backup, SIGNATURE)])


def refused(services: MemoryServices, **request: Any) -> str:
    with pytest.raises(RefusedError) as caught:
        run_started_state(services, **request)
    return caught.value.code


def test_a_plan_records_the_hash_of_the_validly_signed_manifest() -> None:
    services, _, backup = restorable_cluster()
    plan = run_started_state(services, backup=backup, allow=HEALTHY)
    body = services.bucket.read(backup_key(CLUSTER, backup, MANIFEST))
    assert (plan.signature, plan.manifest_sha256) == ("valid", hashlib.sha256(body).hexdigest())


def test_an_emergency_backup_is_signed_too() -> None:
    services, _, backup = restorable_cluster()
    plan = run_started_state(services, backup=backup, allow=HEALTHY)
    assert plan.emergency
    assert load_chosen_backup(services, CLUSTER, plan.emergency).signature == "valid"


def test_a_mistaken_restore_can_be_undone_from_its_emergency_backup() -> None:
    """The emergency backup's plan is stored with that restore's run, next to the restore's own plan."""
    services, _, backup = restorable_cluster()
    emergency_id = run_started_state(services, backup=backup, allow=HEALTHY).emergency
    assert emergency_id
    found = load_chosen_backup(services, CLUSTER, emergency_id)
    assert found.plan
    assert found.plan.backup_id == emergency_id
    assert {survey.node for survey in found.plan.surveys} == {"n1", "n2", "n3"}


def test_a_forged_backup_is_refused_before_any_change() -> None:
    services, _, backup = restorable_cluster()
    forge_snapshot(services, backup)
    everything = ("cluster_healthy", "backup_not_verified", "manifest_unsigned", "no_emergency_snapshot")
    assert refused(services, backup=backup, allow=everything) == "manifest_signature_invalid"


def test_an_unsigned_backup_needs_an_override() -> None:
    services, _, backup = restorable_cluster()
    forge_snapshot(services, backup)
    unsign(services, backup)
    assert refused(services, backup=backup, allow=(*HEALTHY, "backup_not_verified")) == "manifest_unsigned"


def test_a_backup_from_before_the_signing_key_can_be_restored_with_an_override() -> None:
    services, _, backup = restorable_cluster()
    unsign(services, backup)
    assert refused(services, backup=backup, allow=HEALTHY) == "manifest_unsigned"
    plan = run_started_state(services, backup=backup, allow=(*HEALTHY, "manifest_unsigned"))
    (finding,) = (each for each in plan.findings if each.code == "manifest_unsigned")
    assert finding.level == "warn"
    assert plan.signature == "missing"


def test_an_installation_without_keys_skips_the_signature_check() -> None:
    services, _, backup = restorable_cluster()
    unsign(services, backup)
    services.signing = Signing()
    assert run_started_state(services, backup=backup, allow=HEALTHY).signature == "unchecked"


def fetch_values(services: MemoryServices, plan: RestorePlan) -> list[Mapping[str, str]]:
    """Return the variables of each node's fetch step, including the hash to check."""
    work = StepRunner(services, None, None, plan, None, plan.step("fetch"))  # type: ignore[arg-type]
    return [work._command(each.node).values for each in plan.step("fetch").commands]


def test_tampering_with_the_manifest_after_planning_has_no_effect() -> None:
    """The nodes compare their download with the hash in the approved plan.

    tests/unit/common/node_scripts/test_restore_fetch.py shows that they refuse a mismatch.
    """
    services, _, backup = restorable_cluster()
    genuine = load_manifest(services.bucket, CLUSTER, backup)[0].snapshot.sha256
    plan = run_started_state(services, backup=backup, allow=HEALTHY)
    digest = plan.digest
    other = forge_snapshot(services, backup)
    stored = RestorePlan.model_validate_json(services.bucket.read(run_key(CLUSTER, RUN_NAME, "plan.json")))
    assert stored.digest == digest
    hashes = {values["sha256"] for values in fetch_values(services, stored)}
    assert hashes == {genuine}
    assert other not in hashes


def test_a_tampered_backup_plan_is_refused() -> None:
    services, _, backup = restorable_cluster()
    manifest, _ = load_manifest(services.bucket, CLUSTER, backup)
    key = run_key(CLUSTER, manifest.run_id, "plan.json")
    plan = json.loads(services.bucket.read(key))
    plan["surveys"][0]["etcd"]["host_data_dir"] = "/root/.ssh"
    services.bucket.put(key, json.dumps(plan).encode())
    assert refused(services, backup=backup, allow=HEALTHY) == "backup_plan_changed"


def test_a_verification_report_for_another_manifest_does_not_count() -> None:
    services, _, backup = restorable_cluster()
    key = backup_key(CLUSTER, backup, "verified.json")
    report = json.loads(services.bucket.read(key))
    services.bucket.put(key, json.dumps(report | {"manifest_sha256": "0" * 64}).encode())
    assert refused(services, backup=backup, allow=HEALTHY) == "backup_not_verified"


def test_the_manifest_that_was_checked_is_the_one_that_is_used() -> None:
    """A second read might return different content, so the manifest is read only once."""
    services, _, backup = restorable_cluster()
    key = backup_key(CLUSTER, backup, MANIFEST)
    reads = []
    read = services.bucket.read

    def counted(each: str, **options: Any) -> bytes:
        if each == key:
            reads.append(each)
        return read(each, **options)

    services.bucket.read = counted  # type: ignore[method-assign,assignment]
    found = load_chosen_backup(services, CLUSTER, backup)
    assert len(reads) == 1
    assert found.signature == "valid"
