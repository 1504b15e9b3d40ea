"""Choosing which of a cluster's backups a recovery copies."""

import hashlib
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import filterfalse
from typing import NamedTuple

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.base import ObjectReader, read_or_none
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.catalog import list_backups, load_manifest, scan_objects
from holdfast.catalogue.merged_retention import bundles_used_by
from holdfast.catalogue.rules.assessment import (
    BackupAssessment,
    choose_latest,
    is_restorable,
    is_verified,
    newest_with_fallbacks,
    witnesses,
)
from holdfast.catalogue.rules.rewinds import find_rewinds, kept_for_rewinds
from holdfast.catalogue.signing import load_signed, signature_state
from holdfast.common.naming import backup_of_bundle_key, backups_prefix, run_key
from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import join_first
from holdfast.errors import HoldfastError, RefusedError, TransientError
from holdfast.fleet.recovery.source import Folder, Source
from holdfast.models.backup import BackupEntry, Manifest
from holdfast.models.base import is_merged
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.recovery import BackupCopy, ClusterRecovery
from holdfast.restore.records.run_state import EMERGENCY, PLAN
from holdfast.runs.services import Services

_THREADS = 16
_UNTRUSTED = "manifest_signature_invalid"


class _Accepted(NamedTuple):
    copy: BackupCopy
    manifest: Manifest
    is_unsigned: bool


def plan_backups(
    services: Services, source: Source, cluster: ClusterRecovery, newest: int | None
) -> tuple[ClusterRecovery, list[Finding]]:
    """Add the backups and holds to a cluster's plan, and report the backups that cannot be recovered."""
    cluster_id, reader = cluster.cluster_id, Folder(source.snapshots, cluster.folder or "")
    stored = [each for each in scan_objects(reader, cluster_id, merged=True) if _is_needed(each, cluster)]
    usable = [entry for entry in stored if is_restorable(entry.state)]
    own_bundles = _bundle_keys(services.secrets_reader, cluster_id)
    secrets = source.bundles(reader.name)
    bundles = _bundle_keys(secrets, cluster_id) if secrets else set()
    own = scan_objects(services.reader, cluster_id, merged=True)
    present = _present(services, reader, cluster_id, own) - {backup_of_bundle_key(key) for key in bundles - own_bundles}
    ranked = read_assessments(reader, cluster_id, services.clock(), scanned=stored)
    wanted = usable
    if newest is not None:
        with_bundles = {backup for key in bundles if (backup := backup_of_bundle_key(key))}
        kept = newest_with_fallbacks(ranked, newest, with_bundles=with_bundles)
        wanted = _choose(reader, usable, cluster, _with_rewinds(ranked, kept))
    chosen = _latest_first(ranked, [entry for entry in wanted if entry.backup_id not in present])
    with ThreadPoolExecutor(max_workers=_THREADS) as pool:
        checked = list(pool.map(lambda entry: _check(services, source, reader, entry), chosen))
    accepted = [each for each in checked if not isinstance(each, HoldfastError)]
    errors = {
        entry.backup_id: each for entry, each in zip(chosen, checked, strict=True) if isinstance(each, HoldfastError)
    }
    recovered = {entry.backup_id for entry in usable if entry.backup_id in present}
    newest_present = max(filterfalse(is_merged, recovered), default=None)
    recovered |= {each.copy.backup_id for each in accepted}
    changes = {
        "copies": tuple(each.copy for each in accepted),
        "present": len(recovered) - len(accepted),
        "omitted": len(stored) - len(recovered),
        "holds": tuple(entry.backup_id for entry in usable if entry.held and entry.backup_id in recovered),
    }
    findings = [
        *_error_findings(cluster_id, errors),
        *_unsigned_findings(cluster_id, [each.copy.backup_id for each in accepted if each.is_unsigned]),
        *in_place_findings(services, cluster_id, newest_present),
        *_damage_findings(cluster_id, own, recovered),
        *_bundle_findings([each.manifest for each in accepted], bundles | own_bundles),
        *_state_findings(source, cluster_id, stored),
        *_doubt_findings(cluster_id, [each for each in ranked if each.backup_id in recovered]),
    ]
    return cluster.model_copy(update=changes), findings


def _with_rewinds(ranked: Sequence[BackupAssessment], kept: set[str]) -> set[str]:
    """Add the backups that have the writes which a cluster lost when its revision fell."""
    future_dated = {each.backup_id for each in ranked if each.has("future_dated")}
    needed = kept_for_rewinds(find_rewinds([each.entry for each in ranked], future_dated), kept)
    return {*kept, *needed, *(witnesses(ranked, {*kept, *needed}) if needed else ())}


def _latest_first(ranked: Sequence[BackupAssessment], entries: Sequence[BackupEntry]) -> list[BackupEntry]:
    """Order the copies. A backup of an emptied cluster would count as good for as long as it is the only one here."""
    latest = choose_latest(ranked).chosen
    return sorted(entries, key=lambda entry: latest is None or entry.backup_id != latest.backup_id)


def _bundle_keys(reader: ObjectReader, cluster_id: str) -> set[str]:
    return {info.key for info in reader.list(backups_prefix(cluster_id)) if backup_of_bundle_key(info.key)}


def _present(services: Services, source: ObjectReader, cluster_id: str, own: Sequence[BackupEntry]) -> set[str]:
    """Return the backups that the installation has. A copy ends with the manifest, then the catalogue's entry."""
    theirs, ours = (
        {entry.backup_id for entry in list_backups(each, cluster_id, merged=True)} for each in (source, services.reader)
    )
    sealed = {entry.backup_id for entry in own if entry.state != "unsealed" and entry.size}
    return sealed - (theirs - ours)


