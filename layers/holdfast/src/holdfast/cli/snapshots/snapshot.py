"""`holdfast snapshot`: verify a local snapshot file and browse its contents."""

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import key_value_table, print_result, table
from holdfast.cli.snapshots import snapshot_objects, snapshot_salvage
from holdfast.cli.snapshots.snapshot_file import FileArgument, refuse_cluster_id, standard_input
from holdfast.common.text.figures import human_bytes

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.cli.context import Session
    from holdfast.errors import HoldfastError
    from holdfast.models.database import DatabaseSummary

app = typer.Typer(help="Inspect and salvage snapshot files.", no_args_is_help=True)

MAX_SHOWN_RESOURCES = 15
_STYLES = {"sound": "bold green", "unproven": "bold yellow", "damaged": "bold red", "no_snapshot": "bold red"}


app.command("list", epilog=GLOBAL_OPTIONS_HELP)(snapshot_objects.list_objects)
app.command("get", epilog=GLOBAL_OPTIONS_HELP)(snapshot_objects.get_object)
app.command("diff", epilog=GLOBAL_OPTIONS_HELP)(snapshot_objects.diff)
app.command("salvage", epilog=GLOBAL_OPTIONS_HELP)(snapshot_salvage.salvage)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def inspect(
    context: typer.Context,
    file: FileArgument,
    show_all: Annotated[bool, typer.Option("--all", help="List every resource, not only the largest.")] = False,
    work_dir: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Directory with space for the decompressed database.")
    ] = None,
) -> None:
    """Verify a snapshot file and summarize its contents.

    Exit codes: 0 intact, 1 damaged or without a checksum, 2 file missing or not a snapshot.
    """
    from holdfast.backup.inspect import MissingHashError
    from holdfast.errors import DamagedError, InvalidInputError

    session = session_of(context)

    def show(verdict: str, error: "HoldfastError | None", database: "DatabaseSummary | None") -> None:
        reason = {"code": error.code, "message": error.message} if error else None
        print_result(
            {"file": str(file), "verdict": verdict, "reason": reason, "database": database},
            lambda: _report(file, verdict, database, show_all=show_all),
            as_json=session.as_json,
        )

    try:
        show("sound", None, _read(session, file, work_dir))
    except MissingHashError as error:
        show("unproven", error, error.database)
        raise
    except DamagedError as error:
        show("damaged", error, None)
        raise
    except InvalidInputError as error:
        if error.code == "snapshot_foreign":
            show("no_snapshot", error, None)
        raise


def _read(session: "Session", file: Path, work_dir: Path | None) -> "DatabaseSummary":
    from holdfast.backup.inspect import inspect_file, inspect_stream

    if str(file) != "-":
        refuse_cluster_id(file)
        return inspect_file(file, work_dir=work_dir)
    return inspect_stream(standard_input(session), work_dir=work_dir)


def _report(
    file: Path, verdict: str, database: "DatabaseSummary | None", *, show_all: bool
) -> "Iterator[RenderableType]":
    from rich.text import Text

    yield Text.assemble((verdict.replace("_", " "), _STYLES[verdict]), f": {file}")
    if database is None:
        return
    yield key_value_table(_lines(database))
    yield ""
    ranked = sorted(database.resources.items(), key=lambda item: (-item[1].bytes, item[0]))
    shown = ranked if show_all else ranked[:MAX_SHOWN_RESOURCES]
    rows = ((name, str(count.count), human_bytes(count.bytes)) for name, count in shown)
    yield table(("RESOURCE", "KEYS", "BYTES"), rows, right=("KEYS", "BYTES"))
    if len(shown) < len(ranked):
        yield f"and {len(ranked) - len(shown)} smaller ones (--all)"


def _lines(database: "DatabaseSummary") -> "Iterator[tuple[str, str]]":
    head = database.head
    yield "sha256", database.sha256
    yield "size", f"{human_bytes(database.size)} ({database.size} bytes)"
    yield "pages", f"{head.high_water_pages} of {head.page_size} bytes, transaction {head.txid}"
    yield "revision", str(head.revision)
    yield "compacted at", str(head.compact_revision) if head.compact_revision >= 0 else "never"
    yield "records", str(database.records)
    yield (
        "live keys",
        f"{database.live_keys} ({database.other_keys} outside {', '.join(database.prefixes) or 'any known prefix'})",
    )
    yield "leases", str(database.leases)
    yield "members", ", ".join(head.members) or "-"
    yield "cluster version", head.cluster_version or "-"
    hash_kv = database.hash_kv
    yield (
        "hash_kv",
        f"{hash_kv.hash} at revision {hash_kv.revision}" if hash_kv else "unknown: a compaction was in progress",
    )
    yield "encryption keys", ", ".join(database.encryption_keys) or "none seen: no value is encrypted at rest"
