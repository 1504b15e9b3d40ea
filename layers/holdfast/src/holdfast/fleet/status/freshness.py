"""Check which backup of each cluster was last verified and which was last restored in a drill.

The check reads the bucket and does not rely on what the runs reported.

A healthy cluster needs four LIST calls: one each for its catalogue, its backups' folders, the objects of its newest
verified backup, and its recent drills. Replication adds one call, as do held backups and each backup with missing
objects. The objects themselves are fetched only to explain a finding. The record of the last passed drill is read. A
continuous log adds the requests that continuous/status.py describes.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from functools import cache

from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.rules.member_doubts import members_differ_finding
from holdfast.catalogue.assessment import assessments_of, omitted_entries
from holdfast.catalogue.assessment_facts import describe_omitted, find_future_dated
from holdfast.catalogue.catalog import inspect_backup, list_backups, read_report
from holdfast.catalogue.damage import OBJECT_GONE, damage_if_readable
from holdfast.catalogue.drill_history import drill_results, with_causes
from holdfast.catalogue.evidence import carry_over_markers, read_member_doubts
from holdfast.catalogue.presence import continue_round, defect_of, held_defects, report_defects
from holdfast.catalogue.rules.assessment import (
    BackupAssessment,
    own_or_imported,
    verified_entries,
    with_open_member_doubts,
)
from holdfast.catalogue.rules.cluster_findings import NO_CLUSTER, warning_findings
from holdfast.catalogue.rules.data_loss import with_diagnosis_first
from holdfast.catalogue.rules.drill_results import drill_findings, restored_backup
from holdfast.catalogue.rules.falls import latest_findings
from holdfast.catalogue.rules.rewinds import find_rewinds, rewind_findings
from holdfast.catalogue.rules.suspicion import entries_dated, entries_until
from holdfast.catalogue.rules.wrong_dates import overtaken_backups
from holdfast.catalogue.suspicion import find_suspicions
from holdfast.common.naming import GZIPPED_SNAPSHOT, SNAPSHOT, backup_prefix
from holdfast.common.schedules.freshness import (
    CLOCK_SKEW,
    ObservedBackup,
    freshness,
    unknown_freshness,
)
from holdfast.common.schedules.groups import place_in_queue, with_effective_schedules
from holdfast.common.text.figures import minute, plural
from holdfast.errors import HoldfastError, PermanentError, none_on
from holdfast.fleet.recovery.losses import lost_clusters
from holdfast.fleet.status.bundles import with_lost_bundles
from holdfast.fleet.status.replicas import ReplicaReaderFactory, replica_findings
from holdfast.models.backup import BackupEntry, DamageReport
from holdfast.models.cluster import ClusterSpec
from holdfast.models.freshness import Freshness, FreshnessReport, FreshnessSummary, GoodBackup
from holdfast.models.log_status import LogStatus
from holdfast.models.plan import Finding, refuse, warn
from holdfast.runs.services import Services

THREADS = 16
# If this many backups in a row have lost their objects, the search assumes that the bucket was emptied, and stops.
MAX_BACKUPS_CHECKED = 20
# A round must end within this time for every backup to be checked weekly.
_MAX_ROUND_DURATION = timedelta(days=6)

# Returns the registered clusters.
type Fleet = Callable[[], Sequence[ClusterSpec]]
type LogCheck = Callable[[ClusterSpec, Sequence[BackupEntry]], tuple[LogStatus | None, list[Finding]]]


def check_freshness(
    services: Services,
    clusters: Sequence[str] | None = None,
    *,
    copies: bool = False,
    threads: int = THREADS,
    record: bool = False,
) -> FreshnessReport:
    """Check the named clusters (default: all). With `copies`, also check the other buckets: replicas and secrets.

    With `record`, also check older backups in rotation, and mark those that have lost objects as damaged.
    An error in one cluster becomes a finding of that cluster. Raises PermanentError `cluster_unknown`.
    """
    specs, unreadable = registered_specs(services, clusters)
    reader, now = services.reader, services.clock()
    copies_of = services.copies if copies else _no_copies
    check_log = log_check(services, specs)
    fleet = cache(lambda: services.clusters.readable()[0])

    def check_one(spec: ClusterSpec) -> Freshness:
        recorder = services if record else None
        result = cluster_freshness(
            reader, spec, now, copies_of, recorder, check_log=check_log, services=services, fleet=fleet
        )
        return with_lost_bundles(services, spec, result) if copies else result

    with ThreadPoolExecutor(max_workers=threads) as pool:
        results = [*pool.map(check_one, specs), *(unknown_freshness(name, error) for name, error in unreadable.items())]
    return FreshnessReport(checked_at=now, clusters=tuple(sorted(results, key=lambda each: each.cluster_id)))


def registered_specs(
    services: Services, clusters: Sequence[str] | None
) -> tuple[Sequence[ClusterSpec], dict[str, PermanentError]]:
    """Return the specs of the named clusters (default: all), and the errors of any unreadable or lost specs."""
    if clusters is None:
        specs, unreadable = services.clusters.readable()
        lost = lost_clusters(services, {*(spec.id for spec in specs), *unreadable})
        return with_effective_schedules(specs), unreadable | lost
    requested = [services.clusters.get(name) for name in clusters]
    if not any(spec.group and spec.schedule is None for spec in requested):
        return requested, {}
    scheduled = {spec.id: spec for spec in with_effective_schedules(services.clusters.readable()[0])}
    return [scheduled.get(spec.id, spec) for spec in requested], {}


def _no_copies(_cluster_id: str) -> None:
    return None


def log_check(services: Services, specs: Sequence[ClusterSpec]) -> LogCheck:
    """Return the check of these clusters' continuous logs."""
    if not any(spec.continuous for spec in specs):
        return _no_log
    # Imported here because it loads cryptography, which would slow down every `holdfast status`.
    from holdfast.continuous.status import LogChecker

    return LogChecker(services, specs).check


