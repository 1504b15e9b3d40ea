"""Shell commands that read and atomically write small files, and the meaning of their exit codes."""

from holdfast.errors import InvalidInputError, PermanentError
from holdfast.models.command import STDERR_LIMIT

MAX_UPLOAD_BYTES = 1 << 20
# The script takes the byte count for two reasons: not every transport can close stdin, and an interrupted transfer must
# not leave a partial file.
_WRITE = """set -u; umask 077; new=$1.holdfast-new.$$
trap 'rm -f -- "$new"' EXIT
[ ! -d "$1" ] && head -c "$2" >"$new" && [ "$(wc -c <"$new")" -eq "$2" ] && chmod "$3" "$new" && mv -- "$new" "$1" """
_READ = '[ -f "$1" ] || exit 44; size=$(wc -c <"$1") || exit 1; [ "$size" -le "$2" ] || exit 45; head -c "$2" -- "$1"'
_MISSING, _TOO_LARGE = 44, 45


def write_argv(where: str, path: str, data: bytes, mode: int) -> tuple[str, ...]:
    """Return the command that writes `data` from stdin. Raises InvalidInputError `node_file_too_large`."""
    if len(data) > MAX_UPLOAD_BYTES:
        raise InvalidInputError(
            "node_file_too_large", f"{where}: {path} has {len(data)} bytes; the upload limit is {MAX_UPLOAD_BYTES}"
        )
    return ("/bin/sh", "-c", _WRITE, "sh", path, str(len(data)), f"{mode:o}")


def check_written(where: str, path: str, exit_code: int, stderr: bytes) -> None:
    if exit_code != 0:
        raise command_failed(where, f"writing {path}", exit_code, stderr)


def read_argv(path: str, limit: int) -> tuple[str, ...]:
    return ("/bin/sh", "-c", _READ, "sh", path, str(limit))


def check_read(where: str, path: str, limit: int, exit_code: int, stderr: bytes) -> None:
    """Raise PermanentError `node_file_missing`, `node_file_too_large` or `node_command_failed` if the read failed."""
    if exit_code == _MISSING:
        raise PermanentError("node_file_missing", f"{where}: no such file: {path}", hint="Check the path.")
    if exit_code == _TOO_LARGE:
        raise PermanentError("node_file_too_large", f"{where}: {path} has more than {limit} bytes")
    if exit_code != 0:
        raise command_failed(where, f"reading {path}", exit_code, stderr)


def command_failed(where: str, what: str, exit_code: int, stderr: bytes) -> PermanentError:
    return PermanentError(
        "node_command_failed",
        f"{where}: {what} failed with exit code {exit_code}: {stderr_tail(stderr)}",
        hint="Fix the problem that the program reports, then try again.",
    )


def stderr_tail(stderr: bytes) -> str:
    """Return the end of stderr as a single line."""
    return " ".join(stderr[-STDERR_LIMIT:].decode("utf-8", "replace").split())[-500:]
