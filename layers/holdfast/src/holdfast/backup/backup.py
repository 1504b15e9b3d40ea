"""The phases of a backup, one function per state of statemachine/backup.asl.json.

Every phase is idempotent, so retries, redrives and duplicate events are safe.
"""

import hashlib
from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import replace
from datetime import datetime

from pydantic import ValidationError

from holdfast.adapters.storage.base import read_or_none
from holdfast.backup.member_doubts import find_members_gone_back
from holdfast.backup.node_snapshot import poll_node_snapshot
from holdfast.backup.own_snapshots import fetch_own_snapshot
from holdfast.backup.preflight.machines import FOR_BACKUP
from holdfast.backup.preflight.observe import ClusterObservation, etcd_of
from holdfast.backup.preflight.rehearsal import observe_and_rehearse
from holdfast.backup.preflight.snapshot_stream import can_stream
from holdfast.backup.rules.backup_plan import apply_force, is_overtaken, plan_backup, raise_if_refused
from holdfast.backup.rules.corruption import diverged_members, members_behind
from holdfast.backup.rules.own_snapshots import require_same_cluster
from holdfast.backup.rules.preflight import cluster_warnings
from holdfast.backup.rules.version_watch import reported_release
from holdfast.backup.secrets import bundle_secrets, nodes_with_secrets
from holdfast.backup.server_token import bundle_token
from holdfast.backup.stored_head import read_stored_head
from holdfast.backup.streamed_snapshot import try_streaming
from holdfast.backup.transfer import transfer_snapshot
from holdfast.catalogue.assessment import all_entries
from holdfast.catalogue.catalog import find_backup
from holdfast.catalogue.catalog_index import mark_sealed
from holdfast.catalogue.evidence import read_member_doubts
from holdfast.catalogue.last_plan import last_plan, with_known_machines
from holdfast.catalogue.recovery_files import keep_recovery_files, mark_own
from holdfast.catalogue.rules.assessment import with_open_member_doubts
from holdfast.catalogue.signing import put_signature
from holdfast.common.naming import (
    MANIFEST,
    RUN_PLAN,
    SNAPSHOT,
    backup_id_of_run,
    backup_key,
    backup_prefix,
    cluster_prefix,
    merged_backup_id,
    run_key,
)
from holdfast.common.timeouts import LEASE_DURATION
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError, PermanentError, RefusedError
from holdfast.models.backup import BackupEntry, Manifest, SnapshotObject, SnapshotSource
from holdfast.models.cluster import ClusterSpec, NodeTransport, node_transport
from holdfast.models.database import DatabaseHead
from holdfast.models.plan import BackupPlan
from holdfast.models.run import BackupRequest, BackupRun, BackupState, Pending, RunRecord
from holdfast.runs.choices import log_choice
from holdfast.runs.leases import lease_cluster
from holdfast.runs.progress import ProgressReporter, enter_phase
from holdfast.runs.run_spec import keep_spec, spec_of_run
from holdfast.runs.services import Services
from holdfast.version import release

PLAN = RUN_PLAN
_POSSIBLY_DIRTY_WARNING = (
    "the backup was forced and is possibly dirty: the cluster may have been changing, so the database and static "
    "resources may not match; it never counts as verified"
)


def start(
    services: Services, request: BackupRequest, run_id: str, started_at: datetime, pending: Pending | None = None
) -> BackupState:
    """Acquire the lease, inspect the cluster, choose a member and store the plan.

    `pending` is the result of the previous poll. Raises RefusedError with the code `lease_held`, or with the code of a
    preflight finding that blocks the backup.
    """
    run = run_of_request(request, run_id, started_at)
    if (
        pending is None
        and services.folder
        and is_overtaken(run, services.runs.list(run.cluster_id, 1), services.clock())
    ):
        return BackupState(run=run, skipped="another backup was taken while this one waited for its turn")
    if pending is None:
        spec = lease_cluster(services, request.cluster, run_id, LEASE_DURATION)
        if request.force:
            _refuse_force(spec)
        open_run(services, run, spec)
    else:
        enter_phase(services, run, "Started")
        spec = spec_of_run(services, run)
    if spec.transport.machine_tags and (pending is None or pending.tagged):
        spec, pending = FOR_BACKUP.poll(services, spec.without_instances(), run_id, pending)
        if pending and pending.tagged:
            return BackupState(run=run, pending=pending)
        keep_spec(services, run, spec)
    try:
        observed = observe_and_rehearse(services, spec, run_id, pending)
    except HoldfastError as error:
        _recall_unlisted_members(services, spec, error)
        raise
    if isinstance(observed, Pending):
        return BackupState(run=run, pending=observed)
    if request.force:
        observed = replace(
            observed, findings=apply_force(observed.findings, distribution_of(spec.driver).forceable_codes)
        )
    raise_if_refused(observed.findings)
    return plan_and_save(services, spec, run, observed, force=request.force)


