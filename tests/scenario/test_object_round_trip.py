"""A namespace is restored into real API servers, whose controllers, kubectl and Helm judge the result."""

import json
import random
import re
import time
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.control_plane import ControlPlane, Object, control_plane, require_programs
from builders.eks import TokenWebhook, webhook_flag
from builders.late_webhooks import Trials, Webhooks, application, webhook_server
from builders.listed_cluster import back_up
from builders.managed_cluster import (
    ConnectedServices,
    eks_connection,
    plugin_kubeconfig,
    register_as_eks,
    run_with_kubectl,
)
from builders.messages import mentions
from builders.object_restores import ObjectScene
from builders.real_object_scene import PROVISIONER, SECOND_CLUSTER, RealScene, act_as_nodes, real_scene
from builders.single_backup import CLUSTER
from holdfast.adapters.credentials.kubeconfig import build_kubeconfig
from holdfast.formats.kubernetes.difference import changed_fields
from holdfast.models.object_restore import ObjectRequest
from holdfast.models.restore import ChangeRequest
from holdfast.restore.objects.source_access import record_source_access
from holdfast.restore.records.run_state import change_status

pytestmark = pytest.mark.timeout(900)
SHOP = Path(__file__).parents[1] / "data" / "shop"
# Kinds that no user creates.
GENERATED_KINDS = {
    "csistoragecapacities.storage.k8s.io",
    "events",
    "events.events.k8s.io",
    "leases.coordination.k8s.io",
    "podcertificaterequests.certificates.k8s.io",
}
# The differences that the docstring of objects/rules/manifest.py lists.
NEW_AFTER_ANY_RESTORE = (
    r"\S+ metadata\.(uid|creationTimestamp|labels\.holdfast/restored-from|ownerReferences\[\d\]\.uid)",
    r"(?!Coupon)\S+ status\b.*",
    r"Deployment/web metadata\.annotations",  # its revision, which a paused Deployment gets when it is resumed
    r"Job/\S+ (spec\.selector\..*|.*labels(\.|\[.*/)controller-uid\]?)",
    r"Pod/\S+ spec\.(volumes|containers\[0\]\.volumeMounts)\[1\]\.name",  # of the token volume
    r"Secret/vault-token-admin (data\.token|data\[ca\.crt\]|metadata\.annotations\[.*service-account\.uid\])",
    r"PersistentVolumeClaim/\S+ metadata\.annotations\[(pv|volume|volume\.beta)\.kubernetes\.io/.*",
)
SEEDS, MORE_SEEDS = range(1, 4), range(4, 24)
NEW_IN_A_COPY = (r"PersistentVolumeClaim/\S+ spec\.volumeName", r"Service/bank spec\.clusterIPs?(\[0\])?")


@dataclass
class Shop:
    real: RealScene
    plane: ControlPlane
    original: dict[str, Object]
    listed: ObjectScene  # the same cluster with driver kubernetes, and a backup of `original`

    def assert_equals_original(self, now: dict[str, Object], *more_differences: str) -> None:
        allowed = re.compile("|".join((*NEW_AFTER_ANY_RESTORE, *more_differences)))
        assert now.keys() == self.original.keys()
        paths = (f"{name} {path}" for name, each in now.items() for path in changed_fields(self.original[name], each))
        assert "\n".join(each for each in paths if not allowed.fullmatch(each)) == ""
        managed = {name: managers(each) for name, each in self.original.items() if managers(each)}
        assert {name: managers(now[name]) for name in managed} == managed


