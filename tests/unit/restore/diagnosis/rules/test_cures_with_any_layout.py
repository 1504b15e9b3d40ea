"""Printed cures take etcd's folders and URLs from the survey. The shell and tar judge what they can."""

import subprocess
import tarfile
from pathlib import Path

from builders import openshift_shapes
from builders import restore_shapes as shapes
from builders.restore_shapes import NOW, Shape
from holdfast.distributions import distribution_of
from holdfast.models.node import HTTP_URL, NodeSurvey
from holdfast.models.restore_source import OwnHistory
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.subjects.member_data import reclaim_space, stop_members
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster


def inspected(driver: str, *surveys: NodeSurvey) -> list[InspectedNode]:
    observed, controls = ObservedCluster(surveys, {}), distribution_of(driver).controls
    return [InspectedNode(survey.node, observed, None, controls(survey), OwnHistory(), NOW) for survey in surveys]


def test_each_k3s_server_is_defragmented_from_its_own_node() -> None:
    own = {HTTP_URL: "https://127.0.0.1:2382"}
    first, second = inspected("k3s", *(shapes.survey(Shape(), node, own=own) for node in ("n1", "n2")))
    commands = reclaim_space(first, 7, [second]).commands
    assert [command.nodes for command in commands if "defragment" in command.line] == [("n1",), ("n2",)]
    assert [command.nodes for command in commands if "https://127.0.0.1:2382/v3/" in command.line] == [("n1",), ("n2",)]
    assert not any("2379" in command.line for command in commands)


def test_a_member_that_is_set_aside_takes_its_separate_log_along(tmp_path: Path) -> None:
    for file in ("data/member/snap/db", "log/0.wal"):
        (tmp_path / file).parent.mkdir(parents=True)
        (tmp_path / file).touch()
    layout = shapes.layout(1).model_copy(update={"host_data_dir": f"{tmp_path}/data", "wal_dir": f"{tmp_path}/log"})
    (command,) = stop_members(inspected("other", shapes.survey(Shape(), "n1", etcd=layout)))
    subprocess.run(["sh", "-c", command.line], check=True)
    files = sorted(str(path) for path in tmp_path.rglob("*") if path.is_file())
    assert files == [f"{command.effects.saved_in}/member/{name}" for name in ("snap/db", "wal/0.wal")]


def test_openshifts_manual_restore_packs_the_archive_that_the_vendors_script_needs(tmp_path: Path) -> None:
    folder = "static-pod-resources/etcd-pod-7"
    survey = openshift_shapes.survey(openshift_shapes.MIDDLE, "m1", bundle_paths=(f"/etc/kubernetes/{folder}",))
    (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "salvaged.db").touch()
    cure = distribution_of("openshift").manual_steps.restore(inspected("openshift", survey), f"{tmp_path}/salvaged.db")
    script = " && ".join(command.line for command in cure.commands)
    for place in ("/etc/kubernetes", "/home/core"):
        script = script.replace(place, str(tmp_path))
    subprocess.run(["sh", "-c", script], check=True)
    (snapshot,) = tmp_path.glob("*/snapshot_*.db")
    (archive,) = snapshot.parent.glob("static_kuberesources_*.tar.gz")
    with tarfile.open(archive) as packed:
        assert packed.getnames() == [folder]


def test_kubeadms_manual_restore_swaps_a_separate_log_too(tmp_path: Path) -> None:
    stamp = f"{NOW:%Y%m%dT%H%M%SZ}"
    new = f"data/new-{stamp}/member"
    for file in ("data/member/snap/db", "log/old.wal", f"{new}/snap/db", f"{new}/wal/new.wal"):
        (tmp_path / file).parent.mkdir(parents=True)
        (tmp_path / file).touch()
    layout = shapes.layout(1).model_copy(update={"host_data_dir": f"{tmp_path}/data", "wal_dir": f"{tmp_path}/log"})
    nodes = inspected("kubeadm", shapes.survey(Shape(), "n1", etcd=layout))
    commands = distribution_of("kubeadm").manual_steps.restore(nodes, "snapshot.db").commands
    (swap,) = (command for command in commands if command.effects.overwrites)
    subprocess.run(["sh", "-c", swap.line], check=True)
    logs = sorted(str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*.wal"))
    assert logs == [f"data/old-{stamp}/wal/old.wal", "log/new.wal"]
