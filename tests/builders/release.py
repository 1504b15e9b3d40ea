"""The last release, extracted from this clone's history: its template, functions and CLI."""

import json
import os
import subprocess
import sys
import tarfile
from dataclasses import dataclass
from io import BytesIO
from pathlib import Path
from typing import Any

import pytest

from builders.embedded import PROJECT
from holdfast.runtime.workstation.commands import FUNCTIONS_PYTHON

LAST_RELEASE, EARLIER_RELEASE = "902b225a947b", "0b74cdb6eb1a"
_RUN = "from holdfast.cli.main import run; run()"


@dataclass(frozen=True)
class Release:
    """A release whose source tree is in `folder`."""

    folder: Path

    def holdfast(self, *arguments: str) -> Any:
        """Run the release's CLI with `-o json` and return the parsed output."""
        environment = os.environ | {"PYTHONPATH": str(self.folder / "layers/holdfast/src")}
        # Releases up to 0.10.0 build their layers with the first Python on PATH.
        environment["PATH"] = os.pathsep.join((str(Path(sys.executable).parent), *os.get_exec_path()))
        command = [sys.executable, "-c", _RUN, *arguments, "-o", "json"]
        result = subprocess.run(command, capture_output=True, text=True, cwd=self.folder, env=environment, check=False)
        assert result.returncode == 0, result.stderr[-4000:]
        return json.loads(result.stdout)


def last_release(folder: Path, commit: str = LAST_RELEASE) -> Release:
    """Extract a release. Skip the test if the history is missing, as in a shallow clone or a source archive."""
    packed = subprocess.run(["git", "archive", commit], cwd=PROJECT, capture_output=True, check=False)
    if packed.returncode != 0:
        pytest.skip(
            f"NOT TESTED: the update from an earlier release. Its commit {commit} is not in the history of this"
            f" clone (git fetch --unshallow): {packed.stderr.decode(errors='replace').strip()}"
        )
    with tarfile.open(fileobj=BytesIO(packed.stdout)) as archive:
        archive.extractall(folder, filter="data")
    _use_todays_python(folder)
    # Share the build cache, so that the dependency layer is rebuilt only if the dependencies changed.
    (PROJECT / ".build").mkdir(exist_ok=True)
    (folder / ".build").symlink_to(PROJECT / ".build")
    return Release(folder)


def _use_todays_python(folder: Path) -> None:
    """Build and deploy the release's functions for the only Python that the embedded stack runs."""
    for file in (folder / "template.yaml", *folder.glob("layers/*/Makefile")):
        file.write_text(file.read_text().replace("3.13", FUNCTIONS_PYTHON))
