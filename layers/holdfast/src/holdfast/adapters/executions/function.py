"""Invoke one of the stack's functions synchronously."""

import json
import socket
import time
from collections.abc import Callable
from typing import Any

from botocore.exceptions import ClientError

from holdfast.adapters.aws import AwsErrors, error_code
from holdfast.adapters.system import tcp_option
from holdfast.common.text.failure import error_of
from holdfast.errors import FAMILIES

_FAMILIES = {each.family: each for each in FAMILIES}
_KEEP_ALIVE_S = 60
# Lambda returns the first for an inactive function, and the second while it is pending.
_NOT_READY = ("ResourceNotReadyException", "ResourceConflictException")
_READY_POLL_S = 2


def keep_alive(client: Any) -> None:
    """Make a new client probe its idle connections every minute. A NAT gateway drops them after 350 s.

    botocore's `tcp_keepalive` keeps the system's idle time of two hours, and there is no public way to change it.
    If a later botocore drops the private list, only calls that outlast such a gateway fail.
    """
    idle = tcp_option("TCP_KEEPIDLE")
    options = getattr(client._endpoint.http_session, "_socket_options", [])
    options += [(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1), (socket.IPPROTO_TCP, idle, _KEEP_ALIVE_S)]


class LambdaFunction:
    """A Function on AWS Lambda. The client does not retry, since a second call would race with the first.

    Lambda deactivates a function in a VPC after 14 idle days. It then rejects calls without running the function, until
    the first of them has reactivated it. A call waits up to `ready_within_s` for that.
    """

    def __init__(
        self, client: Any, name: str, *, ready_within_s: int = 0, sleep: Callable[[float], None] = time.sleep
    ) -> None:
        self._client = client
        self._name = name
        self._ready_within_s = ready_within_s
        self._sleep = sleep
        self._errors = AwsErrors(
            unavailable="functions_unavailable",
            denied="functions_refused",
            refused="functions_refused",
            denied_hint=f"the role needs lambda:InvokeFunction on {name}",
        )

    def call(self, payload: str) -> str:
        with self._errors.translate(f"call the function {self._name}"):
            response = self._invoke_when_ready(payload)
            text: str = response["Payload"].read().decode()
        if "FunctionError" not in response:
            return text
        error = error_of(str(json.loads(text).get("errorType", "")), text)
        raise _FAMILIES[error.family](error.code, error.message, hint=error.hint)

    def _invoke_when_ready(self, payload: str) -> Any:
        for _ in range(self._ready_within_s // _READY_POLL_S):
            try:
                return self._client.invoke(FunctionName=self._name, Payload=payload.encode())
            except ClientError as error:
                if error_code(error) not in _NOT_READY:
                    raise
            self._sleep(_READY_POLL_S)
        return self._client.invoke(FunctionName=self._name, Payload=payload.encode())
