"""The results of an object restore, read from its journal.

In the HTTP API, a run's results are in the step `compare-objects`.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence

from holdfast.common.text.figures import plural
from holdfast.errors import PermanentError
from holdfast.models.object_restore import ObjectReport, PlannedObject, RestoredObject
from holdfast.models.restore import RestorePlan, StepRecord
from holdfast.objects.rules.generated import LEFT_OUT
from holdfast.objects.rules.readiness import AWAITS_CONSUMER
from holdfast.objects.rules.summary import format_reasons

# A Lambda function's response is limited to 6 MB.
_MAX_LISTED = 2_000


def results_of(records: Iterable[StepRecord]) -> dict[int, RestoredObject]:
    """Return the latest result of each object, by its position in the plan."""
    results: dict[int, RestoredObject] = {}
    for record in sorted(records, key=lambda each: each.attempt):
        results |= ObjectReport.model_validate(record.report).objects
    return dict(sorted(results.items()))


def abridged(
    plan: RestorePlan | None, records: tuple[StepRecord, ...]
) -> tuple[RestorePlan | None, tuple[StepRecord, ...], int]:
    """Return a plan with parts and its records with only the most notable objects, and how many are left out.

    Every overwrite stays, because the approver must see it. The results are keyed by the positions in the shortened
    plan.
    """
    if not (plan and plan.objects and plan.objects.parts):
        return plan, records, 0
    items, results = plan.objects.items, results_of(records)

    def rank(position: int) -> tuple[bool, ...]:
        item, result = items[position], results.get(position)
        has_failed = bool(
            result and (result.result == "failed" or result.not_ready or result.waits_for or result.code == LEFT_OUT)
        )
        is_doubtful = item.action in ("blocked", "lost") or item.dry_run == "rejected"
        return not has_failed, item.action != "overwrite", not is_doubtful, not item.code, not item.writes

    overwritten = (position for position, item in enumerate(items) if item.action == "overwrite")
    kept = sorted({*sorted(range(len(items)), key=rank)[:_MAX_LISTED], *overwritten})
    positions = {str(old): str(new) for new, old in enumerate(kept)}

    def shortened(record: StepRecord) -> StepRecord:
        objects = {positions[old]: each for old, each in record.report.get("objects", {}).items() if old in positions}
        return record.model_copy(update={"report": {"objects": objects} if objects else {}})

    objects = plan.objects.model_copy(update={"items": tuple(items[each] for each in kept)})
    return plan.model_copy(update={"objects": objects}), tuple(map(shortened, records)), len(items) - len(kept)


def result_warnings(records: Iterable[StepRecord]) -> tuple[str, ...]:
    """Return the warnings for the outcome of a run that succeeded."""
    results = results_of(records).values()
    groups = {
        "not restored": [each for each in results if each.result == "lost"],
        "left out after decryption": [each for each in results if each.code == LEFT_OUT],
        "restored with changes": [
            each for each in results if each.written and each.result != "rebound" and each.reason
        ],
        "not overwritten": [each for each in results if each.result == "kept" and each.reason],
        "not ready": [_with_readiness_as_reason(each) for each in results if each.not_ready and not each.was_unready],
    }
    return tuple(f"{title}: {format_reasons(entries)}" for title, entries in groups.items() if entries)


def raise_for_failures(items: Sequence[PlannedObject], results: Mapping[int, RestoredObject]) -> None:
    """Raise PermanentError `objects_not_restored` or `objects_not_ready` unless the application is back."""
    written = sum(each.written for each in results.values())
    if failed := [each for each in results.values() if each.result == "failed" or each.waits_for]:
        done = written - sum(each.written for each in failed)
        failed.sort(key=lambda each: each.written)
        text = f"restored {done} of {plural(done + len(failed), 'object')}; failed: {format_reasons(failed)}"
        raise PermanentError("objects_not_restored", text)
    expected = (each for position, each in results.items() if items[position].was_ready)
    if stuck := [_with_readiness_as_reason(each) for each in expected if each.not_ready not in ("", AWAITS_CONSUMER)]:
        text = f"restored {plural(written, 'object')}; not ready: {format_reasons(stuck)}"
        raise PermanentError("objects_not_ready", text)


def conclusion(results: Collection[RestoredObject]) -> str:
    """Return one sentence on whether the application is back."""
    counts = {
        "failed": sum(each.result == "failed" for each in results),
        "waiting": sum(bool(each.waits_for) and each.result != "failed" for each in results),
        "not ready": sum(each.ready is False and not each.was_unready for each in results),
        "without its data": sum(each.code in ("claim_recreated", "volume_empty") for each in results),
    }
    restored = f"restored {plural(sum(each.written for each in results), 'object')}"
    if problems := [
        f"{count} {word.replace('its', 'their') if count > 1 else word}" for word, count in counts.items() if count
    ]:
        return f"{restored}, but the application is not complete: {', '.join(problems)}"
    ready = sum(bool(each.ready) for each in results)
    if unready := sum(each.was_unready for each in results):
        return f"{restored}; all claims and workloads are ready, except {unready} that the backup has as not ready"
    return f"{restored}; all claims and workloads are ready ({ready} checked)" if ready else restored


def _with_readiness_as_reason(result: RestoredObject) -> RestoredObject:
    return result.model_copy(update={"reason": result.not_ready})
