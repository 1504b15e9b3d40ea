"""`holdfast snapshot salvage`: rebuild a snapshot from the data folders of members that no longer start."""

import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.output.render import key_value_table, print_result
from holdfast.errors import RefusedError

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.salvage import SalvageReport


def salvage(
    context: typer.Context,
    folders: Annotated[
        list[Path],
        typer.Argument(metavar="FOLDER...", help="Data folders of stopped members, or tar or zip archives of them."),
    ],
    out: Annotated[Path, typer.Option(metavar="FILE", help="Snapshot file to write.")],
    base: Annotated[
        Path | None,
        typer.Option(metavar="SNAPSHOT", help="Newest snapshot of the cluster, in case no member's database is sound."),
    ] = None,
) -> None:
    """Rebuild etcd's last state from its write-ahead log, and write it as a snapshot.

    Needs no AWS account, and never changes the folders. If no exact state can be built, nothing is written.
    """
    from holdfast.engine.backups.data_folders import salvage_folders
    from holdfast.engine.backups.download import write_database

    if out.exists() or out.is_symlink():
        raise RefusedError("file_exists", f"{out} already exists", hint="Name a new file with --out.")
    with salvage_folders(folders, base) as salvaged:
        write_database(out, salvaged.pages)
    result = {"file": str(out), "salvage": salvaged.report}
    print_result(result, lambda: _report(out, salvaged.report), as_json=session_of(context).as_json)


def _report(out: Path, report: "SalvageReport") -> "Iterator[RenderableType]":
    from holdfast.planning.text.salvage import salvage_loss, salvage_source

    yield f"wrote {out}, at revision {report.revision}"
    lines = [("source", salvage_source(report)), ("lost", salvage_loss(report))]
    yield key_value_table([*lines, *(("not used", each) for each in report.unused)])
    yield f"Restore it on every member like any snapshot: etcdutl snapshot restore {shlex.quote(str(out))} ..."
