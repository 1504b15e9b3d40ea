"""The images of the real test clusters, which the first test in a checkout builds."""

import tarfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from builders.node import why_no_nodes
from lab.release import Release

PROGRAMS = ("kubelet", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd", "etcdctl", "etcdutl")


@pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes())
def test_callers_that_start_together_get_the_same_whole_images(tmp_path: Path) -> None:
    (tmp_path / "bin").mkdir()
    for name in PROGRAMS:
        (tmp_path / "bin" / name).write_text("#!/bin/sh\necho 1.2.3\n")
        (tmp_path / "bin" / name).chmod(0o755)
    release = Release(tmp_path / "bin", tmp_path / "bin")

    with ThreadPoolExecutor(4) as pool:
        calls = [pool.submit(release.images, tmp_path / "images") for _ in range(4)]

    (archives,) = {call.result() for call in calls}
    assert len(archives) == 6
    for archive in archives:
        with tarfile.open(archive) as image:
            assert "manifest.json" in image.getnames()
