"""Read a member's snapshot through the SSH connection to its node, which writes no file (node_scripts/stream.sh).

Only a data folder does that. A Lambda function cannot keep the connection for long enough.
"""

import gzip
import io
import logging
import zlib
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing, contextmanager
from datetime import datetime

import zstandard

from holdfast.adapters.transports.base import Transport
from holdfast.adapters.transports.steps import assignments
from holdfast.backup.rules.node_requirements import compression_of
from holdfast.backup.rules.streaming import MAX_STREAM_S, is_too_slow, stream_limit_s
from holdfast.common.text.figures import human_bytes
from holdfast.distributions.base import Distribution
from holdfast.errors import HoldfastError
from holdfast.formats.kubernetes.wire import fields
from holdfast.formats.snapshot.chunk_reader import ChunkReader
from holdfast.models.backup import Compression
from holdfast.models.cluster import ClusterSpec
from holdfast.models.node import NodeSurvey
from holdfast.models.text import sanitize
from holdfast.runs.services import Services

_LOG = logging.getLogger(__name__)
# A gRPC message starts with a flag and a length of four bytes. etcd sends 32 KiB in each.
_PREFIX_BYTES, _MAX_MESSAGE_BYTES = 5, 4 * 1024**2
# The numbers of StatusResponse.header, ResponseHeader.member_id and SnapshotResponse.blob (etcd/rpc.proto).
_HEADER, _MEMBER_ID, _BLOB = 1, 2, 3


class StreamError(Exception):
    """Why a node did not stream a snapshot. The error of the transport, if any, is its cause."""


def can_stream(services: Services, spec: ClusterSpec, driver: Distribution, surveys: Iterable[NodeSurvey]) -> bool:
    """Return whether the cluster's backups try to stream their snapshot."""
    if not services.streams_snapshots:
        return False
    if spec.transport.kind != "ssh":
        _LOG.debug("not streaming the snapshots of %s: its transport is %s", spec.id, spec.transport.kind)
        return False
    if not any(driver.stream_snapshot(survey) for survey in surveys if survey.etcd):
        _LOG.debug("not streaming the snapshots of %s: they are not plain snapshots of an etcd on a node", spec.id)
        return False
    return True


@contextmanager
def snapshot_stream(
    transport: Transport,
    driver: Distribution,
    survey: NodeSurvey,
    member_id: str,
    expected_bytes: int,
    clock: Callable[[], datetime],
    *,
    may_be_slow: bool = False,
) -> Iterator[Iterator[bytes]]:
    """Yield the snapshot's blobs, or raise StreamError. Only the trailing hash proves that they are complete.

    A stream that `may_be_slow` has only the longest time limit.
    """
    command = driver.stream_snapshot(survey)
    if command is None:
        raise StreamError(f"{survey.node}: it has no etcd member that can be streamed")
    compression = compression_of(survey)
    limit_s = MAX_STREAM_S if may_be_slow else stream_limit_s(expected_bytes)
    values = {**command.values, "compression": compression, "limit_s": str(limit_s)}
    argv = ("setsid", "/bin/sh", "-c", assignments(values) + command.script)

    def read() -> Generator[bytes]:
        try:
            with transport.stream(survey.node, argv) as chunks:
                messages = _messages(survey.node, _decompressed(chunks, compression))
                if not may_be_slow:
                    messages = _paced(survey.node, messages, clock)
                _check_member(survey.node, next(messages, b""), member_id)
                yield from (_bytes_field(message, _BLOB) for message in messages)
        except HoldfastError as error:
            raise StreamError(sanitize(error.message.replace("setsid failed", "the stream failed"), 400)) from error
        except (zstandard.ZstdError, zlib.error, gzip.BadGzipFile, EOFError) as error:
            raise StreamError(f"{survey.node}: the stream is damaged: {sanitize(str(error), 200)}") from None

    with closing(read()) as blobs:
        yield blobs


def _decompressed(chunks: Iterator[bytes], compression: Compression) -> Callable[[int], bytes]:
    """Return a `read` function. Whole chunks cannot be decompressed at once: free pages shrink many thousandfold."""
    source = io.BufferedReader(ChunkReader(chunks))
    if compression == "gzip":
        return gzip.GzipFile(fileobj=source).read
    return zstandard.ZstdDecompressor().stream_reader(source, read_across_frames=True).read


def _messages(node: str, read: Callable[[int], bytes]) -> Iterator[bytes]:
    while prefix := read(_PREFIX_BYTES):
        length = int.from_bytes(prefix[1:])
        if prefix[0] or length > _MAX_MESSAGE_BYTES:
            raise StreamError(f"{node}: etcd's response is not gRPC")
        message = read(length)
        if len(prefix) < _PREFIX_BYTES or len(message) < length:
            raise StreamError(f"{node}: the stream ended within a message")
        yield message


def _bytes_field(message: bytes, number: int) -> bytes:
    value = dict(fields(message)).get(number)
    return value if isinstance(value, bytes) else b""


def _check_member(node: str, status: bytes, member_id: str) -> None:
    if not status:
        raise StreamError(f"{node}: the stream ended before etcd's first response")
    header = dict(fields(_bytes_field(status, _HEADER)))
    if header.get(_MEMBER_ID) != int(member_id, 16):
        raise StreamError(f"{node}: the response is not from member {member_id}")


def _paced(node: str, messages: Iterator[bytes], clock: Callable[[], datetime]) -> Iterator[bytes]:
    """A slow store counts too, because it holds the stream back."""
    started_at, received = clock(), 0
    for message in messages:
        received += len(message)
        elapsed_s = (clock() - started_at).total_seconds()
        if is_too_slow(received, elapsed_s):
            raise StreamError(f"{node}: the stream was too slow: {human_bytes(received)} in {elapsed_s:.0f} s")
        yield message
