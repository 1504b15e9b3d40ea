"""Error handling for the CLI: each error results in an exit code, a message and a hint on standard error."""

import os
import sys
import traceback
from collections.abc import Callable

import typer

from holdfast.adapters.system import is_missing_on_windows
from holdfast.cli.output.commands import message_lines
from holdfast.cli.output.text import json_text
from holdfast.cli.usage.suggestions import suggest
from holdfast.cli.usage.windows import windows_refusal
from holdfast.common.text.safe_text import printable
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError, RefusedError

OK, FAILED, USAGE, REFUSED, INTERRUPTED = 0, 1, 2, 3, 130
_ABOUT_POINTS = ("point_unrecoverable", "log_unsigned")


def exit_code(error: HoldfastError) -> int:
    if isinstance(error, InvalidInputError):
        return USAGE
    return REFUSED if isinstance(error, RefusedError) else FAILED


def run_guarded(work: Callable[[], object], *, as_json: bool, debug: bool = False) -> int:
    """Run the parsed command line, report errors, and return the exit code."""
    try:
        returned = work()
        sys.stdout.flush()
    except HoldfastError as error:
        if debug:
            traceback.print_exc()
        show_error(error.code, error.family, error.message, error.hint, as_json=as_json)
        return exit_code(error)
    except typer.TyperException as error:
        return _report_usage_error(error, as_json=as_json)
    except KeyboardInterrupt, typer.Abort:
        return _report_interrupt()
    except BrokenPipeError:
        # The reader has closed the pipe. Redirect stdout, or Python reports another error when it flushes at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return FAILED
    except Exception as error:  # noqa: BLE001 - the one place where an exception becomes an exit code
        if is_missing_on_windows(error):
            refusal = windows_refusal("this command")
            show_error(refusal.code, refusal.family, refusal.message, refusal.hint, as_json=as_json)
            return USAGE
        return _report_unexpected(error, as_json=as_json, debug=debug)
    code = returned if isinstance(returned, int) else OK
    return _report_interrupt() if code == INTERRUPTED else code


def show_error(code: str, family: str, message: str, hint: str, *, as_json: bool) -> None:
    """Print an error to standard error. Standard output is for results only."""
    if as_json:
        error = {"code": code, "family": family, "message": message, "hint": hint}
        typer.echo(json_text({"error": error}), err=True)
        return
    if code in _ABOUT_POINTS:  # a function may have written these, which does not know the operator's zone
        from holdfast.common.times import with_local_times

        message, hint = with_local_times(message, None), with_local_times(hint, None)
    typer.secho(f"error[{code}]: ", fg=typer.colors.RED, bold=True, err=True, nl=False)
    typer.echo(_indented(message), err=True)
    if hint:
        from holdfast.cli.learn.explain import replace_doc_paths

        lines = [*message_lines(printable(replace_doc_paths(hint)).rstrip("\n"))]
        first = "" if lines[0][1] else f" {lines.pop(0)[0]}"
        typer.secho("hint:", fg=typer.colors.CYAN, err=True, nl=False)
        typer.echo("\n  ".join((first, *(line for line, _ in lines))), err=True)


def _indented(text: str) -> str:
    """Indent continuation lines, so that none of them looks like a hint or another error."""
    return printable(text).rstrip("\n").replace("\n", "\n  ")


def _report_usage_error(error: typer.TyperException, *, as_json: bool) -> int:
    message = error.format_message()
    if not message:  # a group without a command: its help was printed
        return USAGE
    context = getattr(error, "ctx", None)
    path = context.command_path if context is not None else "holdfast"
    suggestion = suggest(message, path)
    hint = f"did you mean {suggestion}? To list all commands: {path} --help" if suggestion else f"{path} --help"
    show_error("usage", InvalidInputError.family, message, hint, as_json=as_json)
    return USAGE


def _report_interrupt() -> int:
    typer.echo("interrupted", err=True)
    return INTERRUPTED


def _report_unexpected(error: Exception, *, as_json: bool, debug: bool) -> int:
    if debug:
        traceback.print_exc()
    if isinstance(error, OSError) and error.filename is not None:
        code, message, hint = (
            "file_failed",
            f"{error.filename}: {error.strerror}",
            "check the path, its permissions and the free disk space",
        )
    else:
        code, message = "unexpected", f"{type(error).__name__}: {error}".splitlines()[0]
        hint = "this is a bug in Holdfast; to see the stack trace, pass --debug"
    show_error(code, PermanentError.family, message, hint, as_json=as_json)
    return FAILED
