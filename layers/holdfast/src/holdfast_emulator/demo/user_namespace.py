"""Check that the demo can create nodes. Non-root users first enter a user namespace."""

import os
import sys

from holdfast_emulator.machines.machine import namespace_error, why_no_machines

WHERE_NODES_RUN = "as root outside a container, or in a container started with --privileged"
_BECOME_ROOT = ("unshare", "--user", "--map-root-user", "--")


def become_root() -> None:
    """Re-execute this command as root in a new user namespace, which grants no privileges outside it.

    Does nothing if user namespaces are unavailable, or for root, who would lose access to other users' files.
    """
    if os.geteuid() != 0 and not namespace_error(_BECOME_ROOT):
        sys.stdout.flush()
        sys.stderr.flush()
        os.execvp(_BECOME_ROOT[0], [*_BECOME_ROOT, sys.executable, *sys.orig_argv[1:]])  # noqa: S606 - our own command line


def why_no_nodes() -> str:
    """Return why nodes cannot be created on this machine, or ""."""
    return why_no_machines(ssh=False)
