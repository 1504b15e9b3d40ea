"""What a plan compares its backup with, where it shows the result, and what the outcome makes of it."""

import base64
import json
import shlex
from datetime import timedelta
from pathlib import Path

import pytest

from builders.broken_steps import FaultInjector, run_all_phases
from builders.changes import RUN, restore_plan
from builders.command_line import holdfast
from builders.fake_node_backups import CLUSTER
from builders.gated_cluster import ALL_NODES, gated_cluster
from builders.http_api import HttpApi
from builders.live_cluster import live_cluster
from builders.logged_objects import ENCRYPTED, logged_objects
from builders.object_backups import RestrictedBucket, backups_of
from builders.phases import PhaseScene, failing
from builders.rancher_runs import rancher_cluster
from builders.services import services_with
from builders.stored_objects import api_objects
from builders.undoes import UndoScene, binding, obj, undo_scene, volume
from holdfast.api.chat.rules.chat_command import parse_command
from holdfast.api.chat.run_message import run_message
from holdfast.catalogue.assessment import find_newest
from holdfast.common.naming import run_key
from holdfast.errors import PermanentError
from holdfast.models.rancher_restore import RancherRequest
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.models.undoes import Undoes
from holdfast.restore.approvals.approval import request_approval
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.restore.impact.rules.section import to_do_list
from holdfast.restore.impact.undoes import Moment, add_undoes, follow_up_tasks, limited_comparison
from holdfast.restore.outcomes.outcome import finish, stop_unreported
from holdfast.restore.records.run_state import run_of
from holdfast.restore.started import preview

ADMIN = binding("outside", "cluster-admin", "contractor")
REGAINS = "User contractor regains cluster-admin"
PASSWORD = base64.b64encode(b"correct horse").decode()


@pytest.fixture
def scene() -> UndoScene:
    """Since the backup, an administrator was removed, a volume protected and a password changed."""
    made = undo_scene()
    made.put(ADMIN, volume("ledger-disk", "Delete"), obj("Secret", "shop/login", data={"password": PASSWORD}))
    made.put(binding("staff", "view", "anna"))
    made.back_up()
    made.put(volume("ledger-disk", "Retain"), obj("Secret", "shop/login", data={"password": "bmV3"}))
    made.delete(ADMIN)
    return made


def undoes_of(plan: RestorePlan) -> Undoes:
    assert plan.undoes
    return plan.undoes


def codes(plan: RestorePlan) -> list[str]:
    return [each.code for each in undoes_of(plan).consequences]


def run(scene: UndoScene, *arguments: str) -> str:
    result = holdfast(*arguments, services=scene.services, while_waiting=[lambda: None] * 20)
    assert result.code == 0, result.stderr
    return " ".join(result.stdout.split())


def test_run_compares_with_its_emergency_backup_and_the_digest_covers_it(scene: UndoScene) -> None:
    plan = scene.plan(exact=True)
    assert codes(plan) == ["retain_lost", "access_regained", "secret_reverts"]
    assert undoes_of(plan).complete
    assert undoes_of(plan).basis.startswith("Compared with the emergency backup")
    assert plan.model_copy(update={"undoes": None}).digest != plan.digest
    assert PASSWORD not in plan.model_dump_json()
    assert REGAINS in run(scene, *undoes_of(plan).list_command.split()[1:])


@pytest.mark.parametrize(("minutes", "has_disks", "warns"), [(2, True, False), (60, True, True), (60, False, False)])
def test_the_outcome_warns_of_ownerless_disks_if_the_newest_state_is_old(
    minutes: int, has_disks: bool, warns: bool
) -> None:
    scene = undo_scene()
    scene.put(volume("ledger-disk", "Delete") if has_disks else ADMIN)
    scene.back_up()
    plan = scene.plan()
    assert "disks_unknown" not in codes(plan)  # its emergency backup is current
    stopped = plan.model_copy(update={"emergency": None, "made_at": plan.made_at + timedelta(minutes=minutes)})
    plan = add_undoes(scene.services, scene.services.clusters.get(CLUSTER), scene.request(), stopped)
    assert any("may now have no owner" in each for each in to_do_list(undoes_of(plan), {})) == warns


