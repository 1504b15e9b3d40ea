"""Invoke one of the stack's functions synchronously."""

import json
import socket
from typing import Any

from holdfast.aws import AwsErrors
from holdfast.errors import FAMILIES
from holdfast.planning.text.failure import error_of

_FAMILIES = {each.family: each for each in FAMILIES}
_KEEP_ALIVE_S = 60


def keep_alive(client: Any) -> None:
    """Make a new client probe its idle connections every minute. A NAT gateway drops them after 350 s.

    botocore's `tcp_keepalive` keeps the system's idle time of two hours, and there is no public way to change it.
    If a later botocore drops the private list, only calls that outlast such a gateway fail.
    """
    idle = getattr(socket, "TCP_KEEPIDLE", None) or vars(socket)["TCP_KEEPALIVE"]  # its name on macOS
    options = getattr(client._endpoint.http_session, "_socket_options", [])
    options += [(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1), (socket.IPPROTO_TCP, idle, _KEEP_ALIVE_S)]


class LambdaFunction:
    """A Function on AWS Lambda. The client does not retry, since a second call would race with the first."""

    def __init__(self, client: Any, name: str) -> None:
        self._client = client
        self._name = name
        self._errors = AwsErrors(
            unavailable="functions_unavailable",
            denied="functions_refused",
            refused="functions_refused",
            denied_hint=f"the role needs lambda:InvokeFunction on {name}",
        )

    def call(self, payload: str) -> str:
        with self._errors.translate(f"call the function {self._name}"):
            response = self._client.invoke(FunctionName=self._name, Payload=payload.encode())
            text: str = response["Payload"].read().decode()
        if "FunctionError" not in response:
            return text
        error = error_of(str(json.loads(text).get("errorType", "")), text)
        raise _FAMILIES[error.family](error.code, error.message, hint=error.hint)
