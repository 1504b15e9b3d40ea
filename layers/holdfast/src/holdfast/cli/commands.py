"""The command table of `holdfast`. It imports each command on first use and adds an example to its help.

`holdfast --help` does not import any command: it takes the names and summaries from the table. A test checks that they
match the commands.
"""

import os
import re
import shutil
from collections.abc import Iterator, Sequence
from functools import cache, partial
from importlib import import_module
from typing import Any, NamedTuple

import typer
from typer.core import TyperCommand, TyperGroup

from holdfast.cli.options import (
    COMPLETION_VARIABLE,
    GLOBAL_OPTIONS_HELP,
    misuses_name_output,
    misuses_prometheus_output,
    move_globals_first,
    without_globals,
)
from holdfast.cli.repeated_options import handle_repeated_options

# On a terminal narrower than this, the tables in Typer's rich help cut off option names.
_MIN_RICH_WIDTH = 80
# On a terminal narrower than this, a long list of choices breaks in mid-word and squeezes every description.
_MIN_CHOICES_WIDTH = 140


class Entry(NamedTuple):
    """A top-level command. `target` is "module:attribute", naming a function or Typer app in this package."""

    name: str
    target: str
    summary: str


GROUPS: dict[str, tuple[Entry, ...]] = {
    "Everyday": (
        Entry("status", "overview.status:status", "Show the backups, runs and problems of all clusters."),
        Entry("report", "overview.report:report", "Write an HTML report on all clusters."),
        Entry("cluster", "clusters.cluster:app", "Register clusters and their schedules."),
        Entry("backup", "backups.backup:app", "Take, list, verify and download backups."),
        Entry("run", "backups.run_commands:app", "List and follow backups and restores."),
        Entry("freshness", "overview.freshness:freshness", "Show the age of each cluster's last verified backup."),
    ),
    "Restore": (
        Entry("restore", "restores.restore:app", "Plan, start, approve and resume restores."),
        Entry("timeline", "overview.timeline:timeline", "Show which points in time can be recovered."),
        Entry("drill", "drills.drill:app", "Test and time restores, without touching the cluster."),
        Entry("object", "objects.app:app", "Find, compare and restore objects in backups."),
        Entry("member", "restores.member:app", "Diagnose an outage, and replace etcd members."),
        Entry("runbook", "restores.runbook:runbook", "Print the steps to restore a backup without Holdfast."),
        Entry("csr", "restores.csr:app", "Approve kubelet certificate requests (OpenShift)."),
        Entry("rancher", "clusters.rancher:app", "Save and restore snapshots with Rancher."),
        Entry("snapshot", "snapshots.snapshot:app", "Inspect snapshot files, and salvage a damaged etcd."),
    ),
    "Administration": (
        Entry("scheduler", "admin.scheduler:scheduler", "Run the schedules of a data folder until stopped."),
        Entry("copy", "admin.copy:copy", "Keep an encrypted copy of a data folder in a bucket or a directory."),
        Entry("deploy", "admin.deploy:deploy", "Deploy Holdfast on AWS, or update it."),
        Entry("outputs", "admin.deploy:outputs", "Show the stack's outputs: buckets, keys, addresses."),
        Entry("doctor", "admin.doctor:doctor", "Check the installation."),
        Entry("recover", "admin.recover:recover", "Rebuild the installation from buckets."),
        Entry("credentials", "clusters.credentials:app", "Store cluster certificates and kubeconfigs."),
        Entry("access", "admin.access:app", "Control who may use the HTTP API and chat commands."),
        Entry("retention", "backups.retention:app", "Show and remove expired backups."),
        Entry("evidence", "evidence.app:app", "Create and verify signed reports for auditors."),
        Entry("context", "admin.contexts:app", "Manage named installations and switch between them."),
    ),
    "Learn": (
        Entry("explain", "learn.explain:explain", "Explain an error code, or show a page of the manual."),
        Entry("demo", "learn.demo:demo", "Destroy and restore a demo cluster on this machine."),
        Entry("local", "learn.local:app", "Run Holdfast on a local AWS emulator."),
    ),
}
_ENTRIES = {entry.name: entry for entries in GROUPS.values() for entry in entries}


def subcommand_in(arguments: Sequence[str]) -> str:
    """Return the command's name, such as "backup run", without any other argument."""
    first, second, *_ = (*without_globals(arguments), "", "")
    if first not in _ENTRIES:
        return ""
    return f"{first} {second}" if second in getattr(load(first), "commands", ()) else first


