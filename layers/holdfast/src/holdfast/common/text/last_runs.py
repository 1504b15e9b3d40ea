"""Derive findings from a cluster's last runs. A failure counts until a later run succeeds."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta

from holdfast.common.text.figures import moment
from holdfast.common.text.listing import GAPS_HINT
from holdfast.common.text.step_labels import JOB_NAMES
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.run import Outcome, RunRecord
from holdfast.models.text import sanitize

BACKUP_FAILED, CHANGE_FAILED = "backup_failed", "change_failed"
BACKUP_INCOMPLETE, BACKUP_WARNING, RUNS_UNKNOWN = "backup_incomplete", "backup_warning", "runs_unknown"
# How many of the newest runs show whether backups are failing.
RUNS_TO_COMPARE = 20
# How many show the history of a fault: four days of hourly backups.
RUNS_OF_A_FAULT = 100
# Longer than the longest interval between freshness checks.
_MAX_MESSAGE_LENGTH = 200
# These refusals only mean that another run was in progress, or has already done the work.
_HARMLESS_CODES = frozenset(("lease_held", "cluster_being_changed", "own_snapshot_known"))


def last_failures(records: Iterable[RunRecord]) -> tuple[Finding, ...]:
    """Return `backup_failed` and `change_failed` findings for the latest failures since the last success."""
    outcomes = [each.outcome for each in records if each.outcome is not None]
    findings: dict[str, Finding] = {}
    for outcome in _failed_since_success(sorted(outcomes, key=lambda each: each.finished_at, reverse=True)):
        if outcome.has_only_skipped_upkeep:
            break
        code = BACKUP_FAILED if outcome.job == "backup" else CHANGE_FAILED
        findings.setdefault(code, _finding(code, outcome))
    return tuple(findings.values())


def failing_backup(records: Iterable[RunRecord]) -> Outcome | None:
    """Return the last backup's outcome if it failed."""
    outcomes = [each.outcome for each in records if each.outcome is not None and each.job == "backup"]
    return next(_failed_since_success(sorted(outcomes, key=lambda each: each.finished_at, reverse=True)), None)


def compared_with_earlier(outcome: Outcome, records: Iterable[RunRecord]) -> Outcome:
    """Mark an outcome that repeats what people know from an earlier backup, or that ends a failure."""
    if outcome.read_again or outcome.is_merge or outcome.imported:
        return outcome
    others = [each for each in records if each.run_id != outcome.run_id]
    backups, earlier = _backups(others), failing_backup(others)
    recoveries = [each for each in _recent(backups, outcome.finished_at) if each.recovered]
    if outcome.error is None:
        marks = {"recovered": bool(earlier), "flapping": bool(earlier and recoveries)}
        return outcome.model_copy(update=marks | {"repeated": _repeats_loss(outcome, backups)})
    if earlier is None and recoveries and is_routine_outcome(recoveries[0]):  # people have not heard of a recovery
        earlier = next((each for each in backups if each.error), None)
    if earlier is None or earlier.error is None:
        return outcome
    is_same = (outcome.error.code, outcome.phase) == (earlier.error.code, earlier.phase)
    if outcome.error.code == "unclassified":
        is_same = outcome.error.message == earlier.error.message
    return outcome.model_copy(update={"repeated": is_same and _is_known_failure(earlier)})


def _backups(records: Iterable[RunRecord]) -> list[Outcome]:
    """Return the outcomes of the runs that tried to back up the cluster, newest first."""
    outcomes = (each.outcome for each in records if each.outcome and each.job == "backup")
    own = (each for each in outcomes if not (each.read_again or each.is_merge or each.imported))
    tried = (each for each in own if each.figures or (each.error and each.error.code not in _HARMLESS_CODES))
    return sorted(tried, key=lambda each: each.finished_at, reverse=True)


def _recent(backups: Sequence[Outcome], now: datetime) -> Iterator[Outcome]:
    """Yield those of the last day. For rarer schedules, yield the last four, unless they are over a week old."""
    for index, each in enumerate(backups):
        if now - each.finished_at < timedelta(days=7 if index < 4 else 1):
            yield each


def _repeats_loss(outcome: Outcome, backups: Sequence[Outcome]) -> bool:
    last = next((each for each in backups if each.error is None), None)
    if outcome.lost_data is None or last is None or last.lost_data is None or last.unpublished:
        return False
    return outcome.lost_data.last_good == last.lost_data.last_good


