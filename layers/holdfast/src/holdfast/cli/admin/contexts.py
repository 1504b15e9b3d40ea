"""`holdfast context`: named installations.

Contexts are stored in `~/.config/holdfast/contexts`, and apply in full or not at all. The order of precedence is:

1. command-line options
2. `--context` or `HOLDFAST_CONTEXT`
3. `HOLDFAST_DATA`, `AWS_PROFILE`, `AWS_ACCESS_KEY_ID`, `AWS_ENDPOINT_URL` or `HOLDFAST_STACK`: each disables the
   current context
4. the current context (`context use`)
5. `AWS_REGION`
"""

import os
from collections.abc import Callable, Iterator
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from holdfast.cli.context import session_of
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import print_result, table
from holdfast.cli.selected_context import (
    OVERRIDING_VARIABLES,
    contexts_path,
    load_contexts,
    read_contexts_file,
)

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.cli.files.context_file import Contexts, NamedContext

app = typer.Typer(help="Manage named installations and switch between them.", no_args_is_help=True)

NameArgument = Annotated[str, typer.Argument(metavar="CONTEXT", help="Context name.")]


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def add(
    context: typer.Context,
    name: NameArgument,
    replaces: Annotated[bool, typer.Option("--replace", help="Replace an existing context.")] = False,
) -> None:
    """Save --data, --stack, --profile, --region and --endpoint-url as a context."""
    from holdfast.cli.files.context_file import FIELDS, NamedContext, add_context

    session = session_of(context)
    values = {
        field: getattr(session.parsed_options, field) for field in FIELDS if field in session.parsed_options.explicit
    }
    if not values:
        context.fail("pass at least one of --data, --stack, --profile, --region and --endpoint-url")
    if "data" in values:
        values["data"] = str(Path(values["data"]).expanduser().absolute())
    saved = NamedContext(**values)
    _edit_file(lambda text: add_context(text, name, saved, replace=replaces))
    print_result(
        {"context": {"name": name} | _settings(saved)},
        lambda: [f"context {name} is saved; to use it for all commands: holdfast context use {name}"],
        as_json=session.as_json,
    )


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def use(
    context: typer.Context,
    name: Annotated[str | None, typer.Argument(metavar="CONTEXT", help="Context name.")] = None,
    none: Annotated[bool, typer.Option("--none", help="Stop using a context.")] = False,
) -> None:
    """Use a context for all later commands."""
    from holdfast.cli.files.context_file import use_context

    has_name = name is not None
    if has_name == none:  # both or neither
        context.fail("pass either a context or --none")
    _edit_file(lambda text: use_context(text, name or ""))
    text = f"context {name} is now in use" if name else "no context is in use"
    print_result({"in_use": name}, lambda: [text, *_override_note()], as_json=session_of(context).as_json)


@app.command("list", epilog=GLOBAL_OPTIONS_HELP)
def list_contexts(context: typer.Context) -> None:
    """List contexts, and mark the one in use."""
    contexts = load_contexts()
    values = [{"name": name} | _settings(each) for name, each in sorted(contexts.named.items())]
    value = {"contexts": values, "in_use": contexts.current or None, "file": str(contexts_path())}
    print_result(value, lambda: _view(contexts, values), as_json=session_of(context).as_json)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def remove(context: typer.Context, name: NameArgument) -> None:
    """Remove a context. The installation is not affected."""
    from holdfast.cli.files.context_file import remove_context

    _edit_file(lambda text: remove_context(text, name))
    print_result({"removed": name}, lambda: [f"context {name} is removed"], as_json=session_of(context).as_json)


def _settings(context: "NamedContext") -> dict[str, Any]:
    return {name: value for name, value in asdict(context).items() if value or name != "data"}


def _view(contexts: "Contexts", values: list[dict[str, Any]]) -> "Iterator[RenderableType]":
    if not values:
        yield "no contexts; to add one, with --data … or --stack … --profile … --region …: holdfast context add NAME"
        return
    marks = ("*" if each["name"] == contexts.current else "" for each in values)
    fields = max(values, key=len)
    rows = ((mark, *(each.get(name) or "-" for name in fields)) for mark, each in zip(marks, values, strict=True))
    folder = ("DATA",) if "data" in fields else ()
    yield table(("", "CONTEXT", "STACK", "PROFILE", "REGION", "ENDPOINT", *folder), rows, drop=("ENDPOINT",))
    yield ""
    yield f"file: {contexts_path()}"
    yield from _override_note() if contexts.current else ()


def _override_note() -> Iterator[str]:
    if exported := [name for name in OVERRIDING_VARIABLES if os.environ.get(name)]:
        yield f"note: this shell exports {', '.join(exported)}, so the context is ignored unless you pass --context"


def _edit_file(edit: Callable[[str], str]) -> None:
    """Edit the file under a lock, so that concurrent commands do not lose changes."""
    from holdfast.cli.files.atomic_write import write_atomically
    from holdfast.runtime.workstation.locks import acquire

    with acquire(contexts_path().with_name("contexts.lock")):
        load_contexts()  # reports syntax errors with the file's name
        write_atomically(contexts_path(), edit(read_contexts_file()))
