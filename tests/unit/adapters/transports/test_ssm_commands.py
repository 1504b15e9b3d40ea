"""How Run Command responses map to our states and errors. Requests are validated against AWS's API model."""

import random
from typing import Any

import boto3
import pytest
from botocore.stub import ANY, Stubber

from holdfast.adapters.transports.ssm.commands import MAX_COMMAND_BYTES, Invocation, RunCommand
from holdfast.errors import HoldfastError, PermanentError, TransientError

INSTANCE = "mi-0123456789abcdef0"
COMMAND = "11111111-2222-3333-4444-555555555555"


@pytest.fixture
def client() -> Any:
    return boto3.Session("key", "secret", region_name="eu-central-1").client("ssm")


def poll(client: Any, **response: Any) -> Invocation:
    with Stubber(client) as stub:
        stub.add_response("get_command_invocation", response, {"CommandId": COMMAND, "InstanceId": INSTANCE})
        return RunCommand(client).poll("n1", INSTANCE, COMMAND)


def send_error(client: Any, code: str, status: int = 400) -> HoldfastError:
    """Return the error that is raised when SendCommand fails with this code."""
    with Stubber(client) as stub:
        stub.add_client_error("send_command", code, "its words", http_status_code=status)
        with pytest.raises(HoldfastError) as error:
            RunCommand(client).send("n1", INSTANCE, "true", comment="c", timeout_s=60)
    return error.value


@pytest.mark.parametrize(
    ("status", "details", "expected"),
    [
        ("Pending", "Pending", "waiting"),
        ("Delayed", "Delayed", "waiting"),
        ("InProgress", "InProgress", "running"),
        ("InProgress", "In Progress", "running"),
        ("Cancelling", "Cancelling", "running"),
        ("Success", "Success", "ended"),
        ("Failed", "Failed", "ended"),
        ("TimedOut", "DeliveryTimedOut", "undelivered"),
        ("TimedOut", "Delivery Timed Out", "undelivered"),
        ("TimedOut", "ExecutionTimedOut", "expired"),
        ("TimedOut", "Execution Timed Out", "expired"),
        ("Failed", "Undeliverable", "undelivered"),
        ("Cancelled", "Cancelled", "cancelled"),
        ("Failed", "Terminated", "cancelled"),
        ("Failed", "AccessDenied", "denied"),
        ("Failed", "Rate Exceeded", "busy"),
    ],
)
def test_every_status_is_mapped_to_a_state(client: Any, status: str, details: str, expected: str) -> None:
    assert poll(client, Status=status, StatusDetails=details).state == expected


def test_unknown_status_is_reported_with_its_details(client: Any) -> None:
    with pytest.raises(PermanentError) as error:
        poll(client, Status="Failed", StatusDetails="Eaten by the Dog")
    assert error.value.code == "ssm_command_failed"
    assert "Eaten by the Dog" in error.value.message


def test_truncated_output_is_flagged_and_the_marker_removed(client: Any) -> None:
    truncated = poll(client, Status="Success", StandardOutputContent="{}\nabc--output truncated--")
    assert (truncated.output, truncated.truncated) == ("{}\nabc", True)
    complete = poll(client, Status="Success", StandardOutputContent="{}\nabc\n", ResponseCode=0)
    assert (complete.output, complete.truncated, complete.exit_code) == ("{}\nabc\n", False, 0)


@pytest.mark.parametrize("code", ["InvocationDoesNotExist", "InvalidCommandId"])
def test_missing_invocation_is_unknown_and_not_an_error(client: Any, code: str) -> None:
    with Stubber(client) as stub:
        stub.add_client_error("get_command_invocation", code)
        assert RunCommand(client).poll("n1", INSTANCE, COMMAND).state == "unknown"


@pytest.mark.parametrize(
    ("code", "status", "family", "expected"),
    [
        ("ThrottlingException", 400, TransientError, "ssm_unavailable"),
        ("InternalServerError", 500, TransientError, "ssm_unavailable"),
        ("AccessDeniedException", 400, PermanentError, "node_access_denied"),
        ("ExpiredTokenException", 400, PermanentError, "node_access_denied"),
        ("InvalidDocument", 400, PermanentError, "ssm_refused"),
        ("InvalidInstanceId", 400, PermanentError, "ssm_node_unknown"),
    ],
)
def test_each_send_error_has_its_own_code(
    client: Any, code: str, status: int, family: type[HoldfastError], expected: str
) -> None:
    error = send_error(client, code, status)
    assert (type(error), error.code) == (family, expected)
    assert "n1" in error.message


