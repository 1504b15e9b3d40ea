"""Disasters on test nodes, where only the printed advice is followed. A real etcd judges each cure."""

from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any

import pytest

from builders.disasters import DISASTERS, LAST_WRITE, advice_for, follow, write_last
from builders.embedded import PROJECT
from builders.k3s_restore_scene import server_scene
from builders.k3s_sqlite import DB, sqlite_scene
from builders.node import require_nodes
from builders.openshift_scene import BACKED_UP_PREFIX as OPENSHIFT_PREFIX
from builders.openshift_scene import openshift_scene
from builders.restore_scene import BACKED_UP_PREFIX, OPENSHIFT_PERIODS, restore_scene
from builders.rke1_restore_scene import rke_scene
from builders.screens import assert_readable
from holdfast.restore.records.run_state import load_plan, run_of

pytestmark = pytest.mark.timeout(1800)

SCENES: dict[str, Callable[[Path], Any]] = {
    "kubeadm": restore_scene,
    "K3s": partial(server_scene, form="file"),
    "RKE2": partial(server_scene, form="file", product="rke2"),
    "RKE1": rke_scene,
    "OpenShift": openshift_scene,
}
IN_EVERY_RUN = {("RKE1", "lost quorum")}


def documented_cures() -> dict[tuple[str, str], str]:
    """Return the cells of the manual's table, by distribution and disaster."""
    page = (PROJECT / "docs/distributions.md").read_text()
    lines = page[page.index("| disaster |") :].partition("\n\n")[0].splitlines()
    (_, *distributions), _, *rows = (line.strip("| ").split(" | ") for line in lines)
    return {(name, row[0]): cell for row in rows for name, cell in zip(distributions, row[1:], strict=True)}


def test_the_manual_has_a_cell_for_each_distribution_and_disaster() -> None:
    assert set(documented_cures()) == set(product(SCENES, DISASTERS))


@pytest.mark.parametrize(
    ("distribution", "disaster", "cure"),
    [
        pytest.param(*cell, cure, marks=() if cell in IN_EVERY_RUN else pytest.mark.exhaustive)
        for cell, cure in documented_cures().items()
        if not cure.startswith("[")  # a link to the vendor's reason
    ],
)
def test_the_advice_alone_cures_it(tmp_path: Path, distribution: str, disaster: str, cure: str) -> None:
    require_nodes()
    with SCENES[distribution](tmp_path) as scene, ExitStack() as stack:
        original, backed_up = scene.cluster, BACKED_UP_PREFIX
        if distribution == "OpenShift":
            backed_up = OPENSHIFT_PREFIX
            scene.services.ssh_nodes.short_periods = OPENSHIFT_PERIODS
        write_last(scene)
        DISASTERS[disaster](scene, stack)
        if cure == "refused":
            outcome = scene.machine().execute(scene.next_run_name(), scene.request(mode="new-hosts", allow=()))
            assert outcome.error
            assert outcome.error.code == "cluster_still_runs"
            scene.cluster = original
        else:
            verdict = advice_for(scene)
            outcome = follow(scene, verdict)
            assert outcome.error is None, (verdict.summary, outcome.error)
            assert (outcome.job == "replace-member") == (cure == "replaced")
            record = scene.services.runs.get(outcome.cluster_id, outcome.run_id)
            assert_readable(load_plan(scene.services, run_of(record)), outcome)
        scene.cluster.wait_until_healthy()
        assert (scene.counts(backed_up), scene.counts(LAST_WRITE)) == ({3}, {cure != "from a backup"})
        revision = scene.cluster.writer().put(b"/disaster/over", b"")
        assert scene.counts("/disaster/over") == {1}
        assert len({scene.cluster.client().hash_kv(each, revision).hash for each in scene.cluster.endpoints}) == 1


@pytest.mark.exhaustive
def test_one_malformed_page_of_sqlite_is_found_and_not_given_up_unasked(tmp_path: Path) -> None:
    require_nodes()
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
