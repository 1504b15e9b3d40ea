"""An object restore writes only to the planned cluster, and saves what it overwrites."""

import json
from datetime import timedelta
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.http_api import ANNA, HttpApi
from builders.live_cluster import MemoryApiServer, Object, failure
from builders.machine import BackupMachine
from builders.object_restores import ObjectScene, scene_with, stored_object
from builders.services import START
from builders.single_backup import CLUSTER
from builders.specs import cluster_spec
from holdfast.adapters.transports.cluster_api import ApiResponse, Body, Method
from holdfast.catalogue.catalog import list_backups, load_manifest
from holdfast.errors import PermanentError
from holdfast.fleet.evidence.report import build_report
from holdfast.fleet.registry.unfinished import find_unfinished
from holdfast.models.access import AccessSpec
from holdfast.models.evidence import Period
from holdfast.models.object_restore import ObjectRequest
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome
from holdfast.objects.index import open_index, read_entries, write_index
from holdfast.restore.objects.steps import MAX_BATCH_TIME
from holdfast.runs.audit.recording import record_configuration

STAGING = "staging-1"
OLD_PASSWORD, NEW_PASSWORD = "c3dvcmRmaXNo", "aHVudGVyMg=="
SECRET = stored_object("v1", "Secret", "login", data={"password": OLD_PASSWORD})
SETTINGS = stored_object("v1", "ConfigMap", "settings", data={"color": "red"})


def code(outcome: Outcome) -> str:
    return outcome.error.code if outcome.error else ""


def put(scene: ObjectScene, obj: Object) -> Object:
    scene.api.objects[obj["kind"], obj["metadata"].get("namespace", ""), obj["metadata"]["name"]] = obj
    return obj


class RecordingServer(MemoryApiServer):
    """Another cluster. It remembers every body that it is sent, dry runs included."""

    def __init__(self, uid: str) -> None:
        names = ("default", "kube-system", "shop")
        namespaces = [stored_object("v1", "Namespace", each, namespace="", metadata={"uid": uid}) for each in names]
        super().__init__([*namespaces, SECRET, SETTINGS])
        self.objects = {key: each for key, each in self.objects.items() if key[0] == "Namespace"}
        self.received = ""

    def request(self, method: Method, path: str, body: Body | None = None) -> ApiResponse:
        self.received += json.dumps(body) if body else ""
        return super().request(method, path, body)


def connect(
    scene: ObjectScene, server: MemoryApiServer, cluster: str = CLUSTER, url: str = "https://other.example"
) -> None:
    scene.services.credentials.put(f"holdfast/{cluster}/kubernetes", json.dumps({"server": url, "token": "t"}))
    scene.services.other_api_servers[url] = server


def with_staging(scene: ObjectScene, uid: str = "staging") -> RecordingServer:
    transport = scene.services.clusters.get(CLUSTER).transport.model_dump(mode="json")
    scene.services.clusters.put(cluster_spec(STAGING, transport=transport), replace=True)
    connect(scene, server := RecordingServer(uid), STAGING)
    return server


def start_into_staging(scene: ObjectScene, *options: str) -> tuple[str, ChangeRequest]:
    result = holdfast(
        "object",
        "restore",
        CLUSTER,
        "latest",
        "-n",
        "shop",
        "--into",
        STAGING,
        *options,
        "-o",
        "json",
        services=scene.services,
    )
    assert result.code == 0, result.stderr
    run = result.value["started"]["run_id"]
    return run, ChangeRequest.model_validate_json(scene.services.restore_executions.payloads[run])


def test_nothing_is_sent_to_a_cluster_other_than_the_backups() -> None:
    scene, other = scene_with(SECRET), RecordingServer("staging")
    connect(scene, other)
    assert (code(scene.restore(namespace="shop")), other.received) == ("cluster_mismatch", "")
    scene.allow = ("cluster_mismatch",)  # the cluster was rebuilt
    assert scene.restore(namespace="shop").status == "succeeded"
    assert other.writes == [("POST", "Secret", "login")]


@pytest.mark.parametrize(
    ("uid", "url"), [("staging", "https://api.example"), ("old-kube-system", "https://clone.example")]
)
def test_nothing_is_sent_to_a_cluster_other_than_the_planned_one(uid: str, url: str) -> None:
    scene, other = scene_with(SECRET), RecordingServer(uid)
    outcome = scene.restore(namespace="shop", before_approval=lambda: connect(scene, other, url=url))
    assert (outcome.status, code(outcome), other.received, scene.api.writes) == ("refused", "cluster_mismatch", "", [])


