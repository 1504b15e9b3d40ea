"""Date a database by its Leases. etcd records no times, but a running cluster renews its Leases every few seconds."""

import re
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime

from holdfast.errors import DamagedError
from holdfast.formats.kubernetes.wire import fields

# The start of a stored Lease, up to the length of its own message (see stored.py).
_LEASE = re.compile(
    rb"k8s\0\n.\n.coordination\.k8s\.io/v1(?:beta1)?\x12\x05Lease\x12([\x80-\xff]?)([\0-\x7f])", re.DOTALL
)
# A length of two bytes is below 16 KiB.
_OVERLAP_BYTES = 17 << 10
# The control plane's clocks are preferred. Among thousands of nodes, one is likely to be wrong.
_NAMESPACES = (b"kube-system", b"kube-node-lease")
_METADATA, _SPEC, _NAMESPACE, _RENEW_TIME, _SECONDS = 1, 2, 3, 4, 1


def newest_renewal(chunks: Iterable[bytes], *, not_after: datetime) -> datetime | None:
    """Return when a Lease was last renewed, or None if none is readable. Renewals after `not_after` are ignored.

    `chunks` are the bytes of a database in order. Values are found without following its pages, so it can be a stream.
    """
    newest: dict[bytes, int] = {}
    tail, limit = b"", not_after.timestamp()
    for chunk in chunks:
        data = tail + chunk
        for namespace, seconds in _renewals(data):
            if newest.get(namespace, 0) < seconds <= limit:
                newest[namespace] = seconds
        tail = data[-_OVERLAP_BYTES:]
    return next((datetime.fromtimestamp(newest[each], UTC) for each in _NAMESPACES if each in newest), None)


def _renewals(data: bytes) -> Iterator[tuple[bytes, int]]:
    for match in _LEASE.finditer(data):
        size = match[2][0] << 7 | match[1][0] & 0x7F if match[1] else match[2][0]
        lease = data[match.end() : match.end() + size]
        try:
            namespace, seconds = _field(lease, _METADATA, _NAMESPACE), _field(lease, _SPEC, _RENEW_TIME, _SECONDS)
        except DamagedError:  # the rest is in the next chunk, or this is a free page that was partly overwritten
            continue
        if isinstance(namespace, bytes) and namespace in _NAMESPACES and isinstance(seconds, int):
            yield namespace, seconds


def _field(message: bytes, *path: int) -> bytes | int | None:
    value: bytes | int | None = message
    for number in path:
        value = dict(fields(value)).get(number) if isinstance(value, bytes) else None
    return value
