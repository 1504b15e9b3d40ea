"""Build a recovery target from what the operator typed, and describe the point that it resolves to."""

import re
from collections.abc import Sequence
from datetime import UTC, datetime, tzinfo

from holdfast.common.text.safe_text import one_line
from holdfast.common.times import format_time, parse_time
from holdfast.errors import InvalidInputError
from holdfast.formats.kubernetes.kinds import split_list
from holdfast.models.continuous import RecoveryPoint, RecoveryTarget

_NAMESPACE = re.compile(r"[a-z0-9-]{1,63}")
_OBJECT = re.compile(r"([^/\s,]{1,253})[/ ](?:([a-z0-9-]{1,63})/)?([^/]{1,253})")


def parse_target(
    at: str | None,
    revision: int | None,
    before_deletion: str | None,
    namespace: str | Sequence[str] | None = None,
    *,
    now: datetime,
    zone: tzinfo | None,
) -> RecoveryTarget | None:
    """Return the target, or None if there is none. Raises InvalidInputError `usage` or `time_invalid`.

    `before_deletion` is KIND/NAME or KIND/NAMESPACE/NAME. With the first, `namespace` applies if it names exactly one.
    """
    if (at, revision, before_deletion).count(None) < 2:
        text = "--at, --revision and --before-deletion exclude each other"
        raise InvalidInputError("usage", text, hint="Give only one of them.")
    if at is not None and at.strip().lower() in ("latest", "newest"):
        return RecoveryTarget(newest=True)
    if at is not None:
        return RecoveryTarget(at=parse_time(at, now=now, zone=zone))
    if revision is not None:
        if not 1 <= revision < 1 << 63:
            hint = "Use a revision of etcd, such as an object's resourceVersion."
            raise InvalidInputError("usage", f"{revision} is not a valid revision", hint=hint)
        return RecoveryTarget(revision=revision)
    if before_deletion is None:
        return None
    kind, own_namespace, name = split_object(before_deletion)
    given = split_list(namespace or ())
    only = given[0] if len(given) == 1 and _NAMESPACE.fullmatch(given[0]) else ""
    return RecoveryTarget(before_deletion=f"{kind}/{name}", namespace=own_namespace or only)


def split_object(text: str) -> tuple[str, str, str]:
    """Return the kind, the namespace or "", and the name. Raises InvalidInputError `usage`."""
    match = _OBJECT.fullmatch(" ".join(text.split()))
    if match is None:
        hint = "Name the object as in kubectl, such as ns/shop or deploy/web, or with its namespace: deploy/shop/web."
        raise InvalidInputError("usage", f"{text[:100]!r} is not KIND/NAME", hint=hint)
    return match[1], match[2] or "", match[3]


def describe_point(point: RecoveryPoint, zone: tzinfo | None = UTC) -> list[str]:
    """Return lines that show the point's time, revision, base, next changes and notes. The zone None is local."""
    when = format_time(point.at, zone)
    if point.at.astimezone(zone).utcoffset():
        when += f" ({point.at:%H:%M:%S} UTC)"
    lines = [f"Point: {when}, revision {point.revision}", f"Base: backup {point.base}, revision {point.base_revision}"]
    if point.next_changes:
        lines.append("Next changes, which this point does not include:")
    for change in point.next_changes:
        manager = f" by {change.manager}" if change.manager else ""
        clock = f"{change.at.astimezone(zone):%H:%M:%S}"
        lines.append(f"  {clock}  revision {change.revision}  {change.action} {change.subject}{manager}")
    return [one_line(line) for line in (*lines, *(f"Note: {note}" for note in point.notes))]
