"""Start a Lambda process: tie its lifetime to LocalStack's, then run awslambdaric.

Run by path (`python -P bootstrap.py <handler> <parent pid>`) in the Lambda environment, where Holdfast is not
installed.
"""

import ctypes
import gc
import os
import runpy
import signal
import sys

PR_SET_PDEATHSIG = 1


def main() -> None:
    handler, parent = sys.argv[1], int(sys.argv[2])
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != parent:  # LocalStack died between the fork and the line above
        sys.exit(1)
    gc.set_threshold(50_000)  # imports allocate many long-lived objects, which the GC would keep rescanning
    sys.argv = ["awslambdaric", handler]
    runpy.run_module("awslambdaric", run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main()
