"""Both ends of the relay, in each shell and with busybox's tools."""

import os
import shutil
import subprocess
import time
from pathlib import Path
from typing import get_args

import pytest
from pydantic import SecretStr

from builders.shell import Shell, toolbox
from holdfast.adapters.storage.folder import FolderBucket
from holdfast.adapters.storage.folder_grants import FolderGrants
from holdfast.adapters.storage.relayed import RelayedRequests
from holdfast.adapters.transports.base import Duplex
from holdfast.adapters.transports.relay_scope import StepScope
from holdfast.adapters.transports.relay_session import RelaySession
from holdfast.adapters.transports.steps import assignments
from holdfast.common import node_scripts as node
from holdfast.models.command import Command

COPY = """trap 'echo $? >code' EXIT
choose_md5
stream "$source_url" >"a file" && send "a file" "$target_url" "the file"
download "$copy_url" again "the file"
"""


@pytest.mark.parametrize("shell", get_args(Shell))
@pytest.mark.parametrize("size", [0, (8 << 20) + 1])
def test_a_file_makes_the_round_trip(tmp_path: Path, shell: Shell, size: int) -> None:
    data, step, grants = os.urandom(size), tmp_path / "step", FolderGrants(tmp_path, "snapshots")
    step.mkdir()
    FolderBucket(tmp_path, "snapshots").put("a/source", data)
    urls: dict[str, SecretStr] = {
        "source_url": grants.read_url("a/source", expires_s=60),
        "target_url": grants.put_url("a/copy", expires_s=60),
        "copy_url": grants.read_url("a/copy", expires_s=60),
    }
    values = assignments({"compression": "none"} | {name: url.get_secret_value() for name, url in urls.items()})
    script = values + node.relay_script("client") + node.script("common") + node.script("download") + COPY
    argv = [str(shutil.which(shell)), *(("sh",) if shell == "busybox" else ()), "-c"]
    environment = {"PATH": toolbox(tmp_path / "bin", shell, without=("curl",))}
    with (
        subprocess.Popen([*argv, script], cwd=step, env=environment) as client,
        subprocess.Popen(
            [*argv, node.relay_script("server"), "sh", step],
            env=environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        ) as server,
    ):
        stdin, stdout = server.stdin, server.stdout
        assert stdin
        assert stdout

        def send(chunk: bytes) -> None:
            stdin.write(chunk)
            stdin.flush()

        session = RelaySession(RelayedRequests(tmp_path), StepScope.of(Command("", secrets=urls)))
        session.serve(Duplex(send, lambda: os.read(stdout.fileno(), 1 << 16)), time.monotonic() + 60)
    assert (client.returncode, server.returncode) == (0, 0)
    assert (step / "again").read_bytes() == data
