"""A user at the terminal of `holdfast demo --shell`, who approves every plan."""

import os
import pty
import re
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from builders.manual_samples import Shell
from holdfast_emulator.demo.workspace import CLUSTER_ID

_END = "-- exit code "
_QUESTION = "Type the cluster id to approve: "
# A terminal shows this progress only until the result replaces it.
_TRANSIENT = re.compile(r"^\w+: waiting for .*\n", re.MULTILINE)
_STOP_TIMEOUT_S = 120


@contextmanager
def demo_shell(project: Path, environment: Mapping[str, str], *options: str) -> Iterator[Shell]:
    """Only the input is a terminal, so that progress is printed as lines."""
    keyboard, terminal = pty.openpty()
    command = (sys.executable, "-c", "from holdfast.cli.main import run; run()", "demo", "--shell", *options)
    with subprocess.Popen(
        command,
        cwd=project,
        env={**environment, "PYTHONUNBUFFERED": "1"},
        stdin=terminal,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    ) as process:

        def enter(line: str) -> tuple[int, str]:
            assert process.stdout
            os.write(keyboard, f'{line}; echo "{_END}$?"\n'.encode())
            seen = b""
            while not (end := re.search(rf"{_END}(\d+)\n".encode(), seen)):
                chunk = os.read(process.stdout.fileno(), 65536)
                assert chunk, f"the demo has ended:\n{seen.decode()}"
                seen += chunk
                if seen.endswith(_QUESTION.encode()):
                    seen += f"{CLUSTER_ID}\n".encode()
                    os.write(keyboard, f"{CLUSTER_ID}\n".encode())
            return int(end[1]), seen[: end.start()].decode()

        def run(line: str) -> str:
            code, output = enter(line)
            assert code == 0 or not line.startswith("disaster"), output
            # A restore starts a backup, which the next command must not race.
            for run_id in re.findall(r"holdfast run watch (\S+)", output)[-1:]:
                enter(f"holdfast run watch {run_id}")
            return _TRANSIENT.sub("", output)

        try:
            enter("true")
            yield run
            os.write(keyboard, b"exit\n")
            assert process.wait(_STOP_TIMEOUT_S) == 0
        finally:
            process.terminate()
            os.close(keyboard)
            os.close(terminal)
