"""The Started state of an adoption: a run that turns a snapshot that Holdfast did not take into a backup.

The cluster took it itself, or a user has uploaded it (importing.py).
Adoption does not need a running cluster. The backup's id and age come from the snapshot.
"""

from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from itertools import takewhile

from holdfast.backup.backup import open_run, run_of_request, save_plan
from holdfast.backup.own_snapshots import date_own_snapshot, find_own_snapshots, list_own_snapshots
from holdfast.backup.preflight.machines import machines_of_poll
from holdfast.backup.rules.imports import imported_backup_id, plan_import, require_etcd
from holdfast.backup.rules.own_snapshots import (
    backup_id_of_snapshot,
    backups_of_snapshot,
    choose_own_snapshot,
    plan_adoption,
    require_known_location,
)
from holdfast.backup.rules.snapshot_time import time_findings, time_of_adoption
from holdfast.backup.usable_snapshots import (
    MAX_SKIPPED,
    UnusableSnapshot,
    leading_misnamed_files,
    leading_unusable_objects,
)
from holdfast.catalogue.catalog import find_backup, list_backups, stored_backup_ids
from holdfast.catalogue.last_plan import with_known_machines
from holdfast.common.timeouts import LEASE_DURATION
from holdfast.distributions import distribution_of
from holdfast.errors import PermanentError, RefusedError, TransientError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.imports import Upload
from holdfast.models.node import OwnSnapshot
from holdfast.models.run import BackupRequest, BackupRun, BackupState, Pending
from holdfast.runs.following import none_if_run_unknown
from holdfast.runs.leases import lease_cluster
from holdfast.runs.services import Services


def start_adoption(
    services: Services, request: BackupRequest, run_id: str, started_at: datetime, pending: Pending | None = None
) -> BackupState:
    """Choose a snapshot and plan its adoption.

    If the snapshot was already adopted, a scheduled run is skipped and a manual run raises RefusedError
    `own_snapshot_known`. Also raises `own_snapshots_unknown`, `own_snapshot_missing` and node errors. If all new
    snapshots are damaged, raises the error for the newest one.
    """
    run = run_of_request(request, run_id, started_at)
    spec = registered = services.clusters.get(request.cluster)
    if request.upload:
        return _start_import(services, spec, run, request.upload)
    require_known_location(spec)
    services.pin_storage(spec)
    spec, pending = _with_machines(services, spec, pending, run_id)
    if pending and pending.tagged:
        return BackupState(run=run, pending=pending)
    observed = find_own_snapshots(services, spec, run_id, pending)
    if isinstance(observed, Pending):
        return BackupState(run=run, pending=observed)
    chosen, unusable = _earlier_choice(services, run, observed.snapshots), list[UnusableSnapshot]()
    if chosen is None:
        unusable = [] if request.own_snapshot else _find_unusable(services, spec, observed.snapshots)
        chosen = _choose_usable(unusable, spec.id, observed.snapshots, request.own_snapshot, services.clock())
    existing = adopted_backup_id(services, spec.id, chosen)
    if existing:
        if damaged := next((each for each in unusable if each.is_own), None):
            raise damaged.as_error()
        reason = f"{chosen.name} was already adopted as backup {existing}"
        if request.kind == "recurring":
            return BackupState(run=run, skipped=f"{reason}, and the cluster has made no newer one")
        raise RefusedError(
            "own_snapshot_known", reason, hint=f"List the snapshots: holdfast backup adopt {spec.id} --list"
        )
    time = date_own_snapshot(services, spec, chosen)
    if lease_cluster(services, spec.id, run_id, LEASE_DURATION) != registered:
        text = f"the configuration of {spec.id} changed while the backup was starting"
        raise PermanentError("cluster_changed", text, hint="Run the backup again.")
    run = run.model_copy(update={"backup_id": backup_id_of_snapshot(spec.id, chosen, run.kind, time.at)})
    open_run(services, run, spec)
    plan = plan_adoption(
        spec,
        run,
        chosen,
        surveys=observed.surveys,
        etcd=observed.etcd,
        nodes=observed.nodes,
        findings=(*(each.finding for each in unusable), *time_findings(spec.id, chosen, time), *observed.findings),
        chosen_by_name=request.own_snapshot is not None,
        saves_pair=distribution_of(spec.driver).snapshot_includes_bundle,
        now=services.clock(),
    )
    return save_plan(services, spec, run, plan)


def _with_machines(
    services: Services, spec: ClusterSpec, pending: Pending | None, run_id: str = ""
) -> tuple[ClusterSpec, Pending | None]:
    """The snapshots in a bucket can be adopted even if no machine is left."""
    try:
        return machines_of_poll(services, spec, pending, run_id)
    except PermanentError, TransientError:
        if spec.own_snapshots is None:
            raise
        return with_known_machines(services, spec), Pending(stage="etcd", wait_s=1, since=services.clock())


