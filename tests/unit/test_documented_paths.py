"""The files, folders and Python names that the documentation mentions exist."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PACKAGE = ROOT / "layers/holdfast/src/holdfast"
PAGES = (
    "CONTRIBUTING.md",
    "contributing/architecture.md",
    "contributing/decisions.md",
    "contributing/runs.md",
    "contributing/stored-data.md",
    "contributing/add-a-distribution.md",
    "tests/README.md",
)
# `backup/backup.py`, `backup/backup.py: seal`, `transports/`
PATH = re.compile(r"`((?:[\w.-]+/)+(?:[\w.-]+\.(?:py|sh|json|md|yaml))?)(?:: (\w+))?`")
# A folder inside each distribution
ELSEWHERE = ("scripts/",)


def paths(page: str) -> list[tuple[str, str]]:
    return [(path, name) for path, name in PATH.findall((ROOT / page).read_text()) if not path.startswith(ELSEWHERE)]


@pytest.mark.parametrize("page", PAGES)
def test_each_path_that_a_page_names_exists(page: str) -> None:
    missing = []
    for path, name in paths(page):
        places = [
            folder / path for folder in (PACKAGE, ROOT, ROOT / "tests", ROOT / "docs") if (folder / path).exists()
        ]
        if not places or (
            name and not re.search(rf"^(def |class |type )?{name}\b", places[0].read_text(), re.MULTILINE)
        ):
            missing.append(f"{path}: {name}" if name else path)
    assert missing == []


def test_each_resource_that_the_contributors_guide_names_is_in_the_template() -> None:
    names = set(re.findall(r"`((?:[A-Z][a-z]+){2,})`", (ROOT / "CONTRIBUTING.md").read_text()))
    assert "SnapshotsBucketPolicy" in names
    assert names <= set(re.findall(r"(\w+):", (ROOT / "template.yaml").read_text()))


def test_each_file_that_a_package_recommends_exists() -> None:
    pages = {path: path.read_text() for path in PACKAGE.parent.rglob("__init__.py")}
    starts = [path.parent / name for path, text in pages.items() for name in re.findall(r"tart with ([\w./]+\w)", text)]
    assert len(starts) > 50
    assert [start for start in starts if not start.exists()] == []