def test_plan_of_an_earlier_release_says_that_it_was_not_compared() -> None:
    assert dict(estimate_impact(restore_plan()))["undoes"].startswith("Not compared")


def test_every_interface_shows_the_dangers(scene: UndoScene) -> None:
    plan, services = scene.plan(exact=True), scene.services
    services.restore_executions.wait_for("token")
    request_approval(services, run_of(services.runs.get(CLUSTER, plan.run_id)), "token")
    assert REGAINS in run(scene, "restore", "approve", plan.run_id, "--cluster", CLUSTER, "--dry-run")
    assert REGAINS in json.dumps(HttpApi(services).get(f"/clusters/{CLUSTER}/restores/{plan.run_id}").value)
    message, _ = run_message(services, CLUSTER, plan.run_id)
    assert (REGAINS in json.dumps(message.blocks), "2 dangers" in message.text) == (True, True)


def test_option_reaches_the_plan_from_every_interface(scene: UndoScene) -> None:
    scene.back_up()
    options = "--allow", "cluster_healthy", "--prevent-dangers", "--exact"
    text = run(scene, "restore", "plan", CLUSTER, scene.backup, *options, "--verbose")
    assert text.index("start-api") < text.index("repeat-revocations") < text.index("keep-retain")
    assert text.index("keep-retain") < text.index("start-controllers")
    assert "A run compares with its emergency backup" in text
    assert f"{scene.backup} --prevent-dangers" in text
    assert parse_command("restore prod-1 latest\u2014prevent-dangers").command_line.endswith(" --prevent-dangers")
    body = {"backup": scene.backup, "prevent_dangers": True}
    previewed = HttpApi(scene.services).post(f"/clusters/{CLUSTER}/restore-plans", body).value["plan"]["undoes"]
    assert (previewed["prevention_requested"], previewed["basis"][:12]) == (True, "Not compared")


def test_emptied_cluster_is_compared_by_its_last_good_backup(scene: UndoScene) -> None:
    good = scene.back_up()
    emptied = undo_scene()
    emptied.put(obj("Namespace", "kube-system", {"uid": "second"}))
    for revision in (emptied.nodes.revision, 10_000):  # the second is refilled beyond the backup's revision
        scene.hold(emptied.nodes.snapshot_file, revision)
        plan = scene.plan(prevent_dangers=True)
        assert codes(plan) == ["access_stays_revoked", "secret_reverts"]
        assert good in undoes_of(plan).list_command


def test_cluster_that_is_down_without_a_newer_backup_shows_the_backup_alone() -> None:
    scene = undo_scene()
    scene.put(obj("Job", "shop/migrate", spec={}))
    scene.back_up()
    scene.nodes.etcd_down = ALL_NODES
    assert dict(estimate_impact(scene.plan()))["undoes"].splitlines() == [
        "unfinished Jobs will run, perhaps again: shop/migrate",
        "Not compared: nothing newer can be read.",
    ]


def test_cluster_that_is_down_is_compared_by_an_earlier_runs_emergency_backup(scene: UndoScene) -> None:
    declined = scene.plan()
    scene.services.clock.advance(timedelta(minutes=3))
    scene.hold(undo_scene().nodes.snapshot_file, 1)
    scene.plan()  # its emergency backup is of the emptied cluster
    scene.nodes.etcd_down = ALL_NODES
    plan = scene.plan()
    assert codes(plan) == ["access_stays_revoked", "secret_reverts"]
    assert str(declined.emergency) in undoes_of(plan).list_command
    assert undoes_of(plan).basis.endswith("are unknown.")


def _writes(plan: RestorePlan) -> str:
    return "\n".join(step.commands[0].values["writes"] for step in plan.steps if step.script == "api_writes")


