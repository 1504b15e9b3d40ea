"""Follows a runbook literally: runs each block unchanged, in order, on the nodes that it names."""

import hashlib
import json
import os
import re
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from holdfast.restore.runbooks.rules.runbook import Runbook

_BLOCK = re.compile(r"^```sh\n(.*?)^```$", re.DOTALL | re.MULTILINE)
_NODES_HEADER = re.compile(r"# on (?:each of )?(?P<nodes>.+), as root\n")
_LIMIT_S = 900
# The runbook's `root@NODE` becomes a user with sudo. The runbook allows any way of copying files, not only scp.
_SSH = """#!/bin/sh
printf '%s\\n' "$3" | {ssh} "${{2#root@}}" sudo -n sh
"""
_SCP = """#!/bin/sh
shift
for to; do :; done
to=${{to#root@}}
for each; do
    case $each in root@*) continue ;; esac
    {ssh} "${{to%%:*}}" "sudo -n sh -c 'umask 077; cat >${{to#*:}}$each'" <"$each" || exit
done
"""


@dataclass(frozen=True)
class RunbookReader:
    """`page` is the runbook's Markdown. `folder` is the workstation's home, and `environment` has its AWS keys."""

    page: str
    folder: Path
    ssh_config: Path
    environment: dict[str, str]

    def text_between(self, first: str, last: str) -> str:
        """Return the text from the heading `first` up to the heading `last`."""
        return self.page[self.page.index(f"\n{first}\n") : self.page.index(f"\n{last}\n")]

    def prepare(self) -> str:
        """Run all blocks of Prepare in one shell and return the output."""
        programs = self.folder / "bin"
        programs.mkdir()
        ssh = shlex.join([*self._ssh])
        for name, text in {"ssh": _SSH, "scp": _SCP}.items():
            (programs / name).write_text(text.format(ssh=ssh))
            (programs / name).chmod(0o755)
        blocks = _BLOCK.findall(self.text_between("## Prepare", "## Shutdown"))
        path = f"{programs}:{Path(sys.executable).parent}:{os.environ['PATH']}"
        home = {"HOME": str(self.folder), "PATH": path}
        shell = subprocess.run(
            ["sh", "-eu"], input="".join(blocks), cwd=self.folder, env=os.environ | self.environment | home,
            capture_output=True, text=True, timeout=_LIMIT_S, check=False,
        )  # fmt: skip
        assert shell.returncode == 0, shell.stderr
        return shell.stdout

    def steps(self) -> dict[str, dict[str, Any]]:
        """Run every step in order, and return each node's report by step name."""
        text = self.text_between("## Shutdown", "## Rolling back").split("\n## Nodes that lost their files\n")[0]
        reports = {}
        for section in re.split(r"^### \d+\. ", text, flags=re.MULTILINE)[1:]:
            name = section.partition("\n")[0]
            commands = [(node, block) for block in _BLOCK.findall(section) for node in _nodes(block)]
            assert commands, name
            workers = 1 if "one after the other" in section else len(commands)
            with ThreadPoolExecutor(workers) as terminals:
                reports[name] = dict(terminals.map(lambda command: self._paste(*command), commands))
        return reports

    def _paste(self, node: str, block: str) -> tuple[str, Any]:
        command = [*self._ssh, node, "sudo -n sh"]
        shell = subprocess.run(command, input=block, capture_output=True, text=True, timeout=_LIMIT_S, check=False)
        assert "STOP" not in shell.stdout + shell.stderr, f"{node}: {shell.stdout}{shell.stderr}\n{block}"
        return node, json.loads(shell.stdout.splitlines()[-1])

    @property
    def _ssh(self) -> tuple[str, ...]:
        return ("/usr/bin/ssh", "-F", str(self.ssh_config))


def assert_calls_only_stored_functions(runbook: Runbook) -> None:
    """Check that the page has the hash of its functions, that every shell reads them, and that no step is missing."""
    assert hashlib.sha256(runbook.functions.encode()).hexdigest() in runbook.page
    called = sorted(set(re.findall(r"^step_\w+$", runbook.page, re.MULTILINE)))
    assert called
    script = runbook.functions + "".join(f"command -v {name}\n" for name in called)
    for shell in (["dash"], ["bash"], ["busybox", "sh"]):
        result = subprocess.run(shell, input=script, capture_output=True, text=True, timeout=20, check=False)
        assert (result.stdout.split(), result.stderr) == (called, "")


def _nodes(block: str) -> list[str]:
    header = _NODES_HEADER.match(block)
    assert header, block
    return header["nodes"].split(", ")
