"""The results of an object restore, read from its journal."""

from collections.abc import Iterable

from holdfast.models.object_restore import ObjectReport, RestoredObject
from holdfast.models.restore import StepRecord
from holdfast.planning.object_restore.summary import format_reasons


def results_of(records: Iterable[StepRecord]) -> dict[int, RestoredObject]:
    """Return the latest result of each object, by its position in the plan."""
    results: dict[int, RestoredObject] = {}
    for record in sorted(records, key=lambda each: each.attempt):
        results |= ObjectReport.model_validate(record.report).objects
    return dict(sorted(results.items()))


def result_warnings(records: Iterable[StepRecord]) -> tuple[str, ...]:
    """Return the warnings for the outcome of a run that succeeded."""
    results = results_of(records).values()
    groups = {
        "not restored": [each for each in results if each.result == "lost"],
        "restored with changes": [
            each for each in results if each.written and each.result != "rebound" and each.reason
        ],
        "not overwritten": [each for each in results if each.result == "kept" and each.reason],
    }
    return tuple(f"{title}: {format_reasons(entries)}" for title, entries in groups.items() if entries)
