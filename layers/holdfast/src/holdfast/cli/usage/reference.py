"""Generate docs/reference/commands.md from the help of the commands: `make commands-page`."""

import re
import sys
from collections.abc import Iterator
from typing import Any

import typer

from holdfast.cli.commands import GROUPS, load, walk
from holdfast.cli.main import app
from holdfast.cli.usage.examples import EXAMPLES

_INTRODUCTION = """\
# Commands

`make commands-page` generates this page from `holdfast --help`. [The command line](cli.md) describes ids, output, exit
codes and contexts.
"""
# Brackets, angle brackets and the like are syntax in Markdown, except in a code span.
_MARKUP = re.compile(r"(`[^`]*`)|([|<*\[$])")


def page() -> str:
    return "\n".join(_blocks())


def _blocks() -> Iterator[str]:
    yield _INTRODUCTION
    for group, entries in GROUPS.items():
        rows = [(f"[`{entry.name}`](#holdfast-{entry.name})", _escaped(entry.summary)) for entry in entries]
        yield _table((group.lower(), ""), rows)
    yield "## Global options\n"
    yield _parameters(typer.main.get_command(app))
    for entry in (entry for entries in GROUPS.values() for entry in entries):
        command = load(entry.name)
        yield from _section("##", entry.name, command)
        if hasattr(command, "commands"):
            for path, each in walk(command, entry.name):
                yield from _section("###", path, each)


def _section(level: str, path: str, command: Any) -> Iterator[str]:
    yield f"{level} holdfast {path}\n"
    yield _escaped(command.help) + "\n"
    if command.params or not hasattr(command, "commands"):
        arguments = [_argument(each) for each in command.params if each.param_type_name == "argument"]
        options = ["[OPTIONS]"] if len(command.params) > len(arguments) else []
        yield f"    {' '.join(('holdfast', path, *arguments, *options))}\n"
    if command.params:
        yield _parameters(command)
    if path in EXAMPLES:
        yield f"Example: `{EXAMPLES[path]}`\n"


def _argument(argument: Any) -> str:
    name = argument.metavar.strip("[].") + ("..." if argument.nargs == -1 else "")
    return name if argument.required else f"[{name}]"


def _parameters(command: Any) -> str:
    context = typer.Context(command)
    rows = [(f"`{_name(each, context)}`", _description(each)) for each in command.params if not each.hidden]
    return _table(("argument or option", "meaning"), rows)


def _name(parameter: Any, context: typer.Context) -> str:
    if parameter.param_type_name == "argument":
        return str(parameter.metavar.strip("[]."))
    names = ", ".join((*sorted(parameter.opts, key=len), *parameter.secondary_opts))
    if parameter.is_flag:
        return names
    value = parameter.display_type_rich(ctx=context).strip("<>").replace("|", "\\|")
    return f"{names} {value}"


def _description(parameter: Any) -> str:
    notes = [_escaped(parameter.help or "")]
    if parameter.required and parameter.param_type_name == "option":
        notes.append("Required.")
    if parameter.default and not getattr(parameter, "is_flag", False):
        notes.append(f"Default: `{parameter.default}`.")
    if parameter.envvar:
        variables = [parameter.envvar] if isinstance(parameter.envvar, str) else parameter.envvar
        notes.append(f"Environment: {', '.join(f'`{name}`' for name in variables)}.")
    return " ".join(notes)


def _table(header: tuple[str, str], rows: list[tuple[str, str]]) -> str:
    lines = [f"| {left} | {right} |" for left, right in (header, *rows)]
    return "\n".join((lines[0], "|---|---|", *lines[1:], ""))


def _escaped(text: str) -> str:
    return _MARKUP.sub(lambda match: match[1] or f"\\{match[2]}", text)


if __name__ == "__main__":
    sys.stdout.write(page())
