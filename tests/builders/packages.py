"""Download the Python packages that tests install, because the tests themselves have no network: `make packages`."""

import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from builders.embedded import PROJECT
from builders.release import EARLIER_RELEASE, LAST_RELEASE
from holdfast.runtime.workstation.commands import uv

# As in layers/dependencies/Makefile.
_FOR_LAMBDA = ("--python-platform", "x86_64-manylinux_2_28", "--only-binary", ":all:")


def _fill_cache(requirements: bytes, *options: str) -> None:
    with TemporaryDirectory() as target:
        install = [uv(), "pip", "install", "--quiet", "--python", sys.executable, "--target", target, *options]
        subprocess.run([*install, "--require-hashes", "-r", "-"], input=requirements, check=True)


def main() -> None:
    for name in ("embedded", "lambda", "etcd"):
        _fill_cache((PROJECT / f"requirements/{name}.txt").read_bytes())
    runtime = Path("requirements/runtime.txt")
    _fill_cache((PROJECT / runtime).read_bytes(), *_FOR_LAMBDA)
    for commit in (LAST_RELEASE, EARLIER_RELEASE):
        shown = subprocess.run(["git", "show", f"{commit}:{runtime}"], cwd=PROJECT, capture_output=True, check=False)
        if shown.returncode == 0:  # a shallow clone skips the tests of updates
            _fill_cache(shown.stdout, *_FOR_LAMBDA)


if __name__ == "__main__":
    main()
