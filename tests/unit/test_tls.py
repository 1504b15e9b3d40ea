"""Loading a client's key pair, with and without `os.memfd_create`."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from holdfast.adapters import tls
from holdfast_emulator.pki import issue_ca

# CI's Python has no memfd_create, but Lambda's has. So does Debian's, which can run this module and `system`.
PYTHONS = (sys.executable, "/usr/bin/python3")
LOAD = """
import json, os, runpy, ssl, sys, types
sys.modules["holdfast"] = package = types.ModuleType("holdfast")
package.__path__ = [os.path.dirname(os.path.dirname(sys.argv[1]))]
certificate, key, memfd = json.load(sys.stdin)
if not memfd:
    vars(os).pop("memfd_create", None)
class Context(ssl.SSLContext):
    def load_cert_chain(self, path):
        super().load_cert_chain(path)
        print(json.dumps([os.path.realpath(path), os.stat(path).st_mode & 0o777]))
runpy.run_path(sys.argv[1])["load_key_pair"](Context(ssl.PROTOCOL_TLS_CLIENT), certificate, key)
"""


def load(python: str, *, memfd: bool) -> tuple[str, int]:
    """Load a key pair, and return the real path and the mode of the file that ssl read."""
    pair = issue_ca().issue_client("holdfast")
    request = json.dumps([pair.certificate, pair.key, memfd])
    done = subprocess.run([python, "-c", LOAD, tls.__file__], input=request, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    path, mode = json.loads(done.stdout)
    return path, mode


def has_memfd(python: str) -> bool:
    check = [python, "-c", "from os import memfd_create"]
    return Path(python).exists() and subprocess.run(check, capture_output=True).returncode == 0


def test_key_stays_in_memory() -> None:
    python = next(filter(has_memfd, PYTHONS), None)
    if python is None:
        pytest.skip(f"NOT TESTED: keys in memory. None of {PYTHONS} has os.memfd_create.")
    path, _ = load(python, memfd=True)
    assert path.startswith("/memfd:")


def test_without_memfd_the_key_file_is_private_and_removed() -> None:
    path, mode = load(sys.executable, memfd=False)
    assert mode == 0o600
    assert not Path(path).exists()
