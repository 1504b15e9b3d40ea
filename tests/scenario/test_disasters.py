"""Disasters on test nodes, where only the printed advice is followed. A real etcd judges each cure."""

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from builders.disasters import DISASTERS, LAST_WRITE, advice_for, follow, write_last
from builders.k3s_restore_scene import server_scene
from builders.k3s_sqlite import DB, sqlite_scene
from builders.node import require_nodes
from builders.rke1_restore_scene import rke_scene
from holdfast.local.machines.k3s import Product, Server

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(900)]

SCENES: dict[str, Callable[[Path], Any]] = {
    "K3s": partial(server_scene, form="file"),
    "RKE2": partial(server_scene, form="file", product="rke2"),
    "RKE1": rke_scene,
}


@pytest.fixture(autouse=True)
def _nodes() -> None:
    require_nodes()


@pytest.mark.parametrize(
    ("distribution", "disaster"), [("K3s", "unequal members"), ("RKE2", "power cut"), ("RKE1", "power cut")]
)
def test_the_advice_alone_cures_it(tmp_path: Path, distribution: str, disaster: str) -> None:
    with SCENES[distribution](tmp_path) as scene:
        write_last(scene)
        DISASTERS[disaster](scene.cluster.nodes)
        verdict = advice_for(scene)
        outcome = follow(scene, verdict)
        assert (verdict.cure, outcome.error) == ("restore_own_data", None), (verdict.summary, outcome.error)
        scene.cluster.wait_until_healthy()
        assert scene.counts(LAST_WRITE) == {1}
        revision = scene.cluster.writer().put(b"/disaster/over", b"")
        assert scene.counts("/disaster/over") == {1}
        assert len({scene.cluster.client().hash_kv(each, revision).hash for each in scene.cluster.endpoints}) == 1


@pytest.mark.parametrize("product", ["k3s", "rke2"])
def test_new_servers_take_over_only_once_the_old_ones_are_off(tmp_path: Path, product: Product) -> None:
    with server_scene(tmp_path, 1, product=product, form="file") as scene:
        cluster = scene.cluster
        (old,) = cluster.nodes
        request = scene.request(mode="new-hosts", allow=())
        try:
            cluster.nodes = (Server(tmp_path / "new", "new", f"{old.address}0", product, old.data, cluster.public_key),)
            cluster.replace()
            scene.connect()
            error = scene.machine().execute(scene.next_run_name(), request).error
        finally:
            old.stop()
        assert error
        assert error.code == "cluster_still_runs"
        assert scene.machine().execute(scene.next_run_name(), request).error is None
        scene.assert_restored()


def test_one_malformed_page_of_sqlite_is_found_and_not_given_up_unasked(tmp_path: Path) -> None:
    with sqlite_scene(tmp_path, {}) as scene:
        scene.cluster.stop()
        with scene.kine() as kine:
            kine.database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
            (page,) = kine.database.execute("SELECT MAX(rootpage) FROM sqlite_master").fetchone()
        with scene.cluster.path(f"{DB}/state.db").open("r+b") as file:
            file.seek((page - 1) * 4096)
            file.write(bytes(4096))
        scene.cluster.start()
        verdict = advice_for(scene)
        assert (verdict.cause, verdict.cure) == ("data_damaged", "restore_backup")
        error = follow(scene, verdict).error
        assert error
        assert "--allow no_emergency_snapshot" in error.hint
