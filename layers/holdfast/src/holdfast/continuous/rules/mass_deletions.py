"""Count a cluster's deletions from capture to capture, and decide when they deserve a notice.

A notice is due for a namespace, or for the configured number of objects. A capture sends it once the deletions have
stopped for 30 seconds, or after two minutes. Routine deletions and those in a gap of the log are not counted. If
sending fails, later captures retry for a day; one that dies while sending can cause a duplicate.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import Literal, NamedTuple

from holdfast.continuous.rules.deletion_text import SEVERAL, MassDeletion, describe_deletion
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.continuous_spec import NoticeDeletionsSpec
from holdfast.models.deletions import DeletedObjects, DeletionNotice, DeletionTally
from holdfast.objects.rules.generated import ROUTINE_RESOURCES

# A notice waits until the deletions have stopped for a while, so that it can name all of them, but not for long.
_QUIET, _MAX_WAIT = timedelta(seconds=30), timedelta(minutes=2)
# A capture that finds less than this part of the limit finds only what a busy cluster always deletes.
_BACKGROUND = 0.05
_FIRST_RETRY, _MAX_DOUBLINGS, _MAX_AGE = timedelta(seconds=45), 6, timedelta(days=1)
# The tally is part of an item in DynamoDB, which must stay small.
_MAX_ROWS, _MAX_NAMESPACES, _MAX_UNSENT = 200, 300, 5
_NAMESPACE, _RESOURCE = re.compile(r"(?:[a-z0-9][a-z0-9-]{0,62})?"), re.compile(r"[a-z0-9][a-z0-9.-]{0,150}")


class Change(NamedTuple):
    """An object's removal, or a write to a Namespace. `terminating` is one that follows the request to delete it."""

    revision: int
    key: ParsedKey
    action: Literal["removed", "created", "requested", "terminating"]


def count_deletions(
    tally: DeletionTally, changes: Iterable[Change], limit: NoticeDeletionsSpec, now: datetime
) -> DeletionTally:
    """Return the tally with one capture's changes."""
    rows = [each for each in tally.recent if tally.noticed_at or now - each.at <= limit.window]
    going, created, terminating = dict(tally.going), dict(tally.created), dict.fromkeys(tally.terminating)
    first: dict[tuple[str, str], int] = {}
    counts: Counter[tuple[str, str]] = Counter()
    for revision, (resource, namespace, name), action in changes:
        if resource != "namespaces":
            if resource not in ROUTINE_RESOURCES and (namespace in going or namespace not in terminating):
                first.setdefault((namespace, resource), revision)
                counts[namespace, resource] += 1
        elif action == "created":
            created[name] = revision
            terminating.pop(name, None)
        elif action == "removed":
            if terminating.pop(name, True):  # an encrypted Namespace hides the request, but its contents went first
                starts = [each.revision for each in rows if each.namespace == name]
                if starts := starts + [start for folder, start in first.items() if folder[0] == name]:
                    going.setdefault(name, min(starts))
        else:
            if action == "requested" and name not in terminating:
                going.setdefault(name, revision)
            terminating[name] = None
    going = dict([each for each in going.items() if _NAMESPACE.fullmatch(each[0])][:_MAX_NAMESPACES])
    is_mass = sum(count for folder, count in counts.items() if folder[0] not in going) >= _BACKGROUND * limit.objects
    is_active = is_mass or going != tally.going or any(namespace in going for namespace, _ in counts)
    is_reported = tally.is_reported and (is_mass or not _is_quiet(tally.active_at, now))
    rows += [
        DeletedObjects(at=now, revision=first[folder], namespace=folder[0], resource=folder[1], count=count)
        for folder, count in counts.items()
        if (folder[0] in going or not is_reported)
        and _NAMESPACE.fullmatch(folder[0])
        and _RESOURCE.fullmatch(folder[1])
    ]
    oldest = min((*going.values(), *(each.revision for each in rows)), default=None)
    recently = [(name, at) for name, at in created.items() if oldest and at > oldest and _NAMESPACE.fullmatch(name)]
    return DeletionTally(
        recent=_compacted(rows),
        going=going,
        created=dict(recently[-_MAX_NAMESPACES:]),
        terminating=tuple(filter(_NAMESPACE.fullmatch, terminating))[-_MAX_NAMESPACES:],
        noticed_at=tally.noticed_at or (now if going or _mass(rows, going, limit) else None),
        active_at=now if is_active else tally.active_at,
        is_reported=is_reported,
        unsent=tuple(each for each in tally.unsent if now - each.noticed_at < _MAX_AGE),
    )


