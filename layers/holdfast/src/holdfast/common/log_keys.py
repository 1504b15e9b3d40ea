"""The keys of the continuous log. They carry enough to work out its ranges from a listing alone.

<cluster>/log/<timeline>/<after>-<last>-<until>.<segment|rollup|mismatch>
<cluster>/log/<timeline>/<after>-<last>-<until>.rollup.sig
<cluster>/log/<timeline>/<after>-<last>-<until>.<segment|rollup>.damaged
"""

import hashlib
import re
from datetime import UTC, datetime
from typing import cast

from holdfast.models.continuous import LogFile, LogFileKind, TimelineReason

_SIGNATURE, _UPLOAD = ".sig", ".upload"
DAMAGE_SUFFIX = ".damaged"
UPLOAD_SLOTS = 16
_KEY = re.compile(
    r"[^/]+/log/([0-9]{8}T[0-9]{6}Z-(?:start|gap|backlog|restore|upgrade|pause|clock)-[0-9a-f]{6})/"
    r"([0-9]{19})-([0-9]{19})-([0-9]{8}T[0-9]{6}\.[0-9]{3}Z)\.(segment|rollup|mismatch)"
)


def timeline_id(moment: datetime, reason: TimelineReason, revision: int) -> str:
    """Return an id such as `20261120T154300Z-gap-1a2b3c`, for a timeline that starts after `revision`."""
    return f"{moment.astimezone(UTC):%Y%m%dT%H%M%SZ}-{reason}-{hashlib.sha256(str(revision).encode()).hexdigest()[:6]}"


def parse_timeline_id(timeline: str) -> tuple[datetime, TimelineReason]:
    stamp, reason, _ = timeline.split("-")
    return datetime.fromisoformat(stamp), cast("TimelineReason", reason)


def log_prefix(cluster_id: str, timeline: str = "") -> str:
    return f"{cluster_id}/log/{timeline}/" if timeline else f"{cluster_id}/log/"


def log_key(cluster_id: str, timeline: str, kind: LogFileKind, after: int, last: int, until: datetime) -> str:
    moment = until.astimezone(UTC)
    stamp = f"{moment:%Y%m%dT%H%M%S}.{moment.microsecond // 1000:03}Z"
    return f"{log_prefix(cluster_id, timeline)}{after:019}-{last:019}-{stamp}.{kind}"


def signature_key(rollup_key: str) -> str:
    return rollup_key + _SIGNATURE


def damage_key(file_key: str) -> str:
    return file_key + DAMAGE_SUFFIX


def records_key(cluster_id: str) -> str:
    """Return where the timelines are recorded: outside the log's folder, which a lifecycle rule may empty."""
    return f"{cluster_id}/timelines.json"


def trim_key(cluster_id: str) -> str:
    return f"{cluster_id}/trimmed.json"


def upload_key(cluster_id: str, slot: int) -> str:
    """Return where a node uploads events. The few slots are reused, because a capture cannot delete anything."""
    return f"{log_prefix(cluster_id)}{slot:x}{_UPLOAD}"


def is_upload_key(key: str) -> bool:
    return key.endswith(_UPLOAD)


def is_log_key(key: str) -> bool:
    """Return whether a key in the log's folder is that of a log file, a signature, a marker or a node's upload."""
    file_key = key.removesuffix(_SIGNATURE).removesuffix(DAMAGE_SUFFIX)
    return is_upload_key(key) or parse_log_key(file_key, 0) is not None


def parse_log_key(key: str, size: int) -> LogFile | None:
    """Return the file with this key, or None for any other key, such as a signature's."""
    match = _KEY.fullmatch(key)
    if match is None or match[2] > match[3]:
        return None
    timeline, after, last, until, kind = match.groups()
    try:
        parse_timeline_id(timeline)
        moment = datetime.fromisoformat(until)
    except ValueError:
        return None
    return LogFile(
        key=key,
        size=size,
        timeline=timeline,
        kind=cast("LogFileKind", kind),
        after=int(after),
        last=int(last),
        until=moment,
    )
