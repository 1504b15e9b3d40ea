"""node_scripts/snapshot.sh against a real etcd and a real S3 server: the uploaded object matches what etcd saved."""

import hashlib
import os
import struct
import subprocess
from pathlib import Path
from typing import Any

import pytest

from builders.fault_proxy import fault_proxy
from builders.node_snapshot import REAL_PART_BYTES, PendingUpload, SnapshotNode
from builders.real_etcd import RealEtcd
from builders.shell import Shell
from builders.waiting import wait_for
from holdfast.formats.snapshot.seekable import SeekTable
from holdfast.models.node import SnapshotReport

SHELLS: tuple[Shell, ...] = ("dash", "busybox", "bash")


@pytest.fixture(params=SHELLS)
def node(request: pytest.FixtureRequest, tmp_path: Path, etcd: RealEtcd) -> SnapshotNode:
    return SnapshotNode(tmp_path, etcd, request.param)


@pytest.fixture(params=SHELLS)
def large(request: pytest.FixtureRequest, tmp_path: Path, large_etcd: RealEtcd) -> SnapshotNode:
    return SnapshotNode(tmp_path, large_etcd, request.param, REAL_PART_BYTES)


@pytest.fixture
def upload(client: Any, bucket: str) -> PendingUpload:
    return PendingUpload(client, bucket)


def decompress(tool: str, stored: bytes) -> bytes:
    return subprocess.run([tool, "-d", "-c"], input=stored, capture_output=True, check=True, timeout=60).stdout


