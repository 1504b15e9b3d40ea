"""chat_endpoint: respond to Slack within its three-second limit, using only the standard library."""

import os
from typing import Any

from holdfast.adapters.slack.endpoint import Endpoint

_endpoint = Endpoint(os.environ)


def handler(event: dict[str, Any], _context: object) -> dict[str, Any]:
    return _endpoint.handle(event)
