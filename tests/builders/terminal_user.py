"""Someone at a terminal of 80 columns, who pastes the commands that Holdfast prints."""

import fcntl
import os
import pty
import re
import shutil
import struct
import subprocess
import termios
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from builders.stranger import Stranger
from lab.node import KubernetesNode

_PROMPT = re.compile(rb"Type (the cluster id to approve|yes)")
_ESCAPE = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]")
_COMMAND = re.compile(r"^ +((?:holdfast|kubectl|export|crictl|systemctl|k=)[ '].*)$", re.MULTILINE)


def commands_in(screen: str) -> list[str]:
    """Return the lines that have nothing but a command."""
    return _COMMAND.findall(screen)


class TerminalUser(Stranger):
    """Their `ssh` knows each machine by its name and its address. `transcript` has all that they typed and saw."""

    def __init__(
        self, folder: Path, nodes: Sequence[KubernetesNode], programs: Path, environment: Mapping[str, str]
    ) -> None:
        super().__init__(folder, nodes, programs)
        config = (folder / "config").read_text()
        for each in nodes:
            config = config.replace(f"Host {each.name}\n", f"Host {each.name} {each.ip}\n")
        (folder / "config").write_text(config)
        (folder / "bin").mkdir()
        (folder / "bin/ssh").touch(mode=0o755)  # ssh ignores $HOME
        (folder / "bin/ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {folder}/config "$@"\n')
        path = f"{folder}/bin:{self._environment['PATH']}"
        self._environment = {**environment, "HOME": str(folder), "PATH": path, "TERM": "xterm", "LANG": "C.UTF-8"}
        self._environment["AWS_EC2_METADATA_DISABLED"] = "true"
        self.transcript = folder / "transcript.txt"

    def start(self, line: str) -> subprocess.Popen[bytes]:
        """Start a command in another window."""
        with (self.folder / "other-window.txt").open("w") as output:
            return subprocess.Popen(line.split(), cwd=self.folder, env=self._environment, stdout=output, stderr=output)

    def type(self, line: str, *, approves: str = "", fails: bool = False) -> str:
        """Return what the terminal shows. `approves` is the answer to a plan."""
        keyboard, terminal = pty.openpty()
        fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 50, 80, 0, 0))
        streams, output = dict.fromkeys(("stdin", "stdout", "stderr"), terminal), b""
        with subprocess.Popen(["sh", "-c", line], cwd=self.folder, env=self._environment, **streams) as process:  # type: ignore[call-overload]
            os.close(terminal)
            with suppress(OSError):  # Linux reports the end of a terminal as EIO
                while chunk := os.read(keyboard, 65536):
                    was_asked, output = _PROMPT.search(output), output + chunk
                    if not was_asked and _PROMPT.search(output):
                        os.write(keyboard, f"{approves}\n".encode())
        os.close(keyboard)
        screen = _shown(output.decode())
        with self.transcript.open("a") as transcript:
            transcript.write(f"$ {line}\n{screen}\n")
        assert bool(process.returncode) == fails, f"{line}\n{screen}"
        return screen


def _shown(output: str) -> str:
    """Apply the two controls with which a progress display redraws itself: erase the line, and move up."""
    lines = [""]
    for part in re.split(r"(\r\n|\x1b\[2K|\x1b\[1A)", output):
        if part == "\r\n":
            lines.append("")
        elif part == "\x1b[2K":
            lines[-1] = ""
        elif part == "\x1b[1A":
            lines = lines[:-1] or [""]
        else:
            lines[-1] += _ESCAPE.sub("", part).replace("\r", "")
    return "\n".join(line.rstrip() for line in lines)
