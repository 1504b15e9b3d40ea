"""The evidence report as one printable HTML file, without scripts or external resources."""

import base64
import hashlib
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from importlib.resources import files
from itertools import groupby
from operator import itemgetter
from zoneinfo import ZoneInfo

from holdfast.catalogue.rules.drill_results import decryption_caveat, drill_subject
from holdfast.common.text.figures import age, human_bytes, human_seconds
from holdfast.fleet.evidence.rules.summary import percent, summary
from holdfast.fleet.pages.markup import Markup, Part, element, fragment
from holdfast.fleet.status.rules.log_text import GAP_CAUSES
from holdfast.models.evidence import BackupEvidence, ClusterEvidence, EvidenceReport, ExpectedBackup, Facts, Period

type Cell = Part | int | datetime | None
type Row = Sequence[Cell]

_CONTROLS = (
    ("ISO/IEC 27001:2022 A.8.13", "Backups are kept and regularly tested", "2 to 5"),
    ("SOC 2 A1.2, A1.3", "Backups and recovery tests operated throughout the period", "1, 2, 4, 7, 8"),
    ("DORA Article 12", "Backup scope and frequency; periodic tests on separate systems", "1, 2, 4, 6"),
    ("NIST CSF 2.0 PR.DS-11, RC.RP-03", "Backups are protected and tested; integrity is verified", "3 to 5"),
    ("PCI DSS 4.0.1 9.4.1.1, 12.10.1", "Applies only if Secrets in etcd give access to cardholder data", "5, 6"),
    ("AWS Well-Architected REL09-BP04", "Periodic recovery verifies backups", "4"),
)
_UNKNOWN = "not recorded"
_LEVELS = ("stored", "verified", "restored", "served", "damaged")
_MAX_NO_WRAP_LENGTH = 25  # cells up to the length of a backup id stay on one line


def evidence_page(report: EvidenceReport) -> str:
    style = files("holdfast.fleet.pages").joinpath("evidence.css").read_text(encoding="utf-8")
    digest = base64.b64encode(hashlib.sha256(style.encode()).digest()).decode()
    period = f"{_time(report.facts.period.start)} to {_time(report.facts.period.end)} UTC"
    head = element(
        "head",
        element("meta", charset="utf-8"),
        element(
            "meta", http_equiv="Content-Security-Policy", content=f"default-src 'none'; style-src 'sha256-{digest}'"
        ),
        element("meta", name="viewport", content="width=device-width, initial-scale=1"),
        element("title", f"Backup evidence, {period}"),
        element("style", Markup(style)),
    )
    body = element("body", element("main", *_content(report, period)))
    return f"<!doctype html>\n{element('html', head, body, lang='en')}\n"


def _content(report: EvidenceReport, period: str) -> Iterator[Markup]:
    facts = report.facts
    yield element("h1", "etcd backup evidence")
    yield element("p", f"{period}. ", f"Report {report.report_id}." if report.report_id else _problem("Not signed."))
    yield element("ul", *(element("li", line) for line in summary(facts)), class_="summary")
    yield _note("Times are UTC. This report lists records for the controls below; it does not assess the controls.")
    yield _table("Control|Subject|Sections", _CONTROLS)
    sections = {
        "Scope": _scope(facts),
        "Expected backups": _expected_backups(facts),
        "Verification": _verification(facts),
        "Restore drills": _drills(facts),
        "Protection": _protection(facts),
        "Access and approvals": _access(facts),
        "Configuration changes": _changes(facts),
        "Exceptions": _exceptions(facts),
        "Sign-off": _sign_off(report),
        "Signature": _signature(report),
    }
    for number, (title, parts) in enumerate(sections.items(), start=1):
        yield element("section", element("h2", f"{number}. {title}"), *parts)
    yield element("section", element("h2", "Appendix: all records"), *_appendix(facts), class_="appendix")


