"""Carrying out the plan of a recovery. If it is interrupted, a new plan has the remaining work."""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from itertools import chain

from holdfast.adapters.signing.public_keys import read_trusted
from holdfast.catalogue.recovery_files import store_recovery_files
from holdfast.common.schedules.groups import paused_schedule
from holdfast.common.text.figures import plural
from holdfast.errors import DamagedError, HoldfastError, InvalidInputError, RefusedError
from holdfast.fleet.recovery.copying import ClusterCopier
from holdfast.fleet.recovery.interrupted import record_interrupted, record_success
from holdfast.fleet.recovery.source import Source
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.audit import ACCESS
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.recovery import BackupCopy, ClusterRecovery, RecoveryPlan
from holdfast.runs.audit.recording import record_configuration, record_missing
from holdfast.runs.services import Services

_THREADS = 4


def recover(
    services: Services,
    plan: RecoveryPlan,
    source: Source | None = None,
    *,
    on_progress: Callable[[str], None] = lambda _: None,
    pause: bool = True,
) -> tuple[Finding, ...]:
    """Carry out a plan, and return what could not be recovered. `source` is the one that the plan was made from.

    The access file goes first, because the API of a new installation is open to every IAM caller without one. With
    `pause` off, the clusters get their recorded schedules back: use that for a restart, not after a disaster.
    """
    if plan.access is not None and services.access.get() is None:
        services.access.put(plan.access)
        record_configuration(services, ACCESS, plan.access)
        on_progress("stored the access file")
    if plan.deny_access:
        record_missing(services, ACCESS)
    keys = tuple(key for each in plan.keys for key in read_trusted(each.public_key))
    if keys and services.folder:
        services.folder.trusted_keys_file.add(keys)
        on_progress(f"trusted {plural(len(plan.keys), 'signing key')}")
    findings: list[Finding] = []
    clusters: list[ClusterRecovery] = []
    specs = [*services.clusters.readable()[0], *(each.spec for each in plan.clusters if each.spec)]
    for cluster in plan.clusters:
        try:
            if cluster.spec is not None:
                spec = _paused(cluster.spec, specs) if pause else cluster.spec
                apply_cluster(services, spec, check_credentials=False, recovering=True)
                on_progress(f"{cluster.cluster_id}: registered")
        except (InvalidInputError, RefusedError) as error:
            findings.append(refuse(error.code, f"{cluster.cluster_id} was not recovered: {error.message}", error.hint))
        else:
            clusters.append(cluster)
    if source is not None:
        source = replace(source, trusted=(*source.trusted, *keys))
        findings += _copy(services, source, [each for each in clusters if each.folder is not None], on_progress)
    for cluster in clusters:
        if cluster.outdated_run:
            record_success(services, cluster.cluster_id, cluster.outdated_run)
        if cluster.interrupted:
            record_interrupted(services, cluster.cluster_id, cluster.interrupted)
    return tuple(findings)


def _paused(spec: ClusterSpec, specs: list[ClusterSpec]) -> ClusterSpec:
    """Pause everything that starts backups: a backup of a broken cluster could make retention remove good ones."""
    schedules = {
        "schedule": paused_schedule(spec, specs),
        "version_watch": spec.effective_version_watch,
        "continuous": spec.continuous,
    }
    return spec.model_copy(
        update={name: each.model_copy(update={"paused": True}) for name, each in schedules.items() if each}
    )


def _copy(
    services: Services, source: Source, clusters: list[ClusterRecovery], on_progress: Callable[[str], None]
) -> Iterator[Finding]:
    copiers = {
        each.cluster_id: ClusterCopier(services, source, each.cluster_id, each.folder or "") for each in clusters
    }

    def copy_backup(cluster_id: str, copy: BackupCopy) -> HoldfastError | None:
        try:
            copiers[cluster_id].copy_backup(copy)
        except HoldfastError as error:
            if not isinstance(error, DamagedError) and error.code not in ("object_not_found", "backup_unknown"):
                raise
            return error
        return None

    for cluster in clusters:
        has_file = cluster.spec is not None or cluster.registered
        if has_file and cluster.copies and services.folder is None:  # while it is paused, no backup stores them
            store_recovery_files(services, cluster.cluster_id)
        copiers[cluster.cluster_id].copy_drills({copy.backup_id for copy in cluster.copies})
        copiers[cluster.cluster_id].copy_restore_markers()
    # Every cluster has its latest backup before the copy of any other begins.
    ranked = [(rank, each.cluster_id, copy) for each in clusters for rank, copy in enumerate(each.copies)]
    work = [(cluster_id, copy) for _, cluster_id, copy in sorted(ranked, key=lambda each: each[:2])]
    firsts = sum(1 for each in clusters if each.copies)
    failed: set[tuple[str, str]] = set()
    pool = ThreadPoolExecutor(max_workers=_THREADS)
    try:
        waves = (pool.map(lambda each: copy_backup(*each), wave) for wave in (work[:firsts], work[firsts:]))
        for (cluster_id, copy), error in zip(work, chain.from_iterable(waves), strict=True):
            if error is None:
                on_progress(f"{cluster_id}: copied {copy.backup_id}")
            else:
                failed.add((cluster_id, copy.backup_id))
                yield refuse(error.code, f"{cluster_id}: {copy.backup_id} was not copied: {error.message}", error.hint)
    finally:
        pool.shutdown(cancel_futures=True)
    for cluster in clusters:
        copier = copiers[cluster.cluster_id]
        if cluster.outdated_run:
            copier.copy_run(cluster.outdated_run)
        if cluster.interrupted:
            copier.copy_run(cluster.interrupted.run_id)
        locked = [copier.copy_hold(backup) for backup in cluster.holds if (cluster.cluster_id, backup) not in failed]
        if not all(locked):
            text = (
                f"{cluster.cluster_id}: the store has no Object Lock, so the holds stop only Holdfast's own retention"
            )
            yield warn("object_lock_unsupported", text)
        if cluster.log_files:
            yield from _copy_log(copier, cluster.cluster_id, on_progress)


def _copy_log(copier: ClusterCopier, cluster_id: str, on_progress: Callable[[str], None]) -> Iterator[Finding]:
    if errors := copier.copy_log():
        text = f"{cluster_id}: leaving out {plural(len(errors), 'file')} of the continuous log: {errors[0].message}"
        yield refuse(
            errors[0].code, text, "Run this command again. If you have an old signing key, add --trust-key FILE."
        )
    else:
        on_progress(f"{cluster_id}: copied the continuous log")
