"""Command lines that carry what they do, so that safety.py never has to read their text.

A plain string counts as a line that changes something.
"""

from typing import Self

from holdfast.models.health import CureCommand, Effects, ReadCommand


class ReadLine(str):
    """A line that changes nothing."""

    __slots__ = ()


class ChangeLine(str):  # noqa: SLOT000 - a subclass of str cannot have slots with values
    """A line with effects that safety.py has a rule for."""

    effects: Effects

    def __new__(cls, line: str, effects: Effects) -> Self:
        instance = super().__new__(cls, line)
        instance.effects = effects
        return instance


def chained(*lines: str, separator: str = " && ") -> ChangeLine:
    """Join the lines that are not empty, and keep their effects."""
    effects = [line.effects for line in lines if isinstance(line, ChangeLine)]
    restarts = tuple(program for effect in effects for program in effect.restarts)
    assigns = next((effect.assigns for effect in effects if effect.assigns), "")
    return ChangeLine(separator.join(filter(None, lines)), Effects(restarts=restarts, assigns=assigns))


def command_of(line: str, nodes: tuple[str, ...]) -> CureCommand:
    if isinstance(line, ReadLine):
        return ReadCommand(line=str(line), nodes=nodes)
    return CureCommand(line=str(line), nodes=nodes, effects=line.effects if isinstance(line, ChangeLine) else Effects())
