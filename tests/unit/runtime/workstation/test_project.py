"""The files bundled in the wheel and the package's source are copied into a folder with a clone's layout."""

from pathlib import Path

import pytest
from hatch_build import PROJECT_FILES

from holdfast.errors import InvalidInputError
from holdfast.runtime.workstation import project
from holdfast.runtime.workstation.template import local_paths, read
from holdfast_emulator.demo.workspace import SNAPSHOT

PROJECT = Path(__file__).resolve().parents[4]


@pytest.fixture
def package(tmp_path: Path) -> Path:
    """Return an installed package, with bytecode and the bundled project files."""
    files = {
        "__init__.py": "",
        "__pycache__/x.pyc": "",
        "cli/main.py": "",
        "../holdfast_emulator/stack.py": "",
        "project/template.yaml": "Resources: {}\n",
        "project/functions/one/app.py": "",
        "project/functions/one/__pycache__/app.pyc": "",
    }
    for name, text in files.items():
        path = tmp_path / "site" / "holdfast" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return tmp_path / "site" / "holdfast"


def test_bundled_files_and_package_are_laid_out_like_a_clone(tmp_path: Path, package: Path) -> None:
    root = tmp_path / "cache" / "project"
    project.ensure_copied(root, bundled=package / "project", package=package)

    assert {str(path.relative_to(root)) for path in root.rglob("*") if path.is_file()} == {
        "template.yaml",
        "functions/one/app.py",
        "layers/holdfast/src/holdfast/__init__.py",
        "layers/holdfast/src/holdfast/cli/main.py",
        "layers/holdfast/src/holdfast_emulator/stack.py",
    }
    assert project.enclosing_clone(root / "functions") == root
    assert [path.name for path in root.parent.iterdir()] == ["project"]


def test_existing_project_is_left_alone(tmp_path: Path) -> None:
    (tmp_path / "template.yaml").write_text("mine")
    project.ensure_copied(tmp_path, bundled=tmp_path / "none", package=tmp_path / "none")

    assert [path.name for path in tmp_path.iterdir()] == ["template.yaml"]


def test_installation_without_bundled_files_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(InvalidInputError) as caught:
        project.ensure_copied(tmp_path / "new", bundled=tmp_path / "none", package=tmp_path)

    assert caught.value.code == "template_missing"
    assert not (tmp_path / "new").exists()


def test_wheel_bundles_every_path_in_the_template() -> None:
    """The exception is the package's own source, which every wheel contains anyway."""
    wanted = [each.path.relative_to(PROJECT) for each in local_paths(read(PROJECT / "template.yaml"), PROJECT)]
    carried = [Path(each) for each in PROJECT_FILES]
    lacking = {str(path) for path in (*wanted, SNAPSHOT) if not any(path.is_relative_to(each) for each in carried)}

    assert lacking == {"layers/holdfast"}
    assert "layers/holdfast/Makefile" in PROJECT_FILES
