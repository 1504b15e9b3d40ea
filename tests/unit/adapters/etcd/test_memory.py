"""The double fails as instructed. The pipeline's tests rely on that."""

import hashlib

import pytest

from builders.etcd_facts import endpoint, etcd_facts
from doubles.memory_etcd import (
    CutBeforeHash,
    EndsAfter,
    FailsAfter,
    FailsBefore,
    FakeEtcdCluster,
    FlippedBit,
    SnapshotFault,
)
from holdfast.errors import PermanentError, TransientError

BODY = bytes(range(256)) * 400
FILE = BODY + hashlib.sha256(BODY).digest()


def read(fault: SnapshotFault | None) -> bytes:
    cluster = FakeEtcdCluster(etcd_facts(), snapshot_file=FILE, fault=fault)
    with cluster.snapshot(endpoint(1)) as blobs:
        return b"".join(blobs)


def test_without_a_fault_the_file_is_intact() -> None:
    assert read(None) == FILE


def test_fails_before_the_first_byte() -> None:
    with pytest.raises(PermanentError) as caught:
        read(FailsBefore(PermanentError("etcd_untrusted", "no")))
    assert caught.value.code == "etcd_untrusted"


def test_fails_after_a_given_number_of_bytes() -> None:
    fault = FailsAfter(50_000, TransientError("etcd_stream_stalled", "no data"))
    cluster = FakeEtcdCluster(etcd_facts(), snapshot_file=FILE, fault=fault)
    received: list[bytes] = []
    with cluster.snapshot(endpoint(1)) as blobs, pytest.raises(TransientError):
        received.extend(blobs)
    assert b"".join(received) == FILE[:50_000]
    assert cluster.open_streams == 0


def test_ends_early_without_an_error() -> None:
    assert read(EndsAfter(1_000)) == FILE[:1_000]


def test_omits_the_hash() -> None:
    assert read(CutBeforeHash()) == BODY


@pytest.mark.parametrize("offset", [0, 70_000, -1])
def test_flips_one_bit(offset: int) -> None:
    damaged = read(FlippedBit(offset))
    differing = [index for index, (one, other) in enumerate(zip(damaged, FILE, strict=True)) if one != other]
    assert differing == [offset % len(FILE)]


def test_facts_can_raise_an_error() -> None:
    with pytest.raises(TransientError):
        FakeEtcdCluster(TransientError("etcd_unreachable", "refused")).facts()


def test_calls_are_recorded() -> None:
    cluster = FakeEtcdCluster(etcd_facts(), keys=("/a/1", "/a/2", "/b"))
    cluster.facts()
    assert cluster.key_count(endpoint(2), "/a/") == 2
    assert cluster.calls == ["facts", f"key_count {endpoint(2)}"]
