"""Planning and applying a cluster's retention, for the Retain state and for `holdfast retention`.

Retention holds the cluster's lease while it removes backups, so an unsealed backup cannot belong to a run in progress.
Other clients may still change the bucket, so each backup is checked again just before it is removed.

If the newest backup's snapshot was deleted from the bucket, that backup counts as damaged, so an older one stays
instead. If a bucket cannot be listed, nothing is removed.

The oldest backup goes first, with all versions of its objects, after a last check for holds and locks. Without Object
Lock, a hold does not save a backup that is already being removed.

Retention removes only the objects that Holdfast writes below `<cluster>/`. It neither reads nor changes bucket
lifecycle rules. A backup run removes at most 50 backups and starts no removal after three minutes; `retention apply`
has no such limits.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cache, partial
from itertools import islice

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.assessment_facts import find_future_dated, is_dated_after_upload
from holdfast.catalogue.bundles import backups_with_secrets, has_bundle, with_own_secrets
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.damage import damage_if_readable
from holdfast.catalogue.drill_history import drill_results
from holdfast.catalogue.evidence import carry_over_markers
from holdfast.catalogue.in_use import backups_being_copied, backups_in_use, dropped_by_restores
from holdfast.catalogue.listing import with_failed_drills
from holdfast.catalogue.merged_retention import with_merged_backups
from holdfast.catalogue.removal import (
    begun_removals,
    locks_of,
    remove_if_still_eligible,
    remove_orphan,
    remove_superseded,
)
from holdfast.catalogue.retention_facts import (
    MAX_SPOT_CHECKS,
    RetentionFacts,
    collect_facts,
    current_entries,
    removable_orphans,
    with_checked_fallbacks,
    with_import_times,
)
from holdfast.catalogue.rules.assessment import is_restorable, is_verified
from holdfast.catalogue.rules.drill_results import DrillResults, backup_to_keep, failure_finding
from holdfast.catalogue.rules.retention import decide, floor
from holdfast.catalogue.rules.rewinds import find_rewinds, rewind_findings
from holdfast.catalogue.rules.suspicion import baseline_start, entries_dated, suspicions
from holdfast.catalogue.uploads import remove_merged_snapshots, remove_uploads
from holdfast.common.naming import backup_prefix, retention_owner
from holdfast.common.text.figures import plural
from holdfast.common.timeouts import LEASE_DURATION
from holdfast.continuous.retention import plan_log_retention, record_trim, remove_log_files
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.backup import BackupEntry
from holdfast.models.base import is_merged
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import LogFile
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.retain import Applied, RetentionRequest, Spared
from holdfast.models.retention import RetentionPlan, Verdict
from holdfast.models.run import BackupRun
from holdfast.models.timeline_record import LogTrim
from holdfast.runs.choices import log_choice
from holdfast.runs.progress import enter_phase
from holdfast.runs.services import Services

# The maximum number of backups that one run removes. The Lambda function times out after five minutes, and removing a
# three-node backup takes about 60 calls.
MAX_REMOVALS = 50
# The time limit for removals, in case the store is slow. The next run removes the rest.
TIME_LIMIT = timedelta(minutes=3)
# The time limit for API requests. API Gateway times out after 29 seconds, and the last removal must still finish.
API_TIME_LIMIT = timedelta(seconds=12)
# How many candidates to try per allowed removal, so that locked backups do not block the others.
CANDIDATES_PER_REMOVAL = 4
_MAX_DAMAGE_REPORTS = 500


@dataclass(frozen=True)
class RetentionDecision:
    """A retention plan and what is needed to execute it.

    `floor` lists the newest verified backups, which are always kept and which the plan relies on. `superseded` lists
    catalogue keys that can be removed. `forced` is true if the current run's backup was forced.
    """

    plan: RetentionPlan
    floor: tuple[BackupEntry, ...]
    superseded: tuple[str, ...]
    forced: bool = False
    expired_log: tuple[LogFile, ...] = ()
    log_trim: LogTrim | None = None
    has_uploads: bool = False
    has_merged_snapshots: bool = False


def plan_retention(services: Services, cluster_id: str, *, current: str = "") -> RetentionDecision:
    """Plan retention without taking a lease or changing anything.

    `current` is the id of the backup that the calling run took, if any. If a bucket cannot be listed, this raises
    instead of treating the bucket as empty.
    """
    cluster = services.clusters.get(cluster_id)
    spec = cluster.retention
    facts = collect_facts(services.reader, cluster_id, spec, current)
    now = services.clock()
    omitted = _omitted(services, cluster_id, facts)
    findings = _suspicions(facts.entries, current, now) + _catalog_findings(cluster_id, facts, omitted, now)
    drills = drill_results(services.reader, cluster_id, now, backups=facts.entries)
    if drills.newest_failure:
        findings += (failure_finding(drills.newest_failure),)
    with_secrets = backups_with_secrets(services.secrets_reader, cluster_id)
    listed = with_failed_drills(services.reader, _with_lost_bundles(services, cluster, facts.entries, with_secrets))
    future_dated = _future_dated(services.reader, listed, current, now)
    entries = with_checked_fallbacks(services.reader, spec, listed, future_dated)
    newly_damaged = facts.newly_damaged | {
        new.backup_id for old, new in zip(listed, entries, strict=True) if new != old
    }
    is_paused = any(each.level == "refuse" for each in findings)  # which protects only verified backups
    entries = with_import_times(services.reader, entries, facts.uncatalogued_sealed.union(() if is_paused else omitted))
    findings += rewind_findings(find_rewinds(entries, future_dated))
    last_restored = _last_restored(services.reader, drills, entries)
    dropped = dropped_by_restores(services.reader, cluster, entries, future_dated) if facts.has_restores else {}
    log = plan_log_retention(services.reader, cluster, entries, future_dated, now, dropped) if facts.has_log else None
    expired_log = log.expired if log and not is_paused else ()
    decide_verdicts = partial(
        decide,
        spec=spec,
        now=now,
        current=current,
        findings=findings,
        last_drilled=last_restored,
        future_dated=future_dated,
        log_bases=log.bases if log else None,
        unknown=omitted,
    )
    known = facts.folders | {each.backup_id for each in facts.entries}
    secrets_only = with_own_secrets(services.secrets_reader, cluster_id, with_secrets - known)
    orphans = removable_orphans(secrets_only, facts)
    plan = RetentionPlan(
        cluster_id=cluster_id,
        verdicts=decide_verdicts(entries),
        orphans=orphans,
        log_files=len(expired_log),
        findings=(*findings, *_orphan_findings(cluster_id, len(secrets_only) - len(orphans))),
    )
    locks = locks_of(services, cluster_id, plan.removals)
    # Until the freshness check reports its damage, a backup that the rule would have kept counts as found damaged now.
    damage_times = dict.fromkeys(_kept_if_intact(newly_damaged, entries, decide_verdicts), now)
    damage_times |= _damage_times(services.reader, cluster_id, plan.removals, now)
    in_use = backups_in_use(services, cluster_id, now) if plan.removals else {}
    if plan.removals and facts.has_reveals:
        in_use |= backups_being_copied(services.reader, cluster_id, now)
    in_use |= {
        each.backup_id: dropped[each.backup_id]
        for each in entries
        if each.backup_id in dropped and is_restorable(each.state)
    }
    if locks or damage_times or in_use:
        verdicts = decide_verdicts(entries, locks=locks, damage_times=damage_times, in_use=in_use)
        # Only the first decision's removals were checked for locks and damage reports, so this one must add none.
        kept_at_first = {each.backup_id: each for each in plan.verdicts if each.keep}
        verdicts = tuple(each if each.keep else kept_at_first.get(each.backup_id, each) for each in verdicts)
        plan = plan.model_copy(update={"verdicts": verdicts})
    if facts.merged:
        verdicts = with_merged_backups(services, cluster_id, plan.verdicts, facts.merged, now)
        plan = plan.model_copy(update={"verdicts": verdicts})
    forced = any(each.backup_id == current and each.possibly_dirty for each in facts.entries)
    trim = log.trim if log else None
    kept = floor(facts.entries, spec)
    return RetentionDecision(
        plan, kept, facts.superseded, forced, expired_log, trim, facts.has_uploads, facts.has_merged_snapshots
    )


def _last_restored(reader: ObjectReader, drills: DrillResults, entries: Sequence[BackupEntry]) -> str:
    """Return `backup_to_keep`, ignoring future-dated backups. The clock is no help: it may be the one that is wrong."""
    if drills.restored is None:
        return ""
    late = [entry for entry in entries if not backup_to_keep(drills, [entry])]
    plausible = (entry for entry in late[:MAX_SPOT_CHECKS] if not is_dated_after_upload(reader, entry))
    return backup_to_keep(drills, [*islice(plausible, 1)])


def _future_dated(reader: ObjectReader, entries: Sequence[BackupEntry], current: str, now: datetime) -> set[str]:
    """Return the ids of the backups that are dated later than their own upload, and than the present.

    The local clock may be ahead too, so the present is no later than the upload of the current run's backup.
    """
    prefixes = [backup_prefix(entry.cluster_id, current) for entry in entries if entry.backup_id == current]
    present = min([now, *(info.modified for prefix in prefixes for info in reader.list(prefix))])
    return find_future_dated(reader, entries, present)


def _with_lost_bundles(
    services: Services, cluster: ClusterSpec, entries: Sequence[BackupEntry], with_secrets: Collection[str]
) -> Sequence[BackupEntry]:
    """Mark the backups that should have secrets, but have none.

    The catalogue knows nothing of bundles that were deleted later, or that failed under an earlier release. A folder
    may still hold only certificates, so the bundles of the backups that are always kept are listed.
    """
    if not (with_secrets and cluster.transport.can_restore):
        return entries
    lost = {each.backup_id for each in entries if not each.bundle_gaps and each.backup_id not in with_secrets}
    is_stored = cache(partial(has_bundle, services.secrets_reader, cluster.id))
    for _ in range(MAX_SPOT_CHECKS):
        whole = [each for each in entries if not each.bundle_gaps and each.backup_id not in lost]
        stripped = {each.backup_id for each in floor(whole, cluster.retention) if not is_stored(each.backup_id)}
        if not stripped:
            break
        lost |= stripped
    return [each.model_copy(update={"bundle_gaps": "all"}) if each.backup_id in lost else each for each in entries]


def _kept_if_intact(
    damaged: Collection[str],
    entries: Sequence[BackupEntry],
    decide_verdicts: Callable[[Sequence[BackupEntry]], Sequence[Verdict]],
) -> list[str]:
    """Return those of the `damaged` backups that retention would keep if they were verified."""
    if not damaged:
        return []
    intact = [each.model_copy(update={"state": "verified"}) if each.backup_id in damaged else each for each in entries]
    return [each.backup_id for each in decide_verdicts(intact) if each.keep and each.backup_id in damaged]


def _damage_times(
    reader: ObjectReader, cluster_id: str, removals: Sequence[Verdict], now: datetime
) -> dict[str, datetime]:
    """Return when each damaged backup that is due for removal was found damaged. Unread reports count as new."""
    damaged = [verdict.backup_id for verdict in removals if verdict.state == "damaged"]
    reports = (damage_if_readable(reader, cluster_id, backup) for backup in damaged[:_MAX_DAMAGE_REPORTS])
    return dict.fromkeys(damaged[_MAX_DAMAGE_REPORTS:], now) | {
        each.backup_id: each.found_at for each in reports if each
    }


def _suspicions(entries: Sequence[BackupEntry], current: str, now: datetime) -> tuple[Finding, ...]:
    """Check the newest backup for suspicious content, and also the newest backup that is not dated in the future.

    A backup taken with a clock that is a year ahead stays the newest for a year. Without the second check,
    suspicious backups would go unnoticed during that time.
    """
    not_in_future = entries_dated(entries, lambda each: each.backup_id <= current if current else each.taken_at <= now)
    return tuple(dict.fromkeys((*suspicions(entries), *suspicions(not_in_future))))


def _omitted(services: Services, cluster_id: str, facts: RetentionFacts) -> frozenset[str]:
    """Return the verified backups that the catalogue should list, but omits.

    An interrupted removal also leaves a backup without an entry, but the audit trail has a record of it.
    """
    return facts.uncatalogued and facts.uncatalogued - begun_removals(services, cluster_id)


def _catalog_findings(
    cluster_id: str, facts: RetentionFacts, uncatalogued: Collection[str], now: datetime
) -> tuple[Finding, ...]:
    """Pause retention if the catalogue omits backups of the baseline: without statistics, data loss is invisible."""
    dated = [each for each in facts.entries if each.backup_id not in facts.uncatalogued and each.taken_at <= now]
    start = baseline_start(dated)
    omitted = {backup for backup in uncatalogued if backup > start}
    if not omitted:
        return ()
    text = f"the catalogue omits {plural(len(omitted), 'verified backup')}, so data loss cannot be ruled out"
    return (refuse("catalog_incomplete", text, f"Rebuild the catalogue: holdfast backup index {cluster_id}"),)


def _orphan_findings(cluster_id: str, count: int) -> tuple[Finding, ...]:
    if not count:
        return ()
    text = (
        f"{cluster_id} has {plural(count, 'backup')} with secrets but no snapshot; the secrets are kept because no "
        "older backup exists (the snapshots bucket may have been emptied or replaced)"
    )
    hint = (
        "Look for the snapshots in another bucket or behind delete markers. If they are gone, delete the secrets "
        "manually."
    )
    return (warn("secrets_alone", text, hint),)


def require_digest(cluster_id: str, plan: RetentionPlan, digest: str) -> None:
    """Raise RefusedError `retention_plan_changed` unless `plan` is the one that was reviewed."""
    if plan.digest != digest:
        raise RefusedError(
            "retention_plan_changed",
            f"the retention plan of {cluster_id} has changed: its digest is now {plan.digest}",
            hint=f"Review the new plan (nothing was removed): holdfast retention plan {cluster_id}",
        )


def apply_retention(
    services: Services,
    cluster_id: str,
    *,
    digest: str,
    owner: str,
    progress: Callable[[int, int], None] = lambda _done, _total: None,
    max_removals: int | None = None,
    until: datetime | None = None,
    by: str = "",
) -> Applied:
    """Apply the plan with this digest, holding the cluster's lease as `owner`.

    See `execute_retention` for `max_removals` and `until`. Raises RefusedError `retention_plan_changed` or
    `lease_held`.
    """
    now = services.clock()
    services.leases.acquire(cluster_id, owner, now=now, expires_at=now + LEASE_DURATION)
    try:
        decision = plan_retention(services, cluster_id)
        require_digest(cluster_id, decision.plan, digest)
        return execute_retention(
            services, decision, owner=owner, progress=progress, max_removals=max_removals, until=until, by=by
        )
    finally:
        services.leases.release(cluster_id, owner)


def apply_on_request(services: Services, request: RetentionRequest) -> Applied:
    """Apply retention for an API caller. Backups not removed within `API_TIME_LIMIT` are left for the next request."""
    owner, until = retention_owner(request.cluster, request.seed), services.clock() + API_TIME_LIMIT
    return apply_retention(
        services,
        request.cluster,
        digest=request.digest,
        owner=owner,
        max_removals=MAX_REMOVALS,
        until=until,
        by=request.by,
    )


def retain(services: Services, run: BackupRun) -> tuple[Verdict, ...]:
    """Run the Retain state: remove up to `MAX_REMOVALS` expired backups, oldest first.

    Nothing is removed after a forced backup. (Only executions started by Holdfast's first release reach this state
    with a forced backup.)
    """
    enter_phase(services, run, "Retain")
    if is_merged(run.backup_id):  # nothing is removed in the middle of a recovery
        return ()
    if run.imported:  # nor by a run whose backup displaces none
        remove_uploads(services, run)
        return ()
    until = services.clock() + TIME_LIMIT
    if services.folder:  # it may have no scheduler. On AWS, the freshness check does this, and retention may not
        carry_over_markers(services, list_backups(services.reader, run.cluster_id, merged=True))
    decision = plan_retention(services, run.cluster_id, current=run.backup_id)
    verdicts = decision.plan.verdicts
    removals = (f"{verdict.backup_id}: to be removed: {verdict.reason}" for verdict in verdicts if not verdict.keep)
    log_choice(f"{run.cluster_id}: retention", removals)
    if decision.forced:
        return verdicts
    if not any(each.backup_id == run.backup_id and is_verified(each.state) for each in verdicts):
        raise PermanentError(
            "backup_not_verified",
            f"backup {run.backup_id} is not listed as verified, so retention removed nothing",
            hint=f"Check its state: holdfast backup list {run.cluster_id}",
        )
    execute_retention(
        services, decision, owner=run.run_id, max_removals=MAX_REMOVALS, until=until, by="retention policy"
    )
    if decision.has_uploads:  # an import whose run never started leaves the cluster's Secrets and keys there
        remove_uploads(services, run)
    if decision.has_merged_snapshots:
        remove_merged_snapshots(services, run)
    return verdicts


def execute_retention(
    services: Services,
    decision: RetentionDecision,
    *,
    owner: str,
    progress: Callable[[int, int], None] = lambda _done, _total: None,
    max_removals: int | None = None,
    until: datetime | None = None,
    by: str = "",
) -> Applied:
    """Remove the plan's backups, oldest first, until `max_removals` are gone or `until` is reached. Safe to repeat."""
    plan = decision.plan
    record_trim(services, plan.cluster_id, decision.log_trim)
    removed: list[Verdict] = []
    spared: list[Spared] = []
    candidates = (
        plan.removals if max_removals is None else _candidates(plan.removals, max_removals * CANDIDATES_PER_REMOVAL)
    )
    for done, verdict in enumerate(candidates, start=1):
        if len(removed) == max_removals or (until and services.clock() >= until):
            break
        # If another run has taken over the lease, what looks like a leftover may be that run's backup in progress.
        services.leases.renew(plan.cluster_id, owner, expires_at=services.clock() + LEASE_DURATION)
        _check_floor(services, decision)
        reason = remove_if_still_eligible(services, plan.cluster_id, verdict, services.clock(), by=by)
        if reason:
            spared.append(Spared(backup_id=verdict.backup_id, reason=reason))
        else:
            removed.append(verdict)
        progress(done, len(candidates))
    remove_superseded(services, decision.superseded[:max_removals])
    orphan_reasons = {
        orphan: remove_orphan(services, plan.cluster_id, orphan) for orphan in plan.orphans[:max_removals]
    }
    spared += [Spared(backup_id=orphan, reason=reason) for orphan, reason in orphan_reasons.items() if reason]
    return Applied(
        cluster_id=plan.cluster_id,
        removed=tuple(verdict.backup_id for verdict in removed),
        spared=tuple(spared),
        orphans=tuple(orphan for orphan, reason in orphan_reasons.items() if not reason),
        freed=sum(verdict.size for verdict in removed),
        log_files=remove_log_files(services, decision.expired_log, until),
    )


def _candidates(removals: Sequence[Verdict], count: int) -> Sequence[Verdict]:
    """Select up to `count` removals, half from the oldest backups and half from the newest.

    If the lock period has been shortened, the oldest backups may still be locked while the newest no longer are.
    """
    return removals if len(removals) <= count else (*removals[: count // 2], *removals[-(count // 2) :])


def _check_floor(services: Services, decision: RetentionDecision) -> None:
    """Check that every backup the plan relies on is still verified. Call this before every removal."""
    for entry in current_entries(services.reader, decision.floor):
        if not is_verified(entry.state):
            raise RefusedError(
                "retention_plan_changed",
                f"the retention plan relies on backup {entry.backup_id}, which has since been removed or damaged",
                hint=f"Review the new plan (removal has stopped): holdfast retention plan {entry.cluster_id}",
            )
