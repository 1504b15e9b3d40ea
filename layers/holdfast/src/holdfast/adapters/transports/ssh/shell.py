"""A root shell over SSH. Scripts and data go through stdin, never through process arguments."""

import shlex
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import paramiko

from holdfast.adapters.transports.base import Duplex
from holdfast.adapters.transports.remote_files import command_failed, stderr_tail
from holdfast.adapters.transports.ssh.connection import SshDeadlines
from holdfast.adapters.transports.ssh.failures import sudo_refused, unreachable
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.command import STDERR_LIMIT

_CHUNK = 256 * 1024
# Our commands print this line first, so that we can skip whatever a login script printed before it.
_MARKER = b"holdfast-begin\n"
_WITH_MARKER = 'echo holdfast-begin; exec "$@"'
_MAX_LOGIN_OUTPUT_BYTES = 16 * 1024
# More than step.sh ever prints.
_MAX_RESPONSE_BYTES = 64 * 1024
_RESPONSE_START = '{"holdfast":"step"'
# stdin stays open while we read the output, and closing it kills the program. A broken pipe would not be enough,
# because a program that prints nothing never notices one.
_STREAM = """exec 3<&0 </dev/null
echo holdfast-begin
"$@" 3<&- & program=$!
{ cat <&3; kill "$program"; } >/dev/null 2>&1 & watch=$!
exec 3<&-
wait "$program"; code=$?
kill "$watch"
exit "$code" """


class Shell:
    """Runs commands on one connection.

    Methods raise TransientError `node_unreachable`, or PermanentError `node_sudo_refused` or `node_output_unreadable`.
    """

    def __init__(
        self,
        where: str,
        transport: paramiko.Transport,
        user: str,
        deadlines: SshDeadlines,
        another: Callable[[], paramiko.Transport] | None = None,
    ) -> None:
        """`another` opens a second connection, if this one has as many sessions as sshd's MaxSessions allows."""
        self._where, self._transport, self._user, self._deadlines = where, transport, user, deadlines
        self._another = another

    def run_step_script(self, text: str) -> str:
        """Run a step script and return its response, skipping any login script output."""
        exit_code, stdout, stderr = self.communicate("/bin/sh -s", text.encode(), limit=_MAX_RESPONSE_BYTES)
        output = stdout.decode("ascii", "replace")
        begin = output.find(_RESPONSE_START)
        if begin >= 0:
            return output[begin:]
        raise self.sudo_error(stderr) or self._no_response(exit_code, stderr)

    def output(self, argv: tuple[str, ...], data: bytes = b"", *, limit: int) -> tuple[int, bytes, bytes]:
        """Run a program as root and return (exit code, stdout, stderr), skipping any login script output."""
        command = shlex.join(["/bin/sh", "-c", _WITH_MARKER, "sh", *argv])
        exit_code, stdout, stderr = self.communicate(command, data, limit=limit + _MAX_LOGIN_OUTPUT_BYTES)
        _, marker, printed = stdout.partition(_MARKER)
        if not marker:
            raise self.sudo_error(stderr) or self._no_response(exit_code, stderr)
        return exit_code, printed[:limit], stderr

    def communicate(self, command: str, data: bytes, *, limit: int) -> tuple[int, bytes, bytes]:
        """Run a command as root and return (exit code, up to `limit` bytes of stdout, the end of stderr)."""
        with self._channel(command) as channel:
            channel.settimeout(self._deadlines.exchange_s)
            try:
                _send(channel, data)
                stdout, stderr = _drain(channel, limit, self._deadlines.exchange_s)
                return _exit_code(channel), stdout, stderr
            except (paramiko.SSHException, EOFError, OSError) as error:
                raise self._broken(error) from error

    @contextmanager
    def stream(self, argv: tuple[str, ...]) -> Iterator[Iterator[bytes]]:
        """Stream a program's output. `argv` is visible in the process list, so it must contain no secret."""
        with self._channel(shlex.join(["/bin/sh", "-c", _STREAM, "sh", *argv])) as channel:
            channel.settimeout(self._deadlines.exchange_s)
            yield self._chunks(channel, argv[0])

    @contextmanager
    def duplex(self, argv: tuple[str, ...], timeout_s: float) -> Iterator[Duplex]:
        """Start a program, and exchange bytes with it. Its output begins with whatever a login script printed."""
        with self._channel(shlex.join(argv)) as channel:
            channel.settimeout(timeout_s)

            def guarded[**P, R](call: Callable[P, R], *args: P.args, **kwargs: P.kwargs) -> R:
                try:
                    return call(*args, **kwargs)
                except (paramiko.SSHException, EOFError, OSError) as error:
                    raise self._broken(error) from error

            yield Duplex(lambda data: guarded(_send_in_packets, channel, data), lambda: guarded(channel.recv, _CHUNK))

    def _chunks(self, channel: paramiko.Channel, name: str) -> Iterator[bytes]:
        try:
            started, login_output = False, b""
            while data := channel.recv(_CHUNK):
                if not started:
                    login_output += data
                    _, marker, data = login_output.partition(_MARKER)
                    started = bool(marker)
                    if not started and len(login_output) > _MAX_LOGIN_OUTPUT_BYTES:
                        break
                if started and data:
                    yield data
            stderr = b"".join(iter(lambda: channel.recv_stderr(_CHUNK), b""))
            exit_code = _exit_code(channel)
        except (paramiko.SSHException, EOFError, OSError) as error:
            raise self._broken(error) from error
        if not started:
            raise self.sudo_error(stderr) or self._no_response(exit_code, stderr)
        if exit_code != 0:
            raise command_failed(self._where, name, exit_code, stderr)

    @contextmanager
    def _channel(self, command: str) -> Iterator[paramiko.Channel]:
        """Start `command`. It always begins with /bin/sh, so sudoers needs to allow only that program."""
        full = command if self._user == "root" else f"sudo -n {command}"
        try:
            channel = self._open_session()
            channel.exec_command(full)
        except (paramiko.SSHException, EOFError, OSError) as error:
            raise self._broken(error) from error
        try:
            yield channel
        finally:
            with suppress(EOFError, OSError, paramiko.SSHException):
                channel.close()

    def _open_session(self) -> paramiko.Channel:
        try:
            return self._transport.open_session(timeout=self._deadlines.connect_s)
        except paramiko.ChannelException:
            if self._another is None:
                raise
        self._transport = self._another()
        return self._transport.open_session(timeout=self._deadlines.connect_s)

    def _no_response(self, exit_code: int, stderr: bytes) -> HoldfastError:
        return PermanentError(
            "node_output_unreadable",
            f"{self._where}: the shell exited with code {exit_code} without the expected output",
            hint=f"See the shell's error output: {stderr_tail(stderr)}"
            if stderr.strip()
            else "Check that the user's login shell is a POSIX shell.",
        )

    def _broken(self, error: Exception) -> HoldfastError:
        """Build the error for a broken connection. paramiko records the cause on the transport, not the channel."""
        cause = self._transport.get_exception()
        return unreachable(self._where, cause if cause is not None and str(cause) else error)

    def sudo_error(self, stderr: bytes) -> HoldfastError | None:
        """Return the error for a sudo failure, or None if stderr shows none."""
        return (
            None if self._user == "root" else sudo_refused(self._where, self._user, stderr.decode("utf-8", "replace"))
        )


