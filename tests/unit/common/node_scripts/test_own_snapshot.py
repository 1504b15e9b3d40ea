"""node_scripts/own_snapshot.sh: a snapshot that the cluster took itself is uploaded unchanged and stays on the node."""

import hashlib
import io
import subprocess
import zipfile
from pathlib import Path
from typing import Any

import pytest

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.node_snapshot import PART_BYTES, PendingUpload
from builders.shell import NodeProgram, Shell, toolbox

SHELLS: tuple[Shell, ...] = ("dash", "busybox", "bash")
SECRET = "a secret that somebody chose"
HASH = hashlib.sha256(SECRET.encode()).hexdigest()[:12]
SNAPSHOT = with_checksum(
    etcd_database([put(2, b"/registry/pods/a/b", b"x" * 9000), put(3, f"/bootstrap/{HASH}".encode())])
)


class Pipe(io.RawIOBase):
    """An unseekable file. It makes zipfile write the sizes after each entry, as Go does."""

    def __init__(self) -> None:
        self.body = b""

    def writable(self) -> bool:
        return True

    def write(self, data: Any, /) -> int:
        self.body += bytes(data)
        return len(data)


def zipped(*files: tuple[str, bytes]) -> bytes:
    pipe = Pipe()
    with zipfile.ZipFile(pipe, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, body in files:
            archive.writestr(name, body)
    return pipe.body


class Node:
    def __init__(self, folder: Path, shell: Shell, upload: PendingUpload) -> None:
        self.folder, self.shell, self.upload = folder, shell, upload
        self.file, self.token = folder / "etcd-snapshot-s1-1766484000", folder / "token"
        tools = ("unzip",) if shell == "busybox" else ()
        self.path = toolbox(folder / "bin", shell)
        for tool in tools:
            (folder / "bin" / tool).symlink_to((folder / "bin" / "sh").readlink())

    def program(self, body: bytes, *, token: str = "") -> NodeProgram:
        self.file.write_bytes(body)
        self.token.write_text(token)
        values = {"file": str(self.file), "token_file": str(self.token) if token else ""}
        values |= {"expected_bytes": str(len(SNAPSHOT)), "part_bytes": str(PART_BYTES), "product": "k3s", "data": ""}
        functions = ("k3s/functions/k3s", "k3s/k3s_token", "sending")
        secrets = {"plan_url": self.upload.plan_url()}
        return NodeProgram(
            "own_snapshot", self.folder / "step.1", self.shell, self.path, values, secrets, functions=functions
        )


@pytest.fixture(params=SHELLS)
def node(request: pytest.FixtureRequest, tmp_path: Path, client: Any, bucket: str) -> Node:
    return Node(tmp_path, request.param, PendingUpload(client, bucket))


@pytest.mark.parametrize(
    "body",
    [
        SNAPSHOT,
        zipped(("etcd-snapshot-s1-1766484000", SNAPSHOT)),
        zipped(("backup/x", SNAPSHOT), ("etc/kubernetes/x.rkestate", b"{}" * 99)),
    ],
    ids=["plain", "zip", "zip with RKE1 state"],
)
def test_uploaded_snapshot_matches_what_the_cluster_saved(node: Node, body: bytes) -> None:
    program = node.program(body, token=f"K10{'ab' * 32}::server:{SECRET}\n")
    result = program.run()
    assert result.exit_code == 0, result
    stored = subprocess.run(["zstd", "-dc"], input=node.upload.complete(), capture_output=True, check=True).stdout
    assert stored == SNAPSHOT
    assert result.report["sha256"] == SNAPSHOT[-32:].hex()
    assert node.file.read_bytes() == body
    assert program.remaining_files() == set()


@pytest.mark.parametrize("encrypted_with", ["", f"K10{'ab' * 32}::server:{SECRET}"], ids=["nothing", "the full token"])
def test_snapshot_from_a_release_before_july_2021_is_accepted_with_a_warning(node: Node, encrypted_with: str) -> None:
    """Newer releases also look for the cluster's keys under these names (k3s pkg/cluster/storage.go)."""
    key = f"/bootstrap/{hashlib.sha256(encrypted_with.encode()).hexdigest()[:12]}"
    body = with_checksum(etcd_database([put(2, b"/registry/pods/a/b", b"x"), put(3, key.encode())]))
    result = node.program(body, token=f"K10{'ab' * 32}::server:{SECRET}\n").run()
    assert result.exit_code == 0, result
    (warning,) = result.report["warnings"]
    assert "before July 2021" in warning


@pytest.mark.parametrize(
    ("body", "token", "code"),
    [
        (SNAPSHOT, "another", "server_token_unfit"),
        (b"", "", "own_snapshot_gone"),
        (SNAPSHOT[:-32], "", "node_snapshot_damaged"),
        (zipped(("x", SNAPSHOT))[:300], "", "node_snapshot_damaged"),
    ],
)
def test_damaged_or_foreign_snapshot_is_not_uploaded(node: Node, body: bytes, token: str, code: str) -> None:
    program = node.program(body, token=token)
    assert program.run().code == code
    assert node.file.read_bytes() == body
    assert program.remaining_files() == set()
