"""Compare two versions of a cluster file, and name each protection that the newer one turns off or shortens."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta

from holdfast.common.schedules.firings import Cron, Rate, parse_expression
from holdfast.common.schedules.groups import is_group_leader, with_effective_schedules
from holdfast.common.schedules.schedule import schedule_request, watch_request
from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import summarize
from holdfast.fleet.status.rules.schedule_warnings import retained_span
from holdfast.models.base import Model
from holdfast.models.cluster import ClusterSpec
from holdfast.models.retention import RetentionRule
from holdfast.models.storage import StorageSpec
from holdfast.runs.rules.storage_locations import storage_locations

_ENCRYPTION_RANK = {"bucket": 0, "s3": 1, "kms": 2}


class Weakening(Model):
    """A protection that a cluster file turns off or shortens. `field` is the path of the setting in the file."""

    field: str
    text: str


type _Changes = Iterator[tuple[str, str]]


def weakened_protections(
    before: ClusterSpec,
    after: ClusterSpec,
    others: Sequence[ClusterSpec] = (),
    *,
    now: datetime,
    former: Sequence[ClusterSpec] | None = None,
) -> tuple[Weakening, ...]:
    """Return what `after` weakens. `others` are the registered clusters, one of which may schedule the group.

    If the others change at the same time, `others` are their new versions, and `former` the old ones.
    """
    others = [each for each in others if each.id != after.id]
    old = with_effective_schedules([before, *(others if former is None else former)])[0]
    new = with_effective_schedules([after, *others])[0]
    changes = [*_schedule(old, new, now), *_group(before, after, others)]
    changes += (change for compare in _COMPARISONS for change in compare(before, after))
    return tuple(Weakening(field=field, text=text) for field, text in changes)


def _schedule(before: ClusterSpec, after: ClusterSpec, now: datetime) -> _Changes:
    old, new = schedule_request(before), schedule_request(after)
    if old is None or not old.enabled:
        return
    if new is None:
        yield "schedule", "scheduled backups are turned off"
        return
    if not new.enabled:
        yield "schedule.paused", "scheduled backups are paused, and no alarm fires for late ones"
        return
    if new.adopt and not old.adopt:
        yield "schedule.adopt", "the schedule takes no snapshots of its own any more; it adopts the cluster's"
    if old.expression == new.expression:
        return
    old_gap, new_gap = (_longest_gap(parse_expression(each.expression, each.timezone), now) for each in (old, new))
    if old_gap and (new_gap is None or new_gap > old_gap):
        longest = _span(new_gap) if new_gap else "more than a year"
        yield "schedule", f"the longest time between backups grows from {_span(old_gap)} to {longest}"
    # The same number of more frequent backups does not reach as far back.
    old_reach, new_reach = retained_span(before.retention, old, now), retained_span(after.retention, new, now)
    if new_reach < old_reach:
        yield "retention", f"with this schedule, backups reach back {_span(new_reach)} instead of {_span(old_reach)}"


def _longest_gap(firings: Cron | Rate, now: datetime) -> timedelta | None:
    return firings.interval if isinstance(firings, Rate) else firings.longest_gap(now)


def _group(before: ClusterSpec, after: ClusterSpec, others: Sequence[ClusterSpec]) -> _Changes:
    def scheduled(spec: ClusterSpec) -> set[str]:
        specs = with_effective_schedules([spec, *others])[1:]
        return {each.id for each in specs if each.schedule and not each.schedule.paused}

    if is_group_leader(before) and (dropped := scheduled(before) - scheduled(after)):
        yield "schedule.group", f"scheduled backups stop for the group's other clusters: {summarize(dropped)}"


def _version_watch(before: ClusterSpec, after: ClusterSpec) -> _Changes:
    old, new = watch_request(before), watch_request(after)
    if old is None or not old.enabled:
        return
    if new is None or not new.enabled:
        yield "version_watch", "an upgrade no longer starts a backup"
        return
    old_span, new_span = (parse_expression(each.expression, each.timezone).shortest_span(1) for each in (old, new))
    if new_span > old_span:
        yield "version_watch.every", f"the version is checked every {_span(new_span)} instead of {_span(old_span)}"


def _retention(before: ClusterSpec, after: ClusterSpec) -> _Changes:
    old, new = before.retention, after.retention
    yield from _lowered("retention", old, new, (*RetentionRule.model_fields, "keep_at_least", "unverified_days"))
    if old.manual or new.manual:
        rules = old.rule_of("manual"), new.rule_of("manual")
        yield from _lowered("retention.manual", *rules, tuple(RetentionRule.model_fields))


def _lowered(section: str, old: RetentionRule, new: RetentionRule, names: Sequence[str]) -> _Changes:
    for name in names:
        if (value := getattr(new, name)) < (former := getattr(old, name)):
            yield f"{section}.{name}", f"falls from {former} to {value}, so the next backup may remove older ones"


def _lock(before: ClusterSpec, after: ClusterSpec) -> _Changes:
    old, new = before.lock, after.lock
    if old and not new:
        yield "lock", "new backups are no longer locked"
    if old and new and new.days < old.days:
        yield "lock.days", f"new backups are locked for {plural(new.days, 'day')} instead of {old.days}"
    if old and new and (old.mode, new.mode) == ("compliance", "governance"):
        yield "lock.mode", "an administrator can remove the locks of new backups (governance instead of compliance)"


def _continuous(before: ClusterSpec, after: ClusterSpec) -> _Changes:
    old, new = before.continuous, after.continuous
    if old and not new:
        yield "continuous", "continuous backup is turned off"
    if not old or not new:
        return
    if new.paused and not old.paused:
        yield "continuous.paused", "continuous backup is paused"
    if new.interval > old.interval:
        yield "continuous.every", f"changes are captured every {new.every} instead of {old.every}"
    if new.window < old.window:
        yield "continuous.keep", f"points stay recoverable for {new.keep} instead of {old.keep}"
    was, now = old.notice_deletions, new.notice_deletions
    if was and not now:
        yield "continuous.notice_deletions", "mass deletions are no longer reported"
    if was and now and now.objects > was.objects:
        yield "continuous.notice_deletions.objects", f"a notice takes {now.objects} deletions instead of {was.objects}"
    if was and now and now.window < was.window:
        yield "continuous.notice_deletions.within", f"deletions are counted over {now.within} instead of {was.within}"


def _checks(before: ClusterSpec, after: ClusterSpec) -> _Changes:
    if before.compare_members and not after.compare_members:
        yield "compare_members", "new backups are no longer compared with the etcd members"
    old, new = before.drill, after.drill
    if new.paused and not old.paused:
        yield "drill.paused", "scheduled drills are turned off"
    if old.older and not new.older:
        yield "drill.older", "older backups are no longer drilled"
    if old.target_seconds and new.target_seconds is None:
        yield "drill.target_seconds", "a slow drill no longer causes a warning"
    elif old.target_seconds and new.target_seconds and new.target_seconds > old.target_seconds:
        yield "drill.target_seconds", f"a drill may take {new.target_seconds} s instead of {old.target_seconds} s"


def _access(before: ClusterSpec, after: ClusterSpec) -> _Changes:
    old, new = before.transport, after.transport
    if after.objects_only and not before.objects_only:
        yield "driver", "backups contain only the API's objects, and no longer the database"
    if old.runs_commands and not new.runs_commands:
        yield "transport", "backups no longer contain the secrets bundles, with the CA and the encryption keys"
    if old.can_restore and not new.can_restore:
        yield "transport", "Holdfast can no longer restore the control plane"
    if old.kind == new.kind and not new.open_tags and len(new.addresses) < len(old.addresses):
        noun, field = ("node", "transport.nodes") if old.node_names else ("endpoint", "transport.endpoints")
        yield field, f"backups and restores use {plural(len(new.addresses), noun)} instead of {len(old.addresses)}"
    if before.gkectl and after.gkectl and before.gkectl.config and not after.gkectl.config:
        yield "gkectl.config", "Holdfast can no longer restore the admin cluster"
    if before.gkectl and after.gkectl and before.gkectl.user_cluster != after.gkectl.user_cluster:
        yield "gkectl.user_cluster", f"{before.gkectl.user_cluster or 'the admin cluster'} is no longer backed up"


def _storage(before: ClusterSpec, after: ClusterSpec) -> _Changes:
    old, new = before.storage or StorageSpec(), after.storage or StorageSpec()
    if storage_locations(before) != storage_locations(after):
        yield "storage", "backups that stay in the old location are no longer found"
    if new.bucket and not old.bucket:
        yield "storage.bucket", "the installation's copies, if it has any, do not include this bucket"
    if _ENCRYPTION_RANK[new.encryption.kind] < _ENCRYPTION_RANK[old.encryption.kind]:
        yield "storage.encryption.kind", f"uploads no longer request encryption of kind {old.encryption.kind}"
    switches: Mapping[str, tuple[bool, bool, str]] = {
        "object_lock": (old.object_lock, new.object_lock, "the store no longer enforces holds"),
        "conditional_puts": (old.conditional_puts, new.conditional_puts, "the store no longer refuses overwrites"),
        "checksums": (old.checksums != "none", new.checksums != "none", "the store no longer checks uploads"),
        "allow_http": (not old.allow_http, not new.allow_http, "backups may cross the network unencrypted"),
    }
    yield from ((f"storage.{name}", text) for name, (was_on, is_on, text) in switches.items() if was_on and not is_on)


_COMPARISONS: tuple[Callable[[ClusterSpec, ClusterSpec], _Changes], ...] = (
    _version_watch,
    _retention,
    _lock,
    _continuous,
    _checks,
    _access,
    _storage,
)


def _span(span: timedelta) -> str:
    minutes = span // timedelta(minutes=1)
    if minutes % (24 * 60) == 0 or minutes >= 10 * 24 * 60:
        return plural(span.days, "day")
    return plural(minutes // 60, "hour") if minutes % 60 == 0 or minutes >= 600 else plural(minutes, "minute")
