"""The wheel of this checkout, installed as a user has it."""

import os
import stat
import subprocess
import sys
import sysconfig
from pathlib import Path

from builders.embedded import PROJECT
from holdfast.runtime.workstation.commands import uv


def why_no_other_users() -> str:
    """Return why other users cannot run the installed wheel, or "" if they can."""
    for path in (sys.executable, sysconfig.get_path("purelib")):
        for folder in Path(path).resolve().parents:
            if not folder.stat().st_mode & stat.S_IXOTH:
                return f"other users cannot enter {folder}, which contains Python or the clone"
    return ""


def install_wheel(folder: Path) -> Path:
    """Return the folder with `holdfast`. Its dependencies come from this environment, whose clone stays hidden."""
    environment = folder / "environment"

    def run(*arguments: str | Path) -> None:
        subprocess.run(
            [uv(), "--quiet", "--offline", *arguments], check=True, env=os.environ | {"VIRTUAL_ENV": sys.prefix}
        )

    run("build", "--wheel", "--no-build-isolation", "--out-dir", folder, PROJECT)
    # A link to Python may lead through root's home folder, which other users cannot enter.
    run("venv", "--python", Path(sys.executable).resolve(), environment)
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
