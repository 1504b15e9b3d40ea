"""Keep the tests on this machine. Snapshots and cluster files name other machines, and Holdfast probes them.

A test process enters a network namespace that has only loopback, and every program that it starts inherits that. Test
hosts are namespaces below it. Without the permission for namespaces, there are no test nodes either, and only
the sockets of the process itself are confined.
"""

import errno
import fcntl
import os
import socket
import struct
import sys
from ipaddress import ip_address
from pathlib import Path
from typing import Any

# With AI_ADDRCONFIG, getaddrinfo returns no IPv4 address on a machine that has only 127.0.0.1.
_OWN_ADDRESS = "203.0.113.254"
# From netdevice(7). `make test` does not install `ip`.
_SIOCSIFFLAGS, _SIOCSIFADDR, _SIOCSIFNETMASK, _IFF_UP = 0x8914, 0x8916, 0x891C, 1
_CAP_NET_ADMIN = 1 << 12


def leave_the_network() -> None:
    """Confine this thread and all that it starts. Threads that already run keep their network."""
    os.environ["UV_OFFLINE"] = "1"  # `make packages` has filled the cache
    if not _enter_namespace():
        sys.addaudithook(_refuse_other_machines)


def _enter_namespace() -> bool:
    if sys.platform != "linux" or not _capabilities() & _CAP_NET_ADMIN:  # loopback would stay down
        return False
    try:
        os.unshare(os.CLONE_NEWNET)
    except OSError:
        return False
    with socket.socket() as control:
        fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))
        for request, address in ((_SIOCSIFADDR, _OWN_ADDRESS), (_SIOCSIFNETMASK, "255.255.255.255")):
            fcntl.ioctl(
                control, request, struct.pack("16sH2x4s16x", b"lo:1", socket.AF_INET, socket.inet_aton(address))
            )
    return True


def _capabilities() -> int:
    status = Path("/proc/self/status").read_text()
    return int(status.partition("CapEff:")[2].split()[0], 16)


def _refuse_other_machines(event: str, arguments: tuple[Any, ...]) -> None:
    """Fail as the kernel does in the namespace."""
    if event in ("socket.connect", "socket.sendto", "socket.sendmsg"):
        connection, address = arguments
        if address and connection.family in (socket.AF_INET, socket.AF_INET6) and not _is_own(address[0]):
            raise OSError(errno.ENETUNREACH, os.strerror(errno.ENETUNREACH))


def _is_own(host: str) -> bool:
    try:
        address = ip_address(host)
    except ValueError:
        return host in ("", "localhost")
    return address.is_loopback or address.is_unspecified
