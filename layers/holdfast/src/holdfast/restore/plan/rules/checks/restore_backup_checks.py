"""Checks of the backup before a restore."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime

from holdfast.backup.rules.encryption_keys import bundled_keys, needed_keys, unconfirmed_keys
from holdfast.catalogue.rules.assessment import is_verified
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.text.figures import plural
from holdfast.common.text.listing import gap_warnings
from holdfast.formats.kubernetes.key_names import missing_keys
from holdfast.models.backup import SecretsBundle
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.restore import ChangeRequest
from holdfast.restore.execution.rules.renewal import MIN_CERTIFICATE_VALIDITY, check_renewals, renewal_for
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.execution.rules.restore_task import MemberRestorer, RestoreDriver
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, node_names, survey_after_restore
from holdfast.restore.plan.rules.checks.key_findings import import_with_keys
from holdfast.restore.plan.rules.hosts.host_pairs import pair_hosts
from holdfast.runs.rules.etcd_versions import same_minor


def check_backup_state(backup: ChosenBackup) -> Iterator[Finding]:
    name = backup.manifest.backup_id
    yield from backup.assessment
    if backup.state == "damaged":
        yield refuse(
            "backup_damaged",
            f"{name} is marked as damaged",
            "Choose another backup: holdfast backup list. If its objects were recovered, or Holdfast's first "
            "release marked it, it may be intact. To verify it again: holdfast backup verify ID BACKUP",
        )
    elif not is_verified(backup.state) or backup.verified is None:
        yield refuse(
            "backup_not_verified",
            f"{name} has not been verified: it may be damaged, and has no object counts to compare",
            f"Verify it: holdfast backup verify {backup.manifest.cluster_id} {name}. "
            "To restore it anyway: --allow backup_not_verified.",
        )
    if backup.manifest.imported:
        yield from (warn("imported", f"when {name} was imported: {each}") for each in backup.manifest.warnings)
    if listing := backup.manifest.listing:
        yield from gap_warnings(backup.manifest.cluster_id, listing.reasons)
    if backup.failed_drill:
        yield warn(
            "backup_failed_drill",
            f"{name} failed its last restore drill, so this restore may fail too",
            f"Check the cause first: holdfast drill show {backup.manifest.cluster_id} {backup.failed_drill}",
        )


def check_signature(backup: ChosenBackup) -> Iterator[Finding]:
    """Refuse a backup whose signature is missing. An invalid signature has already raised an error."""
    if backup.signature == "missing":
        yield refuse(
            "manifest_unsigned",
            f"the manifest of {backup.manifest.backup_id} has no signature, although this installation signs its "
            "backups",
            "If the backup predates the signing key, use --allow manifest_unsigned. Otherwise find out who wrote to "
            "the bucket.",
        )
    # The signature of a merged backup vouches for no more than what went into it.
    for code in backup.manifest.merge.allowed if backup.manifest.merge else ():
        text = f"{backup.manifest.backup_id} was merged with --allow {code}"
        yield refuse(code, text, f"To restore it anyway: --allow {code}.")


def check_member_names(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    """Warn if no member name matches the backup's.

    The members may only have been renamed, but the backup may also belong to another cluster.
    """
    backup_names = set(backup.manifest.database.members)
    current_names = {survey.etcd.name for survey in observed.surveys if survey.etcd}
    if backup_names and current_names and not backup_names & current_names:
        yield warn(
            "members_renamed",
            f"the backup has members {', '.join(sorted(backup_names))}, "
            f"but the nodes have {', '.join(sorted(current_names))}",
            "Check that the backup belongs to this cluster.",
        )


def check_kubernetes_versions(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    """Warn if the backup's data will be read by another minor version."""
    pairs = [(pair.now, pair.before) for pair in pair_hosts(observed, backup)]
    changed = [
        f"{current.node} was {before.kubernetes_version} and is {current.kubernetes_version}"
        for current, before in pairs
        if before.kubernetes_version and current.kubernetes_version
        if not same_minor(before.kubernetes_version, current.kubernetes_version)
    ]
    if changed:
        yield warn(
            "kubernetes_version_differs",
            f"the Kubernetes version has changed since the backup: {'; '.join(changed)}",
            "A newer Kubernetes can read data from the last few versions; an older one may fail to read newer data.",
        )


