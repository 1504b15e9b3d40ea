"""Output of `holdfast csr list`: every request with its verdict and reason."""

import shlex
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from rich.text import Text

from holdfast.cli.output.render import table
from holdfast.common.text.figures import plural

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.csr import CsrReport, Verdict


def csr_view(cluster: str, report: "CsrReport", new_nodes: Iterable[str] = ()) -> "Iterator[RenderableType]":
    if report.requests:
        yield table(("VERDICT", "REQUEST", "FOR", "NODE", "WHY"), map(_row, report.requests))
        yield ""
    approvable = sum(1 for each in report.requests if each.action == "approve")
    yield f"{approvable} of {plural(len(report.requests), 'request')} would be approved, according to {report.host}"
    if report.not_ready_count:
        more = report.not_ready_count - len(report.not_ready)
        yield f"not Ready: {', '.join(report.not_ready)}" + (f" and {more} more" if more else "")
    if approvable:
        options = "".join(f" --node {shlex.quote(node)}" for node in sorted(new_nodes))
        yield f"To approve them and any follow-up requests: holdfast csr approve {cluster}{options}"


def _row(verdict: "Verdict") -> tuple[str | Text, ...]:
    style = "green" if verdict.action == "approve" else "bold red"
    return (
        Text(verdict.action, style=style),
        verdict.name,
        verdict.use or "-",
        verdict.node or "-",
        f"{verdict.code}: {verdict.why}",
    )
