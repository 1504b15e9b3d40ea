"""Which folders `holdfast local up --data` accepts, and how it writes to them."""

import os
import subprocess
from io import BytesIO
from pathlib import Path

import pytest

from builders import embedded
from builders.capabilities import NOBODY, require_chown
from holdfast.errors import HoldfastError
from holdfast.runtime.workstation.data_files import SIGNING_KEY, STAGING, DataFiles
from holdfast_emulator import data_folder, stack


@pytest.fixture
def files(tmp_path: Path) -> DataFiles:
    data_folder.prepare(tmp_path / "data", embedded.home(tmp_path / "home"))
    return DataFiles(tmp_path / "data")


def refusal(tmp_path: Path, folder: str = "data") -> str:
    with pytest.raises(HoldfastError) as caught:
        data_folder.prepare(tmp_path / folder, embedded.home(tmp_path / "home"))
    return caught.value.code


def test_the_next_start_keeps_the_key_and_cleans_up(files: DataFiles, tmp_path: Path) -> None:
    key = files.read(SIGNING_KEY)
    files.write("secrets/prod-1/bundle", b"keys")
    (files.root / STAGING / "unfinished").write_text("half")
    files.root.chmod(0o755)

    data_folder.prepare(files.root, embedded.home(tmp_path / "home"))

    assert (files.read(SIGNING_KEY), list(files.names(STAGING))) == (key, [])
    assert {each.stat().st_mode & 0o777 for each in (files.root, *files.root.rglob("*"))} == {0o600, 0o700}


def test_git_neither_commits_nor_cleans_a_folder_in_its_work_tree(tmp_path: Path) -> None:
    tree, lines = tmp_path / "clone", list[str]()
    subprocess.run(["git", "init", "--quiet", tree], check=True)

    data_folder.prepare(tree / "backups", embedded.home(tmp_path / "home"), lines.append)

    assert subprocess.check_output(["git", "add", "--all", "--dry-run"], cwd=tree) == b""
    subprocess.run(["git", "clean", "-fdq"], cwd=tree, check=True)
    assert (tree / "backups" / SIGNING_KEY).exists()
    assert f"out of the Git repository {tree}" in lines[-1]


def test_a_folder_with_other_files_is_left_as_it_is(tmp_path: Path) -> None:
    folder = tmp_path / "data"
    (folder / "photos").mkdir(parents=True)
    folder.chmod(0o755)

    assert refusal(tmp_path) == "directory_not_empty"
    assert (list(folder.iterdir()), folder.stat().st_mode & 0o777) == ([folder / "photos"], 0o755)


@pytest.mark.parametrize(("folder", "code"), [("home/run/data", "input_invalid"), ("file", "file_failed")])
def test_a_path_that_cannot_keep_backups_is_refused(tmp_path: Path, folder: str, code: str) -> None:
    (tmp_path / "file").touch()
    assert refusal(tmp_path, folder) == code


def test_another_users_folder_is_refused(files: DataFiles, tmp_path: Path) -> None:
    require_chown()
    os.chown(files.root, NOBODY, NOBODY)
    assert refusal(tmp_path) == "file_failed"


def test_a_damaged_key_is_never_replaced(files: DataFiles, tmp_path: Path) -> None:
    files.write(SIGNING_KEY, b"")
    assert (refusal(tmp_path), files.read(SIGNING_KEY)) == ("signing_key_unusable", b"")


def test_a_folder_in_use_is_refused_without_disturbing_its_writes(files: DataFiles, tmp_path: Path) -> None:
    claim = files.claim()
    with files.stage(BytesIO(b"new"), modified=1000) as staged:
        assert refusal(tmp_path) == "stack_busy"
        files.commit(staged, "snapshots/a")
    os.close(claim)

    assert (files.read("snapshots/a"), files.path("snapshots/a").stat().st_mtime) == (b"new", 1000)


@pytest.mark.parametrize("name", ["snapshots/../../outside", "snapshots//a", "snapshots/a/", "snapshots/./a"])
def test_a_key_that_is_no_path_in_the_folder_is_refused(files: DataFiles, name: str) -> None:
    with pytest.raises(OSError, match="not a valid file name"):
        files.write(name, b"")
    assert list(files.names(STAGING)) == []


def test_removing_the_last_file_removes_its_folders(files: DataFiles) -> None:
    for name in ("snapshots/a/old/db", "snapshots/a/new/db"):
        files.write(name, b"")
    files.remove("snapshots/a/old/db")
    assert [each.name for each in files.path("snapshots/a").iterdir()] == ["new"]


def test_a_folder_whose_disk_is_not_mounted_is_not_created_again(files: DataFiles, tmp_path: Path) -> None:
    home, said = embedded.home(tmp_path / "home"), list[str]()
    files.root.rename(tmp_path / "unmounted")
    assert (refusal(tmp_path), files.root.exists()) == ("file_failed", False)
    files.root.mkdir()
    assert refusal(tmp_path) == "file_failed"

    home.last_data.unlink()
    data_folder.prepare(files.root, home, said.append)
    assert said == [f"{files.root} is a new data folder, without backups"]


def test_an_unknown_home_directory_is_refused(tmp_path: Path) -> None:
    with pytest.raises(HoldfastError, match="home directory ~holdfast-data"):
        stack.up(embedded.home(tmp_path), progress=print, data=Path("~holdfast-data"))
