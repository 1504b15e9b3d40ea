"""The session of a command: its global options, and services that connect on first use."""

import os
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

import typer

from holdfast.cli.options import GlobalOptions
from holdfast.errors import InvalidInputError

if TYPE_CHECKING:
    from holdfast.engine.services import Services


def _connect_to_aws(options: GlobalOptions) -> "Services":
    from holdfast.cli.connection import connect

    return connect(options)


def _ask(question: str) -> str:
    return str(typer.prompt(question, err=True))


def _ask_hidden(question: str) -> str:
    return str(typer.prompt(question, err=True, hide_input=True))


def _is_interactive() -> bool:
    return sys.stdin.isatty()


def _detach(work: Callable[[], None]) -> None:
    from holdfast.cli.usage.completion_cache import run_detached

    run_detached(work)


@dataclass
class Session:
    """One invocation of the command line, with side effects that tests can replace.

    `is_interactive` returns whether a user can answer prompts, `ask` prompts on standard error, and `ask_hidden` does
    so for secrets. `detach` runs a task in the background.
    """

    connect: "Callable[[GlobalOptions], Services]" = _connect_to_aws
    sleep: Callable[[float], None] = time.sleep
    is_interactive: Callable[[], bool] = _is_interactive
    ask: Callable[[str], str] = _ask
    ask_hidden: Callable[[str], str] = _ask_hidden
    detach: Callable[[Callable[[], None]], None] = _detach
    parsed_options: GlobalOptions = field(default_factory=GlobalOptions)

    @cached_property
    def options(self) -> GlobalOptions:
        """The global options, with the current context applied."""
        from holdfast.cli.selected_context import apply_context

        return apply_context(self.parsed_options, os.environ)

    @cached_property
    def services(self) -> "Services":
        return self.connect(self.options)

    @property
    def as_json(self) -> bool:
        """Whether the output format is JSON or YAML."""
        return self.parsed_options.output.is_machine_readable

    def require_interactive(self, code: str, hint: str) -> None:
        """Raise InvalidInputError `code` if no user can be prompted."""
        if self.as_json or not self.is_interactive():
            text = "cannot ask for confirmation: there is no terminal, or the output format is JSON or YAML"
            raise InvalidInputError(code, text, hint=hint)


def session_of(context: typer.Context) -> Session:
    return context.ensure_object(Session)
