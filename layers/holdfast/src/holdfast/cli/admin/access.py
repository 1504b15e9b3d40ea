"""`holdfast access`: permissions for the HTTP API and chat commands."""

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.dry_run_option import NOTHING_CHANGED, DryRunOption
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import console, echo, key_value_table, print_result, table

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.cli.context import Session
    from holdfast.models.access import AccessSpec, Channel, Group, Person

app = typer.Typer(help="Control who may use the HTTP API and chat commands.", no_args_is_help=True)

_SUBJECT = "access through the HTTP API or chat, and the four-eyes rule with it,"
_NO_ACCESS_FILE = "no access file is stored: IAM callers have full access to the API, and chat users have none"


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def apply(
    context: typer.Context,
    file: Annotated[
        Path, typer.Option("--file", "-f", metavar="FILE", help="Access file (YAML), - for standard input.")
    ],
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation, even if you lose access.")] = False,
    dry_run: DryRunOption = False,
) -> None:
    """Validate an access file and store it, replacing the previous one."""
    from holdfast.cli.files.access_file import load_access_spec
    from holdfast.models.audit import ACCESS
    from holdfast.runs.audit.recording import record_configuration

    session = session_of(context)
    session.require_aws(_SUBJECT)
    spec = load_access_spec(file)
    _warn_about_lost_access(
        session, spec, ask=not (yes or dry_run) and session.is_interactive() and not session.as_json
    )
    if dry_run:
        value = {"access": spec, "dry_run": True}
        print_result(value, lambda: (*access_view(spec), "", NOTHING_CHANGED), as_json=session.as_json)
        return
    session.services.access.put(spec)
    record_configuration(session.services, ACCESS, spec)
    print_result({"access": spec}, lambda: access_view(spec), as_json=session.as_json)


def _warn_about_lost_access(session: "Session", spec: "AccessSpec", *, ask: bool) -> None:
    """Warn if the caller would lose API permissions. Raises RefusedError `access_would_be_lost` if they decline.

    Unless `ask` is set, the file is accepted without a prompt: a pipeline that stores it needs no API access itself.
    """
    from holdfast.common.access import lost_actions, parse_caller
    from holdfast.errors import RefusedError, TransientError

    try:
        caller = session.services.identity.caller()
    except TransientError:
        # Storing the file must also work from a network that cannot reach STS.
        return
    lost = lost_actions(session.services.access.get(), spec, parse_caller(caller))
    if not lost:
        return
    warning = f"with this file you can no longer {', '.join(lost)} through the HTTP API"
    echo(console(stderr=True), f"warning: {warning}")
    echo(console(stderr=True), f"To keep access, add `iam: [{caller}]` to your entry under `people`")
    if ask and session.ask("Store it anyway? Type yes").strip().lower() != "yes":
        raise RefusedError(
            "access_would_be_lost", f"{warning}; nothing was stored", hint="Correct the file, or pass --yes."
        )


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def show(context: typer.Context) -> None:
    """Show the stored access file."""
    from holdfast.runs.audit.access_file import checked_access

    session = session_of(context)
    session.require_aws(_SUBJECT)
    spec = checked_access(session.services)
    print_result({"access": spec}, lambda: access_view(spec) if spec else (_NO_ACCESS_FILE,), as_json=session.as_json)


def access_view(spec: "AccessSpec") -> "Iterator[RenderableType]":
    yield table(("NAME", "ROLES", "IDENTITIES"), _rows(spec))
    rule = spec.break_glass
    if rule:
        yield ""
        yield key_value_table(
            (("break-glass", f"{', '.join(rule.people)}, {rule.wait_minutes} min after everyone was notified"),)
        )


def _roles(entry: "Person | Group | Channel") -> str:
    limited = (f"{', '.join(each.roles)} for {each.scope}" for each in entry.limited_roles)
    return "\n".join(filter(None, (", ".join(entry.roles), *limited)))


def _rows(spec: "AccessSpec") -> Iterator[tuple[str, str, str]]:
    for person in spec.people:
        yield person.name, _roles(person), "\n".join((*person.iam, *person.slack))
    for group in spec.groups:
        yield f"members of {group.name}", _roles(group), "\n".join(group.iam)
    if spec.channel:
        yield "everyone in the channel", _roles(spec.channel), "Amazon Q"