def objects(plane: ControlPlane, namespace: str) -> dict[str, Object]:
    """Return the namespace's objects, except those that controllers create under random names."""
    kinds = set(plane.kubectl("api-resources", "--namespaced", "--verbs=list", "-o=name").split()) - GENERATED_KINDS
    listed = plane.kubectl("get", ",".join(kinds), "-n", namespace, "-o=json", "--show-managed-fields")
    items = [*json.loads(listed)["items"], plane.get(f"/api/v1/namespaces/{namespace}")]
    assert len({each["kind"] for each in items}) == len(kinds) + 1, "the namespace needs an object of every kind"
    for each in items:
        each["metadata"].setdefault("labels", {})
    return {
        f"{each['kind']}/{each['metadata']['name']}": each
        for each in items
        if not (each["kind"] in ("Pod", "EndpointSlice") and "ownerReferences" in each["metadata"])
        and (each["kind"], each["metadata"]["name"])
        not in (("Endpoints", "web"), ("Endpoints", "db"), ("ConfigMap", "kube-root-ca.crt"))
    }


def managers(obj: Object) -> set[tuple[str, str]]:
    entries = obj["metadata"].get("managedFields", ())
    clients = (each for each in entries if each["manager"] != "kube-controller-manager" and "subresource" not in each)
    return {(each["manager"], each["operation"]) for each in clients}


def images(plane: ControlPlane, namespace: str, app: str) -> list[str]:
    pods = plane.get(f"/api/v1/namespaces/{namespace}/pods?labelSelector=app%3D{app}")["items"]
    return [
        each["spec"]["containers"][0]["image"].rpartition("/")[2]
        for each in pods
        if each["status"]["phase"] == "Running"
    ]


def volumes(objects_by_name: dict[str, Object]) -> set[str]:
    return {each["spec"]["volumeName"] for each in objects_by_name.values() if each["kind"] == "PersistentVolumeClaim"}


def can(plane: ControlPlane, user: str, *action: str) -> bool:
    return plane.run("kubectl", "auth", "can-i", *action, f"--as={user}").returncode == 0


def delete_namespace(plane: ControlPlane, name: str) -> None:
    plane.kubectl("delete", "namespace", name, "--wait=false")
    plane.wait_until(lambda: not plane.get(f"/api/v1/namespaces/{name}"), "the deletion")


def assert_works(shop: Shop, plane: ControlPlane, namespace: str) -> None:
    """Check the rollouts, and then use the namespace as its owners would."""

    def kubectl(*arguments: str, stdin: str = "") -> str:
        return plane.kubectl("-n", namespace, *arguments, stdin=stdin)

    def color() -> str:
        return str(plane.get(f"/api/v1/namespaces/{namespace}/configmaps/till")["data"]["color"])

    assert images(plane, namespace, "web") == ["web:2", "web:2"]
    assert images(plane, namespace, "db") == ["db:1", "db:2"]
    kubectl("delete", "pod", "db-0")
    shop.real.wait_until(lambda: len(images(plane, namespace, "db")) == 2, "a new db-0")
    assert images(plane, namespace, "db") == ["db:1", "db:2"]
    kubectl("rollout", "resume", "deploy/web")
    kubectl("rollout", "undo", "deploy/web", "--to-revision=1")
    shop.real.wait_until(lambda: images(plane, namespace, "web") == ["web:1", "web:1"], "the earlier revision")

    plane.helm("upgrade", "till", str(SHOP / "chart"), "-n", namespace, "--set", "color=green")
    assert color() == "green"
    plane.helm("rollback", "till", "1", "-n", namespace)
    assert color() == "red"
    settings = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"keep": "2"}}
    assert json.loads(kubectl("apply", "--server-side", "-f-", "-o=json", stdin=json.dumps(settings)))["data"] == {
        "keep": "2"
    }
    account = f"system:serviceaccount:{namespace}:vault"
    assert can(plane, account, "list", "nodes")
    assert can(plane, account, "get", "configmaps", "-n", namespace)


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    require_programs("helm")
    folder = tmp_path_factory.mktemp("round-trip")
    with (
        control_plane(folder / "a", controllers=["*"], etcd_tls=True) as plane,
        control_plane(folder / "b", controllers=["*"]) as second,
    ):
        real = real_scene(plane, second)
        plane.kubectl("apply", "-f", str(SHOP / "cluster.yaml"))
        plane.kubectl("wait", "--for=condition=Established", "crd/coupons.shop.example")
        plane.kubectl("apply", "--server-side", "-n", "shop", "-f", str(SHOP / "shop.yaml"))
        plane.helm("install", "till", str(SHOP / "chart"), "-n", "shop")
        plane.helm("upgrade", "till", str(SHOP / "chart"), "-n", "shop", "--set", "color=blue")
        real.wait_until(lambda: len(images(plane, "shop", "db")) == len(images(plane, "shop", "web")) == 2, "the pods")
        plane.kubectl("set", "image", "-n", "shop", "sts/db", "app=registry.example/db:2")
        plane.kubectl("set", "image", "-n", "shop", "deploy/web", "app=registry.example/web:2")
        real.wait_until(lambda: is_rolled_out(plane), "the rollouts")
        plane.kubectl("rollout", "pause", "-n", "shop", "deploy/web")
        plane.kubectl("set", "image", "-n", "shop", "deploy/web", "app=registry.example/web:3")
        real.wait_until(lambda: is_rolled_out(plane), "the paused rollout")
        original = objects(plane, "shop")
        real.back_up()
        real.back_up(SECOND_CLUSTER)
        yield Shop(real, plane, original, back_up_through_the_api(plane))


