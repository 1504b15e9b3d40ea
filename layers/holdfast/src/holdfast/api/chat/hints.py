"""Hints in chat messages. Most are written for the command line, and a chat has only some of its commands."""

from holdfast.adapters.slack.blocks import Markup, format_markup
from holdfast.api.chat.rules.chat_command import works_in_chat


def hint_line(hint: str, label: str = "To do") -> Markup:
    """Return the labelled hint. The label says so if the hint needs the command line."""
    return format_markup("*{}{}:* {}", label, "" if works_in_chat(hint) else ", on the command line", hint)
