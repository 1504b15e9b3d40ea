"""A real controller that keeps running judges a restore without --bump-revision, as K3s makes it."""

import shutil
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import zstandard

from builders.control_plane import control_plane, running_controllers
from builders.real_etcd import restore, running_etcd
from builders.undoes import obj, undo_scene
from builders.waiting import wait_for
from holdfast.restore.impact.undoes import Moment
from holdfast.restore.workloads.merged_snapshot import TIME_LIMIT, with_raised_snapshot

pytestmark = pytest.mark.exhaustive
# The longest pause of a client between two attempts to reach its API server.
RETRY_S = 60


def raised(snapshot: bytes) -> bytes:
    scene = undo_scene()
    scene.hold(snapshot, 1)
    services, backup = scene.services, Moment.of_backup(scene.back_up())
    plan = with_raised_snapshot(services, scene.plan(exact=True), backup, services.clock() + TIME_LIMIT)
    assert plan.merged_snapshot
    return zstandard.ZstdDecompressor().stream_reader(services.reader.read(plan.snapshot_key)).read()


def test_a_controller_that_has_seen_later_revisions_acts_after_the_restore(tmp_path: Path) -> None:
    with ExitStack() as stack:
        with control_plane(tmp_path) as plane:
            stack.enter_context(running_controllers(plane, ["serviceaccount"]))
            (tmp_path / "raised.db").write_bytes(raised(plane.snapshot()))
            plane.create(*(obj("Namespace", f"later-{number}") for number in range(100)))
            plane.wait_until(lambda: plane.get("/api/v1/namespaces/later-99/serviceaccounts/default"), "the controller")
        shutil.rmtree(tmp_path / "etcd")
        assert restore(tmp_path / "raised.db", tmp_path / "etcd").returncode == 0
        with running_etcd(tmp_path / "etcd", "--force-new-cluster"):
            port = urlsplit(plane.server).port or 0
        after = stack.enter_context(control_plane(tmp_path, port=port))
        assert not after.get("/api/v1/namespaces/later-0")
        after.create(obj("Namespace", "new"))
        wait_for(lambda: bool(after.get("/api/v1/namespaces/new/serviceaccounts/default")), "its account", RETRY_S)
