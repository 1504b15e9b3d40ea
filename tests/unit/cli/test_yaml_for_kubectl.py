"""The real kubectl reads back Holdfast's YAML unchanged."""

import json
import random
import subprocess
from itertools import product
from typing import Any

import pytest

from builders.control_plane import PROGRAMS, require_programs
from holdfast.cli.output.as_yaml import yaml_text

BOOLEANS = ["y", "n", "yes", "no", "on", "off", "true", "false"]
NUMBERS = [".inf", "-.inf", "+.inf", ".nan", "0x1f", "0o17", "0b1", "1e5", "1:30", "2026-11-20"]
WORDS = [*BOOLEANS, *NUMBERS, "null", "~", "<<", "=", "---", "..."]
PRINTABLE = [*" \n", *"-+._01eEx:#'\"\\|>&*!%@`,?[]{}<=~", "ü", "\xa0", "\U0001f600", "\n\n", "  ", *WORDS]
CONTROL = [*"\t\r\0\x1b\x7f\x85\u2028\u2029\ufeff\ufffe\u202e"]


def read_by_kubectl(*specs: Any) -> list[Any]:
    require_programs("kubectl")
    head = {"apiVersion": "a.example/v1", "kind": "Board", "metadata": {"name": "b"}}
    text = "---\n".join(yaml_text(head | {"spec": spec}) for spec in specs)
    command = [str(PROGRAMS / "kubectl"), "--kubeconfig=/dev/null", "label", "--local", "-f-", "a=b", "-o=json"]
    result = subprocess.run(command, input=text.encode(), capture_output=True, check=False)
    assert result.returncode == 0, result.stderr.decode()
    documents = result.stdout.replace(b"}\n{", b"},{")
    return [each["spec"] for each in json.loads(b"[%s]" % documents)]


def assert_unchanged(texts: list[str]) -> None:
    """Check each text as a key, a list item and the last value, in a document of its own."""
    specs = [{"keys": {text: 1}, "list": [text], "value": text} for text in texts]
    assert [(spec, read) for spec, read in zip(specs, read_by_kubectl(*specs), strict=True) if spec != read] == []


def test_words_that_look_like_other_types_stay_strings() -> None:
    assert_unchanged([form(word) for word in WORDS for form in (str.lower, str.upper, str.title)])


def test_all_short_texts_that_look_like_numbers_stay_strings() -> None:
    texts = ["".join(each) for length in range(5) for each in product("-+._1ex", repeat=length)]
    assert read_by_kubectl(texts) == [texts]


@pytest.mark.parametrize("pieces", [PRINTABLE, PRINTABLE + CONTROL], ids=["printable", "control"])
def test_generated_strings_are_read_back_unchanged(pieces: list[str]) -> None:
    rng = random.Random(6)
    assert_unchanged(["".join(rng.choices(pieces, k=rng.choice((1, 2, 2, 3, 3, 5, 8, 100)))) for _ in range(1000)])


def test_other_types_keep_their_values() -> None:
    values: list[Any] = [True, None, 0, -1, 2**63 - 1, 0.5, 1e-7, 1.5e300, {}, [], [[]], {"": {}}]
    assert json.dumps(read_by_kubectl(values)) == json.dumps([values])
