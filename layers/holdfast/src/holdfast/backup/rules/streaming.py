"""The limits of a snapshot that is streamed from a node, and what such a backup does not need.

etcd keeps a read transaction open until it has sent the whole snapshot. Meanwhile it cannot reuse freed pages or be
defragmented, so a stream that falls behind is given up, and the node saves the snapshot to its disk instead. If no
node has room for that, a slow backup is better than none.
"""

from collections.abc import Sequence

from holdfast.common.text.name_lists import join_all
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, info, refuse, warn

_DISK_SHORT = "node_disk_short"
# A stream may be this many seconds behind one that carries this many of the database's bytes per second. Compressed,
# that is about 20 Mbit/s.
_GRACE_S = 20
_MIN_BYTES_PER_S = 20_000_000
# Leaves the Snapshot state enough time to start the other way.
MAX_STREAM_S = 600
# The least that a node needs to pack its secrets bundle.
_BUNDLE_BYTES = 200_000


def is_too_slow(received_bytes: int, elapsed_s: float) -> bool:
    return elapsed_s > _GRACE_S + received_bytes / _MIN_BYTES_PER_S


def stream_limit_s(expected_bytes: int) -> int:
    """Return when the node ends a stream by itself, because the link may hang."""
    return min(2 * _GRACE_S + expected_bytes // _MIN_BYTES_PER_S, MAX_STREAM_S)


def without_disk_need(findings: tuple[Finding, ...], surveys: Sequence[NodeSurvey] = ()) -> tuple[Finding, ...]:
    """Turn a lack of space for a snapshot into a remark. The rehearsal reports what a restore lacks."""
    level, hint = info, "Backups are streamed, and need that space only if streaming fails."
    if full := [survey.node for survey in surveys if survey.work_free < _BUNDLE_BYTES]:
        level = warn
        hint = f"Free a few MB in /var/lib on {join_all(full)}. Until then, its keys cannot be backed up."
    return tuple(level(_DISK_SHORT, found.text, hint) if found.code == _DISK_SHORT else found for found in findings)


def no_way_left(why_not_streamed: str, shortage: str) -> Finding:
    return refuse(
        _DISK_SHORT,
        f"the snapshot can be neither streamed ({why_not_streamed}) nor saved on a node ({shortage})",
        "Fix the stream, which needs curl with HTTP/2, or free up twice the database size in /var/lib.",
    )
