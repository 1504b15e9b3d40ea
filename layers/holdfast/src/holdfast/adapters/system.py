"""What differs between Linux, macOS, Windows and a container.

The facts about macOS are from fsync(2), tcp(4), unix(4) and setrlimit(2), and from `soshutdown` and `sosetoptlock` in
its kernel's bsd/kern/uipc_socket.c. `flock` works the same there, also on directories. Every command imports this
module, so the slower imports are in the functions.
"""

import errno
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

if TYPE_CHECKING:
    import socket

# A socket's path has at most 104 bytes on macOS. The temporary folder, the name and ssh's own suffix need 50 of them.
_MAX_SOCKET_PARENT_BYTES = 50
_OPEN_FILES = 4096
_F_FULLFSYNC = 51  # sys/fcntl.h of macOS
_POSIX_MODULES = frozenset({"fcntl", "grp", "pty", "pwd", "resource", "termios", "tty"})
_CONTAINER_MARKS = ("/.dockerenv", "/run/.containerenv", "/var/run/secrets/kubernetes.io")

# Python source that runs a program which dies with its parent. The arguments are the parent's id and the command line.
# On Linux, the kernel kills it when the parent thread exits (prctl option 1 is PR_SET_PDEATHSIG). Elsewhere, a watcher
# does so when the parent process is gone. A preexec_fn would be unsafe in a process with gRPC threads.
DIE_WITH_PARENT = """
import ctypes, os, sys, time
parent, program = int(sys.argv[1]), os.getpid()
if sys.platform == "linux":
    ctypes.CDLL(None).prctl(1, 9)
elif os.fork() == 0:
    os.closerange(0, 3)
    try:
        while os.getppid() == program:
            os.kill(parent, 0)
            time.sleep(0.2)
    except OSError:
        os.kill(program, 9)
    os._exit(0)
if os.getppid() != parent:
    raise SystemExit("the parent is gone")
os.execv(sys.argv[2], sys.argv[2:])
"""


def sync_file(descriptor: int) -> None:
    """Write a file to its disk. On macOS, `fsync` would leave it in the drive's cache."""
    if sys.platform == "darwin":
        import fcntl

        try:
            fcntl.fcntl(descriptor, _F_FULLFSYNC)
        except OSError as error:
            if error.errno not in (errno.EINVAL, errno.ENOTSUP, errno.ENOTTY):  # as on a network share
                raise
        else:
            return
    os.fsync(descriptor)


def sync_if_supported(descriptor: int) -> None:
    try:
        sync_file(descriptor)
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ENOTSUP, errno.ENOSYS):
            raise


def sync_folder(folder: Path) -> None:
    """Write the names in a directory to its disk. Some network shares cannot, and leave that to their server."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        sync_if_supported(descriptor)
    finally:
        os.close(descriptor)


def set_attribute(descriptor: int, name: str, value: bytes) -> None:
    """Set a file's extended attribute if that is possible. Python supports them only on Linux."""
    if hasattr(os, "setxattr"):
        with suppress(OSError):
            os.setxattr(descriptor, name, value)


def get_attribute(descriptor: int, name: str) -> bytes:
    """Return what `set_attribute` has set, or b""."""
    if hasattr(os, "getxattr"):
        with suppress(OSError):
            return os.getxattr(descriptor, name)
    return b""


def is_inside(path: Path, folder: Path) -> bool:
    """Return whether an absolute path is the folder or lies in it, also if the file system ignores letter case."""
    if path.is_relative_to(folder):
        return True
    return folder.exists() and any(each.exists() and each.samefile(folder) for each in (path, *path.parents))


@contextmanager
def secret_file(text: str) -> Iterator[str]:
    """Yield the path of a file with the text. On Linux, it is only in memory; elsewhere, in a private folder."""
    if hasattr(os, "memfd_create"):
        with os.fdopen(os.memfd_create("secret", os.MFD_CLOEXEC), "w") as memory:
            memory.write(text)
            memory.flush()
            yield f"/proc/self/fd/{memory.fileno()}"
        return
    import tempfile

    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "secret")
        path.touch(mode=0o600)
        path.write_text(text)
        yield str(path)


