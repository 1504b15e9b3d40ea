"""What an object restore selects, what it brings along, and what it warns about."""

import base64
import gzip
import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from builders.command_line import CliResult, holdfast
from builders.http_api import HttpApi
from builders.live_cluster import Object
from builders.object_restores import ObjectScene, sample_scene, scene_with, stored_object
from builders.single_backup import CLUSTER
from builders.specs import cluster_spec

ONCE = {"restartPolicy": "Never"}
RBAC = "rbac.authorization.k8s.io/v1"


def config_map(name: str, namespace: str) -> Object:
    return stored_object("v1", "ConfigMap", name, namespace=namespace)


def cluster_wide(api_version: str, kind: str, name: str, **fields: Any) -> Object:
    return stored_object(api_version, kind, name, namespace="", **fields)


def workload(kind: str, name: str, pod: Object | None = None, **fields: Any) -> Object:
    spec = {"template": {"spec": pod or {}}} | fields.pop("spec", {})
    return stored_object("batch/v1" if kind == "Job" else "apps/v1", kind, name, spec=spec, **fields)


def claim(name: str, **spec: Any) -> Object:
    return stored_object("v1", "PersistentVolumeClaim", name, spec=spec)


def dry_run(scene: ObjectScene, *arguments: str) -> CliResult:
    return holdfast(
        "object", "restore", CLUSTER, "latest", *arguments, "--dry-run", "-o", "json", services=scene.services
    )


def created(scene: ObjectScene, *arguments: str) -> set[str]:
    items = dry_run(scene, *arguments).value["plan"]["objects"]["items"]
    return {f"{each['namespace']}/{each['name']}".lstrip("/") for each in items if each["action"] == "create"}


def warnings(scene: ObjectScene, *arguments: str) -> dict[str, str]:
    return {each["code"]: each["text"] for each in dry_run(scene, *arguments).value["plan"]["findings"]}


@pytest.fixture(scope="module")
def teams() -> ObjectScene:
    names = {"shortNames": ["cpn"], "kind": "Coupon", "plural": "coupons"}
    scene = scene_with(
        *(cluster_wide("v1", "Namespace", name) for name in ("team-a", "team-b")),
        *(config_map("web", namespace) for namespace in ("shop", "team-a", "team-b")),
        stored_object("v1", "Secret", "login"),
        stored_object("shop.example/v1", "Coupon", "spring"),
        cluster_wide(
            "apiextensions.k8s.io/v1", "CustomResourceDefinition", "coupons.shop.example", spec={"names": names}
        ),
        cluster_wide("v1", "PersistentVolume", "disk"),
    )
    scene.api.delete_namespace("team-b")
    return scene


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("-n team-a -n team-b", "team-a/web team-b team-b/web"),
        ("-n team-a,team-b", "team-a/web team-b team-b/web"),
        ("-n team-* --exclude-namespace team-b", "team-a/web"),
        ("ns/team-b", "team-b team-b/web"),
        ("namespace team-a team-b", "team-a/web team-b team-b/web"),
        ("-n shop --kind cm --kind secret", "shop/web shop/login"),
        ("cm,secret -n shop", "shop/web shop/login"),
        ("-n shop --exclude-kind secret,cpn", "shop/web"),
        ("-n shop --kind cpn", "shop/spring coupons.shop.example"),
        ("cm web -n shop", "shop/web"),
        ("cm/web -n shop,team-a", "shop/web team-a/web"),
        ("-A --kind cm,pv", "shop/web team-a/web team-b team-b/web disk"),
        ("-A --exclude-namespace shop", "team-a/web team-b team-b/web"),
        ("--into-namespace team-a=copy", "copy copy/web"),
        ("cm/web -n shop --into-namespace shop:copy", "copy copy/web"),
    ],
)
def test_objects_are_selected_as_with_kubectl(teams: ObjectScene, arguments: str, expected: str) -> None:
    assert created(teams, *arguments.split()) == set(expected.split())