def check_bundles(
    driver: RestoreDriver, spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest
) -> Iterator[Finding]:
    if request.mode not in FILE_RESTORING_MODES:
        return
    nodes = [node for node in node_names(spec, observed) if not backup.was_worker(node)]
    without_bundle = [node for node in nodes if backup.bundle_of(node) is None]
    if backup.has_damaged_bundle:
        yield refuse(
            "bundle_missing",
            f"a secrets bundle of {backup.manifest.backup_id} is damaged, and no other backup has files that fit",
            f"Choose another backup: holdfast backup list {spec.id}. If the nodes still have their files, use "
            "`--mode etcd` instead.",
        )
    elif without_bundle and backup.manifest.imported and not backup.has_keys and not backup.has_new_keys:
        yield _import_without_files(backup)
    elif without_bundle:
        yield refuse(
            "bundle_missing",
            f"the backup has no secrets bundle for {', '.join(without_bundle)}",
            "Choose a backup that has a bundle. If the nodes still have their files, use `--mode etcd` instead.",
        )
    yield from _check_imported_files(observed, backup)
    lost = {node: paths for node in nodes if (paths := _missing_kubelet_files(observed, backup, node))}
    if lost:
        details = "; ".join(f"{node}: {', '.join(paths)}" for node, paths in lost.items())
        yield refuse(
            "bundle_missing",
            f"kubelet's kubeconfig refers to files that are neither in the bundle nor on the node: {details}",
            f"Create them ({driver.kubelet_certificate_hint}), or choose a backup that has them.",
        )


def _import_without_files(backup: ChosenBackup) -> Finding:
    manifest = backup.manifest
    if backup.surveys:
        hint = (
            f"{import_with_keys(backup)} If the keys are lost, every worker must join again: "
            f"holdfast backup import {manifest.cluster_id} FILE --new-keys --wait"
        )
        return refuse("bundle_missing", f"{manifest.source.own_snapshot} was imported without the cluster's keys", hint)
    text = f"{manifest.backup_id} does not describe its machines, as with external etcd or an import by Holdfast 0.7"
    return refuse("bundle_missing", text, import_with_keys(backup))


