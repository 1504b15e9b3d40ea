"""A backup's replica in another bucket. The tests copy the objects themselves, because only real S3 replicates."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from builders.moto_aws import moto_aws
from builders.services import MemoryServices
from builders.single_backup import CLUSTER, one_backup, only_backup
from holdfast.adapters.storage.base import ObjectInfo
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.copies import copy_state
from holdfast.common.naming import MANIFEST, SNAPSHOT, backup_key
from holdfast.errors import PermanentError


class Replicating(MemoryBucket):
    """A bucket whose replication status is set by the test."""

    status = "COMPLETED"

    def head(self, key: str) -> ObjectInfo:
        return replace(super().head(key), replication=self.status)


@pytest.fixture
def copied() -> MemoryServices:
    services = one_backup()
    source = Replicating("snapshots", clock=services.clock)
    source.objects = services.bucket.objects
    services.bucket = source
    services.copy_bucket = MemoryBucket("copies")
    services.copy_bucket.objects = dict(source.objects)
    return services


def state(services: MemoryServices) -> str:
    return copy_state(services, CLUSTER, only_backup(services)).kind


def key(services: MemoryServices, name: str) -> str:
    return backup_key(CLUSTER, only_backup(services), name)


def test_an_installation_without_replicas_reports_none() -> None:
    assert state(one_backup()) == "none"


def test_a_complete_replica_is_found_and_compared(copied: MemoryServices) -> None:
    found = copy_state(copied, CLUSTER, only_backup(copied))
    assert (found.kind, found.compared) == ("there", True)


@pytest.mark.parametrize("name", [MANIFEST, SNAPSHOT])
def test_an_absent_object_is_pending_or_missing(copied: MemoryServices, name: str) -> None:
    assert copied.copy_bucket
    copied.copy_bucket.remove([key(copied, name)])
    for status, kind in {"PENDING": "pending", "FAILED": "missing", "": "missing", "COMPLETED": "missing"}.items():
        copied.bucket.status = status  # type: ignore[attr-defined]
        assert state(copied) == kind


@pytest.mark.parametrize("name", [MANIFEST, SNAPSHOT])
def test_an_object_with_the_same_size_but_different_bytes_differs(copied: MemoryServices, name: str) -> None:
    assert copied.copy_bucket
    body = bytearray(copied.copy_bucket.read(key(copied, name)))
    body[-2] ^= 1
    copied.copy_bucket.put(key(copied, name), bytes(body))
    assert state(copied) == "differs"


def denied(_: str) -> ObjectInfo:
    raise PermanentError("storage_access_denied", "no")


def test_a_caller_who_may_only_list_confirms_the_sizes(copied: MemoryServices) -> None:
    assert copied.copy_bucket
    copied.copy_bucket.head = copied.copy_bucket.read = denied  # type: ignore[method-assign,assignment]
    found = copy_state(copied, CLUSTER, only_backup(copied))
    assert (found.kind, found.compared) == ("there", False)


def test_denied_access_is_not_mistaken_for_a_missing_replica(copied: MemoryServices) -> None:
    assert copied.copy_bucket
    copied.copy_bucket.list = denied  # type: ignore[method-assign,assignment]
    with pytest.raises(PermanentError) as caught:
        state(copied)
    assert caught.value.code == "storage_access_denied"


@pytest.fixture
def s3() -> Iterator[Any]:
    with moto_aws() as client:
        yield client("s3")


def test_replicas_in_s3_are_compared_by_the_stores_checksums(s3: Any) -> None:
    """Neither moto nor LocalStack replicates, so the test uploads the copies."""
    services = one_backup()
    services.store = services.bucket
    for name in ("source", "copies"):
        s3.create_bucket(Bucket=name, CreateBucketConfiguration={"LocationConstraint": "eu-central-1"})
    manifest, body = load_manifest(services.bucket, CLUSTER, only_backup(services))
    copies = S3Bucket(s3, "copies")
    services.copy_bucket = copies  # type: ignore[assignment]
    assert state(services) == "missing"
    upload = copies.start_upload(manifest.snapshot.key)
    upload.part(1, services.bucket.read(manifest.snapshot.key))
    upload.complete()
    assert state(services) == "missing"
    copies.put(key(services, MANIFEST), body)
    found = copy_state(services, CLUSTER, only_backup(services))
    assert found.kind == "there", found.reason
    copies.put(key(services, MANIFEST), body + b" ")
    assert state(services) == "differs"
