"""The published schema is the model's, and a validator agrees with Holdfast about the manual's cluster files."""

import json
import re
from pathlib import Path

import pytest
import yaml
from jsonschema import Draft202012Validator  # type: ignore[import-untyped]

from builders.cluster_schema import schema_text

DOCS = Path(__file__).parents[2] / "docs"
PUBLISHED = (DOCS / "reference/cluster.schema.json").read_text()
VALIDATOR = Draft202012Validator(json.loads(PUBLISHED))
BLOCKS = [
    block
    for page in sorted(DOCS.rglob("*.md"))
    for block in re.findall(r"```yaml\n(.*?)```", page.read_text(), re.DOTALL)
]
FILES = [(DOCS / f"examples/{name}.yaml").read_text() for name in ("cluster", "openshift")] + [
    each for each in BLOCKS if each.startswith("id:") and "\ntransport:" in each
]


def test_the_published_schema_is_current() -> None:
    assert schema_text() == PUBLISHED, "run: make cluster-schema"


@pytest.mark.parametrize("text", FILES, ids=range(len(FILES)))
def test_the_manuals_cluster_files_are_valid(text: str) -> None:
    assert [error.message for error in VALIDATOR.iter_errors(yaml.safe_load(text))] == []


def test_a_misspelled_field_is_reported() -> None:
    (error,) = VALIDATOR.iter_errors(yaml.safe_load(FILES[0]) | {"retension": {}})
    assert "retension" in error.message