def back_up_through_the_api(plane: ControlPlane) -> ObjectScene:
    plane.kubectl("create", "clusterrole", "add-on", "--verb=get", "--resource=pods", "--field-manager=eks")
    plane.create(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "aws-auth", "namespace": "kube-system"}},
        {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "unused"}, "handler": "runsc"},
    )
    services = ConnectedServices()
    init = ("cluster", "init", CLUSTER, "--kubeconfig", str(plugin_kubeconfig(plane)), "--write", str(plane.folder))
    run_with_kubectl(services, *init, "--dry-run")
    assert not plane.get("/api/v1/namespaces/holdfast-system")
    assert "plugin-kubeconfig --kube-context test --replace" in run_with_kubectl(services, *init).stdout
    assert holdfast("cluster", "apply", "-f", str(plane.folder / f"{CLUSTER}.yaml"), services=services).code == 0
    outcome = back_up(services)
    assert outcome.backup_id, outcome.error
    return ObjectScene(services, None, outcome.backup_id)  # type: ignore[arg-type]


def is_rolled_out(plane: ControlPlane) -> bool:
    workloads = [
        each
        for kind in ("deployments", "statefulsets", "replicasets")
        for each in plane.get(f"/apis/apps/v1/namespaces/shop/{kind}")["items"]
    ]
    states = ((each["status"], each["spec"]["replicas"], each["metadata"]["generation"]) for each in workloads)
    return [images(plane, "shop", each) for each in ("web", "db", "till")] == [
        ["web:2"] * 2,
        ["db:1", "db:2"],
        ["till:blue"],
    ] and all(
        (status.get("availableReplicas", 0), status.get("observedGeneration")) == (replicas, generation)
        for status, replicas, generation in states
    )


