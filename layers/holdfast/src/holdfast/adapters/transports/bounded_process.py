"""Run a program on this machine, and end it if it prints without end."""

import os
import subprocess
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import IO

MAX_OUTPUT_BYTES = 16 << 20
_POLL_S = 0.1


class OutputLimitError(Exception):
    """The program has printed more than MAX_OUTPUT_BYTES."""


def run_bounded(
    arguments: Sequence[str], text: bytes, errors: IO[bytes], timeout_s: int | None, *, new_session: bool
) -> tuple[int, bytes]:
    """Return the exit code and the output, which may be secret and so stays in memory.

    Raises OutputLimitError, subprocess.TimeoutExpired, or FileNotFoundError if there is no such program.
    """
    began, output = time.monotonic(), bytearray()
    with subprocess.Popen(  # noqa: S603 - no shell reads the arguments
        arguments, 0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, start_new_session=new_session
    ) as process:
        threading.Thread(target=_write, args=(process.stdin, text), daemon=True).start()
        reader = threading.Thread(target=_read, args=(process.stdout, output), daemon=True)
        reader.start()
        try:
            while True:
                reader.join(_POLL_S)
                is_read = not reader.is_alive()
                if max(len(output), os.fstat(errors.fileno()).st_size) > MAX_OUTPUT_BYTES:
                    raise OutputLimitError
                if is_read:
                    with suppress(subprocess.TimeoutExpired):
                        return process.wait(_POLL_S), bytes(output)
                if timeout_s is not None and time.monotonic() - began > timeout_s:
                    raise subprocess.TimeoutExpired(arguments, timeout_s)
        finally:
            process.kill()


def _write(pipe: IO[bytes], text: bytes) -> None:
    with suppress(OSError, ValueError), pipe:  # the program has ended without reading it all
        while text:
            text = text[pipe.write(text) :]


def _read(pipe: IO[bytes], output: bytearray) -> None:
    with suppress(OSError, ValueError):  # the pipe was closed after a timeout
        while len(output) <= MAX_OUTPUT_BYTES and (chunk := pipe.read(1 << 16)):
            output += chunk
