"""`holdfast local`: start and stop the embedded stack, which is Holdfast on a local AWS emulator."""

import shlex
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from holdfast.cli.context import session_of
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import key_value_table, print_note, print_result
from holdfast.common.text.figures import moment

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast_emulator.stack import StackInfo

app = typer.Typer(help="Run Holdfast on a local AWS emulator.", no_args_is_help=True)

_NO_TUNNEL = (
    "Never forward this stack's port to a node: every user there could read the keys of all your clusters. "
    "Real clusters need no stack: holdfast --data {} status"
)


def progress_printer() -> Callable[[str], None]:
    return lambda text: typer.echo(f"{datetime.now(UTC):%H:%M:%S} {text}", err=True)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def up(
    context: typer.Context,
    port: Annotated[
        int | None,
        typer.Option(
            metavar="N", min=1, max=65535, help="Port on 127.0.0.1 (default: 4566, or a free port if it is taken)."
        ),
    ] = None,
    data: Annotated[
        Path | None,
        typer.Option(
            metavar="FOLDER", help="Folder that keeps the backups, clusters and keys (default: keep nothing)."
        ),
    ] = None,
) -> None:
    """Start the embedded stack: a local AWS emulator with Holdfast deployed on it.

    Needs no AWS account and no Docker. If a stack is already running, shows its addresses. With --data, the next
    start from the same folder has the clusters, credentials, schedules and backups again.
    """
    from holdfast.runtime.workstation.home import find
    from holdfast_emulator import stack

    options = session_of(context).parsed_options
    if data is None and options.data and "data" in options.explicit:
        data = Path(options.data)
    running = stack.up(find(), progress_printer(), port=port, parameters={"HttpApi": "yes"}, data=data)
    if running.data is None:  # on stderr, because stdout is often filtered for the variables
        print_note(
            "Nothing is kept when this stack stops. To keep backups, use a data folder: holdfast explain without-aws"
        )
    else:
        typer.echo(_NO_TUNNEL.format(shlex.quote(str(running.data))), err=True)
    print_result({"stack": stack_json(running)}, lambda: _view(running), as_json=session_of(context).as_json)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def down(context: typer.Context) -> None:
    """Stop the embedded stack. Discards its backups, unless it was started with --data."""
    from holdfast.runtime.workstation.home import find
    from holdfast_emulator import stack

    stopped = stack.down(find())
    print_result(
        {"stopped": stopped},
        lambda: ["the stack is stopped" if stopped else "no stack was running"],
        as_json=session_of(context).as_json,
    )


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def status(context: typer.Context) -> None:
    """Show whether the embedded stack is running, and its addresses."""
    from holdfast.runtime.workstation.home import find
    from holdfast_emulator import stack

    running = stack.status(find())
    print_result(
        {"stack": stack_json(running) if running else None},
        lambda: _view(running) if running else ["no stack is running; to start one: holdfast local up"],
        as_json=session_of(context).as_json,
    )


def stack_json(running: "StackInfo") -> dict[str, Any]:
    return {
        **running.model_dump(),
        "endpoint": running.endpoint,
        "api": running.api,
        "environment": running.user_environment,
    }


def _view(running: "StackInfo") -> "list[RenderableType]":
    pairs = (
        ("endpoint", running.endpoint),
        ("HTTP API", running.api or "none"),
        ("data", running.data or "not kept"),
        ("since", moment(running.started_at)),
        ("process", str(running.pid)),
    )
    return [key_value_table(pairs), "", "To use it in this shell:", f"  {running.export_line}"]
