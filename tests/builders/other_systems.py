"""Make Python processes behave as on macOS or Windows, as far as Linux can imitate that.

A process imitates a system if the folder that `imitation` returns is in its PYTHONPATH.
"""

import errno
import os
import select
import socket
import subprocess
import sys
from pathlib import Path
from typing import Any

_ONLY_ON_LINUX = {
    "os": "O_TMPFILE fdatasync getxattr memfd_create pidfd_open pipe2 posix_fadvise posix_fallocate setxattr unshare",
    "socket": "SO_PEERCRED TCP_KEEPIDLE TCP_USER_TIMEOUT",
}
_NOT_ON_WINDOWS = {
    "os": "O_DIRECTORY O_NOFOLLOW fork geteuid getuid killpg pread statvfs",
    "signal": "SIGHUP SIGKILL SIGQUIT",
    "select": "poll",
}
# These reject the options and arguments of GNU that the programs of macOS lack.
_BSD_PROGRAMS = {
    "head": '*" -"[cn]" -"* | *" -"[cn]-* | *" --"[a-z]*',
    "install": '*" /dev/stdin "* | *" -D "*',
    "sed": '*" -i "* | *" --"[a-z]*',
    "stat": '*" -c "*',
}


def imitation(folder: Path, system: str) -> Path:
    """`system` is "macos" or "windows"."""
    folder.mkdir()
    (folder / "sitecustomize.py").write_text(f"import runpy\nrunpy.run_path({__file__!r})['_imitate_{system}']()\n")
    return folder


def bsd_path(folder: Path) -> str:
    """Return a PATH with this machine's programs, of which some take only BSD's options. It has no `sha256sum`."""
    folder.mkdir()
    for program in Path("/usr/bin").iterdir():
        if program.name in _BSD_PROGRAMS:
            refusal = f'case " $* " in {_BSD_PROGRAMS[program.name]}) echo "$0: illegal option" >&2; exit 1 ;; esac'
            (folder / program.name).write_text(f'#!/bin/sh\n{refusal}\nexec {program} "$@"\n')
            (folder / program.name).chmod(0o755)
        elif program.name not in ("sha256sum", "timeout", "setsid"):
            (folder / program.name).symlink_to(program)
    return str(folder)


def _hide(names_by_module: dict[str, str]) -> None:
    """The standard library keeps the real system: it decides on the platform when it is imported."""
    for name in ("asyncio", "ctypes", "getpass", "multiprocessing", "shutil", "urllib.request", "uuid", "zoneinfo"):
        __import__(name)
    __import__("sysconfig").get_config_vars()
    vars(__import__("tempfile"))["_O_TMPFILE_WORKS"] = False
    for module, names in names_by_module.items():
        for name in names.split():
            vars(__import__(module)).pop(name, None)


def _imitate_windows() -> None:
    _hide(_NOT_ON_WINDOWS)
    vars(__import__("platform"))["system"] = lambda: "Windows"
    sys.modules.update(dict.fromkeys(("fcntl", "grp", "pty", "pwd", "resource", "termios", "tty")))  # type: ignore[arg-type]


def _imitate_macos() -> None:
    vars(socket)["TCP_KEEPALIVE"] = socket.TCP_KEEPIDLE
    _hide(_ONLY_ON_LINUX)
    vars(__import__("platform"))["system"] = lambda: "Darwin"
    vars(sys)["platform"] = "darwin"
    for name, method in (("shutdown", _shutdown), ("setsockopt", _setsockopt)):
        setattr(socket.socket, name, method)
    start = subprocess.Popen.__init__

    def start_on_macos(self: Any, args: Any, *rest: Any, **options: Any) -> None:
        """An isolated Python ignores PYTHONPATH."""
        if isinstance(args, list) and args[:4] == [sys.executable, "-I", "-S", "-c"]:
            args = [*args[:4], f"import sys; sys.platform = 'darwin'\n{args[4]}", *args[5:]]
        start(self, args, *rest, **options)

    setattr(subprocess.Popen, "__init__", start_on_macos)  # noqa: B010 - mypy forbids the assignment


def _closed_directions(connection: socket.socket) -> int:
    poller = select.poll()
    poller.register(connection, select.POLLRDHUP)
    return sum(events for _, events in poller.poll(0))


def _shutdown(self: socket.socket, how: int) -> None:
    """`soshutdown` refuses a listener, and a direction that is closed already. It does nothing else then."""
    if self.fileno() >= 0:
        closed = _closed_directions(self)
        is_listening = self.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN)
        if is_listening or closed & select.POLLHUP or (closed & select.POLLRDHUP and how != socket.SHUT_WR):
            raise OSError(errno.ENOTCONN, os.strerror(errno.ENOTCONN))
    super(socket.socket, self).shutdown(how)


def _setsockopt(self: socket.socket, *arguments: Any) -> None:
    """`sosetoptlock` refuses a socket on which both directions are closed."""
    if _closed_directions(self) & select.POLLRDHUP and _closed_directions(self) & select.POLLHUP:
        raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))
    super(socket.socket, self).setsockopt(*arguments)
