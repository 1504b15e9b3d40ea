"""Finding the snapshots taken by a cluster itself, and copying a snapshot from the cluster's bucket.

A snapshot on a node is uploaded by that node (backup/node_snapshot.py).

To find snapshots on the nodes, Holdfast needs `ssh`, `ssm`, or `kubernetes` with `via: pod`.
"""

import io
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from datetime import timedelta
from itertools import islice, takewhile

from holdfast.backup.contents import DatabaseScanner
from holdfast.backup.object_file import ObjectFile
from holdfast.backup.preflight.observe import etcd_of
from holdfast.backup.rules.imports import changed_upload_error
from holdfast.backup.rules.own_snapshots import newest_first
from holdfast.backup.rules.snapshot_time import TOLERANCE, SnapshotTime, time_of_adoption
from holdfast.backup.transfer import transfer_frames, transfer_snapshot
from holdfast.backup.unpacking import chunks_of
from holdfast.common.naming import SNAPSHOT, backup_key, backup_prefix
from holdfast.distributions import distribution_of
from holdfast.errors import DamagedError, HoldfastError, InvalidInputError, PermanentError, RefusedError
from holdfast.formats.kubernetes.renewals import newest_renewal
from holdfast.formats.node_output.own_snapshots import has_timestamp, own_snapshot
from holdfast.models.backup import SnapshotObject
from holdfast.models.cluster import ClusterSpec, node_transport
from holdfast.models.etcd import EtcdFacts
from holdfast.models.imports import Upload
from holdfast.models.node import NodeSurvey, OwnSnapshot
from holdfast.models.plan import BackupPlan, Finding, warn
from holdfast.models.run import BackupRun, Pending
from holdfast.runs.nodes.node_facts import inspect_nodes
from holdfast.runs.progress import ProgressReporter
from holdfast.runs.services import Services

# The maximum number of objects to list in the cluster's bucket.
MAX_OBJECTS = 10_000
_NO_MEMBERS = EtcdFacts(cluster_id="", statuses=())
_READ_BYTES = 8 << 20
# The Started state times out after five minutes.
_DATING_TIME_LIMIT = timedelta(minutes=3)


@dataclass(frozen=True)
class ObservedSnapshots:
    """A cluster's own snapshots, newest first, and the reports from its nodes and etcd members."""

    snapshots: list[OwnSnapshot]
    surveys: tuple[NodeSurvey, ...] = ()
    etcd: EtcdFacts = _NO_MEMBERS
    nodes: dict[str, str] = field(default_factory=dict)
    findings: tuple[Finding, ...] = ()


def find_own_snapshots(
    services: Services, spec: ClusterSpec, run_id: str, pending: Pending | None
) -> Pending | ObservedSnapshots:
    """Poll once for the cluster's own snapshots.

    This works even if the cluster is down, and raises only if the snapshots cannot be listed at all.
    """
    has_bucket = spec.own_snapshots is not None
    observed = _query_nodes(services, spec, run_id, pending, required=not has_bucket)
    if isinstance(observed, Pending) or not has_bucket:
        return observed
    return ObservedSnapshots(
        list_bucket_snapshots(services, spec), observed.surveys, observed.etcd, observed.nodes, observed.findings
    )


def list_own_snapshots(
    services: Services, spec: ClusterSpec, run_id: str, *, wait: Callable[[Pending], None]
) -> list[OwnSnapshot]:
    """List the snapshots, calling `wait` between polls."""
    observed = find_own_snapshots(services, spec, run_id, None)
    while isinstance(observed, Pending):
        wait(observed)
        observed = find_own_snapshots(services, spec, run_id, observed)
    return observed.snapshots


def _query_nodes(
    services: Services, spec: ClusterSpec, run_id: str, pending: Pending | None, *, required: bool
) -> Pending | ObservedSnapshots:
    transport_spec = node_transport(spec.transport)
    if transport_spec is None:
        return _query_etcd(services, spec)
    driver = distribution_of(spec.driver)
    with closing(services.nodes(transport_spec)) as transport:
        reports = inspect_nodes(transport, driver, run_id, pending, services.clock)
    if isinstance(reports, Pending):
        return reports
    if required and not reports.surveys:
        raise reports.no_response_error()
    now = services.clock()
    snapshots = newest_first(each for survey in reports.surveys for each in survey.own_snapshots)
    # Refusals become warnings, because the cluster's current problems do not affect an existing snapshot.
    findings = tuple(
        each.model_copy(update={"level": "warn"}) if each.level == "refuse" else each
        for each in driver.findings(reports.surveys, reports.etcd, now)
    )
    return ObservedSnapshots(snapshots, reports.surveys, reports.etcd, reports.nodes, findings)


