"""Find out what a cluster's continuous log can recover. This reads no file of the log, so any auditor may do it.

The signed file `timelines.json` lists the parts of the log that should exist. Retention has no permission to sign, so
it cannot update that list. Before it removes expired files, it records their range in `trimmed.json`, so that they are
not mistaken for lost ones.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from pydantic import ValidationError

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.base import ObjectReader, read_or_none
from holdfast.catalogue.assessment_facts import describe_omitted
from holdfast.catalogue.catalog import UNUSABLE_MANIFEST, load_manifest, scan_uploads
from holdfast.catalogue.data_loss import find_data_loss
from holdfast.catalogue.rules.assessment import BackupAssessment, assess_backups
from holdfast.common.log_keys import parse_timeline_id
from holdfast.common.naming import SIGNATURE, backup_key
from holdfast.continuous.log import read_listing, read_state
from holdfast.continuous.records import load_records, load_trim
from holdfast.continuous.rules.heads import heads_of
from holdfast.continuous.rules.listing import LogListing
from holdfast.continuous.rules.proof import proof_key
from holdfast.continuous.rules.ranges import build_timeline, without_damage, without_misdated
from holdfast.continuous.rules.recoverable import (
    StoredLog,
    assessments_at_first_backup,
    find_recoverable,
    restored_timelines,
)
from holdfast.continuous.rules.timeline_text import damage_finding, record_findings, state_findings, timeline_report
from holdfast.continuous.rules.unsigned_end import UnsignedEnd, find_unsigned_end
from holdfast.errors import DamagedError, PermanentError, none_on
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import CaptureState, LogBase, LogFile, Timeline
from holdfast.models.log_status import LogProof
from holdfast.models.plan import warn
from holdfast.models.timeline import TimelineReport
from holdfast.runs.data_folder import capturing
from holdfast.runs.services import Services


@dataclass(frozen=True)
class Trust:
    """What vouches for a log: the installation's keys and the chain's heads. `allow` has the overrides."""

    signing: Signing = field(default_factory=Signing)
    state: CaptureState | None = None
    allow: Collection[str] = ()


UNCHECKED = Trust(allow=("log_unsigned",))


def trust_in(services: Services, cluster_id: str, allow: Collection[str] = ()) -> Trust:
    """Read the heads. Do this before listing the log, so that a file that is not listed is really missing."""
    return Trust(services.signing, services.captures.get(cluster_id), allow)


def read_stored_log(
    reader: ObjectReader, cluster_id: str, trust: Trust, listing: LogListing | None = None
) -> StoredLog:
    """Return the input of `find_recoverable`. Lists the log and the backups; reads manifests and proofs."""
    listing, record_error = listing or read_listing(reader, cluster_id), None
    try:
        stored = load_records(reader, trust.signing, cluster_id)
    except DamagedError as error:
        stored, record_error = None, error
    records, trim = stored.timelines if stored else (), load_trim(reader, cluster_id)
    # The functions that only report have no keys. They go by what the roll-up signs.
    has_signatures = bool(stored.signature) if stored else listing.has_signatures
    # Backups from before the oldest file that is left may still show what is missing.
    recorded = {each.timeline for each in records}
    heads = (
        each for each in heads_of(trust.state).values() if each.after is not None and each.timeline not in recorded
    )
    since = min((parse_timeline_id(each.timeline)[0] for each in heads), default=None)
    files = (*listing.files, *listing.damaged)
    entries, uploads = scan_uploads(reader, cluster_id) if files or since else ([], dict[str, datetime]())
    unsigned = {each.backup_id for each in entries if backup_key(cluster_id, each.backup_id, SIGNATURE) not in uploads}
    ranked = assess_backups(entries)
    dated = _dated(ranked, uploads)
    bases, unusable = _bases(reader, dated, files, since)
    damaged = (each.entry for each in ranked if each.has("damaged") and not each.entry.imported_at)
    log = StoredLog(
        cluster_id=cluster_id,
        listing=listing,
        bases=bases,
        unsigned_bases=unsigned,
        damaged_backups=[entry.taken_at for entry in (*damaged, *unusable)],
        proofs=[proof for base in bases if (proof := load_proof(reader, cluster_id, base.backup_id))],
        records=records,
        record_error=record_error,
        trim=trim,
        state=trust.state,
        records_are_signed=bool(stored and stored.signature),
        needs_signature=(trust.signing.is_required or has_signatures) and "log_unsigned" not in trust.allow,
    )
    return replace(log, after_data_loss=_after_data_loss(reader, log, ranked, {each.backup_id for each in dated}))


def _dated(ranked: Sequence[BackupAssessment], uploads: Mapping[str, datetime]) -> list[BackupEntry]:
    """Return the usable backups whose date is right. An imported file may be from any history, and of any date."""
    own = (each.entry for each in ranked if each.is_usable and not (each.has("foreign") or each.is_contradicted))
    return without_misdated([entry for entry in own if not entry.imported_at], uploads)


def _after_data_loss(
    reader: ObjectReader, log: StoredLog, ranked: Sequence[BackupAssessment], dated: Collection[str]
) -> set[str]:
    """Return the timelines that began with a loss of data. A backup that the catalogue omits counts too.

    `dated` has the ids of the backups whose date is right. Another one does not show how a timeline began.
    """
    limits = restored_timelines(log)
    omitted = {each.backup_id for each in ranked if each.is_usable and not each.entry.raw_size}
    if limits and omitted:
        ranked = assess_backups(describe_omitted(reader, [each.entry for each in ranked], omitted)[0])
    return {each for each, until in limits.items() if _began_with_data_loss(reader, each, ranked, until, dated)}


def _began_with_data_loss(
    reader: ObjectReader, timeline: str, ranked: Sequence[BackupAssessment], until: datetime, dated: Collection[str]
) -> bool:
    """To a capture, a wiped etcd looks like a restored one. Diagnosing the next backup tells them apart."""
    since = parse_timeline_id(timeline)[0]
    plausible = [each for each in ranked if each.backup_id in dated or each.entry.taken_at < since]
    then = assessments_at_first_backup(plausible, since)
    if not then or then[0].entry.taken_at > until:
        return False
    return then[0].has("data_loss") and find_data_loss(reader, then) is not None


def read_timeline(reader: ObjectReader, cluster_id: str, trust: Trust | None = None) -> Timeline:
    """Return the ranges and gaps. Without `trust`, they include the points that need `--allow log_unsigned`."""
    return find_recoverable(read_stored_log(reader, cluster_id, trust or UNCHECKED)).timeline


def offered_timeline(services: Services, cluster_id: str) -> Timeline:
    """Return the ranges that can be recovered without an override, and the gaps between them."""
    return read_timeline(services.reader, cluster_id, trust_in(services, cluster_id))


def unsigned_end(services: Services, spec: ClusterSpec) -> UnsignedEnd | None:
    """Return the end of the log that needs `--allow log_unsigned`, if there is one."""
    if spec.continuous is None:
        return None
    return find_unsigned_end(read_stored_log(services.reader, spec.id, trust_in(services, spec.id)))


def report_timeline(services: Services, cluster_id: str) -> TimelineReport:
    """Return the timeline with its lag and problems. Raises PermanentError `cluster_unknown` if there is no log."""
    state, state_error = read_state(services, cluster_id)
    log = read_stored_log(services.reader, cluster_id, Trust(services.signing, state))
    spec = none_on("cluster_unknown", lambda: services.clusters.get(cluster_id))
    if spec is None and not log.listing.stored_at:
        spec = services.clusters.get(cluster_id)
    continuous = spec.continuous if spec else None
    found = find_recoverable(log, paused=continuous is not None and continuous.paused)
    now, is_idle = services.clock(), capturing(services) == "idle"
    report = timeline_report(found.timeline, found.captured, log.listing.unknown, continuous, now, is_idle=is_idle)
    resumed = {each.bases[0].backup_id for each in found.timeline.ranges[1:]}
    damaged = (each for each in reversed(log.proofs) if each.result == "damaged" and each.backup_id in resumed)
    end = None if state_error else find_unsigned_end(log)
    findings = (
        *state_findings(state_error),
        *([warn("log_unsigned", end.text, end.hint())] if end else ()),
        *report.findings,
        *map(damage_finding, damaged),
        *record_findings(log.record_error),
    )
    return report.model_copy(update={"findings": findings})


def intact_timeline(reader: ObjectReader, cluster_id: str, files: Sequence[LogFile]) -> tuple[Timeline, list[LogProof]]:
    """Return what these files recover without the parts in which a proof found damage, and those proofs."""
    timeline = build_timeline(cluster_id, files, log_bases(reader, cluster_id, files))
    proofs = (load_proof(reader, cluster_id, base.backup_id) for each in timeline.ranges for base in each.bases[1:])
    damaged = [proof for proof in proofs if proof and proof.result == "damaged"]
    return without_damage(timeline, files, {proof.backup_id for proof in damaged}), damaged


def load_proof(reader: ObjectReader, cluster_id: str, backup: str) -> LogProof | None:
    """Return a backup's proof of the log. An invalid record counts as a missing one."""
    try:
        return LogProof.model_validate_json(read_or_none(reader, proof_key(cluster_id, backup)) or b"")
    except ValidationError:
        return None