@pytest.mark.parametrize(
    ("arguments", "code", "word"),
    [
        ("-n shop --kind confgmap", "kind_unknown", "configmap"),
        ("-n shop --exclude-kind secrt", "kind_unknown", "secret"),
        ("-n shop,shpo", "object_unknown", "shpo"),
        ("-n shop --into-namespace shpo=copy", "input_invalid", "shpo"),
        ("-n team-* --into-namespace team-a=team-b", "input_invalid", "team-b"),
    ],
)
def test_a_typo_is_refused_rather_than_ignored(teams: ObjectScene, arguments: str, code: str, word: str) -> None:
    error = dry_run(teams, *arguments.split()).error
    assert (error["code"], word in error["message"] + error["hint"]) == (code, True)


def test_extract_and_the_api_select_and_copy_alike_and_keep_dependencies_apart(
    teams: ObjectScene, tmp_path: Path
) -> None:
    options = ("-n", "shop", "--exclude-kind", "cm", "--into-namespace", "shop=copy")
    assert (
        holdfast("object", "extract", CLUSTER, "latest", *options, f"-o{tmp_path}", services=teams.services).code == 0
    )
    written = {
        str(path.relative_to(tmp_path)): yaml.safe_load(path.read_text()) for path in sorted(tmp_path.rglob("*.yaml"))
    }
    path = f"/clusters/{CLUSTER}/backups/{teams.backup}/manifests"
    answer = HttpApi(teams.services).get(path, namespace="shop", exclude_kind="cm", into_namespace="shop=copy").value
    assert written == answer["files"] | answer["dependencies"]
    assert [each["metadata"].get("namespace", each["metadata"]["name"]) for each in answer["files"].values()] == [
        "copy"
    ] * 2
    assert [name.partition("/")[0] for name in answer["dependencies"]] == ["dependencies"]


@pytest.mark.parametrize("served", ["v1", "v1beta1"])
def test_extract_writes_the_version_that_the_cluster_served(served: str, tmp_path: Path) -> None:
    scene = scene_with(
        cluster_wide("certificates.k8s.io/v1beta1", "ClusterTrustBundle", "roots", spec={"trustBundle": "PEM"}),
        *(
            cluster_wide("apiregistration.k8s.io/v1", "APIService", f"{version}.certificates.k8s.io")
            for version in {"v1", served}
        ),
    )
    holdfast(
        "object", "extract", CLUSTER, "latest", "clustertrustbundle/roots", f"-o{tmp_path}", services=scene.services
    )
    (manifest,) = (yaml.safe_load(path.read_text()) for path in tmp_path.iterdir())
    assert manifest["apiVersion"] == f"certificates.k8s.io/{served}"


def test_extract_withholds_other_kinds_with_secrets_and_never_exports_a_volume_that_deletes(tmp_path: Path) -> None:
    route = stored_object("route.openshift.io/v1", "Route", "web", spec={"tls": {"key": "private"}})
    volume = cluster_wide("v1", "PersistentVolume", "disk", spec={"persistentVolumeReclaimPolicy": "Delete"})
    release = stored_object("v1", "ConfigMap", "a", metadata={"labels": {"owner": "helm"}}, data={"release": "private"})
    scene = scene_with(route, volume, release)
    holdfast(
        "object", "extract", CLUSTER, "latest", "cm/a", "route/web", "pv/disk", f"-o{tmp_path}", services=scene.services
    )
    text = "".join(path.read_text() for path in tmp_path.iterdir())
    assert ("private" in text, "Retain" in text, "Delete" in text) == (False, True, False)


