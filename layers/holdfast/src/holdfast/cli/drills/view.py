"""Output of `holdfast drill`: the table of drills, and the details of a single drill."""

from collections.abc import Iterable, Iterator

from rich.console import RenderableType
from rich.text import Text

from holdfast.catalogue.rules.drill_results import decryption_caveat, drill_subject
from holdfast.cli.output.render import key_value_table, table
from holdfast.common.text.figures import age, human_bytes, human_seconds, moment
from holdfast.models.drill import DrillEntry, DrillLevel, DrillRecord

_STYLES = {"passed": "green", "failed": "bold red", "inconclusive": "yellow", "skipped": "yellow"}
_LEVELS: dict[DrillLevel, str] = {
    "none": "nothing was proven",
    "stored": "the snapshot exists; no restore was proven",
    "verified": "the checksums match; no restore was proven",
    "restored": "etcd runs on the restored data",
    "served": "kube-apiserver serves the restored data",
}


def drill_table(entries: Iterable[DrillEntry], *, with_cluster: bool) -> RenderableType:
    rows = (
        (
            entry.cluster_id,
            entry.drill_id,
            Text(entry.result, style=_STYLES[entry.result]),
            entry.level + decryption_caveat(entry),
            "-" if entry.restore_seconds is None else human_seconds(entry.restore_seconds),
            drill_subject(entry) or "-",
            entry.reason,
        )
        for entry in entries
    )
    columns = ("CLUSTER", "DRILL", "RESULT", "LEVEL", "RESTORE TIME", "BACKUP", "REASON")
    hidden = () if with_cluster else ("CLUSTER",)
    return table(columns, rows, right=("RESTORE TIME",), drop=("REASON", "BACKUP"), wide=hidden)


def drill_details(record: DrillRecord, *, with_error: bool = True) -> Iterator[RenderableType]:
    lines = list(_lines(record))
    if with_error and record.error:
        lines += [("error", f"[{record.error.code}] {record.error.message}"), ("hint", record.error.hint)]
    yield key_value_table(lines)
    if record.checks:
        rows = (
            (
                check.name,
                Text(check.status, style=_STYLES[check.status]),
                f"{check.found} (expected {check.expected})"
                if check.status == "failed"
                else _shorten_hash(check.found),
            )
            for check in record.checks
        )
        yield ""
        yield table(("CHECK", "RESULT", "FOUND"), rows)


def _shorten_hash(value: str) -> str:
    """Abbreviate a SHA-256."""
    return value[:12] if len(value) == 64 and value.isalnum() else value


def _lines(record: DrillRecord) -> Iterator[tuple[str, str]]:
    yield "drill", record.drill_id
    yield "cluster", record.cluster_id
    if record.backup_id:
        details = f", {human_bytes(record.raw_size)}, {age(record.backup_age_seconds)} old" if record.raw_size else ""
        yield "backup", f"{record.backup_id} ({record.reason}{details})"
    if record.is_of_point:
        yield "point", drill_subject(record) + (", chosen at random" if record.reason == "random-point" else "")
    if record.point:
        yield "base", f"{record.point.base}, revision {record.point.base_revision}"
        yield from (("note", note) for note in record.point.notes)
    skipped = [check.name for check in record.checks if check.status == "skipped"]
    yield "result", record.result + (f" (not checked: {', '.join(skipped)})" if skipped else "")
    yield "level", f"{record.level}: {_LEVELS[record.level]}"
    if record.restore_seconds is not None:
        yield "restore time", human_seconds(record.restore_seconds)
    if record.steps:
        yield "steps", ", ".join(f"{step.name} {human_seconds(step.seconds)}" for step in record.steps)
    if record.binaries:
        yield "programs", ", ".join(f"{binary.name} {binary.version}" for binary in record.binaries)
    yield "started", moment(record.started_at) + (f" by {record.started_by}" if record.started_by else "")
    cleanup = "cleaned up" if record.cleaned_up else "clean-up not confirmed"
    yield "ran on", f"{record.runner}, attempt {record.attempt}, {cleanup}"
    yield "record", "signed" if record.signature else "unsigned"
