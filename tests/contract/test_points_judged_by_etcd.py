"""`snapshot salvage` to a point gives what a real etcd had at that revision: every key, value, version and lease."""

import json
import shutil
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import CliResult, holdfast
from builders.control_plane import control_plane
from builders.real_etcd import RealEtcd, restore, running_etcd

START = datetime(2026, 10, 1, 12, tzinfo=UTC)


@dataclass
class Files:
    """`folder` has snapshots and a copy of the running member's log. etcd had `wanted` just before the deletion."""

    folder: Path
    revision: int
    wanted: list[Any]

    def salvage(self, out: Path, line: str) -> CliResult:
        words = (str(self.folder / each) if each.endswith((".db", "wal")) else each for each in line.split())
        return holdfast("snapshot", "salvage", *words, "--out", str(out), "-o", "json")


def put(etcd: RealEtcd, name: str, value: str) -> None:
    body = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "namespace": "shop"},
        "data": {"a": value},
    }
    etcd.put(f"/registry/configmaps/shop/{name}", json.dumps(body).encode())


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Files:
    folder, seconds = tmp_path_factory.mktemp("points"), count(0, 2)
    with running_etcd(folder / "etcd", "--unsafe-no-fsync=false") as etcd:

        def pass_a_minute() -> None:
            for _ in range(30):
                spec = {"renewTime": (START + timedelta(seconds=next(seconds))).isoformat()}
                lease = {
                    "apiVersion": "coordination.k8s.io/v1",
                    "kind": "Lease",
                    "metadata": {"name": "a"},
                    "spec": spec,
                }
                etcd.put("/registry/leases/kube-system/a", json.dumps(lease).encode())

        for name in ("old", "changed", "retired"):
            put(etcd, name, "1")
        etcd.snapshot(folder / "before.db")
        pass_a_minute()
        etcd.etcdctl("compact", "10")
        etcd.etcdctl("del", "/registry/configmaps/shop/retired")
        pass_a_minute()
        lease = f"{etcd.etcdctl('lease', 'grant', '3000')['ID']:x}"
        etcd.etcdctl("put", "/registry/events/shop/a", "event", f"--lease={lease}")
        put(etcd, "changed", "2")
        put(etcd, "new", "2")
        pass_a_minute()
        state = etcd.etcdctl("get", "", "--prefix")
        for name in ("old", "changed", "new"):
            etcd.etcdctl("del", f"/registry/configmaps/shop/{name}")
        etcd.etcdctl("lease", "revoke", lease)
        pass_a_minute()
        etcd.snapshot(folder / "after.db")
        etcd.etcdctl("compact", str(state["header"]["revision"] + 10), "--physical")
        etcd.snapshot(folder / "compacted.db")
        shutil.copytree(folder / "etcd/member/wal", folder / "wal", ignore=shutil.ignore_patterns("*.tmp"))
    return Files(folder, state["header"]["revision"], state["kvs"])


@pytest.mark.parametrize("source", ["wal --base before.db", "after.db"])
def test_the_state_before_a_deletion_is_exact(files: Files, tmp_path: Path, source: str) -> None:
    result = files.salvage(tmp_path / "out.db", f"{source} --before-deletion cm/shop/changed")
    assert result.value["point"]["revision"] == files.revision
    assert restore(tmp_path / "out.db", tmp_path / "etcd").returncode == 0
    with running_etcd(tmp_path / "etcd") as etcd:
        assert etcd.etcdctl("get", "", "--prefix")["kvs"] == files.wanted


@pytest.mark.parametrize("source", ["wal --base before.db", "wal after.db"])
def test_a_time_and_a_revision_name_the_same_point(files: Files, tmp_path: Path, source: str) -> None:
    by_time = files.salvage(tmp_path / "time.db", f"{source} --at 2026-10-01T12:02:59Z")
    files.salvage(tmp_path / "revision.db", f"{source} --revision {files.revision}")
    assert by_time.value["point"]["revision"] == files.revision
    assert (tmp_path / "time.db").read_bytes() == (tmp_path / "revision.db").read_bytes()


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("wal --base compacted.db --before-deletion cm/changed", "point_unrecoverable"),
        ("before.db --before-deletion cm/changed", "point_unrecoverable"),
        ("after.db --before-deletion nonsense/changed", "point_unrecoverable"),
        ("after.db --revision 9", "point_unrecoverable"),
        ("after.db --revision 9999", "point_unrecoverable"),
        ("after.db --at 2026-10-01T11:00:00Z", "point_unrecoverable"),
        ("after.db --at 2026-10-01T13:00:00Z", "point_unrecoverable"),
        ("wal --revision 20", "usage"),
        ("after.db --revision 20 --best-effort", "usage"),
    ],
)
def test_a_point_that_cannot_be_exact_is_refused(files: Files, tmp_path: Path, line: str, code: str) -> None:
    result = files.salvage(tmp_path / "out.db", line)
    assert code in result.stdout + result.stderr
    assert not (tmp_path / "out.db").exists()


@pytest.mark.exhaustive
def test_the_printed_command_puts_the_object_back(tmp_path: Path) -> None:
    with control_plane(tmp_path) as plane:
        plane.kubectl("create", "secret", "generic", "login", "--from-literal=password=swordfish")
        before = plane.get("/api/v1/namespaces/default/secrets/login")["data"]
        plane.kubectl("delete", "secret", "login")
        saved, out = str(plane.etcd.snapshot(tmp_path / "saved.db")), str(tmp_path / "out.db")
        shown = holdfast("snapshot", "salvage", saved, "--before-deletion", "secret/login", "--out", out).stdout
        (command,) = (each for each in shown.splitlines() if "kubectl apply" in each)
        plane.kubectl(*command.partition("kubectl")[2].split())
        assert plane.get("/api/v1/namespaces/default/secrets/login")["data"] == before
