"""Parse tool versions from the first line of their version output."""

import re
from collections.abc import Mapping

from holdfast.models.node import TOOLS

_VERSION = re.compile(r"\d{1,4}(?:\.\d{1,4}){1,3}[0-9A-Za-z.+~-]{0,30}", re.ASCII)


def tool_versions(lines: Mapping[str, str]) -> dict[str, str]:
    """Map each installed tool in TOOLS to its version, or to "" if it reports none (busybox, old tools)."""
    return {tool: version_in(lines[tool]) for tool in TOOLS if tool in lines}


def version_in(line: str) -> str:
    """Return the first version number, such as "7.88.1" in "curl 7.88.1 (x86_64-pc-linux-gnu) libcurl/7.88.1"."""
    match = _VERSION.search(line)
    return match[0].rstrip(".-+~") if match else ""
