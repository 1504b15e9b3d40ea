"""Progress output when backing up several clusters: a line as each backup ends, then a table."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

import typer

from holdfast.cli.context import Session
from holdfast.cli.errors import FAILED, OK, REFUSED
from holdfast.cli.output.render import RUN_STYLES, console, echo, print_result, table
from holdfast.common.text.figures import format_elapsed, moment, plural

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.fleet import Fleet, FleetBackup


def show_started(session: Session, fleet: "Fleet") -> None:
    print_result({"fleet": fleet}, lambda: [_started_message(fleet)], as_json=session.as_json)


def _started_message(fleet: "Fleet") -> str:
    count = len(fleet.backups)
    return (
        f"backups of {plural(count, 'cluster')} have started, {fleet.at_once} at once;"
        f" to follow them: holdfast run watch {fleet.fleet_id}"
    )


def show_fleet(session: Session, fleet_id: str) -> None:
    from holdfast.backup.fleet_backup import poll_fleet

    fleet = poll_fleet(session.services, fleet_id)
    print_result({"fleet": fleet}, lambda: _view(fleet), as_json=session.as_json)


def watch_fleet(session: Session, fleet_id: str) -> None:
    """Follow all backups. Exit with 1 if one failed, or with 3 if none failed and some were refused."""
    from holdfast.backup.fleet_backup import follow_fleet

    session.has_followed_run = True
    screen, reported, fleet = console(stderr=True), set[str](), None
    try:
        for fleet in follow_fleet(session.services, fleet_id, sleep=session.sleep):
            for backup in fleet.backups:
                if backup.ended and backup.cluster_id not in reported:
                    reported.add(backup.cluster_id)
                    echo(screen, f"{len(reported)} of {len(fleet.backups)}: {_line(backup)}")
    except KeyboardInterrupt:
        session.note_detached(f"the backups continue; to follow them again: holdfast run watch {fleet_id}")
        raise
    if fleet is None:
        raise ValueError("the backups were never polled")
    last = fleet
    print_result({"fleet": last}, lambda: _view(last), as_json=session.as_json)
    raise typer.Exit(FAILED if last.count("failed") else REFUSED if last.count("refused") else OK)


def _line(backup: "FleetBackup") -> str:
    duration = f" in {_duration(backup)}" if backup.finished_at else ""
    return f"{backup.cluster_id} {backup.status}{duration}" + (
        f" ({backup.error.display_code})" if backup.error else ""
    )


def _duration(backup: "FleetBackup") -> str:
    return format_elapsed(backup.started_at, backup.finished_at) if backup.started_at and backup.finished_at else ""


def _view(fleet: "Fleet") -> "Iterator[RenderableType]":
    from rich.text import Text

    rows = (
        (
            each.cluster_id,
            Text(each.status, style=RUN_STYLES[each.status]),
            each.phase,
            moment(each.started_at) if each.started_at else "",
            _duration(each),
            each.error.display_code if each.error else "",
        )
        for each in fleet.backups
    )
    columns = ("CLUSTER", "STATUS", "PHASE", "STARTED", "TOOK", "ERROR")
    yield table(columns, rows, right=("TOOK",), drop=("STARTED", "PHASE", "TOOK"))
    yield ""
    counts = [f"{number} {status}" for status in RUN_STYLES if (number := fleet.count(status))]
    yield f"{plural(len(fleet.backups), 'backup')} with id {fleet.backup_id}: {', '.join(counts)}"
    for each in fleet.backups:
        if each.error:
            yield f"{each.cluster_id}: [{each.error.display_code}] {each.error.message}"
            yield f"  holdfast run show {each.run_id}" if each.started_at else f"  {each.error.hint}"
