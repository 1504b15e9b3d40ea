"""The project folder with template.yaml and its sources: a clone, or a copy with the same layout.

A wheel bundles these files (hatch_build.py). Building a layer also needs the package's source, and LocalStack needs the
emulator's. So on first use, all three are copied into one folder in the user's cache.
"""

import hashlib
import os
import shutil
import tempfile
from importlib.metadata import PackageNotFoundError, distribution
from pathlib import Path

from holdfast import version
from holdfast.errors import InvalidInputError

TEMPLATE = "template.yaml"
SOURCE = Path("layers", "holdfast", "src", "holdfast")
EMULATOR = "holdfast_emulator"  # the package beside it
PACKAGE = Path(version.__file__).resolve().parent
BUNDLED = PACKAGE / "project"


def enclosing_clone(folder: Path) -> Path | None:
    """Return the Holdfast clone that contains `folder`, ignoring other projects with a template.yaml."""
    return next((each for each in (folder, *folder.parents) if _is_clone(each)), None)


def editable_clone(package: Path) -> Path | None:
    """Return the clone that an editable install points to, if any."""
    root = package.parents[len(SOURCE.parts) - 1]
    return root if root / SOURCE == package and _is_clone(root) else None


def _is_clone(folder: Path) -> bool:
    return (folder / TEMPLATE).is_file() and (folder / SOURCE / "__init__.py").is_file()


def bundled_project_folder(cache: Path) -> Path:
    """Return the folder that the bundled project is copied to. Each installation of the package has its own."""
    try:
        content = distribution("holdfast").read_text("RECORD") or ""
    except PackageNotFoundError:
        content = ""
    return cache / f"project-{version.__version__}-{hashlib.sha256(content.encode()).hexdigest()[:12]}"


def ensure_copied(root: Path, *, bundled: Path = BUNDLED, package: Path = PACKAGE) -> None:
    """Copy the bundled project to `root`, unless it is already there. Raises InvalidInputError `template_missing`."""
    if (root / TEMPLATE).is_file():
        return
    if not (bundled / TEMPLATE).is_file():
        raise InvalidInputError(
            "template_missing",
            f"there is no {TEMPLATE} in {root}, and this installation of Holdfast does not include one",
            hint="run the command inside a clone of Holdfast, or install Holdfast from its wheel or its repository",
        )
    root.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=root.parent, prefix=".project-") as scratch:
        staging = Path(scratch) / "made"
        emulator = (package.with_name(EMULATOR), staging / SOURCE.with_name(EMULATOR))
        for source, target in ((bundled, staging), (package, staging / SOURCE), emulator):
            shutil.copytree(source, target, ignore=lambda at, _: _ignored(Path(at), bundled))
        try:
            staging.rename(root)
        except OSError:
            if not (root / TEMPLATE).is_file():  # otherwise a concurrent command created it
                raise


def _ignored(folder: Path, bundled: Path) -> set[str]:
    return {"__pycache__", bundled.name} if folder == bundled.parent else {"__pycache__"}


def cache_folder() -> Path:
    """Return the folder for files that can be regenerated, shared by all of the user's installations."""
    return _xdg("XDG_CACHE_HOME", ".cache")


def config_folder() -> Path:
    """Return the folder for user-editable settings."""
    return _xdg("XDG_CONFIG_HOME", ".config")


def state_folder() -> Path:
    """Return the folder for a running stack's state and logs."""
    return _xdg("XDG_STATE_HOME", ".local/state")


def _xdg(variable: str, default: str) -> Path:
    """Resolve an XDG folder, ignoring relative paths as the XDG Base Directory Specification requires."""
    configured = Path(os.environ.get(variable, ""))
    return (configured if configured.is_absolute() else _home() / default) / "holdfast"


def _home() -> Path:
    """A user without a home, as in a container, has no files there. Debian gives such users this path."""
    try:
        return Path.home()
    except RuntimeError:
        return Path("/nonexistent")
