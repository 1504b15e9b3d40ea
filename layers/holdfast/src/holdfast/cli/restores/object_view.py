"""Tables of an object restore: the planned action and the result for each object. Long tables count the routine."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from rich.cells import cell_len, set_cell_size
from rich.text import Text

from holdfast.cli.output.table import GAP
from holdfast.common.text.figures import plural
from holdfast.common.text.safe_text import printable
from holdfast.objects.rules.generated import LEFT_OUT
from holdfast.objects.rules.outside import HELD_BACK
from holdfast.objects.rules.provider import PROVIDER_MANAGED
from holdfast.objects.rules.summary import tally
from holdfast.restore.objects.results import conclusion, results_of

if TYPE_CHECKING:
    from rich.console import Console, ConsoleOptions, RenderableType, RenderResult

    from holdfast.models.object_restore import ObjectEntry, ObjectPlan, PlannedObject, RestoredObject
    from holdfast.models.restore import StepRecord

_STYLES = {
    **dict.fromkeys(("create", "created", "rebind", "rebound", "complete", "completed"), "green"),
    **dict.fromkeys(("overwrite", "overwritten", "waiting"), "yellow"),
    **dict.fromkeys(("blocked", "failed", "lost", "not ready"), "red"),
}
# A longer name pushes its own details to the right, rather than those of every row.
_MAX_NAME_COLUMN = 34
_SHORTENED = "To see the details in full, add --verbose."
# Above this many rows, routine writes are counted by namespace, and a plan shows only the first of similar rows.
_MAX_ROWS, _MAX_NAMESPACES, _MAX_SIMILAR = 40, 15, 4
_LACKS = {"contents": "what Holdfast had left out", "owners": "its owners", "managers": "its field managers"}


class _Row(NamedTuple):
    word: str
    entry: "ObjectEntry"
    details: Sequence[str]  # alternatives, the most complete first


@dataclass(frozen=True)
class _ObjectTable:
    """Sections of rows under their headings, followed by summary lines. Details are shortened to fit, if `brief`."""

    heading: str
    sections: Sequence[tuple[str, Sequence[_Row]]]
    summary: Sequence[str]
    brief: bool

    def __rich_console__(self, console: "Console", options: "ConsoleOptions") -> "RenderResult":
        rows = [row for _, each in self.sections for row in each]
        has_namespaces = len({row.entry.namespace for row in rows} - {""}) > 1

        def cells(row: _Row) -> list[str]:
            return [row.word, *([row.entry.namespace or "-"] if has_namespaces else []), printable(row.entry.label)]

        header = [self.heading, *(["NAMESPACE"] if has_namespaces else []), "OBJECT"]
        columns = zip(header, *map(cells, rows), strict=True)
        widths = [max(width for width in map(cell_len, each) if width <= _MAX_NAME_COLUMN) + GAP for each in columns]
        is_shortened = False
        if rows:
            yield _line(Text(_padded(header, widths) + "DETAILS", style="bold"))
        for title, section in self.sections:
            yield from [_line(Text(title, style="bold"))] if title and section else []
            for row in section:
                start, texts = _padded(cells(row), widths), [printable(each) for each in row.details]
                details = _fitted(texts, options.max_width - cell_len(start)) if self.brief else texts[0]
                is_shortened |= details != texts[0]
                line = Text(f"{start}{details}".rstrip())
                line.stylize(_STYLES.get(row.word, "dim"), 0, len(row.word))
                yield _line(line)
        for text in (*self.summary, *([_SHORTENED] if is_shortened else [])):
            yield _line(Text(printable(text), style="dim"))


def planned_objects(plan: "ObjectPlan", *, verbose: bool = False) -> "RenderableType":
    """Return the plan with harmful changes first. Without `verbose`, routine objects are only counted."""
    shown = sorted((each for each in plan.items if verbose or not _is_routine(each)), key=_harm)
    counts: list[str] = []
    if not verbose and len(shown) > _MAX_ROWS:
        shown, counts = _condensed(shown)
    rows = [_Row(each.action, each, _planned_details(each)) for each in shown]
    own = [row for row, item in zip(rows, shown, strict=True) if not item.needed_by]
    dependencies = [row for row, item in zip(rows, shown, strict=True) if item.needed_by]
    routine = [] if verbose else [each for each in plan.items if _is_routine(each)]
    summary = (
        *counts,
        *_counted("unchanged", [each for each in routine if each.action == "keep"]),
        *_counted("skipped", [each for each in routine if each.action == "skip"]),
    )
    sections = (("", own), ("Dependencies, which apply to the whole cluster:", dependencies))
    return _ObjectTable("ACTION", sections, summary, brief=not verbose)


def restored_objects(records: "Iterable[StepRecord]", *, follows_plan: bool = False) -> "Iterator[RenderableType]":
    """Show the results. If the plan has just listed the objects, only those with news are listed again."""
    if results := results_of(records).values():
        notable = [each for each in results if _is_notable(each)]
        counts: list[str] = []
        if follows_plan:
            notable = [each for each in notable if _is_problem(each) or (each.reason and each.written)]
        elif len(notable) > _MAX_ROWS:
            counts = [*_by_namespace("restored", [each for each in notable if _is_plain(each)])]
            notable = [each for each in notable if not _is_plain(each)]
        rows = [_result_row(each) for each in sorted(notable, key=lambda each: not _is_problem(each))]
        yield ""
        yield _ObjectTable("RESULT", (("", rows),), [*counts, tally(each.result for each in results)], brief=False)
        yield conclusion(results)


def _condensed(items: "Sequence[PlannedObject]") -> "tuple[list[PlannedObject], list[str]]":
    """Return the items to list, and lines that count the others. Every overwrite and dependency is listed."""
    listed: list[PlannedObject] = []
    seen: Counter[tuple[object, ...]] = Counter()
    routine: dict[str, list[PlannedObject]] = defaultdict(list)
    surplus: dict[str, list[PlannedObject]] = defaultdict(list)
    for item in items:
        seen[group := (item.action, item.code, item.dry_run == "rejected", bool(item.fields))] += _has_details(item)
        if item.action == "overwrite" or item.needed_by or "contents" in item.lacks:
            listed.append(item)
        elif item.writes and not _has_details(item):
            routine[item.action].append(item)
        else:
            (listed if seen[group] <= _MAX_SIMILAR else surplus[item.action]).append(item)
    counts = [
        *(line for action, each in routine.items() for line in _by_namespace(f"to {action}", each)),
        *(line for action, each in surplus.items() for line in _counted(f"more rows of {action}", each)),
    ]
    return listed, [*counts, "To list every object, add --verbose."] if counts else []


def _has_details(item: "PlannedObject") -> bool:
    return bool(item.reason or item.code or item.fields or not item.writes)


def _by_namespace(word: str, entries: "Sequence[ObjectEntry]") -> Iterator[str]:
    """Count the objects of the largest namespaces by kind, and those of all others together."""
    groups: dict[str, list[ObjectEntry]] = defaultdict(list)
    for each in entries:
        groups[each.namespace].append(each)
    names = sorted(groups, key=lambda name: (bool(name), -len(groups[name]), name))
    for name in names[:_MAX_NAMESPACES]:
        yield from _counted(f"{word} in {name}" if name else f"{word} cluster-wide", groups[name])
    others = names[_MAX_NAMESPACES:]
    rest = [each for name in others for each in groups[name]]
    yield from _counted(f"{word} in {plural(len(others), 'more namespace')}", rest)


def _is_notable(result: "RestoredObject") -> bool:
    return result.result not in ("skipped", "unchanged") or bool(result.not_ready) or result.code == LEFT_OUT


def _is_plain(result: "RestoredObject") -> bool:
    return result.written and result.result != "overwritten" and not (result.reason or _is_problem(result))


def _result_row(result: "RestoredObject") -> _Row:
    details = "; ".join(filter(None, (result.not_ready, result.reason)))
    return _Row("not ready" if result.not_ready else result.result, result, [details])


def _is_problem(result: "RestoredObject") -> bool:
    return bool(result.code or result.not_ready or result.waits_for)


def _is_routine(item: "PlannedObject") -> bool:
    if item.action == "skip":
        return item.code in ("", HELD_BACK, PROVIDER_MANAGED)  # findings count those that have a code
    return item.state == "unchanged" and not (item.reason or item.writes)


def _harm(item: "PlannedObject") -> int:
    """Rank what destroys state first, then what will not come back as it was, and last what changes nothing."""
    concerns = (
        item.action == "overwrite" and item.removed_fields,
        item.action == "overwrite",
        item.action == "lost" or item.new_volume or item.code == "claim_recreated",
        item.action == "blocked" or item.dry_run == "rejected",
        item.action == "rebind",
        item.writes,
        not _is_routine(item),
    )
    return next((rank for rank, applies in enumerate(concerns) if applies), len(concerns))


def _planned_details(item: "PlannedObject") -> list[str]:
    """Return the details with all listed fields, and then with fewer and fewer of them."""
    rejection = f"rejected: {item.reason}" if item.dry_run == "rejected" else ""
    notes = [item.needed_by, "" if rejection else item.reason]
    if item.action == "complete":
        return ["; ".join(filter(None, (f"adds {', '.join(_LACKS[each] for each in item.lacks)}", *notes)))]
    if item.state == "unchecked" and item.action == "create":
        notes.insert(0, "unless it exists: its conversion webhook is down")
    elif item.state == "present" and item.action != "lost" and not item.code:
        notes.insert(0, "replaces all contents unseen" if item.writes else "exists; cannot be compared")
    elif item.state == "newer" and not item.code:
        notes.insert(0, "recreated")
    counts = range(len(item.fields), -1, -1) if item.fields else [0]
    return ["; ".join(filter(None, (rejection, _changes(item, count), *notes))) for count in counts]


def _changes(item: "PlannedObject", count: int) -> str:
    """Describe the differing fields, naming the first `count` of them."""
    total, removed = len(item.fields) + item.more_fields, item.removed_fields if item.writes else 0
    named = item.fields[:count]
    groups = (
        ("removes", named[:removed], removed),
        ("changes" if item.writes else "differs in", named[removed:], total - removed),
    )
    parts = []
    for verb, names, number in groups:
        more = number - len(names)
        if names:
            parts.append(f"{verb} {', '.join(names)}" + (f" and {more} more" if more else ""))
        elif number:
            parts.append(f"{verb} {number} field{'s' * (number > 1)}")
    return "; ".join(parts)


def _counted(word: str, items: "Sequence[ObjectEntry]") -> Iterator[str]:
    if items:
        kinds = [f"{count} {kind}" for kind, count in Counter(each.kind for each in items).most_common()]
        yield f"{len(items)} {word}: {', '.join(kinds[:3])}" + (" and others" if len(kinds) > 3 else "")


def _padded(cells: Sequence[str], widths: Sequence[int]) -> str:
    return "".join(cell + " " * max(width - cell_len(cell), GAP) for cell, width in zip(cells, widths, strict=True))


def _fitted(alternatives: Sequence[str], width: int) -> str:
    """Return the first alternative that fits, or else the last one cut short."""
    fitting = next((each for each in alternatives if cell_len(each) <= width), None)
    return (
        fitting
        if fitting is not None
        else set_cell_size(alternatives[-1], max(width - 1, 0)).rstrip() + "…" * bool(alternatives[-1])
    )


def _line(text: Text) -> Text:
    text.no_wrap, text.overflow = True, "ignore"
    return text
