"""The version watch: take a backup when a cluster's release has changed.

The check takes no lease, so it cannot block a scheduled backup. Its errors are not published, because the check runs
again soon and scheduled backups report any persistent problem.
"""

from dataclasses import replace
from datetime import datetime
from functools import cache, partial
from itertools import islice

from holdfast.backup.backup import open_run, plan_and_save, run_of_request, start
from holdfast.backup.preflight.machines import machines_of_poll
from holdfast.backup.preflight.rehearsal import observe_and_rehearse
from holdfast.backup.rules.backup_plan import raise_if_refused
from holdfast.backup.rules.version_watch import LastBackup, check_version
from holdfast.catalogue.catalog import UNUSABLE_MANIFEST, list_backups, load_manifest
from holdfast.catalogue.rules.assessment import is_restorable
from holdfast.common.timeouts import LEASE_DURATION
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.plan import info
from holdfast.models.run import BackupRequest, BackupRun, BackupState, Pending
from holdfast.runs.leases import expire_lease, lease_cluster
from holdfast.runs.services import Services

# The maximum number of possibly dirty (forced) backups to skip when searching for the last clean one.
MAX_DIRTY_SKIPPED = 10


def start_if_changed(
    services: Services, request: BackupRequest, run_id: str, started_at: datetime, pending: Pending | None = None
) -> BackupState:
    """Run the Started state for `when: version-changed`. If no backup is due, `skipped` has the reason.

    Until the run holds the lease, an error only skips the run. After that, errors are raised as in an ordinary backup.
    """
    run = run_of_request(request, run_id, started_at)
    holds_lease = False
    try:
        holds_lease = _holds_lease(services, run)
        if holds_lease:
            return start(services, request, run_id, started_at, pending)
        registered = services.clusters.get(request.cluster)
        services.pin_storage(registered)
        spec, pending = machines_of_poll(services, registered, pending, run_id)
        if pending and pending.tagged:
            return BackupState(run=run, pending=pending)
        releases, last = distribution_of(spec.driver).releases, cache(partial(last_backup, services, spec.id))
        observed = observe_and_rehearse(
            services, spec, run_id, pending, is_due=lambda seen: check_version(releases(seen.surveys), last()).due
        )
        if isinstance(observed, Pending):
            return BackupState(run=run, pending=observed)
        verdict = check_version(releases(observed.surveys), last())
        if not verdict.due:
            return BackupState(run=run, skipped=verdict.reason)
        raise_if_refused(observed.findings)
        observed.choose()
        if lease_cluster(services, spec.id, run_id, LEASE_DURATION) != registered:
            expire_lease(services, spec.id, run_id)
            return BackupState(run=run, skipped="the cluster's configuration changed during the check")
    except HoldfastError as error:
        if holds_lease:
            raise
        return BackupState(run=run, skipped=f"[{error.code}] {error.message}")
    open_run(services, run, spec)
    finding = info("version_changed", verdict.reason)
    return plan_and_save(services, spec, run, replace(observed, findings=(finding, *observed.findings)))


def last_backup(services: Services, cluster_id: str) -> LastBackup | None:
    """Return the newest sealed backup that is neither damaged nor possibly dirty."""
    entries = (each for each in list_backups(services.reader, cluster_id) if is_restorable(each.state))
    for entry in islice(entries, MAX_DIRTY_SKIPPED):
        try:
            manifest, _ = load_manifest(services.reader, cluster_id, entry.backup_id)
        except HoldfastError as error:
            if error.code not in UNUSABLE_MANIFEST:
                raise
            continue
        if not manifest.possibly_dirty:
            return LastBackup(entry.backup_id, manifest.source.platform_version)
    return None


def _holds_lease(services: Services, run: BackupRun) -> bool:
    """Return whether an earlier attempt of this state already acquired the lease."""
    try:
        services.leases.renew(run.cluster_id, run.run_id, expires_at=services.clock() + LEASE_DURATION)
    except RefusedError:
        return False
    return True
