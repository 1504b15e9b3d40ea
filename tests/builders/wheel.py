"""The wheel of this checkout, installed as a user has it."""

import os
import subprocess
import sys
import sysconfig
from pathlib import Path

from builders.embedded import PROJECT
from holdfast.workstation.commands import uv


def install_wheel(folder: Path) -> Path:
    """Return the folder with `holdfast`. Its dependencies come from this environment, whose clone stays hidden."""
    environment = folder / "environment"

    def run(*arguments: str | Path) -> None:
        subprocess.run(
            [uv(), "--quiet", "--offline", *arguments], check=True, env=os.environ | {"VIRTUAL_ENV": sys.prefix}
        )

    run("build", "--wheel", "--no-build-isolation", "--out-dir", folder, PROJECT)
    run("venv", "--python", sys.executable, environment)
    run(
        "pip",
        "install",
        "--no-deps",
        "--compile-bytecode",
        "--python",
        environment / "bin/python",
        *folder.glob("*.whl"),
    )
    (packages,) = environment.glob("lib/*/site-packages")
    (packages / "dependencies.pth").write_text(sysconfig.get_path("purelib") + "\n")
    return environment / "bin"