def _no_log(_spec: ClusterSpec, _backups: Sequence[BackupEntry]) -> tuple[None, list[Finding]]:
    return None, []


def cluster_freshness(
    reader: ObjectReader,
    spec: ClusterSpec,
    now: datetime,
    copies_of: ReplicaReaderFactory = _no_copies,
    recorder: Services | None = None,
    *,
    check_log: LogCheck = _no_log,
    services: Services | None = None,
    fleet: Fleet | None = None,
) -> Freshness:
    """Check one cluster. `services` is as for `diagnose_cluster`. `fleet` saves reading the registry for a group."""
    try:
        return _check_cluster(
            reader, spec, now, copies_of, recorder, check_log=check_log, services=services, fleet=fleet
        )
    except HoldfastError as error:
        return unknown_freshness(spec.id, error)
    except Exception as error:  # noqa: BLE001 - an error in one cluster must not hide the others
        hint = f"For a stack trace: holdfast freshness {spec.id} --debug"
        return unknown_freshness(
            spec.id, PermanentError("unclassified", f"{type(error).__name__}: {error}"[:500], hint=hint)
        )


def _check_cluster(
    reader: ObjectReader,
    spec: ClusterSpec,
    now: datetime,
    copies_of: ReplicaReaderFactory,
    recorder: Services | None,
    *,
    check_log: LogCheck,
    services: Services | None,
    fleet: Fleet | None,
) -> Freshness:
    entries, omitted, findings = _entries(reader, spec.id)
    overtaken = overtaken_backups(entries, now + CLOCK_SKEW)
    complete, defects = _complete_backups(reader, own_or_imported(verified_entries(entries)), overtaken, now)
    defects |= held_defects(reader, entries, now)
    if recorder:
        findings += _check_older(recorder, spec.id, entries, defects)
    present = [entry for entry in entries if entry.backup_id not in defects]
    findings += _damage_findings(reader, spec, entries, defects, complete, omitted=omitted)
    findings += replica_findings(copies_of, present, now, services)
    findings += _bundle_findings(present, complete)
    if with_open_member_doubts(entries):
        findings.append(members_differ_finding(spec.id, read_member_doubts(reader, entries)))
    findings += _warning_findings(reader, [entry for entry in present if entry.backup_id not in overtaken])
    log, log_findings = check_log(spec, present)
    findings += log_findings
    drills = drill_results(reader, spec.id, now, with_points=spec.continuous is not None, backups=entries)
    findings += drill_findings(
        spec, with_causes(reader, spec, drills, now), now, on_aws=not (services and services.folder)
    )
    # A backup that has lost objects still shows what the cluster held, so it takes part in the comparisons.
    judged = [each.model_copy(update={"state": "damaged"}) if each.backup_id in defects else each for each in entries]
    findings += rewind_findings(find_rewinds(judged, find_future_dated(reader, judged, now)))
    suspicions = _suspicions(reader, judged, complete, now)
    if suspicions:  # they say more about the same loss
        findings = [each for each in findings if each.code != NO_CLUSTER]
    result = freshness(spec, complete, findings, suspicions, now)
    if result.late and services:
        from holdfast.fleet.status.past_schedules import past_schedules  # `holdfast status` must start quickly

        is_import = any(each.backup_id == result.backup_id and each.imported_at for each in judged)
        read_fleet = fleet or (lambda: services.clusters.readable()[0])
        others = read_fleet() if spec.group else ()
        was_registered = result.at is not None and not is_import
        past = past_schedules(services, spec, result.at, was_registered=was_registered, specs=others)
        place = place_in_queue(others, spec) if spec.schedule and spec.schedule.group else 0
        result = freshness(spec, complete, findings, suspicions, now, past, queued_behind=place)
    if services and services.folder:
        from holdfast.fleet.status.signatures import with_refused_signature  # it loads cryptography

        result = with_refused_signature(services, spec, result)
    if result.suspicious:
        from holdfast.restore.diagnosis.diagnosis import (
            diagnose_cluster,  # `holdfast status` must start quickly
        )

        ranked = assessments_of(reader, judged, now)
        loss = diagnose_cluster(reader, spec, ranked, services=services)
        last_good = _last_good(reader, ranked, now)
        needed = [each for each in present if last_good and each.backup_id == last_good.backup_id]
        found = tuple(dict.fromkeys((*result.findings, *replica_findings(copies_of, needed, now, services))))
        found += latest_findings(ranked, now)
        result = with_diagnosis_first(result.model_copy(update={"findings": found, "last_good": last_good}), loss)
    return result.model_copy(
        update={
            "last_drill": drills.latest,
            "last_restored": restored_backup(drills, present, now),
            "log": log,
        }
    )