def _is_known_failure(outcome: Outcome) -> bool:
    return outcome.kind == "recurring" and not outcome.unpublished


def explains_lateness(records: Iterable[RunRecord], expected_s: int | None, now: datetime) -> bool:
    """Return whether the overdue backup ran and failed, and that failure was announced.

    `expected_s` is the age at which a backup is overdue. An older failure does not explain why no run has followed.
    """
    last = failing_backup(records)
    return (
        last is not None and _is_known_failure(last) and (now - last.finished_at).total_seconds() <= (expected_s or 0)
    )


def is_routine_outcome(outcome: Outcome) -> bool:
    """Return whether a scheduled run has nothing new for people. Its warnings are announced as findings."""
    if outcome.kind != "recurring" or (outcome.recovered and not outcome.flapping):
        return False
    if outcome.lost_data:
        return outcome.repeated
    return outcome.error is None or outcome.repeated or outcome.error.code in _HARMLESS_CODES


def last_gaps(records: Iterable[RunRecord]) -> tuple[Finding, ...]:
    """Return a `backup_incomplete` finding if the latest backup could not list every kind."""
    backups = (each.outcome for each in records if each.job == "backup" and each.outcome and each.outcome.figures)
    last = max(backups, key=lambda each: each.finished_at, default=None)
    if last is None or not last.unlisted:
        return ()
    return (refuse(BACKUP_INCOMPLETE, f"the last backup could not list {last.unlisted}", GAPS_HINT),)


def lasting_warnings(records: Iterable[RunRecord]) -> Iterator[Finding]:
    """Yield a finding for each warning that the last two backups share, and that no other finding reports."""
    succeeded = [each for each in _backups(records) if each.error is None]
    if len(succeeded) < 2:
        return
    last, earlier = succeeded[0], set(map(without_numbers, succeeded[1].other_warnings))
    for text in last.other_warnings:
        if without_numbers(text) in earlier:
            yield warn(BACKUP_WARNING, sanitize(text, 500), f"See the run: holdfast run show {last.run_id}")


def without_numbers(text: str) -> str:
    """Drop the words with digits, such as ids, times and sizes, in which two reports of one fault differ."""
    return " ".join(word for word in text.split() if not any(map(str.isdigit, word)))


def flapping_backups(records: Iterable[RunRecord], now: datetime) -> Iterator[Finding]:
    """Yield a finding while backups keep failing and recovering."""
    backups = _backups(records)
    last = next((each for each in backups if each.error), None)
    if last and last.error and any(each.flapping for each in _recent(backups, now)):
        text = f"backups fail intermittently, most recently at {moment(last.finished_at)} [{last.error.display_code}]"
        yield warn("backup_flapping", text, f"See the cause: holdfast run show {last.run_id}")


def _failed_since_success(outcomes: Iterable[Outcome]) -> Iterator[Outcome]:
    """Yield the failures since the last success, newest first.

    Runs that only verify an existing backup, merge a point or import a file are skipped, because they never contact
    the cluster. An object restore repairs neither backups nor the control plane, so it ends only failures of its kind.
    """
    are_objects_restored = False
    for outcome in outcomes:
        if outcome.read_again or outcome.is_merge or outcome.imported:
            continue
        if outcome.job == "restore-objects" and (are_objects_restored or outcome.status == "succeeded"):
            are_objects_restored = True
            continue
        if outcome.status == "succeeded":
            if outcome.job == "backup" and outcome.backup_id is None:
                continue  # nothing was due
            return
        # A refused restore changed nothing, and its requester already knows.
        refused = outcome.status == "refused" and outcome.job != "backup"
        if outcome.error is not None and outcome.error.code not in _HARMLESS_CODES and not refused:
            yield outcome


def _finding(code: str, outcome: Outcome) -> Finding:
    error = outcome.error
    detail = f": {sanitize(error.message, _MAX_MESSAGE_LENGTH)} [{error.display_code}]" if error else ""
    hint = (error.hint if error else "") or f"holdfast run show {outcome.run_id}"
    return refuse(code, f"{_what_failed(outcome)} at {moment(outcome.finished_at)}{detail}", hint)


def _what_failed(outcome: Outcome) -> str:
    if outcome.kept_backup == "unlocked":
        return "the last backup is verified, but its run failed before locking it"
    if outcome.kept_backup == "complete":
        return f"the last backup is verified, but its run failed in phase {outcome.phase}"
    return f"the last {JOB_NAMES[outcome.job]} failed"
