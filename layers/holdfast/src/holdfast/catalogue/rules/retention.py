"""Decide which backups to keep, with a reason for each.

Only verified backups count, and the newest are never removed. Ages are relative to the newest verified backup, so
nothing expires while a schedule is stopped. The current time is used only to check whether a lock, or an import's
grace period, has expired.

A backup displaces only backups that have at least its doubts (assessment.py): one is removed only if the rules would
also remove it without the backups that may not displace it. The rules limit each such group, so doubts never stop
retention. After a long gap, old backups stay until several new ones exist, so that one wrong date cannot expire them
all.

Scheduled and manual backups count separately, or manual ones would displace the others while a schedule is paused. Each
period keeps its last backup, so that running retention again gives the same result.

The backups that a restore's plan names as lost stay for 30 days after that restore; of a longer series, the plan names
the newest ten. If it names the continuous log, the log's last backup and the points after that stay as long.

A backup with the doubt `unknown` displaces no other.

When the backups that do not count are removed:

- sealed but not verified, or damaged: once it is `unverified_days` days (default: 7) older than the newest verified
  backup, so you have time to inspect it. If a drill finds damage on 20 November, the days count from then; and a backup
  that still has its snapshot and manifest stays until a verification confirms the damage.
- unsealed, left by a run that crashed: once a newer verified backup exists.
- secrets bundles without a snapshot: by the next run. Bundles that are older than every remaining backup stay
  (`secrets_alone`), because the snapshots bucket may have been emptied or replaced.

The newest backup that passed a drill is also kept for up to 30 days after that drill, so that frequent backups cannot
push it out before the next drill.

Whatever the rule says, retention keeps held and locked backups, the current run's backup, and those that an unfinished
restore (for three days), a suspicious backup or a continuous log needs.
"""

from collections.abc import Callable, Collection, Hashable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from itertools import pairwise
from typing import Protocol

from holdfast.catalogue.rules.assessment import (
    BackupAssessment,
    assess_backups,
    is_restorable,
    is_verified,
    verified_entries,
    witnesses,
)
from holdfast.catalogue.rules.falls import kept_for_falls
from holdfast.catalogue.rules.rewinds import KEPT_DAYS, find_rewinds, kept_for_rewinds
from holdfast.common.text.figures import plural
from holdfast.models.backup import BackupEntry, Kind
from holdfast.models.plan import Finding
from holdfast.models.retention import RetentionRule, RetentionSpec, RuleName, Verdict

# An imported backup may already be older than any rule allows, so it is kept at least this long after its import.
IMPORT_GRACE = timedelta(days=7)
# An emergency backup has the writes that its restore discarded, so it is kept as long as those of a manual rewind.
_EMERGENCY_DAYS = KEPT_DAYS
_KINDS: tuple[Kind, ...] = ("recurring", "manual")
# Maps a time to the period that contains it, in UTC.
_PERIODS: Mapping[RuleName, Callable[[datetime], Hashable]] = {
    "hourly": lambda moment: (moment.date(), moment.hour),
    "daily": lambda moment: moment.date(),
    "weekly": lambda moment: moment.isocalendar()[:2],
    "monthly": lambda moment: (moment.year, moment.month),
    "yearly": lambda moment: moment.year,
}
_RULE_LABELS: dict[RuleName, str] = {"last": "the newest {number}", "days": "{days}"}
_REASONS: dict[RuleName, str] = {
    "last": "one of the newest {number}",
    "days": "no more than {days} older than the newest",
    "hourly": "the last of its hour",
    "daily": "the last of its day",
    "weekly": "the last of its week",
    "monthly": "the last of its month",
    "yearly": "the last of its year",
}


class Lock(Protocol):
    """The Object Lock state of an object: its retention date and legal hold."""

    @property
    def until(self) -> datetime | None: ...

    @property
    def held(self) -> bool: ...


