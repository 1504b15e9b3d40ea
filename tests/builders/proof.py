"""Runs docs/examples/prove.sh with stand-ins for some of the programs that it calls."""

import os
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from builders.embedded import PROJECT

SCRIPT = PROJECT / "docs/examples/prove.sh"
INSTANCE = "i-0123456789abcdef0"
# Creating the stack runs $ON_CREATE with the stack's name, in place of the instance's start-up script.
CLOUDFORMATION = f"""
if [ "$1" = cloudformation ]; then
	case $2 in
	create-stack) touch "$HOME/stack" && sh -c "$ON_CREATE" sh "$4" ;;
	delete-stack) rm "$HOME/stack" ;;
	describe-stacks) [ -e "$HOME/stack" ] && echo {INSTANCE} && exit
		echo "An error occurred (ValidationError): Stack with id $4 does not exist" >&2 && exit 254 ;;
	esac
	exit
fi
"""


@dataclass(frozen=True)
class Proof:
    """`calls` has a line for each call of a stand-in, and `report` is the part of the output that users may share."""

    exit_code: int
    output: str
    calls: list[str]

    @property
    def report(self) -> str:
        return self.output.partition("so you can share it.")[2]


def search_path(home: Path) -> str:
    """Return a PATH with the stand-ins first, and then this environment's holdfast and python3."""
    return f"{home}:{Path(sys.executable).parent}:{os.environ['PATH']}"


def prove(
    home: Path, programs: Mapping[str, str], variables: Mapping[str, str], *arguments: str, answer: str = "yes\n"
) -> Proof:
    """Run the script. `programs` are the shell scripts of the stand-ins, by name."""
    calls = home / "calls"
    calls.write_text("")
    for name, script in programs.items():
        (home / name).write_text(f'#!/bin/sh\necho "{name} $*" >>"$HOME/calls"\n{script}')
        (home / name).chmod(0o755)
    environment = {"HOME": str(home), "PATH": search_path(home), "AWS_EC2_METADATA_DISABLED": "true"}
    result = subprocess.run(
        [SCRIPT, *arguments],
        input=answer,
        env=environment | dict(variables),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    return Proof(result.returncode, result.stdout, calls.read_text().splitlines())
