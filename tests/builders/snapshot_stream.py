"""Valid and broken snapshot streams, as an etcd member would send them."""

import gzip
import hashlib
import random
from collections.abc import Iterable, Iterator

import zstandard

from holdfast.adapters.etcd import rpc_pb2 as rpc

PAGE = 4096
BLOB = 32 * 1024


def database(pages: int, *, seed: int = 1) -> bytes:
    """Return incompressible bytes the size of `pages` pages. They are not a real database."""
    return random.Random(seed).randbytes(pages * PAGE)


def snapshot(body: bytes) -> bytes:
    return body + hashlib.sha256(body).digest()


def blobs(data: bytes, *, size: int = BLOB) -> Iterator[bytes]:
    for start in range(0, len(data), size):
        yield data[start : start + size]


def node_stream(data: bytes, member_id: int, compression: str = "zstd") -> bytes:
    """Return what node_scripts/stream.sh prints for this snapshot."""
    status = rpc.StatusResponse(header=rpc.ResponseHeader(member_id=member_id))
    responses = (status, *(rpc.SnapshotResponse(blob=blob) for blob in blobs(data)))
    messages = (response.SerializeToString() for response in responses)
    body = b"".join(len(message).to_bytes(5) + message for message in messages)
    return zstandard.compress(body, 1) if compression == "zstd" else gzip.compress(body, 1)


def broken_after(data: bytes, position: int, error: BaseException) -> Iterator[bytes]:
    """Yield the blobs before `position`, then raise `error`."""
    yield from blobs(data[:position])
    raise error


def large_snapshot(megabytes: int) -> Iterable[bytes]:
    """Generate a snapshot of this size with a valid hash, lazily. Every blob is half noise and half zeros."""
    noise = random.Random(7).randbytes(BLOB // 2)
    digest = hashlib.sha256()
    for number in range(megabytes * 1024 * 1024 // BLOB):
        blob = number.to_bytes(8, "big") + noise[8:] + bytes(BLOB // 2)
        digest.update(blob)
        yield blob
    yield digest.digest()