def test_the_cluster_is_checked_before_each_batch() -> None:
    scene, other = scene_with(SECRET, SETTINGS), RecordingServer("staging")
    scene.api.after_write = lambda: scene.services.clock.advance(2 * MAX_BATCH_TIME)
    scene.on_wait = lambda: connect(scene, other, url="https://api.example")
    assert (code(scene.restore(namespace="shop")), len(scene.api.writes), other.received) == ("cluster_mismatch", 1, "")


def test_a_cluster_that_cannot_be_identified_is_pinned_by_its_route() -> None:
    scene, other = scene_with(SECRET), RecordingServer("staging")
    del scene.api.objects["Namespace", "", "kube-system"], other.objects["Namespace", "", "kube-system"]
    assert code(scene.restore(namespace="shop", before_approval=lambda: connect(scene, other))) == "cluster_mismatch"
    assert (scene.plan(namespace="shop")["Secret/login"].dry_run, other.received) == ("deferred", "")
    assert "cannot confirm" in scene.restore(namespace="shop").warnings[0]


def test_the_source_keeps_the_backup_of_a_restore_into_another_cluster_and_the_evidence_names_it() -> None:
    scene = scene_with(SETTINGS)
    services = scene.services
    services.clusters.put(cluster_spec(retention={"keep_last": 1, "keep_at_least": 1}), replace=True)
    with_staging(scene)
    record_configuration(services, STAGING, services.clusters.get(STAGING))

    def back_up_after_two_days() -> None:
        services.clock.advance(timedelta(days=2))
        BackupMachine(services).execute(CLUSTER, services.clock())

    run, request = start_into_staging(scene)
    assert code(scene.execute(request, name=run, before_approval=back_up_after_two_days)) == ""
    back_up_after_two_days()
    assert scene.backup not in (each.backup_id for each in list_backups(services.reader, CLUSTER))
    clusters = build_report(services, Period(start=START, end=services.clock())).facts.clusters
    assert [each.selection for cluster in clusters for each in cluster.restores] == ["-n shop, from cluster prod-1"]


def test_a_restore_into_another_cluster_is_audited_and_sends_no_secret_before_the_approval() -> None:
    scene = scene_with(SECRET, SETTINGS)
    staging = with_staging(scene)
    run, request = start_into_staging(scene)
    (record,) = scene.services.bucket.list(f"{CLUSTER}/reveals/")
    assert f"--into {STAGING}" in scene.services.bucket.read(record.key).decode()
    assert code(scene.execute(request)) == "reveal_denied", "the record permits only the run that it was written for"
    wider = request.model_copy(update={"objects": ObjectRequest(all_namespaces=True, from_cluster=CLUSTER)})
    assert code(scene.execute(wider, name=run)) == "reveal_denied"

    run, request = start_into_staging(scene)
    sent_before_approval: list[str] = []
    outcome = scene.execute(request, name=run, before_approval=lambda: sent_before_approval.append(staging.received))
    assert (outcome.cluster_id, outcome.status) == (STAGING, "succeeded"), outcome.error
    assert ("red" in sent_before_approval[0], OLD_PASSWORD in sent_before_approval[0]) == (True, False)
    assert ([name for _, _, name in staging.writes], scene.api.writes) == (["login", "settings"], [])


@pytest.mark.parametrize("has_backup", [True, False])
def test_the_targets_kubeconfig_must_not_lead_to_the_source(has_backup: bool) -> None:
    scene = scene_with(SECRET)
    staging = with_staging(scene, uid="old-kube-system")
    if has_backup:
        system = stored_object("v1", "Namespace", "kube-system", namespace="", metadata={"uid": "staging"})
        scene.services.member.snapshot_file = scene_with(system).services.member.snapshot_file
        assert BackupMachine(scene.services).execute(STAGING, START).status == "succeeded"
    run, request = start_into_staging(scene)
    assert (code(scene.execute(request, name=run)), staging.received) == ("cluster_mismatch", "")


