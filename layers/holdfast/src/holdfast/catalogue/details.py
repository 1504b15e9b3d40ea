"""The details of one backup: manifest, verification, holds, locks and copy."""

from contextlib import suppress
from dataclasses import dataclass

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.bundle_checks import BundleCheck
from holdfast.catalogue.catalog import read_report
from holdfast.catalogue.copies import copy_state
from holdfast.catalogue.damage import OBJECT_GONE, damage_report, load_damage
from holdfast.catalogue.holds import ObjectLockStatus, hold_of, lock_statuses
from holdfast.catalogue.listing import failed_drills_since
from holdfast.catalogue.presence import defect_of
from holdfast.catalogue.signing import load_signed
from holdfast.common.naming import backup_prefix, bundle_owner, parse_backup_id
from holdfast.errors import DamagedError, HoldfastError, none_on
from holdfast.models.backup import DamageReport, Doubt, Hold, Manifest, VerificationReport
from holdfast.models.copies import CopyState
from holdfast.models.signature import SignatureState
from holdfast.runs.services import Services


@dataclass(frozen=True)
class BackupDetails:
    manifest: Manifest
    verification: VerificationReport | None
    damage: DamageReport | None
    signature: SignatureState
    hold: Hold | None
    locks: tuple[ObjectLockStatus, ...]
    copy: CopyState
    failed_drill: str = ""
    doubts: tuple[Doubt, ...] = ()

    @property
    def lost_bundles(self) -> tuple[str, ...]:
        """The nodes whose secrets bundle is gone. Empty if the caller may not list the secrets bucket."""
        keys = {each.key for each in self.locks if each.bucket == "secrets"}
        if backup_prefix(self.manifest.cluster_id, bundle_owner(self.manifest)) in keys:
            return ()
        return tuple(bundle.node for bundle in self.manifest.bundles if bundle.key not in keys)


@dataclass(frozen=True)
class UncheckedParts:
    """What a verification could not confirm. Bundles are named by their node."""

    unchecked_bundles: tuple[str, ...]
    lost_bundles: tuple[str, ...]
    failed_drill: str


def load_details(services: Services, cluster: str, backup: str) -> BackupDetails:
    """Load a backup's details. Raises RefusedError `manifest_signature_invalid`."""
    signed = load_signed(services, cluster, backup)
    ranked = read_assessments(services.reader, cluster, services.clock())
    return BackupDetails(
        signed.manifest,
        none_on("report_unreadable", lambda: read_report(services.reader, cluster, backup)),
        current_damage(services, signed.manifest),
        signed.signature,
        hold_of(services, cluster, backup),
        lock_statuses(services, cluster, backup, bundles_of=bundle_owner(signed.manifest)),
        _copy_state_or_unknown(services, cluster, backup),
        _failed_drill(services.reader, cluster, backup),
        next((each.doubts for each in ranked if each.backup_id == backup), ()),
    )


def unchecked_parts(services: Services, manifest: Manifest, check: BundleCheck) -> UncheckedParts:
    """Return what is known about a backup beyond its snapshot. `check` is the result of reading its bundles."""
    cluster, backup = manifest.cluster_id, manifest.backup_id
    lost: tuple[str, ...] = ()
    if check.unread:
        with suppress(HoldfastError):  # the bundles are reported as not checked in any case
            keys = {each.key for each in services.secrets_reader.list(backup_prefix(cluster, bundle_owner(manifest)))}
            lost = tuple(each.node for each in manifest.bundles if each.key not in keys)
    lost = tuple(dict.fromkeys((*check.damaged, *lost)))
    unchecked = tuple(node for node in check.unread if node not in lost)
    return UncheckedParts(unchecked, lost, _failed_drill(services.reader, cluster, backup))


def _failed_drill(reader: ObjectReader, cluster: str, backup: str) -> str:
    """Return the failed drill that `backup list` shows, or "" if there is none or the drills cannot be listed."""
    try:
        return failed_drills_since(reader, cluster, parse_backup_id(backup)[0]).get(backup, "")
    except HoldfastError:
        return ""


def current_damage(services: Services, manifest: Manifest) -> DamageReport | None:
    """Return the stored damage report, or else one for a snapshot that is missing or has the wrong size now."""
    cluster, backup = manifest.cluster_id, manifest.backup_id
    if damage := load_damage(services.reader, cluster, backup):
        return damage
    prefix = backup_prefix(cluster, backup)
    files = {info.key.removeprefix(prefix): info for info in services.reader.list(prefix)}
    defect = defect_of(files, manifest.snapshot.size, verified=False)
    return damage_report(services, cluster, backup, DamagedError(OBJECT_GONE, defect), "check") if defect else None


def _copy_state_or_unknown(services: Services, cluster: str, backup: str) -> CopyState:
    """Return the copy's state, or `unknown`: the replica may be in an account that the caller cannot read."""
    try:
        return copy_state(services, cluster, backup)
    except HoldfastError as error:
        return CopyState(kind="unknown", reason=str(error))
