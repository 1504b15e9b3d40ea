"""Send, poll and cancel a Run Command invocation on one node.

Limits and statuses: https://docs.aws.amazon.com/systems-manager/latest/userguide/monitor-commands.html and the API
reference of SendCommand and GetCommandInvocation.
"""

import base64
import gzip
import json
import re
from dataclasses import dataclass
from typing import Any, Literal

from botocore.exceptions import BotoCoreError, ClientError

from holdfast.adapters.aws import error_code, error_text
from holdfast.adapters.transports.ssm.failures import translate_errors
from holdfast.errors import HoldfastError, PermanentError

DOCUMENT = "AWS-RunShellScript"
# The time allowed for an agent to fetch a command. Systems Manager's minimum is 30 s.
DELIVERY_TIMEOUT_S = 120
# The agent kills a command this many seconds after the command's own timeout.
MARGIN_S = 60
# A document and its parameters are limited to 64 KB, including the document's own text.
MAX_COMMAND_BYTES = 60_000
# A larger command is compressed.
_MAX_PLAIN_BYTES = 50_000
_TRUNCATED = "--output truncated--"

State = Literal["unknown", "waiting", "running", "ended", "expired", "undelivered", "cancelled", "denied", "busy"]
# Invocation status details with spaces removed, since the API and the console spell them differently.
_STATES: dict[str, State] = {
    "Pending": "waiting",
    "Delayed": "waiting",
    "InProgress": "running",
    "Cancelling": "running",
    "Success": "ended",
    "Failed": "ended",
    "ExecutionTimedOut": "expired",
    "TimedOut": "expired",
    "DeliveryTimedOut": "undelivered",
    "Undeliverable": "undelivered",
    "Cancelled": "cancelled",
    "Canceled": "cancelled",
    "Terminated": "cancelled",
    "AccessDenied": "denied",
    "RateExceeded": "busy",
}
_DENIED_HINT = (
    "Grant the role ssm:SendCommand (on the document and the node), ssm:GetCommandInvocation and "
    "ssm:CancelCommand. Holdfast's own roles can reach only nodes tagged holdfast=STACK, with the stack's name."
)


@dataclass(frozen=True)
class Invocation:
    """A command's status. `details` is the service's status text; `truncated` means that `output` is truncated."""

    state: State
    details: str = ""
    exit_code: int = -1
    output: str = ""
    truncated: bool = False


class RunCommand:
    def __init__(self, client: Any) -> None:
        self._client = client

    def send(self, where: str, instance: str, text: str, *, comment: str, timeout_s: int, preamble: str = "") -> str:
        """Send a command and return its id. The command may run even if the service's response is lost.

        `preamble` runs first, directly in the agent's script.
        """
        text = preamble + _encode(text)
        if not _fits(text):
            raise PermanentError(
                "ssm_command_too_large",
                f"{where}: the compressed command has {len(text)} characters; Systems Manager's limit is 64 KB",
                hint="Use transport ssh or kubernetes for this cluster.",
            )
        with translate_errors(f"send a command to {where}", _DENIED_HINT):
            try:
                response = self._client.send_command(
                    InstanceIds=[instance],
                    DocumentName=DOCUMENT,
                    Comment=comment[:100],
                    TimeoutSeconds=DELIVERY_TIMEOUT_S,
                    Parameters={"commands": [text], "executionTimeout": [str(timeout_s + MARGIN_S)]},
                )
            except ClientError as error:
                if error_code(error) == "InvalidInstanceId":
                    raise self._unknown_instance(where, instance, error_text(error)) from error
                # A terminated instance loses its tags, so the policy's condition on them denies the command.
                if error_code(error) == "AccessDeniedException" and self._is_unlisted(instance):
                    raise self._unknown_instance(where, instance, "it is not listed as a managed node") from error
                raise
        return str(response["Command"]["CommandId"])

    def poll(self, where: str, instance: str, command_id: str) -> Invocation:
        with translate_errors(f"poll a command on {where}", _DENIED_HINT):
            try:
                response = self._client.get_command_invocation(CommandId=command_id, InstanceId=instance)
            except ClientError as error:
                if error_code(error) in ("InvocationDoesNotExist", "InvalidCommandId"):
                    return Invocation("unknown")
                raise
        details = str(response.get("StatusDetails") or response["Status"])
        output = str(response.get("StandardOutputContent", ""))
        state = _STATES.get(details.replace(" ", ""))
        if state is None:
            raise PermanentError("ssm_command_failed", f"{where}: the command ended with status {details}")
        unmarked = output.rstrip().removesuffix(_TRUNCATED)
        truncated = unmarked != output.rstrip()
        return Invocation(
            state, details, int(response.get("ResponseCode", -1)), unmarked if truncated else output, truncated
        )

    def cancel(self, where: str, instance: str, command_id: str) -> None:
        with translate_errors(f"cancel a command on {where}", _DENIED_HINT):
            self._client.cancel_command(CommandId=command_id, InstanceIds=[instance])

    def _is_unlisted(self, instance: str) -> bool:
        """Return whether Systems Manager confirms that it has no such running node. A failed lookup proves nothing."""
        paginator = self._client.get_paginator("describe_instance_information")
        pages = paginator.paginate(Filters=[{"Key": "InstanceIds", "Values": [instance]}])
        try:
            return not any(page["InstanceInformationList"] for page in pages)
        except ClientError as error:
            return error_code(error) == "InvalidInstanceId"
        except BotoCoreError:
            return False

    def _unknown_instance(self, where: str, instance: str, reason: str) -> HoldfastError:
        region = self._client.meta.region_name
        listing = f"aws ssm describe-instance-information --region {region}"
        return PermanentError(
            "ssm_node_unknown",
            f"{where}: Systems Manager in {region} has no running node {instance}: {reason}",
            hint=f"Check that the machine is running, its agent is registered ({listing}), and its instance profile "
            "or hybrid activation has AmazonSSMManagedInstanceCore.",
        )


def _fits(text: str) -> bool:
    return len(json.dumps(text)) <= MAX_COMMAND_BYTES


def _encode(text: str) -> str:
    """Return the script to send. Only a large one is compressed, so that the command history stays readable."""
    escaped = _escape_braces(text)
    if len(json.dumps(escaped)) <= _MAX_PLAIN_BYTES:
        return escaped
    packed = base64.b64encode(gzip.compress(text.encode(), mtime=0)).decode()
    return f"unpacked=$(printf '%s\\n' '{packed}' | base64 -d | gzip -dc) || exit\neval \"$unpacked\"\n"


def _escape_braces(text: str) -> str:
    """Escape double braces: Systems Manager expands `{{ssm:name}}` and may reject similar text.

    In our scripts they occur only in single-quoted values, where `{''{` is equivalent.
    """
    return re.sub(r"\{(?=\{)", "{''", text)
