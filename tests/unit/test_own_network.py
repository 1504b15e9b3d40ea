"""No test can reach another machine. These tests prove that without sending anything."""

import errno
import os
import subprocess
import sys

import pytest

from builders.slow_tests import TESTS

_ASK_THE_HOOK = """
import socket, sys
from builders.own_network import leave_the_network

leave_the_network()
for host in sys.argv[1:]:
    try:
        sys.audit("socket.connect", socket.socket(), (host, 22))
    except OSError as error:
        print(host, error.errno)
"""


def can_configure_a_network() -> bool:
    capabilities = subprocess.check_output(["setpriv", "--dump", "--dump"], text=True)
    is_admin = any(line.startswith("Effective") and "net_admin" in line for line in capabilities.splitlines())
    return is_admin and subprocess.run(["unshare", "--net", "true"], capture_output=True, check=False).returncode == 0


def test_a_program_that_a_test_starts_has_no_route_to_another_machine() -> None:
    if not can_configure_a_network():
        pytest.skip("keeping the tests' programs off the network needs CAP_SYS_ADMIN and CAP_NET_ADMIN")
    ipv4 = subprocess.check_output(["cat", "/proc/net/route"], text=True)
    ipv6 = subprocess.run(["cat", "/proc/net/ipv6_route"], text=True, capture_output=True, check=False).stdout

    assert ipv4.splitlines()[1:] == []
    assert {line.split()[-1] for line in ipv6.splitlines()} <= {"lo"}


def test_without_namespaces_python_connects_only_to_loopback() -> None:
    own, others = ["127.0.0.1", "127.8.9.10", "::1", "localhost"], ["198.51.100.7", "2001:db8::7", "n1.example"]
    unprivileged = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] if can_configure_a_network() else []
    command = [*unprivileged, sys.executable, "-c", _ASK_THE_HOOK, *own, *others]

    refused = subprocess.check_output(command, text=True, env=os.environ | {"PYTHONPATH": str(TESTS)})

    assert refused.splitlines() == [f"{host} {errno.ENETUNREACH}" for host in others]
