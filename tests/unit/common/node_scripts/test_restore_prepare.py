"""Files that are prepared before the approval: what the approved run takes over, and what it builds again."""

import os
import shutil
import signal
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from builders.node_snapshot import presigned
from builders.real_etcd import RealEtcd
from builders.restore_node import RestoreNode, RestoreProgram, snapshot_of
from builders.waiting import wait_for

NOWHERE = {"snapshot_url": "http://127.0.0.1:1/x"}


@dataclass
class Run:
    node: RestoreNode
    url: dict[str, str]
    values: dict[str, str]

    @property
    def prepared(self) -> Path:
        return Path(f"{self.node.keep}.prepared")

    def preparation(self) -> RestoreProgram:
        return self.node.program("prepare", self.url, **self.values)

    def prepare(self) -> int:
        """Return the inode of the new data."""
        result = self.preparation().run()
        assert result.exit_code == 0, result
        return (self.prepared / "new/member/snap/db").stat().st_ino

    def fetch(self, url: dict[str, str] | None = None, **changes: str) -> bool:
        """Return whether the prepared files were taken over."""
        report = self.node.run_ok("fetch", url or self.url, **self.values, **changes)
        assert not self.prepared.exists()
        return bool(report.get("prepared"))

    def rebuild(self, **changes: str) -> dict[str, Any]:
        return self.node.run_ok("rebuild", sha256=self.values["sha256"], **changes)


@pytest.fixture(scope="module")
def raw(etcd: RealEtcd, tmp_path_factory: pytest.TempPathFactory) -> bytes:
    return snapshot_of(etcd, tmp_path_factory.mktemp("snapshot") / "snapshot.db").read_bytes()


@pytest.fixture
def run(request: pytest.FixtureRequest, tmp_path: Path, client: Any, bucket: str, raw: bytes) -> Run:
    client.put_object(Bucket=bucket, Key="object", Body=raw)
    node = RestoreNode(tmp_path / "node", getattr(request, "param", "dash"))
    node.write_data()
    url = {"snapshot_url": presigned(client, "get_object", Bucket=bucket, Key="object")}
    return Run(node, url, {"sha256": raw[-32:].hex(), "raw_size": str(len(raw)), "compression": "none"})


@pytest.mark.parametrize("run", ["dash", "busybox"], indirect=True)
def test_the_approved_run_neither_downloads_nor_rebuilds(run: Run) -> None:
    inode = run.prepare()
    (run.node.data / "member").chmod(0o750)
    run.node.without = ("ctr",)  # so there is no restore tool
    assert run.fetch(NOWHERE)
    assert run.rebuild()["mode"] == "750"
    run.node.run_ok("swap")
    assert (run.node.data / "member/snap/db").stat().st_ino == inode
    run.node.run_ok("forget_new")
    assert [path.name for path in run.node.keep.iterdir()] == ["old"]


def test_the_preparation_writes_only_to_the_folder_that_its_step_lists(run: Run) -> None:
    program = run.preparation()
    before = {*run.node.folder.rglob("*")}
    program.run()
    assert (program.folder / "staged").read_text() == f"{run.prepared}\n"
    for folder in (run.prepared, program.folder):
        shutil.rmtree(folder)
    assert {*run.node.folder.rglob("*")} == before
    assert (run.node.data / "member/snap/db").read_text() == "old"


def test_the_preparation_does_not_create_the_target_of_a_dangling_link(run: Run) -> None:
    shutil.rmtree(run.node.data)
    run.node.data.symlink_to(run.node.folder / "disk/etcd")
    assert run.preparation().run().code == "restore_layout_unsupported"
    assert not (run.node.folder / "disk").exists()


def test_a_failed_preparation_lists_its_folder_for_removal(run: Run) -> None:
    run.node.stubs = {"df": "echo; echo /dev/vda 1 1 1 1% /"}
    program = run.preparation()
    assert program.run().code == "restore_disk_full"
    assert (program.folder / "leftovers").read_text() == f"{run.prepared}\n"


def test_a_preparation_that_arrives_after_the_approval_does_nothing(run: Run) -> None:
    run.fetch()
    assert run.preparation().run().code == "restore_data_in_the_way"


@pytest.mark.parametrize(
    "damage",
    [
        lambda folder: os.truncate(folder / "new/member/snap/db", 4096),
        lambda folder: shutil.rmtree(folder / "new/member/wal"),
    ],
    ids=["truncated", "incomplete"],
)
def test_files_that_changed_are_not_used(run: Run, damage: Callable[[Path], None]) -> None:
    run.prepare()
    damage(run.prepared)
    assert not run.fetch()
    assert not (run.node.keep / "new").exists()


def test_data_that_was_built_with_other_values_is_built_again(run: Run) -> None:
    members = run.preparation().run().report["members"]
    run.fetch()
    assert run.rebuild(token="another")["members"] != members


def slow_download(run: Run) -> Path:
    """Make downloads wait for a file, and return it."""
    go = run.node.folder / "go"
    run.node.stubs = {"curl": f'until [ -f {go} ]; do sleep 0.05; done; exec {shutil.which("curl")} "$@"'}
    return go


def test_an_approval_during_the_preparation_waits_for_it(run: Run) -> None:
    go = slow_download(run)
    with run.preparation().start() as preparing:
        wait_for((run.prepared / "snapshot.db.new").exists, "the download")
        fetch = run.node.program("fetch", NOWHERE, **run.values, stall_s="100")
        with fetch.start() as fetching:
            wait_for((fetch.folder / "saying").exists, "the fetch to wait")
            go.touch()
            assert '"prepared":true' in fetching.communicate(timeout=60)[0]
        preparing.communicate(timeout=60)


@pytest.mark.parametrize("end", ["stalls", "is killed by a reboot"])
def test_an_unfinished_preparation_does_not_hold_up_the_run(run: Run, end: str) -> None:
    slow_download(run)
    with run.preparation().start() as preparing:
        wait_for((run.prepared / "snapshot.db.new").exists, "the download")
        run.node.stubs = {}
        if end != "stalls":
            os.killpg(preparing.pid, signal.SIGKILL)
        assert not run.fetch(stall_s="0" if end == "stalls" else "1000")
        preparing.communicate(timeout=60)
    run.rebuild()
