"""Emulate Systems Manager Run Command on registered nodes, including its limits and statuses.

Sources: the API reference of SendCommand and GetCommandInvocation; amazon-ssm-agent, for the output limits
(agent/appconfig) and for the script file that it leaves on the node.
Not supported: Targets, concurrency and error limits, and output to S3 or logs.
Unlike AWS, this emulation rejects `{{` in a script, because Systems Manager may read it as a parameter reference.
"""

import threading
import time
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from holdfast_emulator.localstack_plugin.ssm_agent import Outcome, Script, deliver
from holdfast_emulator.localstack_plugin.ssm_nodes import managed_node

DOCUMENT = "AWS-RunShellScript"
MAX_DOCUMENT_BYTES = 64 * 1024
TICK_S = 0.05


class SsmApiError(Exception):
    """An API error. `code` is the AWS exception name."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code, self.message = code, message


@dataclass(frozen=True)
class State:
    status: str
    details: str
    outcome: Outcome = field(default_factory=Outcome)


@dataclass
class Invocation:
    """One command on one node. Times are monotonic seconds, except `requested`, which is reported to callers."""

    command_id: str
    instance: str
    text: str
    comment: str
    requested: datetime
    visible_at: float
    deliver_until: float
    execution_s: float
    state: State = field(default_factory=lambda: State("Pending", "Pending"))
    cancelled: threading.Event = field(default_factory=threading.Event)


class RunCommands:
    """The Run Command service for the nodes registered in the folder `nodes`.

    Timeouts are divided by `speed`: at 100, a delivery timeout of 120 s expires after 1.2 s. A new invocation is
    invisible to GetCommandInvocation for `hidden_s` seconds.
    """

    def __init__(self, nodes: Path, *, speed: float = 1.0, hidden_s: float = 0.3) -> None:
        self._nodes = nodes
        self._speed = speed
        self._hidden_s = hidden_s
        self._invocations: dict[tuple[str, str], Invocation] = {}
        self._lock = threading.Lock()

    def send(self, request: Mapping[str, Any]) -> dict[str, Any]:
        """SendCommand. Returns the Command."""
        text, execution_s = _validate(request)
        instances = list(request.get("InstanceIds") or ())
        for instance in instances:
            if managed_node(self._nodes, instance) is None:
                raise SsmApiError("InvalidInstanceId", f"Instances [[{instance}]] not in a valid state for account")
        command_id, now = str(uuid.uuid4()), time.monotonic()
        delivery_s = float(request.get("TimeoutSeconds") or 3600)
        for instance in instances:
            invocation = Invocation(
                command_id=command_id,
                instance=instance,
                text=text,
                comment=str(request.get("Comment") or ""),
                requested=datetime.now(UTC),
                visible_at=now + self._hidden_s,
                deliver_until=now + delivery_s / self._speed,
                execution_s=execution_s / self._speed,
            )
            with self._lock:
                self._invocations[command_id, instance] = invocation
            threading.Thread(target=self._execute, args=(invocation,), daemon=True).start()
        return {
            "CommandId": command_id,
            "DocumentName": DOCUMENT,
            "Comment": str(request.get("Comment") or ""),
            "InstanceIds": instances,
            "Parameters": dict(request["Parameters"]),
            "RequestedDateTime": datetime.now(UTC),
            "Status": "Pending",
            "StatusDetails": "Pending",
            "TargetCount": len(instances),
        }

    def invocation(self, command_id: str, instance: str) -> dict[str, Any]:
        """GetCommandInvocation."""
        invocation = self._invocations.get((command_id, instance))
        if invocation is None or time.monotonic() < invocation.visible_at:
            raise SsmApiError("InvocationDoesNotExist", "")
        state = invocation.state
        return {
            "CommandId": command_id,
            "InstanceId": instance,
            "Comment": invocation.comment,
            "DocumentName": DOCUMENT,
            "PluginName": "aws:runShellScript",
            "ResponseCode": state.outcome.code,
            "Status": state.status,
            "StatusDetails": state.details,
            "StandardOutputContent": state.outcome.output,
            "StandardErrorContent": state.outcome.errors,
        }

    def invocations(self, command_id: str | None = None, instance: str | None = None) -> list[dict[str, Any]]:
        """ListCommandInvocations, without plugin details."""
        with self._lock:
            snapshot = list(self._invocations.values())
        return [
            {
                "CommandId": invocation.command_id,
                "InstanceId": invocation.instance,
                "Comment": invocation.comment,
                "DocumentName": DOCUMENT,
                "RequestedDateTime": invocation.requested,
                "Status": invocation.state.status,
                "StatusDetails": invocation.state.details,
                "CommandPlugins": [],
            }
            for invocation in snapshot
            if command_id in (None, invocation.command_id) and instance in (None, invocation.instance)
        ]

    def cancel(self, command_id: str, instances: list[str] | None = None) -> None:
        """CancelCommand. Finished invocations are unaffected."""
        with self._lock:
            matching = [invocation for (sent_id, _), invocation in self._invocations.items() if sent_id == command_id]
        if not matching:
            raise SsmApiError("InvalidCommandId", "")
        for invocation in matching:
            if not instances or invocation.instance in instances:
                invocation.cancelled.set()

    def texts(self) -> list[str]:
        """Return all text in the command history, for tests that search it for secrets."""
        with self._lock:
            return [f"{invocation.comment}\n{invocation.text}" for invocation in self._invocations.values()]

    def _execute(self, invocation: Invocation) -> None:
        script = self._deliver(invocation)
        if script is not None:
            invocation.state = State("InProgress", "InProgress")
            with script:
                invocation.state = self._wait(invocation, script)

    def _deliver(self, invocation: Invocation) -> Script | None:
        """Deliver the command, or return None if the invocation ends before an agent accepts it."""
        while not invocation.cancelled.is_set():
            node = managed_node(self._nodes, invocation.instance)
            if node is None:
                invocation.state = State("Undeliverable", "Undeliverable")
                return None
            script = deliver(node, invocation.command_id, invocation.text) if node.online else None
            if script is not None:
                return script
            if time.monotonic() > invocation.deliver_until:
                invocation.state = State("TimedOut", "DeliveryTimedOut")
                return None
            time.sleep(TICK_S)
        invocation.state = State("Cancelled", "Cancelled")
        return None

    def _wait(self, invocation: Invocation, script: Script) -> State:
        deadline = time.monotonic() + invocation.execution_s
        while time.monotonic() < deadline:
            if invocation.cancelled.is_set():
                return State("Cancelled", "Cancelled")
            outcome = script.outcome() if self._is_online(invocation) else None
            if outcome is not None:
                status = "Success" if outcome.code == 0 else "Failed"
                return State(status, status, outcome)
            time.sleep(TICK_S)
        return State("TimedOut", "ExecutionTimedOut")

    def _is_online(self, invocation: Invocation) -> bool:
        node = managed_node(self._nodes, invocation.instance)
        return node is not None and node.online


def _validate(request: Mapping[str, Any]) -> tuple[str, float]:
    """Validate the request as AWS does, and return the script and its timeout in seconds."""
    if str(request.get("DocumentName")).rpartition("/")[2] != DOCUMENT:
        raise SsmApiError("InvalidDocument", f"only {DOCUMENT} is supported")
    parameters = dict(request.get("Parameters") or {})
    unknown = parameters.keys() - {"commands", "workingDirectory", "executionTimeout"}
    if unknown or not parameters.get("commands"):
        raise SsmApiError(
            "InvalidParameters", f"commands are missing, or these parameters are unknown: {sorted(unknown)}"
        )
    text = "\n".join(parameters["commands"])
    if len(text.encode()) > MAX_DOCUMENT_BYTES:
        raise SsmApiError("MaxDocumentSizeExceeded", "The size limit of a document is 64 KB.")
    if "{{" in text:
        raise SsmApiError("InvalidParameters", "'{{' could be interpreted as a parameter reference")
    execution_s = float((parameters.get("executionTimeout") or ["3600"])[0])
    if not 5 <= execution_s <= 172_800:
        execution_s = 3600.0
    if not 30 <= (request.get("TimeoutSeconds") or 3600) <= 2_592_000:
        raise SsmApiError("ValidationException", "timeoutSeconds must be between 30 and 2592000")
    if len(request.get("Comment") or "") > 100:
        raise SsmApiError("ValidationException", "comment must have at most 100 characters")
    return text, execution_s
