"""Register machines with the embedded stack's Run Command, by instance id.

Anyone who can write these files controls where commands run, so only their owner has access.
"""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path

from pydantic import TypeAdapter, ValidationError

from holdfast.errors import InvalidInputError
from holdfast.models.cluster import InstanceId
from holdfast.runtime.workstation.home import Home

# The tags that Holdfast's roles require on a node (template.yaml).
TAGS = {"holdfast": "node"}


def register(
    home: Home,
    instance_id: str,
    enter: Sequence[str],
    *,
    online: bool = True,
    tags: Mapping[str, str] = TAGS,
    hostname: str = "",
    place: str = "",
) -> Path:
    """Register or replace a node.

    `enter` is an argv prefix: `<enter> PROGRAM ARGUMENTS` must run as root on the node, and fail while the node is off.
    `online=False` simulates an unresponsive agent. With a `place` (REGION:ACCOUNT), only callers there find the node.
    Raises InvalidInputError `instance_invalid`.
    """
    if not enter:
        raise InvalidInputError(
            "instance_invalid", f"{instance_id}: `enter` must not be empty, or commands would run on this host"
        )
    path = _path(home, instance_id)
    home.nodes.mkdir(mode=0o700, parents=True, exist_ok=True)
    text = json.dumps(
        {"enter": list(enter), "online": online, "tags": dict(tags), "hostname": hostname, "place": place}
    )
    # Replace atomically, since another process reads the file.
    new = path.with_suffix(".new")
    new.touch(mode=0o600)
    new.write_text(text)
    new.replace(path)
    return path


def deregister(home: Home, instance_id: str) -> None:
    """Deregister a node, as if its instance had been stopped or terminated."""
    _path(home, instance_id).unlink(missing_ok=True)


def _path(home: Home, instance_id: str) -> Path:
    try:
        TypeAdapter(InstanceId).validate_python(instance_id)
    except ValidationError as error:
        raise InvalidInputError(
            "instance_invalid", f"{instance_id!r} is not a valid instance id (i-… or mi-…, 8 to 17 hexadecimal digits)"
        ) from error
    return home.nodes / f"{instance_id}.json"