def _check_older(
    services: Services, cluster_id: str, entries: Sequence[BackupEntry], defects: Mapping[str, str]
) -> list[Finding]:
    """Record `defects`, and continue the round over all backups. Return a finding if that fails or takes too long."""
    try:
        report_defects(services, cluster_id, defects)
        carry_over_markers(services, entries)
        progress = continue_round(services, cluster_id, entries)
    except HoldfastError as error:
        text = f"older backups could not be checked: {error.code}: {error.message}"
    else:
        if progress.finished or services.clock() - progress.started_at < _MAX_ROUND_DURATION:
            return []
        text = f"the check of older backups that started at {minute(progress.started_at)} has not finished"
    return [warn("backups_unchecked", text, f"Check them now: holdfast backup list {cluster_id} --objects")]


def _last_good(reader: ObjectReader, ranked: Sequence[BackupAssessment], now: datetime) -> GoodBackup | None:
    """Return the backup that `latest` stands for, unless that is only a last resort."""
    candidates = [each.entry for each in ranked if each.can_be_latest]
    if not (complete := _complete_backups(reader, candidates)[0]):
        return None
    return GoodBackup(backup_id=complete[0].backup_id, age_s=max(0, int((now - complete[0].at).total_seconds())))


def _suspicions(
    reader: ObjectReader, entries: Sequence[BackupEntry], complete: Sequence[ObservedBackup], now: datetime
) -> tuple[Finding, ...]:
    """Check the newest backup's content.

    A wrong clock may have dated it too late, so also check the newest backup that is not dated in the future, and the
    one that was uploaded last.
    """
    views = [entries, entries_dated(entries, lambda entry: entry.taken_at <= now + CLOCK_SKEW)]
    if last := max(complete, key=lambda each: each.at, default=None):
        views.append(entries_dated(entries, lambda entry: entry.backup_id <= last.backup_id))
        views.append(entries_until(entries, last.backup_id))
    distinct = {frozenset(entry.backup_id for entry in view): view for view in views}.values()
    return tuple(dict.fromkeys(finding for view in distinct for finding in find_suspicions(reader, view)))