def _scope(facts: Facts) -> Iterator[Markup]:
    def rows(cluster: ClusterEvidence) -> Iterator[Row]:
        backed_up = "yes" if cluster.backed_up else _problem("no")
        yield cluster.distribution, cluster.registered_at or _UNKNOWN, cluster.removed_at, backed_up

    def schedules(cluster: ClusterEvidence) -> Iterator[Row]:
        if cluster.unknown_until:
            yield facts.period.start, cluster.unknown_until, _problem(_UNKNOWN), None
        for span in cluster.schedules:
            schedule = "paused" if span.paused else span.expression or _problem("none")
            yield max(span.start, facts.period.start), span.end, schedule, span.expression and span.timezone
        for gap in cluster.unregistered:
            yield max(gap.start, facts.period.start), gap.end, _problem("not registered"), None

    scope = "Only the selected clusters" if facts.selection else "All clusters registered at any time in the period"
    yield _note(f"{scope}. Persistent volumes are not part of an etcd backup.")
    yield _by_cluster(facts, "Distribution|Registered|Removed|Backed up in the period", rows)
    yield element("h3", "Schedules")
    yield _by_cluster(facts, "From|Until|Schedule|Time zone", lambda each: sorted(schedules(each), key=itemgetter(0)))
    if facts.unreadable:
        yield element("h3", _problem("Missing from this report"))
        yield _table("Unreadable record or store", ((each,) for each in facts.unreadable))


def _expected_backups(facts: Facts) -> Iterator[Markup]:
    def totals(cluster: ClusterEvidence) -> Iterator[Row]:
        total = cluster.coverage
        yield (
            total.expected,
            total.taken,
            total.late,
            _problem_count(total.missing),
            percent(total),
        )

    yield _note(
        "One backup is expected at each scheduled time, according to the schedule then in force. A backup is on time"
        " if it was verified within an hour after its start window ended. It is late if it missed that deadline but"
        " started before the next scheduled time. Coverage counts both on-time and late backups. An adopted"
        " snapshot counts only if it is newer than the previous scheduled time."
    )
    yield _by_cluster(facts, "Expected|On time|Late|Missing|Coverage", totals)
    yield element("h3", "Gaps")
    yield _by_cluster(facts, "Due|Backups|Reason|Alert sent|Next verified backup|Started by", _gaps)
    if any(cluster.log for cluster in facts.clusters):
        yield from _continuous_backup(facts)


def _continuous_backup(facts: Facts) -> Iterator[Markup]:
    def enabled(cluster: ClusterEvidence) -> Iterator[Row]:
        return ((each.start, each.end) for each in (cluster.log.enabled if cluster.log else ()))

    def totals(cluster: ClusterEvidence) -> Iterator[Row]:
        if log := cluster.log:
            proved = sum(proof.result == "proved" for proof in log.proofs)
            yield (
                *(_problem_count(len(log.gaps)), age(log.longest_lag_s), _problem_count(len(log.lag_alerts))),
                *(proved, _problem_count(log.disproved), _problem_count(log.unproved)),
            )

    def gaps(cluster: ClusterEvidence) -> Iterator[Row]:
        for gap in cluster.log.gaps if cluster.log else ():
            length = age(round((gap.end - gap.start).total_seconds()))
            yield gap.start, gap.end, _problem(length), GAP_CAUSES.get(gap.reason, gap.reason)

    def doubts(cluster: ClusterEvidence) -> Iterator[Row]:
        if log := cluster.log:
            failed = (each for each in log.proofs if each.result not in ("proved", "first"))
            yield from ((each.backup_id, _problem(each.result), each.reason) for each in failed)
            yield from ((backup, _problem("unproved"), "no comparison is recorded") for backup in log.without_proof)

    yield element("h3", "Continuous backup")
    yield _note(
        "The log makes every second between backups recoverable. Each backup is compared with the previous one plus the"
        " log. A gap is any time for which no record shows that it was recoverable."
    )
    yield _by_cluster(facts, "Enabled from|Until", enabled)
    yield _by_cluster(facts, "Gaps|Longest lag at a backup|Alerts about lag|Proved|Wrong or damaged|Not proved", totals)
    yield element("h3", "Gaps in the log")
    yield _by_cluster(facts, "From|Until|Length|Reason", gaps)
    yield element("h3", "Backups that did not prove the log")
    yield _by_cluster(facts, "Backup|Result|Reason", doubts)


def _gaps(cluster: ClusterEvidence) -> Iterator[Row]:
    """Yield one row for each series of consecutive gaps that have the same cause."""
    for _, group in groupby(
        cluster.expected, lambda slot: (slot.state, slot.reason, slot.next_backup_id, slot.accepted)
    ):
        first, *others = group
        if first.reason:
            state = f"{len(others) + 1} {first.state}"
            yield (
                fragment((_time(first.due_at), " to", element("br"), _time(others[-1].due_at)))
                if others
                else first.due_at,
                f"{state}, accepted" if first.accepted else _problem(state),
                first.reason,
                first.alerted_at or _UNKNOWN,
                first.next_backup_id,
                first.next_backup_id and (first.next_backup_by or _UNKNOWN),
            )


