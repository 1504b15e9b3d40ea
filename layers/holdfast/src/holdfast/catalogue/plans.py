"""Reading a backup with the plan of the run that took it, which records the layout of the nodes."""

import hashlib
import json

from holdfast.adapters.storage.base import ObjectReader, read_or_none
from holdfast.catalogue.catalog import find_backup, load_manifest, read_report
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.catalogue.signing import SignedManifest
from holdfast.common.naming import EMERGENCY_PLAN, RUN_PLAN, bundle_owner, run_key
from holdfast.errors import PermanentError, RefusedError, none_on
from holdfast.models.backup import Manifest
from holdfast.models.plan import BackupPlan


def describe_backup(reader: ObjectReader, signed: SignedManifest) -> ChosenBackup:
    """Add the backup's state, verification report and plan. Raises PermanentError `backup_unknown`."""
    manifest = signed.manifest
    cluster_id, backup_id = manifest.cluster_id, manifest.backup_id
    entry = find_backup(reader, cluster_id, backup_id)
    if entry is None:
        raise PermanentError(
            "backup_unknown",
            f"cluster {cluster_id} has no backup {backup_id}",
            hint=f"List the backups: holdfast backup list {cluster_id}",
        )
    report = none_on("report_unreadable", lambda: read_report(reader, cluster_id, backup_id))
    owner = entry if bundle_owner(manifest) == backup_id else find_backup(reader, cluster_id, bundle_owner(manifest))
    return ChosenBackup(
        state=entry.state if entry.size == manifest.snapshot.size else "damaged",
        manifest=manifest,
        # A verification report is valid only for the manifest that was verified.
        verified=report if report and report.manifest_sha256 == signed.sha256 else None,
        plan=read_backup_plan(reader, manifest),
        signature=signed.signature,
        manifest_sha256=signed.sha256,
        point=manifest.merge.point if manifest.merge else None,
        has_damaged_bundle=bool(owner and owner.has_damaged_bundle),
    )


def describe_unchecked(reader: ObjectReader, cluster_id: str, backup_id: str) -> ChosenBackup:
    """Like `describe_backup`, without verifying the manifest's signature. Never restore from the result."""
    manifest, body = load_manifest(reader, cluster_id, backup_id)
    return describe_backup(reader, SignedManifest(manifest, body, "unchecked"))


def read_backup_plan(reader: ObjectReader, manifest: Manifest) -> BackupPlan | None:
    """Load a backup's plan. For an emergency backup, the plan is in the restore's `emergency.json`.

    Raises RefusedError `backup_plan_changed` if the plan does not match the manifest. This matters because a restore
    reads the file locations of lost nodes from the plan.
    """
    has_plan_object = False
    for name, parse in ((RUN_PLAN, _parse_backup_plan), (EMERGENCY_PLAN, _parse_emergency_plan)):
        body = read_or_none(reader, run_key(manifest.cluster_id, manifest.run_id, name))
        if body is None:
            continue
        has_plan_object = True
        if manifest.plan_sha256 in (None, hashlib.sha256(body).hexdigest()) and (plan := parse(body)):
            return plan
    if has_plan_object and manifest.plan_sha256:
        raise RefusedError(
            "backup_plan_changed",
            f"{run_key(manifest.cluster_id, manifest.run_id, RUN_PLAN)} does not match the manifest of backup "
            f"{manifest.backup_id}",
            hint="Check who wrote to the backups. Use another backup, or an older version of this object.",
        )
    return None


def _parse_backup_plan(body: bytes) -> BackupPlan | None:
    """Parse a backup's plan. Return None for a restore's plan, which has the field `job`."""
    return None if "job" in json.loads(body) else BackupPlan.model_validate_json(body)


def _parse_emergency_plan(body: bytes) -> BackupPlan:
    return BackupPlan.model_validate(json.loads(body)["backup"])
