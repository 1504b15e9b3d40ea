"""Tables that fit the width of a terminal without breaking words, so that ids and commands can be copied."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

from rich.cells import cell_len
from rich.console import Console, ConsoleOptions, RenderResult
from rich.measure import Measurement
from rich.text import Text

from holdfast.cli.output.commands import message_lines
from holdfast.common.text.safe_text import printable

GAP = 2
# A column with a cell wider than this is treated as prose: it wraps, but is never made narrower than this.
PROSE_WIDTH = 30
_WORD = re.compile(r"\s*(?:`[^`]*`|\S)+\s*")


class Message(Text):
    """A cell with Holdfast's own sentences, whose commands get lines of their own. It must be the last in its row."""


@dataclass(frozen=True)
class Column:
    """A table column. On a narrow terminal, columns are dropped by ascending `drop_order`; 0 means never."""

    name: str = ""
    right_aligned: bool = False
    drop_order: int = 0


@dataclass(frozen=True)
class FittedTable:
    """A table that drops columns and wraps sentences to fit the terminal.

    If that is not enough, each row becomes a block of lines. A table without column names is a name-value list.
    """

    columns: tuple[Column, ...]
    rows: tuple[tuple[Text, ...], ...]

    @cached_property
    def _width_ranges(self) -> tuple[tuple[int, int], ...]:
        """The minimum width of each column, and the width at which nothing wraps.

        A column is at least as wide as its longest word, except in a name-value list, where long words overflow.
        """
        cells = zip(*self.rows, strict=True) if self.rows else ((),) * len(self.columns)
        return tuple(_width_range(column.name, each) for column, each in zip(self.columns, cells, strict=True))

    def __rich_measure__(self, console: Console, options: ConsoleOptions) -> Measurement:
        max_width = sum(width for _, width in self._width_ranges) + GAP * (len(self.columns) - 1)
        return Measurement(min(max_width, options.max_width), min(max_width, options.max_width))

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        yield from self.lines(options.max_width)

    def lines(self, available: int) -> Iterator[Text]:
        names = tuple(Text(column.name, style="bold") for column in self.columns)
        has_header = any(names)
        visible = self._visible_columns(available)
        if has_header and self._min_width(visible) > available:
            yield from self._blocks(available)
            return
        widths = self._widths(visible, available)
        for row in (names, *self.rows) if has_header else self.rows:
            yield from self._lines(row, widths)

    def _min_width(self, visible: Sequence[int]) -> int:
        return sum(self._width_ranges[index][0] + GAP for index in visible) - GAP

    def _visible_columns(self, available: int) -> list[int]:
        """Return the indexes of the columns to show."""
        visible = list(range(len(self.columns)))
        for index in sorted(
            (index for index in visible if self.columns[index].drop_order),
            key=lambda index: self.columns[index].drop_order,
        ):
            if self._min_width(visible) > available:
                visible.remove(index)
        return visible

    def _widths(self, visible: Sequence[int], available: int) -> dict[int, int]:
        """Return the width of each shown column. Spare width goes to columns of prose."""
        widths = {index: self._width_ranges[index][0] for index in visible}
        spare = available - self._min_width(visible)
        for index in visible:
            extra = max(0, min(spare, self._width_ranges[index][1] - widths[index]))
            widths[index] += extra
            spare -= extra
        return widths

    def _lines(self, row: tuple[Text, ...], widths: dict[int, int]) -> Iterator[Text]:
        cells = [
            (_wrap_cell(row[index], width), width, self.columns[index].right_aligned) for index, width in widths.items()
        ]
        if isinstance(row[-1], Message) and next(message_lines(row[-1].plain))[1] and any(row[:-1]):
            cells[-1][0].insert(0, Text())  # a command shares its line with no label
        for number in range(max(len(lines) for lines, _, _ in cells)):
            line = Text()
            for lines, width, right in cells:
                part = lines[number] if number < len(lines) else Text()
                padding = " " * (width - part.cell_len)
                line.append(padding if right else "").append_text(part).append("" if right else padding).append(
                    " " * GAP
                )
            line.rstrip()
            yield _no_wrap(line)

    def _blocks(self, available: int) -> Iterator[Text]:
        """Yield each row as a block of lines.

        The first cell gets its own line. The other cells follow with their column names, as many per line as fit.
        """
        for row in self.rows:
            line = row[0]
            for column, cell in list(zip(self.columns, row, strict=True))[1:]:
                labelled = Text.assemble("  ", (f"{column.name} ", "bold"), cell)
                if not cell.plain.strip():
                    continue
                if isinstance(cell, Message):
                    yield _no_wrap(line)
                    *above, line = (Text("  ") + each for each in _wrap_cell(cell, available - 2))
                    yield from map(_no_wrap, above)
                elif line is row[0] or line.cell_len + labelled.cell_len > available:
                    yield _no_wrap(line)
                    line = labelled
                else:
                    line = line + labelled
            yield _no_wrap(line)


@dataclass(frozen=True)
class Indented:
    """Indented text or an indented table. No line is cut off."""

    part: Text | FittedTable
    indent: int

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        part = self.part
        lines = part.split("\n") if isinstance(part, Text) else part.lines(options.max_width - self.indent)
        for line in lines or (Text(),):
            yield _no_wrap(Text(" " * self.indent) + line)


def as_cell(value: str | Text) -> Text:
    """Return the value as text, with control characters made visible."""
    if isinstance(value, str):
        return Text(printable(value))
    if isinstance(value, Message):
        return Message(printable(value.plain))
    cell = value.copy()
    cell.plain = printable(cell.plain)
    return cell


def _no_wrap(line: Text) -> Text:
    """Keep the line from being wrapped or cut off."""
    line.no_wrap, line.overflow = True, "ignore"
    return line


def _width_range(name: str, cells: Iterable[Text]) -> tuple[int, int]:
    lines = [line for cell in cells for line in cell.plain.split("\n")]
    max_width = max(map(cell_len, (name, *lines)))
    if max_width <= PROSE_WIDTH:
        return max_width, max_width
    words = (word for line in lines for word in line.split()) if name else ()
    return max(PROSE_WIDTH, *map(cell_len, words), 0), max_width


def _wrap_cell(cell: Text, width: int) -> list[Text]:
    if isinstance(cell, Message):
        lines = ((Text(line), is_command) for line, is_command in message_lines(cell.plain))
        return [part for line, is_command in lines for part in ((line,) if is_command else _wrap_line(line, width))]
    if "\n" not in cell.plain and cell.cell_len <= width:
        return [cell]
    return [part for line in cell.split("\n", allow_blank=True) for part in _wrap_line(line, width)]


def _wrap_line(line: Text, width: int) -> Iterator[Text]:
    """Wrap a line, keeping its indentation."""
    begin = len(line.plain) - len(line.plain.lstrip())
    for part in line[begin:].divide(_breaks(line.plain[begin:], width - begin)):
        part.rstrip()
        yield Text(" " * begin) + part


def _breaks(line: str, width: int) -> Iterator[int]:
    """Yield the positions at which to wrap a line: only between words, and not in `code`, even if it is too long."""
    begin = 0
    for word in _WORD.finditer(line):
        if word.start() > begin and cell_len(line[begin : word.end()].rstrip()) > width:
            begin = word.start()
            yield begin
