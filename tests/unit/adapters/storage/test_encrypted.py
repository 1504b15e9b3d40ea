"""The encrypted bucket: what callers see of it, and how it tells damage from a missing key."""

import os
from dataclasses import dataclass, field

import pytest
from pyrage import x25519

from holdfast.adapters.storage.encrypted import EncryptedBucket
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.errors import DamagedError, PermanentError, RefusedError


@dataclass
class Keys:
    own: x25519.Identity = field(default_factory=x25519.Identity.generate)

    def identities(self) -> list[x25519.Identity]:
        return [self.own]

    def recipients(self) -> list[x25519.Recipient]:
        return [self.own.to_public(), x25519.Identity.generate().to_public()]


@pytest.mark.parametrize("size", [0, 1, 65535, 65536, 65537, 3 * 65536])
def test_callers_see_the_plain_content_and_size_of_new_and_older_objects(size: int) -> None:
    store, body = MemoryBucket(), os.urandom(size)
    bucket = EncryptedBucket(store, Keys())
    bucket.put("a/new", body)
    store.put("a/older", body)
    upload = bucket.start_upload("a/uploaded")
    upload.part(1, body)
    upload.complete()
    assert all(store.read(key).startswith(b"age-encryption.org/") for key in ("a/new", "a/uploaded"))
    seen = [(info.size, bucket.head(info.key).size, bucket.read(info.key)) for info in bucket.list("a/")]
    assert seen == [(size, size, body)] * 3
    assert bucket.read("a/new", start=size // 3, end=size // 2) == body[size // 3 : size // 2]


def test_a_conditional_put_compares_the_plain_content() -> None:
    bucket = EncryptedBucket(MemoryBucket(), Keys())
    for _ in range(2):
        bucket.put_if_absent("a/b", b"first")
    with pytest.raises(RefusedError, match="object_exists"):
        bucket.put_if_absent("a/b", b"second")


def test_a_missing_key_is_not_damage() -> None:
    store = MemoryBucket()
    EncryptedBucket(store, Keys()).put("a/b", b"ca.key")
    other = EncryptedBucket(store, Keys())
    with pytest.raises(PermanentError, match="recovery_key_missing") as raised:
        other.read("a/b")
    assert not isinstance(raised.value, DamagedError)
    assert other.head("a/b").size == len(b"ca.key")


def test_no_flipped_bit_passes_for_a_missing_key_or_for_the_content() -> None:
    store = MemoryBucket()
    bucket = EncryptedBucket(store, Keys())
    bucket.put("a/b", b"ca.key")
    sound = store.read("a/b")

    def read() -> bytes | None:
        try:
            return bucket.read("a/b")
        except DamagedError:
            return None

    for bit in range(len(sound) * 8):
        store.put("a/b", (int.from_bytes(sound) ^ 1 << bit).to_bytes(len(sound)))
        assert read() != b"ca.key"
