"""Prove the continuous log in the Compare state: the previous backup plus the log must equal the new backup.

The comparison has polls of its own, after the members'. Before them, the backup's record and a warning say that the log
is not proved, so that this is what remains if the function is killed.

The merged state and the new backup must have the same keys, values, versions and lease ids. Values that were
overwritten in between are not compared. The backup is usable at once, but its run ends only after the comparison, which
has ten minutes.
"""

from collections import deque
from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

from holdfast.backup.comparison import compare_members
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import load_manifest
from holdfast.common.log_keys import log_key
from holdfast.common.text.log_query import log_query
from holdfast.continuous.catching_up import capture_now
from holdfast.continuous.damage import mark_damage_after, mark_damage_at_base
from holdfast.continuous.log import open_log, read_listing
from holdfast.continuous.merging import has_key_change, read_after
from holdfast.continuous.pauses import lacks_scheduler
from holdfast.continuous.rules.proof import (
    describe_proof,
    find_base,
    has_reached,
    proof_key,
    survey_log,
    wait_for_capture,
)
from holdfast.continuous.rules.recoverable import find_recoverable
from holdfast.continuous.timeline import read_stored_log, trust_in
from holdfast.errors import PermanentError, RefusedError, none_on
from holdfast.formats.snapshot.live_checksum import LiveChecksum, live_checksum
from holdfast.formats.snapshot.merge import ForeignBaseError, merged_records
from holdfast.models.backup import Manifest
from holdfast.models.base import is_merged
from holdfast.models.comparison import CompareState
from holdfast.models.continuous import LogBase, LogFile, Timeline
from holdfast.models.log_status import LogProof, ProofResult
from holdfast.models.run import Pending
from holdfast.objects.stored_backup import download_snapshot
from holdfast.runs.data_folder import capturing
from holdfast.runs.leases import expire_lease
from holdfast.runs.run_spec import spec_of_run
from holdfast.runs.services import Services

_STAGE = "log"
_UNFINISHED = "the comparison did not finish"
_SEE_THE_LOG = f"see the log: {log_query(phase='Compare')}"
_RESULTS: dict[str, ProofResult] = {"log_mismatch": "mismatch", "log_damaged": "damaged"}


def compare_backup(services: Services, state: CompareState, work_dir: Path) -> CompareState:
    """Poll once: compare the backup with the members, and then with the log if the cluster has one."""
    if is_merged(state.run.backup_id) or state.run.imported:
        return compare_members(services, state)
    spec = spec_of_run(services, state.run)
    if state.proof is None:
        state = compare_members(services, state, spec)
        if state.pending or spec.continuous is None or spec.continuous.paused:
            return state
        if capturing(services) == "idle" or lacks_scheduler(services):  # the log has stopped, which `status` reports
            return state
    return _poll(services, state, spec.continuous.interval if spec.continuous else timedelta(), work_dir)


def _poll(services: Services, state: CompareState, interval: timedelta, work_dir: Path) -> CompareState:
    run = state.run
    manifest, _ = load_manifest(services.reader, run.cluster_id, run.backup_id)
    capture, now = services.captures.get(run.cluster_id), services.clock()
    since = state.pending.since if state.pending else now
    is_reached = has_reached(capture, manifest)
    wait_s = 0 if is_reached else wait_for_capture(capture, interval, since, now)
    if wait_s and capturing(services) == "local":
        wait_s, is_reached = 0, has_reached(capture_now(services, run.cluster_id), manifest)
    pending = Pending(stage=_STAGE, wait_s=max(wait_s, 1), since=since)
    if state.proof is None:
        # The proof can take minutes, and does not touch the cluster. A restore must not have to wait for it.
        none_on("lease_lost", lambda: expire_lease(services, run.cluster_id, run.run_id))
        proof = LogProof(
            cluster_id=run.cluster_id,
            backup_id=run.backup_id,
            taken_at=manifest.snapshot.started_at,
            revision=manifest.database.revision,
            result="unproved",
            reason=_UNFINISHED if services.folder else f"{_UNFINISHED}; {_SEE_THE_LOG}",
            lag_s=max(0, int((now - capture.until).total_seconds())) if capture else None,
        )
        return _record(services, state, proof, pending)
    if wait_s:
        return state.model_copy(update={"pending": pending})
    proof = _prove(services, state.proof, manifest, work_dir, is_reached=is_reached)
    return _record(services, state, proof, None)


def _record(services: Services, state: CompareState, proof: LogProof, pending: Pending | None) -> CompareState:
    """Store the proof without its survey in the state, and replace the previous warning about it."""
    services.writer.put(proof_key(proof.cluster_id, proof.backup_id), proof.model_dump_json(indent=2).encode())
    previous = describe_proof(state.proof) if state.proof else ""
    warnings = (*(each for each in state.warnings if each != previous), *filter(None, [describe_proof(proof)]))
    return state.model_copy(
        update={"proof": proof.model_copy(update={"survey": None}), "warnings": warnings, "pending": pending}
    )


