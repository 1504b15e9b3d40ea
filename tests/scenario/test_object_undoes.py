"""Each danger is caused on a real API server, named in the plan, and judged by real controllers after a restore."""

import shlex
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from builders.control_plane import ControlPlane, control_plane, running_controllers
from builders.real_etcd import restore
from builders.restore_node import RestoreNode
from builders.undoes import RBAC, Object, UndoScene, binding, obj, pod_template, undo_scene
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.backup.unpacking import decompress
from holdfast.errors import PermanentError
from holdfast.models.credentials import KubernetesAccess
from holdfast.models.restore import RestorePlan
from holdfast.models.undoes import Undoes
from holdfast.restore.impact.rules.section import describe_undoes, to_do_list
from holdfast_emulator.pki import issue_ca

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(900)]
ROUTINE = ("persistentvolume-binder", "pv-protection", "pvc-protection", "deployment", "replicaset", "serviceaccount")
BATCH = ("cronjob", "job")
CORE, JOBS = "/api/v1/namespaces/shop", "/apis/batch/v1/namespaces/shop"
# Each account loses its access to Secrets in another way.
ACCOUNTS = ("unbound", "deleted", "recreated", "dropped", "narrowed")


@dataclass
class History:
    folder: Path
    tokens: dict[str, str]
    slot: datetime
    routine: RestorePlan
    plain: RestorePlan
    guarded: RestorePlan
    mixed: RestorePlan  # the default; `plain` and `guarded` are exact


def write(plane: ControlPlane, method: str, path: str, body: Object | None = None) -> Object:
    response = plane.api.request(method, path, body)  # type: ignore[arg-type]
    assert response.ok, response.body
    return dict(response.body)


def job_spec() -> Object:
    return {"template": pod_template(restartPolicy="Never")}


def deployment(name: str) -> Object:
    spec = {"selector": {"matchLabels": {"app": "a"}}, "template": pod_template()}
    return obj("Deployment", f"shop/{name}", spec=spec)


def add_due_cron_job(plane: ControlPlane, name: str, slot: datetime) -> None:
    spec = {"schedule": f"{slot.minute} {slot.hour} * * *", "timeZone": "UTC", "jobTemplate": {"spec": job_spec()}}
    write(plane, "POST", f"{JOBS}/cronjobs", obj("CronJob", f"shop/{name}", spec=spec))
    status = {"lastScheduleTime": f"{slot - timedelta(days=1):%Y-%m-%dT%H:%M:00Z}"}
    write(plane, "PATCH", f"{JOBS}/cronjobs/{name}/status", {"status": status})


def initial_objects(folder: Path) -> Iterator[Object]:
    yield from (obj("Namespace", "shop"), obj("Namespace", "archive"))
    for name in ("ledger", "scratch"):
        (folder / name).mkdir()
        common = {"accessModes": ["ReadWriteOnce"], "storageClassName": name}
        disk = {"persistentVolumeReclaimPolicy": "Delete", "hostPath": {"path": str(folder / name)}}
        yield obj("PersistentVolume", name, spec=common | disk | {"capacity": {"storage": "1Gi"}})
        size = {"resources": {"requests": {"storage": "1Gi"}}}
        yield obj("PersistentVolumeClaim", f"shop/{name}", spec=common | size | {"volumeName": name})
    yield from (obj("ServiceAccount", f"shop/{name}") for name in ACCOUNTS)
    yield obj("ClusterRole", "reader", rules=[{"apiGroups": [""], "resources": ["*"], "verbs": ["list"]}])
    yield binding("contractor", "cluster-admin", "shop/unbound")
    yield binding("shop/team", "cluster-admin", "shop/deleted", "shop/recreated", "shop/dropped")
    yield binding("reader", "reader", "shop/narrowed")
    yield obj("Job", "shop/migrate", spec=job_spec())
    yield from (deployment("web"), obj("Secret", "shop/login", stringData={"password": "old"}))


def change_routinely(plane: ControlPlane) -> None:
    plane.create(deployment("worker"), obj("ConfigMap", "shop/settings"), obj("Job", "shop/report", spec=job_spec()))
    spec = {"replicas": 3, "template": pod_template("registry.example/app:2")}
    write(plane, "PATCH", "/apis/apps/v1/namespaces/shop/deployments/web", {"spec": spec})
    write(plane, "PATCH", f"{CORE}/secrets/login", {"stringData": {"password": "new"}})
    write(plane, "PATCH", "/api/v1/persistentvolumes/ledger", {"metadata": {"labels": {"team": "a"}}})


