"""`up`, `down` and `status` of the embedded stack.

Each home (home.py) has one stack. It is redeployed at every start, and only a data folder outlasts it.
"""

import json
import os
import re
import uuid
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Literal

from pydantic import BaseModel, ConfigDict

from holdfast.errors import InvalidInputError, RefusedError
from holdfast.runtime.workstation import locks, project, stack_build
from holdfast.runtime.workstation.home import Home
from holdfast_emulator import deploy, environments, localstack, processes

ACCOUNT = "000000000000"
INSTALLATION_VARIABLES = ("HOLDFAST_CONTEXT", "HOLDFAST_DATA", "HOLDFAST_STACK")
IamMode = Literal["record", "enforce"]


class StackInfo(BaseModel):
    """A running stack."""

    model_config = ConfigDict(frozen=True, extra="ignore")

    stack_id: str
    pid: int
    port: int
    started_at: datetime
    iam: IamMode
    region: str = deploy.REGION
    account: str = ACCOUNT
    outputs: dict[str, str]
    data: str | None = None  # the folder that keeps its backups

    @property
    def endpoint(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    @property
    def api(self) -> str:
        """The HTTP API's local URL, or "". The stack's output has an AWS host name, which does not resolve here."""
        match = re.fullmatch(r"https://(\w+)\.execute-api\.[^/]+/(\w+)", self.outputs.get("ApiAddress", ""))
        return f"{self.endpoint}/_aws/execute-api/{match[1]}/{match[2]}" if match else ""

    @property
    def environment(self) -> dict[str, str]:
        """The environment variables that point AWS tools at this stack."""
        return {
            "AWS_ENDPOINT_URL": self.endpoint,
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
            "AWS_DEFAULT_REGION": self.region,
        }

    @property
    def user_environment(self) -> dict[str, str]:
        """`environment`, and an empty value for each variable with which the user has selected another installation."""
        return self.environment | {name: "" for name in INSTALLATION_VARIABLES if os.environ.get(name)}

    @property
    def export_line(self) -> str:
        return "export " + " ".join(f"{name}={value}" for name, value in self.user_environment.items())


def up(
    home: Home,
    progress: Callable[[str], None],
    *,
    port: int | None = None,
    iam: IamMode | None = None,
    parameters: Mapping[str, str] | None = None,
    data: Path | None = None,
) -> StackInfo:
    """Start LocalStack and deploy the template, or return the stack that is already running.

    `iam` selects whether unauthorized calls are denied ("enforce") or only logged ("record"). It defaults to
    HOLDFAST_LOCAL_IAM, or else "record". After any failure, including Ctrl-C, nothing is left running. With `data`,
    the stack keeps its backups in that folder, and starts with what is there.

    Raises `stack_busy`, `port_in_use`, `template_missing`, `python_missing`, `uv_missing`, `environment_failed`,
    `build_failed`, `iam_mode_invalid`, `stack_start_failed` or `deploy_failed`, and the errors of
    `data_folder.prepare`.
    """
    from holdfast_emulator import data_folder

    data = _absolute(data) if data else None
    with locks.acquire_or_raise(home.lock, _busy_error(home)):
        running = status(home)
        if running is not None:
            _refuse_other_data(running, data)
            progress(f"already running since {running.started_at:%H:%M:%S} UTC")
            return running
        _stop(home)  # leftovers of a killed `up`
        mode = iam or _iam_mode(os.environ.get("HOLDFAST_LOCAL_IAM", "record"))
        localstack.check_port(port)
        if data:
            data_folder.prepare(data, home, progress)
        project.ensure_copied(home.root)
        installed = environments.ensure(home, progress)
        content, files = stack_build.build(home.template, home.builds, progress)
        stack_id = uuid.uuid4().hex
        _write(home.state, {"stack_id": stack_id})
        try:
            started_at = datetime.now(UTC)
            pid, bound_port = localstack.start(home, installed, stack_id, port, mode, progress, data=data)
            endpoint = f"http://127.0.0.1:{bound_port}"
            from_folder = data_folder.stack_parameters(data, endpoint) if data else {}
            outputs = deploy.deploy(endpoint, content, files, _parameters(parameters) | from_folder, progress)
            if data:
                data_folder.load(data, endpoint, outputs, progress)
            info = StackInfo(
                stack_id=stack_id,
                pid=pid,
                port=bound_port,
                started_at=started_at,
                iam=mode,
                outputs=outputs,
                data=str(data) if data else None,
            )
            _write(home.state, info.model_dump(mode="json"))
        except BaseException:
            _stop(home)
            raise
        return info


def _absolute(data: Path) -> Path:
    try:
        return data.expanduser().resolve()
    except RuntimeError:
        text = f"cannot find the home directory {data.parts[0]}"
        raise InvalidInputError("input_invalid", text, hint="For a folder in your own, write ~/FOLDER.") from None


def _refuse_other_data(running: StackInfo, data: Path | None) -> None:
    if data is None or running.data == str(data):
        return
    if running.data:
        text, hint = f"with --data {running.data}", "Stop it first: holdfast local down"
    else:
        text, hint = "without --data", "Stop it first, which discards its backups: holdfast local down"
    raise RefusedError("stack_busy", f"the stack is already running {text}", hint=hint)


def _parameters(overrides: Mapping[str, str] | None) -> dict[str, str]:
    """Return the stack's parameters. Scheduled drills are off by default: they would disturb a demo or a test."""
    scheduled = os.environ.get("HOLDFAST_LOCAL_DRILLS", "").strip().lower() in ("yes", "true", "1")
    return {"ScheduledDrills": "yes" if scheduled else "no", **(overrides or {})}


def _iam_mode(text: str) -> IamMode:
    match text:
        case "record" | "enforce":
            return text
        case _:
            raise InvalidInputError(
                "iam_mode_invalid", f"HOLDFAST_LOCAL_IAM is {text!r}", hint="set it to 'record' or 'enforce'"
            )


def down(home: Home) -> bool:
    """Stop the stack and return whether it was running. Raises `stack_busy`."""
    with locks.acquire_or_raise(home.lock, _busy_error(home)):
        return _stop(home) > 0


def _busy_error(home: Home) -> RefusedError:
    return RefusedError(
        "stack_busy", f"another command is starting or stopping the stack in {home.path}", hint="wait for it to finish"
    )


def status(home: Home) -> StackInfo | None:
    """Return the running, deployed stack, or None. A stale state file is ignored."""
    state = _read(home.state)
    if "outputs" not in state:
        return None
    info = StackInfo.model_validate(state)
    return (
        info
        if processes.is_running(info.pid, info.stack_id) and localstack.is_responding(info.port, info.stack_id)
        else None
    )


def _stop(home: Home) -> int:
    stack_id = _read(home.state).get("stack_id")
    if not isinstance(stack_id, str):
        return 0
    stopped = processes.kill(stack_id)
    home.state.unlink()
    return stopped


def _read(path: Path) -> dict[str, object]:
    try:
        content = json.loads(path.read_text())
    except FileNotFoundError, json.JSONDecodeError:
        return {}
    return content if isinstance(content, dict) else {}


def _write(path: Path, content: Mapping[str, object]) -> None:
    """Write atomically, so that a crash leaves either the old or the new state."""
    temporary = path.with_suffix(".new")
    temporary.write_text(json.dumps(content, indent=2) + "\n")
    temporary.replace(path)
