"""A snapshot that outlasts its presigned URLs: the node polls its URL list for fresh ones."""

from pathlib import Path
from typing import Any

import pytest

from builders.fault_proxy import HttpFault, fault_proxy
from builders.node_snapshot import (
    PendingUpload,
    SnapshotNode,
    blocking_crictl,
    count_list_requests,
    wait_for_list_refresh,
)
from builders.proc import scan_processes
from builders.real_etcd import RealEtcd, two_free_ports
from builders.s3_server import client_of
from builders.waiting import wait_for


@pytest.fixture(params=["dash", "busybox", "bash"])
def node(request: pytest.FixtureRequest, tmp_path: Path, etcd: RealEtcd) -> SnapshotNode:
    return SnapshotNode(tmp_path, etcd, request.param)


@pytest.fixture
def dash(tmp_path: Path, etcd: RealEtcd) -> SnapshotNode:
    return SnapshotNode(tmp_path, etcd, "dash")


def expired_urls(count: int) -> list[str]:
    port, _ = two_free_ports()
    return [f"http://127.0.0.1:{port}/b/k?X-Amz-Signature=expired{number}" for number in range(count)]


def test_urls_that_expire_during_the_snapshot_are_replaced_from_the_renewed_list(
    node: SnapshotNode, client: Any, bucket: str, s3_url: str, tmp_path: Path
) -> None:
    release = tmp_path / "go"
    with fault_proxy(s3_url) as proxy:
        upload = PendingUpload(client_of(proxy.url), bucket)
        valid, upload.lines = upload.lines, [*expired_urls(upload.count), upload.renewal()]
        with node.program(upload, stubs=blocking_crictl(release)).start() as process:
            wait_for(lambda: count_list_requests(proxy) >= 2, "the first poll of the list")
            upload.lines = [*valid, upload.renewal()]
            upload.plan_url()
            wait_for_list_refresh(proxy)
            release.touch()
            stdout, stderr = process.communicate(timeout=60)
        assert process.returncode == 0, stdout + stderr
        assert "Signature" not in stdout + stderr
        assert upload.complete()


INVALID_LISTS = {
    "emptied by the Lambda function": [],
    "shorter": ["http://127.0.0.1:1/b/k"],
    "not a URL list": ["<html>a proxy's page</html>"] * 7,
}


@pytest.mark.parametrize("name", INVALID_LISTS)
def test_invalid_renewed_list_is_ignored(
    dash: SnapshotNode, bucket: str, s3_url: str, tmp_path: Path, name: str
) -> None:
    release = tmp_path / "go"
    with fault_proxy(s3_url) as proxy:
        upload = PendingUpload(client_of(proxy.url), bucket)
        upload.lines = [*upload.lines, upload.renewal()]
        with dash.program(upload, stubs=blocking_crictl(release)).start() as process:
            wait_for(lambda: count_list_requests(proxy) >= 2, "the first poll of the list")
            upload.lines = INVALID_LISTS[name]
            upload.plan_url()
            wait_for_list_refresh(proxy)
            release.touch()
            stdout, stderr = process.communicate(timeout=60)
        assert process.returncode == 0, stdout + stderr
        assert upload.complete()


@pytest.mark.parametrize(
    "fault",
    [HttpFault("GET", "again=1", "answer", 99, 403, "AccessDenied"), HttpFault("GET", "again=1", "reset", 99)],
    ids=lambda fault: fault.action,
)
def test_failure_to_renew_the_list_does_not_stop_the_upload(
    dash: SnapshotNode, bucket: str, s3_url: str, tmp_path: Path, fault: HttpFault
) -> None:
    release = tmp_path / "go"
    with fault_proxy(s3_url, [fault]) as proxy:
        upload = PendingUpload(client_of(proxy.url), bucket)
        upload.lines = [*upload.lines, f"{upload.renewal()}&again=1"]
        with dash.program(upload, stubs=blocking_crictl(release)).start() as process:
            wait_for(lambda: fault.hits >= 2, "two failed polls of the list")
            release.touch()
            stdout, stderr = process.communicate(timeout=60)
        assert process.returncode == 0, stdout + stderr


def processes_in(folder: Path) -> list[Path]:
    def cwd_in_folder(process: Path) -> Path | None:
        cwd = (process / "cwd").readlink()
        return cwd if cwd.is_relative_to(folder) else None

    return scan_processes(cwd_in_folder)


def test_polling_stops_after_the_upload(node: SnapshotNode, client: Any, bucket: str) -> None:
    upload = PendingUpload(client, bucket)
    upload.lines = [*upload.lines, upload.renewal()]
    program = node.program(upload, renew_pause_s="50")
    assert program.run().exit_code == 0
    wait_for(lambda: not processes_in(program.folder), "no process left in the step's folder")
    assert program.remaining_files() == set()