def change_dangerously(plane: ControlPlane) -> None:
    write(plane, "PATCH", "/api/v1/persistentvolumes/ledger", {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
    write(plane, "DELETE", f"{CORE}/persistentvolumeclaims/scratch")
    write(plane, "DELETE", f"/apis/{RBAC}/v1/clusterrolebindings/contractor")
    for name in ("deleted", "recreated"):
        write(plane, "DELETE", f"{CORE}/serviceaccounts/{name}")
    write(plane, "POST", f"{CORE}/serviceaccounts", obj("ServiceAccount", "shop/recreated"))
    subjects = binding("shop/team", "", "shop/deleted", "shop/recreated")["subjects"]
    write(plane, "PATCH", f"/apis/{RBAC}/v1/namespaces/shop/rolebindings/team", {"subjects": subjects})
    rules = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]}]
    write(plane, "PATCH", f"/apis/{RBAC}/v1/clusterroles/reader", {"rules": rules})
    write(plane, "PUT", "/api/v1/namespaces/archive/finalize", plane.get("/api/v1/namespaces/archive") | {"spec": {}})
    write(plane, "POST", "/api/v1/namespaces", obj("Namespace", "archive"))
    with running_controllers(plane, BATCH, log="batch"):
        plane.wait_until(lambda: pods_of(plane, "migrate") and has_run(plane, "invoices"), "the Jobs")
        write(plane, "PATCH", f"{CORE}/pods/{pods_of(plane, 'migrate')[0]}/status", {"status": {"phase": "Succeeded"}})
        plane.wait_until(lambda: plane.get(f"{JOBS}/jobs/migrate")["status"].get("completionTime"), "its completion")
    plane.wait_until(lambda: not plane.get("/api/v1/persistentvolumes/scratch"), "the deletion of the disk")


def pods_of(plane: ControlPlane, job: str) -> list[str]:
    return [each["metadata"]["name"] for each in plane.get(f"{CORE}/pods?labelSelector=job-name%3D{job}")["items"]]


def has_run(plane: ControlPlane, cron_job: str) -> bool:
    return bool(plane.get(f"{JOBS}/cronjobs/{cron_job}")["status"].get("active"))


def with_access(plane: ControlPlane, tokens: dict[str, str]) -> set[str]:
    def can_list_secrets(token: str) -> bool:
        ca = (plane.folder / "apiserver.crt").read_text()
        api = KubernetesApi(KubernetesAccess.model_validate({"server": plane.server, "token": token, "ca": ca}))
        try:
            return api.request("GET", f"{CORE}/secrets").ok
        except PermanentError as error:
            if error.code != "kubernetes_unauthorized":
                raise
            return False
        finally:
            api.close()

    return {name for name, token in tokens.items() if can_list_secrets(token)}


def hold(scene: UndoScene, plane: ControlPlane) -> None:
    scene.hold(plane.snapshot(), plane.etcd.hash_kv().revision)


@pytest.fixture(scope="module")
def history(tmp_path_factory: pytest.TempPathFactory) -> History:
    folder, scene, now = tmp_path_factory.mktemp("undoes"), undo_scene(), datetime.now(UTC)
    scene.services.clock.now, slot = now, (now - timedelta(hours=2)).replace(second=0, microsecond=0)
    with control_plane(folder / "original", controllers=ROUTINE) as plane:
        plane.create(*initial_objects(folder))
        add_due_cron_job(plane, "invoices", slot)
        write(plane, "DELETE", "/api/v1/namespaces/archive")
        requests = {name: write(plane, "POST", f"{CORE}/serviceaccounts/{name}/token", {}) for name in ACCOUNTS}
        claims = f"{CORE}/persistentvolumeclaims"
        plane.wait_until(
            lambda: {each["status"]["phase"] for each in plane.get(claims)["items"]} == {"Bound"}, "claims"
        )
        hold(scene, plane)
        (folder / "backup.db").write_bytes(scene.nodes.snapshot_file)
        scene.back_up()
        change_routinely(plane)
        hold(scene, plane)
        routine = scene.plan()
        change_dangerously(plane)
        hold(scene, plane)
    tokens = {name: each["status"]["token"] for name, each in requests.items()}
    plain, guarded, mixed = scene.plan(exact=True), scene.plan(exact=True, prevent_dangers=True), scene.plan()
    assert mixed.merged_snapshot
    stored = scene.services.reader.read(mixed.merged_snapshot.snapshot.key)
    (folder / "mixture.db").write_bytes(b"".join(decompress([stored])))
    return History(folder, tokens, slot, routine, plain, guarded, mixed)


@contextmanager
def restored(history: History, plan: RestorePlan) -> Iterator[ControlPlane]:
    """Restore the plan's snapshot, start the API server, run the plan's writes, and start the controllers."""
    folder, ca = history.folder / plan.run_id, issue_ca()
    (history.folder / "ledger").mkdir(exist_ok=True)
    folder.mkdir()
    shutil.copy(history.folder / "original" / "accounts.key", folder)
    admin = ca.issue_client(group="system:masters")
    for name, text in (("ca.crt", ca.certificate), ("admin.crt", admin.certificate), ("admin.key", admin.key)):
        (folder / name).write_text(text)
    snapshot = history.folder / ("mixture.db" if plan.merged_snapshot else "backup.db")
    assert restore(snapshot, folder / "etcd").returncode == 0
    with control_plane(folder, "--client-ca-file=ca.crt") as plane:
        files = {"api_ca": "apiserver.crt", "api_cert": "admin.crt", "api_key": "admin.key"}
        access = {name: str(folder / file) for name, file in files.items()} | {"api_url": plane.server}
        node = RestoreNode(folder / "node", "dash")
        for step in [step for step in plan.steps if step.script == "api_writes"] * 2:  # a step may be repeated
            values = step.commands[0].values | access | {"limit_s": "100"}
            assert node.run_ok(step.script, **values) == {"failed": {}}
        with running_controllers(plane, (*ROUTINE, *BATCH, "namespace")):
            yield plane


