"""The layout of commands in messages: each is alone on an indented line, and is never wrapped."""

from collections.abc import Iterator

from holdfast.common.text.command_lines import split_commands

INDENT = "  "


def message_lines(message: str) -> Iterator[tuple[str, bool]]:
    """Yield each line to print, and whether it is a command. All parts of a line keep its indentation."""
    for line in message.split("\n"):
        margin = line[: len(line) - len(line.lstrip(" "))]
        for part in split_commands(line):
            text = line[part.start : part.end]
            if not part.is_command:
                yield (margin + text if part.start else text), False
            elif part.start == len(margin):
                yield (margin or INDENT) + text, True
            else:
                yield margin + INDENT + text, True


def laid_out(message: str) -> str:
    """Return the message with each command on its own line. A message that is only a command stays as it is."""
    lines = [line for line, _ in message_lines(message)]
    return message if lines == [INDENT + message] else "\n".join(lines)
