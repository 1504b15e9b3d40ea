"""Contract for presigned uploads, in memory, in a data folder and over S3. tests/interop adds stricter stores."""

import contextlib
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from builders.presigned_urls import (
    BODIES,
    KEY,
    PresignedStore,
    in_folder,
    in_memory,
    md5_of,
    over_s3,
    relayed,
    upload_parts,
)
from holdfast.errors import PermanentError

MAKERS: dict[str, Callable[[str], PresignedStore]] = {
    "memory": lambda _: in_memory(),
    "wrapped": lambda _: in_memory(faulty=True),
    "s3": over_s3,
    "versioned": lambda url: over_s3(url, versioned=True),
    "without-checksums": lambda url: over_s3(url, checksums="none"),
}


@pytest.fixture(params=[*MAKERS, "folder", "relayed-s3"])
def store(request: pytest.FixtureRequest, s3_url: str, tmp_path: Path) -> PresignedStore:
    if request.param == "folder":
        return in_folder(tmp_path)
    if request.param == "relayed-s3":
        return replace(over_s3(s3_url), send=partial(relayed, tmp_path))
    return MAKERS[request.param](s3_url)


def test_parts_uploaded_by_url_become_the_object(store: PresignedStore) -> None:
    upload_id, parts = upload_parts(store)
    assert [(part.number, part.size) for part in parts] == [(1, len(BODIES[0])), (2, len(BODIES[1]))]
    assert list(store.reader.list("prod-1/")) == []
    store.grants.complete_upload(KEY, upload_id, parts)
    assert store.reader.read(KEY) == b"".join(BODIES)
    assert store.unfinished() == 0


def test_a_completed_upload_and_a_later_head_agree(store: PresignedStore) -> None:
    completed = store.grants.complete_upload(KEY, *upload_parts(store))
    info = store.reader.head(KEY)
    assert (completed.checksum, completed.version_id) == (info.checksum, info.version_id)
    assert completed.checksum.endswith("-2")


def test_unlisted_part_is_never_in_the_object(store: PresignedStore) -> None:
    """S3 leaves it out; Ceph RADOS Gateway refuses to complete."""
    upload_id, parts = upload_parts(store)
    with contextlib.suppress(PermanentError):
        store.grants.complete_upload(KEY, upload_id, parts[:1])
    found = [store.reader.read(info.key) for info in store.reader.list("")]
    assert found in ([BODIES[0]], [])


def test_a_part_that_was_sent_again_counts_once(store: PresignedStore) -> None:
    upload_id = store.grants.begin_upload(KEY, content_type="application/zstd")
    (url,) = store.grants.part_urls(KEY, upload_id, 1, expires_s=60)
    assert [store.send(url, body)[0] for body in (b"first", b"again")] == [200, 200]
    parts = store.grants.sent_parts(KEY, upload_id)
    assert [(part.number, part.size) for part in parts] == [(1, 5)]
    store.grants.complete_upload(KEY, upload_id, parts)
    assert store.reader.read(KEY) == b"again"


def test_new_upload_has_no_parts(store: PresignedStore) -> None:
    assert store.grants.sent_parts(KEY, store.grants.begin_upload(KEY, content_type="application/zstd")) == ()


def test_completing_twice_returns_the_same_object(store: PresignedStore) -> None:
    upload_id, parts = upload_parts(store)
    first = store.grants.complete_upload(KEY, upload_id, parts)
    assert store.grants.complete_upload(KEY, upload_id, parts) == first


def test_an_upload_may_be_aborted_twice_and_leaves_nothing(store: PresignedStore) -> None:
    upload_id, _ = upload_parts(store)
    store.grants.abort_upload(KEY, upload_id)
    store.grants.abort_upload(KEY, upload_id)
    assert store.unfinished() == 0
    assert list(store.reader.list("")) == []


def test_one_object_is_put_and_read_by_url(store: PresignedStore) -> None:
    put = store.grants.put_url(KEY, expires_s=60)
    assert store.send(put, b"a bundle", content_md5=md5_of(b"a bundle"))[0] == 200
    assert store.reader.read(KEY) == b"a bundle"
    assert store.send(store.grants.read_url(KEY, expires_s=60), None) == (200, b"a bundle")


def test_url_of_a_missing_object_returns_404(store: PresignedStore) -> None:
    assert store.send(store.grants.read_url("never/there", expires_s=60), None)[0] == 404


def test_printing_a_url_does_not_reveal_it(store: PresignedStore) -> None:
    url = store.grants.put_url(KEY, expires_s=60)
    assert "snapshot" in url.get_secret_value()
    assert "snapshot" not in f"{url!r} {url}"
