"""A key is routed to its own cluster's store and folder, never to another cluster's."""

import pytest

from builders.stores import storage
from doubles.memory_grants import MemoryGrants
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.storage.routing import SPEC_TTL_S, RoutedBucket, RoutedGrants, SpecCache, StorageLocation
from holdfast.errors import PermanentError, TransientError
from holdfast.models.storage import StorageSpec


def two_stores() -> tuple[RoutedBucket, MemoryBucket, MemoryBucket]:
    """Return a bucket that routes "lab" to a folder in its own store, and other clusters to the installation's."""
    own, default = MemoryBucket("own"), MemoryBucket("installation")
    return (
        RoutedBucket(lambda id_: StorageLocation(own, "team/etcd") if id_ == "lab" else StorageLocation(default)),
        own,
        default,
    )


def test_each_cluster_uses_its_own_store_and_the_folder_is_hidden() -> None:
    bucket, own, default = two_stores()
    for key in ("lab/a", "lab/b/c", "prod-1/a"):
        bucket.put(key, key.encode())
    assert sorted(own.objects) == ["team/etcd/lab/a", "team/etcd/lab/b/c"]
    assert sorted(default.objects) == ["prod-1/a"]
    assert [info.key for info in bucket.list("lab/")] == ["lab/a", "lab/b/c"]
    assert list(bucket.folders("lab/")) == ["lab/b/"]
    assert (bucket.head("lab/a").key, bucket.read("lab/b/c")) == ("lab/a", b"lab/b/c")
    assert bucket.remove(["lab/a", "prod-1/a", "lab/b/c", "lab/none"]) == 3
    assert not own.objects
    assert not default.objects


def test_uploads_start_and_abort_in_the_clusters_store() -> None:
    bucket, own, default = two_stores()
    bucket.start_upload("lab/x")
    bucket.start_upload("prod-1/x")
    assert bucket.abort_uploads("lab/") == 1
    assert (own.unfinished, len(default.unfinished)) == ([], 1)


@pytest.mark.parametrize("key", ["", "lab", "/lab/a", "../lab/a", "Lab/a", "./lab/a", "-a/b"])
def test_key_without_a_cluster_id_is_rejected(key: str) -> None:
    bucket, _, _ = two_stores()
    for call in (bucket.read, bucket.list, bucket.abort_uploads, lambda each: bucket.remove([each])):
        with pytest.raises(PermanentError) as error:
            call(key)
        assert error.value.code == "storage_key_unrouted"


def test_urls_are_presigned_for_the_clusters_store_and_folder() -> None:
    own, default = MemoryGrants(MemoryBucket("own")), MemoryGrants(MemoryBucket("installation"))
    grants = RoutedGrants(lambda id_: StorageLocation(own, "team") if id_ == "lab" else StorageLocation(default))
    assert grants.put_url("lab/x", expires_s=9).get_secret_value().startswith("memory://own/team/lab/x?")
    assert grants.read_url("prod-1/x", expires_s=9).get_secret_value().startswith("memory://installation/prod-1/x?")


class Clock:
    now = 0.0

    def __call__(self) -> float:
        return self.now


def test_spec_is_cached_for_one_minute() -> None:
    lookups: list[str] = []
    clock, current = Clock(), storage()

    def lookup(cluster_id: str) -> StorageSpec:
        lookups.append(cluster_id)
        return current

    specs = SpecCache(lookup, clock=clock)
    assert [specs("lab"), specs("lab"), specs("prod-1")] == [current] * 3
    assert lookups == ["lab", "prod-1"]
    current = storage(bucket="other")
    clock.now = SPEC_TTL_S - 1
    assert specs("lab").bucket == "snapshots"
    clock.now = SPEC_TTL_S
    assert specs("lab").bucket == "other"


def test_registry_error_does_not_fall_back_to_the_default_store() -> None:
    errors = iter([TransientError("state_unavailable", "on demand")])

    def lookup(_: str) -> StorageSpec:
        for error in errors:
            raise error
        return storage()

    specs = SpecCache(lookup)
    with pytest.raises(TransientError):
        specs("lab")
    assert specs("lab") == storage()
