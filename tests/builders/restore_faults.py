"""Faults for the steps of a restore on real nodes behind a real sshd.

Each fault hits only the step that it names. By default n1 fails after doing the step's work and n3 before, so the three
nodes end up in different states, as they would in a real failure.
"""

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from itertools import cycle
from typing import Literal

from builders.restore_machine import Killed, Stopped
from holdfast.models.command import Command, CommandResult
from holdfast.transports.base import Running

FaultKind = Literal["fails", "hangs", "unreachable", "stopped"]
# A hanging step is killed on its node after this many seconds, which is enough for any step's work here.
HANGS_S = 4  # not 1 or 3, which `shorten_sleeps` shortens
STARTS = "/var/log/starts"
_FAILURE_REPORT = '{"code":"restore_tool_failed","message":"the test says so"}'
_BEFORE_WORK = {"fails": f"echo '{_FAILURE_REPORT}'\nexit 1\n", "hangs": "exec tail -f /dev/null\n"}
_AFTER_WORK = {
    "fails": f"(\n%s\n) >/dev/null\necho '{_FAILURE_REPORT}'\nexit 1\n",
    "hangs": "(\n%s\n) >/dev/null\nexec tail -f /dev/null\n",
}


def in_turn[T](steps: Iterable[str], ways: tuple[T, ...]) -> list[tuple[str, T]]:
    """Pair each step with one kind of fault, cycling through the kinds. In-memory tests cover all combinations."""
    return list(zip(steps, cycle(ways)))


type Run = Callable[[Command], Running | CommandResult]


@dataclass
class Fault:
    """A fault at one step. `way` is one of:

    - "fails": the script fails on the node `late` after doing its work, and on the node `early` before doing any.
    - "hangs": the same, but the script hangs until its timeout.
    - "unreachable": `cut` disconnects the node `of` once the step has started there.
    - "stopped": the execution is stopped once the command has started on the first node.
    """

    way: FaultKind
    step: str
    phase: str = ""
    of: str = "n2"
    late: str = "n1"
    early: str = "n3"
    cut: Callable[[str], None] = lambda _node: None
    met: list[str] = field(default_factory=list)
    came: bool = False

    def meets(self, key: str) -> bool:
        _, phase, step, _ = key.rsplit(".", 3)
        return step == self.step and (phase == self.phase if self.phase else phase != "rollback")

    def run(self, node: str, command: Command, run: Run) -> Running | CommandResult:
        self.met.append(node)
        match self.way:
            case "fails" | "hangs":
                return run(self._spoiled(node, command))
            case "unreachable" if node == self.of and not self.came:
                run(command)  # raises if a busy node times out; the fault then occurs on the next attempt
                self.came = True
                self.cut(node)
            case "stopped" if not self.came:
                run(command)
                self.came = True
                raise Stopped
        return run(command)

    def _spoiled(self, node: str, command: Command) -> Command:
        timeout_s = HANGS_S if self.way == "hangs" else command.timeout_s
        if node == self.late:
            return replace(command, script=_AFTER_WORK[self.way].replace("%s", command.script), timeout_s=timeout_s)
        if node == self.early:
            return replace(command, script=_BEFORE_WORK[self.way], timeout_s=timeout_s)
        return command


@dataclass
class KillAtEveryStep(Fault):
    """Kills the function once per step, after the command ends on the first node but before that is recorded.

    Every command logs its start to STARTS on its node.
    """

    way: FaultKind = "stopped"
    step: str = ""
    steps: list[str] = field(default_factory=list)

    def meets(self, key: str) -> bool:
        self.step = key.rsplit(".", 3)[2]
        return True

    def run(self, node: str, command: Command, run: Run) -> Running | CommandResult:
        self.met.append(node)
        counted = replace(command, script=f"echo {self.step} >>{STARTS}\n{command.script}")
        if self.step in self.steps:
            return run(counted)
        self.steps.append(self.step)
        while not isinstance(run(counted), CommandResult):
            time.sleep(0.05)
        raise Killed