def decide(
    entries: Sequence[BackupEntry],
    spec: RetentionSpec,
    *,
    now: datetime,
    current: str = "",
    locks: Mapping[str, Lock] | None = None,
    findings: Sequence[Finding] = (),
    last_drilled: str = "",
    damage_times: Mapping[str, datetime] | None = None,
    future_dated: Collection[str] = (),
    log_bases: Mapping[str, str] | None = None,
    unknown: Collection[str] = (),
    in_use: Mapping[str, str] | None = None,
) -> tuple[Verdict, ...]:
    """Return a verdict for every entry of one cluster, newest first.

    `current` is the backup that this run took, and `last_drilled` is the last one that passed a drill; both are kept.
    `locks` are keyed by backup id. If any finding has the level `refuse`, all verified backups are kept. The caller
    holds the cluster's lease, so an unsealed entry other than `current` must have been left by a run that has ended.
    `damage_times` has the times at which damage was found, by backup id. `log_bases` has the reason for each backup
    that the continuous log needs, and `in_use` for each that a restore needs. `future_dated` and `unknown` are as for
    `assess_backups`.
    """
    ranked = assess_backups(entries, future_dated=future_dated, unknown=unknown)
    pause_reason = next((each.text for each in findings if each.level == "refuse"), "")
    build = partial(
        _build_policy,
        spec=spec,
        current=current,
        pause_reason=pause_reason,
        last_drilled=last_drilled,
        future_dated=future_dated,
    )
    policy = build([each.entry for each in ranked])
    peer_policies: dict[Hashable, tuple[_Policy, list[BackupEntry]]] = {}

    def among_peers(assessment: BackupAssessment) -> _Policy:
        """Return the policy over only those backups that may displace this one."""
        key = (assessment.shortcomings, assessment.entry.state)
        if key not in peer_policies:
            peers = [each.entry for each in ranked if each.may_displace(assessment)]
            peer_policies[key] = build(peers), peers
        shared, peers = peer_policies[key]
        if not assessment.has("unknown"):
            return shared
        # Unknown backups are no peers of each other, so each one competes alone with those that stay.
        staying = [each for each in peers if each.backup_id in shared.rules or each.backup_id in shared.floor]
        return build(sorted((*staying, assessment.entry), key=lambda each: each.backup_id, reverse=True))

    def verdict(assessment: BackupAssessment) -> Verdict:
        entry = assessment.entry
        lock, damaged_at = (locks or {}).get(entry.backup_id), (damage_times or {}).get(entry.backup_id)
        first = policy.verdict(entry, lock, now, damaged_at)
        if log_bases and entry.backup_id in log_bases and not (first.kept_by or entry.held):
            return _kept(first, log_bases[entry.backup_id])
        if in_use and entry.backup_id in in_use and not first.keep:
            return _kept(first, in_use[entry.backup_id])
        return first if first.keep else among_peers(assessment).verdict(entry, lock, now, damaged_at)

    verdicts = [verdict(assessment) for assessment in ranked]
    kept = {each.backup_id for each in verdicts if each.keep}
    needed = kept_for_rewinds(find_rewinds(entries, future_dated), kept)
    needed |= kept_for_falls(ranked, kept)
    needed |= witnesses(ranked, {*kept, *needed})
    return tuple(_kept(each, needed[each.backup_id]) if each.backup_id in needed else each for each in verdicts)


def _kept(verdict: Verdict, reason: str) -> Verdict:
    return verdict.model_copy(update={"keep": True, "reason": reason})


def floor(entries: Sequence[BackupEntry], spec: RetentionSpec) -> tuple[BackupEntry, ...]:
    """Return the newest verified backups of each kind, which are kept regardless of the rules.

    Each kind is counted separately, so that manual backups cannot displace scheduled ones while a schedule is paused.
    """
    verified = sorted(verified_entries(entries), key=lambda entry: entry.backup_id, reverse=True)
    return tuple(entry for kind in _KINDS for entry in _counted(verified, kind)[: spec.keep_at_least])


def _counted(verified: Sequence[BackupEntry], kind: Kind) -> list[BackupEntry]:
    """Return the backups that the rule of one kind counts. Emergency backups have their own period."""
    return [entry for entry in verified if entry.kind == kind and not entry.emergency]


def successors(entries: Sequence[BackupEntry], spec: RetentionSpec) -> set[str]:
    """Return the ids of the backups that a rule keeps while the verified backup just before them expires."""
    ordered = sorted(entries, key=lambda entry: entry.backup_id, reverse=True)
    found: set[str] = set()
    for kind in _KINDS:
        verified = _counted(verified_entries(ordered), kind)
        kept = kept_by(spec.rule_of(kind), verified, at_least=spec.keep_at_least)
        pairs = pairwise(entry.backup_id for entry in verified)
        found.update(newer for newer, older in pairs if newer in kept and older not in kept)
    return found


def lock_reason(lock: Lock | None, now: datetime) -> str:
    """Return why the store would refuse a removal, or "". A lock that lasts until exactly `now` has expired."""
    if lock is None:
        return ""
    if lock.held:
        return "under a legal hold"
    return f"locked until {lock.until:%Y-%m-%dT%H:%M:%SZ}" if lock.until and lock.until > now else ""


