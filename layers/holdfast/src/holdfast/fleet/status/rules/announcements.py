"""Decide when people hear of a cluster's findings: when a fault begins, gets worse, has lasted a week, or ends.

The message that is sent when a fault:

- begins: The failed backup's outcome, or the finding. If a scheduled backup fails because the cluster is broken, the
  message has the diagnosis and its first command. It waits at most 45 seconds for that.
- gets worse: The finding again: for each further member that is down; at 4, 16, 64 and 256 missed backups; at 90, 95
  and 98 % of etcd's quota; and 7, 2 and 0 days before a certificate expires.
- lasts: A reminder, one week after the last message about the cluster.
- comes back within a week: The finding again. It then stays open until the fault has been gone for three intervals of
  the schedule: at least a day, and at most a week. Backups that fail and recover repeatedly become `backup_flapping`.
- ends: The remaining findings, or an all-clear. There is no all-clear while `holdfast status` fails for the cluster.
"""

import zlib
from collections import Counter
from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Literal, NamedTuple

from holdfast.common.schedules.freshness import codes
from holdfast.common.text.last_runs import BACKUP_INCOMPLETE, BACKUP_WARNING, RUNS_UNKNOWN, without_numbers
from holdfast.models.freshness import Announcements, Freshness, KnownFault

_REMINDER_PERIOD = timedelta(days=7)
# A fault that comes back within this time is flapping.
_MEMORY = timedelta(days=7)
_MAX_STEPS = 20
# Separates a fault's name from one of the steps by which it has become worse.
_STEP = "+"


class Decision(NamedTuple):
    message: Literal["", "findings", "reminder", "all-clear"]
    remembered: Announcements | None


def decide(cluster: Freshness, before: Announcements | None, now: datetime, *, known: Collection[str] = ()) -> Decision:
    """Return the message that people need now, and what to pass as `before` to the next check.

    `known` are the codes that need no message when they first appear, because a run's outcome has announced them.
    """
    if cluster.is_briefly_unknown:
        return Decision("", before)
    present, earlier = _faults_of(cluster), before.faults if before else {}
    are_runs_unknown = RUNS_UNKNOWN in present
    faults = {name: _seen(earlier.get(name)) for name in present}
    is_worse = any(not faults[name].is_announced and code not in known for name, code in present.items())
    is_better = False
    for name in earlier.keys() - present.keys():
        fault, ended_at = earlier[name], earlier[name].ended_at or now
        if are_runs_unknown:
            faults[name] = fault
        elif fault.is_announced and fault.is_flapping and now - ended_at < _settling_time(cluster):
            faults[name] = fault.model_copy(update={"ended_at": ended_at})
        else:
            is_better |= fault.is_announced and _STEP not in name
            if now - ended_at < _MEMORY:
                faults[name] = KnownFault(ended_at=ended_at)

    was_open = any(each.is_announced or each.ended_at is None for each in earlier.values())
    last_message = before.at if before and was_open else now
    if present and (is_worse or is_better or now - last_message >= _REMINDER_PERIOD):
        faults |= {name: faults[name].model_copy(update={"is_announced": True}) for name in present}
        return Decision("findings" if is_worse or is_better else "reminder", Announcements(at=now, faults=faults))
    if before and not present:
        last_message = before.at
    remembered = Announcements(at=last_message, faults=faults) if faults else None
    is_settling = any(each.is_announced and _STEP not in name for name, each in faults.items())
    if is_better and not is_settling and not cluster.needs_attention:
        return Decision("all-clear", remembered)
    return Decision("", remembered)


def from_codes(cluster: Freshness, reported: Collection[str], now: datetime) -> Announcements | None:
    """Return what people know if an earlier release has reported these codes, and recorded nothing else."""
    names = {*reported, *(name for name, code in _faults_of(cluster).items() if code in reported)}
    return Announcements(at=now, faults=dict.fromkeys(names, KnownFault(is_announced=True))) if names else None


def _seen(earlier: KnownFault | None) -> KnownFault:
    if earlier is None:
        return KnownFault()
    return KnownFault(is_announced=earlier.is_announced, is_flapping=earlier.is_flapping or bool(earlier.ended_at))


def _settling_time(cluster: Freshness) -> timedelta:
    """Return how long a flapping fault must stay away. Most faults show only when a backup runs."""
    if cluster.expected_s is None:
        return timedelta(0)
    return min(_MEMORY, max(timedelta(days=1), 3 * timedelta(seconds=cluster.expected_s)))


def _faults_of(cluster: Freshness) -> dict[str, str]:
    """Map the name of each fault, and of each step by which it has become worse, to its finding's code."""
    faults: dict[str, str] = {}
    sizes: Counter[str] = Counter()
    to_announce = codes(cluster)
    for finding in cluster.findings:
        if finding.level == "info" or finding.code not in to_announce:
            continue
        name = finding.code
        if name in (BACKUP_WARNING, BACKUP_INCOMPLETE):  # these codes cover many different faults
            name += f":{zlib.crc32(without_numbers(finding.text).encode()):x}"
        sizes[name] += 1 + finding.escalation
        steps = [str(step) for step in range(1, min(sizes[name], _MAX_STEPS))]
        if finding.level == "refuse":
            steps.append("refuse")
        faults |= dict.fromkeys((name, *(f"{name}{_STEP}{step}" for step in steps)), finding.code)
    return faults
