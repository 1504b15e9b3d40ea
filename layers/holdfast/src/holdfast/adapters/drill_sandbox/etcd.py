"""The throw-away etcd: its flags, and a gRPC client for it."""

from collections.abc import Iterator
from pathlib import Path

import grpc
from google.protobuf.message import Message

from holdfast.adapters.drill_sandbox.certificate import CERTIFICATE, KEY
from holdfast.adapters.drill_sandbox.process import POLL_S, Deadline, Process
from holdfast.adapters.etcd import rpc_pb2 as rpc
from holdfast.adapters.etcd.failures import status_of
from holdfast.adapters.etcd.methods import ALARM, HASH_KV, PUT, RANGE, WATCH_PATH, Unary, key_range
from holdfast.errors import DamagedError, HoldfastError, TransientError
from holdfast.models.etcd import HashKV

_MEMBER_FLAGS = ("--name=drill", "--data-dir=data")
# Never contacted: the member has no peers.
_PEER_URL = "https://127.0.0.1:2380"
# The cluster's own quota is unknown, and etcd's default of 2 GiB would reject writes to a larger database.
_QUOTA_BYTES = 64 << 30
_PAGE_KEYS = 50
_HEALTH_REQUEST = rpc.RangeRequest(key=b"health", count_only=True)
_CHANNEL_OPTIONS = (
    ("grpc.enable_http_proxy", 0),
    ("grpc.max_receive_message_length", -1),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 100),
)


def restore_flags(token: str, bump: int) -> list[str]:
    """Return the flags that `restore/rebuild.sh` passes in a real restore, adapted to a single-member cluster."""
    return [
        *_MEMBER_FLAGS,
        f"--initial-cluster=drill={_PEER_URL}",
        f"--initial-cluster-token={token}",
        f"--initial-advertise-peer-urls={_PEER_URL}",
        *([f"--bump-revision={bump}", "--mark-compacted"] if bump else []),
    ]


def etcd_flags(client_port: int, peer_port: int) -> list[str]:
    tls = (f"cert-file={CERTIFICATE}", f"key-file={KEY}", f"trusted-ca-file={CERTIFICATE}", "client-cert-auth")
    return [
        *_MEMBER_FLAGS,
        f"--listen-client-urls=https://127.0.0.1:{client_port}",
        f"--advertise-client-urls=https://127.0.0.1:{client_port}",
        f"--listen-peer-urls=https://127.0.0.1:{peer_port}",
        f"--initial-advertise-peer-urls={_PEER_URL}",
        f"--quota-backend-bytes={_QUOTA_BYTES}",
        *(f"--{side}{flag}" for side in ("", "peer-") for flag in tls),
    ]


class EtcdClient:
    """Implements `RestoredEtcd`."""

    def __init__(self, process: Process, port: int, directory: Path, deadline: Deadline) -> None:
        self._process, self._deadline = process, deadline
        certificate = (directory / CERTIFICATE).read_bytes()
        credentials = grpc.ssl_channel_credentials(certificate, (directory / KEY).read_bytes(), certificate)
        self._channel = grpc.secure_channel(f"ipv4:127.0.0.1:{port}", credentials, _CHANNEL_OPTIONS)

    def close(self) -> None:
        self._channel.close()

    def wait_until_ready(self) -> None:
        while self._process.wait(POLL_S) is None:
            try:
                RANGE.on(self._channel)(_HEALTH_REQUEST, timeout=self._deadline.seconds_left())
            except grpc.RpcError as error:
                if error.code() != grpc.StatusCode.UNAVAILABLE:
                    raise self._failure(error) from error
            else:
                return
        raise DamagedError("drill_restore_failed", self._process.exit_reason())

    def revision(self) -> int:
        return self._call(RANGE, _HEALTH_REQUEST).header.revision

    def alarms(self) -> list[str]:
        return sorted({rpc.AlarmType.Name(each.alarm) for each in self._call(ALARM, rpc.AlarmRequest()).alarms})

    def hash_kv(self, revision: int) -> HashKV | None:
        # First ask for the current revision by passing 0. Older etcd releases reject an explicit revision that equals
        # the compact revision, even if it is the current one.
        response = self._call(HASH_KV, rpc.HashKVRequest())
        if response.header.revision != revision:
            try:
                response = HASH_KV.on(self._channel)(
                    rpc.HashKVRequest(revision=revision), timeout=self._deadline.seconds_left()
                )
            except grpc.RpcError as error:
                if "compacted" in (error.details() or ""):
                    return None
                raise self._failure(error) from error
        return HashKV(hash=response.hash, revision=revision, compact_revision=response.compact_revision)

    def count(self, key: bytes, revision: int, *, prefix: bool) -> int:
        start, end = key_range(key) if prefix else (key, b"")
        return self._call(RANGE, rpc.RangeRequest(key=start, range_end=end, revision=revision, count_only=True)).count

    def items(self, prefix: bytes, revision: int = 0) -> Iterator[tuple[bytes, bytes]]:
        start, end = key_range(prefix)
        while True:
            page = self._call(RANGE, rpc.RangeRequest(key=start, range_end=end, revision=revision, limit=_PAGE_KEYS))
            yield from ((each.key, each.value) for each in page.kvs)
            if not page.more:
                return
            start = page.kvs[-1].key + b"\0"

    def put(self, key: bytes, value: bytes) -> int:
        return self._call(PUT, rpc.PutRequest(key=key, value=value)).header.revision

    def watch(self, key: bytes, revision: int) -> bytes | None:
        request = rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=key, start_revision=revision))
        call = self._channel.stream_stream(WATCH_PATH, rpc.WatchRequest.SerializeToString, rpc.WatchResponse.FromString)
        stream = call(iter([request]), timeout=self._deadline.seconds_left())
        try:
            response = next((each for each in stream if each.events or each.canceled), None)
        except grpc.RpcError as error:
            raise self._failure(error) from error
        finally:
            stream.cancel()  # type: ignore[no-untyped-call]
        return response.events[0].kv.value if response and response.events else None

    def _call[Q: Message, R: Message](self, method: Unary[Q, R], request: Q) -> R:
        try:
            return method.on(self._channel)(request, timeout=self._deadline.seconds_left())
        except grpc.RpcError as error:
            raise self._failure(error) from error

    def _failure(self, error: grpc.RpcError) -> HoldfastError:
        if status_of(error) == grpc.StatusCode.DEADLINE_EXCEEDED:
            return self._deadline.error()
        if self._process.wait(1) is not None:
            return DamagedError("drill_restore_failed", self._process.exit_reason())
        if error.code() == grpc.StatusCode.UNAVAILABLE:
            return TransientError("drill_timeout", f"the restored etcd did not respond: {error.details()}")
        return DamagedError("drill_restore_failed", f"the restored etcd rejected a request: {error.details()}")