def _verification(facts: Facts) -> Iterator[Markup]:
    def levels(cluster: ClusterEvidence) -> Iterator[Row]:
        counts = Counter[str](backup.level for backup in cluster.backups)
        yield (
            *(_problem_count(counts[level]) if level == "damaged" else counts[level] for level in _LEVELS),
            _problem_count(sum(bool(backup.failed_drill) for backup in cluster.backups)),
        )

    def failures(cluster: ClusterEvidence) -> Iterator[Row]:
        for run in cluster.failed_runs:
            yield run.started_at, run.phase, f"{run.error.code}: {run.error.message}" if run.error else None

    yield _note(
        "Each backup is counted at the highest level that it reached. Stored: size and checksum match. Verified: every"
        " database page was read back. Restored: a separate etcd ran from the backup. Served: a Kubernetes API server"
        " ran on that etcd. Only the last two are restore tests."
    )
    yield _by_cluster(facts, "|".join(_LEVELS).title() + "|Failed their last drill", levels)
    yield element("h3", "Failed runs")
    yield _by_cluster(facts, "Started|Phase|Error", failures)


def _drills(facts: Facts) -> Iterator[Markup]:
    def totals(cluster: ClusterEvidence) -> Iterator[Row]:
        results, times = Counter(drill.result for drill in cluster.drills), cluster.restore_times
        measured = (times.best, times.median, times.worst) if times else (None, None, None)
        target = cluster.restore_target_seconds
        yield (
            *(results["passed"], results["failed"], results["inconclusive"]),
            *(_restore_time(seconds, target) for seconds in measured),
            human_seconds(target) if target else "not set",
            cluster.next_drill_due,
        )

    def failures(cluster: ClusterEvidence) -> Iterator[Row]:
        for drill in cluster.drills:
            if drill.error:
                cause = f"{drill.error.code}: {drill.error.message}"
                yield drill.started_at, drill_subject(drill), _problem(drill.result), cause

    yield _note(
        "A drill restores a backup into a temporary etcd, outside the cluster. Restore time runs from the start of"
        " the download until that etcd is healthy; recovering a whole cluster takes longer."
    )
    yield _by_cluster(facts, "Passed|Failed|Inconclusive|Best|Median|Worst|Target|Next due", totals)
    yield element("h3", "Drills that did not pass")
    yield _by_cluster(facts, "Started|Backup|Result|Cause", failures)


def _restore_time(seconds: float | None, target: float | None) -> Cell:
    if seconds is None:
        return None
    return _problem(f"{human_seconds(seconds)}, over target") if target and seconds > target else human_seconds(seconds)


def _protection(facts: Facts) -> Iterator[Markup]:
    def totals(cluster: ClusterEvidence) -> Iterator[Row]:
        presence = Counter(backup.presence for backup in cluster.backups)
        yield (
            presence["stored"],
            presence["removed"],
            sum(backup.before_records for backup in cluster.backups),
            _problem_count(sum(backup.is_lost for backup in cluster.backups)),
            sum(backup.lock_mode is not None for backup in cluster.backups),
            sum(backup.held for backup in cluster.backups),
            sum(bool(backup.copied) for backup in cluster.backups),
        )

    stack, by_keys = facts.installation, defaultdict(list)
    for cluster in facts.clusters:
        by_keys[cluster.encryption.snapshots or _UNKNOWN, cluster.encryption.secrets or _UNKNOWN].append(
            cluster.cluster_id
        )
    account = f"account {stack.copy_account}" if stack.copy_account else "the same account"
    replica = f"bucket {stack.copy_bucket} in {stack.copy_region}, {account}" if stack.copy_bucket else "none recorded"
    yield _note(f"The period's backups, as found when this report was created. Replica: {replica}.")
    removed = "Removed|Removed before records began|Removed without a record"
    yield _by_cluster(facts, f"Still stored|{removed}|Given a lock|On hold|In the replica", totals)
    yield element("h3", "Encryption keys")
    yield _table("Clusters|Snapshots|Secrets", ((", ".join(ids), *keys) for keys, ids in by_keys.items()))


