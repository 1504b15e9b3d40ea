"""The session of a command: its global options, and services that connect on first use."""

import os
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

import typer

from holdfast.cli.options import COMPLETION_VARIABLE, GlobalOptions
from holdfast.errors import InvalidInputError, PermanentError

if TYPE_CHECKING:
    from pathlib import Path

    from holdfast.adapters.credentials.writer import SecretWriter
    from holdfast.runs.services import Services
    from holdfast.runtime.data_folder.folder import DataFolder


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
    so for secrets. `detach` runs a task in the background. A command that stores something sets `creates_folder` before
    it uses the services; no other creates a missing data folder, or nobody would notice that its disk is not mounted.
    """

    connect: "Callable[[GlobalOptions], Services]" = _connect_to_aws
    sleep: Callable[[float], None] = time.sleep
    is_interactive: Callable[[], bool] = _is_interactive
    ask: Callable[[str], str] = _ask
    ask_hidden: Callable[[str], str] = _ask_hidden
    detach: Callable[[Callable[[], None]], None] = _detach
    parsed_options: GlobalOptions = field(default_factory=GlobalOptions)
    has_followed_run: bool = False
    creates_folder: bool = False
    subcommand: Callable[[], str] = str  # for the debug log

    @cached_property
    def options(self) -> GlobalOptions:
        """The global options, with the current context applied."""
        from holdfast.cli.selected_context import apply_context

        return apply_context(self.parsed_options, os.environ)

    @cached_property
    def services(self) -> "Services":
        return self.folder.services if self.options.data else self.connect(self.options)

    @cached_property
    def folder(self) -> "DataFolder":
        """The data folder that the options select. `main` closes it."""
        from holdfast.cli.output.render import print_note
        from holdfast.runtime.data_folder.folder import DataFolder, MissingFolder
        from holdfast.runtime.workstation.debug_log import log_command
        from holdfast.runtime.workstation.folder_checks import is_missing

        root, is_seen = self.folder_path, COMPLETION_VARIABLE not in os.environ
        if not self.creates_folder and is_missing(root):
            if is_seen:
                print_note(f"warning: the data folder {root} is missing or empty; check that its disk is mounted")
            return MissingFolder(root)
        folder = DataFolder(root, print_note, profile=self.options.profile, region=self.options.region)
        if is_seen:  # otherwise nobody would learn what was interrupted
            log_command(self.subcommand())
            folder.conclude_interrupted()
        return folder

    @cached_property
    def folder_path(self) -> "Path":
        from pathlib import Path

        from holdfast.cli.usage.windows import require_posix

        require_posix("a data folder")
        if os.environ.get("HOLDFAST_FOUR_EYES", "no") != "no":
            self.require_aws("the four-eyes rule", "Unset HOLDFAST_FOUR_EYES: the folder's owner approves restores.")
        try:
            return Path(self.options.data or "").expanduser().resolve()
        except RuntimeError:
            text = f"cannot use the folder {self.options.data}: there is no such home folder"
            raise PermanentError("file_failed", text, hint="Pass the folder's full path.") from None

    def refuse_missing_folder(self) -> None:
        """For commands whose success says that all is well. Raises PermanentError `file_failed`."""
        if self.options.data:
            from holdfast.runtime.workstation.folder_checks import is_missing, missing_folder

            if is_missing(self.folder_path):
                raise missing_folder(self.folder_path)

    @property
    def has_open_folder(self) -> bool:
        return "folder" in vars(self)

    @property
    def always_follows(self) -> bool:
        """On a data folder, a command waits for its run anyway, so a person is shown the outcome too."""
        return bool(self.options.data) and not self.as_json

    def require_aws(self, subject: str, hint: str = "") -> None:
        """Raise RefusedError `needs_aws` if a data folder is in use."""
        if self.options.data:
            from holdfast.runtime.wiring.folder import needs_aws

            raise needs_aws(subject, hint)

    def secret_writer(self) -> "SecretWriter":
        """Return the writer of the data folder or of the AWS account, which need not have a stack yet."""
        from holdfast.cli.connection import account_of

        if self.options.data:
            return self.folder.services.secret_writer
        return account_of(self.options).secrets(self.options.stack)

    def note_detached(self, text: str) -> None:
        """After Ctrl-C, say that a run continues, unless it ends with this process."""
        from holdfast.cli.output.render import print_note

        if not (self.has_open_folder and self.folder.runner.active):
            print_note(text)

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
