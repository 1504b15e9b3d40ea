"""Output of results to terminals and files: tables, name-value lists and plain lines.

Fields of the commands' JSON:

- `.run.status`: `running`, `succeeded`, `failed`, `refused`.
- `.run.job`: `backup`, `restore`, `restore-objects`, `restore-quorum`, `replace-member`, `approve-csrs`.
- `.backups[]`: `size` is the stored size, `raw_size` the database's.
- `.applied.change`: `created`, `updated`, `unchanged`.
- `.change`, `.deployment.change`: `planned`, `done`, `none`.
- `.clusters[].state`: for `cluster discover`: `left out`, `failed`, `vanished`, `new`, `created`, `registered`,
  `incomplete`.
- `.scheduler`: for `status` with a data folder: `last_run_at`, and whether a scheduler is `missing`.
- `.members.may_fail`: how many more voters may fail; if negative, how many must return.
- `.members.lost_data`, `.clusters[].lost_data`: present if the cluster lost its data; `command` restores it.
"""

import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any

from holdfast.cli.options import OUTPUT, OutputFormat
from holdfast.cli.output.commands import laid_out
from holdfast.cli.output.text import json_text
from holdfast.common.text.figures import moment
from holdfast.common.text.safe_text import one_line, printable

if TYPE_CHECKING:
    from rich.console import Console, RenderableType
    from rich.status import Status
    from rich.text import Text

    from holdfast.cli.output.table import FittedTable

# Wide enough that lines never wrap in a pipe or file.
PIPE_WIDTH = 100_000
RUN_STYLES = {"succeeded": "green", "failed": "bold red", "refused": "red", "running": "cyan", "waiting": "dim"}


def timestamp_prefix(value: datetime | None) -> str:
    """Return the timestamp for a line, or blank padding of the same width if the time is unknown."""
    return " " * len("2026-11-20 15:43:00Z") if value is None else moment(value)


def console(*, stderr: bool = False) -> "Console":
    from rich.console import Console

    stream = sys.stderr if stderr else sys.stdout
    width = None if stream.isatty() else PIPE_WIDTH
    return Console(stderr=stderr, highlight=False, markup=False, emoji=False, width=width)


def table(
    columns: Sequence[str],
    rows: "Iterable[Sequence[str | Text]]",
    *,
    right: Iterable[str] = (),
    drop: Sequence[str] = (),
    wide: Iterable[str] = (),
) -> "FittedTable":
    """Return a table that fits the terminal.

    `right` names the right-aligned columns. `drop` names the columns to omit on a narrow terminal, in the order in
    which they are dropped. `wide` names the columns that only `-o wide` shows.
    """
    from holdfast.cli.output.table import Column, FittedTable, as_cell

    right_aligned = frozenset(right)
    is_wide = OUTPUT.get() is OutputFormat.wide
    hidden = frozenset(() if is_wide else wide)
    drop_order = {} if is_wide else {name: rank for rank, name in enumerate(drop, start=1)}
    return FittedTable(
        tuple(Column(name, name in right_aligned, drop_order.get(name, 0)) for name in columns if name not in hidden),
        tuple(
            tuple(as_cell(cell) for name, cell in zip(columns, row, strict=True) if name not in hidden) for row in rows
        ),
    )


def key_value_table(pairs: Iterable[tuple[str, str]]) -> "FittedTable":
    """Return a two-column table of names and values. The commands in a value get lines of their own."""
    from rich.text import Text

    from holdfast.cli.output.table import Column, FittedTable, Message

    rows = ((Text(name, style="dim"), Message(printable(value))) for name, value in pairs)
    return FittedTable((Column(), Column()), tuple(rows))


def print_result(value: Mapping[str, Any], human: Callable[[], Iterable["RenderableType"]], *, as_json: bool) -> None:
    """Print the result of a command: `value` as JSON or YAML if `as_json` is set, or else what `human()` returns."""
    if as_json:
        from pydantic_core import to_jsonable_python

        plain = to_jsonable_python(value)
        if OUTPUT.get() is OutputFormat.yaml:
            from holdfast.cli.output.as_yaml import yaml_text

            sys.stdout.write(yaml_text(plain))
        else:
            sys.stdout.write(json_text(plain, indent=2) + "\n")
        return
    screen = console()
    for part in human():
        echo(screen, part)


def print_note(message: str) -> None:
    """Print a message to standard error."""
    sys.stderr.write(laid_out(printable(message)) + "\n")
    sys.stderr.flush()


def spinner(text: str) -> "Status":
    """Return a context manager that shows a spinner on standard error, if that is a terminal."""
    from rich.text import Text

    return console(stderr=True).status(Text(one_line(text)))


def echo(screen: "Console", part: "RenderableType", *, indent: int = 0) -> None:
    """Print text or a table without wrapping lines that users may copy. Redirected output has no trailing spaces.

    A string is printed as one line, except that its commands get lines of their own. A Text is printed as it is.
    """
    from rich.text import Text

    from holdfast.cli.output.table import FittedTable, Indented, as_cell

    if isinstance(part, str):
        part = one_line(part) if "\n" in part else laid_out(one_line(part))  # a line break may forge a hint
    if isinstance(part, str | Text):
        part = as_cell(part)
    if indent and isinstance(part, Text | FittedTable):
        part = Indented(part, indent)
    if screen.is_terminal:
        screen.print(part, soft_wrap=True)
        return
    with screen.capture() as captured:
        screen.print(part, soft_wrap=True)
    screen.file.write("".join(f"{line.rstrip()}\n" for line in captured.get().splitlines()))
    screen.file.flush()
