"""Reconstruct how schedules, roles and other settings changed over time, from the audit trail."""

import json
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from itertools import pairwise
from typing import Any

from holdfast.common.schedules.schedule import cron_expression, rate_expression
from holdfast.models.audit import ACCESS, Configuration
from holdfast.models.evidence import Grant, Period, ScheduleSpan, SettingChange


class History:
    def __init__(self, records: Iterable[Configuration]) -> None:
        self._records: dict[str, list[Configuration]] = {}
        # Each group's leaders, past and present. A leader is a cluster whose schedule backs up the whole group.
        self._leaders: dict[str, set[str]] = defaultdict(set)
        for record in sorted(records, key=lambda each: each.at):
            self._records.setdefault(record.subject, []).append(record)
            if group := _group_led_by(record):
                self._leaders[group].add(record.subject)

    def records(self, subject: str) -> list[Configuration]:
        """Return the subject's records, oldest first."""
        return self._records.get(subject, [])

    def predates(self, moment: datetime) -> bool:
        """Return whether the audit trail had begun by that time."""
        return any(records[0].at <= moment for records in self._records.values())

    def unregistered(self, cluster_id: str, period: Period) -> Iterator[Period]:
        """Yield the times from a removal of the cluster to its next registration, or to the end of the period.

        A cluster that was removed before the period and never came back has none.
        """
        records = self.records(cluster_id)
        for removal in (each for each in records if each.settings is None and each.at < period.end):
            back = next((each.at for each in records if each.at > removal.at), None)
            if (back or removal.at) > period.start:
                yield Period(start=removal.at, end=min(back or period.end, period.end))

    def logged(self, cluster_id: str, until: datetime) -> list[Period]:
        """Return the times before `until` in which continuous backup was enabled and not paused."""
        periods: list[Period] = []
        records = [each for each in self.records(cluster_id) if each.at < until]
        for record, end in zip(records, (*(each.at for each in records[1:]), until), strict=False):
            continuous = (record.settings or {}).get("continuous")
            if continuous is not None and not continuous.get("paused"):
                start = periods.pop().start if periods and periods[-1].end == record.at else record.at
                periods.append(Period(start=start, end=end))
        return periods

    def at(self, subject: str, moment: datetime) -> Configuration | None:
        """Return the record in force at that time."""
        records = self.records(subject)
        index = bisect_right(records, moment, key=lambda each: each.at)
        return records[index - 1] if index else None

    def last_settings(self, subject: str, until: datetime) -> dict[str, Any]:
        """Return the subject's last settings before `until`, even if the subject was removed.

        Falls back to its earliest settings.
        """
        recorded = [(each.at, each.settings) for each in self.records(subject) if each.settings]
        return next((settings for at, settings in reversed(recorded) if at < until), recorded[0][1] if recorded else {})

    def schedules(self, cluster_id: str, period: Period) -> tuple[ScheduleSpan, ...]:
        """Return the cluster's schedules in the period. A cluster without a schedule uses its group's."""
        groups = {(each.settings or {}).get("group", "") for each in self.records(cluster_id)}
        leaders = sorted({leader for group in groups for leader in self._leaders[group]})
        changes = {each.at for subject in (cluster_id, *leaders) for each in self.records(subject)}
        spans: list[ScheduleSpan] = []
        # Start before the period, to find out who set the schedule that was in force when it began.
        for start, end in pairwise(sorted({at for at in changes if at < period.end} | {period.end})):
            record = self._schedule_record(cluster_id, leaders, start)
            if record is None:
                continue
            span = _span(record, start, end)
            if spans and _continues(spans[-1], span):
                span = spans.pop().model_copy(update={"end": end})
            spans.append(span)
        return tuple(span for span in spans if span.end > period.start)

    def _schedule_record(self, cluster_id: str, leaders: list[str], moment: datetime) -> Configuration | None:
        own_record = self.at(cluster_id, moment)
        if own_record is None or own_record.settings is None:
            return None
        if "schedule" in own_record.settings or "group" not in own_record.settings:
            return own_record
        candidates = (self.at(leader, moment) for leader in leaders)
        return next(
            (each for each in candidates if each and _group_led_by(each) == own_record.settings["group"]), own_record
        )

    def grants(self, period: Period) -> tuple[Grant, ...]:
        """Return who had which roles in the access file during the period."""
        changes = {each.at for each in self.records(ACCESS) if each.at in period}
        by_entry: dict[str, list[Grant]] = defaultdict(list)
        for start, end in pairwise(sorted(changes | {period.start, period.end})):
            record = self.at(ACCESS, start)
            settings = (record.settings if record else None) or {}
            for entry in (*settings.get("people", ()), *settings.get("groups", ())):
                grants = by_entry[json.dumps(entry, sort_keys=True)]
                since = grants.pop().start if grants and grants[-1].end == start else start
                identities = (*entry.get("iam", ()), *entry.get("slack", ()))
                grants.append(
                    Grant(start=since, end=end, name=entry["name"], roles=_roles(entry), identities=identities)
                )
        all_grants = (grant for grants in by_entry.values() for grant in grants)
        return tuple(sorted(all_grants, key=lambda each: (each.name, each.start)))

    def changes(self, subject: str, period: Period) -> Iterator[SettingChange]:
        """Yield one change for each setting that a record in the period changed."""
        before = None
        for record in self.records(subject):
            for setting, old, new in _differences(before, record.settings) if record.at in period else ():
                yield SettingChange(
                    subject=subject,
                    at=record.at,
                    by=record.by,
                    observed=record.observed,
                    setting=setting,
                    before=old,
                    after=new,
                )
            before = record.settings


