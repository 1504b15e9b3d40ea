"""The published schema is the model's, and a validator agrees with Holdfast about the manual's cluster files."""

import json
import re
from pathlib import Path

import pytest
import yaml
from jsonschema import Draft202012Validator  # type: ignore[import-untyped]

from builders.cluster_schema import schema_text
from builders.command_line import holdfast
from builders.services import services_with
from builders.specs import cluster_spec
from holdfast.cli.files.spec_file import parse_cluster_spec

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


@pytest.mark.parametrize(
    "fields",
    [
        *({"continuous": each} for each in (True, False, None, "off", "30s", 30, {"enabled": False}, {"every": 30})),
        {"continuous": {"notice_deletions": True}},
        *({"drill": each} for each in (True, False, None, {"target_seconds": "10m"})),
        {"retention": {"keep_last": "30", "keep_days": "2 weeks"}},
    ],
    ids=str,
)
def test_the_short_forms_that_holdfast_accepts_are_valid(fields: dict[str, object]) -> None:
    file = yaml.safe_load(FILES[0]) | fields
    parse_cluster_spec(json.dumps(file), "cluster.json")
    assert [error.message for error in VALIDATOR.iter_errors(file)] == []


def test_the_output_of_cluster_show_is_checked_like_a_file() -> None:
    spec = cluster_spec()
    shown = yaml.safe_load(holdfast("cluster", "show", spec.id, "-o", "yaml", services=services_with(spec)).stdout)
    assert [error.message for error in VALIDATOR.iter_errors(shown)] == []
    shown["cluster"]["retension"] = {}
    assert not VALIDATOR.is_valid(shown)


def test_a_misspelled_field_is_reported() -> None:
    (error,) = VALIDATOR.iter_errors(yaml.safe_load(FILES[0]) | {"retension": {}})
    assert "retension" in error.message


@pytest.mark.parametrize("drill", [{"huor": 3}, {"hour": 24}, {"target_seconds": 0}], ids=str)
def test_a_section_with_a_short_form_is_still_checked(drill: dict[str, int]) -> None:
    assert not VALIDATOR.is_valid(yaml.safe_load(FILES[0]) | {"drill": drill})


def test_an_editor_can_explain_the_fields() -> None:
    models = json.loads(PUBLISHED)["$defs"]
    assert models["ScheduleSpec"]["properties"]["timezone"]["description"].startswith("IANA time zone")
    assert models["SshNode"]["properties"]["host_keys"]["description"].startswith("Up to eight fingerprints.")
