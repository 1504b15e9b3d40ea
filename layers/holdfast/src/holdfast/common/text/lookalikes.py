"""Keep text literal in Slack, Microsoft Teams and Amazon Q.

Amazon Q's escaping rules are undocumented, so characters that could start a mention, a link or a code span are replaced
with lookalikes instead of being escaped.
"""

_LOOKALIKES = str.maketrans({"<": "\u2039", ">": "\u203a", "`": "'"})


def neutralize(text: str) -> str:
    """Neutralize mentions such as `<!channel>` and Markdown links."""
    return text.translate(_LOOKALIKES).replace("](", "] (")
