"""An in-process SSM Run Command service behind real HTTP, which runs commands on a real test node.

`RunCommandServer.fail_next` injects errors, and `change_next` modifies a response.
"""

import json
import threading
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config

from builders.embedded import home
from builders.waiting import wait_for
from holdfast.adapters.transports.base import Running
from holdfast.adapters.transports.ssm.transport import SsmNodes
from holdfast.models.cluster import SsmTransport
from holdfast.models.command import Command, CommandResult
from holdfast.runtime.workstation.home import Home
from holdfast_emulator import nodes
from holdfast_emulator.localstack_plugin.ssm_commands import RunCommands, SsmApiError
from holdfast_emulator.localstack_plugin.ssm_nodes import instance_information
from holdfast_emulator.machines.machine import Machine

INSTANCE = "i-0123456789abcdef0"
POLL_S = 0.02
SESSION = boto3.Session(aws_access_key_id="test", aws_secret_access_key="test", region_name="eu-west-1")


@dataclass
class RunCommandServer:
    """The service double.

    `calls` lists the operations received. `fail_next(operation, code)` fails the operation's next call with an AWS
    error. `change_next(changes)` overrides fields in the next GetCommandInvocation response for a finished command.
    """

    core: RunCommands
    url: str = ""
    calls: list[str] = field(default_factory=list)
    errors: dict[str, deque[tuple[str, int]]] = field(default_factory=dict)
    changes: deque[dict[str, Any]] = field(default_factory=deque)
    registrations: Path = field(default_factory=Path)

    def fail_next(self, operation: str, *codes: str, status: int = 400) -> None:
        self.errors.setdefault(operation, deque()).extend((code, status) for code in codes)

    def change_next(self, *changes: dict[str, Any]) -> None:
        self.changes.extend(changes)

    def client(self, *, attempts: int = 2) -> Any:
        config = Config(retries={"mode": "standard", "total_max_attempts": attempts}, read_timeout=10)
        return SESSION.client("ssm", endpoint_url=self.url, config=config)

    def handle(self, operation: str, request: dict[str, Any]) -> tuple[int, dict[str, Any]]:
        self.calls.append(operation)
        if self.errors.get(operation):
            code, status = self.errors[operation].popleft()
            return status, {"__type": code, "message": "on demand"}
        try:
            return 200, self._call(operation, request)
        except SsmApiError as refused:
            return 400, {"__type": refused.code, "message": refused.message}

    def _call(self, operation: str, request: dict[str, Any]) -> dict[str, Any]:
        match operation:
            case "SendCommand":
                return {"Command": self.core.send(request)}
            case "GetCommandInvocation":
                invocation = self.core.invocation(request["CommandId"], request["InstanceId"])
                ended = invocation["Status"] not in ("Pending", "InProgress")
                return invocation | (self.changes.popleft() if ended and self.changes else {})
            case "CancelCommand":
                self.core.cancel(request["CommandId"], request.get("InstanceIds"))
                return {}
            case "DescribeInstanceInformation":
                return instance_information(self.registrations, request)
        raise AssertionError(operation)


@contextmanager
def run_command_server(stack_home: Home, *, speed: float = 1.0, hidden_s: float = 0.05) -> Iterator[RunCommandServer]:
    core = RunCommands(stack_home.nodes, speed=speed, hidden_s=hidden_s)
    service = RunCommandServer(core, registrations=stack_home.nodes)
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(_Handler, service))
    server.daemon_threads = True
    service.url = f"http://127.0.0.1:{server.server_address[1]}"
    thread = threading.Thread(target=server.serve_forever, args=(POLL_S,), daemon=True)
    thread.start()
    try:
        yield service
    finally:
        server.shutdown()
        server.server_close()
        thread.join()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def __init__(self, service: RunCommandServer, *request: Any) -> None:
        self._service = service
        super().__init__(*request)  # handles the request

    def do_POST(self) -> None:
        operation = self.headers["X-Amz-Target"].rpartition(".")[2]
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status, answer = self._service.handle(operation, request)
        body = json.dumps(answer, default=_seconds).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/x-amz-json-1.1")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002 - http.server's parameter name
        """Suppress request logging."""


def _seconds(value: object) -> float:
    assert isinstance(value, datetime)
    return value.timestamp()


class ManualClock:
    """A clock in seconds that moves only when a test sets `now`."""

    def __init__(self, now: float = 1_800_000_000.0) -> None:
        self.now = now

    def __call__(self) -> float:
        return self.now


@dataclass
class SsmScene:
    """One real node, reached through Run Command."""

    home: Home
    node: Machine
    server: RunCommandServer
    clock: ManualClock = field(default_factory=ManualClock)
    instance: str = INSTANCE

    def transport(self, *, attempts: int = 2) -> SsmNodes:
        spec = SsmTransport.model_validate(
            {"kind": "ssm", "nodes": [{"name": self.node.name, "instance": self.instance}]}
        )
        return SsmNodes(spec, self.server.client(attempts=attempts), clock=self.clock)

    def register(self, *, online: bool = True) -> None:
        nodes.register(self.home, self.instance, self.node.enter(), online=online)

    def finish(self, key: str, command: Command, handle: str = "", transport: SsmNodes | None = None) -> CommandResult:
        """Poll until the step ends, and return its result."""
        connection = transport or self.transport()

        def ended() -> CommandResult | None:
            nonlocal handle
            answer = connection.run(self.node.name, key, command, handle)
            if isinstance(answer, Running):
                handle = answer.handle
                return None
            return answer

        return wait_for(ended, f"the end of {key}")


@contextmanager
def over_ssm(folder: Path, node: Machine, *, speed: float = 1.0) -> Iterator[SsmScene]:
    stack_home = home(folder / "stack")
    with run_command_server(stack_home, speed=speed) as server:
        ssm = SsmScene(stack_home, node, server)
        ssm.register()
        yield ssm
