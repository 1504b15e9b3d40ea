"""The folder that holds all of the embedded stack's state."""

import os
from dataclasses import dataclass
from pathlib import Path

from holdfast.runtime.workstation import project


@dataclass(frozen=True)
class Home:
    """The stack's paths.

    `root` is the project (project.py), and the stack writes all of its files below `path`. Built layers go to
    `builds_override` if it is set, and otherwise to a folder in the project.
    """

    root: Path
    path: Path
    template: Path
    environments: Path
    builds_override: Path | None = None

    @property
    def builds(self) -> Path:
        """Built layers, cached by source digest and shared by the project's stacks."""
        return self.builds_override or self.root / ".build"

    @property
    def code_cache(self) -> Path:
        return self.path / "lambda" / "code"

    @property
    def scratch(self) -> Path:
        return self.path / "lambda" / "tmp"

    @property
    def run(self) -> Path:
        """LocalStack's own files. Emptied at every start, since LocalStack keeps its state in memory anyway."""
        return self.path / "run"

    @property
    def nodes(self) -> Path:
        """The machines that Run Command may use, one file each. Kept across restarts."""
        return self.path / "nodes"

    @property
    def log(self) -> Path:
        return self.path / "localstack.log"

    @property
    def iam_log(self) -> Path:
        return self.path / "iam.jsonl"

    @property
    def state(self) -> Path:
        return self.path / "stack.json"

    @property
    def last_data(self) -> Path:
        """The file with the path of the last data folder."""
        return self.path / "last-data-folder"

    @property
    def lock(self) -> Path:
        return self.path / "lock"


def find(start: Path | None = None, home: Path | None = None, *, package: Path = project.PACKAGE) -> Home:
    """Find the stack's home.

    The project is the Git clone that contains `start` (default: the working directory), or else the clone that this
    package runs from. Without a clone, the stack uses the project bundled in the package, and the user's XDG folders.

    `home` overrides HOLDFAST_LOCAL_HOME, which overrides `<clone>/.local`. HOLDFAST_LOCAL_ENVS lets several homes share
    the Python environments, which use 330 MB and take seconds to create.
    """
    override = home or os.environ.get("HOLDFAST_LOCAL_HOME")
    shared = os.environ.get("HOLDFAST_LOCAL_ENVS")
    clone = project.enclosing_clone((start or Path.cwd()).resolve()) or project.editable_clone(package)
    if clone:
        path = Path(override).resolve() if override else clone / ".local"
        root, builds, environments = clone, None, path / "env"
    else:
        path = Path(override).resolve() if override else project.state_folder()
        cache = path if override else project.cache_folder()
        root, builds, environments = project.bundled_project_folder(cache), cache / "build", cache / "env"
    return Home(root, path, root / project.TEMPLATE, Path(shared).resolve() if shared else environments, builds)
