"""Keys of drill records and tools, and the choice of a release."""

import random
from collections.abc import Iterator

import pytest

from builders.drills import drill_record
from builders.services import START
from holdfast.catalogue.rules.drill_record_key import parse_record_key, record_key
from holdfast.fleet.drills.rules.tools import best_version, parse_checksum, parse_tool_key, programs_of, tool_key

HASH = "ab" * 32
TOOL = f"_tools/etcd/3.5.21/linux-amd64/{HASH}"


def mutations(text: str) -> Iterator[str]:
    rng = random.Random(1)
    for _ in range(2000):
        at = rng.randrange(len(text))
        yield text[:at] + rng.choice(["", *"./-9a\n²", "9" * 400]) + text[at + rng.randrange(3) :]


def test_mutated_key_is_ignored_or_parsed_exactly() -> None:
    original = record_key(drill_record("a", "20261120T154300Z-r-1a2b3c", START))
    records = {key: record_key(entry) for key in mutations(original) if (entry := parse_record_key("a", key))}
    tools = {key: tool_key(tool) for key in mutations(TOOL) if (tool := parse_tool_key(key, 1))}
    assert (original in records, TOOL in tools) == (True, True)
    assert [key for key, rebuilt in (records | tools).items() if key != rebuilt] == []


@pytest.mark.parametrize("key", [f"{TOOL}/drills/x.json", f"{TOOL}.json", TOOL.replace("3.5.21", "reveals")])
def test_key_that_another_role_can_write_is_not_a_tool(key: str) -> None:
    assert parse_tool_key(key, 1) is None


@pytest.mark.parametrize(("wanted", "chosen"), [("3.5.9", "3.5.9"), ("3.5.1", "3.5.21"), ("3.4.9", None)])
def test_exact_version_is_preferred_to_the_newest_patch(wanted: str, chosen: str | None) -> None:
    assert best_version(["3.5.9", "3.5.21", "3.6.0"], wanted) == chosen


def test_etcd_before_3_5_restores_with_etcdctl() -> None:
    assert [programs_of("etcd", version)[1] for version in ("3.4.37", "3.5.0")] == ["etcdctl", "etcdutl"]


@pytest.mark.parametrize(
    "text", [f" {HASH.upper()}\r\n", f"sha256:{HASH}", f"{HASH} *./file", f"{'0' * 64} x\n{HASH} file"]
)
def test_checksum_is_parsed_from_common_formats(text: str) -> None:
    assert parse_checksum(text, "file") == HASH
