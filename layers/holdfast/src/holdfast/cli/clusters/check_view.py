"""Output of `holdfast cluster check`: members, nodes, findings with hints, and the result."""

import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from rich.text import Text

from holdfast.cli.output.render import console, key_value_table, table
from holdfast.cli.output.table import Message
from holdfast.common.text.figures import human_bytes
from holdfast.common.text.safe_text import one_line

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.backup.preflight.check import ClusterCheck
    from holdfast.models.etcd import MemberStatus
    from holdfast.models.node import NodeSurvey
    from holdfast.models.plan import Finding
    from holdfast.models.run import Pending

_LEVELS = {"refuse": ("refused", "red"), "warn": ("warning", "yellow"), "info": ("note", "dim")}


@contextmanager
def wait_indicator() -> Iterator[Callable[["Pending"], None]]:
    """Show the pending nodes on standard error: a spinner on a terminal, otherwise a line per change."""
    screen = console(stderr=True)
    printed: list[str] = []
    with screen.status("checking") as status:

        def wait(pending: "Pending") -> None:
            text = f"{pending.stage}: waiting for {', '.join(step.node for step in pending.steps) or 'the log'}"
            status.update(Text(one_line(text)))
            if not screen.is_terminal and text not in printed:
                screen.print(text)
                printed.append(text)
            time.sleep(pending.wait_s)

        yield wait


def check_view(report: "ClusterCheck", rows: Iterable[tuple[str, str]] = ()) -> Iterator["RenderableType"]:
    """Yield the result of a check. `rows` are extra (name, value) pairs from the distribution."""
    if report.members:
        yield table(
            ("MEMBER", "VERSION", "SIZE", "ROLE", "REVISION"),
            (_member_row(status) for status in report.members),
            right=("SIZE", "REVISION"),
        )
        yield ""
    if report.nodes:
        yield table(
            ("NODE", "TOPOLOGY", "KUBERNETES", "FREE", "CLOCK", "COMPRESSION", "SECRETS"),
            map(_node_row, report.nodes),
            right=("FREE", "CLOCK"),
        )
        yield ""
    if extra_rows := tuple(rows):
        yield key_value_table(extra_rows)
        yield ""
    if report.failures:
        yield table(
            ("ENDPOINT", "ERROR"), ((each.endpoint, f"{each.code}: {each.message}") for each in report.failures)
        )
        yield ""
    if report.findings:
        yield table(("RESULT", "CODE", "WHAT"), map(finding_row, report.findings))
        yield ""
    yield _summary(report)


def _member_row(status: "MemberStatus") -> tuple[str, ...]:
    if status.is_sqlite:
        return (status.endpoint, "-", human_bytes(status.db_size), "-", str(status.revision or "-"))
    role = "learner" if status.is_learner else "leader" if status.is_leader else "follower"
    return (status.endpoint, status.version, human_bytes(status.db_size), role, str(status.revision))


def _node_row(survey: "NodeSurvey") -> tuple[str, ...]:
    compression = "zstd" if "zstd" in survey.tools else "gzip" if "gzip" in survey.tools else "-"
    return (
        survey.node,
        survey.topology,
        survey.kubernetes_version or "-",
        human_bytes(survey.work_free),
        f"{survey.clock_offset_s:+.0f} s",
        compression,
        f"{len(survey.bundle_paths)} paths",
    )


def finding_row(finding: "Finding", *, refuse_label: str = "refused") -> tuple[str | Text, ...]:
    """Return a finding's table row. `refuse_label` is the label for blocking findings."""
    label, style = _LEVELS[finding.level]
    return (
        Text(refuse_label if finding.level == "refuse" else label, style=style),
        finding.code,
        Message(f"{finding.text}\n  {finding.hint}" if finding.hint else finding.text),
    )


def _summary(report: "ClusterCheck") -> str:
    choice = report.choice
    if choice is None or report.refused:
        codes = [finding.code for finding in report.findings if finding.level == "refuse"]
        return f"a backup would be refused: {', '.join(codes)}"
    return f"a backup would be taken from {choice.node or choice.endpoint}: {choice.reason}"
