"""Copying one cluster's objects from the source into the installation's buckets.

Objects pass through this process, so the two sides need no access to each other. What the installation already has is
never overwritten, and the object that completes a backup or a run is written last, so a copy is safe to repeat.

What `holdfast recover --from` does with each part of the source:

- backups: copied and checked against their manifests, except damaged and incomplete ones. The source is only read.
- signatures: A backup signed by a key that you pass with `--trust-key` is signed again by the new stack, with its drill
  records, for which you need `kms:Sign`. The stack does not trust the old key itself. A backup signed by any other key
  is left out, unless the key is in `TrustedKeys`. An unsigned backup is copied, and stays unsigned.
- the continuous log: copied for the copied backups, within `keep`. Roll-ups are checked and signed like backups. Points
  after the last roll-up need `--allow log_unsigned`.
- locks, the audit trail, evidence reports: not copied: keep the old buckets for as long as you need these.
- a cluster with its own `storage`, or backups that you copied yourself: The backups stay where they are, with their
  signatures. Deploy with the old key in `TrustedKeys`.
- a cluster that was removed: left out, unless you register it first.
- an id that seems to belong to another cluster now: left out, unless you name it.
- a store without the audit trail: backups are copied (`--from BUCKET/FOLDER`); register the clusters yourself.
"""

import hashlib
from collections.abc import Collection, Iterable
from contextlib import suppress
from functools import partial

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.base import ObjectInfo, ObjectReader, ObjectWriter, read_or_none
from holdfast.catalogue.catalog import load_manifest, stored_backup_ids
from holdfast.catalogue.drill_records import load_record, sign_record, write_record
from holdfast.catalogue.holds import hold, hold_of
from holdfast.catalogue.rules.catalog_key import backup_keys_prefix, catalog_prefix, hold_key, is_restore_key
from holdfast.catalogue.rules.drill_record_key import drills_prefix, parse_record_key
from holdfast.catalogue.rules.restore_history import history_prefix
from holdfast.catalogue.signing import put_signature
from holdfast.common.log_keys import signature_key
from holdfast.common.naming import MANIFEST, backup_key, backup_of_bundle_key, backup_prefix, run_key
from holdfast.continuous.log import Log
from holdfast.continuous.signatures import rollup_signature, sign_rollup
from holdfast.errors import DamagedError, HoldfastError, none_on
from holdfast.fleet.recovery.interrupted import is_behind
from holdfast.fleet.recovery.log import copy_records, missing_log
from holdfast.fleet.recovery.source import Folder, Source
from holdfast.models.backup import Manifest
from holdfast.models.continuous import LogFile
from holdfast.models.drill import DrillEntry
from holdfast.models.recovery import BackupCopy
from holdfast.restore.records.plan_signature import plan_signature, sign_plan
from holdfast.restore.records.run_state import PLAN
from holdfast.runs.services import Services

_PART_BYTES = 16 * 1024**2
_CONTENT_TYPES = {"json": "application/json", "md": "text/markdown"}