def test_a_workload_brings_its_claims_and_no_others() -> None:
    templates = {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    pod = {"volumes": [{"name": "a", "persistentVolumeClaim": {"claimName": "shared"}}]}
    names = ("data-db-0", "data-db-12", "data-db-old", "data-db-old-0", "shared", "other")
    scene = scene_with(workload("StatefulSet", "db", pod, spec=templates), *map(claim, names))
    assert created(scene, "sts/db") == {"shop/db", "shop/data-db-0", "shop/data-db-12", "shop/shared"}


def test_dependencies_are_created_only_if_missing_and_wanted_and_never_as_the_default() -> None:
    def binding(name: str, role: str, subject: Object) -> Object:
        return cluster_wide(
            RBAC, "ClusterRoleBinding", name, roleRef={"kind": "ClusterRole", "name": role}, subjects=[subject]
        )

    default = {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    scene = scene_with(
        stored_object("v1", "ServiceAccount", "default"),
        claim("data", storageClassName="fast"),
        cluster_wide("storage.k8s.io/v1", "StorageClass", "fast", metadata=default),
        cluster_wide(RBAC, "ClusterRole", "reader"),
        cluster_wide(
            RBAC, "ClusterRole", "view", metadata={"labels": {"kubernetes.io/bootstrapping": "rbac-defaults"}}
        ),
        binding("by-account", "reader", {"kind": "ServiceAccount", "namespace": "shop", "name": "default"}),
        binding("by-group", "view", {"kind": "Group", "name": "system:serviceaccounts:shop"}),
        binding("unrelated", "reader", {"kind": "ServiceAccount", "namespace": "shop-2", "name": "default"}),
    )
    assert created(scene, "-n", "shop") == {"shop/data", "fast", "reader", "by-account", "by-group"}
    assert created(scene, "-n", "shop", "--no-dependencies") == {"shop/data"}
    assert "StorageClass/fast" in warnings(scene, "-n", "shop", "--no-dependencies")["dependencies_missing"]
    assert (
        "StorageClass/slow"
        in warnings(scene, "--into-namespace", "shop=b", "--storage-class", "fast=slow")["dependencies_missing"]
    )
    scene.restore(namespace="shop")
    assert [*scene.api.objects["StorageClass", "", "fast"]["metadata"]["annotations"]] == ["holdfast/trimmed"]
    scene.api.objects["ClusterRoleBinding", "", "by-account"]["subjects"] = []
    assert created(scene, "-n", "shop", "--overwrite") == set()
    assert "ClusterRoleBinding/by-account" in warnings(scene, "-n", "shop", "--overwrite")["dependencies_differ"]


def test_a_recreated_claim_is_reported_with_the_volume_that_has_its_data() -> None:
    spec = {"persistentVolumeReclaimPolicy": "Retain", "claimRef": {"namespace": "shop", "name": "data", "uid": "old"}}
    volume = cluster_wide("v1", "PersistentVolume", "full-disk", spec=spec)
    scene = scene_with(volume, claim("data", volumeName="full-disk"))
    scene.api.objects["PersistentVolume", "", "full-disk"] = volume
    scene.api.objects["PersistentVolumeClaim", "shop", "data"] = claim("data", volumeName="empty-disk")
    item = scene.plan(namespace="shop", overwrite=True)["PersistentVolumeClaim/data"]
    assert (item.state, item.action) == ("newer", "keep")
    found = warnings(scene, "-n", "shop", "--overwrite")
    assert ("full-disk" in found["claim_recreated"], "no longer has its data" in found["nothing_to_restore"]) == (
        True,
        True,
    )


def test_the_plan_warns_of_a_job_that_runs_again_and_a_quota_that_comes_late() -> None:
    limited = workload("Deployment", "web", {"containers": []}, spec={"replicas": 3}, status={"availableReplicas": 1})
    quota = stored_object("v1", "ResourceQuota", "small", spec={"hard": {"pods": "1"}})
    found = warnings(scene_with(workload("Job", "migrate", ONCE, status={"active": 1}), limited, quota), "-n", "shop")
    assert ("Job/migrate" in found["jobs_run_again"], "Deployment/web" in found["quota_restored_last"]) == (True, True)


def test_a_job_that_has_ended_is_not_waited_for() -> None:
    kept = workload("Job", "kept", ONCE, status={"active": 1})
    scene = scene_with(kept, workload("Job", "brief", ONCE, spec={"ttlSecondsAfterFinished": 0}, status={"active": 1}))
    scene.api.objects["Job", "shop", "kept"] = kept | {"status": {"conditions": [{"type": "Failed", "status": "True"}]}}
    scene.api.after_write = lambda: scene.api.objects.__delitem__(("Job", "shop", "brief"))
    scene.on_wait = lambda: pytest.fail("the run waits")
    outcome = scene.restore(namespace="shop")
    assert (outcome.status, "its result is unknown" in str(outcome.warnings)) == ("succeeded", True)


def record(revision: int, status: str) -> Object:
    labels = {"owner": "helm", "status": status}
    return stored_object("v1", "Secret", f"sh.helm.release.v1.app.v{revision}", metadata={"labels": labels})


@pytest.mark.parametrize(
    ("live", "written", "warning"),
    [
        ([], {1, 2}, ""),
        ([record(1, "superseded")], {2}, ""),
        ([record(1, "deployed")], set(), "release_differs"),  # reinstalled
        ([record(2, "superseded"), record(3, "deployed")], set(), "release_differs"),
    ],
)
def test_two_histories_of_a_helm_release_are_never_mixed(live: list[Object], written: set[int], warning: str) -> None:
    member = stored_object("v1", "ConfigMap", "app", metadata={"annotations": {"meta.helm.sh/release-name": "app"}})
    scene = scene_with(record(1, "superseded"), record(2, "deployed"), member)
    scene.api.objects |= {("Secret", "shop", each["metadata"]["name"]): each for each in live}
    plan = scene.plan(namespace="shop", overwrite=True).values()
    assert {int(each.name[-1]) for each in plan if each.kind == "Secret" and each.writes} == written
    assert list(warnings(scene, "-n", "shop", "--overwrite")) == ([warning] if warning else [])
    assert ("release_missing" in warnings(scene, "cm/app")) == (not live)


def test_an_aggregated_role_brings_the_roles_that_make_up_its_rules() -> None:
    def role(name: str, label: str = "", selects: str = "") -> Object:
        rule = {"aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {selects: "true"}}]}} if selects else {}
        return cluster_wide(RBAC, "ClusterRole", name, metadata={"labels": {label: "true"}}, **rule)

    binding = stored_object(RBAC, "RoleBinding", "a", roleRef={"kind": "ClusterRole", "name": "top"})
    scene = scene_with(
        binding, role("top", selects="x"), role("middle", "x", "y"), role("part", "y"), role("other", "z")
    )
    assert created(scene, "-n", "shop") == {"shop/a", "top", "middle", "part"}


def test_a_missing_object_that_is_left_to_its_owner_is_named() -> None:
    owner = {"apiVersion": "shop.example/v1", "kind": "Db", "name": "main", "controller": True}
    database = stored_object("shop.example/v1", "Db", "main")
    scene = scene_with(
        database, stored_object("shop.example/v1", "Member", "m1", metadata={"ownerReferences": [owner]})
    )
    assert "Member/m1" in str(scene.restore(namespace="shop").warnings)
    assert "Member/m1 (managed by Db/main)" in warnings(scene, "-n", "shop")["nothing_to_restore"]


def test_a_copied_claim_asks_for_nothing_that_belongs_to_the_original() -> None:
    spec = {"volumeName": "disk", "selector": {"matchLabels": {"a": "b"}}, "dataSource": {"name": "seed"}}
    scene = scene_with(claim("data", storageClassName="manual", **spec))
    assert "create a volume" in scene.plan(into_namespace={"shop": "copy"})["PersistentVolumeClaim/data"].reason
    scene.api.kinds["storage.k8s.io/v1", "StorageClass"] = False
    scene.restore(into_namespace={"shop": "copy"}, storage_class={"manual": "fast"})
    assert scene.api.objects["PersistentVolumeClaim", "copy", "data"]["spec"] == {"storageClassName": "fast"}


def test_a_copy_is_not_created_while_the_originals_volume_is_free() -> None:
    volume = cluster_wide("v1", "PersistentVolume", "disk", spec={"claimRef": {"namespace": "shop", "name": "data"}})
    scene = scene_with(volume, claim("data", volumeName="disk"), claim("logs"))
    scene.api.objects["PersistentVolume", "", "disk"] = volume
    outcome = scene.restore(into_namespace={"shop": "copy"}, exclude_kind="pv", before_approval=volume["spec"].clear)
    assert [each.code for each in scene.results(outcome).values() if each.namespace] == ["object_unsafe"] * 2


def test_a_stateful_set_that_comes_back_with_its_autoscaler_retains_its_claims() -> None:
    spec = {"replicas": 2, "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}
    target = {"scaleTargetRef": {"kind": "StatefulSet", "name": "db"}}
    scene = scene_with(
        workload("StatefulSet", "db", spec=spec),
        stored_object("autoscaling/v2", "HorizontalPodAutoscaler", "db", spec=target),
    )
    outcome = scene.restore(namespace="shop")
    assert (outcome.status, "with whenScaled Retain" in str(outcome.warnings)) == ("succeeded", True)


def test_only_a_named_volume_is_trusted_to_have_its_disk_or_moved_to_another_cluster(tmp_path: Path) -> None:
    spec = {"persistentVolumeReclaimPolicy": "Delete", "claimRef": {"namespace": "shop", "name": "data", "uid": "old"}}
    scene = scene_with(cluster_wide("v1", "PersistentVolume", "disk", spec=spec), claim("data", volumeName="disk"))
    assert created(scene, "-A", "--kind", "pv") == set()
    assert "volume_lost" in warnings(scene, "-A", "--kind", "pv,pvc")
    scene.services.clusters.put(cluster_spec("staging-1"), replace=True)
    for number, (selection, is_moved) in enumerate((("-A --kind pv,pvc", False), ("pv/disk pvc/data", True))):
        folder = tmp_path / str(number)
        holdfast(
            "object",
            "extract",
            CLUSTER,
            "latest",
            *selection.split(),
            "--into",
            "staging-1",
            f"-o{folder}",
            services=scene.services,
        )
        assert any("disk" in path.read_text() for path in folder.iterdir()) is is_moved


def test_a_stateful_set_without_its_claims_is_pointed_out() -> None:
    templates = {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    scene = scene_with(workload("StatefulSet", "db", spec=templates), claim("data-db-0"))
    assert ["claims_left_out" in warnings(scene, "sts/db", *more) for more in ((), ("--exclude-kind", "pvc"))] == [
        False,
        True,
    ]


def test_a_dry_run_says_what_it_could_not_check_and_never_advises_itself() -> None:
    scene = sample_scene()
    arguments = ("object", "restore", CLUSTER, "latest", "-n", "ferry", "--dry-run")
    assert "--dry-run" not in holdfast(*arguments, services=scene.services).stdout
    scene.api.delete_namespace("ferry")
    assert scene.plan(namespace="ferry")["Deployment/ticket-office"].dry_run == "partial"
    assert "webhooks in ferry" in holdfast(*arguments, services=scene.services).stdout
    outcome = scene.restore(namespace="ferry")
    shown = holdfast("run", "watch", outcome.run_id, "--cluster", CLUSTER, services=scene.services, columns=80)
    assert ("Restore" in shown.stderr, "Shutdown" in shown.stderr, "RestartCluster" in shown.stderr) == (
        True,
        False,
        False,
    )
    assert shown.stdout.splitlines()[-1] == "restored 7 objects; all claims and workloads are ready (1 checked)"


def test_a_copy_does_not_write_to_a_disk_that_its_pods_name_directly() -> None:
    def mounting(name: str, **nfs: bool) -> Object:
        return workload("Deployment", name, {"volumes": [{"name": "share", "nfs": {"server": "nas.example", **nfs}}]})

    plan = scene_with(mounting("writer"), mounting("reader", readOnly=True)).plan(into_namespace={"shop": "copy"})
    assert (plan["Deployment/writer"].code, plan["Deployment/reader"].action) == ("object_unsafe", "create")


def test_the_copy_of_a_helm_release_names_nothing_outside_its_namespace() -> None:
    documents = (
        "kind: ConfigMap\nmetadata: {name: a, namespace: &ns shop}\ndata: {url: shop.example, namespace: shop-2}\n",
        "kind: ClusterRole\nmetadata: {name: b}\n",
        "apiVersion: shop.example/v1\nkind: Tenant\nmetadata: {name: b, namespace: shop}\n",
        "kind: Role\nmetadata:\n  name: c\n  namespace: kube-system\n",
    )
    release = {"namespace": "shop", "manifest": "".join(f"---\n{each}" for each in documents)}
    encoded = base64.b64encode(gzip.compress(json.dumps(release).encode())).decode()
    records = (
        stored_object("v1", "ConfigMap", name, metadata={"labels": {"owner": "helm"}}, data={"release": text})
        for name, text in (("good", encoded), ("cut", encoded[:40]))
    )
    scene = scene_with(*records)
    assert scene.results(scene.restore(into_namespace={"shop": "1234"}))["ConfigMap/cut"].code == "object_damaged"
    copy = json.loads(
        gzip.decompress(base64.b64decode(scene.api.objects["ConfigMap", "1234", "good"]["data"]["release"]))
    )
    (document,) = yaml.safe_load_all(copy["manifest"])
    assert (copy["namespace"], document["metadata"]["namespace"]) == ("1234", "1234")
    assert document["data"] == {"url": "shop.example", "namespace": "shop-2"}
