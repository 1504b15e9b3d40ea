"""Build Slack messages (docs.slack.dev, "Block Kit").

`format_markup` escapes every value that comes from a cluster or a user. `message` stays within Slack's limits by
omitting lines, and notes how many it omitted.
"""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

type Block = dict[str, Any]

# Slack's limits: 3,000 characters per section, 75 per button label, 2,000 per button value, 50 blocks per message.
_MAX_SECTION_LENGTH, _MAX_LABEL_LENGTH = 3000, 75
# Sections per message. This is far below Slack's limit, because a phone shows only twenty lines at a time.
_MAX_SECTIONS = 4
# Length of the notification text, which a phone truncates after a few lines.
_MAX_TEXT_LENGTH = 600
_ESCAPES = {"&": "&amp;", "<": "&lt;", ">": "&gt;", "`": "'"}


class Markup(str):
    """Text in Slack's markup, with all untrusted values escaped."""

    __slots__ = ()


def escaped(value: object) -> Markup:
    """Return the value as one literal line that cannot mention a channel or close a code span."""
    characters = (char if char.isprintable() else " " for char in str(value))
    return Markup("".join(_ESCAPES.get(char, char) for char in characters))


def format_markup(template: str, *values: object) -> Markup:
    """Fill in the format string `template`, escaping every value that is not already Markup."""
    return Markup(template.format(*(value if isinstance(value, Markup) else escaped(value) for value in values)))


class Button(NamedTuple):
    """A button.

    Slack sends back `value` (a run id and its plan digest) when the button is clicked. If `confirmation` is set, Slack
    first shows that text as a confirmation prompt.
    """

    label: str
    action: str
    value: str
    style: str = ""
    confirmation: str = ""


class Message(NamedTuple):
    """A Slack message. `text` is the notification, and must make sense on its own."""

    text: Markup
    blocks: tuple[Block, ...] = ()

    def with_note(self, note: Markup) -> "Message":
        """Return the message with a note above it."""
        return Message(self.text, (_section(note), *self.blocks))


def message(text: Markup, lines: Iterable[Markup], *, buttons: Sequence[Button] = (), command: str = "") -> Message:
    """Build a message. `command` is the equivalent command line."""
    blocks = [_section(each) for each in _pack([*lines], command)]
    if buttons:
        blocks.append({"type": "actions", "elements": [_button(each) for each in buttons]})
    if command:
        blocks.append(
            {
                "type": "context",
                "elements": [_mrkdwn(truncate(format_markup("On the command line: `{}`", command), 1000))],
            }
        )
    return Message(truncate(text, _MAX_TEXT_LENGTH), tuple(blocks))


def truncate(text: Markup, max_length: int) -> Markup:
    """Truncate to `max_length` characters without splitting an escape sequence."""
    if len(text) <= max_length:
        return text
    kept = text[: max_length - 2]
    start = kept.rfind("&", len(kept) - 4)
    return Markup(f"{kept[:start] if start >= 0 and ';' not in kept[start:] else kept} …")


def _pack(lines: Sequence[Markup], command: str) -> list[Markup]:
    """Pack the lines into as few sections as possible, and note how many lines did not fit."""
    texts: list[str] = []
    for number, line in enumerate(lines):
        short = truncate(line, _MAX_SECTION_LENGTH // 2)
        if texts and len(texts[-1]) + len(short) + 1 <= _MAX_SECTION_LENGTH - 200:
            texts[-1] += f"\n{short}"
        elif len(texts) < _MAX_SECTIONS:
            texts.append(short)
        else:
            more = format_markup("… and {} more lines", len(lines) - number)
            texts[-1] += f"\n{more}" + (format_markup(": `{}`", command) if 0 < len(command) < 100 else "")
            break
    return [Markup(text or " ") for text in texts]


def _section(text: Markup) -> Block:
    return {"type": "section", "text": _mrkdwn(text)}


def _mrkdwn(text: Markup) -> Block:
    # Without `verbatim`, Slack turns names of users and channels into mentions.
    return {"type": "mrkdwn", "text": text, "verbatim": True}


def plain_text(text: str, max_length: int) -> Block:
    """Return a text object without markup, truncated to `max_length` characters."""
    return {
        "type": "plain_text",
        "text": text if len(text) <= max_length else f"{text[: max_length - 2]} …",
        "emoji": False,
    }


def _button(button: Button) -> Block:
    element: Block = {
        "type": "button",
        "text": plain_text(button.label, _MAX_LABEL_LENGTH),
        "action_id": button.action,
        "value": button.value,
    }
    if button.style:
        element["style"] = button.style
    if button.confirmation:
        element["confirm"] = {
            "title": plain_text(button.label, 100),
            "text": plain_text(button.confirmation, 300),
            "confirm": plain_text(button.label, 30),
            "deny": plain_text("Back", 30),
        }
    return element
