"""The operator's terminal: runs `holdfast`, remembers its hints, and tells the model what the operator decided."""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from itertools import repeat
from typing import TYPE_CHECKING, Any

from builders.command_line import holdfast
from builders.restore_machine import Killed
from simulation.tables import COMMANDS

if TYPE_CHECKING:
    from simulation.world.world import World

type Words = tuple[str, ...]

# A command in a hint: its lower-case words, ids and options, up to the first punctuation or conjunction.
_HINT = re.compile(r"holdfast((?: (?!(?:and|or|to|if|then|with|for|lists|shows|brings)\b)[\w-]+(?:[:.]\d[\w-]*)*)+)")
_OVERRIDE = re.compile(r"--allow (\w+)")
_MAX_HINTS = 6


@dataclass(frozen=True)
class Reply:
    """`value` is the JSON result, and `error` the JSON error."""

    code: int
    value: dict[str, Any]
    error: dict[str, str]
    text: str


class Terminal:
    """`hints` has the newest hints first. It has only commands that are in `COMMANDS`, which all work in memory."""

    def __init__(self, world: "World") -> None:
        self._world = world
        self.hints: list[Words] = []
        self.last_hints: list[Words] = []  # all those of the last output
        self.is_observing = False

    def run(self, *words: str) -> Reply:
        """Run a command as an operator does."""
        reply: Reply = COMMANDS[_command_of(words) or ""](self._world, words)
        return reply

    def type(self, *words: str) -> Reply:
        """Run a command without telling the model. If a fault makes it fail, run it again."""
        faults = self._world.faults
        struck, reply = faults.struck, None
        with suppress(Killed):
            reply = self._call(words)
        if reply is None or (reply.code and faults.struck > struck):
            with faults.suspended():
                reply = self._call(words)
        result = f"{reply.error['code']}: {reply.error['message']}" if reply.error else f"exit code {reply.code}"
        self._world.tell(f"$ holdfast {' '.join(words)}".replace(f"{self._world.folder}/", "") + f"  -> {result}")
        self.read_hints([reply.error, reply.value], words)
        return reply

    def observe(self, *words: str) -> Reply:
        """Run a command for a rule: without faults, and while nothing else happens."""
        self.is_observing = True
        try:
            with self._world.faults.suspended():
                return self._call(words)
        finally:
            self.is_observing = False

    def read_hints(self, output: object, words: Words = ()) -> None:
        hints: list[Words] = []
        for text in _hint_texts(output):
            hints += [tuple(each.split()) for each in _HINT.findall(text)]
            if words[:2] in (("restore", "plan"), ("restore", "run")):
                hints += [("restore", "run", *words[2:], "--allow", code) for code in _OVERRIDE.findall(text)]
        commands = (each for each in hints if _command_of(each) and "--help" not in each)
        self.last_hints = [tuple(word for word in each if word != "--wait") for each in commands]
        self.hints = [*dict.fromkeys([*self.last_hints, *self.hints])][:_MAX_HINTS]

    def _call(self, words: Words) -> Reply:
        world = self._world
        sleeps = repeat(lambda: world.sleep(1))
        result = holdfast(*words, "-o", "json", services=world.services, while_waiting=sleeps)
        has_error = result.code != 0 and '{"error"' in result.stderr
        value = json.loads(result.stdout) if result.stdout else {}
        reply = Reply(result.code, value, result.error if has_error else {}, result.stdout + result.stderr)
        world.observe("command", words=words, reply=reply)
        return reply


def recommended_restores(output: object) -> list[Words]:
    """Return the restores that a command's output recommends, in its order."""
    hints = (tuple(each.split()) for text in _hint_texts(output) for each in _HINT.findall(text))
    restores = (tuple(word for word in each if word != "--wait") for each in hints if each[:2] == ("restore", "run"))
    return [*dict.fromkeys(restores)]


def _command_of(words: Words) -> str | None:
    return next((name for name in (" ".join(words[:2]), words[0]) if name in COMMANDS), None)


def _hint_texts(output: object) -> Iterator[str]:
    if isinstance(output, dict):
        for name, value in output.items():
            if name not in ("steps", "records"):
                yield from _hint_texts(value)
    elif isinstance(output, list):
        for value in output:
            yield from _hint_texts(value)
    elif isinstance(output, str) and ("holdfast " in output or "--allow" in output):
        yield output
