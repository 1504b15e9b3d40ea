"""Parse the sections that survey.sh and etcd_facts.sh print. node_scripts/frames.sh documents the format."""

import base64
import binascii
import re
import zlib

from holdfast.errors import PermanentError
from holdfast.formats.node_output.unreadable import unreadable
from holdfast.models.command import CommandResult

# Far larger than any real survey; guards against decompression bombs.
MAX_DECOMPRESSED_BYTES = 1 << 20
_HEAD = re.compile(r"(?P<format>[a-z0-9-]{1,60}) (?P<packing>gzip|plain) (?P<length>[0-9]{1,7})\n")
_SECTION = re.compile(r"== (?P<name>[ -~]{1,1100}) (?P<length>[0-9]{1,7})\n")
_GZIP = 16 + zlib.MAX_WBITS


def sections(source: str, expected: str, result: CommandResult) -> dict[str, str]:
    """Split command output into named sections. `expected` is the format that its header must declare.

    Raises PermanentError `node_command_failed` for a non-zero exit code, `node_output_truncated` for truncated output,
    and `node_output_unreadable` for any other unexpected output.
    """
    if result.exit_code:
        raise _command_failed_error(source, result)
    head = _HEAD.match(result.stdout)
    if not head or head["format"] != expected:
        raise unreadable(source, f"the first line is not a {expected} header")
    payload = result.stdout[head.end() :]
    body = payload if head["packing"] == "plain" else _decompress(source, payload, result.truncated)
    length = int(head["length"])
    if result.truncated or len(body) < length:
        raise _truncated_error(source)
    return dict(_split(source, body[:length]))


def _decompress(source: str, payload: str, truncated: bool) -> str:
    line, newline, _ = payload.partition("\n")
    if truncated or not newline:
        raise _truncated_error(source)
    try:
        decompressor = zlib.decompressobj(_GZIP)
        body = decompressor.decompress(base64.b64decode(line, validate=True), MAX_DECOMPRESSED_BYTES + 1)
        text = body.decode("ascii")
    except binascii.Error, ValueError, zlib.error:
        raise unreadable(source, "the second line is not base64-encoded, gzipped ASCII") from None
    if len(body) > MAX_DECOMPRESSED_BYTES or not decompressor.eof:
        raise unreadable(source, "the compressed output is too large or truncated")
    return text


def _split(source: str, body: str) -> list[tuple[str, str]]:
    parsed, offset = [], 0
    while offset < len(body):
        head = _SECTION.match(body, offset)
        if not head:
            raise unreadable(source, f"expected a section header at byte {offset}")
        end = head.end() + int(head["length"])
        if body[end : end + 1] != "\n":
            raise unreadable(source, f"the section at byte {offset} does not match its declared length")
        parsed.append((head["name"], body[head.end() : end]))
        offset = end + 1
    return parsed


def _command_failed_error(source: str, result: CommandResult) -> PermanentError:
    stderr = " ".join(result.stderr.split())[-300:]
    reason = "timed out" if result.exit_code == 124 else f"exit code {result.exit_code}"
    return PermanentError(
        "node_command_failed",
        f"{source}: {reason}" + (f": {stderr}" if stderr else ""),
        hint="Run the command manually on the node, as root.",
    )


def _truncated_error(source: str) -> PermanentError:
    return PermanentError(
        "node_output_truncated",
        f"{source}: the output is truncated",
        hint="Output is limited to 22,000 bytes. Install gzip and base64 on the node, and check for very large "
        "static pod files.",
    )


def pairs(text: str) -> dict[str, str]:
    """Parse "NAME=VALUE" lines, ignoring all others."""
    return dict(line.split("=", 1) for line in text.splitlines() if "=" in line)
