"""The summary of an evidence report, for its page and for the terminal."""

from collections import Counter
from collections.abc import Iterator

from holdfast.common.text.figures import age, human_seconds, plural
from holdfast.models.evidence import Coverage, Facts


def percent(coverage: Coverage) -> str:
    return "-" if coverage.percent is None else f"{coverage.percent:g}%"


def summary(facts: Facts) -> Iterator[str]:
    total, clusters = facts.coverage, facts.clusters
    backups = [backup for cluster in clusters for backup in cluster.backups]
    drills = Counter(drill.result for cluster in clusters for drill in cluster.drills)
    slowest = max((cluster.restore_times.worst for cluster in clusters if cluster.restore_times), default=None)
    yield f"Clusters: {len(clusters)}"
    if total.expected:
        states = f"{total.taken:,} on time, {total.late:,} late, {total.missing:,} missing"
        yield f"Scheduled backups: {total.expected:,} expected, {states} (coverage {percent(total)})"
    else:
        yield "Scheduled backups: none expected"
    yield f"Verified backups, including manual ones: {sum(backup.is_verified for backup in backups):,}"
    results = f"{drills['passed']:,} passed, {drills['failed']:,} failed, {drills['inconclusive']:,} inconclusive"
    yield f"Restore drills: {results}" + ("" if slowest is None else f" (slowest restore {human_seconds(slowest)})")
    logs = [each.log for each in clusters if each.log]
    if logs:
        gaps = [gap for log in logs for gap in log.gaps]
        total_time = (
            f" ({age(round(sum((gap.end - gap.start).total_seconds() for gap in gaps)))} in all)" if gaps else ""
        )
        yield f"Continuous backup: {plural(len(logs), 'cluster')}, {plural(len(gaps), 'gap')}{total_time}"
    findings = {
        "Clusters without a verified backup": sum(not each.backed_up for each in clusters),
        "Damaged backups": sum(backup.level == "damaged" for backup in backups),
        "Backups that could not list every kind": sum(bool(backup.unlisted) for backup in backups),
        "Backups that failed their last drill": sum(bool(backup.failed_drill) for backup in backups),
        "Clusters without a passed drill": sum(each.restore_times is None for each in clusters),
        "Drills that skipped decryption": sum(drill.decryption_skipped for each in clusters for drill in each.drills),
        "Backups that showed the continuous log to be wrong or damaged": sum(log.disproved for log in logs),
        "Backups up to which the continuous log is not proved": sum(log.unproved for log in logs),
        "Clusters that were paused": sum(any(span.paused for span in each.schedules) for each in clusters),
        "Clusters that had no schedule": sum(any(not span.expression for span in each.schedules) for each in clusters),
        "Clusters that were unregistered": sum(bool(each.unregistered) for each in clusters),
        "Clusters with an incomplete schedule history": sum(each.unknown_until is not None for each in clusters),
        "Backups removed without a record": sum(backup.is_lost for backup in backups),
        "Backups removed before records began": sum(backup.before_records for backup in backups),
        "Times that Secrets were revealed or decrypted": sum(len(each.reveals) for each in clusters),
        "Unreadable records or stores": len(facts.unreadable),
    }
    yield from (f"{finding}: {count:,}" for finding, count in findings.items() if count)
