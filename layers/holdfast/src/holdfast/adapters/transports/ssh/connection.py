"""Open an authenticated SSH connection to a host whose key is pinned, directly or through a jump host."""

import base64
import hashlib
import socket
from collections.abc import Callable
from dataclasses import dataclass

import paramiko

from holdfast.adapters.system import set_socket_option, tcp_option
from holdfast.adapters.transports.ssh.failures import host_key_refused, key_rejected, no_common_algorithm
from holdfast.adapters.transports.ssh.negotiation import Connection
from holdfast.errors import HoldfastError
from holdfast.models.cluster import SshHost

# Probe every 3 s after 4 s of idleness, and drop the connection after 13 s without a response.
_KEEPALIVE_OPTIONS = {"TCP_KEEPIDLE": 4, "TCP_KEEPINTVL": 3, "TCP_KEEPCNT": 3, "TCP_USER_TIMEOUT": 13_000}

type Dial = Callable[[], socket.socket | paramiko.Channel]


@dataclass(frozen=True)
class SshDeadlines:
    """SSH timeouts and the keep-alive interval, in seconds.

    `handshake_s` applies separately to the banner, key exchange and authentication. `exchange_s` covers one shell
    command, and must be long enough for a command that stops a step.
    """

    connect_s: float = 10.0
    handshake_s: float = 15.0
    exchange_s: float = 45.0
    keepalive_s: int = 15


# Shorter timeouts for interactive callers. `exchange_s` allows for a poll that waits on the node for up to five seconds
# (runs/nodes/node_steps.py).
INTERACTIVE_DEADLINES = SshDeadlines(connect_s=4.0, handshake_s=4.0, exchange_s=8.0)


def open_socket(host: SshHost, timeout_s: float) -> socket.socket:
    """Open a TCP connection with Nagle's algorithm disabled.

    SSH sends bursts of small packets, so Nagle and delayed ACKs would add about 40 ms to every exchange.
    """
    sock = socket.create_connection((host.host, host.port), timeout=timeout_s)
    set_socket_option(sock, socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    _enable_keepalive(sock)
    return sock


def _enable_keepalive(sock: socket.socket) -> None:
    """Enable TCP keep-alives to detect a dead peer, such as a host that lost power.

    Otherwise a poll would wait for the full exchange timeout. macOS lacks some of these options.
    """
    set_socket_option(sock, socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _KEEPALIVE_OPTIONS.items():
        if (option := tcp_option(name)) is not None:
            set_socket_option(sock, socket.IPPROTO_TCP, option, value)


def fingerprint(key: paramiko.PKey) -> str:
    """Return the key's fingerprint in the format of `ssh-keygen -lf`."""
    digest = hashlib.sha256(key.asbytes()).digest()
    return "SHA256:" + base64.b64encode(digest).decode("ascii").rstrip("=")


def connect(
    where: str,
    host: SshHost,
    user: str,
    key: paramiko.PKey,
    dial: Dial,
    *,
    deadlines: SshDeadlines,
    unreachable: Callable[[str, object], HoldfastError],
) -> paramiko.Transport:
    """Connect and authenticate, verifying the host key before sending the user name.

    `where` names the host in errors. Raises PermanentError `ssh_host_key_unknown`, `ssh_host_key_changed`,
    `ssh_key_rejected` or `ssh_algorithms_unmatched`; `unreachable` builds the error for other failures.
    """
    transport = _handshake(where, host, dial, deadlines, unreachable)
    try:
        transport.auth_timeout = deadlines.handshake_s
        transport.auth_publickey(user, key)
        if not transport.is_authenticated():
            raise key_rejected(where, user)
        transport.set_keepalive(deadlines.keepalive_s)
    except paramiko.AuthenticationException as error:
        is_refusal = _was_refused(transport)
        transport.close()
        raise (key_rejected(where, user) if is_refusal else unreachable(where, error)) from error
    except (paramiko.SSHException, EOFError, OSError) as error:
        transport.close()
        raise unreachable(where, error) from error
    except HoldfastError:
        transport.close()
        raise
    return transport


def _was_refused(transport: paramiko.Transport) -> bool:
    """Paramiko raises the same error for a timeout or a lost connection, but forgets the user only after a refusal."""
    return transport.auth_handler is not None and transport.auth_handler.get_username() is None


def _handshake(
    where: str,
    host: SshHost,
    dial: Dial,
    deadlines: SshDeadlines,
    unreachable: Callable[[str, object], HoldfastError],
) -> paramiko.Transport:
    """Reconnect until the host presents a pinned key.

    A host presents only one key per handshake, so each attempt excludes the key types already seen.
    """
    seen: list[tuple[str, str]] = []
    while True:
        transport = None
        try:
            transport = Connection(dial())
            transport.banner_timeout = transport.handshake_timeout = deadlines.handshake_s
            options = transport.get_security_options()
            options.key_types = tuple(kind for kind in options.key_types if not _was_seen(kind, seen))
            transport.start_client(timeout=deadlines.handshake_s)
            key = transport.get_remote_server_key()
        except (paramiko.SSHException, EOFError, OSError) as error:
            if transport is not None:
                transport.close()
            if seen and isinstance(error, paramiko.ssh_exception.IncompatiblePeer):
                raise host_key_refused(where, seen, pinned=True) from error
            if transport is not None and (mismatch := transport.mismatch()):
                raise no_common_algorithm(where, mismatch) from error
            raise unreachable(where, error) from error
        if fingerprint(key) in host.host_keys:
            return transport
        transport.close()
        seen.append((key.get_name(), fingerprint(key)))
        if not host.host_keys:
            raise host_key_refused(where, seen, pinned=False)


def _was_seen(kind: str, offered: list[tuple[str, str]]) -> bool:
    """Return whether this key type was seen. rsa-sha2-512 and rsa-sha2-256 both use the ssh-rsa key."""
    names = {name for name, _ in offered}
    return kind in names or ("ssh-rsa" in names and kind.startswith("rsa-sha2"))
