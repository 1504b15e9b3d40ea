"""The lab on cgroup v2, with a folder in place of the kernel's file system."""

from pathlib import Path

import pytest

from lab.cgroups import Cgroups


@pytest.fixture
def unified(tmp_path: Path) -> Cgroups:
    (tmp_path / "cgroup.controllers").write_text("cpuset cpu io memory pids\n")
    (tmp_path / "system.slice").mkdir()
    return Cgroups(tmp_path)


def test_a_node_gets_one_group_with_the_kubelets_controllers(unified: Cgroups, tmp_path: Path) -> None:
    unified.create("holdfast-1-n1")
    assert list(tmp_path.rglob("holdfast-*")) == [tmp_path / "holdfast-1-n1"]
    assert (tmp_path / "cgroup.subtree_control").read_text() == "+cpu +cpuset +memory +pids"


def test_a_failed_first_start_skips_this_test_and_later_ones(unified: Cgroups) -> None:
    for reason in ("busy", "not tried again"):
        with pytest.raises(pytest.skip.Exception, match="cgroup v2: busy"), unified.skip_unless_it_starts():
            raise OSError(reason)


def test_any_other_failed_start_is_a_failure(unified: Cgroups, tmp_path: Path) -> None:
    with unified.skip_unless_it_starts(is_last_step=True):
        unified.create("holdfast-1-n1")
    for cgroups in (unified, Cgroups(tmp_path / "v1")):
        with pytest.raises((OSError, pytest.skip.Exception)) as caught, cgroups.skip_unless_it_starts():
            raise OSError("busy")
        assert caught.type is OSError
