"""Check that the demo can create nodes. Non-root users first enter a user namespace."""

import os
import shutil
import subprocess
import sys

from holdfast.local.machines.machine import why_no_machines

_BECOME_ROOT = ("unshare", "--user", "--map-root-user", "--")
# Try the first step of a machine's boot in advance: some systems allow the namespace but deny mounts.
_PROBE = ("unshare", "--mount", "--uts", "--pid", "--fork", "--mount-proc", "sh", "-c", "mount -t tmpfs try /tmp")
_PROBE_TIMEOUT_S = 20


def become_root() -> None:
    """Re-execute this command as root in a new user namespace, which grants no privileges outside it.

    Does nothing if the user is already root, or if user namespaces are unavailable (`why_no_nodes` gives the reason).
    """
    if os.geteuid() != 0 and not _user_namespace_error():
        sys.stdout.flush()
        sys.stderr.flush()
        os.execvp(_BECOME_ROOT[0], [*_BECOME_ROOT, sys.executable, *sys.orig_argv[1:]])  # noqa: S606 - our own command line


def why_no_nodes() -> str:
    """Return why nodes cannot be created on this machine, or ""."""
    if os.geteuid() != 0:
        return f"this user is not root and cannot become root in a user namespace: {_user_namespace_error()}"
    return why_no_machines(ssh=False)


def _user_namespace_error() -> str:
    if shutil.which(_BECOME_ROOT[0]) is None:
        return "unshare is not installed (package util-linux)"
    command = [*_BECOME_ROOT, *_PROBE]
    try:
        result = subprocess.run(  # noqa: S603 - our own arguments
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=_PROBE_TIMEOUT_S, check=False
        )
    except subprocess.TimeoutExpired:
        return f"unshare timed out after {_PROBE_TIMEOUT_S} s"
    return "" if result.returncode == 0 else result.stderr.strip() or f"unshare exited with code {result.returncode}"