@pytest.mark.exhaustive
def test_a_copy_in_another_namespace_works_and_takes_nothing_from_the_original(shop: Shop) -> None:
    plane = shop.plane
    outcome = shop.real.scene.restore(into_namespace={"shop": "last-week"})
    assert outcome.status == "succeeded", outcome.error
    copy = objects(plane, "last-week")
    as_original = json.loads(json.dumps(copy).replace("last-week", "shop"))
    addresses = r"Service/web spec\.(clusterIPs?(\[0\])?|ports\[0\]\.nodePort)"
    shop.assert_equals_original(
        as_original,
        *NEW_IN_A_COPY,
        addresses,
        r"Secret/sh\.helm\S+ data\.release",
        r"Secret/vault-token-admin data\.namespace",
    )
    assert not volumes(copy) & volumes(shop.original)
    assert "PersistentVolumeClaim/uploads (a copy, with a new, empty volume)" in str(outcome.warnings)
    assert not any(
        each.writes for each in shop.real.scene.plan(into_namespace={"shop": "last-week"}, overwrite=True).values()
    )

    assert_works(shop, plane, "last-week")
    assert not can(plane, "system:serviceaccount:shop:vault", "get", "configmaps", "-n", "last-week")
    plane.helm("uninstall", "till", "-n", "last-week")
    assert plane.get("/api/v1/namespaces/last-week/configmaps/till") == {}
    now = objects(plane, "shop")
    assert {name: each["metadata"]["uid"] for name, each in now.items()} == {
        name: each["metadata"]["uid"] for name, each in shop.original.items()
    }
    shop.assert_equals_original(now)


@pytest.mark.exhaustive
def test_a_copy_in_a_second_cluster_works_with_that_clusters_storage(shop: Shop) -> None:
    second = shop.real.planes[SECOND_CLUSTER]
    second.create(
        {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": "slow"},
            "provisioner": PROVISIONER,
        }
    )
    outcome = shop.real.restore_into_second_cluster(namespace="shop", storage_class={"fast": "slow"})
    assert outcome.status == "succeeded", outcome.error
    copy = objects(second, "shop")
    shop.assert_equals_original(copy, *NEW_IN_A_COPY, r"\S+ spec\.(volumeClaimTemplates\[0\]\.spec\.)?storageClassName")
    assert copy["PersistentVolumeClaim/data-db-0"]["spec"]["storageClassName"] == "slow"
    assert {each["metadata"]["name"] for each in second.get("/api/v1/persistentvolumes")["items"]} == volumes(copy)
    assert not volumes(copy) & volumes(shop.original)
    assert_works(shop, second, "shop")
    assert (can(shop.plane, "auditor", "list", "nodes"), can(second, "auditor", "list", "nodes")) == (True, False)


@pytest.mark.exhaustive
def test_the_token_for_backups_can_only_list_and_restores_need_another(shop: Shop) -> None:
    services, secrets = shop.listed.services, "/api/v1/namespaces/shop/secrets"
    backup_access = services.credentials.kubernetes(f"holdfast/{CLUSTER}/backup")
    with closing(services.cluster_api(backup_access)) as api:
        review = {"spec": {"namespace": "shop"}}
        rules = api.request("POST", "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews", review).body["status"]
        everyones = ("selfsubject", "clustertrustbundles")
        granted = [each for each in rules["resourceRules"] if not each["resources"][0].startswith(everyones)]
        assert granted == [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["list"]}]
        assert api.request("GET", secrets).ok
        assert api.request("GET", f"{secrets}/vault-token-admin").status == 403
        assert api.request("POST", secrets, {"metadata": {"name": "new"}}).status == 403

    preview = ("object", "restore", CLUSTER, "latest", "-n", "kube-system", "--dry-run")
    assert mentions(holdfast(*preview, services=services).stderr, f"holdfast credentials kubeconfig {CLUSTER} --admin")
    store, other = ("credentials", "kubeconfig", CLUSTER, "--admin"), shop.plane.folder / "other-kubeconfig"
    elsewhere = {"clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:1"}}]}
    other.write_text(json.dumps(json.loads(plugin_kubeconfig(shop.plane).read_text()) | elsewhere))
    refused = run_with_kubectl(services, *store, str(other), code=3)
    assert mentions(refused.stderr, "cluster_mismatch", shop.plane.server)
    assert "does not exist" in run_with_kubectl(services, *store, f"{other}.typo", code=1).stderr
    other.write_text(build_kubeconfig(CLUSTER, backup_access).get_secret_value())
    assert "may not grant roles" in run_with_kubectl(services, *store, str(other), code=1).stderr
    stored_token = run_with_kubectl(services, *store, str(plugin_kubeconfig(shop.plane)))
    assert mentions(stored_token.stdout, "holdfast-restore", "24 hours")
    assert shop.listed.plan(namespace="kube-system")["ConfigMap/aws-auth"].state == "unchanged"
    stored = shop.plane.get("/api/v1/namespaces/holdfast-system/secrets")["items"]
    assert [each["metadata"]["name"] for each in stored] == ["holdfast-backup"]