@dataclass(frozen=True)
class _Policy:
    """The inputs of all verdicts.

    The ages of unverified backups are measured from `age_reference`. If there is no verified backup, it is None and
    every backup is kept.
    """

    spec: RetentionSpec
    current: str
    pause_reason: str
    floor: frozenset[str]
    newest_accepted: str
    accepted_fall: str
    restore_baseline: str
    last_drilled: str
    rules: Mapping[str, tuple[RuleName, ...]]
    newest_verified: str
    age_reference: datetime | None
    emergency_reference: datetime | None
    future_dated: Collection[str]

    def verdict(
        self, entry: BackupEntry, lock: Lock | None, now: datetime, damaged_at: datetime | None = None
    ) -> Verdict:
        verified = is_verified(entry.state)
        policy_reason = self._keep_reason(entry)
        keep_reason = (
            policy_reason
            or self._emergency_reason(entry)
            or (verified and self.pause_reason and f"removal is paused: {self.pause_reason}")
            or self._recent_damage_reason(damaged_at)
            or _recent_import_reason(entry, None if self.current in self.future_dated else now)
            or lock_reason(lock, now)
        )
        return Verdict(
            backup_id=entry.backup_id,
            kind=entry.kind,
            state=entry.state,
            size=entry.size,
            keep=bool(keep_reason),
            reason=keep_reason or self._removal_reason(entry),
            kept_by=self.rules.get(entry.backup_id, ()),
        )

    @property
    def _unverified_period(self) -> str:
        return plural(self.spec.unverified_days, "day")

    def _keep_reason(self, entry: BackupEntry) -> str:
        if entry.held:
            return "held by a person"
        if entry.backup_id == self.current:
            return "the backup of this run"
        return self._verified_keep_reason(entry) if is_verified(entry.state) else self._unverified_keep_reason(entry)

    def _verified_keep_reason(self, entry: BackupEntry) -> str:
        names = self.rules.get(entry.backup_id)
        if names:
            return why_kept(self.spec.rule_of(entry.kind), names, entry.kind)
        if entry.backup_id in self.floor:
            return f"{entry.kind}: one of the newest {self.spec.keep_at_least}, which are always kept"
        if entry.backup_id == self.last_drilled:
            return "the newest that passed a restore drill"
        if entry.backup_id == self.newest_accepted:
            return "the newest accepted backup, which is the baseline for newer ones"
        if entry.backup_id == self.accepted_fall:
            return "shows an accepted fall, so that it can recur without an alarm"
        if entry.backup_id == self.restore_baseline:
            return "the baseline for the backups after a restore"
        return ""

    def _unverified_keep_reason(self, entry: BackupEntry) -> str:
        if self.age_reference is None:
            return f"{entry.state}, and there is no verified backup"
        if self._has_no_age(entry):
            return ""
        if entry.backup_id > self.newest_verified:
            return f"{entry.state}, and newer than every verified backup"
        if entry.state != "unsealed" and not is_older_than(entry, self.age_reference, self.spec.unverified_days):
            return f"{entry.state}, and no more than {self._unverified_period} older than the newest verified one"
        return ""

    def _emergency_reason(self, entry: BackupEntry) -> str:
        if not (entry.emergency and is_restorable(entry.state)):
            return ""
        if self.emergency_reference and is_older_than(entry, self.emergency_reference, _EMERGENCY_DAYS):
            return ""
        return f"an emergency backup, kept for {_EMERGENCY_DAYS} days"

    def _has_no_age(self, entry: BackupEntry) -> bool:
        """A damaged backup that a wrong clock dated a year ahead must not keep its alarm on for that year."""
        return entry.state == "damaged" and entry.backup_id in self.future_dated

    def _recent_damage_reason(self, found_at: datetime | None) -> str:
        """Keep an old backup for a while after it was found damaged, because removal also deletes older versions."""
        days = self.spec.unverified_days
        if found_at is None or self.age_reference is None or self.age_reference - found_at > timedelta(days=days):
            return ""
        return f"damaged, and kept for {self._unverified_period} after the damage was found"

    def _removal_reason(self, entry: BackupEntry) -> str:
        if entry.emergency and is_restorable(entry.state):
            return f"an emergency backup, more than {_EMERGENCY_DAYS} days older than the newest verified one"
        if is_verified(entry.state):
            return why_removed(self.spec.rule_of(entry.kind), entry.kind)
        if entry.state == "unsealed":
            return "left behind by a run that did not finish: it has no manifest"
        if self._has_no_age(entry):
            return "damaged, and dated in the future by a wrong clock"
        return f"{entry.state}, and more than {self._unverified_period} older than the newest verified one"


def _recent_import_reason(entry: BackupEntry, now: datetime | None) -> str:
    """`now` is None if this run's clock is wrong, which must not cut the grace period short."""
    if entry.imported_at is None:
        return ""
    until = entry.imported_at + IMPORT_GRACE
    return f"imported, and kept until {until:%Y-%m-%dT%H:%M:%SZ}" if now is None or until > now else ""