def _query_etcd(services: Services, spec: ClusterSpec) -> ObservedSnapshots:
    try:
        return ObservedSnapshots([], etcd=etcd_of(services, spec).facts())
    except HoldfastError as error:
        text = f"no member is reachable, so the snapshot is not compared with the cluster: {error.message}"
        return ObservedSnapshots([], findings=(warn(error.code, text, error.hint),))


def list_bucket_snapshots(services: Services, spec: ClusterSpec) -> list[OwnSnapshot]:
    """List the snapshots in the cluster's bucket, newest first. Raises RefusedError `own_snapshots_too_many`."""
    if spec.own_snapshots is None:
        return []
    prefix = spec.own_snapshots.prefix
    objects = list(islice(services.own_snapshots(spec.own_snapshots).list(prefix), MAX_OBJECTS + 1))
    if len(objects) > MAX_OBJECTS:
        raise RefusedError(
            "own_snapshots_too_many",
            f"{spec.own_snapshots.bucket}/{prefix} contains more than {MAX_OBJECTS} objects",
            hint="Set own_snapshots.folder to the cluster's folder, or delete old snapshots from the bucket.",
        )
    top_level = (each for each in objects if "/" not in each.key.removeprefix(prefix))
    snapshots = (own_snapshot(each.key, each.size, each.modified) for each in top_level)
    return newest_first(each for each in snapshots if each)


def date_own_snapshot(services: Services, spec: ClusterSpec, snapshot: OwnSnapshot) -> SnapshotTime:
    """Date a snapshot. One in a bucket is read in full, unless the distribution has put the exact time in its name."""
    if spec.own_snapshots is None or has_timestamp(snapshot.name):
        return time_of_adoption(snapshot)
    stored = ObjectFile(services.own_snapshots(spec.own_snapshots), snapshot.path, snapshot.size)
    until = services.clock() + _DATING_TIME_LIMIT
    with io.BufferedReader(stored, _READ_BYTES) as file, closing(DatabaseScanner().databases(file)) as databases:
        try:
            chunks = (chunk for database in islice(databases, 1) for chunk in chunks_of(database))
            in_time = takewhile(lambda _: services.clock() < until, chunks)
            renewed_at = newest_renewal(in_time, not_after=snapshot.taken_at + TOLERANCE)
        except DamagedError, InvalidInputError:  # the Snapshot state reports what is wrong with the file
            renewed_at = None
    return time_of_adoption(snapshot, renewed_at if services.clock() < until else None)


def fetch_own_snapshot(services: Services, spec: ClusterSpec, plan: BackupPlan, run: BackupRun) -> SnapshotObject:
    """Copy the planned snapshot from the cluster's bucket or from its upload, checking and recompressing it."""
    adopted, source = plan.adopted, spec.own_snapshots
    if adopted is None or (source is None and plan.upload is None):
        text = f"{spec.id} no longer has own_snapshots configured"
        raise PermanentError("cluster_changed", text, hint="Run the backup again.")
    services.writer.abort_uploads(backup_prefix(run.cluster_id, run.backup_id))
    reader = services.own_snapshots(source) if source and not plan.upload else services.reader
    progress = ProgressReporter(services, run, "Snapshot", plan.expected_bytes)
    if plan.upload and plan.upload.object_sha256:
        return _copy_upload(services, plan, plan.upload, adopted.path, progress.report)
    scanner = DatabaseScanner()
    stored = ObjectFile(reader, adopted.path, reader.head(adopted.path).size)
    with io.BufferedReader(stored, _READ_BYTES) as file, closing(scanner.databases(file)) as databases:
        database = next(databases, None)
        if database is None:
            error = scanner.scan_error()
            if isinstance(error, InvalidInputError):
                # InvalidInputError would blame the run's input, but it is the stored object that is invalid.
                raise PermanentError(error.code, f"{adopted.path}: {error.message}", hint=error.hint)
            raise error
        snapshot = transfer_snapshot(
            chunks_of(database),
            services.writer,
            backup_key(run.cluster_id, run.backup_id, SNAPSHOT),
            part_bytes=plan.part_bytes,
            clock=services.clock,
            progress=progress.report,
        )
    if plan.upload and snapshot.sha256 != plan.upload.sha256:
        raise changed_upload_error(adopted.path)
    return snapshot


def _copy_upload(
    services: Services, plan: BackupPlan, upload: Upload, key: str, progress: Callable[[int], None]
) -> SnapshotObject:
    """The command line has checked what it compressed, and the Verify state reads all of it again."""
    try:
        snapshot = transfer_frames(
            lambda start, end: services.reader.read(key, start=start, end=end),
            services.reader.head(key).size,
            upload.sha256,
            services.writer,
            backup_key(plan.cluster_id, plan.backup_id, SNAPSHOT),
            part_bytes=plan.part_bytes,
            clock=services.clock,
            progress=progress,
        )
    except DamagedError as error:
        raise changed_upload_error(key) from error
    if snapshot.object_sha256 != upload.object_sha256:
        raise changed_upload_error(key)
    return snapshot