def _entries(reader: ObjectReader, cluster_id: str) -> tuple[list[BackupEntry], set[str], list[Finding]]:
    """List the catalogue's backups, and the verified or damaged ones that it omits. Also return the ids of those.

    Without them, a loss of data or of a snapshot would not show.
    """
    listed = list_backups(reader, cluster_id)
    # A verification that was killed may have stored its report, but not its entry.
    sealed = [entry for entry in listed if entry.state == "sealed"][:MAX_BACKUPS_CHECKED]
    outdated = {entry.backup_id for entry in verified_entries([inspect_backup(reader, each) for each in sealed])}
    listed = [entry for entry in listed if entry.backup_id not in outdated]
    stored = omitted_entries(reader, cluster_id, {entry.backup_id for entry in listed})
    verified, damaged = verified_entries(stored), [entry for entry in stored if entry.state == "damaged"]
    omitted = {entry.backup_id for entry in (*verified, *damaged)}
    if not omitted:
        return listed, omitted, []
    entries, _ = describe_omitted(reader, [*listed, *verified, *damaged], omitted)
    counts = {"verified backup": len(verified), "damaged backup": len(damaged)}
    text = f"the catalogue omits {' and '.join(plural(count, name) for name, count in counts.items() if count)}"
    finding = warn("catalog_incomplete", text, f"Rebuild it: holdfast backup index {cluster_id}")
    return sorted(entries, key=lambda entry: entry.backup_id, reverse=True), omitted, [finding]


def _bundle_findings(present: Sequence[BackupEntry], complete: Sequence[ObservedBackup]) -> list[Finding]:
    """Report that the newest backup lacks a secrets bundle. Its run succeeded, so no other alarm would go off."""
    newest = max(complete, key=lambda each: each.at, default=None)
    entry = next((each for each in present if newest and each.backup_id == newest.backup_id), None)
    if entry and entry.has_damaged_bundle:
        text = f"{entry.backup_id} has a secrets bundle that is damaged or gone"
        return [refuse("bundle_missing", text, f"Back up again: holdfast backup run {entry.cluster_id} --wait")]
    if entry is None or not entry.bundle_gaps:
        return []
    text = f"{entry.backup_id} lacks the secrets bundle of at least one node, so it cannot restore that node's keys"
    hint = f"See the cause: holdfast backup show {entry.cluster_id} {entry.backup_id}"
    return [refuse("bundle_missing", text, hint)]


def _warning_findings(reader: ObjectReader, present: Sequence[BackupEntry]) -> list[Finding]:
    """Repeat what the newest backup found wrong with the cluster. Emergency backups and imports check nothing."""
    checked = (each for each in verified_entries(present) if not (each.emergency or each.imported_at))
    newest = next(checked, None)
    if newest is None or not newest.has_warnings or newest.undone:
        return []
    report = none_on("report_unreadable", lambda: read_report(reader, newest.cluster_id, newest.backup_id))
    when = f"as of the backup of {minute(newest.taken_at)}"
    return warning_findings(report.cluster_warnings if report else (), when)


def _complete_backups(
    reader: ObjectReader, verified: Sequence[BackupEntry], overtaken: Collection[str] = (), now: datetime | None = None
) -> tuple[list[ObservedBackup], dict[str, str]]:
    """Return the complete backups, and the defect of each incomplete one.

    The search goes from newest to oldest, and stops at the first complete backup that is not dated in the future.
    """
    complete: list[ObservedBackup] = []
    defects: dict[str, str] = {}
    for entry in verified[:MAX_BACKUPS_CHECKED]:
        prefix = backup_prefix(entry.cluster_id, entry.backup_id)
        files = {info.key.removeprefix(prefix): info for info in reader.list(prefix)}
        snapshot = files.get(SNAPSHOT) or files.get(GZIPPED_SNAPSHOT)
        defect = defect_of(files, entry.size)
        if defect or snapshot is None:
            defects[entry.backup_id] = defect
            continue
        if now and entry.backup_id in overtaken and snapshot.modified > now + CLOCK_SKEW:
            continue  # the store's clock was wrong too, so nothing tells its age
        complete.append(ObservedBackup(entry.backup_id, entry.taken_at, snapshot.modified))
        if not complete[-1].is_future_dated:
            break
    return complete, defects


