"""Build a point's backup without a continuous log: copy a member's write-ahead log, and replay it up to the point.

The result is a merged backup like any other. The run holds the lease, and lends it to the verification.

A run copies one member's log over `ssh` or `ssm` while etcd keeps running. It builds, signs and verifies a backup of
the point, and shows its plan. That backup never becomes `latest`. After `etcdctl del --prefix /registry`, plain
`holdfast restore run prod-1 --wait` stops just before that deletion.
"""

import hashlib
import shlex
from collections.abc import Collection
from contextlib import suppress
from itertools import islice

from holdfast.backup.backup import put_manifest
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.catalog import find_backup
from holdfast.catalogue.rules.assessment import is_verified
from holdfast.common.log_keys import log_prefix
from holdfast.common.naming import backup_id, run_id, run_key
from holdfast.continuous.merge_phases import plan_merge
from holdfast.continuous.merge_runs import as_error
from holdfast.continuous.past_objects import metadata_of
from holdfast.continuous.pauses import lacks_scheduler
from holdfast.continuous.rules.merges import merge_overrides, mergeable_bases
from holdfast.continuous.rules.targets import split_object
from holdfast.continuous.timeline import read_timeline
from holdfast.distributions import planner_of
from holdfast.errors import PermanentError, RefusedError, none_on
from holdfast.models.backup import BackupEntry, MergeOrigin, SnapshotObject
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import MergedPoint, RecoveryTarget
from holdfast.models.replay import ReplayBase, ReplayRequest
from holdfast.models.restore import ChangeRequest, ChangeRun, StartedPoll
from holdfast.models.restore_source import WalPoint
from holdfast.models.run import BackupRequest, BackupState
from holdfast.objects.stored_backup import open_backup
from holdfast.restore.inspection.observe import load_first_usable, observe_for_restore
from holdfast.restore.records.run_state import LEASE_DURATION, PLAN
from holdfast.restore.source.log_replay import is_running
from holdfast.restore.source.node_copies import begin_copies, copies_wait_s, poll_copies
from holdfast.restore.source.rules.copy_list import is_own_history
from holdfast.restore.source.rules.wal_points import BEFORE_THE_LOSS, bases_for, log_to_copy
from holdfast.restore.source.source_search import LEASE_RETRY_S, start_verification
from holdfast.runs.following import none_if_run_unknown
from holdfast.runs.idempotency import start_once
from holdfast.runs.leases import take_lease
from holdfast.runs.rules.waiting import wait_in_restore
from holdfast.runs.services import Services

# The errors that concern only the point, so that a backup can still be restored.
NO_POINT = ("point_unrecoverable", "point_not_merged", "point_too_large", "disk_short", "log_mismatch")
# So many backups are searched for a deleted object that the log cannot bring back.
_MAX_SEARCHED = 30


def needs_wal(services: Services, request: ChangeRequest) -> bool:
    """Return whether the request names a point that only the members' logs can have."""
    target = request.target
    if target is None or not _can_use_wal(services, request):
        return False
    if not any(services.reader.folders(log_prefix(request.cluster))):
        return True
    # Continuous backup was turned off, and its log may end before the point.
    ranges = read_timeline(services.reader, request.cluster).ranges
    if target.revision:
        return all(target.revision > each.last_revision for each in ranges)
    backup = _newest_backup_with_object(services, request.cluster, target)
    earliest = backup.taken_at if backup else target.at
    return earliest is not None and all(earliest > each.end for each in ranges)


def prefers_wal(services: Services, request: ChangeRequest) -> bool:
    """Return whether to try the members' logs first. They may have a later deletion than an old continuous log."""
    if request.target and request.target.before_deletion:
        return _can_use_wal(services, request)
    return needs_wal(services, request)


def _can_use_wal(services: Services, request: ChangeRequest) -> bool:
    if request.target is None or request.target.newest or (request.objects and request.objects.from_cluster):
        return False
    return reads_wal(services, request.cluster)


def reads_wal(services: Services, cluster_id: str) -> bool:
    """Return whether the cluster's recent history is in its members' logs, and Holdfast can copy those."""
    spec = none_on("cluster_unknown", lambda: services.clusters.get(cluster_id))
    if spec is None or spec.objects_only or not spec.transport.can_restore:
        return False
    if spec.continuous and not lacks_scheduler(services):
        return False
    return planner_of(spec.driver).nodes_are_hosts


