"""Checks of the facts in a message that do not depend on the wording around them."""

import re


def mentions(text: str | None, *facts: str) -> bool:
    """Return whether one line of the text contains all the facts, in order.

    Facts match whole words and numbers: "2 backups" is not found in "12 backups". A command counts as part of the line
    that introduces it.
    """
    pattern = ".*".join(map(_word_pattern, facts))
    return any(re.search(pattern, each) for each in (text or "", inline(text or "")))


def inline(output: str) -> str:
    """Return the output with each command at the end of the line that introduces it."""
    return re.sub(r":\n +", ": ", output)


def _word_pattern(fact: str) -> str:
    start = r"\b" if fact[0].isalnum() else ""
    end = r"\b" if fact[-1].isalnum() else ""
    return start + re.escape(fact) + end
