"""A child process that dies with its parent, however the parent exits."""

import os
import sys

from holdfast.adapters.system import DIE_WITH_PARENT


def kill_with_parent_argv(program: str, *arguments: str) -> list[str]:
    """Return a command line that runs `program` (a path) and kills it when the calling thread exits.

    Outside Linux, it is killed only when the whole process exits.
    """
    return [sys.executable, "-I", "-S", "-c", DIE_WITH_PARENT, str(os.getpid()), program, *arguments]
