"""The index of a copy: the name, size and time of each file, and the SHA-256 of its encrypted object.

    index/GENERATION-SERIAL.head.1   a line with the public key and the signature, then the compressed `IndexHead`
    index/GENERATION-SERIAL.base.1   the compressed full list, whose SHA-256 is in the head

A round writes a head, and a base only if the head has grown long. Each is stored twice, as `.1` and `.2`, so that one
damaged object does not cost the whole copy. The index is not encrypted, because the folder must be able to read it.
"""

import base64
import hashlib
import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping

import zstandard
from pydantic import TypeAdapter

from holdfast.adapters.signing.base import SigningKey
from holdfast.adapters.signing.public_keys import is_valid_signature
from holdfast.errors import DamagedError, PermanentError
from holdfast.models.folder_copy import CopiedFile, IndexHead
from holdfast.runtime.encrypted_copy.destinations import OF_ONE_OBJECT, Destination, put

INDEX = "index/"
REPAIR_HINT = (
    "If the old folder still exists, repair the copy from there: holdfast copy --verify. "
    "Otherwise decrypt the files by hand: docs/how-to/without-aws.md#keep-an-encrypted-copy"
)
_HEAD = re.compile(r"index/([0-9]{1,12})-([0-9]{1,12})\.head\.[12]")
_FILES = TypeAdapter(list[CopiedFile])
# Enough for two million files.
_MAX_BYTES = 256 << 20


def fingerprint(public_key: bytes) -> str:
    return hashlib.sha256(public_key).hexdigest()


def index_name(generation: int, serial: int, kind: str) -> str:
    return f"{INDEX}{generation:06}-{serial:010}.{kind}"


def keys_of(head: IndexHead) -> set[str]:
    """Return the objects that make up an index."""
    return {*_twins(index_name(head.generation, head.serial, "head")), *_twins(head.base)}


def is_index_key(key: str) -> bool:
    return position_of(key.replace(".base.", ".head.")) is not None


def position_of(key: str) -> tuple[int, int] | None:
    """Return the generation and serial in the key of a head."""
    match = _HEAD.fullmatch(key)
    return (int(match[1]), int(match[2])) if match else None


def write_base(destination: Destination, name: str, files: Iterable[CopiedFile]) -> str:
    """Return its SHA-256."""
    body = zstandard.compress(_FILES.dump_json(sorted(files)))
    for key in _twins(name):
        put(destination, key, body)
    return hashlib.sha256(body).hexdigest()


def write_head(destination: Destination, head: IndexHead, key: SigningKey) -> None:
    body = zstandard.compress(head.model_dump_json().encode())
    proof = {"public_key": key.public_key(), "signature": key.sign(_digest(body))}
    line = json.dumps({name: base64.b64encode(value).decode() for name, value in proof.items()})
    for twin in _twins(index_name(head.generation, head.serial, "head")):
        put(destination, twin, f"{line}\n".encode() + body)


def read_heads(
    destination: Destination, sizes: Mapping[str, int], is_trusted: Callable[[str], bool]
) -> Iterator[IndexHead | str]:
    """Read the heads among `sizes`, newest first. For one that is not trusted, yield its signer, or "" if damaged."""
    positions = {key: position for key in sizes if (position := position_of(key))}
    for key in sorted(positions, key=positions.__getitem__, reverse=True):
        line, _, body = _read(destination, key, sizes).partition(b"\n")
        signer = _signer(line, body)
        if not (signer and is_trusted(signer)):
            yield signer
            continue
        head = IndexHead.model_validate_json(zstandard.decompress(body))
        # Under a later name, an old head would pass for the newest.
        yield head if (head.generation, head.serial) == positions[key] else ""


def newest_head(
    destination: Destination, sizes: Mapping[str, int], is_trusted: Callable[[str], bool]
) -> IndexHead | None:
    """Return the newest head among `sizes` that is sound and trusted."""
    return next((found for found in read_heads(destination, sizes, is_trusted) if isinstance(found, IndexHead)), None)


def read_files(destination: Destination, head: IndexHead, sizes: Mapping[str, int]) -> dict[str, CopiedFile]:
    """Raises DamagedError `folder_copy_damaged`."""
    body = next(filter(None, _read_bases(destination, head, sizes)), None)
    if body is None:
        text = f"the copy's list of files, {head.base}, is missing or damaged"
        raise DamagedError("folder_copy_damaged", text, hint=REPAIR_HINT)
    dropped = set(head.dropped)
    base = (file for file in _FILES.validate_json(zstandard.decompress(body)) if file.name not in dropped)
    return {file.name: file for file in (*base, *head.changed)}


def is_intact(destination: Destination, head: IndexHead, sizes: Mapping[str, int], signer: str) -> bool:
    """Read all objects of an index."""
    own = {key: size for key, size in sizes.items() if key in keys_of(head)}
    heads = [found for found in read_heads(destination, own, signer.__eq__) if isinstance(found, IndexHead)]
    return len(heads) == 2 and all(_read_bases(destination, head, sizes))


def _read_bases(destination: Destination, head: IndexHead, sizes: Mapping[str, int]) -> Iterator[bytes]:
    for key in _twins(head.base):
        body = _read(destination, key, sizes)
        yield body if hashlib.sha256(body).hexdigest() == head.base_sha256 else b""


def _twins(name: str) -> tuple[str, str]:
    return f"{name}.1", f"{name}.2"


def _read(destination: Destination, key: str, sizes: Mapping[str, int]) -> bytes:
    """Return nothing for an object that is missing or far too large."""
    if not 0 < sizes.get(key, 0) <= _MAX_BYTES:
        return b""
    try:
        return b"".join(destination.chunks(key, sizes[key]))
    except PermanentError as error:
        if error.code not in OF_ONE_OBJECT:
            raise
        return b""


def _digest(body: bytes) -> bytes:
    """The same key signs backups. The prefix keeps one kind of signature from passing for the other."""
    return hashlib.sha256(b"holdfast copy index\n" + body).digest()


def _signer(line: bytes, body: bytes) -> str:
    try:
        proof = json.loads(line)
        public_key, signature = (base64.b64decode(proof[name], validate=True) for name in ("public_key", "signature"))
    except ValueError, KeyError, TypeError, RecursionError:
        return ""
    return fingerprint(public_key) if is_valid_signature(public_key, _digest(body), signature) else ""
