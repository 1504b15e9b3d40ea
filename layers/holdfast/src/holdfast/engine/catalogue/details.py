"""The details of one backup: manifest, verification, holds, locks and copy."""

from dataclasses import dataclass

from holdfast.engine.backups.verification import find_report
from holdfast.engine.catalogue.copies import copy_state
from holdfast.engine.catalogue.damage import load_damage
from holdfast.engine.catalogue.holds import ObjectLockStatus, hold_of, lock_statuses
from holdfast.engine.catalogue.signing import load_signed
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError
from holdfast.models.backup import DamageReport, Hold, Manifest, VerificationReport
from holdfast.models.copies import CopyState
from holdfast.models.signature import SignatureState


@dataclass(frozen=True)
class BackupDetails:
    manifest: Manifest
    verification: VerificationReport | None
    damage: DamageReport | None
    signature: SignatureState
    hold: Hold | None
    locks: tuple[ObjectLockStatus, ...]
    copy: CopyState


def load_details(services: Services, cluster: str, backup: str) -> BackupDetails:
    """Load a backup's details. Raises RefusedError `manifest_signature_invalid`."""
    signed = load_signed(services, cluster, backup)
    return BackupDetails(
        signed.manifest,
        find_report(services.reader, cluster, backup),
        load_damage(services.reader, cluster, backup),
        signed.signature,
        hold_of(services, cluster, backup),
        lock_statuses(services, cluster, backup),
        _copy_state_or_unknown(services, cluster, backup),
    )


def _copy_state_or_unknown(services: Services, cluster: str, backup: str) -> CopyState:
    """Return the copy's state, or `unknown`: the replica may be in an account that the caller cannot read."""
    try:
        return copy_state(services, cluster, backup)
    except HoldfastError as error:
        return CopyState(kind="unknown", reason=str(error))
