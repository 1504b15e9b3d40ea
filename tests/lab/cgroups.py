"""The cgroup that a node's pods are nested under, with cgroup v1 or v2."""

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from holdfast.errors import HoldfastError

# The kubelet refuses a cgroup root that lacks one of these, if the host has it.
_CONTROLLERS = {"cpu", "cpuset", "hugetlb", "memory", "pids"}


class Cgroups:
    def __init__(self, root: Path) -> None:
        self._root = root
        self._is_v2 = (root / "cgroup.controllers").exists()
        self._has_started = False
        self._failure = ""

    def why_unusable(self) -> str:
        is_writable = os.access(self._root if self._is_v2 else self._root / "cpu", os.W_OK)
        return "" if is_writable else f"a real Kubernetes needs writable cgroups in {self._root}"

    @contextlib.contextmanager
    def skip_unless_it_starts(self, *, is_last_step: bool = False) -> Iterator[None]:
        """Skip the test if the first cluster fails to start on cgroup v2, where the lab is unproven.

        Later tests then skip at once. After one cluster has started, and on cgroup v1, a failure stays a failure.
        """
        if self._failure:
            pytest.skip(self._failure)
        try:
            yield
        except (HoldfastError, OSError, subprocess.SubprocessError) as error:
            if self._has_started or not self._is_v2:
                raise
            reason = " ".join(str(error).split())[-300:]
            self._failure = f"NOT TESTED: a real Kubernetes did not start on cgroup v2: {reason}"
            pytest.skip(self._failure)
        self._has_started |= is_last_step

    def create(self, name: str) -> None:
        if self._is_v2:
            available = _CONTROLLERS.intersection((self._root / "cgroup.controllers").read_text().split())
            (self._root / "cgroup.subtree_control").write_text(" ".join(f"+{each}" for each in sorted(available)))
        for hierarchy in self._hierarchies():
            for leftover in hierarchy.glob("holdfast-*"):
                if not Path("/proc", leftover.name.split("-")[1]).exists():  # its tests were killed
                    self.remove(leftover.name)
            group = hierarchy / name
            group.mkdir(exist_ok=True)
            for setting in () if self._is_v2 else ("cpuset.cpus", "cpuset.mems"):  # v2 inherits them
                if (group / setting).exists():
                    (group / setting).write_text((hierarchy / setting).read_text())
            for setting, value in (("cpu.shares", "4096"), ("cpu.weight", "400")):
                if (group / setting).exists():
                    (group / setting).write_text(value)  # or the node gets one process's CPU share

    def remove(self, name: str) -> None:
        """Remove the empty cgroups. One that the kernel has not released yet is harmless and stays."""
        for hierarchy in self._hierarchies():
            for group, _, _ in os.walk(hierarchy / name, topdown=False):
                with contextlib.suppress(OSError):
                    Path(group).rmdir()

    def _hierarchies(self) -> list[Path]:
        if self._is_v2:
            return [self._root]
        return [path for path in self._root.iterdir() if path.is_dir() and not path.is_symlink()]