def _check_imported_files(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    """A copy of the PKI folder lacks the other files that the API server reads, without which it does not start."""
    current = observed.reported_surveys
    lacking = {path for each in backup.surveys if backup.bundle_of(each.node) for path in each.missing}
    absent = sorted(
        path for path in lacking if not all(each.inventory and path in each.inventory.files for each in current)
    )
    if absent and backup.manifest.imported:
        configs = {each.apiserver.encryption_config for each in backup.surveys if each.apiserver}
        cause = ". The Secrets cannot be read without their encryption keys" if configs.intersection(absent) else ""
        yield refuse(
            "bundle_missing",
            f"the control plane needs {', '.join(absent)}, which the import lacks{cause}",
            "Put copies into one folder with the snapshot and its keys; a file without keys, such as an audit policy, "
            f"can be written again. Then: holdfast backup import {backup.manifest.cluster_id} FOLDER --wait",
        )


def _missing_kubelet_files(observed: ObservedCluster, backup: ChosenBackup, node: str) -> list[str]:
    before, current = backup.survey_of(node), observed.survey_of(node)
    if before is None or backup.bundle_of(node) is None:
        return []
    present = set(current.kubelet_files) - set(current.missing) if current else set()
    return [path for path in before.kubelet_files if path in before.missing and path not in present]


def check_encryption_keys(observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest) -> Iterator[Finding]:
    """Check that every API server will have the database's encryption keys ("provider:version:name").

    The keys come from the node's configuration, or from the bundle if the restore replaces that configuration.
    """
    if backup.verified is None:
        yield from _check_unverified_keys(observed, backup)
        return
    needed = needed_keys(backup.verified)
    missing_by_node: dict[str, list[str]] = {}
    unconfirmed: set[str] = set()
    for survey in observed.surveys:
        if survey_after_restore(request.mode, survey, backup).apiserver is None:
            continue
        bundle = backup.bundle_of(survey.node) if request.mode in FILE_RESTORING_MODES else None
        facts = observed.facts.get(survey.node)
        if backup.keeps_files and facts and facts.encryption_keys:
            bundle = None
        available = bundle.encryption_keys if bundle else facts.encryption_keys if facts else ()
        missing = missing_keys(needed, available)
        if bundle and (unlisted := unconfirmed_keys(bundle, missing)):
            unconfirmed |= unlisted
            missing = [name for name in missing if name not in unlisted]
        if missing:
            missing_by_node[survey.node] = missing
    if unconfirmed and not missing_by_node:
        manifest = backup.manifest
        yield warn(
            "encryption_key_missing",
            f"this older backup does not record whether its secrets bundles have {', '.join(sorted(unconfirmed))}",
            f"Check it with a drill: holdfast drill run {manifest.cluster_id} {manifest.backup_id} --wait",
        )
    if missing_by_node:
        details = "; ".join(f"{node}: {', '.join(keys)}" for node, keys in missing_by_node.items())
        yield refuse(
            "encryption_key_missing",
            f"the backup's Secrets are encrypted with keys that these nodes would lack: {details}",
            "Add the keys to the encryption configuration, or choose a mode or backup that restores them. To restore "
            "data that the API servers cannot read: --allow encryption_key_missing.",
        )


def _check_unverified_keys(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    """Warn if the backup may be encrypted. Only a verification finds out with which keys."""
    manifest = backup.manifest
    then = bundled_keys(manifest)
    now = {key for facts in observed.facts.values() for key in facts.encryption_keys}
    if not (then if manifest.bundles else now):
        return
    gone = f"; the nodes no longer have {', '.join(sorted(then - now))}" if then - now else ""
    yield warn(
        "encryption_key_missing",
        f"{manifest.backup_id} has not been verified, so the keys that its Secrets need are unknown{gone}",
        f"To check them, verify it first: holdfast backup verify {manifest.cluster_id} {manifest.backup_id}",
    )


def check_certificates(
    driver: MemberRestorer, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest, now: datetime
) -> Iterator[Finding]:
    """Check the certificates that will be in use: the node's own, or those restored from its secrets bundle."""
    expiries: dict[str, float] = {}
    bundles = []
    for survey in observed.surveys:
        bundle = backup.bundle_of(survey.node) if request.mode in FILE_RESTORING_MODES else None
        if bundle:
            bundles.append(bundle)
        if (backup.keeps_files or not bundle) and (facts := observed.facts.get(survey.node)):
            expiries |= {f"{survey.node}: {path}": float(expiry) for path, expiry in facts.certificates}
    yield from check_expiries(expiries, now, driver.renewal_hint)
    yield from check_bundled_certificates(driver, observed, backup, bundles, now)


def check_bundled_certificates(
    driver: MemberRestorer,
    observed: ObservedCluster,
    backup: ChosenBackup,
    bundles: Sequence[SecretsBundle],
    now: datetime,
) -> Iterator[Finding]:
    """Check the certificates that come from these bundles. With their authorities, the run renews the others."""
    fixed: dict[str, float] = {}
    for bundle in bundles:
        survey = backup.survey_of(bundle.node)
        used = set(driver.certificates(survey)) if survey else set()
        authorities = [each for each in bundle.certificates if each.is_ca]
        for each in (each for each in authorities or bundle.certificates if each.path in used):
            # While an authority is rotated, its file has the old and the new one.
            label = f"{bundle.node}: {each.path}"
            fixed[label] = max(fixed.get(label, 0), each.not_after.timestamp())
    hint = "The backup has no valid authority to renew them. Set up a new control plane, then use `--mode etcd`."
    if refusals := list(check_expiries(fixed, now, hint)):
        yield from refusals
        return
    renewals = {each.node: renewal for each in bundles if (renewal := renewal_for(driver, backup, each, now))}
    yield from check_renewals(renewals, observed.facts)


def check_expiries(expiries: Mapping[str, float], now: datetime, hint: str) -> Iterator[Finding]:
    """Refuse certificates that expire soon. `expiries` maps each one to its expiry in Unix seconds."""
    cutoff = (now + MIN_CERTIFICATE_VALIDITY).timestamp()
    due = sorted((expiry, label) for label, expiry in expiries.items() if expiry <= cutoff)
    if due:
        details = "; ".join(f"{label} {_describe_expiry(expiry, now)}" for expiry, label in due[:5])
        yield refuse(
            "certificate_expires",
            f"the control plane would use {plural(len(due), 'expired or expiring certificate')}: {details}",
            hint,
        )


def _describe_expiry(expiry: float, now: datetime) -> str:
    hours = (expiry - now.timestamp()) / 3600
    return f"expired {-hours:.0f} h ago" if hours <= 0 else f"expires in {hours:.0f} h"