class Root(TyperGroup):
    """The root group, which accepts global options before or after the command."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        if misuses_name_output(args) and not ctx.resilient_parsing:
            ctx.fail("-o name is only for commands that find, list, get or compare Kubernetes objects")
        if misuses_prometheus_output(args) and not ctx.resilient_parsing:
            ctx.fail("-o prometheus is only for status")
        return super().parse_args(ctx, move_globals_first(args))

    def list_commands(self, _ctx: Any) -> list[str]:
        return list(_ENTRIES)

    def get_command(self, _ctx: Any, cmd_name: str) -> Any:
        if cmd_name not in _ENTRIES:
            return None
        command = load(cmd_name)
        if COMPLETION_VARIABLE in os.environ:
            from holdfast.cli.usage.completion import complete_ids

            for each in (command, *(getattr(command, "commands", {}).values())):
                complete_ids(each)
        return command

    def format_help(self, ctx: Any, formatter: Any) -> None:
        """Print the commands, then the global options. Typer always puts options first, so this prints two pages."""
        options = _GlobalOptions(name=self.name, params=self.params, epilog=self.epilog, rich_markup_mode="rich")
        listing = _Listing(name=self.name, help=self.help, add_help_option=False, rich_markup_mode="rich")
        _hide_flag_types(options)
        if not _is_narrow_terminal():
            listing.help = (self.help or "").replace("\b\n", "")  # only the plain help needs it to keep line breaks
            listing.format_help(ctx, formatter)
            options.format_help(ctx, formatter)
            return
        # Print the help here, as Typer's rich help does. If no command was given, any text left in `formatter` would be
        # reported as an error.
        listing.rich_markup_mode = None
        plain = ctx.make_formatter()
        listing.format_help(ctx, plain)
        options.format_options(ctx, plain)
        options.format_epilog(ctx, plain)
        typer.echo(plain.getvalue(), nl=False)


class _GlobalOptions(TyperCommand):
    """The second part of `Root`'s help, with a heading in place of the usage line."""

    def get_usage(self, _ctx: Any) -> str:
        return "Global options go before or after the command."


class _Listing(TyperGroup):
    """The first part of `Root`'s help: a heading for each group, then its commands."""

    def list_commands(self, _ctx: Any) -> list[str]:
        return [name for group, entries in GROUPS.items() for name in (group, *(entry.name for entry in entries))]

    def get_command(self, _ctx: Any, cmd_name: str) -> Any:
        entry = _ENTRIES.get(cmd_name)
        if entry is None:
            return TyperCommand(name=cmd_name.upper(), help=" ")
        return TyperCommand(name=cmd_name, help=entry.summary)

    def format_commands(self, _ctx: Any, formatter: Any) -> None:
        """List the commands in the plain help, wrapping the summaries instead of cutting them off."""
        for group, entries in GROUPS.items():
            with formatter.section(group):
                formatter.write_dl([(entry.name, entry.summary) for entry in entries])


@cache
def load(name: str) -> Any:
    """Import and build a command or group."""
    module, _, attribute = _ENTRIES[name].target.partition(":")
    target = getattr(import_module(f"holdfast.cli.{module}"), attribute)
    parent = typer.Typer(add_completion=False, rich_markup_mode="rich")
    if isinstance(target, typer.Typer):
        parent.add_typer(target, name=name)
    else:
        parent.command(name=name)(target)
    group: Any = typer.main.get_group(parent)
    for path, command in walk(group):
        _prepare_help(path, command)
        handle_repeated_options(command)
    return group.commands[name]


def all_commands() -> dict[str, Any]:
    """Import all commands and return them by full name, excluding groups."""
    top_level = {name: load(name) for name in _ENTRIES}
    nested = {
        f"{name} {path}": each
        for name, group in top_level.items()
        if hasattr(group, "commands")
        for path, each in walk(group)
    }
    return {path: each for path, each in (top_level | nested).items() if not hasattr(each, "commands")}


def walk(group: Any, prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield every command and group under `group`, with its full name."""
    for name, command in group.commands.items():
        path = f"{prefix} {name}".strip()
        yield path, command
        if hasattr(command, "commands"):
            yield from walk(command, path)


def _prepare_help(path: str, command: Any) -> None:
    from holdfast.cli.usage.examples import EXAMPLES, MAIN_COMMANDS

    # Unwrap the docstring, so that it reflows to the terminal's width.
    command.help = re.sub(r"(?<=\S)\n(?=\S)", " ", command.help or "")
    if example := EXAMPLES.get(MAIN_COMMANDS.get(path, path)):
        command.epilog = f"Example: {example}\n\n{GLOBAL_OPTIONS_HELP}"
    _hide_flag_types(command)
    if _is_narrow_terminal() and not hasattr(command, "commands"):
        command.rich_markup_mode = None


def _is_narrow_terminal() -> bool:
    return shutil.get_terminal_size().columns < _MIN_RICH_WIDTH


def _hide_flag_types(command: Any) -> None:
    """Hide Typer's <bool>, which suggests that a flag takes a value, and the Python types of arguments.

    An option's choices replace its metavar if the terminal has room for them.
    """
    get_params = command.get_params

    def without_types(context: Any) -> Any:
        parameters = get_params(context)
        for parameter in parameters:
            if getattr(parameter, "is_flag", False):
                parameter.metavar = ""
            elif parameter.param_type_name == "argument":
                parameter.display_type_rich = lambda **_: None
            elif parameter.type_descriptor.is_choice and not parameter.multiple:
                parameter.display_type_rich = partial(_choices_or_metavar, parameter)
        return parameters

    command.get_params = without_types


def _choices_or_metavar(parameter: Any, ctx: Any) -> str:
    has_room = shutil.get_terminal_size().columns >= _MIN_CHOICES_WIDTH
    return str(parameter.display_type(ctx) if has_room else parameter.metavar or parameter.display_type(ctx))