def test_a_backup_through_the_api_reproduces_the_applications_in_an_empty_eks_cluster(
    shop: Shop, tmp_path: Path
) -> None:
    scene, keys = shop.listed, ("AKIDEXAMPLE", "secret")
    with (
        webhook_flag(tmp_path, TokenWebhook("new", dict([keys]))) as flag,
        control_plane(tmp_path / "new", flag, controllers=["*"]) as new,
    ):
        for name, signer in (("another", keys), ("new", (keys[0], "wrong"))):
            with closing(eks_connection(new, name, signer)) as api:
                assert api.request("GET", "/api/v1/namespaces").status == 401
        new.wait_until(lambda: new.get("/api/v1/namespaces/default/serviceaccounts/default"), "the controllers")
        register_as_eks(scene.services, "new", eks_connection(new, "new", keys))

        def on_wait() -> None:
            time.sleep(0.5)
            act_as_nodes(new)

        scene.on_wait = on_wait
        selection = ObjectRequest(all_namespaces=True, decrypt=True, from_cluster=CLUSTER, ready_timeout_s=3600)
        request = ChangeRequest(cluster="new", backup=scene.backup, objects=selection, requested_by="anna")
        record_source_access(scene.services, request, "whole")
        outcome = scene.execute(request, name="whole")

        assert outcome.status == "succeeded", outcome.error
        shop.assert_equals_original(objects(new, "shop"), *NEW_IN_A_COPY)
        assert [images(new, "shop", each) for each in ("web", "db")] == [["web:2", "web:2"], ["db:1", "db:2"]]
        assert can(new, "auditor", "list", "nodes")
        assert new.get("/apis/node.k8s.io/v1/runtimeclasses/unused")
        assert not new.get("/api/v1/namespaces/holdfast-system")
        assert not new.get("/api/v1/namespaces/kube-system/configmaps/aws-auth")
    results = scene.results(outcome)
    assert {results[each].reason for each in ("ClusterRole/add-on", "ConfigMap/aws-auth")} == {"managed by EKS"}
    assert mentions("\n".join(outcome.warnings), "2 managed by EKS")
    written = {label for label, each in results.items() if each.written and each.namespace != "shop"}
    assert written == {
        *("CustomResourceDefinition/coupons.shop.example", "Namespace/shop", "PriorityClass/gold", "StorageClass/fast"),
        *("ClusterRole/node-reader", "ClusterRoleBinding/node-readers", "RuntimeClass/unused"),
    }


@pytest.mark.exhaustive
def test_a_deleted_namespace_comes_back_with_its_volumes_and_all_that_it_needs(shop: Shop) -> None:
    plane = shop.plane
    delete_namespace(plane, "shop")
    plane.kubectl(
        "delete",
        "crd/coupons.shop.example",
        "pc/gold",
        "sc/fast",
        "clusterrole/node-reader",
        "clusterrolebinding/node-readers",
    )
    arguments = ("object", "restore", CLUSTER, "latest", "ns/shop", "--dry-run")
    lines = holdfast(*arguments, services=shop.real.services, columns=80).stdout.splitlines()
    table = lines[next(index for index, line in enumerate(lines) if line.startswith("ACTION")) :]
    dependencies = table[table.index("Dependencies, which apply to the whole cluster:") :]
    assert [line.split()[1].partition("/")[0] for line in dependencies if line.startswith("create")] == [
        *("CustomResourceDefinition", "PriorityClass", "StorageClass", "ClusterRole", "ClusterRoleBinding")
    ]

    outcome = shop.real.scene.restore(names=("ns/shop",))

    assert (outcome.status, outcome.warnings) == ("succeeded", ()), outcome.error
    shop.assert_equals_original(objects(plane, "shop"))
    assert_works(shop, plane, "shop")


