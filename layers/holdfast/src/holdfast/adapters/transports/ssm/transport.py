"""Run steps on nodes through Systems Manager Run Command.

A poll either sends a command or reads the status of the previous command. It blocks only after `expedite`, because the
service is rate-limited, and a fleet's backups all run at once. A step with secrets first requests a public key from
the node (sealing.py), so that no command contains a readable secret.

Steps survive a restart of the agent or a lost command, and never run twice.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any, Literal

from pydantic import ValidationError

from holdfast.adapters.transports.base import CAPTURE_KEY_PREFIX, Capability, Running
from holdfast.adapters.transports.failures import unknown_node, unsupported_operation
from holdfast.adapters.transports.ssm.commands import Invocation, RunCommand, State
from holdfast.adapters.transports.ssm.sealing import seal
from holdfast.adapters.transports.steps import STEPS_DIR, cancel_script, key_script, read_key, read_step, start_script
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.base import StoredModel
from holdfast.models.cluster import SsmTransport
from holdfast.models.command import Command, CommandResult

# The API may report an invocation as unknown for a short time after it was sent.
MAX_UNKNOWN_S = 60
# If the agent dies, its command may stay "running". After this long, send a new command to check the step's directory.
MAX_SILENCE_S = 300
# A healthy agent accepts a command within a few seconds.
ACCEPTED_WITHIN_S = 20
# Time allowed for a node to reboot; commands are resent until then.
OFFLINE_LIMIT_S = 600
# Timeout for commands that only poll or cancel.
POLL_TIMEOUT_S = 60
# The step fails after this many consecutive commands return no output.
MAX_FAILURES = 2
# Appended to a command's output. Systems Manager may strip trailing newlines, and the output would then look truncated.
_PADDING = "\n" * 64
_NO_PROGRESS = Running()
# A blocking poll reads the status less often as time passes. All nodes together stay below this rate.
_MAX_READS_PER_S, _MAX_PAUSE_S = 10, 1.0
# The agent keeps a folder for each command for 14 days, and captures send thousands a day. Each capture marks its own
# folder, and deletes those that were marked over an hour ago, whose commands have long ended. The agent runs
# orchestration/COMMAND_ID/awsrunShellScript/0.awsrunShellScript/_script.sh.
_CLEAN_UP = """\
case $0 in /*/amazon/ssm/*/orchestration/"${SSM_COMMAND_ID:-none}"/*) (
  cd "${0%/"$SSM_COMMAND_ID"/*}" && : >"$SSM_COMMAND_ID/.holdfast" &&
    find . -mindepth 2 -maxdepth 2 -name .holdfast -mmin +60 | head -n 200 |
    while IFS= read -r mark; do rm -rf -- "${mark%/.holdfast}"; done
) </dev/null >/dev/null 2>&1 ;; esac
"""
# What the last command does. "key" requests the node's public key, or the step's state if it has already started.
# "step" starts or finds the step.
Phase = Literal["key", "step"]


class SsmNodes:
    """The Transport over SSM.

    `client` is a boto3 client, `steps` is the step directory on the nodes, and `clock` returns the Unix time.
    Unless it `may_block`, `expedite` has no effect.
    """

    capabilities: frozenset[Capability] = frozenset({"run"})

    def __init__(
        self,
        transport: SsmTransport,
        client: Any,
        *,
        steps: str = STEPS_DIR,
        clock: Callable[[], float] = time.time,
        may_block: bool = True,
    ) -> None:
        self.is_parallel, self._may_block = False, may_block
        self._instances = {node.name: node.instance for node in transport.nodes}
        self._commands = RunCommand(client)
        self._client, self._steps = client, steps
        self._clock = clock
        self._last_command_ids: dict[tuple[str, str], str] = {}

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(self._instances)

    def placement(self, node: str) -> dict[str, str]:
        """Return a survey's fields for a machine on EC2."""
        instance = self._instances[node]
        return {"instance": instance, "region": self._client.meta.region_name} if instance.startswith("i-") else {}

    def expedite(self) -> None:
        """Implement `expedite` (adapters/transports/base.py)."""
        self.is_parallel = self._may_block

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
        """Start or poll the step.

        Besides the contract's errors, raises `ssm_node_unknown`, `ssm_command_too_large`, `ssm_command_cancelled`,
        `ssm_command_failed`, `ssm_key_refused`, `ssm_refused` (permanent) and `ssm_unavailable` (transient).
        """
        since, previous = time.monotonic(), handle
        result = self._poll(node, key, command, handle)
        while self.is_parallel and isinstance(result, Running) and not _has_news(result, previous):
            waited_s, previous = time.monotonic() - since, result.handle
            pause_s = max(min(waited_s / 4, _MAX_PAUSE_S), len(self._instances) / _MAX_READS_PER_S)
            if waited_s + pause_s > command.poll_wait_s:
                break
            time.sleep(pause_s)
            try:
                result = self._poll(node, key, command, previous)
            except TransientError:  # the caller needs the newest handle, and meets a lasting error in its next poll
                break
        return result

    def _poll(self, node: str, key: str, command: Command, handle: str) -> Running | CommandResult:
        self._instance(node)
        if not handle:
            return self._start_or_poll(node, key, command, wait=True)
        previous = read_handle(handle)
        self._last_command_ids[node, key] = previous.command
        invocation = self._commands.poll(node, self._instance(node), previous.command)
        return self._advance(node, key, command, previous, invocation)

    def _advance(
        self, node: str, key: str, command: Command, previous: Handle, invocation: Invocation
    ) -> Running | CommandResult:
        age = self._clock() - previous.sent
        match invocation.state:
            case "ended":
                return self._handle_ended(node, key, command, previous, invocation)
            case "unknown" | "waiting" | "running":
                limit_s = {"unknown": MAX_UNKNOWN_S, "running": MAX_SILENCE_S}.get(invocation.state, OFFLINE_LIMIT_S)
                if age <= limit_s:
                    silent_since = self._silent_since(previous, invocation.state)
                    return Running(previous.text(), silent_since=silent_since, is_sent=previous.phase == "step")
                return self._start_or_poll(node, key, command)
            case "expired":
                # The command timed out; the step's directory has the real outcome.
                return self._start_or_poll(node, key, command)
            case "undelivered":
                return self._handle_undelivered(node, key, command, previous, invocation)
            case "busy":
                raise TransientError("ssm_unavailable", f"{node}: Systems Manager reports {invocation.details}")
            case "denied":
                raise PermanentError(
                    "node_access_denied",
                    f"{node}: Systems Manager reports {invocation.details}",
                    hint="Allow the caller to send commands to the node's resource group.",
                )
            case "cancelled":
                raise PermanentError(
                    "ssm_command_cancelled",
                    f"{node}: the command was cancelled outside Holdfast ({invocation.details})",
                    hint="Check in Systems Manager why the command was cancelled, then try again.",
                )

    def _silent_since(self, previous: Handle, state: State) -> datetime | None:
        """Return the time at which the agent stopped accepting commands, or None if it still seems to accept them.

        Once a command runs, Systems Manager does not report whether its node is still up.
        """
        since = previous.away_since or previous.sent
        if state == "running" or self._clock() - since < ACCEPTED_WITHIN_S:
            return None
        return datetime.fromtimestamp(since, UTC)

    def _handle_ended(
        self, node: str, key: str, command: Command, previous: Handle, invocation: Invocation
    ) -> Running | CommandResult:
        output = invocation.output if invocation.truncated else invocation.output + _PADDING
        if not invocation.output.strip():
            return self._handle_no_output(node, key, command, previous, invocation)
        response = read_key(node, output) if previous.phase == "key" else read_step(node, output)
        if isinstance(response, str):
            sealed = seal(node, command.secrets, response)
            script = start_script(key, command, steps=self._steps, wait=True, sealed=sealed)
            return Running(self._send(node, key, script, "step", command.timeout_s).text())
        if isinstance(response, CommandResult):
            return response
        return self._start_or_poll(node, key, command, progress=response)

    def _handle_no_output(
        self, node: str, key: str, command: Command, previous: Handle, invocation: Invocation
    ) -> Running | CommandResult:
        """Handle empty output. An agent restart kills its commands, but the step survives in its own session."""
        if invocation.exit_code == 0 or previous.failures + 1 >= MAX_FAILURES:
            raise PermanentError(
                "ssm_command_failed",
                f"{node}: the command ended with status {invocation.details}, exit code {invocation.exit_code} "
                "and no output",
                hint="Check that the root disk is neither full nor read-only, and see the agent's log on the node, "
                "/var/log/amazon/ssm/amazon-ssm-agent.log.",
            )
        return self._start_or_poll(node, key, command, failures=previous.failures + 1)

    def _handle_undelivered(
        self, node: str, key: str, command: Command, previous: Handle, invocation: Invocation
    ) -> Running:
        """Resend an undelivered command for a limited time, at most once a minute.

        This is safe: a step whose directory exists is not started again.
        """
        now = int(self._clock())
        away_since = previous.away_since or previous.sent
        if now - previous.sent < MAX_UNKNOWN_S or now - away_since > OFFLINE_LIMIT_S:
            raise TransientError(
                "node_unreachable",
                f"{node}: no agent accepted the command ({invocation.details})",
                hint="Check that the machine is up and its agent can reach Systems Manager: systemctl status "
                "amazon-ssm-agent",
            )
        return self._start_or_poll(node, key, command, away_since=away_since)

    def _start_or_poll(
        self,
        node: str,
        key: str,
        command: Command,
        *,
        wait: bool = False,
        progress: Running = _NO_PROGRESS,
        away_since: int = 0,
        failures: int = 0,
    ) -> Running:
        """Send a command that starts or finds the step.

        With `wait`, the command lasts as long as the step. `progress` is the latest known progress.
        """
        if command.secrets:
            handle = self._send(node, key, key_script(key, steps=self._steps), "key", POLL_TIMEOUT_S)
        else:
            script = start_script(key, command, steps=self._steps, wait=wait)
            handle = self._send(node, key, script, "step", command.timeout_s if wait else POLL_TIMEOUT_S)
        handle = handle.model_copy(update={"away_since": away_since, "failures": failures})
        return replace(progress, handle=handle.text(), is_sent=handle.phase == "step")

    def _send(self, node: str, key: str, script: str, phase: Phase, timeout_s: int) -> Handle:
        now = int(self._clock())
        comment = f"holdfast {key}"
        preamble = _CLEAN_UP if key.startswith(CAPTURE_KEY_PREFIX) else ""
        command_id = self._commands.send(
            node, self._instance(node), script, comment=comment, timeout_s=timeout_s, preamble=preamble
        )
        self._last_command_ids[node, key] = command_id
        return Handle(phase=phase, command=command_id, sent=now)

    def cancel(self, node: str, key: str) -> None:
        """Send a cancellation without waiting. An offline node gets it if it reconnects within two minutes."""
        instance = self._instance(node)
        if command_id := self._last_command_ids.pop((node, key), ""):
            with _best_effort():
                self._commands.cancel(node, instance, command_id)
        script = cancel_script(key, steps=self._steps)
        with _best_effort():
            self._commands.send(node, instance, script, comment=f"holdfast cancel {key}", timeout_s=POLL_TIMEOUT_S)

    def upload_file(self, node: str, path: str, data: bytes, *, mode: int = 0o600) -> None:
        del node, path, data, mode
        raise unsupported_operation("ssm", "write files")

    def fetch_file(self, node: str, path: str, *, limit: int = 1 << 20) -> bytes:
        del node, path, limit
        raise unsupported_operation("ssm", "fetch files")

    def stream(self, node: str, argv: tuple[str, ...]) -> AbstractContextManager[Iterator[bytes]]:
        del node, argv
        raise unsupported_operation("ssm", "stream a program's output")

    def port_forward(self, node: str, port: int, *, host: str = "127.0.0.1") -> AbstractContextManager[tuple[str, int]]:
        del node, port, host
        raise unsupported_operation("ssm", "forward ports")

    def exec(self, node: str, argv: tuple[str, ...], *, timeout_s: float = 30.0) -> CommandResult:
        del node, argv, timeout_s
        raise unsupported_operation("ssm", "run programs in a container")

    def close(self) -> None:
        """Do nothing: no connection stays open between calls."""

    def _instance(self, node: str) -> str:
        if node not in self._instances:
            raise unknown_node(node, self.nodes)
        return self._instances[node]


def _has_news(running: Running, previous: str) -> bool:
    """Return whether a blocking poll should end: the node is silent, or the same command had to be sent again."""
    is_new_command = previous not in ("", running.handle)
    is_repeated = is_new_command and read_handle(previous).phase == read_handle(running.handle).phase
    return is_repeated or running.silent_since is not None


@contextmanager
def _best_effort() -> Iterator[None]:
    """Ignore errors from a missing or offline node, but report missing permissions."""
    try:
        yield
    except HoldfastError as error:
        if error.code == "node_access_denied":
            raise


class Handle(StoredModel):
    """The last command sent for a step.

    `command` is its id, and `sent` is when it was sent. `away_since` is when delivery started failing, or 0. Both times
    are Unix timestamps. `failures` counts consecutive commands that the agent could not run.
    """

    phase: Phase
    command: str
    sent: int
    away_since: int = 0
    failures: int = 0

    def text(self) -> str:
        return self.model_dump_json(exclude_defaults=True)


def read_handle(text: str) -> Handle:
    try:
        return Handle.model_validate_json(text)
    except ValidationError as error:
        raise PermanentError("ssm_handle_unreadable", "the step's handle is not a valid SSM handle") from error
