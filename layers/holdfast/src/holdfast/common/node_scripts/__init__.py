"""Load and assemble the POSIX sh scripts that run on nodes.

A distribution's own scripts are in its scripts/ folder, and are named "<distribution>/<name>". The files in its
scripts/functions/ are prepended, in name order, to every script in its scripts/restore/. Stored plans name the scripts
in pattern_edits/ without that folder.
"""

import re
from collections import Counter
from collections.abc import Iterable
from functools import cache
from importlib import resources
from typing import Literal

_PACKAGE, _SHARED = resources.files("holdfast"), resources.files(__name__)
_INCLUDE = re.compile(r"^\t*true # include: (\w+)\n", re.MULTILINE)
_LIBRARY = re.compile(r"^true # library: (\w+)\n", re.MULTILINE)
_FUNCTION = re.compile(r"^(\w+)\(\) [{(]\n(?:.*\n)*?[})]\n", re.MULTILINE)
_INDENTATION = re.compile(r"^\t+", re.MULTILINE)
_WORD = re.compile(r"\w+")
_FUNCTION_COMMENT = re.compile(r"^(\w+\(\) [{(]) #.*", re.MULTILINE)


@cache
def script(name: str) -> str:
    """Return the text of a script such as "common", "restore/swap" or "<distribution>/<name>".

    A line `true # library: NAME` stands for that file's functions.
    """
    owner, _, basename = name.partition("/")
    file = _SHARED.joinpath(f"{name}.sh")
    if basename and owner != "restore":
        file = _PACKAGE.joinpath(f"distributions/{owner}/scripts/{basename}.sh")
    if not file.is_file():
        file = _SHARED.joinpath(f"pattern_edits/{name}.sh")
    text = file.read_text(encoding="utf-8")
    return _LIBRARY.sub(lambda line: _without_comments(script(line[1])), text)


@cache
def step_runner() -> str:
    """Return step.sh without its comment lines. Every command includes it, and Systems Manager limits their size."""
    return _without_comments(script("step"))


@cache
def relay_script(name: Literal["client", "server"]) -> str:
    """Return one end of the relay, without its comment lines."""
    return _without_comments(script(f"relay_{name}"))


def _without_comments(text: str) -> str:
    code = "".join(line for line in text.splitlines(keepends=True) if not line.lstrip().startswith("#"))
    return _FUNCTION_COMMENT.sub(r"\1", code)


@cache
def function_files(distribution: str) -> tuple[str, ...]:
    """Return the names of the function files that a distribution's restore scripts share."""
    folder = _PACKAGE.joinpath(f"distributions/{distribution}/scripts/functions")
    if not distribution or not folder.is_dir():
        return ()
    return tuple(sorted(f"{distribution}/functions/{file.name.removesuffix('.sh')}" for file in folder.iterdir()))


# The extra function files that a program needs.
_EXTRA_FUNCTIONS = {
    "snapshot": ("sending",),
    "bundle": ("certificates",),
    "survey": ("units", "api", "redact"),
    "facts": ("health_logs", "health_api", "health_cluster", "health_peers", "health_data", "health"),
}


@cache
def program(name: str, *functions: str) -> str:
    """Return a complete script for a `Command`, preceded by the shared functions and by `functions`."""
    shared = ("common", "containers", *_EXTRA_FUNCTIONS.get(name, ()), *functions)
    return _without_unused_functions(_without_comments("".join(map(script, shared))) + script(name))


@cache
def query_script(name: str) -> str:
    """Return a complete read-only script that prints sections (frames.sh)."""
    return script("frames") + script("containers") + script(name)


@cache
def survey(name: str, *functions: str) -> str:
    """Return a complete host survey, preceded by the shared survey functions and by `functions`."""
    shared = ("frames", "authorities", "credentials", "host", *_EXTRA_FUNCTIONS.get(name, ()), *functions)
    return _without_comments("".join(map(script, shared))) + script(name)


@cache
def restore_script(name: str) -> str:
    """Return the complete script of a restore step. `name` is a file in restore/, or "<distribution>/<name>"."""
    # Systems Manager limits the size of a command.
    extra = "".join(map(script, _EXTRA_FUNCTIONS.get(name, ())))
    shared = _without_comments(script("common") + _functions(name.rpartition("/")[0]) + extra + script("download"))
    if name == "facts":
        return _INDENTATION.sub("", _without_unused_functions(shared + _without_comments(step_script(name))))
    return _without_unused_functions(shared + step_script(name))


def _without_unused_functions(text: str) -> str:
    """Drop the functions whose names occur nowhere else."""
    words, functions = Counter(_WORD.findall(text)), {each[0]: each[1] for each in _FUNCTION.finditer(text)}
    while unused := [code for code, name in functions.items() if words[name] == 1]:
        for code in unused:
            del functions[code]
            words.subtract(_WORD.findall(code))
            text = text.replace(code, "")
    return text


@cache
def runbook_functions(distribution: str = "") -> str:
    """Return the functions that all of a runbook's scripts share."""
    return _for_terminals(script("by_hand") + _functions(distribution))


def runbook_file(distribution: str, steps: Iterable[str]) -> str:
    """Return the file that a runbook's blocks load: the shared functions, and one for each of the steps' scripts."""
    definitions = (f"\n{runbook_call(name)}() {{\n{runbook_script(name)}}}\n" for name in steps)
    return runbook_functions(distribution) + "".join(definitions)


def runbook_call(name: str) -> str:
    """Return the name of a step's function in `runbook_file`."""
    return f"step_{name.replace('/', '_')}"


@cache
def runbook_script(name: str) -> str:
    """Return a step's script for a runbook. Runbooks lack common.sh, so scripts that need it do not work there."""
    return _for_terminals(step_script(name))


@cache
def step_script(name: str) -> str:
    """Return a step's script without the shared functions.

    A line `true # include: NAME` stands for that step's script.
    """
    owner, slash, basename = name.rpartition("/")
    text = script(f"{owner}{slash}restore/{basename}")
    return _INCLUDE.sub(lambda line: step_script(line[1]), text)


def _functions(distribution: str) -> str:
    """Return the functions that step scripts share."""
    return "".join(
        script(each) for each in ("containers", "credentials", "api", "restore", *function_files(distribution))
    )


def _for_terminals(text: str) -> str:
    """Drop shellcheck directives, and replace tabs, which trigger completion when pasted."""
    lines = [line for line in text.splitlines() if not line.lstrip().startswith("# shellcheck")]
    return "".join(f"{line}\n" for line in lines).replace("\t", "    ")


@cache
def stream_script(*functions: str) -> str:
    """Return stream.sh, preceded by `functions`. It is an argument, which sudo logs, so it has nothing to spare."""
    return _without_unused_functions(_without_comments("".join(map(script, ("processes", *functions, "stream")))))
