"""Publish the result of a freshness check: every change for programs, and what is news for people.

When a cluster's findings change, and with each message about them, Holdfast sends the EventBridge event
`Holdfast Freshness Changed`. It contains the cluster's entry from `holdfast freshness -o json` with those additions, or
`{"cluster_id": …, "state": "cleared"}`.
"""

import logging
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from holdfast.common.schedules.freshness import changes, codes
from holdfast.common.text.last_runs import (
    BACKUP_FAILED,
    CHANGE_FAILED,
    RUNS_OF_A_FAULT,
    RUNS_TO_COMPARE,
    RUNS_UNKNOWN,
    failing_backup,
)
from holdfast.errors import HoldfastError, TransientError
from holdfast.fleet.registry.unfinished import find_unfinished
from holdfast.fleet.status.rules.announcements import Decision, decide, from_codes
from holdfast.fleet.status.run_findings import CHANGE_UNFINISHED, run_findings, runs_unknown
from holdfast.models.freshness import Freshness, FreshnessChange, FreshnessReport
from holdfast.runs.audit.recording import record_alert
from holdfast.runs.services import Services

_LOG = logging.getLogger(__name__)


def announce(services: Services, report: FreshnessReport, threads: int) -> bool:
    """Return whether anything was published. Notes are saved last, so a crash repeats a message but loses none."""
    notes, now = services.freshness_notes, report.checked_at
    reported, announced = notes.reported_codes(), notes.announcements()

    def check(cluster: Freshness) -> tuple[Freshness, Decision]:
        name = cluster.cluster_id
        cluster, known = _with_runs(services, cluster, RUNS_OF_A_FAULT if name in reported else RUNS_TO_COMPARE)
        before = announced.get(name) or from_codes(cluster, reported.get(name, ()), now)
        return cluster, decide(cluster, before, now, known=known)

    with ThreadPoolExecutor(max_workers=threads) as pool:
        checked = list(pool.map(check, report.clusters))
    clusters = tuple(cluster for cluster, _ in checked)
    change = changes(FreshnessReport(checked_at=now, clusters=clusters), reported) or FreshnessChange(checked_at=now)
    news = _news(checked, change.stopped, now)
    messages = [each for each in (news, _without(change, news)) if each.worse or each.cleared]
    for message in messages:
        services.notifier.publish_freshness(message)

    changed = {each.cluster_id: codes(each) for each in change.worse} | dict.fromkeys(change.cleared, ())
    remembered = {cluster.cluster_id: decision.remembered for cluster, decision in checked}
    for name in sorted({*changed, *remembered, *announced}):
        if name in changed:
            _LOG.info("findings changed", extra={"cluster": name, "codes": changed[name]})
        if changed.get(name):
            record_alert(services, name, changed[name])
        if name in changed or remembered.get(name) != announced.get(name):
            notes.remember(name, changed.get(name, reported.get(name, ())), remembered.get(name))
    return bool(messages)


def _with_runs(services: Services, cluster: Freshness, limit: int) -> tuple[Freshness, set[str]]:
    """Add the findings that `status` takes from the runs. Also return the codes that need no message of their own."""
    if cluster.state == "unknown":
        return cluster, set()
    known = {CHANGE_FAILED, CHANGE_UNFINISHED}
    try:
        records = [each for each in services.runs.list(cluster.cluster_id, limit) if each.outcome]
        found = run_findings(records, find_unfinished(services, records), services.clock())
        if (failure := failing_backup(records)) and not failure.unpublished:
            known.add(BACKUP_FAILED)
    except HoldfastError as error:
        found = (runs_unknown(error),)
        if isinstance(error, TransientError):
            known.add(RUNS_UNKNOWN)
    return cluster.model_copy(update={"findings": (*found, *cluster.findings)}), known


def _news(checked: Sequence[tuple[Freshness, Decision]], stopped: Sequence[str], now: datetime) -> FreshnessChange:
    def having(*messages: str) -> tuple[Freshness, ...]:
        return tuple(cluster for cluster, decision in checked if decision.message in messages)

    cleared = tuple(each.cluster_id for each in having("all-clear"))
    return FreshnessChange(
        checked_at=now,
        worse=having("findings", "reminder"),
        reminded=tuple(each.cluster_id for each in having("reminder")),
        cleared=cleared,
        stopped=tuple(name for name in cleared if name in stopped),
    )


def _without(change: FreshnessChange, news: FreshnessChange) -> FreshnessChange:
    """Return the rest of a change, which only programs get."""
    covered = {*news.cleared, *(each.cluster_id for each in news.worse)}
    return FreshnessChange(
        checked_at=change.checked_at,
        worse=tuple(each for each in change.worse if each.cluster_id not in covered),
        cleared=tuple(name for name in change.cleared if name not in covered),
        stopped=tuple(name for name in change.stopped if name not in covered),
        is_known=True,
    )
