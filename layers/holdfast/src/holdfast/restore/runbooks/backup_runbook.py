"""The runbook that is stored with each backup and explains how to restore the backup without Holdfast.

The runbook describes a complete restore and assumes that the nodes have not changed since the backup was taken.
"""

from datetime import datetime

from holdfast.adapters.storage.base import ObjectWriter
from holdfast.catalogue.plans import describe_unchecked
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import RUNBOOK, RUNBOOK_FUNCTIONS, backup_prefix, manual_run_id
from holdfast.distributions import distribution_of
from holdfast.distributions.base import Distribution
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.models.restore_options import RestoreMode
from holdfast.models.run import BackupRun
from holdfast.models.storage import Buckets
from holdfast.restore.inspection.rules.observed_cluster import cluster_from_backup
from holdfast.restore.runbooks.rules.objects_runbook import objects_runbook
from holdfast.restore.runbooks.rules.runbook import Runbook, runbook
from holdfast.runs.run_spec import spec_of_run
from holdfast.runs.services import Services


def store_runbook(services: Services, run: BackupRun) -> tuple[str, ...]:
    """Store the runbook and return any error as a warning. Backups taken directly from etcd get no runbook."""
    try:
        spec = spec_of_run(services, run)
        backup = describe_unchecked(services.reader, run.cluster_id, run.backup_id)
        if rendered := runbook_of_backup(spec, backup, backup.manifest.sealed_at, services.buckets(spec.id)):
            put_runbook(services.writer, backup_prefix(spec.id, run.backup_id), rendered)
    except HoldfastError as error:
        return (f"the runbook was not stored: {error}",)
    return ()


def put_runbook(writer: ObjectWriter, prefix: str, rendered: Runbook) -> None:
    """Store the page last, so that it never lacks its functions."""
    if rendered.functions:
        writer.put(prefix + RUNBOOK_FUNCTIONS, rendered.functions.encode(), content_type="text/plain")
    writer.put(prefix + RUNBOOK, rendered.page.encode(), content_type="text/markdown")


def runbook_of_backup(
    spec: ClusterSpec, backup: ChosenBackup, now: datetime, buckets: Buckets | None = None
) -> Runbook | None:
    """Return the runbook for restoring the database, with a section for nodes that lost their files.

    Returns None if the backup has no information about the nodes, or if the distribution does not support mode `etcd`.
    Raises RefusedError `driver_unsupported`.
    """
    if backup.manifest.listing:
        return Runbook(objects_runbook(backup.manifest, buckets))
    if backup.plan is None or not any(survey.etcd for survey in backup.plan.surveys):
        return None
    distribution = distribution_of(spec.driver)
    if "etcd" not in distribution.planner.modes:
        return None
    plan = _plan(distribution, spec, backup, "etcd", now)
    with_files = "full" in distribution.planner.modes and backup.manifest.bundles
    full_plan = _plan(distribution, spec, backup, "full", now) if with_files else None
    prefix = backup_prefix(spec.id, backup.manifest.backup_id)
    return runbook(plan, distribution.runbook, buckets, lost_files_plan=full_plan, prefix=prefix)


def _plan(
    distribution: Distribution, spec: ClusterSpec, backup: ChosenBackup, mode: RestoreMode, now: datetime
) -> RestorePlan:
    """Plan under a separate run id, so that no other restore shares this plan's cluster token or directories."""
    run_id = manual_run_id(spec.id, backup.manifest.backup_id)
    plan = distribution.planner.plan(
        spec,
        cluster_from_backup(distribution.assumed_facts, backup),
        backup,
        ChangeRequest(cluster=spec.id, backup=backup.manifest.backup_id, mode=mode),
        run_id=run_id,
        emergency=None,
        findings=(),
        now=now,
    )
    return plan.model_copy(update={"point": backup.point})
