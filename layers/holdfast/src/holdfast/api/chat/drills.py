"""The chat commands `drill` and `drills`."""

from collections.abc import Callable
from datetime import timedelta
from itertools import islice

from holdfast.adapters.slack.blocks import Markup, Message, format_markup, message
from holdfast.api.chat.hints import hint_line
from holdfast.catalogue.drill_history import record_if_readable
from holdfast.catalogue.drill_records import list_drills
from holdfast.catalogue.rules.drill_results import decryption_caveat, drill_subject, show_command
from holdfast.common.text.figures import human_seconds, minute
from holdfast.errors import TransientError
from holdfast.fleet.drills.on_request import poll_drill
from holdfast.models.drill import DrillEntry, DrillRecord, DrillResult
from holdfast.runs.services import Services

_MAX_DRILLS = 10
_POLL_S = 5.0
# Lambda stops the worker after 15 minutes.
_MAX_WAIT = timedelta(minutes=13)
_SYMBOLS: dict[DrillResult, str] = {"passed": "✓", "failed": "✗", "inconclusive": "?"}


def started_message(cluster_id: str, drill_id: str, next_step: str) -> Message:
    text = format_markup("Started a restore drill of {}. The cluster is not affected. {}", cluster_id, next_step)
    return message(text, [text], command=f"holdfast drill show {cluster_id} {drill_id}")


def await_result(services: Services, cluster_id: str, drill_id: str, sleep: Callable[[float], None]) -> Message:
    """Wait for a drill and return its result, or a message that says where to find the result later.

    Raises PermanentError `drill_unknown`.
    """
    deadline = services.clock() + _MAX_WAIT
    while services.clock() < deadline:
        sleep(_POLL_S)
        try:
            record = poll_drill(services, cluster_id, drill_id)
        except TransientError:
            continue
        if record:
            text = format_markup("Restore drill of {}: {}", cluster_id, _outcome(record))
            return message(
                text,
                [format_markup("*Restore drill of {}*", cluster_id), *_lines(record)],
                command=show_command(record),
            )
    text = format_markup("The drill of {0} has not finished yet. Check later: /holdfast drills {0}", cluster_id)
    return message(text, [text], command=f"holdfast drill show {cluster_id} {drill_id}")


def drills_message(services: Services, cluster_id: str) -> Message:
    """List the newest drills, and give the cause if the most recent one did not pass."""
    drills = list(islice(list_drills(services.reader, cluster_id), _MAX_DRILLS))
    if not drills:
        text = format_markup("No drill of {} has finished yet.", cluster_id)
        return message(text, [text], command=f"holdfast drill run {cluster_id}")
    drills[0] = record_if_readable(services.reader, drills[0])
    return message(
        format_markup("Last restore drill of {}: {}", cluster_id, _outcome(drills[0])),
        [
            format_markup("Restore drills of *{}*, newest first", cluster_id),
            *(line for each in drills for line in _lines(each)),
        ],
        command=f"holdfast drill list {cluster_id}",
    )


def _outcome(drill: DrillEntry) -> str:
    if drill.result == "passed" and drill.restore_seconds is not None:
        return f"passed, restored in {human_seconds(drill.restore_seconds)}{decryption_caveat(drill)}"
    return drill.result


def _lines(drill: DrillEntry) -> list[Markup]:
    backup = drill_subject(drill) or "no backup"
    lines = [
        format_markup("{} {}: {}, `{}`", _SYMBOLS[drill.result], minute(drill.requested_at), _outcome(drill), backup)
    ]
    if isinstance(drill, DrillRecord) and drill.error:
        lines.append(format_markup("      {} (`{}`)", drill.error.message, drill.error.display_code))
        lines += [format_markup("      {}", hint_line(drill.error.hint))] if drill.error.hint else []
    return lines