@pytest.mark.parametrize("kind", ["PersistentVolumeClaim", "Widget", "Secret"])
def test_a_repeated_deletion_spares_what_the_object_owns(kind: str) -> None:
    """The garbage collector would delete a claim, and with it its disk."""
    value = ENCRYPTED if kind == "Secret" else b""
    uid = "0b5c1c6e-6c0e-4a53-9d0b-5f3a1d2e7c11"
    scene, owner = undo_scene(), binding("outside", "view", "contractor", meta={"uid": uid})
    scene.put(owner)
    scene.put(obj(kind, "shop/ledger", {"ownerReferences": [{"uid": uid}]}), value=value)
    scene.back_up()
    scene.delete(owner)
    scene.put(obj(kind, "shop/ledger"), value=value and value + b"x")
    options = {"exact": kind == "Secret", "allow": ["cluster_healthy", "encryption_key_missing"]}
    plan = scene.plan(prevent_dangers=True, **options)
    assert '"propagationPolicy":"Orphan"' in _writes(plan)
    assert undoes_of(plan).dangers[0].to_do.endswith("--cascade=orphan")


@pytest.mark.parametrize("bump", [0, 10**12])
def test_what_a_manual_restore_rewound_is_no_revocation(bump: int) -> None:
    scene = undo_scene()
    scene.put(binding("staff", "view", "anna"))
    first, revision = scene.back_up(), scene.nodes.revision
    scene.put(ADMIN, binding("staff", "view", "anna", "bob"))
    wanted = scene.back_up()
    scene.rewind(first, revision + bump + 10)
    plan = scene.plan(backup=wanted, prevent_dangers=True)
    assert (_writes(plan), "restored manually" in undoes_of(plan).gaps[0]) == ("", True)


def test_a_binding_that_may_have_been_renamed_unseen_is_left_to_a_person(scene: UndoScene) -> None:
    scene.put(binding("renamed", "cluster-admin", "contractor"), value=b"k8s\0\xff")
    assert "DELETE" not in _writes(scene.plan(prevent_dangers=True))


def test_a_repeated_deletion_spares_an_object_that_cannot_be_decoded() -> None:
    scene, widget = undo_scene(), obj("Widget", "shop/ledger")
    scene.put(ADMIN)
    scene.put(widget, value=b"k8s\0\xff")
    scene.back_up()
    scene.delete(ADMIN)
    scene.put(widget)
    assert '"propagationPolicy":"Orphan"' in _writes(scene.plan(prevent_dangers=True, exact=True))


def test_restore_by_rancher_says_that_it_cannot_compare_or_prevent(tmp_path: Path) -> None:
    request = ChangeRequest(cluster=CLUSTER, rancher=RancherRequest(), prevent_dangers=True)
    with rancher_cluster(tmp_path) as cluster:
        services = cluster.scene.services
        plan = preview(services, services.clusters.get(CLUSTER), request, "preview", wait=lambda _: None)
    summary = dict(estimate_impact(plan))
    assert summary["undoes"].startswith("Not compared")
    assert "Rancher starts the API servers and the controllers together" in summary["prevents"]


def test_encrypted_and_damaged_objects_are_counted(scene: UndoScene) -> None:
    scene.put(obj("Secret", "shop/login"), value=ENCRYPTED)
    scene.put(volume("ledger-disk", "Retain"), value=b"k8s\0\xff")
    undoes = undoes_of(scene.plan())
    assert not undoes.complete
    assert undoes.gaps == (
        "Partly compared: could not inspect 1 encrypted Secret.",
        "Partly compared: could not decode 1 object.",
    )