@pytest.mark.exhaustive
def test_an_overwrite_keeps_helm_working_and_can_be_undone(shop: Shop) -> None:
    plane, scene = shop.plane, shop.real.scene

    def state() -> tuple[Any, ...]:
        paths = ("configmaps/till", "secrets/login")
        found = [plane.get(f"/api/v1/namespaces/shop/{each}") for each in paths]
        return *((each["data"], managers(each)) for each in found), plane.get(
            "/apis/shop.example/v1/namespaces/shop/coupons/spring"
        )["status"]

    plane.helm("upgrade", "till", str(SHOP / "chart"), "-n", "shop", "--set", "color=teal")
    plane.kubectl("patch", "-n", "shop", "secret/login", "-p", '{"stringData": {"pin": "1234"}}')
    plane.kubectl("patch", "-n", "shop", "coupon/spring", "--type=merge", "-p", '{"status": {"externalId": "other"}}')
    edited = state()
    outcome = scene.restore(names=("cm/till", "secret/login", "cpn/spring"), namespace="shop", overwrite=True)
    assert outcome.status == "succeeded", outcome.error
    reverted = state()
    assert [reverted[0][0], set(reverted[1][0]), reverted[2]] == [
        {"color": "blue"},
        {"password"},
        {"externalId": "coupon-123"},
    ]

    undone = scene.execute(
        ChangeRequest(cluster=CLUSTER, backup=scene.backup, objects=ObjectRequest(undo=outcome.run_id))
    )
    assert undone.status == "succeeded", undone.error
    assert state() == edited
    plane.helm("upgrade", "till", str(SHOP / "chart"), "-n", "shop", "--set", "color=pink")


def test_workloads_that_do_not_become_ready_fail_the_run_with_the_reasons_from_kubernetes(shop: Shop) -> None:
    plane, scene = shop.plane, shop.real.scene
    plane.kubectl("delete", "-n", "shop", "deploy/web", "rs/cache", "secret/login", "--cascade=foreground")
    plane.kubectl("label", "namespace", "shop", "pod-security.kubernetes.io/enforce=restricted")
    outcome = scene.restore(names=("rs/cache",), namespace="shop", ready_timeout_s=30)
    assert outcome.error
    assert outcome.error.code == "objects_not_ready"
    assert (
        'ReplicaSet/cache (0 of 1 pods ready; FailedCreate: violates PodSecurity "restricted' in outcome.error.message
    )
    plane.kubectl("label", "namespace", "shop", "pod-security.kubernetes.io/enforce-")

    outcome = scene.restore(names=("deploy/web",), namespace="shop", ready_timeout_s=30)
    shown = holdfast("run", "watch", outcome.run_id, "--cluster", CLUSTER, services=shop.real.services)
    assert shown.code == 1
    assert '0 of 2 pods ready; CreateContainerConfigError: secret "login" not found' in shown.stdout
    assert shown.stdout.splitlines()[-1].endswith("but the application is not complete: 1 not ready")
    assert "The application is not ready" in shown.stderr.splitlines()[-2]

    assert scene.restore(names=("secret/login",), namespace="shop").status == "succeeded"
    resumed = scene.execute(ChangeRequest(cluster=CLUSTER, resume=outcome.run_id))
    assert resumed.status == "succeeded", resumed.error
    assert scene.results(resumed)["Deployment/web"].ready


