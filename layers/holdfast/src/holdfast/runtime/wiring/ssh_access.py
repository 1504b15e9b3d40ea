"""Try the way in which Holdfast will log in to a new cluster's nodes, before `cluster init` settles on it."""

import os
from contextlib import closing
from typing import TYPE_CHECKING

from holdfast.errors import HoldfastError

if TYPE_CHECKING:
    from holdfast.adapters.transports.ssh.transport import SshNodes
    from holdfast.fleet.registry.new_cluster import NewKey
    from holdfast.models.cluster import SshTransport


def try_key(transport: "SshTransport", key: "NewKey") -> None:
    """Run a command as root on every node with the cluster's own key. Raises the first error."""
    from holdfast.adapters.transports.ssh.transport import SshNodes
    from holdfast.models.credentials import SshKey

    secret = SshKey(private_key=key.private)
    _run_as_root(SshNodes(transport, secret, secret))


def try_own_ssh(transport: "SshTransport") -> str:
    """Like `try_key`, with the user's `ssh`. Return a warning if that works only while they are logged in, or ""."""
    from holdfast.adapters.transports.ssh.openssh import OpenSshConnection, OpenSshNodes

    _run_as_root(OpenSshNodes(transport))
    node = transport.node_names[0]
    *options, target = transport.own_ssh_arguments(node)
    without_agent = {name: value for name, value in os.environ.items() if name != "SSH_AUTH_SOCK"}
    try:
        OpenSshConnection(node, ("-o", "ControlPath=none", *options), target, without_agent).close()
    except HoldfastError:
        return (
            f"warning: your ssh reaches {node} only with your agent or an open connection, so scheduled backups will "
            "fail without them. Give the scheduler SSH_AUTH_SOCK, or a key without a passphrase."
        )
    return ""


def _run_as_root(transport: "SshNodes") -> None:
    with closing(transport):
        transport.connect(transport.nodes)
        for node in transport.nodes:
            transport.communicate(node, ("true",), b"", limit=0)
