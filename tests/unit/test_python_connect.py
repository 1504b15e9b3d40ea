"""A Python program reaches a data folder as the command line does."""

import subprocess
import sys
from pathlib import Path

import pytest

import holdfast
from holdfast.errors import HoldfastError
from holdfast.runtime.data_folder.folder import DataFolder


def python(home: Path, *arguments: str) -> str:
    environment = {"HOME": str(home), "AWS_EC2_METADATA_DISABLED": "true"}
    result = subprocess.run([sys.executable, *arguments], env=environment, capture_output=True, text=True, check=False)
    return result.stdout + result.stderr


def test_a_folder_is_reached_by_its_path_and_by_a_context(tmp_path: Path) -> None:
    data = tmp_path / "data"
    DataFolder(data, lambda _: None).close()
    python(tmp_path, "-m", "holdfast", "context", "add", "here", "--data", str(data))
    program = f"""import holdfast, pathlib
for how in ({{"data": pathlib.Path({str(data)!r})}}, {{"context": "here"}}):
    print(type(services := holdfast.connect(**how)).__name__, len(list(services.clusters.list())))"""
    assert python(tmp_path, "-c", program) == "FolderServices 0\n" * 2


def test_a_missing_folder_is_not_created(tmp_path: Path) -> None:
    with pytest.raises(HoldfastError) as raised:
        holdfast.connect(data=tmp_path / "unmounted")
    assert (raised.value.code, (tmp_path / "unmounted").exists()) == ("file_failed", False)


@pytest.mark.parametrize("value", ["", " "])
def test_an_empty_folder_or_context_does_not_select_aws(value: str) -> None:
    with pytest.raises(HoldfastError, match="the argument data is empty"):
        holdfast.connect(data=value)
    with pytest.raises(HoldfastError, match="the argument context is empty"):
        holdfast.connect(context=value)


def test_without_aws_the_error_names_the_other_arguments(tmp_path: Path) -> None:
    program = "import holdfast\ntry: holdfast.connect()\nexcept holdfast.HoldfastError as error: print(error.hint)"
    assert "connect(data=FOLDER)" in python(tmp_path, "-c", program)