@pytest.mark.exhaustive
def test_a_namespace_that_no_backup_contains_comes_back_from_before_its_deletion(shop: Shop) -> None:
    plane, real = shop.plane, replace(shop.real, scene=replace(shop.real.scene))
    services = real.services
    real.capture()
    real.back_up()
    plane.kubectl("create", "namespace", "late")
    plane.kubectl("create", "secret", "generic", "login", "-n", "late", "--from-literal=password=swordfish")
    plane.kubectl("create", "deployment", "web", "-n", "late", "--image=registry.example/web:1", "--replicas=2")
    real.wait_until(lambda: len(images(plane, "late", "web")) == 2, "the pods")
    real.capture()
    delete_namespace(plane, "late")

    def run_execution() -> None:
        """The deletion is later than the last capture, so the run has to wait for the next one."""
        name, payload = list(services.restore_executions.payloads.items())[-1]
        real.scene.execute(ChangeRequest.model_validate_json(payload), name=name)
        services.restore_executions.finish(name)

    def wait() -> None:
        real.capture()
        shop.real.scene.on_wait()

    real.scene.on_wait = wait
    command = ("object", "restore", CLUSTER, "--before-deletion", "ns/late", "-n", "late")
    result = holdfast(*command, "--wait", "-o", "json", services=services, while_waiting=[run_execution])

    assert result.code == 0, result.stderr
    assert images(plane, "late", "web") == ["web:1", "web:1"]
    assert plane.get("/api/v1/namespaces/late/secrets/login")["data"] == {"password": "c3dvcmRmaXNo"}
    plan = change_status(services, CLUSTER, result.value["run"]["run_id"]).plan
    assert plan
    assert plan.point
    assert "late" in plan.point.next_changes[0].subject


@pytest.fixture(scope="module")
def webhooks(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Webhooks]:
    trials = [f"{name}-{seed}" for name in ("calm", "trial") for seed in (*SEEDS, *MORE_SEEDS)]
    with webhook_server(tmp_path_factory.mktemp("webhooks"), trials) as server:
        yield server


@pytest.mark.exhaustive
@pytest.mark.parametrize("seeds", [SEEDS, MORE_SEEDS])
def test_an_interrupted_restore_that_is_repeated_ends_like_an_undisturbed_one(
    shop: Shop, webhooks: Webhooks, seeds: range
) -> None:
    new, calm = shop.real.planes[SECOND_CLUSTER], f"calm-{seeds[0]}"
    trials = Trials(shop.plane, new, webhooks, [calm, *(f"trial-{seed}" for seed in seeds)])
    trials.prepare(calm)
    outcome = trials.restore(calm)
    assert outcome.status == "succeeded", outcome.error
    expected, writes = application(new, calm), trials.api.writes
    # The restored webhook came into force only once its back end ran. The run had to wait for the two others.
    assert {purpose for trial, purpose in webhooks.missed if trial == calm} == {"conversion", "mutating"}
    assert {path: (each["owners"], {*each["managers"]}) for path, each in expected.items()} == {
        path: (each["owners"], {*each["managers"]}) for path, each in application(shop.plane, calm).items()
    }
    assert "holdfast/awaited-owners" not in json.dumps(expected)

    for seed in seeds:
        # The controller may save the run one write by adopting the ReplicaSet, and one is left for the last run.
        rng, trial, left = random.Random(seed), f"trial-{seed}", writes - 2
        trials.prepare(trial)
        stops: list[tuple[int, bool]] = []
        while left > 0 and len(stops) < 3:
            stops.append((rng.randint(1, left), rng.random() < 0.5))
            outcome = trials.restore(trial, stop_at=stops[-1][0], is_stored=stops[-1][1])
            left -= trials.api.writes
            assert outcome.status == "failed", (seed, stops, outcome.error)
        outcome = trials.restore(trial)
        assert outcome.status == "succeeded", (seed, stops, outcome.error)
        assert application(new, trial) == expected, (seed, stops)
        again = trials.restore(trial).error
        assert (again and again.code) == "nothing_to_restore"