def _prove(services: Services, proof: LogProof, manifest: Manifest, work_dir: Path, *, is_reached: bool) -> LogProof:
    reader, cluster_id = services.reader, proof.cluster_id
    log = read_stored_log(reader, cluster_id, trust_in(services, cluster_id))
    # An earlier attempt may have left its marker or result, which would make this backup start a range.
    others = [each for each in log.proofs if each.backup_id != proof.backup_id]
    unmarked = replace(log.listing, files=tuple(file for file in log.listing.files if not _is_marker_of(file, proof)))
    offered = find_recoverable(replace(log, listing=unmarked, proofs=others)).timeline
    timeline, base = find_base(offered, proof.backup_id) or ("", None)
    result: ProofResult
    cause: PermanentError | None = None
    if base:
        try:
            result, reason = _compare(services, manifest, base, timeline, work_dir)
        except PermanentError as error:
            cause, result = error, _RESULTS.get(error.code, "unproved")
            reason = f"{error.code}: {error.message}" if result == "unproved" else error.message
    elif timeline:
        result, reason = "first", "the backup starts a range"
    else:
        lack = "it does not cover" if is_reached else "no capture has reached"
        result, reason = "unproved", f"{lack} revision {proof.revision}"
    found: dict[str, object] = {"result": result, "reason": reason}
    if base:
        found |= {"base": base.backup_id, "base_taken_at": base.taken_at}
        revisions = (cluster_id, timeline, base.revision, proof.revision)
        if result == "proved":
            proved = open_log(services, cluster_id, timeline)
            found["key_changed"] = has_key_change(proved, *revisions[2:])
            mark_damage_at_base(services, cluster_id, proved, base.revision)
        elif result == "mismatch":
            start = _last_undisputed(offered, base, others) if isinstance(cause, ForeignBaseError) else base.revision
            marker = log_key(cluster_id, timeline, "mismatch", start, proof.revision, proof.taken_at)
            services.writer.put(marker, reason.encode(), content_type="text/plain")
        elif result == "damaged" or (cause and cause.code == "log_unsigned"):
            found["damaged_files"] = mark_damage_after(services, *revisions)
        if result != "proved":
            log = replace(log, listing=read_listing(reader, cluster_id))
    proof = LogProof.model_validate(dict(proof) | found)
    after = find_recoverable(replace(log, proofs=[proof, *others]))
    return proof.model_copy(update={"survey": survey_log(after.timeline, after.captured, services.clock())})


def _last_undisputed(offered: Timeline, base: LogBase, proofs: Sequence[LogProof]) -> int:
    """Return the revision before a base that contradicts the log itself, as that of an undone history does.

    The bases just before it that were never compared with the log may be from that history too.
    """
    compared = {each.backup_id for each in proofs if each.result != "unproved"}
    _, previous = find_base(offered, base.backup_id) or ("", None)
    while previous and previous.backup_id not in compared:
        base = previous
        _, previous = find_base(offered, base.backup_id) or ("", None)
    return min(previous.revision if previous else base.revision, base.revision - 1)


def _is_marker_of(file: LogFile, proof: LogProof) -> bool:
    """A key has the time only to the millisecond."""
    return file.kind == "mismatch" and abs(file.until - proof.taken_at) < timedelta(milliseconds=1)


def _compare(
    services: Services, manifest: Manifest, base: LogBase, timeline: str, work_dir: Path
) -> tuple[ProofResult, str]:
    revision = manifest.database.revision
    previous, _ = load_manifest(services.reader, manifest.cluster_id, base.backup_id)
    expected = _checksum_of(services, manifest, work_dir)
    log = open_log(services, manifest.cluster_id, timeline)
    with download_snapshot(services.reader, previous.snapshot, work_dir) as source:
        after = read_after(source, log)
        try:
            found = live_checksum(merged_records(source, log.newest_first(after, revision), revision))
        except RefusedError:
            # A damaged segment leaves those before it unsigned. Report the cause.
            deque(open_log(services, manifest.cluster_id, timeline, ["log_unsigned"]).events(after, revision), 0)
            raise
    if found.keys != expected.keys:
        return "mismatch", f"at revision {revision}, they have {found.keys:,} and {expected.keys:,} keys"
    if found != expected:
        return "mismatch", f"at revision {revision}, both have {found.keys:,} keys, but their checksums differ"
    return "proved", ""


def _checksum_of(services: Services, manifest: Manifest, work_dir: Path) -> LiveChecksum:
    """Return the checksum from the backup's report. That has none if a compaction removed the last record."""
    database = load_report(services.reader, manifest.cluster_id, manifest.backup_id).database
    if database.living_crc is not None:
        return LiveChecksum(database.live_keys, database.living_crc)
    with download_snapshot(services.reader, manifest.snapshot, work_dir) as source:
        return live_checksum(merged_records(source, (), manifest.database.revision))
