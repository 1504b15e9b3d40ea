"""Measure a node's clock offset."""

from datetime import datetime

from holdfast.formats.node_output.unreadable import unreadable


def clock_offset_s(source: str, reported_time: str, asked_at: datetime, read_at: datetime) -> float:
    """Return the smallest clock offset, in seconds, that is consistent with the node's reported time.

    `reported_time` is the Unix time that the node reported. The node read its clock between `asked_at` and `read_at`.
    Raises PermanentError `node_output_unreadable` if `reported_time` is not a number.
    """
    if not reported_time.isdecimal() or len(reported_time) > 12:
        raise unreadable(source, "the reported time is not a number of seconds")
    earliest, latest = asked_at.timestamp(), read_at.timestamp()
    node_time = int(reported_time)
    if node_time + 1 < earliest:
        return node_time + 1 - earliest
    return max(0.0, node_time - latest)
