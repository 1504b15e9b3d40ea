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
from holdfast.adapters.transports.base import Running
from holdfast.models.command import Command, CommandResult

FaultKind = Literal["fails", "hangs", "unreachable", "stopped"]
# A hanging step is killed on its node after this many seconds, which is enough for any step's work here.
HANG_TIMEOUT_S = 4  # not 1 or 3, which `shorten_sleeps` shortens
START_LOG = "/var/log/starts"
_FAILURE_REPORT = '{"code":"restore_tool_failed","message":"the test says so"}'
_BEFORE_WORK = {"fails": f"echo '{_FAILURE_REPORT}'\nexit 1\n", "hangs": "exec tail -f /dev/null\n"}
_AFTER_WORK = {
    "fails": f"(\n%s\n) >/dev/null\necho '{_FAILURE_REPORT}'\nexit 1\n",
    "hangs": "(\n%s\n) >/dev/null\nexec tail -f /dev/null\n",
}


def round_robin[T](steps: Iterable[str], kinds: tuple[T, ...]) -> list[tuple[str, T]]:
    """Pair each step with one kind of fault, cycling through the kinds. In-memory tests cover all combinations."""
    return list(zip(steps, cycle(kinds)))


type Run = Callable[[Command], Running | CommandResult]


@dataclass
class Fault:
    """A fault at one step. `kind` is one of:

    - "fails": the script fails on the node `late_node` after doing its work, and on the node `early_node` before doing
    any. - "hangs": the same, but the script hangs until its timeout. - "unreachable": `disconnect` disconnects the node
    `unreachable_node` once the step has started there. - "stopped": the execution is stopped once the command has
    started on the first node.
    """

    kind: FaultKind
    step: str
    phase: str = ""
    unreachable_node: str = "n2"
    late_node: str = "n1"
    early_node: str = "n3"
    disconnect: Callable[[str], None] = lambda _node: None
    hits: list[str] = field(default_factory=list)
    triggered: bool = False

    def matches(self, key: str) -> bool:
        _, phase, step, _ = key.rsplit(".", 3)
        return step == self.step and (phase == self.phase if self.phase else phase != "rollback")

    def run(self, node: str, command: Command, run: Run) -> Running | CommandResult:
        self.hits.append(node)
        match self.kind:
            case "fails" | "hangs":
                return run(self._with_fault(node, command))
            case "unreachable" if node == self.unreachable_node and not self.triggered:
                run(command)  # raises if a busy node times out; the fault then occurs on the next attempt
                self.triggered = True
                self.disconnect(node)
            case "stopped" if not self.triggered:
                run(command)
                self.triggered = True
                raise Stopped
        return run(command)

    def _with_fault(self, node: str, command: Command) -> Command:
        timeout_s = HANG_TIMEOUT_S if self.kind == "hangs" else command.timeout_s
        if node == self.late_node:
            return replace(command, script=_AFTER_WORK[self.kind].replace("%s", command.script), timeout_s=timeout_s)
        if node == self.early_node:
            return replace(command, script=_BEFORE_WORK[self.kind], timeout_s=timeout_s)
        return command


@dataclass
class KillAtEveryStep(Fault):
    """Kills the function once per step, after the command ends on the first node but before that is recorded.

    Every command logs its start to START_LOG on its node.
    """

    kind: FaultKind = "stopped"
    step: str = ""
    steps: list[str] = field(default_factory=list)

    def matches(self, key: str) -> bool:
        self.step = key.rsplit(".", 3)[2]
        return True

    def run(self, node: str, command: Command, run: Run) -> Running | CommandResult:
        self.hits.append(node)
        counted = replace(command, script=f"echo {self.step} >>{START_LOG}\n{command.script}")
        if self.step in self.steps:
            return run(counted)
        self.steps.append(self.step)
        while not isinstance(run(counted), CommandResult):
            time.sleep(0.05)
        raise Killed