def _access(facts: Facts) -> Iterator[Markup]:
    def restores(cluster: ClusterEvidence) -> Iterator[Row]:
        for restore in cluster.restores:
            run, approval = restore.outcome, restore.approval
            selection = f": {restore.selection or 'selection ' + _UNKNOWN}" if run.job == "restore-objects" else ""
            if run.job == "restore" and restore.selection:
                selection = f"by Rancher: {restore.selection}"
            overrides = f"; overrides: {', '.join(restore.overrides)}" if restore.overrides else ""
            break_glass = f" (break-glass: {approval.alone})" if approval and approval.alone else ""
            yield (
                run.started_at,
                f"{run.job} {run.backup_id or ''}{selection}{overrides}",
                restore.requested_by or _UNKNOWN,
                f"{approval.approved_by}, {_time(approval.approved_at)}{break_glass}" if approval else "not approved",
                approval.digest if approval else None,
                f"{run.status}: {run.error.display_code}" if run.error else run.status,
            )

    def reveals(cluster: ClusterEvidence) -> Iterator[Row]:
        return ((each.at, each.by, each.action, each.backup_id, each.subject) for each in cluster.reveals)

    yield _note(
        f"Restores require a second person: {facts.installation.four_eyes or _UNKNOWN}. Through the HTTP API and"
        " chat, people with the role restorer or admin may start restores, and people with the role approver or admin"
        " may approve them. All other access is governed by IAM and is not listed in this report."
    )
    grants = (
        (grant.name, ", ".join(grant.roles), ", ".join(grant.identities), grant.start, grant.end)
        for grant in facts.access
    )
    yield _table("Name|Roles|Identities|From|Until", grants, empty="No roles were assigned.")
    yield element("h3", "Restores and other changes to clusters")
    yield _note("Restores that bypass the installation are not recorded: manual ones, and any with --rancher URL.")
    yield _by_cluster(facts, "Started|Job|Requested by|Approved by|Plan digest|Result", restores)
    yield element("h3", "Secrets that were revealed or decrypted")
    yield _by_cluster(facts, "Time|By|Action|Backup|Objects", reveals)


def _changes(facts: Facts) -> Iterator[Markup]:
    def rows() -> Iterator[Row]:
        for change in facts.changes:
            author = "detected afterwards" if change.observed else change.by or _UNKNOWN
            yield change.at, change.subject.lstrip("_"), change.setting, change.before, change.after, author

    yield _table("Time|Subject|Change|Before|After|By", rows())


def _exceptions(facts: Facts) -> Iterator[Markup]:
    removed_by = {(each.subject, each.at): each.by for each in facts.changes if each.setting == "removed"}

    def until(span: Period) -> Cell:
        return span.end if span.end < facts.period.end else "end of the period"

    def rows(cluster: ClusterEvidence) -> Iterator[Row]:
        for span in cluster.schedules:
            if span.paused or not span.expression:
                reason = "schedule paused" if span.paused else "no schedule"
                yield span.start, until(span), reason, span.by or _UNKNOWN, span.start
        for gap in cluster.unregistered:
            by = removed_by.get((cluster.cluster_id, gap.start)) or _UNKNOWN
            yield gap.start, until(gap), "cluster not registered", by, gap.start
        yield from ((each.start, each.end, each.reason, each.by, each.at) for each in cluster.exceptions)

    yield _note(
        "No backups are expected while a cluster is paused, has no schedule or is not registered, so coverage omits"
        " those times. An accepted gap still counts as a gap."
    )
    yield _by_cluster(facts, "From|Until|Reason|By|Recorded", rows)


def _sign_off(report: EvidenceReport) -> Iterator[Markup]:
    rows = ((each.reviewer, each.at, each.by, each.comment) for each in report.sign_offs)
    yield _table("Reviewer|Time|Identity|Comment", rows, empty="Not signed off.")


