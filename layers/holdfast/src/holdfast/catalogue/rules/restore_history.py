"""A cluster's restore history. Each entry is the name of an empty object, so one LIST reads it all.

    <cluster>/restores/<serial>.<revision>.<run>.entry
    <cluster>/restores/dropped/<run>.<backup or timeline>.entry    has writes that this restore gave up

A run adds its entry just before its point of no return, so a restore that fails later counts too. The history is in the
bucket because it must outlive the table, and outside the catalogue because it cannot be rebuilt from the backups.

Revisions increase, so no client mistakes old data for new. Older revisions are marked compacted. This needs etcd
3.4.27, 3.5.10 or 3.6 on all members, or a mixture; otherwise Holdfast relies on restarting kubelets and controllers.
The new revision is at least 10,000 times the Unix time, and a billion above the highest that Holdfast has issued or
seen.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

# Leaves room for any bump in etcd's 64 bits. A higher revision can only come from a damaged or forged object.
MAX_REVISION = 10**18 - 1
_NAME = re.compile(r"([0-9]{1,18})\.([0-9]{1,18})\.([A-Za-z0-9_-]{1,80})\.entry")
_DROPPED = re.compile(r"dropped/([A-Za-z0-9_-]{1,80})\.([^/]+)\.entry")


@dataclass(frozen=True, order=True)
class PastRestore:
    """`serial` orders the restores. `revision` is the highest one that the run issued or found in the cluster."""

    serial: int
    revision: int
    run_id: str


def history_prefix(cluster_id: str) -> str:
    return f"{cluster_id}/restores/"


def history_key(cluster_id: str, restore: PastRestore) -> str:
    return f"{history_prefix(cluster_id)}{restore.serial}.{restore.revision}.{restore.run_id}.entry"


def parse_history(cluster_id: str, keys: Iterable[str]) -> tuple[PastRestore, ...]:
    """Return the restores, oldest first. Keys that Holdfast did not write are ignored."""
    matches = (_NAME.fullmatch(key.removeprefix(history_prefix(cluster_id))) for key in keys)
    return tuple(sorted(PastRestore(int(match[1]), int(match[2]), match[3]) for match in matches if match))


def last_serial(history: Sequence[PastRestore]) -> int:
    return max((each.serial for each in history), default=0)


def next_serial(history: Sequence[PastRestore], now: datetime) -> int:
    """Return a serial above all earlier ones: despite a wrong clock or lost entries, though not despite both."""
    return max(last_serial(history) + 1, int(now.timestamp()))


def dropped_key(cluster_id: str, run_id: str, name: str) -> str:
    return f"{history_prefix(cluster_id)}dropped/{run_id}.{name}.entry"


def parse_dropped(cluster_id: str, stored_at: Mapping[str, datetime], since: datetime) -> dict[str, str]:
    """Return the run that dropped each backup or timeline since then. A run that was rolled back dropped nothing."""
    history = parse_history(cluster_id, (key for key, at in stored_at.items() if at >= since))
    runs = {each.run_id for each in history}
    matches = (_DROPPED.fullmatch(key.removeprefix(history_prefix(cluster_id))) for key in stored_at)
    return {match[2]: match[1] for match in matches if match and match[1] in runs}