def dry_run_error(cluster_id: str) -> RefusedError:
    return RefusedError(
        "point_unrecoverable",
        f"{cluster_id} has no continuous log, and a preview over HTTP does not read the members' write-ahead logs",
        hint="Start the run with the same options. It finds the point, and shows its plan for approval.",
    )


class WalPointJob:
    """One poll of the work. Without a target in the request, the point is the one before a deletion of all keys."""

    def __init__(self, services: Services, spec: ClusterSpec, request: ChangeRequest, run: ChangeRun) -> None:
        self._services, self._spec, self._run = services, spec, run
        self._target: RecoveryTarget = request.target or BEFORE_THE_LOSS
        self._allowed = merge_overrides(request.allow)

    def poll(self, poll: StartedPoll | None) -> MergedPoint | StartedPoll:
        """Raises `point_unrecoverable` if the log lacks the point, and `point_not_merged` if the work fails."""
        services, spec, run = self._services, self._spec, self._run
        state = (poll and poll.wal_point) or WalPoint()
        if state.merged:
            return self._poll_verification(state, state.merged)
        take_lease(services, spec.id, run.run_id, LEASE_DURATION)
        log = state.log
        if log is None:
            inspection = poll if poll and (poll.nodes or poll.survey_results) else None
            observed = observe_for_restore(services, spec, f"{run.run_id}.point", inspection, None)
            if isinstance(observed, StartedPoll):
                return observed.model_copy(update={"merging": True, "wal_point": state})
            data = log_to_copy(observed, without=state.failed)
            if data is None and state.failed:
                text = "; ".join(f"{node} {problem}" for node, problem in state.failed.items())
                raise PermanentError("point_not_merged", text, hint="Fix the cause, and try again.")
            if data is None:
                raise self._refusal(f"{spec.id} has no continuous log, and no reachable node has a write-ahead log")
            self._bases()  # refuses before anything is copied
            (log,) = begin_copies(services, spec, run, observed, [data], purpose="point")
        if log.is_uploading:
            (log,) = poll_copies(services, spec, run, [log])
            return self._wait(WalPoint(log=log, failed=state.failed), copies_wait_s([log]))
        if log.state.snapshot is None:
            return self._wait(WalPoint(failed={**state.failed, log.node: log.problem}), 0)
        return self._poll_replay(state, {log.node: log.state.snapshot})

    def _poll_replay(self, state: WalPoint, logs: dict[str, SnapshotObject]) -> StartedPoll:
        services, name, now = self._services, self._name("replay"), self._services.clock()
        view = none_if_run_unknown(lambda: services.executions.view(name))
        if view is None and state.running_since is None:
            replay = ReplayRequest(logs=logs, bases=self._bases(), target=self._target)
            request = BackupRequest(cluster=self._spec.id, replay=replay)
            start_once(services.executions, name, request.model_dump_json(exclude_defaults=True))
        since = state.running_since or now
        if is_running(view, now - since):
            wait_s = wait_in_restore((now - since).total_seconds())
            return self._wait(state.model_copy(update={"running_since": since}), wait_s)
        result = BackupState.model_validate_json(view.output) if view and view.status == "SUCCEEDED" else None
        if result and result.refusal:
            error = as_error(result.refusal)
            raise self._refusal(error.message) if error.code == "point_unrecoverable" and not error.hint else error
        if result is None or result.merged is None or result.snapshot is None:
            raise _failure("the write-ahead log was not replayed", name)
        self._seal(result, result.merged, result.snapshot)
        return self._wait(WalPoint(merged=result.merged), 0)

    def _bases(self) -> tuple[ReplayBase, ...]:
        """Raises RefusedError `point_too_large` if the function has no room for the replay."""
        return mergeable_bases(
            self._spec.id, replay_bases(self._services, self._spec.id, self._target, self._allowed), self._target
        )

    def _seal(self, result: BackupState, merged: MergedPoint, snapshot: SnapshotObject) -> None:
        """Safe to repeat."""
        services, run = self._services, result.run.model_copy(update={"backup_id": merged.backup_id})
        plan = plan_merge(services, run, MergeOrigin(point=merged.point, allowed=self._allowed))
        body = plan.model_copy(update={"made_at": snapshot.finished_at}).model_dump_json(indent=2).encode()
        services.writer.put(run_key(run.cluster_id, run.run_id, PLAN), body)
        state = BackupState(run=run, bundles=plan.merge.bundles if plan.merge else ())
        put_manifest(services, plan, state, snapshot, plan_sha256=hashlib.sha256(body).hexdigest())

    def _poll_verification(self, state: WalPoint, merged: MergedPoint) -> MergedPoint | StartedPoll:
        services, name, now = self._services, self._name(f"verify {state.attempt}"), self._services.clock()
        if state.running_since is None:
            start_verification(services, self._run, name, merged.backup_id)
            return self._wait(state.model_copy(update={"running_since": now}), 1)
        view, waited = none_if_run_unknown(lambda: services.executions.view(name)), now - state.running_since
        if is_running(view, waited):
            return self._wait(state, wait_in_restore(waited.total_seconds()))
        entry = find_backup(services.reader, self._spec.id, merged.backup_id)
        if entry and is_verified(entry.state):
            return merged
        if view and view.error == "lease_held" and now - self._run.started_at < LEASE_DURATION:
            return self._wait(WalPoint(merged=merged, attempt=state.attempt + 1), LEASE_RETRY_S)
        raise _failure(f"the point's backup {merged.backup_id} could not be verified", name)

    def _refusal(self, text: str) -> RefusedError:
        return point_refusal(self._services, self._spec.id, self._target, text)

    def _name(self, purpose: str) -> str:
        run = self._run
        return run_id(run.cluster_id, backup_id(run.started_at, "manual", f"{run.run_id} point {purpose}"))

    def _wait(self, state: WalPoint, seconds: int) -> StartedPoll:
        return StartedPoll(wait_s=seconds, since=self._run.started_at, merging=True, wal_point=state)


