"""A quick run skips the tests that start a program or a server, and no others."""

from pathlib import Path

import pytest

CONFTEST = f"""
import sys
sys.path.insert(0, {str(Path(__file__).parents[1])!r})
from builders.quick_run import QuickRun

def pytest_sessionstart(session):
    session.config.pluginmanager.register(QuickRun())
"""
TESTS = """
import socket, subprocess, pytest

@pytest.fixture
def server():
    return socket.create_server(("127.0.0.1", 0))

def test_server(server): pass
def test_program(): subprocess.run(["not-installed"])
def test_passes(): pass
def test_fails(): assert False
"""


def test_only_tests_with_a_program_or_a_server_are_skipped(pytester: pytest.Pytester) -> None:
    pytester.makeconftest(CONFTEST)
    pytester.makepyfile(TESTS)
    pytester.runpytest_subprocess().assert_outcomes(passed=1, failed=1, skipped=2)
