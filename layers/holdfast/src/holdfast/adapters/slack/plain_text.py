"""Turn a Slack message into plain text, for Microsoft Teams and Amazon Q."""

import re
from html import unescape

from holdfast.adapters.slack.blocks import Message
from holdfast.common.text.lookalikes import neutralize

# Matches bold text from a `format_markup` template.
_BOLD = re.compile(r"(?<![\w*])\*([^*\n]+)\*(?![\w*])")


def as_text(message: Message) -> str:
    """Return a Slack message as text, without markup or buttons."""
    parts = [part for block in message.blocks for part in (block, *block.get("elements", ()))]
    texts = [part["text"]["text"] if part["type"] == "section" else part.get("text") for part in parts]
    # Any backtick is template markup, because escaping removes backticks from values.
    plain = [_BOLD.sub(r"\1", text).replace("`", "") for text in texts if isinstance(text, str)]
    return neutralize(unescape("\n".join(plain)))
