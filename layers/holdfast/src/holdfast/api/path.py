"""Require canonical paths for all requests except GET, because IAM policies match on the path."""

import re
from collections.abc import Mapping
from typing import Any

from holdfast.errors import InvalidInputError

# Names of clusters, nodes, backups and runs need no other characters.
_PATH = re.compile(r"(/[A-Za-z0-9._-]+)+")
_SUBJECTS = re.compile(r"/clusters/([^/]+)(?:/(?:runs|restores|points)/([^/]+))?")


def require_canonical_path(event: Mapping[str, Any]) -> None:
    """Raise InvalidInputError `route_unknown` for a trailing slash, a double slash or encoded characters.

    The router would accept such a path, but a policy that denies the route would not match it.
    """
    path = str(event.get("path") or "")
    raw_path = str((event.get("requestContext") or {}).get("path") or path)
    if event.get("httpMethod") != "GET" and not (_PATH.fullmatch(path) and _PATH.fullmatch(raw_path)):
        raise InvalidInputError(
            "route_unknown",
            "the path has a trailing slash, a double slash or encoded characters",
            hint="Use the path exactly as it is listed in docs/reference/api.md.",
        )


def subjects_in_path(event: Mapping[str, Any]) -> tuple[str, str]:
    """Return the ids of the cluster and the run that the request is about. Each may be empty."""
    match = _SUBJECTS.match(str(event.get("path") or ""))
    return (match[1], match[2] or "") if match else ("", "")
