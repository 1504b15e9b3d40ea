"""Conventions of the source that the import linter's contracts cannot express."""

import re
import tomllib
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

import grimp
import pytest

import holdfast

PACKAGE = Path(holdfast.__file__).parent
# Wiring builds each transport's adapter. The others read settings that only some have: hosts, user and jump host.
MAY_CHECK_THE_TRANSPORT_TYPE = {
    "runtime/wiring/services.py",
    "cli/clusters/cluster_init.py",
    "backup/rules/stale_file.py",
    "distributions/gke/distribution.py",
    "distributions/openshift/hosts.py",
    "distributions/rke1/new_hosts.py",
    "runs/rules/shared_nodes.py",
    "runs/rules/stack_reach.py",
}


def test_no_modules_import_each_other() -> None:
    """Imports in functions and under TYPE_CHECKING count too."""
    graph = grimp.build_graph("holdfast", "holdfast_emulator", cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    assert "holdfast.cli.connection" in imports["holdfast.cli.context"]
    try:
        TopologicalSorter(imports).prepare()
    except CycleError as error:
        pytest.fail(" is imported by ".join(error.args[1]))


def test_the_architecture_shows_the_enforced_order() -> None:
    root = Path(__file__).parents[2]
    contracts = tomllib.loads((root / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    (order,) = (each["layers"] for each in contracts if each.get("containers") == ["holdfast"])

    shown = re.findall(r"^    (\w+)/ ", (root / "contributing/architecture.md").read_text(), re.MULTILINE)
    assert shown == [name for name in order if (PACKAGE / name).is_dir()]


def test_transports_are_told_apart_by_their_properties() -> None:
    check = re.compile(r"isinstance\([^)]*\b(Etcd|Ssh|Ssm|Kubernetes)Transport\b")
    found = {str(path.relative_to(PACKAGE)) for path in PACKAGE.rglob("*.py") if check.search(path.read_text())}
    assert found == MAY_CHECK_THE_TRANSPORT_TYPE