def undoes_of(plan: RestorePlan) -> Undoes:
    assert plan.undoes
    assert plan.undoes.complete
    return plan.undoes


def follow(plane: ControlPlane, task: str) -> None:
    """Run the kubectl commands at the end of a task."""
    output = ""
    for command in task[task.index("kubectl ") :].split(" | "):
        output = plane.kubectl(*shlex.split(command)[1:], stdin=output)


def release_ledger(plane: ControlPlane) -> None:
    write(plane, "DELETE", f"{CORE}/persistentvolumeclaims/ledger")
    ledger = "/api/v1/persistentvolumes/ledger"
    plane.wait_until(lambda: plane.get(ledger)["status"]["phase"] == "Released", "the release of the ledger")


def test_routine_changes_give_no_danger_and_at_most_five_lines(history: History) -> None:
    ((label, text),) = describe_undoes(undoes_of(history.routine))
    assert label == "undoes"
    assert len(text.splitlines()) <= 5
    assert "shop/web (app:2 back to app:1)" in text


def test_plan_names_each_danger(history: History) -> None:
    text = dict(describe_undoes(undoes_of(history.plain)))["danger"]
    expected = (
        "volume ledger goes back from Retain to Delete",
        *(f"ServiceAccount shop/{name} regains cluster-admin" for name in ("unbound", "dropped")),
        *(f"the tokens of ServiceAccount shop/{name} work again" for name in ("deleted", "recreated")),
        "ClusterRole reader allows again: list *",
        "Namespace archive will be deleted",
        f"CronJob shop/invoices repeats its run of {history.slot:%Y-%m-%d %H:%M}",
        "Job shop/migrate may run again",
        "claim shop/scratch returns without its disk",
    )
    assert [each for each in expected if each not in text] == []
    assert len(text.splitlines()) == len(expected)


def test_each_danger_happens_as_predicted(history: History) -> None:
    with restored(history, history.plain) as plane:
        assert with_access(plane, history.tokens) == set(ACCOUNTS)
        assert plane.get(f"{CORE}/persistentvolumeclaims/scratch")["status"]["phase"] == "Bound"
        assert not (history.folder / "scratch").exists()
        write(plane, "DELETE", f"{CORE}/persistentvolumeclaims/ledger")
        plane.wait_until(lambda: not (history.folder / "ledger").exists(), "the loss of the ledger")
        plane.wait_until(lambda: pods_of(plane, "migrate"), "the Job's second run")
        repeated = f"{JOBS}/jobs/invoices-{int(history.slot.timestamp()) // 60}"
        plane.wait_until(lambda: plane.get(repeated), "the CronJob's second run")
        for task in to_do_list(undoes_of(history.plain), {}):
            if "Revoke" in task:
                follow(plane, task)
        plane.wait_until(lambda: not with_access(plane, history.tokens), "the to-do list's revocations")
        plane.wait_until(lambda: not plane.get("/api/v1/namespaces/archive"), "the deletion of the namespace")


def test_by_default_a_retained_disk_is_in_no_danger(history: History) -> None:
    assert "ledger" not in dict(describe_undoes(undoes_of(history.mixed)))["danger"]
    with restored(history, history.mixed) as plane:
        release_ledger(plane)
        assert plane.get("/api/v1/persistentvolumes/ledger")["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
        assert (history.folder / "ledger").exists()


def test_option_prevents_the_worst(history: History) -> None:
    def wait_for_controllers(name: str) -> None:
        add_due_cron_job(plane, name, history.slot)
        plane.wait_until(lambda: pods_of(plane, f"{name}-{int(history.slot.timestamp()) // 60}"), "the controllers")

    assert undoes_of(history.guarded).open_dangers == 2
    with restored(history, history.guarded) as plane:
        plane.wait_until(lambda: not with_access(plane, history.tokens), "the revocations")
        assert plane.get(f"{CORE}/serviceaccounts/recreated")
        release_ledger(plane)
        wait_for_controllers("first")
        assert (pods_of(plane, "migrate"), has_run(plane, "invoices")) == ([], False)
        for task in to_do_list(undoes_of(history.guarded), {}):
            if "To resume it" in task:
                follow(plane, task)
        plane.wait_until(lambda: pods_of(plane, "migrate"), "the resumed Job")
        wait_for_controllers("second")
        assert (plane.get(f"{JOBS}/cronjobs/invoices")["spec"]["suspend"], has_run(plane, "invoices")) == (False, False)
        assert (history.folder / "ledger").exists()
