"""The backup script for K3s on SQLite, with each program that can run VACUUM INTO."""

import hashlib
import shutil
import sqlite3
import sys
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
import zstandard

from builders.k3s_sqlite import kine_file
from builders.node_snapshot import PART_BYTES, PendingUpload
from builders.shell import NodeProgram, ScriptResult, Shell, toolbox
from holdfast.distributions.k3s.distribution import token_key
from holdfast_emulator.machines.kine import Kine

TOKEN = "a token"
SQLITE3 = {"sqlite3": f'exec {shutil.which("sqlite3")} "$@"'}
PYTHON = {"python3": f'exec {sys.executable} "$@"'}
OLD_SQLITE3 = {"sqlite3": "echo 3.26.0 2018-12-01 12:34:55"}


class Node:
    def __init__(self, folder: Path, upload: PendingUpload) -> None:
        self.folder, self.upload, self.data = folder, upload, folder / "k3s's data?"
        self.database = kine_file(self.data / "server/db/state.db", {token_key(TOKEN).encode(): b"keys"})
        (self.data / "server/token").write_text(TOKEN)

    def back_up(self, tools: Mapping[str, str], shell: Shell = "dash", expected_bytes: int = 40_000) -> ScriptResult:
        values = {"data": str(self.data), "expected_bytes": str(expected_bytes), "part_bytes": str(PART_BYTES)}
        program = NodeProgram(
            "k3s/k3s_sqlite_backup",
            self.folder / "step.1",
            shell,
            toolbox(self.folder / "bin", shell, stubs=tools),
            values,
            {"plan_url": self.upload.plan_url()},
            functions=("k3s/functions/k3s", "k3s/k3s_sqlite", "k3s/k3s_token", "sending"),
        )
        result = program.run()
        assert program.remaining_files() <= {"saying"}
        return result


@pytest.fixture
def node(tmp_path: Path, client: Any, bucket: str) -> Node:
    return Node(tmp_path, PendingUpload(client, bucket))


@pytest.mark.parametrize(("tools", "shell"), [(SQLITE3, "busybox"), (PYTHON, "dash"), (OLD_SQLITE3 | PYTHON, "bash")])
def test_upload_has_the_writes_that_are_only_in_the_wal(node: Node, tools: dict[str, str], shell: Shell) -> None:
    with closing(Kine(node.database)) as kine:
        kine.compact(2)
        revision = kine.put("/registry/newest", b"in the WAL")
        assert b"in the WAL" not in node.database.read_bytes()
        report = node.back_up(tools, shell).report
    assert report["sqlite"] == {"revision": revision, "compact_revision": 2}
    body = zstandard.ZstdDecompressor().stream_reader(node.upload.complete(), read_across_frames=True).read()
    assert hashlib.sha256(body[:-32]).hexdigest() == body[-32:].hex() == report["sha256"]
    (node.folder / "copy.db").write_bytes(body[:-32])
    with closing(sqlite3.connect(node.folder / "copy.db")) as copy:
        assert copy.execute("SELECT value FROM kine WHERE id = ?", (revision,)).fetchall() == [(b"in the WAL",)]


@pytest.mark.parametrize(
    ("tools", "message"),
    [({}, "neither sqlite3 nor a python3"), (OLD_SQLITE3, "SQLite 3.26.0, but a backup needs 3.28")],
)
def test_missing_or_old_program_is_named(node: Node, tools: dict[str, str], message: str) -> None:
    result = node.back_up(tools)
    assert result.code == "node_tool_missing"
    assert message in result.report["message"]


def test_disk_space_is_checked_first(node: Node) -> None:
    assert node.back_up(SQLITE3, expected_bytes=1 << 55).code == "node_disk_short"


@pytest.mark.parametrize("tools", [SQLITE3, PYTHON])
def test_damaged_database_fails_with_the_error_of_sqlite(node: Node, tools: dict[str, str]) -> None:
    body = node.database.read_bytes()
    node.database.write_bytes(body[:4096].ljust(len(body), b"x"))
    result = node.back_up(tools)
    assert result.code == "sqlite_backup_failed"
    assert "malformed" in result.report["message"]


def test_rotated_token_is_refused_although_its_old_row_remains(node: Node) -> None:
    with closing(Kine(node.database)) as kine:
        kine.delete(token_key(TOKEN))
        kine.put(token_key("rotated"), b"keys")
    assert node.back_up(SQLITE3).code == "server_token_unfit"
