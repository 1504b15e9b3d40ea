"""Fetch a maintained etcd for the demo and the embedded stack: Debian's build, or else the etcd project's release."""

import os
import shutil
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import get_args

from holdfast.adapters.drill_sandbox.download import download
from holdfast.errors import HoldfastError
from holdfast.fleet.drills.rules.tools import Release, parse_checksum
from holdfast.fleet.drills.tools import MAX_TOOL_BYTES, machine_arch, verified_programs
from holdfast.runtime.workstation import locks
from holdfast.runtime.workstation.commands import run
from holdfast.runtime.workstation.etcd_binaries import EtcdTool

OFFICIAL_VERSION = "3.5.30"
_TOOLS = get_args(EtcdTool)


def fetch_etcd(project: Path, progress: Callable[[str], None], mirror: str | None = None) -> Path | None:
    """Return the folder with etcd, etcdctl and etcdutl, or None if no source is available.

    A failure is remembered, so that later starts do not wait for the same timeouts. `mirror` replaces GitHub.
    """
    folder = project / ".tools" / "etcd"  # `make test-rest` uses the same folder
    failures = folder.with_name("etcd-unavailable.txt")
    with locks.acquire(folder.with_name("etcd.lock")):
        if _is_complete(folder):
            return folder
        if not failures.exists():
            progress("downloading etcd (first run only)")
            reasons = []
            for source in (partial(_from_debian, project, folder), partial(_from_release, folder, mirror)):
                try:
                    source()
                except HoldfastError as error:
                    reasons.append(f"{error.message}\n")
                else:
                    return folder
            failures.write_text("".join(reasons))
    progress(f"cannot download a maintained etcd: see {failures}, and delete that file to try again")
    return None


def _is_complete(folder: Path) -> bool:
    return all(os.access(folder / tool, os.X_OK) for tool in _TOOLS)


def _from_debian(project: Path, folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)  # the script would keep an incomplete installation
    command = ["bash", str(project / ".ci" / "newest_etcd.sh"), str(folder)]
    run(command, code="environment_failed", action="unpacking Debian's etcd")


def _from_release(folder: Path, mirror: str | None) -> None:
    release = Release("etcd", OFFICIAL_VERSION, machine_arch())
    archive, checksums = (download(url, MAX_TOOL_BYTES) for url in release.urls(mirror))
    checksum = parse_checksum(checksums.decode(errors="replace"), release.file_name)
    with tempfile.TemporaryDirectory(dir=folder.parent, prefix=".etcd-") as scratch:
        staging = Path(scratch, "bin")
        staging.mkdir()
        for name, program in verified_programs(release, archive, checksum, _TOOLS):
            (staging / name).write_bytes(program)
            (staging / name).chmod(0o755)
        shutil.rmtree(folder, ignore_errors=True)
        staging.rename(folder)