def _damage_findings(
    reader: ObjectReader,
    spec: ClusterSpec,
    entries: Sequence[BackupEntry],
    defects: Mapping[str, str],
    complete: Sequence[ObservedBackup],
    *,
    omitted: Collection[str],
) -> list[Finding]:
    """Report the backups that have lost objects, whether found now (`defects`) or earlier, and other damaged ones.

    Retention may keep a damaged backup for months, for its statistics. So that its alarm hides no other, the loss
    counts as mere damage once a backup has been taken `unverified_days` later, unless the damaged one is held. A backup
    that the catalogue has `omitted` gets its damage report only when the catalogue is rebuilt.
    """
    cluster_id, newest = spec.id, max((each.at for each in complete), default=None)
    held = {each.backup_id for each in entries if each.held}

    def is_open_loss(report: DamageReport) -> bool:
        is_old = newest is not None and newest - report.found_at > timedelta(days=spec.retention.unverified_days)
        return _is_loss(report) and (report.backup_id in held or not is_old)

    damaged = sorted((each for each in entries if each.state == "damaged"), key=lambda each: not each.held)
    gone: dict[str, str] = {}
    for entry in damaged[:MAX_BACKUPS_CHECKED]:
        report = damage_if_readable(reader, cluster_id, entry.backup_id)
        if report and is_open_loss(report):
            gone[entry.backup_id] = report.message
        elif report is None and (entry.backup_id in omitted or newest is None or entry.taken_at > newest):
            gone[entry.backup_id] = "its snapshot or manifest is missing or unreadable"
    gone |= defects
    findings = _missing_findings(cluster_id, dict(sorted(gone.items(), reverse=True)))
    if others := [each for each in damaged if each.backup_id not in gone]:
        first = others[0]
        more = f", as {'is' if len(others) == 2 else 'are'} {plural(len(others) - 1, 'other')}" if others[1:] else ""
        text = f"{'the held backup ' if first.held else ''}{first.backup_id} is damaged{more}"
        hint = f"See the cause: holdfast backup show {cluster_id} {first.backup_id}"
        findings.append((refuse if first.held else warn)("backup_damaged", text, hint))
    return findings


def _is_loss(damage: DamageReport) -> bool:
    """Return whether objects were deleted or replaced. A verification may since have given the damage another code."""
    return damage.code == OBJECT_GONE or damage.found_by == "check"


def _missing_findings(cluster_id: str, defects: dict[str, str]) -> list[Finding]:
    if not defects:
        return []
    (newest, defect), *others = defects.items()
    more = f", and {len(others)} older ones are also incomplete" if others else ""
    hint = (
        f"Check the bucket for deleted versions. After you recover them: holdfast backup verify {cluster_id} {newest}. "
        f"To see what is left: holdfast backup list {cluster_id} --objects"
    )
    return [refuse("backup_object_gone", f"{newest}: {defect}{more}", hint)]


def report_changes(services: Services, report: FreshnessReport) -> bool:
    """Publish the findings that have changed or are due for a reminder, and return whether there were any."""
    from holdfast.fleet.status.announcements import announce  # `holdfast status` must start quickly

    return announce(services, report, THREADS)


def summary(report: FreshnessReport, *, notified: bool) -> FreshnessSummary:
    return FreshnessSummary(
        checked=len(report.clusters),
        late=sum(each.late for each in report.clusters),
        suspicious=sum(each.suspicious for each in report.clusters),
        unknown=sum(each.state == "unknown" for each in report.clusters),
        has_notified=notified,
    )