@pytest.mark.parametrize(("roles", "status"), [(None, 403), (["restorer"], 403), (["admin"], 202)])
def test_only_an_admin_restores_into_another_cluster_through_the_api(roles: list[str] | None, status: int) -> None:
    scene = scene_with(SECRET)
    with_staging(scene)
    if roles:
        scene.services.access.put(
            AccessSpec.model_validate({"people": [{"name": "anna", "roles": roles, "iam": [ANNA]}]})
        )
    body = {"backup": "latest", "objects": {"namespace": "shop", "from_cluster": CLUSTER}}
    response = HttpApi(scene.services).post(f"/clusters/{STAGING}/restores", body)
    assert response.status == status, response.text
    for run, payload in scene.services.restore_executions.payloads.items():
        assert scene.execute(ChangeRequest.model_validate_json(payload), name=run).status == "succeeded"


def overwritten_scene() -> tuple[ObjectScene, Outcome]:
    scene = scene_with(SECRET, SETTINGS)
    put(scene, SECRET | {"data": {"password": NEW_PASSWORD}})
    put(scene, SETTINGS | {"data": {"color": "blue", "size": "L"}})
    return scene, scene.restore(namespace="shop", overwrite=True)


def undo(scene: ObjectScene, outcome: Outcome) -> Outcome:
    result = holdfast("object", "undo", outcome.run_id, "--cluster", CLUSTER, "-o", "json", services=scene.services)
    payload = scene.services.restore_executions.payloads[result.value["started"]["run_id"]]
    return scene.execute(ChangeRequest.model_validate_json(payload))


def stored_text(bucket: Any) -> str:
    return "".join(bucket.read(each.key).decode() for each in bucket.list(f"{CLUSTER}/runs/"))


def test_what_is_overwritten_is_saved_and_can_be_put_back_without_the_backup() -> None:
    scene, outcome = overwritten_scene()
    assert scene.api.objects["ConfigMap", "shop", "settings"]["data"] == {"color": "red"}
    assert NEW_PASSWORD in stored_text(scene.services.secrets)
    assert NEW_PASSWORD not in stored_text(scene.services.bucket)
    scene.services.bucket.remove([each.key for each in scene.services.bucket.list(f"{CLUSTER}/{scene.backup}/")])

    assert undo(scene, outcome).status == "succeeded"
    settings, secret = scene.api.objects["ConfigMap", "shop", "settings"], scene.api.objects["Secret", "shop", "login"]
    assert (settings["data"], secret["data"]) == ({"color": "blue", "size": "L"}, {"password": NEW_PASSWORD})
    assert not settings["metadata"].get("labels")


@pytest.mark.parametrize("bucket", ["bucket", "secrets"])
def test_a_modified_copy_is_not_put_back(bucket: str) -> None:
    scene, outcome = overwritten_scene()
    store = getattr(scene.services, bucket)
    (saved,) = store.list(f"{CLUSTER}/runs/{outcome.run_id}/overwritten/")
    store.put(saved.key, store.read(saved.key) + b" ")
    assert (code(undo(scene, outcome)), len(scene.api.writes)) == ("plan_changed", 2)


def test_nothing_is_overwritten_if_it_cannot_be_saved(monkeypatch: pytest.MonkeyPatch) -> None:
    def deny(key: str, *_: object, **__: object) -> None:
        raise PermanentError("storage_access_denied", f"cannot write {key}")

    scene = scene_with(SECRET, SETTINGS)
    put(scene, SECRET | {"data": {"password": NEW_PASSWORD}})
    monkeypatch.setattr(scene.services.secrets, "put", deny)
    outcome = scene.restore(namespace="shop", overwrite=True)
    assert outcome.error
    assert (outcome.error.code, outcome.error.hint, scene.api.writes) == (
        "storage_access_denied",
        "Nothing was changed.",
        [],
    )
    assert code(undo(scene, outcome)) == "nothing_to_restore"


def test_the_plan_names_removals_first_and_counts_the_fields_that_do_not_fit() -> None:
    old = {f"key-{number:02}": "MQ==" for number in range(30)}
    scene = scene_with(stored_object("v1", "Secret", "app", data=old), SETTINGS)
    put(scene, stored_object("v1", "Secret", "app", data=dict.fromkeys(old, "Mg==") | {"tls": "bmV3"}))
    item = scene.plan(namespace="shop", overwrite=True)["Secret/app"]
    assert (item.fields[0], item.removed_fields, len(item.fields) + item.more_fields) == ("data.tls", 1, 31)
    arguments = ("object", "restore", CLUSTER, "latest", "-n", "shop", "--overwrite", "--dry-run")
    lines = holdfast(*arguments, services=scene.services, columns=80).stdout.splitlines()
    first = next(index for index, line in enumerate(lines) if line.startswith("ACTION")) + 1
    assert [" ".join(line.split()) for line in lines[first : first + 3]] == [
        "overwrite Secret/app removes data.tls; changes data.key-00 and 29 more",
        "create ConfigMap/settings",
        "1 unchanged: 1 Namespace",
    ]
    assert "data.key-23 and 6 more" in holdfast(*arguments, "-v", services=scene.services, columns=80).stdout


