"""`holdfast`: the application, its global options and its entry point."""

import atexit
import gc
import os
import sys
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from functools import cache, partial
from typing import Annotated, Any

import typer

from holdfast.adapters.state.failures import NotRegisteredError
from holdfast.adapters.system import allow_open_files, leave_pid_1
from holdfast.cli.commands import Root, subcommand_in
from holdfast.cli.context import Session, session_of
from holdfast.cli.errors import INTERRUPTED, OK, run_guarded
from holdfast.cli.options import (
    COMPLETION_VARIABLE,
    DEFAULT_STACK,
    OUTPUT,
    GlobalOptions,
    OutputFormat,
    wants_debug,
    wants_json,
)
from holdfast.cli.output.text import escape_unencodable_output
from holdfast.cli.pasted import normalize_pasted
from holdfast.cli.repeated_options import handle_repeated_options
from holdfast.errors import HoldfastError
from holdfast.version import release

app = typer.Typer(
    cls=Root,
    no_args_is_help=True,
    epilog=(
        "Example: holdfast backup run prod-1 --wait\n\n"
        "Exit codes: 0 success, 1 failure, 2 invalid usage or input, 3 refused by a check."
    ),
    rich_markup_mode="rich",
    context_settings={"help_option_names": ["-h", "--help"]},
)


def _print_version(requested: bool) -> None:
    if requested:
        typer.echo(f"holdfast {release()}")
        raise typer.Exit


@app.callback()
def holdfast(
    context: typer.Context,
    output: Annotated[
        OutputFormat,
        typer.Option(
            "--output",
            "-o",
            metavar="FORMAT",
            envvar="HOLDFAST_OUTPUT",
            help="Output format: human, wide (more columns), json, yaml, name (objects) or prometheus (status).",
        ),
    ] = OutputFormat.human,
    data: Annotated[
        str | None,
        typer.Option(metavar="FOLDER", envvar="HOLDFAST_DATA", help="Data folder to work with, in place of AWS."),
    ] = None,
    endpoint_url: Annotated[
        str | None, typer.Option(metavar="URL", help="AWS endpoint URL (default: $AWS_ENDPOINT_URL).")
    ] = None,
    profile: Annotated[str | None, typer.Option(metavar="NAME", help="AWS profile (default: $AWS_PROFILE).")] = None,
    region: Annotated[
        str | None, typer.Option(metavar="NAME", envvar=["AWS_REGION", "AWS_DEFAULT_REGION"], help="AWS region.")
    ] = None,
    stack: Annotated[
        str,
        typer.Option(metavar="NAME", envvar="HOLDFAST_STACK", help="CloudFormation stack name."),
    ] = DEFAULT_STACK,
    named: Annotated[
        str | None,
        typer.Option(
            "--context", metavar="NAME", envvar="HOLDFAST_CONTEXT", help="Context to use; see `holdfast context list`."
        ),
    ] = None,
    debug: Annotated[
        bool, typer.Option("--debug", help="Log each step and choice, and show the stack trace of an error.")
    ] = False,
    _version: Annotated[
        bool, typer.Option("--version", callback=_print_version, is_eager=True, help="Print the version.")
    ] = False,
) -> None:
    """Back up and restore etcd in Kubernetes control planes, from outside the clusters.

    \b
    To begin, take a backup into a data folder:
      export HOLDFAST_DATA=~/holdfast-data
      holdfast cluster init prod-1 --ssh root@HOST...
      holdfast cluster apply -f prod-1.yaml
      holdfast backup run prod-1 --wait

    Without a data folder, commands use a stack: an installation on AWS, which `holdfast deploy` creates.

    If a cluster is down, start with `holdfast member status ID`.
    If it is not registered: `holdfast member status --ssh HOST...`
    """
    OUTPUT.set(output)
    if data is not None and not data.strip():
        context.fail("--data needs a folder")
    session_of(context).parsed_options = GlobalOptions(
        endpoint_url=endpoint_url,
        profile=profile,
        region=region,
        stack=stack,
        output=output,
        debug=debug,
        context=named,
        data=data,
        explicit=frozenset(name for name in context.params if _is_on_command_line(context, name)),
    )


