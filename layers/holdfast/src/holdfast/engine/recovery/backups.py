"""Choosing which of a cluster's backups a recovery copies."""

import hashlib
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from holdfast.engine.catalogue.catalog import list_backups, load_manifest, scan_objects
from holdfast.engine.catalogue.signing import signature_state
from holdfast.engine.recovery.source import Folder, Source
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError, TransientError
from holdfast.models.backup import BackupEntry, Manifest
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.recovery import BackupCopy, ClusterRecovery
from holdfast.planning.naming import backup_of_bundle_key, backups_prefix
from holdfast.planning.text.figures import plural
from holdfast.planning.text.name_lists import join_first
from holdfast.signing.base import Signing
from holdfast.storage.base import ObjectReader

_THREADS = 16
_UNTRUSTED = "manifest_signature_invalid"


def plan_backups(
    services: Services, source: Source, cluster: ClusterRecovery, newest: int | None
) -> tuple[ClusterRecovery, list[Finding]]:
    """Add the backups and holds to a cluster's plan, and report the backups that cannot be recovered."""
    cluster_id, reader = cluster.cluster_id, Folder(source.snapshots, cluster.folder or "")
    stored = scan_objects(reader, cluster_id)
    usable = [entry for entry in stored if entry.state in ("sealed", "verified")]
    own_bundles = _bundle_keys(services.secrets_reader, cluster_id)
    bundles = _bundle_keys(Folder(source.secrets, reader.name), cluster_id) if source.secrets else set()
    present = _present(services, reader, cluster_id) - {backup_of_bundle_key(key) for key in bundles - own_bundles}
    chosen = [entry for entry in _choose(usable, cluster, newest) if entry.backup_id not in present]
    with ThreadPoolExecutor(max_workers=_THREADS) as pool:
        checked = list(pool.map(lambda entry: _check(services, source, reader, entry), chosen))
    accepted = [each for each in checked if not isinstance(each, HoldfastError)]
    errors = {
        entry.backup_id: each for entry, each in zip(chosen, checked, strict=True) if isinstance(each, HoldfastError)
    }
    recovered = {entry.backup_id for entry in usable if entry.backup_id in present}
    recovered |= {copy.backup_id for copy, _ in accepted}
    changes = {
        "copies": tuple(copy for copy, _ in accepted),
        "present": len(recovered) - len(accepted),
        "omitted": len(stored) - len(recovered),
        "holds": tuple(entry.backup_id for entry in usable if entry.held and entry.backup_id in recovered),
    }
    findings = [
        *_error_findings(cluster_id, errors),
        *_bundle_findings([manifest for _, manifest in accepted], bundles | own_bundles),
        *_state_findings(source, cluster_id, stored),
    ]
    return cluster.model_copy(update=changes), findings


def _bundle_keys(reader: ObjectReader, cluster_id: str) -> set[str]:
    return {info.key for info in reader.list(backups_prefix(cluster_id)) if backup_of_bundle_key(info.key)}


def _present(services: Services, source: ObjectReader, cluster_id: str) -> set[str]:
    """Return the backups that the installation has. A copy ends with the manifest, then the catalogue's entry."""
    theirs, ours = ({entry.backup_id for entry in list_backups(each, cluster_id)} for each in (source, services.reader))
    sealed = {entry.backup_id for entry in scan_objects(services.reader, cluster_id) if entry.state != "unsealed"}
    return sealed - (theirs - ours)


def _choose(usable: Sequence[BackupEntry], cluster: ClusterRecovery, newest: int | None) -> list[BackupEntry]:
    if newest is None:
        return list(usable)
    wanted = [entry.backup_id for entry in usable if entry.state == "verified"][:newest]
    wanted += cluster.interrupted.backups if cluster.interrupted else ()
    return [entry for entry in usable if entry.held or entry.backup_id in wanted]


def _check(
    services: Services, source: Source, reader: ObjectReader, entry: BackupEntry
) -> tuple[BackupCopy, Manifest] | HoldfastError:
    """Check a backup's manifest and signature. An error that affects only this backup is returned, not raised."""
    try:
        manifest, body = load_manifest(reader, entry.cluster_id, entry.backup_id)
        try:
            signature_state(reader, services.signing, entry.cluster_id, entry.backup_id, body)
            sign_again = False
        except HoldfastError as error:
            if error.code != _UNTRUSTED or not source.trusted:
                raise
            trusted = Signing(trusted=source.trusted)
            sign_again = signature_state(reader, trusted, entry.cluster_id, entry.backup_id, body) == "valid"
    except HoldfastError as error:
        if isinstance(error, TransientError) or error.code.startswith(("storage_", "signing_")):
            raise
        return error
    sha256 = hashlib.sha256(body).hexdigest()
    return BackupCopy(
        backup_id=entry.backup_id, size=entry.size, manifest_sha256=sha256, sign_again=sign_again
    ), manifest


def _error_findings(cluster_id: str, errors: dict[str, HoldfastError]) -> Iterator[Finding]:
    for code in sorted({error.code for error in errors.values()}):
        first, *others = (error for error in errors.values() if error.code == code)
        hint = "If it names your old signing key, pass that key's public half: --trust-key FILE"
        text = f"{cluster_id}: leaving out {plural(1 + len(others), 'backup')}: {first.message}"
        yield refuse(code, text, hint if code == _UNTRUSTED else first.hint)


def _bundle_findings(manifests: Sequence[Manifest], available: set[str]) -> Iterator[Finding]:
    lacking = [each for each in manifests if any(bundle.key not in available for bundle in each.bundles)]
    if lacking:
        names = join_first([each.backup_id for each in lacking], 3)
        text = (
            f"{lacking[0].cluster_id}: secrets bundles of {names} are missing, so only etcd can be restored from them"
        )
        yield warn("bundle_missing", text, "Name the bucket that has them: --from-secrets BUCKET")


def _state_findings(source: Source, cluster_id: str, stored: Sequence[BackupEntry]) -> Iterator[Finding]:
    if held := [entry.backup_id for entry in stored if entry.held and entry.state in ("damaged", "unsealed")]:
        text = f"{cluster_id}: leaving out {join_first(held, 3)}: on hold, but damaged or incomplete"
        yield refuse("backup_damaged", text, "Keep the source bucket for as long as the hold applies.")
    if not any(entry.state == "verified" for entry in stored):
        hint = "If the old stack had the parameter Storage, deploy with the same value, or pass that store as --from."
        yield warn("no_verified_backup", f"{source.name} has no verified backup of {cluster_id}", hint)
