"""Write a set of files into a new or empty directory: all of them, or none."""

from collections.abc import Iterable
from functools import partial
from os import open as open_descriptor
from pathlib import Path

from holdfast.errors import InvalidInputError


def require_empty(folder: Path) -> None:
    """Raise InvalidInputError `directory_not_empty` if the directory has files.

    `kubectl apply` would apply the existing files along with the new ones.
    """
    if folder.exists() and (not folder.is_dir() or any(not each.name.startswith(".") for each in folder.iterdir())):
        raise InvalidInputError(
            "directory_not_empty", f"{folder} is not an empty directory", hint="Choose a new or empty directory."
        )


def write_files(
    folder: Path, files: Iterable[tuple[str, str]], *, private: bool, subfolders: Iterable[str] = ()
) -> None:
    """Write (name, text) pairs; `private` files are readable by their owner only. Raises OSError."""
    folder.mkdir(parents=True, exist_ok=True)
    created = [folder / name for name in subfolders]
    for path in created:
        path.mkdir()
    opener = partial(open_descriptor, mode=0o600 if private else 0o666)
    written: list[Path] = []
    try:
        for name, text in files:
            with open(folder / name, "x", encoding="utf-8", newline="", opener=opener) as file:
                written.append(folder / name)
                file.write(text)
    except BaseException:
        for path in written:
            path.unlink(missing_ok=True)
        for path in created:
            path.rmdir()
        raise
