"""The parts of the demo that need no stack: comparisons, prerequisite checks and output."""

import io
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from rich.console import Console

from builders.clones import clone_in
from builders.command_line import holdfast
from holdfast.cli.learn.demo_view import ConsoleView
from holdfast.errors import InvalidInputError, RefusedError
from holdfast.models.etcd import HashKV
from holdfast.runtime.workstation.home import Home
from holdfast_emulator.demo import workspace
from holdfast_emulator.demo.distributions import DEFAULT, DemoDistribution, scene_of
from holdfast_emulator.demo.figures import Comparison
from holdfast_emulator.demo.k3s import K3sScene
from holdfast_emulator.machines.k3s import ServerCluster

HASH = HashKV(hash=7, revision=99, compact_revision=-1)


def comparison(**changes: Any) -> Comparison:
    hashes: dict[str, Any] = dict.fromkeys(("hash_file", "hash_source", "hash_restored"), HASH)
    keys = dict.fromkeys(("keys_verified", "keys_file", "keys_source", "keys_restored"), 1620)
    return Comparison.model_validate({"revision": 99, **hashes, **keys, **changes})


def test_equal_values_have_no_differences() -> None:
    assert comparison().differences == ()


@pytest.mark.parametrize("who", ["hash_file", "hash_source", "hash_restored"])
@pytest.mark.parametrize("change", [{"hash": 8}, {"compact_revision": 3}])
def test_single_mismatched_hash_is_a_difference(who: str, change: dict[str, int]) -> None:
    (difference,) = comparison(**{who: HASH.model_copy(update=change)}).differences
    assert difference.startswith("HashKV differs")


@pytest.mark.parametrize("who", ["keys_verified", "keys_file", "keys_source", "keys_restored"])
def test_single_missing_key_is_a_difference(who: str) -> None:
    (difference,) = comparison(**{who: 1619}).differences
    assert "1619" in difference


def test_missing_sample_data_is_reported_before_anything_starts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(clone_in(tmp_path))
    with pytest.raises(InvalidInputError) as raised:
        workspace.prepare(print)
    assert raised.value.code == "demo_data_missing"


@pytest.mark.parametrize("distribution", DemoDistribution)
def test_each_distribution_has_a_scene_with_its_driver(distribution: DemoDistribution) -> None:
    assert scene_of(distribution).driver == distribution


def test_simulated_programs_are_disclosed_at_the_start_and_in_the_summary() -> None:
    assert "stand-in" in K3sScene.node_description
    assert "no real K3s" in K3sScene.stand_in
    assert scene_of(DEFAULT).stand_in == ""


def test_unsupported_distribution_error_lists_the_supported_ones() -> None:
    result = holdfast("demo", "--distribution", "openshift")
    assert result.code == 2
    assert all(each in result.stderr for each in DemoDistribution)


def test_rewritten_cluster_file_shows_only_new_lines(tmp_path: Path) -> None:
    home = Home(root=tmp_path, path=tmp_path, template=tmp_path, environments=tmp_path)
    folder = workspace.Folder(home, tmp_path)
    folder.work.mkdir()
    scene = K3sScene(servers())
    first = workspace.write_cluster_file(folder, scene, scene.driver).splitlines()
    assert first == folder.cluster_file.read_text().splitlines()
    scene.machines_lost = 3
    second = workspace.write_cluster_file(folder, scene, scene.driver).splitlines()
    assert len(second) == 3
    assert all("instance" in line and line not in first for line in second)


def servers() -> ServerCluster:
    """Return a cluster of three placeholder servers, without creating any machines."""
    nodes: Any = tuple(SimpleNamespace(name=f"s{number}") for number in (1, 2, 3))
    unused: Any = None
    return ServerCluster(nodes, unused, unused, Path(), "")


def test_a_second_demo_in_the_same_home_is_refused(tmp_path: Path) -> None:
    home = Home(root=tmp_path, path=tmp_path / "demo", template=tmp_path, environments=tmp_path)
    folder = workspace.Folder(home, tmp_path)
    with workspace.exclusive(folder):
        with pytest.raises(RefusedError) as raised, workspace.exclusive(folder):
            pass
        assert raised.value.code == "demo_busy"
    with workspace.exclusive(folder):
        pass


def test_progress_counters_are_printed_once_without_a_terminal() -> None:
    written = io.StringIO()
    with ConsoleView(Console(file=written, width=200, markup=False)) as view:
        view.step("Start")
        for count in (1, 2, 3):
            view.progress(f"creating resources: {count} done")
        view.progress("waiting")
        view.note("two\nlines")
    assert written.getvalue().splitlines() == [
        "",
        "1. Start",
        "   creating resources: 1 done",
        "   waiting",
        "   two",
        "   lines",
    ]