def _build_policy(
    ordered: Sequence[BackupEntry],
    spec: RetentionSpec,
    current: str,
    pause_reason: str,
    last_drilled: str,
    future_dated: Collection[str],
) -> _Policy:
    verified = verified_entries(ordered)
    rules: dict[str, tuple[RuleName, ...]] = {}
    for kind in _KINDS:
        of_kind = _counted(verified, kind)
        rules |= kept_by(spec.rule_of(kind), of_kind, at_least=spec.keep_at_least)
    # Without an older backup, those that a restore undid would become the baseline and raise a false alarm.
    oldest_undone = min((entry.backup_id for entry in verified if entry.undone), default="")
    return _Policy(
        spec=spec,
        current=current,
        pause_reason=pause_reason,
        floor=frozenset(entry.backup_id for entry in floor(verified, spec)),
        newest_accepted=next((entry.backup_id for entry in verified if entry.accepted), ""),
        accepted_fall=next((entry.backup_id for entry in verified if entry.accepted and entry.fell_from), ""),
        restore_baseline=next((entry.backup_id for entry in verified if entry.backup_id < oldest_undone), ""),
        last_drilled=last_drilled,
        rules=rules,
        newest_verified=verified[0].backup_id if verified else "",
        age_reference=age_reference_time(verified, spec.unverified_days, at_least=spec.keep_at_least),
        emergency_reference=age_reference_time(verified, _EMERGENCY_DAYS, at_least=spec.keep_at_least),
        future_dated=future_dated,
    )


def kept_by(rule: RetentionRule, verified: Sequence[BackupEntry], *, at_least: int) -> dict[str, tuple[RuleName, ...]]:
    """Return the rules that keep each backup, by id. `verified` holds backups of one kind, newest first.

    Periods without a backup are not counted: a daily rule of 7 keeps the last seven days that have a backup.
    """
    rules_by_backup: dict[str, list[RuleName]] = {}
    for name, number in rule.active_rules.items():
        for entry in _kept_by_rule(name, number, verified, at_least):
            rules_by_backup.setdefault(entry.backup_id, []).append(name)
    return {backup: tuple(names) for backup, names in rules_by_backup.items()}


def _kept_by_rule(name: RuleName, number: int, verified: Sequence[BackupEntry], at_least: int) -> Sequence[BackupEntry]:
    if name == "last":
        return verified[:number]
    if name == "days":
        reference = age_reference_time(verified, number, at_least=at_least)
        return [] if reference is None else [entry for entry in verified if not is_older_than(entry, reference, number)]
    return _newest_per_period(_PERIODS[name], number, verified)


def _newest_per_period(
    period: Callable[[datetime], Hashable], number: int, verified: Sequence[BackupEntry]
) -> list[BackupEntry]:
    newest: dict[Hashable, BackupEntry] = {}
    for entry in verified:
        key = period(entry.taken_at)
        if key not in newest and len(newest) == number:
            break
        newest.setdefault(key, entry)
    return list(newest.values())


def is_older_than(entry: BackupEntry, reference: datetime, days: int) -> bool:
    """Return whether the backup was taken more than `days` before the given time."""
    return reference - entry.taken_at > timedelta(days=days)


def age_reference_time(verified: Sequence[BackupEntry], days: int, *, at_least: int) -> datetime | None:
    """Return the reference time from which ages are measured: that of the newest verified backup, if any.

    After a gap longer than `days`, the reference time advances only once `at_least` new backups exist. Otherwise a
    resumed schedule, or a single run whose clock is a year ahead, would expire all older backups at once.
    """
    reference = verified[0].taken_at if verified else None
    for after, before in pairwise(verified[:at_least]):
        if after.taken_at - before.taken_at > timedelta(days=days):
            reference = before.taken_at
    return reference


def describe_rule(rule: RetentionRule) -> str:
    """Describe a rule, such as `the newest 30, 90 days, 7 daily`."""
    return ", ".join(
        _RULE_LABELS.get(name, "{number} {name}").format(number=number, name=name, days=plural(number, "day"))
        for name, number in rule.active_rules.items()
    )


def summarize_retention(spec: RetentionSpec) -> str:
    """Describe the rules for a table cell."""
    return f"{describe_rule(spec)}; manual: {describe_rule(spec.manual)}" if spec.manual else describe_rule(spec)


def describe_retention(spec: RetentionSpec) -> str:
    """Describe the whole spec in one line."""
    manual = describe_rule(spec.manual) if spec.manual else "the same"
    return (
        f"recurring: {describe_rule(spec)}; manual: {manual}; at least {spec.keep_at_least} of each;"
        f" unverified: {plural(spec.unverified_days, 'day')}"
    )


def why_kept(rule: RetentionRule, names: tuple[RuleName, ...], kind: Kind) -> str:
    numbers = rule.active_rules
    return f"{kind}: " + ", ".join(
        _REASONS[name].format(number=numbers[name], days=plural(numbers[name], "day")) for name in names
    )


def why_removed(rule: RetentionRule, kind: Kind) -> str:
    return f"{kind}: beyond the rule's limit: {describe_rule(rule)}"
