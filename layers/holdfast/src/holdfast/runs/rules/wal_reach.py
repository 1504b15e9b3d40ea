"""Warn if etcd discards its write-ahead log sooner than the next backup is due."""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from holdfast.common.schedules.firings import Rate, parse_expression
from holdfast.common.schedules.schedule import schedule_request
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding, warn


def wal_reach_s(listing: str) -> int:
    """Return the seconds that the log covers, or 0 if that is unknown or it still has its first file.

    Each line has a file's modification time and its name. The result does not swing while the last file fills,
    unless that takes longer than the others did.
    """
    lines = (line.partition(" ") for line in listing.splitlines())
    files = sorted((name, int(time)) for time, _, name in lines if time.isdecimal())
    full = files[:-1]
    if len(full) < 2 or full[0][0].startswith("0" * 16):
        return 0
    return max((full[-1][1] - full[0][1]) * len(full) // (len(full) - 1), files[-1][1] - full[0][1], 0)


def check_wal_reach(spec: ClusterSpec, reaches_s: Sequence[int], now: datetime) -> Iterator[Finding]:
    """`reaches_s` has the known results of `wal_reach_s`."""
    request = schedule_request(spec)
    if not reaches_s or request is None or not request.enabled or (spec.continuous and not spec.continuous.paused):
        return
    firings = parse_expression(request.expression, request.timezone)
    interval = firings.interval if isinstance(firings, Rate) else firings.longest_gap(now)
    reach, hour = timedelta(seconds=max(reaches_s)), timedelta(hours=1)
    if interval and reach < interval:
        yield warn(
            "wal_too_short",
            f"etcd's write-ahead log covers about {reach / hour:.1f} h, but backups are up to {interval / hour:.1f} h "
            "apart: if the databases are damaged, the writes since the last backup may be lost",
            "Back up more often, turn on continuous backup, or raise etcd's --max-wals to at most 12.",
        )