def test_a_flood_of_changes_is_cut_short_and_hides_no_kind_that_matters_more(
    scene: UndoScene, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("holdfast.restore.impact.undoes._MAX_CANDIDATES", 3)
    flood = [obj(kind, f"shop/n{number}") for kind in ("ConfigMap", "Service") for number in range(10)]
    scene.put(ADMIN, *flood)
    backup = scene.back_up()
    scene.delete(ADMIN, *flood)
    undoes = undoes_of(scene.plan(backup=backup, exact=True))
    assert REGAINS in undoes.model_dump_json()
    assert not undoes.complete
    assert "before all configmaps, services were checked" in undoes.gaps[0]


def test_unreadable_backup_does_not_fail_the_run(scene: UndoScene) -> None:
    RestrictedBucket.install(scene.services, denied="objects.index")
    undoes = undoes_of(scene.plan())
    assert (undoes.complete, undoes.basis[:42]) == (False, "Not compared: the backup could not be read")


def test_slow_store_ends_the_comparison(scene: UndoScene) -> None:
    class SlowBucket(RestrictedBucket):
        def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
            scene.services.clock.advance(timedelta(seconds=61 if "snapshot.db" in key else 0))
            return super().read(key, start=start, end=end)

    scene.back_up()
    SlowBucket.install(scene.services)
    spec, now = scene.services.clusters.get(CLUSTER), scene.services.clock()
    with limited_comparison(scene.services, spec, now) as comparison:
        found = comparison.with_newest(Moment.of_backup(scene.backup))
    assert (found.is_compared, "could not be read within 60 s" in found.basis) == (False, True)


def test_log_is_the_present_if_it_is_newer_than_every_backup() -> None:
    objects = logged_objects()
    services = objects.cluster.services
    backup = str(find_newest(services.reader, CLUSTER, objects.now))
    objects.wait(60)
    point = objects.put("serviceaccounts/shop/ci", "ServiceAccount")
    objects.cluster.capture()
    objects.wait(60)
    objects.put("secrets/shop/login", "Secret", data={"password": "bmV3"})
    objects.delete("serviceaccounts/shop/ci")
    objects.cluster.capture()
    for source, expected in (((backup,), []), (("--revision", str(point)), ["access_regained"])):
        undoes = holdfast("object", "diff", CLUSTER, *source, "--consequences", "-o", "json", services=services).value
        assert [each["code"] for each in undoes["undoes"]["consequences"]] == [*expected, "secret_reverts"]
        assert undoes["undoes"]["basis"].startswith("Compared with the continuous log")
    objects.put("serviceaccounts/shop/ci", "ServiceAccount")
    objects.cluster.capture()
    command = undoes["undoes"]["list_command"].split()[1:]
    assert "shop/ci" in holdfast(*command, services=services).stdout, "it must compare with the same point later"


def test_backup_can_be_compared_with_the_running_cluster() -> None:
    services, (backup,) = backups_of("a")
    server = live_cluster(services, api_objects().values())
    command = ("object", "diff", CLUSTER, backup, "live", "--consequences")
    assert "undoes nothing" in holdfast(*command, services=services).stdout
    name = next(key[2] for key in server.objects if key[0] == "Node")
    del server.objects["Node", "", name]
    assert f"kubectl delete node/{name}" in holdfast(*command, services=services).stdout


def test_command_for_a_newer_value_can_be_followed(scene: UndoScene) -> None:
    plan, services = scene.plan(), scene.services
    spec = services.clusters.get(CLUSTER)
    moments = Moment.of_backup(scene.backup), Moment.of_backup(str(plan.emergency), is_emergency=True)
    with limited_comparison(services, spec, services.clock()) as comparison:
        task = comparison.with_newest(*moments).effects[-1].to_do
    services.clusters.put(services_with().clusters.get(CLUSTER), replace=True)
    namespaces = obj("Namespace", "kube-system", {"uid": "first"}), obj("Namespace", "shop")
    login = obj("Secret", "shop/login", {"uid": "1", "resourceVersion": "1"}, data={"password": PASSWORD})
    live_cluster(services, (*namespaces, login))
    assert "overwrite" in run(scene, *task.partition(": holdfast ")[2].split(), "--dry-run")


def guarded_run(scene: UndoScene, failed: dict[str, str]) -> PhaseScene:
    plan = scene.plan(prevent_dangers=True, exact=True)
    plan = plan.model_copy(update={"run_id": RUN, "assumes": None, "emergency": None})
    plan = plan.model_copy(update={"hash_kv": None, "raised": None, "counts": {}})
    reports = {
        "stop_pods": {"stopped": ["etcd"]},
        "start_pods": {"started": ["etcd"]},
        "start_api": {"ready": True},
        "restart_kubelet": {"active": True},
        "write_watch": {"wrote": True, "seen": True},
        "api_writes": {"failed": failed},
    }
    return FaultInjector(plan, scene.services.clusters.get(CLUSTER), reports).scene()  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("script", "expected"),
    [("count_keys", None), ("start_api", "(not prevented until the run is resumed)"), ("node_ready", "prevented: ")],
)
def test_failed_run_lists_the_dangers_once_its_api_may_serve(
    scene: UndoScene, script: str, expected: str | None
) -> None:
    phases = guarded_run(scene, {})
    phases.nodes.reports[script] = lambda _: failing()
    with pytest.raises(PermanentError):
        run_all_phases(phases)
    tasks = [each for each in stop_unreported(phases.services, phases.run, None).warnings if REGAINS in each]
    assert [str(expected) in each for each in tasks] == ([True] if expected else [])