def _recall_unlisted_members(services: Services, spec: ClusterSpec, error: HoldfastError) -> None:
    """The listed machines may have been replaced by those that the last backup saw in etcd."""
    with suppress(HoldfastError):  # report the first error
        plan = last_plan(services, spec.id) if spec.transport.node_names else None
        if plan and not {each.node for each in plan.surveys}.isdisjoint(spec.transport.node_names):
            for each in (each for each in plan.findings if each.code == "nodes_missing"):
                error.hint = f"At the last backup, {each.text}. {each.hint}"


def run_of_request(request: BackupRequest, run_id: str, started_at: datetime) -> BackupRun:
    backup = backup_id_of_run(request.cluster, run_id, started_at, request.kind)
    if request.target:
        backup = merged_backup_id(started_at, run_id)  # until the point is known
    return BackupRun(
        run_id=run_id,
        cluster_id=request.cluster,
        backup_id=backup,
        kind=request.kind,
        started_at=started_at,
        name=request.name or "",
        imported=request.upload is not None,
    )


def open_run(services: Services, run: BackupRun, spec: ClusterSpec, *, read_again: bool = False) -> None:
    """Create the run's record and abort unfinished uploads.

    The caller holds the lease, so any unfinished upload must be from a run that died.
    """
    services.runs.open(_new_record(run, with_known_machines(services, spec), read_again=read_again))
    services.pin_storage(spec)
    services.writer.abort_uploads(cluster_prefix(run.cluster_id))


def plan_and_save(
    services: Services, spec: ClusterSpec, run: BackupRun, observed: ClusterObservation, *, force: bool = False
) -> BackupState:
    """Plan the backup, store the plan, and return the state for the next phases."""
    entries: Sequence[BackupEntry] = ()
    gone_back = frozenset[str]()
    if observed.etcd.statuses and not observed.etcd.is_sqlite:
        with suppress(HoldfastError):  # the comparison finds a corrupt member again
            entries = all_entries(services.reader, spec.id)
            observed = replace(observed, doubts=read_member_doubts(services.reader, entries))
            gone_back = find_members_gone_back(services.reader, observed.etcd, entries)
    if gone_back and diverged_members(observed.etcd) - gone_back:  # they have outvoted a member that has the writes
        findings = tuple(finding for finding in observed.findings if finding.code != "corrupt_alarm")
        etcd = observed.etcd.model_copy(update={"outvoted": tuple(sorted(gone_back))})
        observed = replace(observed, etcd=etcd, findings=findings)
    member = observed.choose()
    log_choice(f"{spec.id}: member for the snapshot", [member.reason])
    plan = plan_backup(
        spec,
        observed.etcd,
        member,
        findings=observed.findings,
        surveys=observed.surveys,
        run_id=run.run_id,
        backup=run.backup_id,
        kind=run.kind,
        now=services.clock(),
        force=force,
        saves_pair=bool(observed.surveys) and distribution_of(spec.driver).snapshot_includes_bundle,
        standbys=observed.standbys(),
    )
    reports = observed.reports.etcds if observed.reports else ()
    abandoned = tuple(report.node for report in reports if report.abandoned)
    leaders = (report.node for report in reports if report.status.is_leader and not report.abandoned)
    leader = next(leaders, "") if len(reports) > 1 else ""
    for_comparison: dict[str, object] = {"abandoned": abandoned, "leader": leader}
    has_doubts, etcd = bool(with_open_member_doubts(entries)), observed.etcd
    if has_doubts or len(etcd.statuses) > 1:
        ids = {observed.nodes.get(each.member_id, each.endpoint): each.member_id for each in etcd.statuses}
        for_comparison |= {
            "member_ids": ids,
            "behind": tuple(name for name, member_id in ids.items() if member_id in members_behind(etcd)),
            "gone_back": tuple(name for name, member_id in ids.items() if member_id in gone_back),
            "listed_members": tuple(each.member_id for each in etcd.members),
            "has_member_doubts": has_doubts,
        }
    return save_plan(services, spec, run, plan).model_copy(update=for_comparison)


def save_plan(services: Services, spec: ClusterSpec, run: BackupRun, plan: BackupPlan) -> BackupState:
    body = plan.without_standbys().model_dump_json(indent=2).encode()
    services.writer.put(run_key(spec.id, run.run_id, PLAN), body)
    if spec.transport.machine_tags and spec.transport.instances:
        services.clusters.put_instances(spec.id, spec.transport.instances)
    return BackupState(
        run=run,
        bundled=_has_secrets(plan),
        lock=spec.lock,
        standbys=plan.standbys,
        plan_sha256=hashlib.sha256(body).hexdigest(),
    )


