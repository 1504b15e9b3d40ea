"""Compare the protobuf decoder with the fixtures of a Kubernetes release.

    python -m bench.decoder PATH/TO/kubernetes/api/testdata/HEAD [FOLDER ...]

A fixture is an object with every field set, as `NAME.pb` beside `NAME.json`. Each difference is printed with its path.
The exit code is 1 if a GA kind differs. See contributing/add-a-kubernetes-release.md.
"""

import argparse
import json
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from holdfast.errors import DamagedError
from holdfast.formats.kubernetes.decoder import Decoder
from holdfast.formats.kubernetes.messages import messages_of
from holdfast.formats.kubernetes.stored import read_envelope

# Kinds that have metadata, but only serve requests and responses.
_NEVER_STORED = re.compile(
    r"\w+Review|APIGroupDiscovery|Binding|ComponentStatus|Eviction|PodStatusResult|Scale|Status|TokenRequest"
)
_ABSENT = object()


@dataclass(frozen=True)
class Result:
    api_version: str
    kind: str
    differences: tuple[str, ...]

    @property
    def is_ga(self) -> bool:
        return re.fullmatch(r"v\d+", self.api_version.rpartition("/")[2]) is not None


def compare(folder: Path) -> Iterator[Result]:
    """Yield a result for each fixture of a kind that an API server can store."""
    for file in sorted(folder.glob("*.pb")):
        if file.stem.endswith(".after_roundtrip"):  # the same object, as a later release encodes it
            continue
        expected = json.loads(file.with_suffix(".json").read_bytes())
        api_version, kind = expected.pop("apiVersion", ""), expected.pop("kind", "")
        if "metadata" in expected and "items" not in expected and not _NEVER_STORED.fullmatch(kind):
            yield Result(api_version, kind, tuple(_decoding_differences(file.read_bytes(), expected)))


def _decoding_differences(value: bytes, expected: dict[str, Any]) -> Iterator[str]:
    try:
        api_version, kind, raw = read_envelope(value)
        decoded = Decoder(messages_of(api_version)).decode_object(kind, raw)
    except DamagedError as error:
        yield error.message
    else:
        yield from _differences(decoded, expected, "")


def _differences(found: Any, expected: Any, path: str) -> Iterator[str]:
    if isinstance(found, dict) and isinstance(expected, dict):
        for name in sorted(found.keys() | expected.keys()):
            yield from _differences(found.get(name, _ABSENT), expected.get(name, _ABSENT), f"{path}.{name}".lstrip("."))
    elif isinstance(found, list) and isinstance(expected, list) and len(found) == len(expected):
        for index, pair in enumerate(zip(found, expected, strict=True)):
            yield from _differences(*pair, f"{path}[{index}]")
    elif found is _ABSENT:
        yield f"{path} is missing"
    elif expected is _ABSENT:
        yield f"{path} is not in the fixture"
    elif (type(found), found) != (type(expected), expected):
        yield f"{path} is {json.dumps(found):.60}, but should be {json.dumps(expected):.60}"


def _share(results: list[Result]) -> str:
    return f"{sum(not each.differences for each in results)} of {len(results)}"


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folders", nargs="+", type=Path, metavar="FOLDER")
    failed = False
    for folder in parser.parse_args(arguments).folders:
        try:
            results = list(compare(folder))
        except (OSError, ValueError) as error:
            parser.error(f"cannot read a fixture in {folder}: {error}")
        if not results:
            parser.error(f"{folder} has no fixtures; pass a folder such as testdata/HEAD")
        for result in results:
            for difference in result.differences:
                print(f"{result.api_version} {result.kind}: {difference}")
        ga = [each for each in results if each.is_ga]
        print(f"{folder}: GA kinds exact: {_share(ga)}; kinds exact in all versions: {_share(results)}")
        failed |= any(each.differences for each in ga)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
