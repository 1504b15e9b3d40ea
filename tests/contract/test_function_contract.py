"""Invoking a Lambda function returns its result or raises its error. Responses follow the Invoke API reference."""

import io
import json
from typing import Any

import pytest
from botocore.exceptions import ReadTimeoutError

from holdfast.adapters.executions.base import Function
from holdfast.adapters.executions.function import LambdaFunction
from holdfast.errors import HoldfastError, RefusedError, TransientError
from holdfast.runtime.handler import for_step_functions


class Client:
    """A fake Lambda client with only what the adapter uses. tests/e2e/test_restore_on_stack.py uses the real one."""

    def __init__(self, response: str | Exception, **extra: str) -> None:
        self._response, self._extra = response, extra

    def invoke(self, **request: Any) -> dict[str, Any]:
        assert request == {"FunctionName": "retain", "Payload": b'{"a": "\xc3\xbc"}'}
        if isinstance(self._response, Exception):
            raise self._response
        return {"StatusCode": 200, "Payload": io.BytesIO(self._response.encode()), **self._extra}


def call_with(client: Client) -> str:
    function: Function = LambdaFunction(client, "retain")
    return function.call('{"a": "ü"}')


def test_function_result_is_returned() -> None:
    assert call_with(Client('{"b": "ö"}')) == '{"b": "ö"}'


def test_function_error_is_raised_again_in_the_caller() -> None:
    """The payload is what handler.py raises and the Lambda runtime serializes."""
    serialized = for_step_functions(RefusedError("lease_held", "a backup is at work", hint="Wait."), "Retain")
    text = json.dumps({"errorMessage": str(serialized), "errorType": type(serialized).__name__, "stackTrace": []})
    with pytest.raises(RefusedError) as caught:
        call_with(Client(text, FunctionError="Unhandled"))
    assert (caught.value.code, caught.value.message, caught.value.hint) == (
        "lease_held",
        "a backup is at work",
        "Wait.",
    )


@pytest.mark.parametrize(
    ("client", "code"),
    [
        (Client('{"errorMessage": "x", "errorType": "KeyError"}', FunctionError="Unhandled"), "unclassified"),
        (Client('{"errorMessage": "Task timed out"}', FunctionError="Unhandled"), "unclassified"),
        (Client(ReadTimeoutError(endpoint_url="https://lambda")), "functions_unavailable"),
    ],
)
def test_other_failures_become_holdfast_errors(client: Client, code: str) -> None:
    with pytest.raises(HoldfastError) as caught:
        call_with(client)
    assert caught.value.code == code
    assert isinstance(caught.value, TransientError) == (code == "functions_unavailable")
