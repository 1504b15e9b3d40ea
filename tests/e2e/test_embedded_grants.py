"""Presigned uploads to a store that validates them, sent with curl as a node would send them."""

import os
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest
from pydantic import SecretStr

from builders.presigned_urls import PresignedStore, md5_of, over_s3
from holdfast.adapters.storage.base import SentPart
from holdfast.adapters.storage.checksums import sha256_digest
from holdfast.backup.stored_head import check_stored
from holdfast.errors import PermanentError
from holdfast.models.backup import SnapshotObject

pytestmark = pytest.mark.exhaustive
MIB = 1024 * 1024
KEY = "prod-1/some backup/snapshot.db.zst"
BODIES = (os.urandom(5 * MIB), b"the rest")


@pytest.fixture
def store(s3_url: str) -> PresignedStore:
    return over_s3(s3_url, versioned=True)


def curl(url: SecretStr, body: bytes, folder: Path, *, content_md5: str | None = None) -> str:
    """Upload `body` and return the HTTP status.

    As on a node, the URL is passed in a file to keep it out of the argument list.
    """
    (folder / "body").write_bytes(body)
    options = f'url = "{url.get_secret_value()}"\nheader = "Content-MD5: {content_md5 or md5_of(body)}"\n'
    (folder / "options").write_text(options)
    command = ["curl", "-sS", "-T", "body", "-K", "options", "-o", "answer", "-w", "%{http_code}"]
    return subprocess.run(command, cwd=folder, check=True, capture_output=True, text=True).stdout


def upload_parts(store: PresignedStore, folder: Path) -> tuple[str, tuple[SentPart, ...]]:
    upload_id = store.grants.begin_upload(KEY, content_type="application/zstd")
    urls = store.grants.part_urls(KEY, upload_id, len(BODIES), expires_s=60)
    assert [curl(url, body, folder) for url, body in zip(urls, BODIES, strict=True)] == ["200", "200"]
    return upload_id, store.grants.sent_parts(KEY, upload_id)


def snapshot_object(checksum: str) -> SnapshotObject:
    body = b"".join(BODIES)
    digest = sha256_digest(body).hex()
    now = datetime.now(UTC)
    return SnapshotObject(
        key=KEY,
        size=len(body),
        object_sha256=digest,
        raw_size=len(body),
        sha256=digest,
        checksum=checksum,
        compression="zstd",
        version_id=None,
        started_at=now,
        finished_at=now,
    )


def test_parts_uploaded_with_curl_pass_the_seal_check(store: PresignedStore, tmp_path: Path) -> None:
    upload_id, parts = upload_parts(store, tmp_path)
    assert [(part.number, part.size) for part in parts] == [(1, 5 * MIB), (2, 8)]
    completed = store.grants.complete_upload(KEY, upload_id, parts)
    info = store.reader.head(KEY)
    assert (completed.checksum, completed.version_id) == (info.checksum, info.version_id)
    assert completed.checksum.startswith("etag:")
    assert completed.version_id
    check_stored(store.reader, snapshot_object(completed.checksum))
    assert store.reader.read(KEY) == b"".join(BODIES)


def test_completing_an_upload_twice_returns_the_same_object(store: PresignedStore, tmp_path: Path) -> None:
    upload_id, parts = upload_parts(store, tmp_path)
    first = store.grants.complete_upload(KEY, upload_id, parts)
    assert store.grants.complete_upload(KEY, upload_id, parts) == first


def test_aborted_upload_is_gone(store: PresignedStore, tmp_path: Path) -> None:
    upload_id, parts = upload_parts(store, tmp_path)
    (late_url,) = store.grants.part_urls(KEY, upload_id, 1, expires_s=60)
    store.grants.abort_upload(KEY, upload_id)
    store.grants.abort_upload(KEY, upload_id)
    for call in (
        lambda: store.grants.sent_parts(KEY, upload_id),
        lambda: store.grants.complete_upload(KEY, upload_id, parts),
    ):
        with pytest.raises(PermanentError) as error:
            call()
        assert error.value.code == "upload_gone"
    assert curl(late_url, b"late", tmp_path) == "404"
    assert store.unfinished() == 0


def test_part_corrupted_in_transit_is_refused(store: PresignedStore, tmp_path: Path) -> None:
    upload_id = store.grants.begin_upload(KEY, content_type="application/zstd")
    (url,) = store.grants.part_urls(KEY, upload_id, 1, expires_s=60)
    assert curl(url, b"changed", tmp_path, content_md5=md5_of(b"sent")) == "400"
    assert store.grants.sent_parts(KEY, upload_id) == ()


@pytest.mark.usefixtures("lenient_signer")
def test_expired_and_altered_urls_are_refused(store: PresignedStore, tmp_path: Path) -> None:
    assert curl(store.grants.put_url(KEY, expires_s=-1), b"late", tmp_path) == "403"
    altered_url = SecretStr(
        store.grants.put_url(KEY, expires_s=60).get_secret_value().replace("some%20backup", "other")
    )
    assert curl(altered_url, b"elsewhere", tmp_path) == "403"
    assert list(store.reader.list("")) == []


def test_object_is_written_and_read_through_presigned_urls(store: PresignedStore, tmp_path: Path) -> None:
    assert curl(store.grants.put_url(KEY, expires_s=60), b"a bundle", tmp_path) == "200"
    assert store.reader.read(KEY) == b"a bundle"
    assert store.send(store.grants.read_url(KEY, expires_s=60), None) == (200, b"a bundle")


def test_parts_are_listed_across_pages(store: PresignedStore) -> None:
    upload_id = store.grants.begin_upload(KEY, content_type="application/zstd")
    for url in store.grants.part_urls(KEY, upload_id, 1002, expires_s=600):
        assert store.send(url, b"x")[0] == 200
    parts = store.grants.sent_parts(KEY, upload_id)
    assert [part.number for part in parts] == list(range(1, 1003))
    store.grants.abort_upload(KEY, upload_id)