def _is_needed(entry: BackupEntry, cluster: ClusterRecovery) -> bool:
    """Return false for a merged backup that can just as well be merged again."""
    in_use = cluster.interrupted is not None and entry.backup_id in cluster.interrupted.backups
    return entry.held or in_use or not is_merged(entry.backup_id)


def _choose(
    reader: ObjectReader, usable: Sequence[BackupEntry], cluster: ClusterRecovery, newest: Collection[str]
) -> list[BackupEntry]:
    merged = [entry for entry in usable if is_merged(entry.backup_id)]
    wanted = [*newest]
    wanted += (bundles_used_by(reader, entry) for entry in merged)
    wanted += cluster.interrupted.backups if cluster.interrupted else ()
    return [entry for entry in usable if entry.held or entry.backup_id in wanted]


def _check(services: Services, source: Source, reader: ObjectReader, entry: BackupEntry) -> _Accepted | HoldfastError:
    """Check a backup's manifest, signature and plan. An error that affects only this backup is returned, not raised."""
    try:
        manifest, body = load_manifest(reader, entry.cluster_id, entry.backup_id)
        try:
            state = signature_state(reader, services.signing, entry.cluster_id, entry.backup_id, body)
            sign_again = False
        except HoldfastError as error:
            if error.code != _UNTRUSTED or not source.trusted:
                raise
            trusted = Signing(trusted=source.trusted)
            state = signature_state(reader, trusted, entry.cluster_id, entry.backup_id, body)
            sign_again = state == "valid"
        _check_plan(reader, manifest)
    except HoldfastError as error:
        if isinstance(error, TransientError) or error.code.startswith(("storage_", "signing_")):
            raise
        return error
    sha256 = hashlib.sha256(body).hexdigest()
    copy = BackupCopy(backup_id=entry.backup_id, size=entry.size, manifest_sha256=sha256, sign_again=sign_again)
    return _Accepted(copy, manifest, is_unsigned=state == "missing")


def _check_plan(reader: ObjectReader, manifest: Manifest) -> None:
    """Raise RefusedError `backup_plan_changed` for a backup whose plan a restore would refuse."""
    keys = [run_key(manifest.cluster_id, manifest.run_id, name) for name in (PLAN, EMERGENCY)]
    hashes = {hashlib.sha256(body).hexdigest() for key in keys if (body := read_or_none(reader, key)) is not None}
    if hashes and manifest.plan_sha256 and manifest.plan_sha256 not in hashes:
        text = f"{keys[0]} does not match the manifest of {manifest.backup_id}"
        raise RefusedError("backup_plan_changed", text, hint="Check who wrote to the source.")


def in_place_findings(services: Services, cluster_id: str, backup: str | None) -> Iterator[Finding]:
    """Check the signature of a backup that is not copied. It is never signed again: its store may be the source."""
    try:
        if backup:
            load_signed(services, cluster_id, backup)
    except HoldfastError as error:
        if error.code == _UNTRUSTED:
            hint = "If it names your old key, add that key to TrustedKeys: --trust-key covers only copied backups."
            if services.folder:
                hint = "If an earlier data folder signed it, pass that folder's public key: --trust-key FILE"
            yield refuse(_UNTRUSTED, f"{cluster_id}: a restore would refuse {backup}: {error.message}", hint)
        else:
            yield warn(error.code, f"{cluster_id}: could not check {backup}: {error.message}", error.hint)


def _unsigned_findings(cluster_id: str, unsigned: Sequence[str]) -> Iterator[Finding]:
    if unsigned:
        text = f"{cluster_id}: no signature vouches for {join_first(unsigned, 3)}, so a restore needs an override"
        yield warn(
            "manifest_unsigned", text, "Unless the old installation did not sign, check who wrote to the source."
        )


def _damage_findings(cluster_id: str, own: Sequence[BackupEntry], recovered: set[str]) -> Iterator[Finding]:
    if damaged := [entry.backup_id for entry in own if entry.state == "damaged" and entry.backup_id in recovered]:
        text = f"{cluster_id}: {join_first(damaged, 3)}: damaged here, and only missing objects are copied"
        yield warn("backup_damaged", text, f"Afterwards, verify each: holdfast backup verify {cluster_id} BACKUP")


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


def _doubt_findings(cluster_id: str, recovered: Sequence[BackupAssessment]) -> Iterator[Finding]:
    """Warn if the newest of the recovered backups has doubts, and name the one that has the fewest."""
    usable = [each for each in recovered if each.is_usable]
    if not (usable and usable[0].doubts):
        return
    newest, best = usable[0], min(usable, key=lambda each: (not each.can_be_latest, len(each.doubts)))
    text = f"{cluster_id}: the newest backup, {newest.backup_id}, {' and '.join(each.text for each in newest.doubts)}"
    fallback = f"; {best.backup_id} is recovered too" if best is not newest else ""
    yield warn("backup_doubted", text + fallback, f"Compare them before you restore: holdfast backup list {cluster_id}")


def _state_findings(source: Source, cluster_id: str, stored: Sequence[BackupEntry]) -> Iterator[Finding]:
    if held := [entry.backup_id for entry in stored if entry.held and entry.state in ("damaged", "unsealed")]:
        text = f"{cluster_id}: leaving out {join_first(held, 3)}: on hold, but damaged or incomplete"
        yield refuse("backup_damaged", text, "Keep the source bucket for as long as the hold applies.")
    if not any(is_verified(entry.state) for entry in stored):
        yield warn("no_verified_backup", f"{source.name} has no verified backup of {cluster_id}")
