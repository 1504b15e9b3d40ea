"""Build the scripts that start, find or cancel a step on a node, and parse their responses.

node_scripts/step.sh defines the protocol. All values are quoted here and nowhere else.
"""

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Literal

from pydantic import Field, ValidationError

from holdfast.adapters.transports.base import Running
from holdfast.common import node_scripts as node
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.base import JSON_NAMES, StoredModel, json_name
from holdfast.models.command import STDERR_LIMIT, STDOUT_LIMIT, Command, CommandResult
from holdfast.models.text import SafeText, sanitize

STEPS_DIR = "/var/lib/holdfast/steps"
# Queries run here if that directory has no room. /run is in memory.
_SPARE_STEPS_DIR = "/run/holdfast/steps"
# Longer than any step can run. Each step enforces its own timeout.
_FOREVER_S = 10**6
_NAME = re.compile(r"[a-z_][a-z0-9_]*")
# Hints for the error codes of node_scripts/step.sh.
_HINTS = {
    "node_tool_missing": "Install openssl 1.1.1 or newer on the node, or use transport ssh, which does not need it.",
    "node_unseal_failed": "Check that `openssl version` on the node reports 1.1.1 or newer. Nothing was started.",
    "node_work_dir": f"Check the disk and mount options of {STEPS_DIR.rpartition('/')[0]} on the node.",
}


@dataclass(frozen=True)
class SealedSecrets:
    """Encrypted secrets in base64: `password` is encrypted with the node's key, and `data` with the password."""

    password: str
    data: str


class _Response(StoredModel):
    model_config = JSON_NAMES

    holdfast: Literal["step"]
    state: Literal["running", "finished", "lost", "none", "key", "failed"]
    exit_code: int = 0
    done: Annotated[int, Field(ge=0)] = 0
    total: Annotated[int, Field(ge=0)] = 0
    progress_line: Annotated[SafeText, json_name("said")] = ""  # the step's latest progress message
    stdout_bytes: Annotated[int, Field(ge=0)] = 0
    stderr_bytes: Annotated[int, Field(ge=0)] = 0
    public_key: str = ""
    code: str = ""
    message: str = ""


def start_script(
    key: str, command: Command, *, steps: str = STEPS_DIR, wait: bool = False, sealed: SealedSecrets | None = None
) -> str:
    """Build the script that starts or finds a step.

    With `wait`, the script blocks until the step ends. `sealed` holds encrypted secrets to send instead of plaintext.
    """
    body = assignments(command.values) + command.script
    secrets = "" if sealed else assignments({name: each.get_secret_value() for name, each in command.secrets.items()})
    values = {"body": body, "secrets": secrets, "timeout_s": str(command.timeout_s)}
    values["stay_s"] = str(_FOREVER_S if wait else command.poll_wait_s)
    if command.is_urgent:
        values["niceness"] = "0"
    if command.is_query and steps == STEPS_DIR:
        values["spare"] = _SPARE_STEPS_DIR
    if sealed:
        values |= {"sealed": sealed.data, "sealed_pass": sealed.password}
    return _script("start", key, steps, values)


def cancel_script(key: str, *, steps: str = STEPS_DIR) -> str:
    return _script("cancel", key, steps, {})


def key_script(key: str, *, steps: str = STEPS_DIR) -> str:
    """Build the script that generates a key pair for encrypting the step's secrets.

    If the step has already started, the script reports its state instead.
    """
    return _script("key", key, steps, {})


def _script(action: str, key: str, steps: str, values: Mapping[str, str]) -> str:
    fixed = {
        "action": action,
        "steps": steps,
        "key": key,
        "limit": str(STDOUT_LIMIT),
        "err_limit": str(STDERR_LIMIT),
    }
    return assignments({**fixed, **values}) + node.step_runner()


def assignments(values: Mapping[str, str]) -> str:
    """Return one quoted shell assignment per line."""
    for name, value in values.items():
        if not _NAME.fullmatch(name) or "\0" in value:
            raise ValueError(f"{name!r} is not a valid shell variable")
    return "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items())


def read_step(where: str, output: str) -> Running | CommandResult:
    """Parse the response to `start_script`.

    Raises TransientError `node_step_lost`, the errors that step.sh reports, or PermanentError `node_output_unreadable`.
    """
    response, rest = _parse_response(where, output)
    if response.state == "running":
        return Running(done=response.done, total=response.total, last_line=response.progress_line)
    if response.state == "finished":
        return _result(response, rest)
    if response.state == "lost":
        raise TransientError(
            "node_step_lost",
            f"{where}: the step's process disappeared; the node was rebooted or the process was killed",
            hint="If this persists, check the node's uptime and its log for out-of-memory kills.",
        )
    raise _unreadable(where, output)


def read_key(where: str, output: str) -> str | Running | CommandResult:
    """Parse the response to `key_script`: a public key (base64 DER), or the state of a started step."""
    response, _ = _parse_response(where, output)
    return response.public_key if response.state == "key" else read_step(where, output)


def _parse_response(where: str, output: str) -> tuple[_Response, str]:
    line, _, rest = output.partition("\n")
    try:
        response = _Response.model_validate_json(line)
    except ValueError, ValidationError:
        raise _unreadable(where, output) from None
    if response.state == "failed":
        raise PermanentError(
            response.code, f"{where}: {sanitize(response.message)}", hint=_HINTS.get(response.code, "")
        )
    return response, rest


def _result(response: _Response, rest: str) -> CommandResult:
    sent = min(response.stdout_bytes, STDOUT_LIMIT)
    return CommandResult(
        exit_code=response.exit_code,
        stdout=rest[:sent],
        stderr=rest[sent + 1 :].rstrip("\n"),
        truncated=len(rest) < sent or response.stdout_bytes > sent,
    )


def _unreadable(where: str, output: str) -> HoldfastError:
    """Build the error without quoting the output, which could contain anything."""
    return PermanentError(
        "node_output_unreadable",
        f"{where}: unexpected output from the node ({len(output)} characters)",
        hint="Check for a login script that prints output, or a non-POSIX login shell.",
    )
