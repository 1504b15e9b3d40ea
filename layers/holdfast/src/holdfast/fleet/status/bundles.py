"""Check that a cluster's newest backup and its secrets bundles are still in their buckets."""

from collections.abc import Sequence

from holdfast.catalogue.catalog import UNUSABLE_MANIFEST, find_backup, load_manifest
from holdfast.catalogue.damage import OBJECT_GONE
from holdfast.catalogue.removal import begun_removals
from holdfast.common.naming import backup_prefix
from holdfast.common.text.name_lists import join_first
from holdfast.errors import DamagedError, HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.freshness import Freshness
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.run import RunRecord
from holdfast.runs.services import Services


def vanished_backup(services: Services, records: Sequence[RunRecord], freshness: Freshness) -> tuple[Finding, ...]:
    """Report a store that has gone back to an older state. Makes no request if the last run's backup is listed."""
    cluster_id, listed = freshness.cluster_id, freshness.backup_id
    taken = (run.backup_id for run in records if run.job == "backup" and run.status == "succeeded")
    backup = max(filter(None, taken), default="")
    if listed is None or backup <= listed:
        return ()
    try:
        if find_backup(services.reader, cluster_id, backup) or backup in begun_removals(services, cluster_id):
            return ()
    except HoldfastError as error:
        return (warn("backups_unchecked", f"{backup} could not be checked: {error.code}: {error.message}", error.hint),)
    text = f"{backup} was verified, but the store no longer has it, and Holdfast has not removed it"
    return (
        refuse(OBJECT_GONE, text, f"Back up again, and then check the store: holdfast backup run {cluster_id} --wait"),
    )


def with_lost_bundles(services: Services, spec: ClusterSpec, freshness: Freshness) -> Freshness:
    """Add a finding if a bundle was deleted or has changed in size. Makes one GET and at most one LIST call."""
    if freshness.backup_id is None or spec.transport.kind == "etcd":
        return freshness
    findings = _findings(services, spec.id, freshness.backup_id)
    return freshness.model_copy(update={"findings": (*freshness.findings, *findings)})


def _findings(services: Services, cluster_id: str, backup: str) -> list[Finding]:
    try:
        bundles = load_manifest(services.reader, cluster_id, backup)[0].bundles
        stored = services.secrets_reader.list(backup_prefix(cluster_id, backup)) if bundles else ()
        sizes = {info.key: info.size for info in stored}
    except DamagedError as error:
        hint = f"Verify it: holdfast backup verify {cluster_id} {backup}"
        return [refuse(OBJECT_GONE, f"{backup}: its manifest is damaged: {error.message}", hint)]
    except HoldfastError as error:
        text = f"the secrets bundles of {backup} could not be checked: {error.code}: {error.message}"
        hint = f"Verify it: holdfast backup verify {cluster_id} {backup}"
        return [warn("backups_unchecked", text, hint if error.code in UNUSABLE_MANIFEST else error.hint)]
    lost = [each.node for each in bundles if sizes.get(each.key) != each.size]
    if not lost:
        return []
    text = f"{backup}: the secrets bundle of {join_first(lost, 3)} was deleted or changed after the backup"
    hint = f"Check the secrets bucket for deleted versions, or back up again: holdfast backup run {cluster_id} --wait"
    return [refuse("bundle_missing", text, hint)]