def end_connection(connection: "socket.socket") -> None:
    """Shut a socket down, which wakes the threads that use it.

    macOS fails if either side has closed a direction already, and then leaves the other direction open.
    """
    import socket

    for direction in (socket.SHUT_RD, socket.SHUT_WR):
        with suppress(OSError):
            connection.shutdown(direction)


def set_socket_option(connection: "socket.socket", level: int, option: int, value: int | bytes) -> None:
    """Set an option, unless the connection has ended. macOS fails then, where Linux leaves that to the next read."""
    try:
        connection.setsockopt(level, option, value)
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ECONNRESET):
            raise


def tcp_option(name: str) -> int | None:
    """Return the number of the TCP option that Linux has under this name, or None if this system lacks it."""
    import socket

    names = (name, "TCP_KEEPALIVE") if name == "TCP_KEEPIDLE" else (name,)
    return next((int(getattr(socket, each)) for each in names if hasattr(socket, each)), None)


def socket_parent() -> str:
    """Return a writable folder whose path is short enough for Unix sockets. macOS's own temporary folder is not."""
    import tempfile

    folders = (tempfile.gettempdir(), "/tmp", "/dev/shm")  # noqa: S108 - callers create a private folder in it
    short = (folder for folder in folders if len(os.fsencode(folder)) < _MAX_SOCKET_PARENT_BYTES)
    # ssh would read a space or a percent sign in an option as syntax.
    plain = (folder for folder in short if not {" ", "%"} & set(folder))
    return next((folder for folder in plain if os.access(folder, os.W_OK)), folders[0])


def release_memory() -> None:
    """Return freed memory to the system. Only glibc keeps what threads have freed."""
    import ctypes

    if trim := getattr(ctypes.CDLL(None), "malloc_trim", None):
        trim(0)


def allow_open_files() -> None:
    """Raise the limit on open files, which is 256 on macOS. A fleet's connections and a copy's uploads need more."""
    if sys.platform == "darwin":
        import resource

        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        if 0 <= soft < _OPEN_FILES:
            with suppress(ValueError, OSError):  # the hard limit is lower
                resource.setrlimit(resource.RLIMIT_NOFILE, (_OPEN_FILES, hard))


def is_windows() -> bool:
    import platform

    return platform.system() == "Windows"


def is_missing_on_windows(error: Exception) -> bool:
    """Return whether an error only shows that Windows lacks a module, a function or a constant of Unix."""
    if not is_windows():
        return False
    if isinstance(error, AttributeError):
        return getattr(error.obj, "__name__", "") in ("os", "select", "signal", "socket")
    return isinstance(error, NotImplementedError) or getattr(error, "name", None) in _POSIX_MODULES


def is_lost_with_container(path: Path, kept: Path) -> bool:
    """Return whether this is a container whose removal would take an absolute path with it, but not `kept`."""
    if not any(map(os.path.exists, _CONTAINER_MARKS)):
        return False
    mounts = {}
    for line in Path("/proc/self/mounts").read_text(errors="surrogateescape").splitlines():
        _, point, kind, *_ = line.split()
        mounts[Path(point.replace("\\040", " "))] = kind

    def is_lost(file: Path) -> bool:
        point = next(each for each in (file, *file.parents) if each in mounts or each == each.parent)
        return str(point) in ("/", "/tmp") or mounts[point] in ("tmpfs", "ramfs")  # noqa: S108 - only compared

    return is_lost(path) and not is_lost(kept)


def leave_pid_1() -> None:
    """As a container's first process, return in a child, and stay behind to do what an init process does.

    The kernel drops the signals for which PID 1 has no handler, and makes it the parent of every orphan.
    """
    if os.getpid() != 1:
        return
    import signal

    signals = {signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM}
    signal.pthread_sigmask(signal.SIG_BLOCK, signals)
    if child := os.fork():
        for number in signals:
            signal.signal(number, lambda received, _frame: os.kill(child, received))
        if os.isatty(0):  # the terminal sends Ctrl-C to both
            signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, signals)
    if child:
        _reap_until_exit(child)


def _reap_until_exit(child: int) -> NoReturn:
    while True:
        ended, status = os.wait()
        if ended == child:
            code = os.waitstatus_to_exitcode(status)
            os._exit(code if code >= 0 else 128 - code)