def _signature(report: EvidenceReport) -> Iterator[Markup]:
    previous = report.previous
    if report.report_id:
        yield _note(
            "This file is signed, but a printout is not. To verify it: holdfast evidence verify FILE --key KEY.pem"
        )
    rows = (
        ("Created", f"{_time(report.created_at)} by Holdfast {report.holdfast_version}"),
        ("Stack", report.facts.installation.stack_name),
        ("Bucket", report.facts.installation.snapshots_bucket),
        ("SHA-256 of the facts", report.facts_sha256),
        ("SHA-256 of the public key", report.key_sha256 or _problem("not signed")),
        ("Previous report", f"{previous.report_id}, SHA-256 {previous.sha256}" if previous else None),
    )
    yield _table("Item|Value", rows)


def _appendix(facts: Facts) -> Iterator[Markup]:
    for cluster in facts.clusters:
        expected = ((slot.due_at, _local_due_time(slot), slot.state, slot.backup_id) for slot in cluster.expected)
        removals = ((each.at, each.backup_id, each.reason, each.by or _UNKNOWN) for each in cluster.removals)
        drill_columns = "Drill|Backup|Chosen as|Backup age|Size|etcd|Result|Level|Restore time|Started by|Record"
        tables: dict[str, tuple[str, list[Row]]] = {
            "expected backups": ("Due|In the schedule's time zone|State|Backup", [*expected]),
            "backups": ("Backup|Size|Level|Now|Lock|Locked until|In the replica", [*_backup_rows(cluster)]),
            "drills": (drill_columns, [*_drill_rows(cluster)]),
            "removals": ("Time|Backup|Reason|By", [*removals]),
        }
        for title, (columns, rows) in tables.items():
            if rows:
                yield element("h3", f"{cluster.cluster_id}: {title}")
                yield _table(columns, rows)


def _backup_rows(cluster: ClusterEvidence) -> Iterator[Row]:
    for backup in cluster.backups:
        problems = ["failed its drill"] * bool(backup.failed_drill) + [f"lacks {backup.unlisted}"] * bool(
            backup.unlisted
        )
        level = _problem(", ".join((backup.level, *problems))) if problems else backup.level
        yield (
            *(backup.backup_id, human_bytes(backup.size), level, _presence(backup)),
            *(backup.lock_mode, backup.locked_until, {True: "yes", False: "no", None: None}[backup.copied]),
        )


def _presence(backup: BackupEvidence) -> Cell:
    if backup.presence == "unaccounted":
        return _problem("removed without a record") if backup.is_lost else "removed before records began"
    return "on hold" if backup.held else backup.presence


def _drill_rows(cluster: ClusterEvidence) -> Iterator[Row]:
    for drill in cluster.drills:
        yield (
            *(drill.drill_id, drill_subject(drill), drill.reason, age(drill.backup_age_seconds)),
            *(human_bytes(drill.raw_size) if drill.raw_size else None, drill.etcd_version, drill.result),
            drill.level + decryption_caveat(drill),
            *(_restore_time(drill.restore_seconds, cluster.restore_target_seconds), drill.started_by),
            "signed" if drill.signature else "unsigned",
        )


def _by_cluster(facts: Facts, columns: str, rows: Callable[[ClusterEvidence], Iterable[Row]]) -> Markup:
    return _table(f"Cluster|{columns}", ((each.cluster_id, *row) for each in facts.clusters for row in rows(each)))


def _table(columns: str, rows: Iterable[Row], *, empty: str = "None.") -> Markup:
    """Build a table. `columns` holds the headings, separated by |."""
    body = [element("tr", *map(_cell, row)) for row in rows]
    if not body:
        return element("p", empty)
    head = element("thead", element("tr", *(element("th", name) for name in columns.split("|"))))
    return element("div", element("table", head, element("tbody", *body)), class_="table", tabindex="0")


def _cell(value: Cell) -> Markup:
    if isinstance(value, datetime):
        value = _time(value)
    text = f"{value:,}" if isinstance(value, int) else value or "-"
    return element("td", text, class_=len(text) > _MAX_NO_WRAP_LENGTH and not isinstance(text, Markup) and "text")


def _note(text: str) -> Markup:
    return element("p", text, class_="note")


def _problem(text: str) -> Markup:
    return element("strong", text, class_="problem")


def _problem_count(count: int) -> Cell:
    return _problem(f"{count:,}") if count else 0


def _time(moment: datetime) -> str:
    return f"{moment:%Y-%m-%d %H:%M}"


def _local_due_time(slot: ExpectedBackup) -> str:
    return f"{_time(slot.due_at.astimezone(ZoneInfo(slot.timezone)))} {slot.timezone}"
