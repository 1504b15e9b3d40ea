"""Behaviour of the presigned-upload double that moto cannot confirm: moto returns 500 or does not validate."""

from datetime import timedelta

import pytest

from builders.presigned_urls import KEY, PresignedStore, in_memory, md5_of, upload_parts
from builders.services import Clock
from doubles.memory_grants import MemoryGrants
from doubles.storage_faults import Fault, FaultyBucket, FaultyGrants, slow_down
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.errors import PermanentError


@pytest.fixture(params=[False, True], ids=["memory", "wrapped"])
def double(request: pytest.FixtureRequest) -> PresignedStore:
    return in_memory(faulty=request.param)


def test_aborted_upload_cannot_be_completed_even_if_an_object_of_another_size_exists(double: PresignedStore) -> None:
    url = double.grants.put_url(KEY, expires_s=60)
    double.send(url, b"another object")
    upload_id, parts = upload_parts(double)
    double.grants.abort_upload(KEY, upload_id)
    with pytest.raises(PermanentError) as error:
        double.grants.complete_upload(KEY, upload_id, parts)
    assert error.value.code == "upload_gone"
    assert double.reader.read(KEY) == b"another object"


def test_aborted_upload_is_reported_as_gone(double: PresignedStore) -> None:
    upload_id, parts = upload_parts(double)
    double.grants.abort_upload(KEY, upload_id)
    for call in (
        lambda: double.grants.sent_parts(KEY, upload_id),
        lambda: double.grants.complete_upload(KEY, upload_id, parts),
    ):
        with pytest.raises(PermanentError) as error:
            call()
        assert error.value.code == "upload_gone"


def test_the_double_refuses_an_expired_url() -> None:
    clock = Clock()
    store = in_memory(clock=clock)
    url = store.grants.put_url(KEY, expires_s=60)
    clock.advance(timedelta(seconds=61))
    assert store.send(url, b"late")[0] == 403
    assert list(store.reader.list("")) == []


def test_double_rejects_a_part_with_a_wrong_checksum() -> None:
    store = in_memory()
    assert store.send(store.grants.put_url(KEY, expires_s=60), b"changed", content_md5=md5_of(b"sent"))[0] == 400


def test_double_rejects_a_url_signed_for_another_method() -> None:
    store = in_memory()
    store.grants.put_url(KEY, expires_s=60)
    assert store.send(store.grants.put_url(KEY, expires_s=60), None)[0] == 403


def test_double_returns_the_injected_statuses_and_then_recovers() -> None:
    grants = MemoryGrants(MemoryBucket())
    url = grants.put_url(KEY, expires_s=60)
    grants.refuse_next(503, 500)
    assert [grants.receive(url, b"x").status for _ in range(3)] == [503, 500, 200]


def test_wrapper_fails_the_selected_call() -> None:
    bucket = MemoryBucket()
    grants = FaultyGrants(FaultyBucket(bucket, [Fault("begin_upload", slow_down, call=2)]), MemoryGrants(bucket))
    grants.begin_upload(KEY, content_type="application/zstd")
    with pytest.raises(Exception, match="SlowDown"):
        grants.begin_upload(KEY, content_type="application/zstd")
    assert len(bucket.unfinished) == 1
