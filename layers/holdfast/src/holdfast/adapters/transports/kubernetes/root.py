"""Run scripts, programs and file operations as root on a node, through the privileged pod.

The exec protocol cannot signal the end of stdin (exec.py), so each command is passed the number of bytes to read.
"""

from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.adapters.transports.kubernetes.exec import Container, execute
from holdfast.adapters.transports.kubernetes.failures import stream_broken
from holdfast.adapters.transports.remote_files import check_read, check_written, read_argv, write_argv
from holdfast.models.command import STDERR_LIMIT, STDOUT_LIMIT

_PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# Shells and container runtimes report death by signal N as 128 + N.
_SIGNALLED = 128
# Read the whole script before running it, so that its commands cannot consume the rest of it from stdin. The script may
# contain secrets, so it is never passed as an argument.
_EVAL = f'export {_PATH}; text=$(head -c "$1") && eval "$text" </dev/null'


def chrooted(argv: tuple[str, ...]) -> tuple[str, ...]:
    """Wrap `argv` to run in the host's root file system."""
    return ("chroot", "/host", *argv)


def script_argv(script: str, *arguments: str) -> tuple[str, ...]:
    """Return the command that runs a script on the host. Both are visible in the process list."""
    return chrooted(("/bin/sh", "-c", f"export {_PATH}\n{script}", "sh", *arguments))


def run_step_script(api: KubernetesApi, pod: Container, text: str, timeout_s: float) -> str:
    """Run a step script (adapters/transports/steps.py) and return its output.

    Raises TransientError `kubernetes_stream_broken` if the script is killed, for example because its pod is deleted.
    Otherwise the exit code is ignored.
    """
    data = text.encode()
    argv = chrooted(("/bin/sh", "-c", _EVAL, "sh", str(len(data))))
    limit = STDOUT_LIMIT + STDERR_LIMIT + 4096
    output = execute(api, pod, argv, stdin=data, limit=limit, timeout_s=timeout_s)
    if output.exit_code > _SIGNALLED:
        raise stream_broken(str(pod), f"the program was killed by signal {output.exit_code - _SIGNALLED}")
    return output.stdout.decode("ascii", "replace")


def write_file(api: KubernetesApi, pod: Container, where: str, path: str, data: bytes, mode: int) -> None:
    argv = chrooted(write_argv(where, path, data, mode))
    output = execute(api, pod, argv, stdin=data, timeout_s=60)
    check_written(where, path, output.exit_code, output.stderr)


def read_file(api: KubernetesApi, pod: Container, where: str, path: str, limit: int) -> bytes:
    output = execute(api, pod, chrooted(read_argv(path, limit)), limit=limit, timeout_s=60)
    check_read(where, path, limit, output.exit_code, output.stderr)
    return output.stdout
