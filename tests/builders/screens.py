"""What a user sees of a plan and of an outcome, on a terminal of 120 columns."""

import io
import textwrap
from collections.abc import Iterable

from rich.console import Console, RenderableType

from holdfast.cli.backups.run_view import change_outcome
from holdfast.cli.output.render import echo
from holdfast.cli.restores.plan_view import plan_screen
from holdfast.common.text.command_lines import split_commands
from holdfast.models.restore import RestorePlan
from holdfast.models.run import Outcome

_COLUMNS = 120


def plan_lines(plan: RestorePlan, *, verbose: bool = False) -> list[str]:
    return _lines(plan_screen(plan, verbose=verbose))


def outcome_lines(outcome: Outcome) -> list[str]:
    return _lines(change_outcome(outcome))


def assert_readable(plan: RestorePlan, outcome: Outcome) -> None:
    """The plan says what is restored, lost and stopped in 15 lines. The outcome ends with tasks, or has 6 lines."""
    shown = _prose(plan_lines(plan))
    assert len(shown) <= 15, "\n".join(shown)
    assert {"restores", "lost", "stops"} <= {line.partition(" ")[0] for line in shown}
    shown = _prose(outcome_lines(outcome))
    if outcome.task_machines:
        assert not any(line.startswith(("status", "warning:")) for line in shown[shown.index("To do:") :])
    else:
        assert len(shown) <= 6, "\n".join(shown)


def _prose(lines: list[str]) -> list[str]:
    """A command is read with the line that introduces it, so its own line does not count."""
    return [line for line in lines if not next(split_commands(line)).is_command]


def _lines(parts: Iterable[RenderableType]) -> list[str]:
    """A line that Holdfast leaves whole counts as often as the terminal wraps it."""
    written = io.StringIO()
    screen = Console(file=written, width=_COLUMNS, highlight=False, markup=False)
    for part in parts:
        echo(screen, part)
    return [row for line in written.getvalue().splitlines() for row in textwrap.wrap(line, _COLUMNS) or [""]]