def _start_import(services: Services, spec: ClusterSpec, run: BackupRun, upload: Upload) -> BackupState:
    """Plan the adoption of an uploaded file. The cluster is not contacted: its nodes say nothing about the file."""
    require_etcd(spec)
    services.pin_storage(spec)
    run = run.model_copy(update={"backup_id": imported_backup_id(spec.id, upload, run.name)})
    refuse_imported(services, spec.id, upload, run.backup_id)
    spec = lease_cluster(services, spec.id, run.run_id, LEASE_DURATION)
    open_run(services, run, spec)
    return save_plan(services, spec, run, plan_import(spec, run, upload, services.clock()))


def refuse_imported(services: Services, cluster_id: str, upload: Upload, backup: str) -> None:
    """Raise RefusedError `own_snapshot_known` if the backup that an upload would become exists."""
    stored = find_backup(services.reader, cluster_id, backup)
    if stored and stored.state != "unsealed":
        raise RefusedError(
            "own_snapshot_known",
            f"{upload.file} was already imported as backup {backup}, which is {stored.state}",
            hint=f"Show it: holdfast backup show {cluster_id} {backup}. To import it again, give it another --name.",
        )


def _find_unusable(services: Services, spec: ClusterSpec, snapshots: Sequence[OwnSnapshot]) -> list[UnusableSnapshot]:
    """Return the unusable objects or files that are newer than the newest usable snapshot."""
    if spec.own_snapshots is None:
        return leading_misnamed_files(snapshots)
    stored = stored_backup_ids(services.reader, spec.id)
    newer = list(takewhile(lambda each: not _sealed_backup(services, spec.id, each, stored), snapshots[:MAX_SKIPPED]))
    return list(leading_unusable_objects(services.own_snapshots(spec.own_snapshots), newer))


def _choose_usable(
    unusable: Sequence[UnusableSnapshot],
    cluster_id: str,
    snapshots: Sequence[OwnSnapshot],
    name: str | None,
    now: datetime,
) -> OwnSnapshot:
    """Return the newest usable snapshot. If there is none, raise the newest file's error."""
    if unusable and (len(unusable) == len(snapshots) or len(unusable) == MAX_SKIPPED):
        raise unusable[0].as_error()
    return choose_own_snapshot(cluster_id, snapshots[len(unusable) :], name, now)


def _earlier_choice(services: Services, run: BackupRun, snapshots: list[OwnSnapshot]) -> OwnSnapshot | None:
    """Return the snapshot that an interrupted attempt chose, even if there is a newer one now."""
    record = none_if_run_unknown(lambda: services.runs.get(run.cluster_id, run.run_id))
    backups = [record.backup_id] if record and record.backup_id else []
    return next((each for each in snapshots if backups_of_snapshot(run.cluster_id, each, backups)), None)


class ListedSnapshot(OwnSnapshot):
    """A snapshot in a listing.

    If it was adopted, `backup` is the id of the resulting backup. If it is unusable, `problem` is the reason.
    """

    backup: str = ""
    problem: str = ""


def list_adoption_candidates(
    services: Services, cluster_id: str, query_id: str, *, wait: Callable[[Pending], None]
) -> list[ListedSnapshot]:
    """List the cluster's own snapshots, newest first, calling `wait` between polls."""
    spec = services.clusters.get(cluster_id)
    require_known_location(spec)
    backups = {entry.backup_id for entry in list_backups(services.reader, spec.id)}
    snapshots = list_own_snapshots(services, _with_machines(services, spec, None)[0], query_id, wait=wait)
    problems = {each.snapshot.path: each.error.message for each in _find_unusable(services, spec, snapshots)}
    return [
        ListedSnapshot(
            **dict(each) | {"taken_at": time_of_adoption(each).at},
            backup=next(iter(backups_of_snapshot(spec.id, each, backups)), ""),
            problem=problems.get(each.path, ""),
        )
        for each in snapshots
    ]


def adopted_backup_id(services: Services, cluster_id: str, snapshot: OwnSnapshot) -> str:
    """Return the id of the snapshot's sealed backup, or "" if there is none."""
    return _sealed_backup(services, cluster_id, snapshot, stored_backup_ids(services.reader, cluster_id))


def _sealed_backup(services: Services, cluster_id: str, snapshot: OwnSnapshot, backups: Iterable[str]) -> str:
    for backup in backups_of_snapshot(cluster_id, snapshot, backups):
        stored = find_backup(services.reader, cluster_id, backup)
        if stored is not None and stored.state != "unsealed":
            return backup
    return ""