def _has_secrets(plan: BackupPlan) -> bool:
    if plan.upload:
        return plan.upload.companion_sha256 is not None
    return bool(nodes_with_secrets(plan)) or (not plan.surveys and distribution_of(plan.driver).bundle_needed)


def _refuse_force(spec: ClusterSpec) -> None:
    if node_transport(spec.transport) is None or not distribution_of(spec.driver).snapshot_includes_bundle:
        raise RefusedError(
            "force_unsupported",
            f"--force does not apply to backups of {spec.id} ({spec.driver} over {spec.transport.kind})",
            hint="Run the command again without --force.",
        )


def _new_record(run: BackupRun, spec: ClusterSpec, *, read_again: bool) -> RunRecord:
    return RunRecord(
        run_id=run.run_id,
        cluster_id=run.cluster_id,
        backup_id=run.backup_id,
        kind=run.kind,
        status="running",
        started_at=run.started_at,
        read_again=read_again,
        spec=spec.model_dump_json(),
    )


def load_plan(services: Services, state: BackupState) -> BackupPlan:
    """Load the plan and check its hash, because nodes execute it as root. Raises RefusedError `backup_plan_changed`."""
    key = run_key(state.run.cluster_id, state.run.run_id, PLAN)
    body = services.reader.read(key)
    if hashlib.sha256(body).hexdigest() != state.plan_sha256:
        raise RefusedError(
            "backup_plan_changed",
            f"{key} was modified after this run stored it",
            hint="Find out who wrote to the backups, then run the backup again.",
        )
    return BackupPlan.model_validate_json(body).with_member(state.member)


def take_snapshot(services: Services, state: BackupState) -> BackupState:
    """Stream the chosen member's database to the bucket, or poll the node that uploads it.

    An error leaves nothing behind. Raises RefusedError `backup_exists` if the backup is already sealed, which is
    possible because Step Functions lets an execution name be reused after 90 days.
    """
    run = state.run
    enter_phase(services, run, "Snapshot")
    refuse_sealed(services, run)
    plan = load_plan(services, state)
    spec = spec_of_run(services, run)
    if spec.objects_only:
        from holdfast.backup.api.phases import snapshot_objects

        return snapshot_objects(services, spec, state)
    if plan.adopted and not plan.adopted.node:
        return state.model_copy(update={"snapshot": fetch_own_snapshot(services, spec, plan, run)})
    transport_spec = _planned_transport(spec, plan)
    if transport_spec is None:
        return state.model_copy(update={"snapshot": _stream(services, spec, plan, run)})
    driver = distribution_of(spec.driver)
    with closing(services.nodes(transport_spec)) as transport:
        if state.pending is None and not plan.adopted and can_stream(services, spec, driver, plan.surveys):
            state = try_streaming(services, transport, driver, plan, state)
            if state.snapshot:
                return state
        return poll_node_snapshot(services, transport, driver, plan, state)


def _stream(services: Services, spec: ClusterSpec, plan: BackupPlan, run: BackupRun) -> SnapshotObject:
    # A previous attempt that was killed may have left an unfinished upload.
    services.writer.abort_uploads(backup_prefix(run.cluster_id, run.backup_id))
    progress = ProgressReporter(services, run, "Snapshot", plan.expected_bytes)
    with etcd_of(services, spec).snapshot(plan.member.endpoint) as blobs:
        return transfer_snapshot(
            blobs,
            services.writer,
            backup_key(run.cluster_id, run.backup_id, SNAPSHOT),
            part_bytes=plan.part_bytes,
            clock=services.clock,
            progress=progress.report,
        )


def take_secrets(services: Services, state: BackupState) -> BackupState:
    """Upload the nodes' secrets bundles to the secrets bucket."""
    run = state.run
    enter_phase(services, run, "Secrets")
    plan = load_plan(services, state)
    spec = spec_of_run(services, run)
    if spec.objects_only:
        from holdfast.backup.api.phases import bundle_data_key

        return bundle_data_key(services, state)
    if plan.upload:
        from holdfast.backup.companions import bundle_companion

        return bundle_companion(services, plan, state)
    transport_spec = _planned_transport(spec, plan)
    if transport_spec is None:
        return bundle_token(services, spec, state)
    with closing(services.nodes(transport_spec)) as transport:
        return bundle_secrets(services, transport, distribution_of(spec.driver), plan, state)