def write_notice(
    tally: DeletionTally, cluster_id: str, limit: NoticeDeletionsSpec, now: datetime, *, is_encrypted: bool
) -> DeletionTally:
    """Turn the counted deletions into a notice once they have stopped, or have gone on for too long."""
    is_over = _is_quiet(tally.active_at, now)
    if tally.noticed_at is None or not (is_over or now - tally.noticed_at >= _MAX_WAIT):
        return tally
    mass = _mass(tally.recent, tally.going, limit)
    rows = [*mass, *(each for each in tally.recent if each.namespace in tally.going)]
    starts = (*tally.going.values(), *(each.revision for each in mass))
    if not starts:  # the limit has been raised meanwhile
        return tally.model_copy(update={"noticed_at": None})
    # The same command often deletes a few cluster-scoped objects, which reach no limit by themselves.
    since = min((tally.noticed_at, *(each.at for each in mass))) - _MAX_WAIT / 2
    rows += [each for each in tally.recent if not each.namespace and each.at >= since and each not in mass]
    deletion = MassDeletion(
        cluster_id=cluster_id,
        noticed_at=tally.noticed_at,
        revision=min(starts) - 1,
        deleted_namespaces=frozenset(tally.going),
        newer_namespaces=frozenset(name for name, revision in tally.created.items() if revision >= min(starts)),
        objects=rows,
        is_over=is_over,
        has_more_namespaces=len(tally.going) == _MAX_NAMESPACES,
        is_encrypted=is_encrypted,
    )
    update: dict[str, object] = {
        "recent": () if mass else tuple(each for each in tally.recent if each not in rows),
        "going": {},
        "noticed_at": None,
        "is_reported": not is_over and (bool(mass) or tally.is_reported),
        "unsent": (*tally.unsent, describe_deletion(deletion))[-_MAX_UNSENT:],
    }
    return tally.model_copy(update=update)


def after_break(tally: DeletionTally) -> DeletionTally:
    """Return the tally for a new timeline. What is already due is still reported, but no count continues over a gap."""
    return tally if tally.noticed_at else tally.model_copy(update={"recent": (), "created": {}})


def is_due(notice: DeletionNotice, now: datetime) -> bool:
    """Return whether to try to send a notice. The first pause also covers another capture that is still sending it."""
    pause = _FIRST_RETRY * (1 << min(max(notice.attempts - 1, 0), _MAX_DOUBLINGS))
    return notice.tried_at is None or now - notice.tried_at >= pause


def _is_quiet(active_at: datetime | None, now: datetime) -> bool:
    return active_at is None or now - active_at >= _QUIET


def _mass(rows: Sequence[DeletedObjects], going: dict[str, int], limit: NoticeDeletionsSpec) -> list[DeletedObjects]:
    """Return the deletions outside the deleted namespaces if they reach the limit, without the trickle before them."""
    rows = [each for each in rows if each.namespace not in going]
    by_minute: Counter[datetime] = Counter()
    for each in rows:
        by_minute[_minute(each.at)] += each.count
    if by_minute.total() < limit.objects:
        return []
    start = min(minute for minute, count in by_minute.items() if count >= _BACKGROUND * max(by_minute.values()))
    # The first few may have gone just before a capture.
    affected = {each.namespace for each in rows if each.at >= start and each.count >= _BACKGROUND * limit.objects}
    return [
        each for each in rows if each.at >= start or (each.namespace in affected and start - each.at <= _MAX_WAIT / 2)
    ]


def _compacted(rows: Sequence[DeletedObjects]) -> tuple[DeletedObjects, ...]:
    """Join the rows of one minute. If there are too many, the smallest lose their namespace, and then their kind."""
    rows = _joined(rows)
    for lost in ({"namespace": SEVERAL}, {"namespace": SEVERAL, "resource": SEVERAL}):
        if len(rows) > _MAX_ROWS:
            by_size = sorted(rows, key=lambda each: (bool(each.namespace), -each.count))  # cluster-scoped ones first
            kept = _MAX_ROWS // 2
            rows = _joined([*by_size[:kept], *(each.model_copy(update=lost) for each in by_size[kept:])])
    return tuple(rows)


def _joined(rows: Iterable[DeletedObjects]) -> list[DeletedObjects]:
    joined: dict[tuple[datetime, str, str], DeletedObjects] = {}
    for row in sorted(rows, key=lambda each: each.revision):
        place = _minute(row.at), row.namespace, row.resource
        other = joined.get(place)
        joined[place] = other.model_copy(update={"count": other.count + row.count}) if other else row
    return list(joined.values())


def _minute(moment: datetime) -> datetime:
    return moment.replace(second=0, microsecond=0)