def _exit_code(channel: paramiko.Channel) -> int:
    """Return the exit code. Our shells always report one, so -1 (paramiko's "no status") means a lost connection."""
    exit_code = channel.recv_exit_status()
    if exit_code < 0:
        raise EOFError("the connection was interrupted")
    return exit_code


def _has_ended(channel: paramiko.Channel) -> bool:
    """Return whether the command finished. A broken channel has an exit status too, but no EOF."""
    return channel.exit_status_ready() and bool(channel.eof_received)


def _send(channel: paramiko.Channel, data: bytes) -> None:
    """Write the command's stdin. It may exit without reading, as nologin does; then its output says why."""
    try:
        channel.sendall(data)
        channel.shutdown_write()
    except OSError:
        if not _has_ended(channel):
            raise


def _send_in_packets(channel: paramiko.Channel, data: bytes) -> None:
    """Send large data in slices, because `sendall` copies all the rest after each packet."""
    for start in range(0, len(data), _CHUNK):
        channel.sendall(data[start : start + _CHUNK])


def _drain(channel: paramiko.Channel, limit: int, timeout_s: float) -> tuple[bytes, bytes]:
    """Read stdout and stderr alternately until EOF, so that a full window on one cannot block the other."""
    stdout, stderr = bytearray(), bytearray()
    deadline = time.monotonic() + timeout_s

    def read_if_ready(ready: Callable[[], bool], receive: Callable[[int], bytes], into: bytearray) -> bool:
        if not ready():
            return False
        into += receive(_CHUNK)
        return True

    while True:
        ended = _has_ended(channel)
        received = read_if_ready(channel.recv_ready, channel.recv, stdout)
        received |= read_if_ready(channel.recv_stderr_ready, channel.recv_stderr, stderr)
        del stdout[limit:], stderr[:-STDERR_LIMIT]
        if ended and not received:
            return bytes(stdout), bytes(stderr)
        if not received:
            if channel.closed and not _has_ended(channel):
                raise EOFError("the connection was interrupted")
            if time.monotonic() > deadline:
                raise TimeoutError(f"timed out after {timeout_s:g} s")
            channel.status_event.wait(0.02)
