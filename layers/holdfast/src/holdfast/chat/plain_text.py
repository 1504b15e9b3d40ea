"""Text that stays literal in Slack, Microsoft Teams and Amazon Q.

Amazon Q's escaping rules are undocumented, so characters that could start a mention, a link or a code span are replaced
with lookalikes instead of being escaped.
"""

import re
from html import unescape

from holdfast.chat.blocks import Message

_LOOKALIKES = str.maketrans({"<": "\u2039", ">": "\u203a", "`": "'"})
# Matches bold text from a `format_markup` template.
_BOLD = re.compile(r"(?<![\w*])\*([^*\n]+)\*(?![\w*])")


def neutralize(text: str) -> str:
    """Neutralize mentions such as `<!channel>` and Markdown links."""
    return text.translate(_LOOKALIKES).replace("](", "] (")


def as_text(message: Message) -> str:
    """Return a Slack message as text, without markup or buttons."""
    parts = [part for block in message.blocks for part in (block, *block.get("elements", ()))]
    texts = [part["text"]["text"] if part["type"] == "section" else part.get("text") for part in parts]
    # Any backtick is template markup, because escaping removes backticks from values.
    plain = [_BOLD.sub(r"\1", text).replace("`", "") for text in texts if isinstance(text, str)]
    return neutralize(unescape("\n".join(plain)))
