"""Fill a local etcd for tests, the demo and benchmarks. Never used on a cluster that Holdfast backs up."""

from collections.abc import Iterable, Iterator
from itertools import batched

import grpc
from google.protobuf.message import Message

from holdfast.adapters.etcd import methods
from holdfast.adapters.etcd import rpc_pb2 as rpc
from holdfast.adapters.etcd.connection import open_channel
from holdfast.adapters.etcd.failures import failure_of
from holdfast.models.credentials import EtcdTls

# Stay within etcd's default limits of 128 operations per transaction and 1.5 MiB per request.
MAX_OPERATIONS = 128
MAX_REQUEST_BYTES = 1_000_000
_DEADLINE_S = 30.0


class EtcdWriter:
    def __init__(self, endpoint: str, tls: EtcdTls) -> None:
        self._endpoint = endpoint
        self._tls = tls

    def put_many(self, pairs: Iterable[tuple[bytes, bytes]]) -> int:
        """Write in the largest transactions that etcd allows, and return the final revision (0 for no pairs).

        A key must not repeat within 128 consecutive pairs.
        """
        revision = 0
        with open_channel(self._endpoint, self._tls, None) as channel:
            for batch in _transactions(pairs):
                operations = [rpc.RequestOp(request_put=rpc.PutRequest(key=key, value=value)) for key, value in batch]
                response = self._call(channel, methods.TXN, rpc.TxnRequest(success=operations))
                revision = response.header.revision
        return revision

    def put(self, key: bytes, value: bytes) -> int:
        with open_channel(self._endpoint, self._tls, None) as channel:
            return self._call(channel, methods.PUT, rpc.PutRequest(key=key, value=value)).header.revision

    def delete_prefix(self, prefix: bytes) -> int:
        """Delete the keys with this prefix and return how many were deleted."""
        key, range_end = methods.key_range(prefix)
        with open_channel(self._endpoint, self._tls, None) as channel:
            request = rpc.DeleteRangeRequest(key=key, range_end=range_end)
            return self._call(channel, methods.DELETE_RANGE, request).deleted

    def compact(self, revision: int) -> None:
        """Compact, and wait until the old revisions are physically removed."""
        with open_channel(self._endpoint, self._tls, None) as channel:
            self._call(channel, methods.COMPACT, rpc.CompactionRequest(revision=revision, physical=True))

    def _call[Q: Message, R: Message](self, channel: grpc.Channel, method: methods.Unary[Q, R], request: Q) -> R:
        try:
            return method.on(channel)(request, timeout=_DEADLINE_S)
        except grpc.RpcError as error:
            raise failure_of(self._endpoint, error) from error


def _transactions(pairs: Iterable[tuple[bytes, bytes]]) -> Iterator[list[tuple[bytes, bytes]]]:
    for chunk in batched(pairs, MAX_OPERATIONS, strict=False):
        batch: list[tuple[bytes, bytes]] = []
        size = 0
        for key, value in chunk:
            pair_size = len(key) + len(value)
            if batch and size + pair_size > MAX_REQUEST_BYTES:
                yield batch
                batch, size = [], 0
            batch.append((key, value))
            size += pair_size
        yield batch