def log_bases(reader: ObjectReader, cluster_id: str, files: Sequence[LogFile]) -> list[LogBase]:
    """Return the verified backups that may be bases for these files, newest first.

    The backups' own objects decide, because the catalogue may not know yet that a snapshot is gone.
    """
    if not files:
        return []
    entries, uploads = scan_uploads(reader, cluster_id)
    return _bases(reader, _dated(assess_backups(entries), uploads), files, None)[0]


def _bases(
    reader: ObjectReader, entries: Sequence[BackupEntry], files: Sequence[LogFile], since: datetime | None
) -> tuple[list[LogBase], list[BackupEntry]]:
    """Return the possible bases, back to the oldest file or to `since`, and the backups that turn out to be damaged."""
    bases: list[LogBase] = []
    damaged: list[BackupEntry] = []
    first = min((file.after for file in files), default=1 << 63)
    oldest = min(filter(None, (since, *(file.until for file in files))), default=None)
    for entry in entries:
        try:
            manifest, _ = load_manifest(reader, entry.cluster_id, entry.backup_id)
        except PermanentError as error:
            if error.code not in UNUSABLE_MANIFEST:
                raise
            damaged.append(entry)
            continue
        if manifest.imported:  # only the catalogue shows that in a listing, and it may be lost
            continue
        if manifest.emergency:  # it has no secrets bundles, so the points after it would have none either
            continue
        snapshot, revision = manifest.snapshot, manifest.database.revision
        if oldest and revision < first and entry.taken_at < oldest:
            break
        if snapshot.size != entry.size:
            damaged.append(entry)
        # A listing through the API is not the database of any revision, and SQLite's revisions are not etcd's.
        elif manifest.source.transport != "api" and not snapshot.sqlite:
            # An adopted snapshot is older than its upload, and a restore may lie in between.
            taken_at = entry.taken_at if manifest.source.own_snapshot else snapshot.started_at
            times = {"taken_at": taken_at, "finished_at": snapshot.finished_at}
            bases.append(LogBase(backup_id=entry.backup_id, revision=revision, **times))
    return bases, damaged