def _roles(entry: Mapping[str, Any]) -> tuple[str, ...]:
    roles = list(entry.get("roles", ()))
    for limited in entry.get("limited_roles", ()):
        scope = (*limited.get("clusters", ()), *(f"the group {name}" for name in limited.get("groups", ())))
        roles += [f"{role} (only {', '.join(scope)})" for role in limited["roles"]]
    return tuple(roles)


def _group_led_by(record: Configuration) -> str:
    settings = record.settings or {}
    return str(settings.get("group", "")) if settings.get("schedule", {}).get("group") else ""


def _span(record: Configuration, start: datetime, end: datetime) -> ScheduleSpan:
    schedule = (record.settings or {}).get("schedule")
    if not schedule:
        return ScheduleSpan(start=start, end=end, by=record.by)
    return ScheduleSpan(
        start=start,
        end=end,
        expression=rate_expression(schedule["rate"]) if "rate" in schedule else cron_expression(schedule["cron"]),
        timezone=schedule.get("timezone", "UTC"),
        flexible_minutes=schedule.get("flexible_minutes", 0),
        paused=schedule.get("paused", False),
        by=record.by,
    )


def _continues(earlier: ScheduleSpan, later: ScheduleSpan) -> bool:
    ignored = {"start", "end", "by"}
    return earlier.end == later.start and earlier.model_dump(exclude=ignored) == later.model_dump(exclude=ignored)


def _differences(before: Mapping[str, Any] | None, after: Mapping[str, Any] | None) -> list[tuple[str, str, str]]:
    if before is None or after is None:
        return [] if before is after else [("added" if before is None else "removed", "", "")]
    old, new = dict(_flatten(before)), dict(_flatten(after))
    changed = sorted(name for name in old.keys() | new.keys() if old.get(name) != new.get(name))
    return [(name, old.get(name, "unset"), new.get(name, "unset")) for name in changed]


def _flatten(value: object, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield dotted paths and values. Named list items, such as people and nodes, appear in the path by name."""
    if isinstance(value, list) and all(isinstance(item, dict) and "name" in item for item in value):
        value = {item["name"]: {key: each for key, each in item.items() if key != "name"} or True for item in value}
    if isinstance(value, Mapping):
        for name, inner in value.items():
            yield from _flatten(inner, f"{path}.{name}" if path else name)
    else:
        yield path, value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
