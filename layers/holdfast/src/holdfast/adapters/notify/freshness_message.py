"""The subject and body of the notification that is sent when clusters' freshness findings change."""

from collections.abc import Iterator

from holdfast.adapters.notify.message import subject_line
from holdfast.common.text.name_lists import summarize
from holdfast.models.freshness import Freshness, FreshnessChange
from holdfast.models.text import sanitize

# Keeps the message readable; the dashboard covers larger incidents.
_MAX_CLUSTERS = 40

DETAIL_TYPE = "Holdfast Freshness Changed"


def subject(change: FreshnessChange) -> str:
    if emptied := [each.cluster_id for each in change.worse if each.lost_data]:
        others = f"; {len(change.worse)} clusters need attention" if len(change.worse) > 1 else ""
        return subject_line(f"Holdfast: {emptied[0]} has lost its data; restore it{others}")
    prefix = "Holdfast: reminder:" if len(change.reminded) == len(change.worse) else "Holdfast:"
    if len(change.worse) == 1:
        (only,) = change.worse
        codes = dict.fromkeys(finding.code for finding in only.findings)
        return subject_line(f"{prefix} check {only.cluster_id}: {', '.join(codes)}")
    if change.worse:
        return subject_line(f"{prefix} {len(change.worse)} clusters need attention")
    if change.stopped:
        return subject_line(f"Holdfast: {summarize(change.stopped)}: backups were late, and no schedule runs now")
    clusters = change.cleared[0] if len(change.cleared) == 1 else f"{len(change.cleared)} clusters"
    return subject_line(f"Holdfast: {clusters}: all findings resolved; nothing to do")


def body(change: FreshnessChange) -> str:
    lines = [f"Findings of the freshness check at {change.checked_at:%Y-%m-%d %H:%M} UTC.", ""]
    for cluster in change.worse[:_MAX_CLUSTERS]:
        lines += _cluster_lines(cluster)
    if len(change.worse) > _MAX_CLUSTERS:
        lines += [f"And {len(change.worse) - _MAX_CLUSTERS} more. To list them: holdfast freshness", ""]
    if change.reminded:
        lines.append(f"Still unresolved a week after the last message: {summarize(change.reminded)}.")
    if change.stopped:
        lines.append(f"Still without a recent backup, but paused or unscheduled: {summarize(change.stopped)}.")
    if resolved := [each for each in change.cleared if each not in change.stopped]:
        names = ", ".join(resolved[:_MAX_CLUSTERS])
        more = f" and {len(resolved) - _MAX_CLUSTERS} more" if len(resolved) > _MAX_CLUSTERS else ""
        lines.append(f"All findings resolved: {names}{more}.")
    return "\n".join(lines).rstrip() + "\n"


def _cluster_lines(cluster: Freshness) -> Iterator[str]:
    last = f", last verified backup {cluster.backup_id}" if cluster.backup_id else ""
    yield f"{cluster.cluster_id}: {'lost data' if cluster.lost_data else cluster.state}{last}"
    for finding in cluster.findings:
        yield f"  {finding.code}: {sanitize(finding.text, 500)}"
        if finding.hint:
            yield f"  To do: {sanitize(finding.hint, 500)}"
    yield ""
