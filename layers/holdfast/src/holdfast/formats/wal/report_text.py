"""Describe a salvage, for plans, imports and `snapshot salvage`."""

from collections.abc import Iterator

from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import join_first
from holdfast.formats.kubernetes.etcd_key import parse_etcd_key
from holdfast.models.salvage import KeyDoubtKind, SalvageReport
from holdfast.models.text import sanitize

_MAX_SHOWN = 10
_DOUBTS: dict[KeyDoubtKind, tuple[str, str]] = {
    "missing": ("may be missing", "only a replaced or torn version was found"),
    "outdated": ("may be outdated", "the outcome of a write in the log is unknown"),
    "revived": ("may be revived", "found only outside the tree, so possibly deleted or changed since"),
    "damaged": ("may be damaged", "the value has a blank page, or its copies differ"),
    "rebuilt": ("from the log", "the outcome and the revision of the last write were inferred"),
}


def salvage_source(report: SalvageReport) -> str:
    if not report.member:
        return f"{report.base}, at revision {report.revision}"
    if report.last_index < report.first_index:
        return f"{report.base}, at revision {report.revision}, to which the log of {report.member} adds nothing"
    return (
        f"the write-ahead log of {report.member}, entries {report.first_index} to {report.last_index}, replayed onto "
        f"{report.base}: from revision {report.base_revision} to {report.revision}"
    )


def salvage_loss(report: SalvageReport) -> str:
    if report.is_inexact or report.diverged:
        return f"unknown: {report.gap}"
    if report.seen_revision and not report.certain_revision:
        return f"revisions {report.revision + 1} to {report.seen_revision}, and any later writes: {report.gap}"
    if report.gap:
        return f"any writes after revision {report.certain_revision or report.revision}: {report.gap}"
    if report.doubts:
        return "possibly parts of some values, which have a blank page; the replay reached the end of the log"
    if report.skipped_user_changes and not report.is_base_rebuilt:
        return "only changes to etcd's own users and roles: the write-ahead log was replayed to its end"
    if report.is_base_rebuilt:
        return "only what the base already lacks: the write-ahead log was replayed to its end"
    return "no acknowledged write that reached the disk: the write-ahead log was replayed to its end"


def salvage_doubts(report: SalvageReport) -> Iterator[tuple[str, str]]:
    """Yield (label, value) pairs for whatever the salvage could not confirm."""
    if report.lost_revisions:
        ranges = join_first([f"{first} to {last}" for first, last in report.lost_revisions], _MAX_SHOWN)
        yield "not found", f"revisions {ranges}: an object last changed by one is missing, outdated or revived"
    for doubt in report.doubts:
        label, reason = _DOUBTS[doubt.kind]
        more = f" and {doubt.count - _MAX_SHOWN} more" if doubt.count > _MAX_SHOWN else ""
        yield label, f"{', '.join(doubt.objects[:_MAX_SHOWN])}{more} ({reason})"
    if report.skipped_user_changes:
        requests = plural(report.skipped_user_changes, "request")
        yield "skipped", f"{requests} to change etcd's own users or roles: the result has those of the base"
    if report.is_base_rebuilt:
        yield "unchecked", "the base, which Holdfast rebuilt: if that needed --best-effort, its report still applies"
    if report.unchecked_keys:
        yield "unchecked", f"the keys that are older than the log ({report.unchecked_keys}): their file has no checksum"


def object_name(key: bytes) -> str:
    """Return a name such as `secrets shop/login`, or the key itself if it is not a Kubernetes object's."""
    parsed = parse_etcd_key(key)
    if parsed is None:
        return sanitize(key.decode(errors="backslashreplace"), 400)
    return sanitize(f"{parsed.resource} {'/'.join(filter(None, (parsed.namespace, parsed.name)))}", 400)