def test_object_decompresses_to_the_snapshot_and_has_a_valid_seek_table(
    large: SnapshotNode, upload: PendingUpload
) -> None:
    member = large.etcd.etcdctl("endpoint", "status")[0]["Status"]["header"]["member_id"]
    program = large.program(upload, member_id=str(member))
    result = program.run()
    assert result.exit_code == 0, result
    report = SnapshotReport.model_validate(result.report)
    sizes = [part["Size"] for part in upload.parts()]
    stored = upload.complete()
    raw = decompress("zstd", stored)
    assert hashlib.sha256(raw[:-32]).digest() == raw[-32:]
    assert (report.sha256, report.raw_size) == (raw[-32:].hex(), len(raw))
    assert (report.object_sha256, report.size) == (hashlib.sha256(stored).hexdigest(), len(stored))
    assert report.parts == len(sizes) >= 2
    assert set(sizes[:-1]) == {REAL_PART_BYTES}
    assert 0 < sizes[-1] <= REAL_PART_BYTES
    table = SeekTable.from_tail(lambda start, end: stored[start:end], len(stored))
    assert (table.raw_size, len(table.frames)) == (len(raw), -(-len(raw) // (4 << 20)))
    assert report.member_id == f"{member:x}"
    assert report.warnings == ()
    assert program.remaining_files() == set()
    assert list(large.data.iterdir()) == []


def test_gzip_fallback_stores_the_seek_table_in_an_empty_member(large: SnapshotNode, upload: PendingUpload) -> None:
    result = large.program(upload, without=("zstd",)).run()
    assert result.exit_code == 0, result
    report = SnapshotReport.model_validate(result.report)
    stored = upload.complete()
    raw = decompress("gzip", stored)
    assert (report.compression, report.sha256, report.raw_size) == ("gzip", raw[-32:].hex(), len(raw))
    assert report.object_sha256 == hashlib.sha256(stored).hexdigest()
    count, descriptor, magic = struct.unpack("<IBI", stored[-19:-10])
    assert (count, descriptor, magic) == (-(-len(raw) // (4 << 20)), 0, 0x8F92EAB1)
    member = stored[-10 - 9 - 8 * count - 16 :]
    header = bytes.fromhex("1f8b08040000000000ff") + struct.pack("<H2sH", 8 * count + 13, b"HF", 8 * count + 9)
    assert member.startswith(header)
    assert member[-10:] == bytes.fromhex("0300") + bytes(8)
    frames = list(struct.iter_unpack("<II", member[16 : 16 + 8 * count]))
    assert sum(raw_size for _, raw_size in frames) == len(raw)
    assert sum(size for size, _ in frames) == len(stored) - len(member)
    first, raw_size = frames[0]
    assert decompress("gzip", stored[:first]) == raw[:raw_size]


def test_parts_are_sent_without_checksums_and_with_a_warning_if_md5_fails(
    node: SnapshotNode, upload: PendingUpload
) -> None:
    """In FIPS mode, md5sum exists but refuses to run."""
    result = node.program(upload, stubs={"md5sum": "echo 'md5sum: Operation not permitted' >&2; exit 1"}).run()
    assert result.exit_code == 0, result
    assert len(result.report["warnings"]) == 1
    assert hashlib.sha256(upload.complete()).hexdigest() == result.report["object_sha256"]


def test_upload_works_without_openssl_and_with_an_older_zstd(node: SnapshotNode, upload: PendingUpload) -> None:
    old_zstd = 'case "$*" in *single*) echo "Incorrect parameter" >&2; exit 1 ;; esac; exec /usr/bin/zstd "$@"'
    result = node.program(upload, stubs={"zstd": old_zstd, "openssl": "exit 127"}).run()
    assert result.exit_code == 0, result
    raw = decompress("zstd", upload.complete())
    assert result.report["sha256"] == raw[-32:].hex() == hashlib.sha256(raw[:-32]).hexdigest()


@pytest.mark.parametrize(
    ("environment", "line"),
    [
        ({"http_proxy": "URL"}, "# none"),
        ({"HTTP_PROXY": "URL"}, "http_proxy=http://127.0.0.1:1"),
        ({}, 'HTTP_PROXY="URL"'),
        ({}, "export http_proxy='URL'  "),
    ],
)
def test_proxy_from_the_environment_or_the_environment_file_is_used(
    node: SnapshotNode, upload: PendingUpload, s3_url: str, environment: dict[str, str], line: str
) -> None:
    """curl sends the absolute URL to a proxy, so the proxy's log shows that it was used."""
    with fault_proxy(s3_url, []) as proxy:
        file = node.folder / "environment"
        file.write_text(f"PATH=/nowhere\n{line.replace('URL', proxy.url)}\nLANG=C\n")
        variables = {name: value.replace("URL", proxy.url) for name, value in environment.items()}
        result = node.program(
            upload, environment=variables, environment_file=str(file), **node.saved_file_values()
        ).run()
        assert result.exit_code == 0, result
        # A part that took too long on a loaded machine is sent again, to the same URL.
        assert len(set(proxy.requests)) == 1 + result.report["parts"]
        assert all(f" {s3_url}/" in request for request in proxy.requests)


def test_host_listed_in_no_proxy_is_reached_directly(node: SnapshotNode, upload: PendingUpload) -> None:
    file = node.folder / "environment"
    file.write_text("http_proxy=http://user:pass@127.0.0.1:1\nNO_PROXY=localhost,127.0.0.1\n")
    assert node.program(upload, environment_file=str(file), **node.saved_file_values()).run().exit_code == 0


def test_unreachable_proxy_is_named_without_its_password(node: SnapshotNode, upload: PendingUpload) -> None:
    proxy = {"http_proxy": "http://user:s3cr3t@127.0.0.1:1/"}
    result = node.program(upload, environment=proxy).run()
    assert result.code == "upload_unreachable"
    assert "the proxy 127.0.0.1:1 is set" in result.report["message"]
    assert "s3cr3t" not in str(result)


def test_old_leftovers_in_the_data_directory_are_removed_and_recent_ones_kept(
    node: SnapshotNode, upload: PendingUpload
) -> None:
    program = node.program(upload, **node.saved_file_values())
    old, recent, foreign = (node.data / name for name in ("holdfast-a.db.part", "holdfast-b.db", "member.db"))
    for path in (old, recent, foreign):
        path.touch()
    for path in (old, foreign):
        os.utime(path, (1_700_000_000, 1_700_000_000))
    assert program.run().exit_code == 0
    assert (old.exists(), recent.exists(), foreign.exists()) == (False, True, True)


def test_progress_is_reported_in_database_bytes(node: SnapshotNode, upload: PendingUpload) -> None:
    slow_curl = 'case "$*" in *plan*) ;; *) sleep 1 ;; esac; exec /usr/bin/curl "$@"'
    program = node.program(upload, stubs={"curl": slow_curl})
    with program.start() as process:
        progress = program.folder / "progress"
        wait_for(progress.exists, "progress")
        first = [int(number) for number in progress.read_text().split()]
        process.communicate(timeout=60)
    last = [int(number) for number in progress.read_text().split()]
    assert first[0] < last[0] == last[1] == first[1]
