"""Check that schedules exist, target this stack, and fit the account's Lambda concurrency."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime
from typing import get_args

from holdfast.common.naming import schedule_name
from holdfast.common.schedules.schedule import continuous_requests, schedule_request, watch_request
from holdfast.common.text.name_lists import summarize
from holdfast.errors import InvalidInputError
from holdfast.fleet.registry.rules.demand import cluster_demand
from holdfast.fleet.status.rules.schedule_load import busiest_minute
from holdfast.models.cluster import ClusterSpec
from holdfast.models.installation import InstallationFacts, ScheduleState
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.schedule import CONTINUOUS_PURPOSES, Purpose, ScheduleRequest

# Warn if this many backups start at once. It is a tenth of the default concurrency quota of the whole account.
BURST_THRESHOLD = 100
# A concurrency quota up to this value counts as reduced. The default is 1,000, but a new account often has 10.
LOW_QUOTA_THRESHOLD = 100
# Warn if captures hold this share of the quota. Their invocations overlap, so the peaks are higher.
_CAPTURE_SHARE = 0.5


def schedule_findings(
    facts: InstallationFacts, specs: Sequence[ClusterSpec] | None, unreadable: Collection[str], *, now: datetime
) -> Iterator[Finding]:
    """Yield the findings.

    `specs` is None if the clusters could not be listed. `unreadable` are the ids of clusters that only a newer release
    can read.
    """
    expected, invalid = _desired_schedules(specs or ())
    if invalid:
        yield refuse(
            "schedule_invalid",
            f"the schedule of {summarize(invalid)} is invalid: {next(iter(invalid.values()))}",
            "Correct it, then: holdfast cluster apply -f FILE",
        )
    actual = {each.name: each for each in facts.schedules or ()}
    if specs is not None and facts.schedules is not None and facts.stack is not None:
        yield from _compare(expected, actual, facts.stack.outputs)
        registered = (*(spec.id for spec in specs), *unreadable)
        known = {schedule_name(each, purpose) for each in registered for purpose in get_args(Purpose)}
        yield from _orphans(actual.keys() - known, facts.stack.outputs.get("ScheduleGroup", ""))
    held = sum(cluster_demand(spec).slots for spec in specs or ())
    yield from _concurrency_findings(facts.concurrency, held, expected, actual, now)


def _desired_schedules(specs: Sequence[ClusterSpec]) -> tuple[dict[str, ScheduleRequest], dict[str, str]]:
    """Return the desired schedules by name, and the errors of invalid ones by cluster."""
    desired: dict[str, ScheduleRequest] = {}
    invalid: dict[str, str] = {}
    for spec in specs:
        try:
            requests = filter(None, (schedule_request(spec), watch_request(spec), *continuous_requests(spec)))
        except InvalidInputError as error:
            invalid[spec.id] = error.message
        else:
            desired |= {schedule_name(spec.id, each.purpose): each for each in requests}
    return desired, invalid


def _compare(
    expected: Mapping[str, ScheduleRequest], actual: Mapping[str, ScheduleState], outputs: Mapping[str, str]
) -> Iterator[Finding]:
    both = expected.keys() & actual.keys()
    problems = {
        "schedule_missing": (
            expected.keys() - actual.keys(),
            "EventBridge has no schedule for {}, although the cluster file defines one",
        ),
        "schedule_target_differs": (
            {name for name in both if actual[name].target != _target(expected[name].purpose, outputs)},
            "the schedule of {} does not target this stack's function",
        ),
        "schedule_disabled": (
            {name for name in both if expected[name].enabled and not actual[name].enabled},
            "the schedule of {} is disabled in EventBridge, although the cluster file does not set `paused: true`",
        ),
    }
    for code, (names, text) in problems.items():
        if names:
            yield refuse(
                code, text.format(summarize(names)), "Apply the cluster files again: holdfast cluster apply -f FILE"
            )


def _target(purpose: Purpose, outputs: Mapping[str, str]) -> str:
    function = purpose.capitalize() if purpose in CONTINUOUS_PURPOSES else "Start"
    return outputs.get(f"{function}FunctionArn", "")


def _orphans(names: Collection[str], group: str) -> Iterator[Finding]:
    if orphans := sorted(names):
        yield warn(
            "schedule_without_cluster",
            f"EventBridge has schedules for clusters that are not registered: {summarize(orphans)}",
            "Apply the cluster file or remove the schedule, because every run that it starts will fail: "
            f"aws scheduler delete-schedule --group-name {group} --name {orphans[0]}",
        )


def _concurrency_findings(
    concurrency: int | None,
    held: float,
    expected: Mapping[str, ScheduleRequest],
    actual: Mapping[str, ScheduleState],
    now: datetime,
) -> Iterator[Finding]:
    """Compare the quota with the slots `held` by captures, and the busiest minute. A backup holds one slot."""
    since = {name: each.changed_at for name, each in actual.items() if each.changed_at is not None}
    backups = [request for request in expected.values() if request.purpose == "backup"]
    load = busiest_minute(backups, since, now)
    spread_hint = "Set flexible_minutes in the schedules, to spread their starts."
    if concurrency and held >= _CAPTURE_SHARE * concurrency:
        yield warn(
            "concurrency_small",
            f"continuous backup keeps about {held:.0f} functions running, and this account can run only {concurrency} "
            "at once: at that limit, captures are dropped, and backups and restores have to wait",
            f"Raise continuous.every: below 1m, each cluster holds a function. Or raise the quota: "
            f"{_raise_quota(held)}",
        )
    elif load is not None and concurrency is not None and load.starts > concurrency - round(held):
        captures = f", and captures hold {held:.0f} of them" if round(held) else ""
        yield warn(
            "concurrency_small",
            f"{load.starts:.0f} backups begin in one minute ({load.moment:%a %H:%M} UTC), but this account can run "
            f"only {concurrency} functions at once{captures}: the remaining backups and all other functions have to "
            "wait",
            f"{spread_hint} Or raise the quota: {_raise_quota(held + load.starts)}",
        )
    elif load is not None and load.at_once >= BURST_THRESHOLD:
        yield warn(
            "schedules_at_once",
            f"{load.at_once} backups begin in the same minute ({load.moment:%a %H:%M} UTC), without a start window",
            spread_hint,
        )
    elif concurrency is not None and concurrency <= LOW_QUOTA_THRESHOLD:
        yield info(
            "concurrency_reduced",
            f"this account can run only {concurrency} functions at once, as is common for new accounts, which often "
            "also limit functions to 3,008 MB",
            f"To run more backups at once: {_raise_quota(concurrency)}",
        )


def _raise_quota(slots: float) -> str:
    """Return the command that requests the next thousand above twice these slots."""
    return (
        "aws service-quotas request-service-quota-increase --service-code lambda --quota-code L-B99A9384 "
        f"--desired-value {1000 * (int(slots / _CAPTURE_SHARE) // 1000 + 1)}"
    )
