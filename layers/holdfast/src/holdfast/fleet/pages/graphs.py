"""Small SVG graphs with one slot per day, so that a cluster's graphs line up."""

from collections.abc import Mapping, Sequence
from datetime import date

from holdfast.fleet.pages.markup import Markup, element
from holdfast.models.report import Day, DayState

# Widths of a slot and of its mark; heights of a row of days and of a bar chart.
_SLOT, _WIDTH, _ROW, _HEIGHT = 10, 8, 16, 40
# Each state has its own shape, for colour-blind readers and for print.
_SHAPES: dict[DayState, str] = {
    "verified": "M{0} 1h8v14h-8z",
    "removed": "M{0} 1h8v14h-8zm2 2v10h4v-10z",
    "damaged": "M{0} 2l2.8 6-2.8 6h2.4l1.6-3.6 1.6 3.6h2.4l-2.8-6 2.8-6h-2.4l-1.6 3.6-1.6-3.6z",
    "none": "M{0} 6.5h8v3h-8z",
    "not expected": "M{0} 7m3 0h2v2h-2z",
}


def day_squares(days: Sequence[Day], title: str) -> Markup:
    """Draw the days with one path per state, which keeps a page of 1,000 clusters small."""
    paths: dict[DayState, str] = {}
    for index, day in enumerate(days):
        if outline := _SHAPES.get(day.state):
            paths[day.state] = paths.get(day.state, "") + outline.format(index * _SLOT + 1)
    return _svg(len(days), _ROW, title, *(_path(state, path) for state, path in paths.items()))


def legend_square(state: DayState) -> Markup:
    """Draw one square for the legend."""
    path = _path(state, _SHAPES[state].format(1))
    return element("svg", path, viewBox=f"0 0 {_SLOT} {_ROW}", class_="example", aria_hidden="true")


def day_bars(days: Sequence[Day], values: Mapping[date, float], title: str) -> Markup:
    """Draw one bar per day, on a scale that starts at zero."""
    largest = max(values.values(), default=0) or 1
    path = ""
    for index, day in enumerate(days):
        if day.date in values:
            height = max(1, round(values[day.date] / largest * (_HEIGHT - 2)))
            path += f"M{index * _SLOT + 1} {_HEIGHT}v-{height}h{_WIDTH}v{height}z"
    return _svg(len(days), _HEIGHT, title, element("path", d=path))


def _path(state: DayState, path: str) -> Markup:
    return element("path", d=path, class_=state.replace(" ", "-"))


def _svg(slots: int, height: int, title: str, *paths: Markup) -> Markup:
    return element("svg", element("title", title), *paths, viewBox=f"0 0 {slots * _SLOT} {height}", role="img")