def _planned_transport(spec: ClusterSpec, plan: BackupPlan) -> NodeTransport | None:
    """Return the node transport, if any. Raises PermanentError `cluster_changed` if it differs from the plan."""
    transport_spec = node_transport(spec.transport)
    if spec.transport.kind != plan.transport or (transport_spec is None) == bool(plan.member.node):
        text = f"the transport of {spec.id} changed during the run, which was planned for {plan.transport}"
        raise PermanentError("cluster_changed", text, hint="Run the backup again.")
    return transport_spec


def refuse_sealed(services: Services, run: BackupRun) -> None:
    stored = find_backup(services.reader, run.cluster_id, run.backup_id)
    if stored and stored.state != "unsealed":
        raise RefusedError(
            "backup_exists",
            f"{run.cluster_id} already has a backup {run.backup_id}, which will not be overwritten",
            hint="Start the run with a different name.",
        )


def seal(services: Services, state: BackupState) -> Manifest:
    """Check the stored snapshot and write the manifest, which turns the snapshot into a backup.

    If the installation has a signing key, a signing error fails this phase.
    """
    run, snapshot = state.run, state.snapshot
    if snapshot is None:
        raise PermanentError("snapshot_missing", f"{run.run_id} has no snapshot to seal")
    enter_phase(services, run, "Seal")
    plan = load_plan(services, state)
    keep_recovery_files(services, run.cluster_id)
    return put_manifest(services, plan, state, snapshot, plan_sha256=str(state.plan_sha256))


def put_manifest(
    services: Services,
    plan: BackupPlan,
    state: BackupState,
    snapshot: SnapshotObject,
    *,
    plan_sha256: str,
    emergency: bool = False,
) -> Manifest:
    """Sign and store the manifest. `plan_sha256` is the hash of the stored plan."""
    run, plan = state.run, plan.with_member(state.member)
    warnings = tuple(finding.text for finding in plan.findings if finding.level == "warn")
    database = read_stored_head(services.reader, snapshot)
    require_same_cluster(plan, database.members)
    manifest = Manifest(
        cluster_id=run.cluster_id,
        backup_id=run.backup_id,
        run_id=run.run_id,
        kind=run.kind,
        # Do not use the current time: a retry must write the same bytes for the conditional put to succeed.
        sealed_at=snapshot.finished_at,
        holdfast_version=release(),
        source=plan.merge.source if plan.merge else _source(plan, database, settled=not state.rolled_out),
        snapshot=snapshot,
        database=database,
        bundles=state.bundles,
        failed_bundle_nodes=state.failed_bundle_nodes,
        warnings=(*warnings, *state.notes, *((_POSSIBLY_DIRTY_WARNING,) if state.possibly_dirty else ())),
        plan_sha256=plan_sha256,
        possibly_dirty=state.possibly_dirty,
        merge=plan.merge.origin if plan.merge else None,
        listing=state.listing,
        name=run.name,
        imported=run.imported,
        emergency=emergency,
        cluster_warnings=cluster_warnings(plan.findings, run.cluster_id),
        salvage=state.salvage,
        not_streamed=state.not_streamed,
    )
    body = manifest.model_dump_json(indent=2).encode()
    key = backup_key(run.cluster_id, run.backup_id, MANIFEST)
    stored = read_or_none(services.reader, key)
    # If a different manifest is already stored, leave its signature alone. The put below then fails, unless only an
    # update of Holdfast between two attempts made the difference.
    if stored is None or stored == body:
        mark_own(services, run.cluster_id, run.backup_id)
        put_signature(services, run.cluster_id, run.backup_id, body)
    elif earlier := _of_another_build(stored, manifest):
        manifest, body = earlier, stored
    services.writer.put_if_absent(key, body)
    # Write the catalogue entry last, so that the catalogue never lists a backup that does not exist.
    mark_sealed(services.writer, manifest)
    return manifest


def _of_another_build(stored: bytes, manifest: Manifest) -> Manifest | None:
    """Return the stored manifest if it differs from `manifest` only in Holdfast's release, and what that records."""
    try:
        earlier = Manifest.model_validate_json(stored)
    except ValidationError:
        return None
    differences = {"holdfast_version": earlier.holdfast_version, "cluster_warnings": earlier.cluster_warnings}
    return earlier if earlier == manifest.model_copy(update=differences) else None


def _source(plan: BackupPlan, database: DatabaseHead, *, settled: bool) -> SnapshotSource:
    """Describe the snapshot's source.

    If `settled` is false, a rollout may have changed the cluster's release during the backup. The release is then left
    empty, so that the version watch (version_watch.py) takes another backup.
    """
    return plan.snapshot_source(
        # An adoption may find no running member. The etcd version then comes from the database.
        fallback_version=database.cluster_version,
        platform_version=_release(plan) if settled else "",
    )


def _release(plan: BackupPlan) -> str:
    return reported_release(distribution_of(plan.driver).releases(plan.surveys)) if plan.surveys else ""
