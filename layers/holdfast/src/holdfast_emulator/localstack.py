"""Start LocalStack with our plugin and wait until it is ready."""

import http.client
import os
import shutil
import socket
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from holdfast.errors import PermanentError, RefusedError
from holdfast.runtime.workstation.home import Home
from holdfast_emulator import processes
from holdfast_emulator.deploy import REGION
from holdfast_emulator.environments import CATALOG, Environments

DEFAULT_PORT = 4566  # LocalStack's default, so that a saved AWS_ENDPOINT_URL keeps working
READY_DEADLINE_S = 90.0
POLL_S = 0.1
LOG_LINES_SHOWN = 15
PORT_TAKEN = "CannotListenError"


@dataclass(frozen=True)
class Launch:
    stack_id: str
    port: int
    iam: str
    data: Path | None = None


def check_port(port: int | None) -> None:
    """Raise `port_in_use` if an explicitly requested port is taken."""
    if port is not None and not _is_free(port):
        raise _port_in_use(port)


def start(
    home: Home,
    environments: Environments,
    stack_id: str,
    port: int | None,
    iam: str,
    progress: Callable[[str], None],
    *,
    data: Path | None = None,
) -> tuple[int, int]:
    """Start LocalStack and return (PID, port) once it is ready.

    Without `port`, it tries the default port, then a free one. Raises `port_in_use` or `stack_start_failed`. The caller
    must stop the processes, even after an error.
    """
    for candidate in [port] if port else [DEFAULT_PORT, _any_free_port(), _any_free_port()]:
        if not _is_free(candidate):
            continue
        progress(f"starting LocalStack on port {candidate}")
        launch = Launch(stack_id, candidate, iam, data)
        process = _spawn(home, environments, launch)
        if _wait_ready(process, home, launch):
            return process.pid, candidate
        processes.kill(stack_id)  # another process took the port
        process.wait()
    raise _port_in_use(port or DEFAULT_PORT)


def _port_in_use(port: int) -> RefusedError:
    return RefusedError("port_in_use", f"port {port} on 127.0.0.1 is taken", hint="omit the port to use a free one")


def _any_free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


def _spawn(home: Home, environments: Environments, launch: Launch) -> "subprocess.Popen[bytes]":
    shutil.rmtree(home.run, ignore_errors=True)
    shutil.rmtree(home.scratch, ignore_errors=True)
    for folder in (home.run / "home", home.run / "tmp", home.scratch):
        folder.mkdir(parents=True)
    catalog = home.run / CATALOG
    catalog.parent.mkdir(parents=True)
    catalog.symlink_to(environments.catalog)
    home.iam_log.write_text("")
    with home.log.open("wb") as log:
        return subprocess.Popen(  # noqa: S603 - the interpreter from `environments`
            [str(environments.localstack_python), "-m", "localstack.runtime.main"],
            env=_environment(home, environments, launch),
            cwd=home.run,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )


def _environment(home: Home, environments: Environments, launch: Launch) -> dict[str, str]:
    """Build LocalStack's environment. It inherits only PATH, not the user's AWS credentials or HOME."""
    address = f"127.0.0.1:{launch.port}"
    return {
        "PATH": os.environ.get("PATH", os.defpath),
        "LANG": "C.UTF-8",
        "HOME": str(home.run / "home"),
        "TMPDIR": str(home.run / "tmp"),
        "FILESYSTEM_ROOT": str(home.run),
        "GATEWAY_LISTEN": address,
        "LOCALSTACK_HOST": address,
        "AWS_DEFAULT_REGION": REGION,
        # Having no credentials, its own AWS clients would otherwise ask the metadata service for the machine's.
        "AWS_EC2_METADATA_DISABLED": "true",
        "OVERRIDE_IN_DOCKER": "0",
        "LS_LOG": "info",
        # No downloads, no name server, no telemetry.
        "SKIP_SSL_CERT_DOWNLOAD": "1",
        "DNS_ADDRESS": "0",
        "DISABLE_EVENTS": "1",
        # Make LocalStack as strict as AWS where possible.
        "S3_SKIP_SIGNATURE_VALIDATION": "0",
        "LAMBDA_RUNTIME_EXECUTOR": "holdfast",
        # Longer than INIT_TIMEOUT_S in plugin/sandbox.py, so that the plugin's clearer error comes first.
        "LAMBDA_RUNTIME_ENVIRONMENT_TIMEOUT": "70",
        "PROVIDER_OVERRIDE_APIGATEWAY": "iam",
        "PROVIDER_OVERRIDE_DYNAMODB": "moto",
        "PROVIDER_OVERRIDE_SSM": "nodes",
        "HOLDFAST_LOCAL_LAMBDA_PYTHON": str(environments.lambda_python),
        "HOLDFAST_LOCAL_ETCD": str(environments.etcd or ""),  # on the PATH of functions, for drills
        "HOLDFAST_LOCAL_CODE_CACHE": str(home.code_cache),
        "HOLDFAST_LOCAL_SCRATCH": str(home.scratch),
        "HOLDFAST_LOCAL_NODES": str(home.nodes),
        "HOLDFAST_LOCAL_DATA": str(launch.data or ""),
        "HOLDFAST_LOCAL_IAM": launch.iam,
        "HOLDFAST_LOCAL_IAM_LOG": str(home.iam_log),
        processes.MARKER_VARIABLE: launch.stack_id,
    }


def _wait_ready(process: "subprocess.Popen[bytes]", home: Home, launch: Launch) -> bool:
    """Wait for LocalStack. Returns False if the port is taken, which LocalStack reports only in its log.

    Raises `stack_start_failed` with the end of the log if it exits or times out.
    """
    deadline = time.monotonic() + READY_DEADLINE_S
    while time.monotonic() < deadline:
        if is_responding(launch.port, launch.stack_id):
            return True
        log = home.log.read_text(errors="replace")
        if PORT_TAKEN in log:
            return False
        if process.poll() is not None:
            reason = f"LocalStack exited with code {process.returncode}"
            break
        time.sleep(POLL_S)
    else:
        reason = f"LocalStack was not ready within {READY_DEADLINE_S:.0f} s"
    lines = home.log.read_text(errors="replace").splitlines()[-LOG_LINES_SHOWN:]
    raise PermanentError("stack_start_failed", "\n".join([reason, *lines]), hint=f"see the full log: {home.log}")


def is_responding(port: int, stack_id: str) -> bool:
    """Return whether this stack responds on the port. A response also proves that the plugin is loaded."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
    try:
        connection.request("GET", "/_holdfast/stack")
        return connection.getresponse().read() == stack_id.encode()
    except OSError, http.client.HTTPException:
        return False
    finally:
        connection.close()
