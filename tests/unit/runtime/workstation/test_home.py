"""The embedded stack keeps its files in the current clone, or else in the user's XDG folders."""

from pathlib import Path

import pytest

from builders.clones import clone_in
from holdfast.runtime.workstation import home


@pytest.fixture(autouse=True)
def _clean_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("HOLDFAST_LOCAL_HOME", "HOLDFAST_LOCAL_ENVS", "XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    (tmp_path / "clone" / "docs").mkdir(parents=True)
    return clone_in(tmp_path / "clone")


@pytest.fixture
def wheel(tmp_path: Path) -> Path:
    """Return the package's location when it is installed from a wheel."""
    return tmp_path / "site-packages" / "holdfast"


def test_the_clone_is_found_from_a_folder_inside(clone: Path) -> None:
    found = home.find(clone / "docs")

    assert (found.root, found.path, found.environments) == (clone, clone / ".local", clone / ".local" / "env")
    assert found.builds == clone / ".build"


def test_an_option_wins_over_the_environment(clone: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("HOLDFAST_LOCAL_HOME", str(tmp_path / "elsewhere"))
    monkeypatch.setenv("HOLDFAST_LOCAL_ENVS", str(tmp_path / "envs"))

    assert home.find(clone).path == tmp_path / "elsewhere"
    assert home.find(clone).environments == tmp_path / "envs"
    assert home.find(clone, tmp_path / "option").path == tmp_path / "option"


def test_outside_a_clone_the_editable_install_is_used(tmp_path: Path) -> None:
    assert home.find(tmp_path).root == Path(__file__).resolve().parents[4]


def test_template_of_another_project_is_ignored(tmp_path: Path, wheel: Path) -> None:
    (tmp_path / "template.yaml").write_text("Resources: {}\n")

    assert home.find(tmp_path, package=wheel).root != tmp_path


def test_xdg_folders_are_used_without_a_clone(tmp_path: Path, wheel: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("XDG_STATE_HOME", "not/absolute")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "caches"))
    found = home.find(tmp_path, package=wheel)

    assert found.path == tmp_path / ".local" / "state" / "holdfast"
    cache = tmp_path / "caches" / "holdfast"
    assert (found.root.parent, found.environments, found.builds) == (cache, cache / "env", cache / "build")


def test_custom_home_holds_all_files(tmp_path: Path, wheel: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOLDFAST_LOCAL_HOME", str(tmp_path / "own"))
    found = home.find(tmp_path, package=wheel)

    assert {found.path, found.root.parent, found.builds.parent, found.environments.parent} == {tmp_path / "own"}
