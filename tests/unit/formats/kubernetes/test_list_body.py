"""The incremental parser of list responses agrees with `json.loads`, however the bytes arrive."""

import json
import random
from collections.abc import Iterator
from contextlib import suppress
from itertools import batched

import pytest

from holdfast.formats.kubernetes.list_body import ListBody

ITEMS = [{"metadata": {"name": f"grüße-{number}"}, "text": '"]}\\', "size": 1.5e30} for number in range(4)]
LIST = {"count": 12.5e-3, "items": ITEMS, "kind": "List", "metadata": {"continue": "", "remaining": 120}}


def parse(data: bytes, chunk_bytes: int) -> dict[str, object]:
    body = ListBody(map(bytes, batched(data, chunk_bytes, strict=False)))
    items = list(body)
    assert [json.loads(text) for _, text in items] == [item for item, _ in items]
    return {"items": [item for item, _ in items]} | body.fields


@pytest.mark.parametrize("document", [LIST, {"items": []}, {"items": None}])
@pytest.mark.parametrize("indent", [None, 2])
def test_chunks_of_any_size_give_the_same_list(document: dict[str, object], indent: int | None) -> None:
    data = json.dumps(document, indent=indent, ensure_ascii=False).encode() + b"\n"
    assert all(parse(data, size) == document for size in range(1, 60))


def test_a_truncated_list_is_never_taken_for_a_shorter_one() -> None:
    data = json.dumps(LIST).encode()
    for end in range(len(data)):
        with pytest.raises(ValueError, match="malformed"):
            parse(data[:end], 50)


def test_a_damaged_list_is_accepted_only_if_it_is_json() -> None:
    rng, accepted = random.Random(38), 0
    for _ in range(2000):
        data = bytearray(json.dumps(LIST).encode())
        data[rng.randrange(len(data))] = rng.choice(b'{}[],:" 1e')
        with suppress(ValueError):
            parsed = parse(bytes(data), rng.randrange(1, 99))
            accepted += 1
            try:
                expected = {"items": []} | json.loads(data)
            except ValueError:
                pytest.fail(f"accepted {data!r}")
            assert parsed == expected
    assert 0 < accepted < 2000


def test_an_item_is_yielded_before_the_rest_arrives() -> None:
    def chunks() -> Iterator[bytes]:
        yield b'{"items":[{"a":1},'
        raise AssertionError("read too far")

    assert next(iter(ListBody(chunks()))) == ({"a": 1}, '{"a":1}')
