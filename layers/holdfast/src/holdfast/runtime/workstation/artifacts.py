"""Package the template's local paths: zip functions unchanged, and build layers with their Makefile.

`sam build` runs the same Makefile targets. Builds are cached by source digest. Archives are reproducible, so unchanged
sources keep their SHA-256 and hit the LocalStack plugin's code cache.
"""

import hashlib
import os
import shutil
import sys
import tempfile
import time
import zipfile
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from holdfast.errors import InvalidInputError, PermanentError
from holdfast.runtime.workstation.commands import MIRROR_HINT, run, uv

EPOCH = (1980, 1, 1, 0, 0, 0)  # the oldest date that a zip entry can have
COMPRESSION_LEVEL = 4
MAX_AGE_S = 24 * 3600
IGNORED_NAMES = frozenset({"__pycache__", ".DS_Store"})


@dataclass(frozen=True)
class Source:
    """A local folder in the template. `target` is its Makefile target, or None to zip the folder unchanged."""

    logical_id: str
    folder: Path
    target: str | None = None


@dataclass(frozen=True)
class Archive:
    """A built zip file. `digest` is the hash of its sources, not of the zip itself."""

    path: Path
    digest: str


def archive(source: Source, builds: Path, progress: Callable[[str], None]) -> Archive:
    """Return the source's zip file, building it unless it is cached. Raises `build_failed`."""
    if source.target is None and (source.folder / "requirements.txt").exists():
        raise InvalidInputError(
            "function_has_requirements",
            f"{source.folder} has a requirements.txt; functions must get third-party packages from a layer",
            hint="add the package to requirements/runtime.in",
        )
    digest = sources_digest(source.folder)
    zip_path = builds / f"{source.logical_id}-{digest[:16]}.zip"
    if not zip_path.exists():
        builds.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=builds, prefix=".building-") as scratch:
            temporary_zip = Path(scratch) / zip_path.name
            folder = _build(source, Path(scratch) / "content", progress)
            _pack(folder, _files_to_pack(source, folder), temporary_zip)
            temporary_zip.rename(zip_path)
        _prune(builds, source.logical_id)
    return Archive(zip_path, digest)


def sources_digest(folder: Path) -> str:
    """Hash the files' names, contents and executable bits."""
    digest = hashlib.sha256()
    for path in files_of(folder):
        head = f"{path.relative_to(folder)}\0{os.access(path, os.X_OK)}\0{path.stat().st_size}\0"
        digest.update(head.encode())
        digest.update(path.read_bytes())
    return digest.hexdigest()


def files_of(folder: Path) -> Iterator[Path]:
    """Yield the source files in name order, following symlinks as `sam build` does."""
    for path in sorted(folder.rglob("*", recurse_symlinks=True)):
        if path.is_file() and path.suffix != ".pyc" and IGNORED_NAMES.isdisjoint(path.relative_to(folder).parts):
            yield path


def _files_to_pack(source: Source, folder: Path) -> Iterator[Path]:
    """Yield the files to zip: for a layer, all build output including bytecode; for a function, only its sources."""
    return files_of(folder) if source.target is None else (path for path in sorted(folder.rglob("*")) if path.is_file())


def _prune(builds: Path, logical_id: str) -> None:
    """Delete archives only once they are old: another stack may still be uploading one."""
    for path in builds.glob(f"{logical_id}-*.zip"):
        if time.time() - path.stat().st_mtime > MAX_AGE_S:
            path.unlink(missing_ok=True)


def _build(source: Source, output: Path, progress: Callable[[str], None]) -> Path:
    if source.target is None:
        return source.folder
    progress(f"building {source.logical_id}")
    output.mkdir()
    command = ["make", "--silent", "-C", str(source.folder), source.target, f"ARTIFACTS_DIR={output}", f"UV={uv()}"]
    if shutil.which("make") is None:
        raise PermanentError("make_missing", "layers are built with make, which is not on PATH", hint="install make")
    # uv gives up at the first Python on PATH that fails, such as pyenv's shim for a version that is not selected.
    path = os.pathsep.join((str(Path(sys.executable).parent), *os.get_exec_path()))
    run(command, code="build_failed", action=f"building {source.logical_id}", hint=MIRROR_HINT, env={"PATH": path})
    return output


def _pack(folder: Path, files: Iterable[Path], target: Path) -> None:
    with zipfile.ZipFile(target, "w", zipfile.ZIP_DEFLATED, compresslevel=COMPRESSION_LEVEL) as zip_file:
        for path in files:
            entry = zipfile.ZipInfo(str(path.relative_to(folder)), EPOCH)
            entry.external_attr = (0o100755 if os.access(path, os.X_OK) else 0o100644) << 16
            entry.compress_type = zipfile.ZIP_DEFLATED
            zip_file.writestr(entry, path.read_bytes(), compresslevel=COMPRESSION_LEVEL)