def test_only_an_empty_default_service_account_is_filled() -> None:
    def account(*secrets: str, uid: str = "new") -> Object:
        fields: Object = {"imagePullSecrets": [{"name": each} for each in secrets]} if secrets else {}
        return stored_object("v1", "ServiceAccount", "default", metadata={"uid": uid}, **fields)

    scene = scene_with(account("old", uid="old"))
    outcome = scene.restore(namespace="shop", before_approval=lambda: put(scene, account("new")))
    assert (scene.results(outcome)["ServiceAccount/default"].code, scene.api.writes) == ("object_changed", [])
    put(scene, account())
    assert scene.restore(namespace="shop").status == "succeeded"
    assert scene.api.objects["ServiceAccount", "shop", "default"]["imagePullSecrets"] == [{"name": "old"}]


def test_an_edit_that_leaves_the_generation_alone_is_not_overwritten() -> None:
    def priority(**fields: Any) -> Object:
        return stored_object(
            "scheduling.k8s.io/v1", "PriorityClass", "gold", namespace="", metadata={"generation": 1}, **fields
        )

    scene = scene_with(priority(description="old"))
    put(scene, priority(description="new"))
    outcome = scene.restore(
        names=("pc/gold",), overwrite=True, before_approval=lambda: put(scene, priority(globalDefault=True))
    )
    assert (scene.results(outcome)["PriorityClass/gold"].code, scene.api.writes) == ("object_changed", [])


def test_a_forged_index_is_noticed_before_the_first_write() -> None:
    policy = stored_object("networking.k8s.io/v1", "NetworkPolicy", "deny-all")
    scene = scene_with(SETTINGS, policy)
    manifest, _ = load_manifest(scene.services.bucket, CLUSTER, scene.backup)
    index = open_index(scene.services.bucket, manifest)
    assert index
    write_index(
        scene.services.bucket, manifest, [each for each in read_entries(index) if b"deny" not in each.key], None
    )
    assert "NetworkPolicy/deny-all" not in scene.plan(namespace="shop")
    assert (code(scene.restore(namespace="shop")), scene.api.writes) == ("plan_changed", [])


def test_a_snapshot_that_differs_from_its_manifest_is_marked_as_damaged_and_not_restored() -> None:
    scene = scene_with(SETTINGS)
    key = load_manifest(scene.services.bucket, CLUSTER, scene.backup)[0].snapshot.key
    other = scene_with(SECRET).services.bucket.read(key)
    outcome = scene.restore(namespace="shop", before_approval=lambda: scene.services.bucket.put(key, other))
    assert (outcome.status, scene.api.writes) == ("failed", [])
    assert [each.state for each in list_backups(scene.services.bucket, CLUSTER)] == ["damaged"]


def test_a_stateful_set_is_not_started_without_a_claim_that_failed() -> None:
    spec = {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    scene = scene_with(
        stored_object("apps/v1", "StatefulSet", "db", spec=spec),
        stored_object("v1", "PersistentVolumeClaim", "data-db-0"),
    )
    scene.api.admit = lambda found: failure(403, "denied") if found["kind"] == "PersistentVolumeClaim" else None
    outcome = scene.restore(names=("sts/db",))
    assert (scene.results(outcome)["StatefulSet/db"].code, scene.api.writes) == ("object_unsafe", [])


def test_status_offers_no_abort_once_objects_are_written() -> None:
    scene, hints = scene_with(SECRET), []

    def ask() -> None:
        unfinished = find_unfinished(scene.services, scene.services.runs.list(CLUSTER, 5))
        hints.append((unfinished.status_text, unfinished.hint) if unfinished else ())

    scene.services.restore_executions.start("objects-1", "{}")
    scene.api.after_write = ask
    scene.restore(namespace="shop")
    assert hints == [("is in progress (Restore)", "To follow it: holdfast run watch objects-1")]