def test_runbook_says_how_to_resume_what_it_suspends() -> None:
    scene, job = undo_scene(), obj("Job", "shop/migrate", spec={"suspend": False})
    scene.put(job)
    scene.back_up()
    scene.delete(job)
    key = run_key(CLUSTER, scene.plan(prevent_dangers=True).run_id, "runbook.md")
    assert b"To resume it: kubectl patch job/migrate" in scene.services.reader.read(key)


def test_command_keeps_the_names_of_oidc_users() -> None:
    scene, admins = undo_scene(), binding("admins", "cluster-admin", "eve")
    kept = [{"kind": "User", "name": name} for name in ("https://login.example#1234", "bob@corp.example")]
    scene.put(admins | {"subjects": kept + admins["subjects"]})
    scene.back_up()
    scene.put(admins | {"subjects": kept})
    (task,) = to_do_list(undoes_of(scene.plan()), {})
    assert json.loads(shlex.split(task)[-1]) == {"subjects": kept}


def test_undoing_a_restore_does_not_revoke_what_that_restore_removed(scene: UndoScene) -> None:
    scene.put(binding("new-team", "admin", "bob"), obj("ServiceAccount", "shop/ci"), volume("orders", "Delete"))
    scene.put(binding("staff", "view"), binding("staff-2", "edit", "anna"))
    older = scene.back_up()
    mistake = scene.plan()
    scene.restore(mistake)
    options = {"backup": older, "prevent_dangers": True}
    undoing = scene.plan(**options)
    assert (undoes_of(undoing).dangers, undoes_of(undoing).complete) == ((), False)
    assert not any(step.script == "api_writes" for step in undoing.steps)
    scene.restore(undoing)
    scene.delete(binding("new-team", "admin", "bob"))
    assert codes(scene.plan(**options)) == ["access_stays_revoked"], "the cluster descends from that backup again"


def test_second_restore_does_not_call_the_dangers_of_the_first_harmless(scene: UndoScene) -> None:
    scene.restore(scene.plan())
    scene.delete(binding("staff", "view", "anna"))
    plan = scene.plan(prevent_dangers=True)
    assert (codes(plan), undoes_of(plan).complete) == (["access_stays_revoked"], False)
    *_, task = to_do_list(undoes_of(plan), {})
    assert REGAINS in run(scene, *task.partition("To list it: holdfast ")[2].split())


def test_outcome_lists_what_is_left_to_do(scene: UndoScene) -> None:
    phases = guarded_run(scene, {"1": "500"})
    run_all_phases(phases)
    retain, revoke = finish(phases.services, phases.run).warnings[:2]
    assert "(preventing it failed with HTTP 500). Set it again: kubectl patch persistentvolume/ledger-disk" in retain
    assert revoke.endswith("kubectl delete clusterrolebinding/outside")


def test_outcome_points_to_the_changes_since_the_plan() -> None:
    cluster = gated_cluster()
    outcome = cluster.execute(lambda: cluster.wait(hours=1, writes=5))
    record = cluster.services.runs.get(CLUSTER, outcome.run_id)
    *_, task = follow_up_tasks(cluster.services, run_of(record), cluster.plan_of(outcome))
    assert task.endswith(
        f"holdfast object diff {CLUSTER} {cluster.backup} {cluster.emergency_backups[-1]} --consequences"
    )


def test_a_secret_comes_back_from_the_last_emergency_backup(scene: UndoScene) -> None:
    cluster = gated_cluster()
    outcome = cluster.execute(lambda: cluster.wait(hours=1, writes=5))
    run, plan = run_of(cluster.services.runs.get(CLUSTER, outcome.run_id)), scene.plan()
    assert plan.emergency != cluster.emergency_backups[-1]
    (task,) = (each for each in follow_up_tasks(cluster.services, run, plan) if "secrets/login" in each)
    assert f"holdfast object restore {CLUSTER} {cluster.emergency_backups[-1]} --allow" in task