class ClusterCopier:
    def __init__(self, services: Services, source: Source, cluster_id: str, folder: str) -> None:
        self._services, self._cluster_id, self._trusted = services, cluster_id, source.trusted
        self._snapshots = Folder(source.snapshots, folder)
        self._secrets = source.bundles(folder)

    def copy_backup(self, copy: BackupCopy) -> None:
        """Copy a backup. Raises DamagedError `object_sha256_mismatch` if it differs from the planned manifest."""
        services, cluster_id, backup = self._services, self._cluster_id, copy.backup_id
        manifest, body = load_manifest(self._snapshots, cluster_id, backup)
        manifest_key = backup_key(cluster_id, backup, MANIFEST)
        _check_sha256(manifest_key, hashlib.sha256(body).hexdigest(), copy.manifest_sha256)
        self._copy_bundles(manifest)
        self.copy_run(manifest.run_id)
        missing = _missing(self._snapshots, services.reader, backup_prefix(cluster_id, backup))
        # The snapshot goes first: if it is damaged, nothing else of the backup is left behind in this bucket.
        if snapshot := missing.pop(manifest.snapshot.key, None):
            _copy(self._snapshots, services.writer, snapshot, manifest.snapshot.object_sha256)
        is_unsealed = missing.pop(manifest_key, None) is not None
        self._copy_all(missing.values())
        if is_unsealed:
            if copy.sign_again:
                put_signature(services, cluster_id, backup, body)
            services.writer.put(manifest_key, body)
        self._copy_all(_missing(self._snapshots, services.reader, backup_keys_prefix(cluster_id, backup)).values())

    def _copy_bundles(self, manifest: Manifest) -> None:
        if self._secrets is None:
            return
        hashes = {bundle.key: bundle.object_sha256 for bundle in manifest.bundles}
        prefix = backup_prefix(self._cluster_id, manifest.backup_id)
        for key, info in _missing(self._secrets, self._services.secrets_reader, prefix).items():
            if backup_of_bundle_key(key):  # without its key, the snapshot is still worth having; the plan has warned
                copy = partial(_copy, self._secrets, self._services.secrets_writer, info, hashes.get(key))
                none_on("recovery_key_missing", copy)

    def copy_run(self, run_id: str) -> None:
        """Copy a run's objects. Two journals of one run are never mixed, but one that is behind catches up."""
        services, cluster_id = self._services, self._cluster_id
        plan_key = run_key(cluster_id, run_id, PLAN)
        stored = read_or_none(services.reader, plan_key)
        is_wanted = stored is None or is_behind(services, self._snapshots, cluster_id, run_id)
        missing = _missing(self._snapshots, services.reader, run_key(cluster_id, run_id, "")) if is_wanted else {}
        missing.pop(run_key(cluster_id, run_id, "upload.txt"), None)  # presigned URLs for the source
        plan = self._snapshots.read(plan_key) if missing.pop(plan_key, None) else None
        self._copy_all(missing.values())
        if plan is not None:
            self._sign_again(run_id, plan)
            services.writer.put(plan_key, plan)
        elif stored is not None:
            self._sign_again(run_id, stored)  # the key may be new to this recovery

    def _sign_again(self, run_id: str, plan: bytes) -> None:
        """Sign a plan that one of the operator's keys has signed in the source."""
        if plan_signature(self._snapshots, Signing(trusted=self._trusted), self._cluster_id, run_id, plan) == "valid":
            sign_plan(self._services, self._cluster_id, run_id, plan)

    def copy_drills(self, backups: Collection[str]) -> None:
        """Copy the drill results of these backups, so that one that failed a drill is not taken for good."""
        missing = _missing(self._snapshots, self._services.reader, drills_prefix(self._cluster_id))
        for key, info in missing.items():
            if (drill := parse_record_key(self._cluster_id, key)) and drill.backup_id in backups:
                self._copy_drill(drill, info)

    def _copy_drill(self, drill: DrillEntry, info: ObjectInfo) -> None:
        """Copy a drill's record, with a new signature if one of the operator's keys made the old one."""
        trusted = Signing(trusted=self._trusted)
        record = none_on("drill_record_unreadable", lambda: load_record(self._snapshots, drill, trusted))
        if trusted.is_required and record and record.signature:
            unsigned = record.model_copy(update={"signature": ""})
            write_record(self._services.writer, sign_record(self._services.signing, unsigned))
        else:
            _copy(self._snapshots, self._services.writer, info)

    def copy_log(self) -> list[HoldfastError]:
        """Copy the continuous log of the backups that are here. Return the errors of the files that are left out."""
        services, errors = self._services, []
        backups = stored_backup_ids(services.reader, self._cluster_id)
        for file in missing_log(self._snapshots, services.reader, services.clusters.get(self._cluster_id), backups):
            try:
                if file.kind == "rollup":
                    self._copy_signature(file)
                _copy(self._snapshots, services.writer, self._snapshots.head(file.key))
            except HoldfastError as error:
                if error.code not in ("log_damaged", "object_not_found"):
                    raise
                errors.append(error)
        copy_records(self._snapshots, services, self._cluster_id, self._trusted)
        return errors

    def _copy_signature(self, rollup: LogFile) -> None:
        """Copy a roll-up's signature, or make a new one if one of the operator's keys made it."""
        services, source = self._services, self._snapshots
        header = Log(source, self._cluster_id, [rollup]).open(rollup).header_bytes
        try:
            rollup_signature(source, services.signing, rollup.key, header)
        except DamagedError:
            if (
                not self._trusted
                or rollup_signature(source, Signing(trusted=self._trusted), rollup.key, header) != "valid"
            ):
                raise
            sign_rollup(services.writer, services.signing, rollup.key, header)
        else:
            self._copy_all(source.list(signature_key(rollup.key)))

    def copy_restore_markers(self) -> None:
        """Copy the markers of past restores, which decide what a new backup is compared with, and their history."""
        missing = _missing(self._snapshots, self._services.reader, catalog_prefix(self._cluster_id))
        self._copy_all(info for key, info in missing.items() if is_restore_key(key))
        self._copy_all(_missing(self._snapshots, self._services.reader, history_prefix(self._cluster_id)).values())

    def copy_hold(self, backup: str) -> bool:
        """Hold a backup with the original author and reason. Return whether both buckets could set legal holds."""
        key = hold_key(self._cluster_id, backup)
        marker = read_or_none(self._snapshots, key)
        if marker is not None and hold_of(self._services, self._cluster_id, backup) is None:
            self._services.writer.put(key, marker)
        return not hold(self._services, self._cluster_id, backup).without_lock

    def _copy_all(self, objects: Iterable[ObjectInfo]) -> None:
        for info in objects:
            _copy(self._snapshots, self._services.writer, info)


def _missing(source: ObjectReader, target: ObjectReader, prefix: str) -> dict[str, ObjectInfo]:
    """Return the objects that only the source has. This only lists, because few roles may read secrets bundles."""
    existing = {info.key for info in target.list(prefix)}
    return {info.key: info for info in source.list(prefix) if info.key not in existing}


def _copy(source: ObjectReader, target: ObjectWriter, info: ObjectInfo, sha256: str | None = None) -> None:
    """Copy an object, one part at a time. If its hash is not `sha256`, it never becomes visible."""
    if info.size <= _PART_BYTES:
        body = source.read(info.key)
        _check_sha256(info.key, hashlib.sha256(body).hexdigest(), sha256)
        content_type = _CONTENT_TYPES.get(info.key.rpartition(".")[2], "application/octet-stream")
        target.put(info.key, body, content_type=content_type)
        return
    upload, digest = target.start_upload(info.key), hashlib.sha256()
    try:
        for number, start in enumerate(range(0, info.size, _PART_BYTES), start=1):
            part = source.read(info.key, start=start, end=min(start + _PART_BYTES, info.size))
            digest.update(part)
            upload.part(number, part)
        _check_sha256(info.key, digest.hexdigest(), sha256)
        upload.complete()
    except BaseException:
        with suppress(HoldfastError):  # report the first error; the bucket's lifecycle rule removes the parts
            upload.abort()
        raise


def _check_sha256(key: str, actual: str, expected: str | None) -> None:
    if expected not in (None, actual):
        text = f"{key} in the source has the SHA-256 {actual}, not {expected}"
        raise DamagedError(
            "object_sha256_mismatch", text, hint="Use another backup, and check who wrote to the source."
        )
