"""Retired functions of `holdfast.engine`."""

from collections.abc import Iterator
from collections.abc import Set as AbstractSet
from pathlib import Path

from holdfast.distributions.base import Distribution
from holdfast.engine.backups.companions import read_companion
from holdfast.engine.backups.server_token import load_etcd_tls
from holdfast.engine.catalogue.bundles import backups_with_secrets, with_own_secrets
from holdfast.engine.catalogue.plans import describe_unchecked, read_backup_plan
from holdfast.engine.catalogue.standing import read_standings
from holdfast.engine.continuous.damage import mark_damaged_files
from holdfast.engine.continuous.log import read_listing
from holdfast.engine.nodes.etcd_access import check_server_token
from holdfast.engine.nodes.machines import FOR_DIAGNOSIS, _sleep, _Wait, left_out_notes, survey_for_change
from holdfast.engine.objects.encryption_keys import _configs_in_bundle
from holdfast.engine.restore.source.node_copies import waiting_plans
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError
from holdfast.etcd.base import EtcdCluster
from holdfast.etcd.format.source import PageSource
from holdfast.models.backup import BackupEntry, Manifest, SecretsBundle
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import LogRange
from holdfast.models.etcd import EtcdFacts
from holdfast.models.plan import BackupPlan, Finding
from holdfast.models.restore import ChangeRequest, ChangeRun, RestorePlan
from holdfast.models.restore_source import NodeCopy
from holdfast.objects.encryption import EncryptionKey
from holdfast.planning.continuous.keys import log_prefix
from holdfast.planning.restores.inspection.observed_cluster import ChosenBackup
from holdfast.planning.restores.source.copy_choice import choose_copy
from holdfast.planning.restores.source.copy_list import backup_copies, log_copy


def pack_companion(driver: Distribution, path: Path, snapshot: Path, source: PageSource) -> bytes:
    """Check that `path` belongs to the snapshot, and return it as a gzipped tar.

    Raises InvalidInputError `companion_invalid`, or RefusedError `server_token_unfit`.
    """
    return read_companion(driver, path, snapshot, source).packed


def find_orphaned_secrets(services: Services, cluster_id: str, *, known: AbstractSet[str]) -> tuple[str, ...]:
    """Return the ids of backups that have secrets but no other objects.

    `known` has the ids of the backups with objects in the snapshots bucket. Secrets are orphaned when a removal is
    interrupted, or when a node uploads them after its run was cleaned up.
    """
    secrets = services.secrets_reader
    return with_own_secrets(secrets, cluster_id, backups_with_secrets(secrets, cluster_id) - known)


def token_findings(services: Services, spec: ClusterSpec, etcd: EtcdCluster, facts: EtcdFacts) -> tuple[Finding, ...]:
    """Check that the stored server token matches the database, if the distribution uses such a token."""
    return check_server_token(spec, load_etcd_tls(services, spec), etcd, facts)


def mark_named_damage(services: Services, cluster_id: str, message: str) -> None:
    """Check the files of the log that a message names."""
    if log_prefix(cluster_id) in message:
        files = read_listing(services.reader, cluster_id).files
        mark_damaged_files(services, cluster_id, (file for file in files if file.key in message))


def machines_to_diagnose(services: Services, spec: ClusterSpec, wait: _Wait) -> tuple[ClusterSpec, tuple[str, ...]]:
    """Also return notes on those left out."""
    spec, answers = FOR_DIAGNOSIS.run(services, spec, wait)
    return spec, left_out_notes(answers)


def machines_to_change(
    services: Services, spec: ClusterSpec, request: ChangeRequest, wait: _Wait = _sleep
) -> ClusterSpec:
    return spec if request.objects else survey_for_change(request).run(services, spec, wait)[0]


def keys_in_bundle(bundle: SecretsBundle, data: bytes) -> Iterator[EncryptionKey]:
    """Yield the keys of every EncryptionConfiguration in a bundle. Raises DamagedError if the bundle was altered."""
    return (key for config in _configs_in_bundle(bundle, data) for key in config.keys)


def newer_log_end(services: Services, spec: ClusterSpec, latest: BackupEntry) -> LogRange | None:
    """Return the range that ends at `--at latest`, if that point has writes which the backup `latest` lacks."""
    if spec.continuous is None:
        return None
    from holdfast.engine.continuous.points import timeline_to_latest  # imported late, because it loads cryptography

    try:
        ranges = timeline_to_latest(services, spec.id).ranges
    except HoldfastError:  # the backup can be restored without the log, and its plan reports this error
        return None
    backups = backup_copies(read_standings(services.reader, spec.id, services.clock(), drills=False))
    named = next((each for each in backups if each.name == latest.backup_id), None)
    return ranges[-1] if ranges and choose_copy([log_copy(ranges[-1], backups)], named).copies else None


def load_backup_for_display(services: Services, cluster_id: str, backup_id: str) -> ChosenBackup:
    """Load a backup for display, without verifying its signature."""
    return describe_unchecked(services.reader, cluster_id, backup_id)


def load_backup_plan(services: Services, manifest: Manifest) -> BackupPlan | None:
    """Load a backup's plan. Raises the same errors as `read_backup_plan`."""
    return read_backup_plan(services.reader, manifest)


def waiting_plan(services: Services, run: ChangeRun, copy: NodeCopy) -> RestorePlan:
    return waiting_plans(services, run, copy)[0]
