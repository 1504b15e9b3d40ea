"""Holdfast's version, and a build id that changes with the package's source."""

from functools import cache
from typing import TYPE_CHECKING

if TYPE_CHECKING:  # every cold start loads this module, so the functions import what they need
    from pathlib import Path

__version__ = "0.12.0"

# The Lambda layer omits part of the source, so its Makefile records the build id in this file.
_STAMP = "build-id"
# Not source: bytecode, and the project files that hatch_build.py adds to a wheel.
_SKIPPED_FOLDERS = ("__pycache__", "project")


@cache
def release() -> str:
    """Return the running code's version and build id, such as "0.4.0+3f9c2a1b7d4e"."""
    return f"{__version__}+{build_id()}"


def is_newer(release: str, than: str) -> bool:
    """Compare two releases by their numbers. Builds of one version have no order, and "" is older than any."""

    def numbers(text: str) -> list[int]:
        return [int(part) for part in text.partition("+")[0].split(".") if part.isdecimal()]

    return numbers(release) > numbers(than)


def build_id(package: "Path | None" = None) -> str:
    """Return the id of the source in `package` (default: this package). A clone, its wheel and its layer share it."""
    import hashlib
    from pathlib import Path

    package = package or Path(__file__).parent
    if (package / _STAMP).is_file():
        return (package / _STAMP).read_text().strip()
    digest = hashlib.sha256()
    for folder, subfolders, names in package.walk(follow_symlinks=True):
        subfolders[:] = sorted(each for each in subfolders if each not in _SKIPPED_FOLDERS and _is_source(each))
        prefix = folder.relative_to(package).as_posix()
        for name in sorted(filter(_is_source, names)):
            content = (folder / name).read_bytes()
            digest.update(f"{prefix}/{name}\0{len(content)}\0".encode() + content)
    return digest.hexdigest()[:12]


def _is_source(name: str) -> bool:
    """Ignore the files that editors and file managers leave behind."""
    return not name.startswith((".", "#")) and not name.endswith("~")
