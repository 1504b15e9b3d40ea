"""Snapshots in archives from K3s, RKE, Windows and users are found by content, or refused with a reason."""

import bz2
import gzip
import io
import lzma
import tarfile
import zipfile
from collections.abc import Callable

import pytest
import zstandard

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.messages import mentions
from holdfast.backup import contents
from holdfast.backup.inspect import inspect_stream
from holdfast.errors import HoldfastError
from holdfast.formats.snapshot.compression import decompress_frames
from holdfast.formats.snapshot.stream_compression import BZIP2

SNAPSHOT = with_checksum(etcd_database([put(number, b"/registry/pods/a/%d" % number) for number in range(2, 9)]))
OTHER = with_checksum(etcd_database([put(2, b"/registry/pods/b")]))
OTHER_FILES = {"backup/cluster.yml": b"nodes: []\n", "backup/": b"", "__MACOSX/._snapshot": b"\0\5\x16\7"}
SNAPSHOT_SHA256 = SNAPSHOT[-32:].hex()


def zipped(files: dict[str, bytes], method: int = zipfile.ZIP_DEFLATED) -> bytes:
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w", method) as archive:
        for name, data in files.items():
            archive.writestr(name, data)
    return out.getvalue()


def tarred(files: dict[str, bytes], tar_format: int = tarfile.PAX_FORMAT) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", format=tar_format) as archive:
        for name, data in files.items():
            entry = tarfile.TarInfo(name.rstrip("/"))
            entry.type, entry.size = (tarfile.DIRTYPE if name.endswith("/") else tarfile.REGTYPE), len(data)
            archive.addfile(entry, io.BytesIO(data))
    return out.getvalue()


def inspect_bytes(data: bytes) -> str:
    """Return the SHA-256 of the snapshot, or the code and message of the error."""
    try:
        return inspect_stream(io.BytesIO(data)).sha256
    except HoldfastError as error:
        return f"{error.code}: {error.message}"


ARCHIVES = {
    "K3s": zipped({"etcd-snapshot-node-1-1600000000": SNAPSHOT}),
    "RKE": zipped({**OTHER_FILES, "backup/c-1_2026-12-18T00:00:00Z": SNAPSHOT}),
    "a zip without compression": zipped({"a.db": SNAPSHOT}, zipfile.ZIP_STORED),
    "a tar with the snapshot first": tarred({"snapshot.db": SNAPSHOT, **OTHER_FILES}),
    "a tar with long names": tarred({**OTHER_FILES, "é" * 200: SNAPSHOT}, tarfile.GNU_FORMAT),
    "tar.gz": gzip.compress(tarred({**OTHER_FILES, "x": SNAPSHOT})),
    "tar.xz": lzma.compress(tarred({**OTHER_FILES, "x": SNAPSHOT})),
    "xz": lzma.compress(SNAPSHOT),
    "bzip2": bz2.compress(SNAPSHOT[:5000]) + bz2.compress(SNAPSHOT[5000:]),
    "a compressed snapshot in a zip": zipped({**OTHER_FILES, "snapshot.db.gz": gzip.compress(SNAPSHOT)}),
    "a zip in a tar.gz": gzip.compress(tarred({"artifact.zip": zipped({"x": SNAPSHOT})})),
}


@pytest.mark.parametrize("name", ARCHIVES)
def test_a_snapshot_is_found_in_every_supported_archive(name: str) -> None:
    assert inspect_bytes(ARCHIVES[name]) == SNAPSHOT_SHA256


@pytest.mark.parametrize("name", ARCHIVES)
def test_a_truncated_archive_is_reported(name: str) -> None:
    data = ARCHIVES[name]
    for length in (len(data) // 3, len(data) // 2):
        assert inspect_bytes(data[:length]).partition(":")[0] in ("snapshot_compression_invalid", "snapshot_truncated")


@pytest.mark.parametrize("pack", [zipped, tarred])
def test_an_archive_with_two_snapshots_is_refused(pack: Callable[[dict[str, bytes]], bytes]) -> None:
    result = inspect_bytes(pack({"monday.db": SNAPSHOT, **OTHER_FILES, "tuesday.db": OTHER}))
    assert result == "snapshot_several: the archive holds 2 snapshots: monday.db, tuesday.db"


@pytest.mark.parametrize("pack", [zipped, tarred])
def test_an_archive_without_a_snapshot_is_reported_with_its_files(pack: Callable[[dict[str, bytes]], bytes]) -> None:
    files = {"etc/kubernetes/pki/ca.crt": b"-----BEGIN CERTIFICATE-----\n", "\x1b[2J": b"x"}
    assert mentions(
        inspect_bytes(pack(files)), "snapshot_not_in_archive:", "2 files", "etc/kubernetes/pki/ca.crt", r"'\x1b[2J'"
    )
    assert inspect_bytes(pack({"page.html": b"<html>"})) == "snapshot_foreign: this is a web page"


def test_a_password_protected_file_is_reported() -> None:
    data = bytearray(zipped({"cluster.yml": b"nodes: []\n", "a.db": SNAPSHOT}))
    data[data.rindex(b"PK\3\4") + 6] |= 1
    data[data.rindex(b"PK\1\2") + 8] |= 1
    assert inspect_bytes(bytes(data)) == "snapshot_encrypted: a.db is password-protected"


def test_an_unsupported_compression_method_is_named() -> None:
    result = inspect_bytes(zipped({"a.db": SNAPSHOT}, zipfile.ZIP_BZIP2))
    assert result == "snapshot_packing_unknown: a.db uses an unsupported compression method: bzip2"


def test_nesting_depth_is_limited() -> None:
    data = SNAPSHOT
    for _ in range(contents.MAX_DEPTH):
        data = gzip.compress(data)
    assert inspect_bytes(data) == SNAPSHOT_SHA256
    assert inspect_bytes(gzip.compress(data)).startswith("snapshot_packing_unknown")


def test_an_oversized_tar_header_is_refused() -> None:
    header = tarfile.TarInfo("././@PaxHeader")
    header.type, header.size = tarfile.XHDTYPE, 5 << 20
    assert inspect_bytes(header.tobuf(tarfile.USTAR_FORMAT) + bytes(5 << 20)).startswith("snapshot_compression_invalid")


def test_data_beyond_the_declared_database_size_is_not_unpacked() -> None:
    data = zstandard.compress(SNAPSHOT) + zstandard.compress(bytes(70 << 20))
    assert inspect_bytes(data).startswith("snapshot_too_large")


def test_bzip2_is_decompressed_in_bounded_pieces() -> None:
    pieces = list(decompress_frames(BZIP2, [bz2.compress(bytes(3 << 20))]))
    assert sum(map(len, pieces)) == 3 << 20
    assert max(map(len, pieces)) <= 1 << 20
