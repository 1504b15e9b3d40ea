"""Slack's limits for messages and dialogs, and the mentions in a text (docs.slack.dev, "Block Kit")."""

import re
from collections.abc import Iterator
from typing import Any

# The maximum length of a text depends on its block type.
_MAX_LENGTHS = {"section": 3000, "header": 150, "context": 3000}
_MENTION = re.compile(r"<(![a-z^|]+|@[UW][A-Z0-9]+|#C[A-Z0-9]+)[^>]*>")


def violations(blocks: list[dict[str, Any]], limit: int = 50) -> Iterator[str]:
    """Yield a readable description of each violation. Slack itself returns only `invalid_blocks`."""
    if len(blocks) > limit:
        yield f"{len(blocks)} blocks"
    for number, block in enumerate(blocks):
        for fault in _block_violations(block):
            yield f"block {number} ({block.get('type')}): {fault}"


def _block_violations(block: dict[str, Any]) -> Iterator[str]:
    kind = block.get("type")
    if kind in ("section", "header"):
        yield from _text_violations(block.get("text"), _MAX_LENGTHS[kind])
    elif kind == "context":
        if not 1 <= len(block["elements"]) <= 10:
            yield f"{len(block['elements'])} elements"
        for element in block["elements"]:
            yield from _text_violations(element, _MAX_LENGTHS[kind])
    elif kind == "actions":
        if not 1 <= len(block["elements"]) <= 25:
            yield f"{len(block['elements'])} elements"
        names = [element["action_id"] for element in block["elements"]]
        if len(set(names)) < len(names):
            yield "two elements have the same action_id"
        for element in block["elements"]:
            yield from _button_violations(element)
    elif kind == "input":
        yield from _text_violations(block.get("label"), 2000, "plain_text")
        if len(block.get("block_id", "")) > 255:
            yield "its block_id is too long"
    else:
        yield "unknown block type"


def _button_violations(button: dict[str, Any]) -> Iterator[str]:
    yield from _text_violations(button.get("text"), 75, "plain_text")
    if len(button.get("value", "")) > 2000 or len(button["action_id"]) > 255:
        yield "value or action_id is too long"
    if button.get("style", "primary") not in ("primary", "danger"):
        yield "unknown button style"
    for part, limit in {"title": 100, "text": 300, "confirm": 30, "deny": 30}.items():
        if "confirm" in button:
            yield from _text_violations(button["confirm"].get(part), limit, "plain_text")


def _text_violations(text: Any, limit: int, kind: str = "") -> Iterator[str]:
    if not isinstance(text, dict) or text.get("type") not in ((kind,) if kind else ("mrkdwn", "plain_text")):
        yield f"{text!r} is not a valid text object"
    elif not 1 <= len(text["text"]) <= limit:
        yield f"the text has {len(text['text'])} characters, expected 1 to {limit}"


def view_violations(view: dict[str, Any]) -> Iterator[str]:
    if view.get("type") != "modal":
        yield "the view is not a modal"
    for part in ("title", "submit", "close"):
        if part == "title" or part in view:
            yield from _text_violations(view.get(part), 24, "plain_text")
    if len(view.get("private_metadata", "")) > 3000:
        yield "private_metadata is too long"
    if any(block["type"] == "input" for block in view["blocks"]) and "submit" not in view:
        yield "the view has an input but no submit button"
    yield from violations(view["blocks"], 100)


def mentions(message: dict[str, Any]) -> list[str]:
    """Return the message's mentions: users, channels or broadcasts."""
    texts = [message.get("text", ""), *_markup(message.get("blocks", []))]
    return [found for text in texts for found in _MENTION.findall(text)]


def _markup(value: Any) -> Iterator[str]:
    if isinstance(value, list):
        for each in value:
            yield from _markup(each)
    elif isinstance(value, dict):
        if value.get("type") == "mrkdwn":
            yield value["text"]
        for each in value.values():
            yield from _markup(each)


def visible_text(message: dict[str, Any]) -> str:
    """Return the text that a user sees, block by block."""
    lines = []
    for block in message.get("blocks", []):
        parts = [block["text"]] if "text" in block else block.get("elements", [])
        lines += [part["text"]["text"] if part.get("type") == "button" else part.get("text", "") for part in parts]
    text = "\n".join(lines)
    for entity, character in (("&lt;", "<"), ("&gt;", ">"), ("&amp;", "&")):
        text = text.replace(entity, character)
    return text
