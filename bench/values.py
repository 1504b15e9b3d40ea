"""Generate realistic Kubernetes keys and values from real objects.

UIDs, hashes, timestamps, tokens and long numbers are replaced with random ones of the same length, so the protobuf
stays valid and compresses realistically. The same seed gives the same values.
"""

import base64
import random
import re
from collections.abc import Iterator
from itertools import count
from pathlib import Path

import zstandard

from holdfast.errors import DamagedError
from holdfast.formats.kubernetes.wire import BYTES, VARINT, read_varint
from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.record import read_key_value
from holdfast.formats.snapshot.source import BytesSource

REAL_SNAPSHOT = Path(__file__).parents[1] / "tests" / "data" / "kubeadm-a.db.zst"
# Each resource's share of the objects in an active cluster, by count rather than size.
MIX = {
    "pods": 26,
    "replicasets": 13,
    "configmaps": 12,
    "events": 20,
    "secrets": 9,
    "endpointslices": 6,
    "deployments": 5,
    "leases": 2,
    "serviceaccounts": 2,
}
_TRAILER_BYTES = 32
_MAGIC = b"k8s\0"
_VARIABLE_PART = re.compile(
    rb"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}"  # a UID
    rb"|[A-Za-z0-9+/_-]{60,}"  # a token, a key, or a line of a certificate
    rb"|[0-9a-f]{16,}"  # an image or container id
    rb"|20\d\d-\d\d-\d\dT\d\d:\d\d:\d\dZ"
    rb"|(?<=-)[bcdfghjklmnpqrstvwxz2456789]{5,10}\b"  # a suffix that controllers append to names
    rb"|\d{5,}"
)
_HEX, _SUFFIX, _DIGITS = b"0123456789abcdef", b"bcdfghjklmnpqrstvwxz2456789", b"0123456789"

type Template = tuple[bytes, ...]


def real_values() -> dict[str, list[Template]]:
    """Split the real values of each resource in MIX into fixed parts (even indexes) and variable parts (odd)."""
    with REAL_SNAPSHOT.open("rb") as file:
        raw = zstandard.ZstdDecompressor().stream_reader(file).read()
    by_resource: dict[str, list[Template]] = {resource: [] for resource in MIX}
    for _, record in BoltFile(BytesSource(raw[:-_TRAILER_BYTES])).items(b"key"):
        key, _, start, end = read_key_value(record, 0, len(record))
        resource = _resource(key)
        if resource in by_resource and end - start > 200:
            by_resource[resource].append(_template(record[start:end]))
    return {resource: templates for resource, templates in by_resource.items() if templates}


def _resource(key: bytes) -> str:
    """Return a key's resource, such as pods for /registry/pods/default/web."""
    segments = key.decode(errors="replace").split("/")
    return segments[2] if len(segments) > 3 else ""


def _template(value: bytes) -> Template:
    pieces: list[bytes] = []
    offset = 0
    for match in (
        each for span in _texts(value, len(_MAGIC), len(value)) for each in _VARIABLE_PART.finditer(value, *span)
    ):
        pieces += [value[offset : match.start()], match.group()]
        offset = match.end()
    return (*pieces, value[offset:])


def _texts(value: bytes, start: int, end: int) -> list[tuple[int, int]]:
    """Return the spans of a message's innermost fields, so that no tag or length is mistaken for a part of a token."""
    spans, offset = [], start
    while offset < end:
        try:
            tag, offset = read_varint(value, offset)
            length, offset = read_varint(value, offset)
        except DamagedError:
            return [(start, end)]
        if tag & 7 not in (VARINT, BYTES) or offset + (length if tag & 7 == BYTES else 0) > end:
            return [(start, end)]
        if tag & 7 == BYTES:
            spans += _texts(value, offset, offset + length)
            offset += length
    return spans


def objects(seed: int = 1) -> Iterator[tuple[bytes, bytes]]:
    """Yield (key, value) pairs indefinitely, with unique keys."""
    rng = random.Random(seed)  # noqa: S311 - repeatable, not used for security
    templates = real_values()
    resources = list(templates)
    weights = [MIX[resource] for resource in resources]
    for number in count():
        resource = rng.choices(resources, weights)[0]
        pieces = list(rng.choice(templates[resource]))
        pieces[1::2] = [_randomize(piece, rng) for piece in pieces[1::2]]
        key = f"/registry/{resource}/team-{number % 41:02}/svc-{number:07}-{rng.getrandbits(20):05x}"
        yield key.encode(), b"".join(pieces)


def _randomize(piece: bytes, rng: random.Random) -> bytes:
    """Return random bytes of the same kind and length."""
    length = len(piece)
    if length == 36 and piece[8:9] == piece[13:14] == b"-":
        text = b"%032x" % rng.getrandbits(128)
        return b"-".join((text[:8], text[8:12], text[12:16], text[16:20], text[20:]))
    if length == 20 and piece.endswith(b"Z") and piece[10:11] == b"T":
        return b"2026-11-%02dT%02d:%02d:%02dZ" % (
            rng.randrange(1, 29),
            rng.randrange(24),
            rng.randrange(60),
            rng.randrange(60),
        )
    if piece.isdigit():
        return bytes(rng.choices(_DIGITS, k=length))
    if length >= 16 and not piece.strip(_HEX):
        return b"%0*x" % (length, rng.getrandbits(4 * length))
    if length <= 10:
        return bytes(rng.choices(_SUFFIX, k=length))
    return base64.b64encode(rng.randbytes(length))[:length]