def test_unknown_instance_is_reported_with_the_region_and_a_command_to_run(client: Any) -> None:
    error = send_error(client, "InvalidInstanceId")
    assert INSTANCE in error.message
    assert "eu-central-1" in error.message
    assert "describe-instance-information --region eu-central-1" in error.hint


@pytest.mark.parametrize(
    ("lookup", "expected"),
    [
        ([[]], "ssm_node_unknown"),
        (["InvalidInstanceId"], "ssm_node_unknown"),
        ([[INSTANCE]], "node_access_denied"),
        ([[], [INSTANCE]], "node_access_denied"),
        (["AccessDeniedException"], "node_access_denied"),
        ([[], "ThrottlingException"], "node_access_denied"),
    ],
)
def test_a_denied_instance_is_gone_only_if_the_service_confirms_it(
    client: Any, lookup: list[list[str] | str], expected: str
) -> None:
    """`lookup` has the ids on each page of the listing, or the page's error."""
    with Stubber(client) as stub:
        stub.add_client_error("send_command", "AccessDeniedException")
        request: dict[str, Any] = {"Filters": [{"Key": "InstanceIds", "Values": [INSTANCE]}]}
        for number, page in enumerate(lookup, 1):
            token = {"NextToken": str(number)} if number < len(lookup) else {}
            if isinstance(page, str):
                stub.add_client_error("describe_instance_information", page, expected_params=request)
            else:
                listing = {"InstanceInformationList": [{"InstanceId": each} for each in page]}
                stub.add_response("describe_instance_information", listing | token, request)
            request = request | token
        with pytest.raises(PermanentError) as error:
            RunCommand(client).send("n1", INSTANCE, "true", comment="c", timeout_s=60)
        stub.assert_no_pending_responses()
    assert error.value.code == expected


def test_access_denied_hint_names_the_required_permissions_and_tag(client: Any) -> None:
    hint = send_error(client, "AccessDeniedException").hint
    assert all(word in hint for word in ("ssm:SendCommand", "ssm:GetCommandInvocation", "holdfast=STACK"))


def test_command_is_sent_to_one_node_with_its_timeouts(client: Any) -> None:
    with Stubber(client) as stub:
        expected = {
            "InstanceIds": [INSTANCE],
            "DocumentName": "AWS-RunShellScript",
            "Comment": "k" * 100,
            "TimeoutSeconds": 120,
            "Parameters": {"commands": ["echo 1"], "executionTimeout": ["660"]},
        }
        stub.add_response("send_command", {"Command": {"CommandId": COMMAND}}, expected)
        sent = RunCommand(client).send("n1", INSTANCE, "echo 1", comment="k" * 150, timeout_s=600)
    assert sent == COMMAND


def test_a_command_that_is_too_large_is_refused_before_it_is_sent(client: Any) -> None:
    incompressible = random.Random(1).randbytes(MAX_COMMAND_BYTES).hex()
    with Stubber(client), pytest.raises(PermanentError) as error:
        RunCommand(client).send("n1", INSTANCE, incompressible, comment="c", timeout_s=60)
    assert error.value.code == "ssm_command_too_large"


@pytest.mark.parametrize("text", ["a='{{ssm:secret}}'", "a='{{{{x}}}}'", "a='{{{x}}'"])
def test_command_never_contains_systems_manager_placeholders(client: Any, text: str) -> None:
    sent: dict[str, Any] = {}
    client.meta.events.register(
        "provide-client-params.ssm.SendCommand", lambda params, **_: sent.update(params["Parameters"])
    )
    with Stubber(client) as stub:
        expected = dict.fromkeys(("InstanceIds", "DocumentName", "Comment", "TimeoutSeconds", "Parameters"), ANY)
        stub.add_response("send_command", {"Command": {"CommandId": COMMAND}}, expected)
        RunCommand(client).send("n1", INSTANCE, text, comment="c", timeout_s=60)
    (command,) = sent["commands"]
    assert "{{" not in command
    assert command.replace("''", "") == text
