"""A child process that dies with its parent, however the parent exits. Linux only."""

import os
import sys

# This wrapper asks the kernel to kill it when its parent thread exits (prctl option 1 is PR_SET_PDEATHSIG), then execs
# the program. A preexec_fn would be unsafe in a process with gRPC threads.
_DIE_WITH_PARENT = """
import ctypes, os, sys
ctypes.CDLL(None).prctl(1, 9)
if os.getppid() != int(sys.argv[1]):
    raise SystemExit("the parent is gone")
os.execv(sys.argv[2], sys.argv[2:])
"""


def kill_with_parent_argv(program: str, *arguments: str) -> list[str]:
    """Return a command line that runs `program` (a path) and kills it when the calling thread exits."""
    return [sys.executable, "-I", "-S", "-c", _DIE_WITH_PARENT, str(os.getpid()), program, *arguments]