def _is_on_command_line(context: typer.Context, name: str) -> bool:
    source = context.get_parameter_source(name)
    return source is not None and source.name == "COMMANDLINE"


@cache
def _root_command() -> Any:
    command = typer.main.get_command(app)
    handle_repeated_options(command)
    return command


def main(arguments: Sequence[str], session: Session | None = None) -> int:
    """Run `holdfast ARGUMENTS` and return the exit code. Tests pass their own session."""
    command = _root_command()
    if COMPLETION_VARIABLE in os.environ:
        from holdfast.cli.usage.completion import complete_ids

        complete_ids(command)
    arguments = normalize_pasted(arguments)
    session = session or Session()
    session.subcommand = partial(subcommand_in, arguments)

    def run_command() -> object:
        try:
            return command.main(args=arguments, prog_name="holdfast", standalone_mode=False, obj=session)
        except NotRegisteredError as error:
            from holdfast.fleet.registry.lookup import explain_error

            raise explain_error(session.services, error) from error.__cause__
        except Exception as error:
            if isinstance(error, HoldfastError) and session.has_open_folder:
                from holdfast.runtime.workstation.debug_log import log_error

                log_error(error.code, error.message)
            if session.parsed_options.logins:
                from holdfast.cli.login import explain_expiry

                if explained := explain_expiry(session.parsed_options, error):
                    raise explained from error
            raise

    guarded = partial(run_guarded, as_json=wants_json(arguments, os.environ), debug=wants_debug(arguments))
    with ExitStack() as cleanup:
        if wants_debug(arguments):
            from holdfast.runtime.workstation.debug_log import log_command, logging_to_terminal

            cleanup.enter_context(logging_to_terminal())
            log_command(session.subcommand())
        code = guarded(run_command)
        return _leave_folder(session, code, guarded) if session.has_open_folder else code


def _leave_folder(session: Session, code: int, guarded: Callable[[Callable[[], object]], int]) -> int:
    """Finish the runs that the command has started, unless it was interrupted, and return the final exit code."""
    from holdfast.cli.folder_runs import finish_runs, remind_of_folder, report_interrupted, update_copy_after_command

    with closing(session.folder) as folder:
        if code != INTERRUPTED:
            is_reported = session.has_followed_run or code != OK
            code = guarded(partial(finish_runs, folder, is_reported=is_reported, as_json=session.as_json)) or code
        if code != INTERRUPTED:
            guarded(partial(update_copy_after_command, folder, has_stored=session.creates_folder))
        report_interrupted(folder)
        exists = folder.root == session.folder_path
        if exists and "data" in session.options.explicit and session.is_interactive() and not session.as_json:
            remind_of_folder(folder)
    return code


def run() -> None:
    """The console script's entry point."""
    leave_pid_1()
    allow_open_files()
    _skip_unneeded_work()
    if COMPLETION_VARIABLE in os.environ:
        from holdfast.cli.usage.completion import detach_from_terminal

        detach_from_terminal()
    escape_unencodable_output(sys.stdout)
    escape_unencodable_output(sys.stderr)
    session = Session()
    code = main(sys.argv[1:], session)
    if code == INTERRUPTED and session.has_open_folder:
        # Python would wait for the threads of the run, which the next command may already be cleaning up after.
        sys.stderr.flush()
        os._exit(code)
    sys.exit(code)


def _skip_unneeded_work() -> None:
    """Configure the process for short-lived commands."""
    # Loading modules and botocore's service models allocates about 150,000 objects, none of which is garbage. Delay
    # the first garbage collection until after that, and skip the one at exit.
    gc.set_threshold(250_000)
    atexit.register(gc.freeze)
    # Without this, pydantic searches the metadata of every installed package for plugins.
    os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "__all__")
    # paramiko loads this optional package only for its reader of ssh_config, which Holdfast leaves to `ssh -G`.
    sys.modules.setdefault("invoke", None)  # type: ignore[arg-type]
