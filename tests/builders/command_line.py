"""Runs `holdfast` in process with the test's services, and returns its exit code, stdout and stderr."""

import io
import json
import os
import re
from collections.abc import Callable, Iterable
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass
from typing import Any
from unittest.mock import patch

from holdfast.cli.context import Session
from holdfast.cli.main import main
from holdfast.cli.options import GlobalOptions
from holdfast.runs.services import Services


@dataclass(frozen=True)
class CliResult:
    code: int
    stdout: str
    stderr: str

    @property
    def value(self) -> Any:
        return json.loads(self.stdout)

    @property
    def error(self) -> Any:
        return json.loads(self.stderr.splitlines()[-1])["error"]


class _Terminal(io.StringIO):
    """A stream that rich treats as a terminal. Its width comes from COLUMNS."""

    def isatty(self) -> bool:
        return True


_STYLES = re.compile(r"\x1b\[[0-9;]*m")


def _unexpected_prompt(question: str) -> str:
    raise AssertionError(f"unexpected prompt: {question}")


def holdfast(
    *arguments: str,
    services: Services | None = None,
    while_waiting: Iterable[Callable[[], object]] = (),
    on_prompt: Callable[[str], str] | None = None,
    hidden_input: str = "",
    columns: int = 0,
) -> CliResult:
    """Run one command.

    Each sleep calls the next function in `while_waiting` instead, and fails if there is none left. `on_prompt` answers
    prompts, and `hidden_input` is the input for hidden prompts. Without `on_prompt` the command runs unattended. With
    `columns`, stdout is a terminal of that width, and colours are stripped from the result.
    """
    callbacks = iter(while_waiting)

    def connect(_: GlobalOptions) -> Services:
        assert services is not None, "this command was not expected to connect"
        return services

    def sleep(_: float) -> None:
        next(callbacks)()

    stdout, stderr = _Terminal() if columns else io.StringIO(), io.StringIO()
    width = {"COLUMNS": str(columns), "TERM": "xterm"} if columns else {}
    with redirect_stdout(stdout), redirect_stderr(stderr), patch.dict(os.environ, width):
        session = Session(
            connect=connect,
            sleep=sleep,
            is_interactive=lambda: on_prompt is not None,
            ask=on_prompt or _unexpected_prompt,
            ask_hidden=lambda _: hidden_input,
        )
        code = main(arguments, session)
    return CliResult(code, _STYLES.sub("", stdout.getvalue()), stderr.getvalue())
