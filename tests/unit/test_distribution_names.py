"""Shared code never names a distribution: it calls the methods of `Distribution` instead.

Comments, docstrings and messages may name one. The check covers identifiers, and strings without a space, which code
could compare.
"""

import ast
import re
from collections.abc import Iterator
from pathlib import Path
from typing import get_args

import pytest

from holdfast.distributions import ALL
from holdfast.distributions.base import Distribution
from holdfast.models.cluster import Driver

PROJECT = Path(__file__).parents[2]
SOURCE = PROJECT / "layers/holdfast/src/holdfast"
# Rancher manages clusters, but is not a distribution itself; "kubernetes" and "other" stand for any.
NAMES = sorted({driver.partition("-")[0] for driver in get_args(Driver)} - {"rancher", "kubernetes", "other"})
# "OpenShiftWords" matches openshift, but "marker" does not match rke1.
NAMED = re.compile(rf"(?<![a-z])(?:{'|'.join(NAMES)})", re.IGNORECASE)
# Files and folders that may name a distribution.
EXCEPTIONS = {
    "distributions/__init__.py": "the registry of distributions",
    "models": "cluster files and stored formats, which must stay readable",
    "adapters/rancher": "parses Rancher's names for distributions",
    "cli/clusters/discover.py": "the option that names an admin cluster",
    "cli/files/cluster_hints.py": "advice on every field of a cluster file, including `driver` and `gkectl`",
    "fleet/registry/rules/protections.py": "compares every section of a cluster file, including `gkectl`",
    "runs/rules/shared_nodes.py": "a cluster file's `gkectl` says which cluster a workstation stands for",
    "fleet/drills/versions.py": "OpenShift's own API groups, which no Kubernetes release lists",
    "formats/snapshot/keyspace.py": "the keys of OpenShift's own resources in etcd",
    "objects/rules": "kinds, namespaces and annotations, which are recognized in any cluster's objects",
    "restore/impact/rules/access.py": "the names of system bindings, which are recognized in any cluster's objects",
    "formats/kubernetes": "the keys, names, schemas and secret fields of OpenShift's own kinds",
}


def identifiers_and_strings(tree: ast.Module) -> Iterator[str]:
    docstrings = {
        id(each.body[0].value)
        for each in ast.walk(tree)
        if isinstance(each, ast.Module | ast.ClassDef | ast.FunctionDef)
        if each.body and isinstance(each.body[0], ast.Expr)
    }
    for each in ast.walk(tree):
        if isinstance(each, ast.Constant) and id(each) not in docstrings:
            text = each.value.decode("latin-1") if isinstance(each.value, bytes) else each.value
            if isinstance(text, str) and " " not in text.strip():
                yield text
        for field in ("id", "attr", "arg", "name", "asname", "module"):
            if isinstance(name := getattr(each, field, None), str):
                yield name


def named_in(path: Path) -> list[str]:
    return [each for each in identifiers_and_strings(ast.parse(path.read_text())) if NAMED.search(each)]


def is_shared(path: Path) -> bool:
    place = path.relative_to(SOURCE)
    return not (place.parts[0] == "distributions" and len(place.parts) > 2)


def exception_of(path: Path) -> str | None:
    place = path.relative_to(SOURCE).as_posix()
    return next((each for each in EXCEPTIONS if place == each or place.startswith(f"{each}/")), None)


SHARED = [path for path in SOURCE.rglob("*.py") if is_shared(path)]


def test_shared_code_names_no_distribution() -> None:
    found = {str(path.relative_to(SOURCE)): named for path in SHARED if (named := named_in(path))}
    assert {path: named for path, named in found.items() if exception_of(SOURCE / path) is None} == {}


def test_functions_name_no_distribution() -> None:
    assert [path for path in (PROJECT / "functions").rglob("*.py") if named_in(path)] == []


@pytest.mark.parametrize("exception", EXCEPTIONS)
def test_each_exception_is_needed(exception: str) -> None:
    assert any(exception_of(path) == exception and named_in(path) for path in SHARED)


def test_each_distribution_has_a_folder_of_the_same_name() -> None:
    folders = {path.parent.name for path in SOURCE.glob("distributions/*/__init__.py")}
    assert {each.name.partition("-")[0] for each in ALL} == folders


def test_the_page_on_new_distributions_names_every_part_of_the_contract() -> None:
    page = (PROJECT / "contributing/add-a-distribution.md").read_text()
    parts = {each for each in (*vars(Distribution), *Distribution.__annotations__) if not each.startswith("_")}
    assert sorted(each for each in parts - {"name"} if f"`{each}`" not in page) == []
