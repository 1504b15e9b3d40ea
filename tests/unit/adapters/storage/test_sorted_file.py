"""The file format of object indexes."""

import random
from collections.abc import Iterable, Iterator

import pytest

from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.storage.sorted_file import SortedFile, sort_lines, write_sorted
from holdfast.errors import none_on
from holdfast.objects.index import Entry


def stored(lines: Iterable[bytes]) -> MemoryBucket:
    bucket = MemoryBucket()
    write_sorted(bucket, "index", lines, dict)
    return bucket


def read(bucket: MemoryBucket, prefix: bytes = b"") -> list[bytes]:
    return list(SortedFile(bucket, "index", bucket.head("index").size).lines(prefix))


def test_a_million_lines_are_sorted_and_looked_up() -> None:
    bucket = stored(sort_lines(b"%06d\n" % (number * 7919 % 10**6) for number in range(10**6)))
    assert read(bucket, b"4") == [b"%d\n" % number for number in range(400_000, 500_000)]
    assert [read(bucket, each) for each in (b"000000", b"999999", b"!", b"a")] == [[b"000000\n"], [b"999999\n"], [], []]


def test_long_names_that_differ_only_at_the_end_are_found() -> None:
    lines = [b"x" * 250 + b"%04d\n" % number for number in range(2000)]
    bucket = stored(lines)
    assert all(read(bucket, line) == [line] for line in lines[::103])


def test_a_large_file_is_sent_in_parts_or_not_at_all() -> None:
    rng = random.Random(28)
    lines = sorted(rng.randbytes(10_000).translate(None, b"\r\n") + b"\n" for _ in range(900))
    assert read(stored(lines)) == lines

    def interrupted() -> Iterator[bytes]:
        yield from lines
        raise TimeoutError

    bucket = MemoryBucket()
    with pytest.raises(TimeoutError):
        write_sorted(bucket, "index", interrupted(), dict)
    assert (bucket.objects, bucket.unfinished) == ({}, [])


def test_damage_never_yields_wrong_lines() -> None:
    lines = [b"%03d\n" % number for number in range(100)]
    bucket = stored(lines)
    body = bucket.read("index")
    for offset in range(len(body)):
        for damaged in (body[:offset], body[:offset] + bytes([body[offset] ^ 0x55]) + body[offset + 1 :]):
            bucket.put("index", damaged)
            assert none_on("object_index_invalid", lambda: read(bucket)) in (None, lines)


def test_keys_may_have_any_bytes() -> None:
    rng = random.Random(28)
    entries = {Entry(bytes(rng.choices(b"/%0a\t\n\r\0\xff ,", k=6)), 7, 8, "ab", 9) for _ in range(500)}
    assert set(map(Entry.from_line, read(stored(sort_lines(map(Entry.to_line, entries)))))) == entries