def replay_bases(
    services: Services, cluster_id: str, target: RecoveryTarget, allow: Collection[str]
) -> tuple[ReplayBase, ...]:
    """Return the backups to replay onto, newest first. Raises RefusedError `point_unrecoverable` if there is none.

    Backups without a signature are skipped, because that of the point would vouch for them.
    """
    ranked = read_assessments(services.reader, cluster_id, services.clock())
    loaded = (
        load_first_usable(
            services, [each], lambda backup: "manifest_unsigned" in allow or backup.signature != "missing"
        )
        for each in bases_for(target, ranked)
    )
    bases = tuple(
        ReplayBase(
            name=f"backup {each.backup_id}",
            revision=each.database.revision,
            snapshot=each.snapshot,
            backup=each.backup_id,
        )
        for each in (backup.manifest for backup in loaded if backup)
        if not (each.snapshot.sqlite or each.listing)
    )
    if not bases:
        text = f"{cluster_id} has no verified and signed backup from before that point"
        raise point_refusal(services, cluster_id, target, text)
    return bases


def point_refusal(services: Services, cluster_id: str, target: RecoveryTarget, text: str) -> RefusedError:
    """Return the error for a point that the log lacks. Its hint names a backup to use instead."""
    hint = f"Check the point, or use a backup in its place: holdfast backup list {cluster_id}"
    if found := _newest_backup_with_object(services, cluster_id, target):
        selection = shlex.join((target.before_deletion or "", *(("-n", target.namespace) if target.namespace else ())))
        hint = (
            "If it is really gone, use the newest backup that has it: "
            f"holdfast object restore {cluster_id} {found.backup_id} {selection}"
        )
    return RefusedError("point_unrecoverable", text, hint=hint)


def _newest_backup_with_object(services: Services, cluster_id: str, target: RecoveryTarget) -> BackupEntry | None:
    if target.before_deletion is None:
        return None
    kind, namespace, name = split_object(target.before_deletion)
    ranked = read_assessments(services.reader, cluster_id, services.clock())
    for each in islice(filter(is_own_history, ranked), _MAX_SEARCHED):
        # The backup may lack the object or its kind, or be unreadable.
        with suppress(PermanentError), open_backup(services, cluster_id, each.backup_id) as snapshot:
            stored = snapshot.get(kind, name, [*filter(None, [namespace or target.namespace])] or None)
            if not metadata_of(stored).get("deletionTimestamp"):
                return each.entry
    return None


def _failure(text: str, run: str) -> PermanentError:
    return PermanentError("point_not_merged", text, hint=f"Find the cause, then try again: holdfast run show {run}")
