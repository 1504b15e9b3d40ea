"""A real Job controller and API server judge what a default restore keeps, and what an exact one rewinds."""

import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

from builders.command_line import holdfast
from builders.control_plane import ControlPlane, control_plane, running_controllers
from builders.real_etcd import restore
from builders.undoes import UndoScene, binding, obj, pod_template, undo_scene
from holdfast.backup.unpacking import decompress
from holdfast.models.restore import RestorePlan
from holdfast.restore.impact.rules.section import to_do_list

PODS = "/api/v1/namespaces/shop/pods"


@dataclass
class History:
    """Since the backup, the Job `migrate` has finished, and the user `contractor` has lost their binding."""

    folder: Path
    scene: UndoScene
    backup: bytes


def start_job(plane: ControlPlane, name: str) -> None:
    plane.create(obj("Job", f"shop/{name}", spec={"template": pod_template(restartPolicy="Never")}))
    plane.wait_until(lambda: unfinished_pods(plane, name), f"the pod of {name}")


def unfinished_pods(plane: ControlPlane, job: str) -> list[str]:
    pods = plane.get(f"{PODS}?labelSelector=job-name%3D{job}")["items"]
    return [pod["metadata"]["name"] for pod in pods if pod["status"]["phase"] != "Succeeded"]


def may_read_secrets(plane: ControlPlane, user: str) -> bool:
    result = plane.run("kubectl", "get", "secrets", "--all-namespaces", "--as", user)
    assert result.returncode == 0 or "Forbidden" in result.stderr, result.stderr
    return result.returncode == 0


@pytest.fixture(scope="module")
def history(tmp_path_factory: pytest.TempPathFactory) -> History:
    folder, scene = tmp_path_factory.mktemp("settled"), undo_scene()
    scene.services.clock.now = datetime.now(UTC)
    with control_plane(folder / "original", controllers=("job", "serviceaccount")) as plane:
        plane.create(
            obj("Namespace", "shop"), *(binding(user, "cluster-admin", user) for user in ("contractor", "anna"))
        )
        start_job(plane, "migrate")
        backup = plane.snapshot()
        scene.hold(backup, plane.etcd.hash_kv().revision)
        scene.back_up()
        plane.kubectl("delete", "clusterrolebinding", "contractor")
        (pod,) = unfinished_pods(plane, "migrate")
        assert plane.api.request("PATCH", f"{PODS}/{pod}/status", {"status": {"phase": "Succeeded"}}).ok
        plane.kubectl("wait", "-n", "shop", "job/migrate", "--for=condition=Complete")
        scene.hold(plane.snapshot(), plane.etcd.hash_kv().revision)
    return History(folder, scene, backup)


@contextmanager
def restored(history: History, plan: RestorePlan) -> Iterator[ControlPlane]:
    """Start a control plane on what the plan's nodes would load, and wait until its Job controller works."""
    folder, snapshot = history.folder / plan.run_id, history.backup
    if plan.merged_snapshot:
        snapshot = b"".join(decompress([history.scene.services.reader.read(plan.merged_snapshot.snapshot.key)]))
    folder.mkdir()
    (folder / "restored.db").write_bytes(snapshot)
    assert restore(folder / "restored.db", folder / "etcd").returncode == 0
    with control_plane(folder) as plane, running_controllers(plane, ("job",)):
        start_job(plane, "later")
        yield plane


def test_by_default_a_finished_job_does_not_run_again_and_a_revoked_user_is_refused(history: History) -> None:
    plan = history.scene.plan()
    assert plan.undoes
    assert plan.undoes.dangers == ()
    (task,) = (task for task in to_do_list(plan.undoes, {}) if "contractor stays deleted" in task)

    with restored(history, plan) as plane:
        assert unfinished_pods(plane, "migrate") == []
        plane.kubectl("wait", "-n", "shop", "job/migrate", "--for=condition=Complete", "--timeout=0")
        assert (may_read_secrets(plane, "contractor"), may_read_secrets(plane, "anna")) == (False, True)

        arguments = shlex.split(task.partition("To bring it back: holdfast ")[2])
        assert arguments[:2] == ["object", "restore"]
        manifests = str(plane.folder / "manifests")
        assert holdfast("object", "extract", *arguments[2:], "-o", manifests, services=history.scene.services).code == 0
        plane.kubectl("create", "--recursive", "-f", manifests)
        plane.wait_until(lambda: may_read_secrets(plane, "contractor"), "the binding")


def test_an_exact_restore_rewinds_both(history: History) -> None:
    with restored(history, history.scene.plan(exact=True)) as plane:
        assert len(unfinished_pods(plane, "migrate")) == 1
        assert may_read_secrets(plane, "contractor")
