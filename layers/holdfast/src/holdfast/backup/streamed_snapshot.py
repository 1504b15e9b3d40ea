"""The Snapshot state of a data folder: stream the snapshot from a node, or else let the node save and upload it."""

import logging

from holdfast.adapters.transports.base import Transport
from holdfast.backup.node_snapshot import PHASE, survey_of
from holdfast.backup.preflight.snapshot_stream import StreamError, snapshot_stream
from holdfast.backup.rules.node_requirements import compression_of
from holdfast.backup.rules.parts import part_size
from holdfast.backup.rules.streaming import no_way_left
from holdfast.backup.transfer import transfer_snapshot
from holdfast.common.naming import backup_key, backup_prefix, snapshot_name
from holdfast.distributions.base import Distribution
from holdfast.errors import DamagedError, RefusedError, TransientError
from holdfast.models.backup import SnapshotObject
from holdfast.models.plan import BackupPlan, MemberChoice
from holdfast.models.run import BackupRun, BackupState
from holdfast.runs.progress import ProgressReporter
from holdfast.runs.services import Services

_LOG = logging.getLogger(__name__)


def try_streaming(
    services: Services, transport: Transport, driver: Distribution, plan: BackupPlan, state: BackupState
) -> BackupState:
    """Return a state with the snapshot, or else with the reason and the members that have room to save one.

    Every member's stream is tried first. Raises the store's errors, and if all fail and none has room, the
    connection's transient error or RefusedError `node_disk_short`.
    """
    members = (plan.member, *state.standbys)
    shortages = {member: driver.why_unusable(survey_of(plan, member.node), plan.expected_bytes) for member in members}
    with_room = [member for member in members if not shortages[member]]
    failures: list[StreamError] = []
    unreachable: dict[MemberChoice, TransientError] = {}
    for member in members:
        _LOG.debug("streaming the snapshot from %s: a data folder is connected to it over SSH", member.node)
        try:
            is_only_way = not (with_room or failures)
            snapshot = _stream(
                services, transport, driver, plan.with_member(member), state.run, may_be_slow=is_only_way
            )
        except StreamError as error:
            _LOG.debug("the snapshot was not streamed: %s", error)
            failures.append(error)
            if isinstance(error.__cause__, TransientError):
                unreachable[member] = error.__cause__
        else:
            return _on_member(state, plan, member).model_copy(update={"snapshot": snapshot})
    reason = str(failures[0])
    if with_room:
        member, *standbys = sorted(with_room, key=unreachable.__contains__)
        _LOG.debug("saving the snapshot on the disk of %s instead, which has room for it", member.node)
        return _on_member(state, plan, member).model_copy(update={"standbys": tuple(standbys), "not_streamed": reason})
    if unreachable:
        raise next(iter(unreachable.values()))
    refusal = no_way_left(reason, shortages[plan.member])
    raise RefusedError(refusal.code, refusal.text, hint=refusal.hint)


def _on_member(state: BackupState, plan: BackupPlan, member: MemberChoice) -> BackupState:
    return state if member == plan.member else state.model_copy(update={"member": member})


def _stream(
    services: Services,
    transport: Transport,
    driver: Distribution,
    plan: BackupPlan,
    run: BackupRun,
    *,
    may_be_slow: bool,
) -> SnapshotObject:
    # A previous attempt that was killed may have left an unfinished upload.
    services.writer.abort_uploads(backup_prefix(run.cluster_id, run.backup_id))
    survey, size = survey_of(plan, plan.member.node), plan.expected_bytes
    compression = compression_of(survey)  # a restore decompresses it on the node
    with snapshot_stream(
        transport, driver, survey, plan.member.member_id, size, services.clock, may_be_slow=may_be_slow
    ) as blobs:
        try:
            snapshot = transfer_snapshot(
                blobs,
                services.writer,
                backup_key(run.cluster_id, run.backup_id, snapshot_name(compression)),
                part_bytes=part_size(size),
                clock=services.clock,
                progress=ProgressReporter(services, run, PHASE, size).report,
                compression=compression,
            )
        except DamagedError as error:
            raise StreamError(f"{survey.node}: {error.message}") from error
    return snapshot.model_copy(update={"streamed": True})
