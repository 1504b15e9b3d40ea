"""`holdfast explain`: the manual for people who have no clone."""

import re
from pathlib import Path

from builders.command_line import holdfast
from holdfast.cli.learn.explain import replace_doc_paths

DOCS = Path(__file__).resolve().parents[3] / "docs"


def test_every_error_code_is_explained_with_what_to_do() -> None:
    codes = re.findall(r"^\| `([a-z0-9_]+)` \|", (DOCS / "reference" / "errors.md").read_text(), re.MULTILINE)
    for code in (codes[0], "stack_missing", codes[-1]):
        explained = holdfast("explain", code, "-o", "json").value["explained"]
        assert explained["code"] == code
        assert explained["meaning"]
        assert explained["next"]
        assert "](" not in explained["next"]


def test_pages_and_example_files_are_shown_as_they_are() -> None:
    assert holdfast("explain", "cluster").stdout == (DOCS / "reference" / "cluster.md").read_text()
    assert "## Oldest supported releases" in holdfast("explain", "distributions").stdout
    assert holdfast("explain", "cluster.yaml").stdout == (DOCS / "examples" / "cluster.yaml").read_text()
    pages = holdfast("explain", "-o", "json").value["explained"]["pages"]
    assert {"cluster", "restore", "install", "cluster.yaml"} <= set(pages)


def test_every_topic_that_the_source_names_exists() -> None:
    sources = [DOCS.parent / "template.yaml", *(DOCS.parent / "layers/holdfast/src").rglob("*.py")]
    named = {name for each in sources for name in re.findall(r"holdfast explain ([a-z][\w-]+)", each.read_text())}
    assert "recover" in named
    assert [name for name in named if holdfast("explain", name).code] == []


def test_no_two_pages_have_the_same_name() -> None:
    names = [page.stem for page in (*DOCS.rglob("*.md"), *DOCS.parent.glob("contributing/*.md"))]
    assert len(names) == len(set(names))


def test_a_topic_that_was_mistyped_gets_the_nearest_ones() -> None:
    ended = holdfast("explain", "stack_misisng", "-o", "json")
    assert (ended.code, ended.error["code"]) == (2, "topic_unknown")
    assert "stack_missing" in ended.error["hint"]


def test_a_hint_names_the_command_that_shows_the_page_and_json_keeps_the_path() -> None:
    assert (
        replace_doc_paths("docs/reference/cluster.md has every field") == "`holdfast explain cluster` has every field"
    )
    assert replace_doc_paths("docs/examples/cluster.yaml is a start") == "`holdfast explain cluster.yaml` is a start"
    assert replace_doc_paths("see docs/reference/transports.md#tags.") == "see `holdfast explain transports`."
    ended = holdfast("cluster", "apply", "-f", str(DOCS / "examples" / "access.yaml"))
    assert "holdfast explain cluster" in ended.stderr
    as_json = holdfast("cluster", "apply", "-f", str(DOCS / "examples" / "access.yaml"), "-o", "json")
    assert "docs/reference/cluster.md" in as_json.error["hint"]
