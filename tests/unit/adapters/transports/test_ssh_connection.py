"""How a connection to an SSH server is opened."""

import socket

from holdfast.adapters.transports.ssh.connection import open_socket
from holdfast.models.cluster import SshHost


def test_connection_disables_nagles_algorithm() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        host = SshHost(host="127.0.0.1", port=server.getsockname()[1])
        with open_socket(host, 2.0) as sock:
            assert sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY) != 0


def test_keepalive_detects_a_dead_peer() -> None:
    """Detection must fit into the 30 seconds within which a restore reports a lost node."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        host = SshHost(host="127.0.0.1", port=server.getsockname()[1])
        with open_socket(host, 2.0) as sock:
            assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
            idle, interval, count = (
                sock.getsockopt(socket.IPPROTO_TCP, option)
                for option in (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT)
            )
            assert idle + interval * count <= 15
