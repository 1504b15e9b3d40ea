"""Extract the signing secret and the bot token from the Slack app's secret.

Users save secrets as JSON, YAML, quoted JSON or base64, and loading a YAML parser would make the endpoint too slow.
Both values are therefore found with regular expressions.
"""

import re
from base64 import b64decode

# During a rotation the old secret may be present too, for example as previous_signing_secret. Accept both.
_SIGNING_SECRET = re.compile(r"signing[ _-]?secret\W{1,12}([0-9a-f]{32})(?![0-9a-z])", re.IGNORECASE)
_BOT_TOKEN = re.compile(r"(?<![\w.-])(?:xoxe\.)?xoxb-[A-Za-z0-9-]{10,}")


def signing_secrets(text: str) -> tuple[str, ...]:
    """Return every signing secret in the text."""
    return tuple(each.lower() for each in _find_all(_SIGNING_SECRET, text))


def bot_token(text: str) -> str:
    """Return the bot token, or "" if there is none."""
    return next(iter(_find_all(_BOT_TOKEN, text)), "")


def _find_all(pattern: re.Pattern[str], text: str) -> list[str]:
    if found := pattern.findall(text):
        return found
    try:
        return pattern.findall(b64decode("".join(text.split()), validate=True).decode())
    except ValueError:  # not base64 either
        return []
