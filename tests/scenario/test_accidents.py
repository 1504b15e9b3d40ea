"""Ordinary accidents are undone from what `timeline` prints, in at most three commands. Kubernetes and Helm judge."""

import json
import re
import time
from collections.abc import Iterator
from typing import Any

import pytest

from builders.accident_site import AccidentSite, accident_site
from builders.control_plane import Object
from builders.node import why_no_nodes
from builders.node_services import CLUSTER
from builders.waiting import wait_for
from holdfast.continuous.rules.bursts import PAUSE
from holdfast.models.run import Outcome
from holdfast.restore.records.run_state import change_status

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.timeout(900),
    pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes()),
]
_CONTAINERS = [{"name": "app", "image": "registry.example/app"}]


def item(kind: str, path: str, api: str = "v1", meta: Object | None = None, **fields: Any) -> Object:
    namespace, _, name = path.rpartition("/")
    metadata = {"name": name, "namespace": namespace, "labels": {"judged": "yes"}} | (meta or {})
    return {"apiVersion": api, "kind": kind, "metadata": metadata, **fields}


def secret(path: str, meta: Object | None = None) -> Object:
    return item("Secret", path, meta=meta, data={"password": "b25l" * 20})


def definition(kind: str) -> Object:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    names = {"kind": kind, "plural": f"{kind.lower()}s"}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    spec = {"group": "shop.example", "scope": "Namespaced", "names": names, "versions": versions}
    return item("CustomResourceDefinition", f"{names['plural']}.shop.example", "apiextensions.k8s.io/v1", spec=spec)


def add_resource(site: AccidentSite, kind: str, namespace: str) -> None:
    """Add a custom resource, and a Secret that it owns."""
    site.sh(f"kubectl wait --for=condition=Established crd/{kind.lower()}s.shop.example")
    site.apply(item("Namespace", namespace), item(kind, f"{namespace}/db", "shop.example/v1", spec={"size": 1}))
    uid = site.get(f"{kind} db -n {namespace}")["metadata"]["uid"]
    owner = {"apiVersion": "shop.example/v1", "kind": kind, "name": "db", "uid": uid, "controller": True}
    site.apply(secret(f"{namespace}/db", {"ownerReferences": [owner]}))


def add_disk(site: AccidentSite, namespace: str, policy: str) -> None:
    """Bind the claim `data` to a volume and a folder that are named after the namespace."""
    (disk := site.folder / f"disk-{namespace}").mkdir()
    common, size = {"accessModes": ["ReadWriteOnce"], "storageClassName": namespace}, {"storage": "1Gi"}
    volume = {"capacity": size, "persistentVolumeReclaimPolicy": policy, "hostPath": {"path": str(disk)}}
    claim = item("PersistentVolumeClaim", f"{namespace}/data", spec=common | {"resources": {"requests": size}})
    site.apply(item("Namespace", namespace), item("PersistentVolume", namespace, spec=common | volume), claim)
    assert has_disk(site, namespace)


def has_disk(site: AccidentSite, namespace: str) -> bool:
    site.sh(f"kubectl wait --for=jsonpath={{.status.phase}}=Bound pvc/data -n {namespace} --timeout=90s")
    return (site.folder / f"disk-{namespace}").exists()


def contents(site: AccidentSite, kinds: str = "cm,secret") -> dict[tuple[str, ...], object]:
    return {
        (each["kind"], each["metadata"].get("namespace"), each["metadata"]["name"]): each.get("data", each.get("spec"))
        for each in site.get(f"{kinds} -A -l judged")["items"]
    }


def undo(site: AccidentSite, advice: str = "") -> Outcome:
    outcome = site.follow(advice or site.incidents()[0]["command"])
    assert outcome.status == "succeeded", outcome.error
    return outcome


def pause() -> None:
    time.sleep(PAUSE.total_seconds() + 6)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[AccidentSite]:
    with accident_site(tmp_path_factory.mktemp("accidents")) as made:
        # The garbage collector takes half a minute to learn of a kind.
        made.install("operator", definition("Login"), item("ConfigMap", "operator/settings", data={"a": "1"}))
        made.apply(item("Namespace", "gitops"), secret("default/bystander"))
        made.back_up()
        yield made


def test_helm_upgrades_and_rollouts_are_no_incidents(site: AccidentSite) -> None:
    before = site.incidents()
    for number in "1234":
        template = {"metadata": {"labels": {"app": "web", "release": number}}, "spec": {"containers": _CONTAINERS}}
        spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template, "revisionHistoryLimit": 0}
        site.install(
            "busy",
            item("Deployment", "busy/web", "apps/v1", spec=spec),
            item("ConfigMap", "busy/settings", data={"release": number}),
            item("Secret", "busy/token", stringData={"release": number}),
        )
    site.sh("kubectl rollout restart deploy/web -n busy")
    assert site.incidents() == before


def test_an_uninstall_and_the_later_deletion_of_its_namespace(site: AccidentSite) -> None:
    role = item("ClusterRole", "shop", "rbac.authorization.k8s.io/v1")
    chart = (role, item("ConfigMap", "shop/settings", data={"a": "1"}), secret("shop/login"))
    site.install("shop", *chart)
    before = contents(site, "cm,secret,clusterrole")
    site.sh("helm uninstall shop -n shop")
    pause()
    site.sh("kubectl delete namespace shop")
    plan = change_status(site.services, CLUSTER, undo(site).run_id).plan
    assert plan
    undo(site, next(each.hint for each in plan.findings if each.code == "earlier_deletions"))
    assert contents(site, "cm,secret,clusterrole") == before
    site.sh("helm upgrade shop ./shop -n shop --disable-openapi-validation")


def test_an_uninstall_that_takes_a_definition_and_its_resources(site: AccidentSite) -> None:
    add_resource(site, "Login", "tenant")
    before = contents(site, "cm,secret,logins")
    pause()
    site.sh("helm uninstall operator -n operator")
    wait_for(lambda: not site.get("secret db -n tenant"), "the garbage collector", 120)
    undo(site)
    assert contents(site, "cm,secret,logins") == before
    site.sh("helm upgrade operator ./operator -n operator --disable-openapi-validation")


def test_the_deletion_of_a_file_of_manifests(site: AccidentSite) -> None:
    spec = {"type": "NodePort", "ports": [{"port": 80}]}
    job = {"suspend": True, "template": {"spec": {"containers": _CONTAINERS, "restartPolicy": "Never"}}}
    services = [item("Service", f"default/{name}", spec=spec) for name in ("free", "taken")]
    objects = (definition("Cache"), *services, item("Job", "default/migrate", "batch/v1", spec=job))
    pause()
    site.apply(*objects)
    free, taken = (site.get(f"service {name}")["spec"]["ports"] for name in ("free", "taken"))
    addresses = [site.get(f"service {name}")["spec"]["clusterIP"] for name in ("free", "taken")]
    site.apply(*objects, verb="delete")
    site.apply(item("Service", "default/later", spec=spec | {"ports": taken}))
    undo(site)
    site.apply(*objects, verb="get")
    assert [site.get(f"service {name}")["spec"]["ports"] for name in ("free", "later")] == [free, taken]
    assert [site.get(f"service {name}")["spec"]["clusterIP"] for name in ("free", "taken")] == addresses


def test_a_service_that_is_undone_twice_gives_way_to_the_new_owner_of_its_address(site: AccidentSite) -> None:
    service = item("Service", "default/twice", spec={"ports": [{"port": 80}]})
    site.apply(service)
    address = site.get("service twice")["spec"]["clusterIP"]
    pause()
    site.apply(service, verb="delete")
    undo(site)
    assert site.get("service twice")["spec"]["clusterIP"] == address
    pause()
    site.apply(service, verb="delete")
    site.apply(item("Service", "default/heir", spec=service["spec"] | {"clusterIP": address}))
    undo(site)
    assert site.get("service twice")["spec"]["clusterIP"] not in (None, address)


def test_an_apply_that_empties_a_secret(site: AccidentSite) -> None:
    site.apply(secret("default/payments"))
    before = contents(site)
    site.apply(item("Secret", "default/payments", data={}), item("ConfigMap", "default/later", data={"a": "1"}))
    undo(site)
    assert contents(site) == before | {("ConfigMap", "default", "later"): {"a": "1"}}


def test_a_secret_that_was_recreated(site: AccidentSite) -> None:
    site.apply(secret("default/key"))
    before = contents(site)
    site.sh("kubectl delete secret key; kubectl create secret generic key")
    undo(site)
    assert contents(site) == before


def test_a_namespace_that_was_recreated(site: AccidentSite) -> None:
    site.apply(secret("gitops/login"), item("ConfigMap", "gitops/state", data={"a": "1"}))
    before = contents(site)
    pause()
    site.sh("kubectl delete ns gitops; kubectl create ns gitops; kubectl create cm state -n gitops")
    assert "new UID: " in (status := site.run(f"member status {CLUSTER} -o json").stdout)
    assert "ns/gitops" in status
    undo(site)
    assert contents(site) == before


@pytest.mark.parametrize(("namespace", "deleted"), [("claim", "pvc/data"), ("stuck", "ns/stuck")])
def test_a_deletion_that_has_not_finished_loses_no_disk(site: AccidentSite, namespace: str, deleted: str) -> None:
    add_disk(site, namespace, "Delete")
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    pod = item("Pod", f"{namespace}/db", spec={"nodeName": "n1", "containers": _CONTAINERS, "volumes": volumes})
    site.apply(pod, secret(f"{namespace}/login"))
    before = contents(site)
    site.sh(f"kubectl delete {deleted} -n {namespace} --wait=false")
    if deleted == "ns/stuck":
        assert "(Terminating): ns/stuck" in site.run(f"member status {CLUSTER} -o json").stdout
    command = site.incidents()[0]["command"]
    refusal = site.follow(command).error
    assert refusal
    patch, wait = re.findall(r"kubectl (?:patch|wait) .*", refusal.hint)
    site.sh(f"{patch}; kubectl delete pod db -n {namespace} --force --grace-period=0; {wait} --timeout=200s")
    undo(site, command)
    assert has_disk(site, namespace)
    assert contents(site) == before


@pytest.mark.exhaustive
def test_a_salvage_brings_back_the_volume_that_is_named(site: AccidentSite) -> None:
    add_disk(site, "named", "Delete")
    assert site.run(f"backup download {CLUSTER} latest {site.folder}/named").code == 0
    site.sh("""kubectl delete pv/named --wait=false; kubectl patch pv/named -p '{"metadata":{"finalizers":null}}'""")
    site.sh(f"kubectl delete pvc/data -n named; cp -r {site.wal} named/wal")
    inputs = "named/wal --base named/snapshot.db --before-deletion pv/named --out named/before.db"
    site.sh(json.loads(site.sh(f"holdfast snapshot salvage {inputs} -o json"))["manifests"]["command"])
    assert has_disk(site, "named")
    assert site.get("pv/named")["spec"]["persistentVolumeReclaimPolicy"] == "Retain"


def test_a_salvage_without_a_stack_keeps_owned_secrets_and_rebinds_claims(site: AccidentSite) -> None:
    site.apply(definition("Queue"))
    add_resource(site, "Queue", "alone")
    add_disk(site, "alone", "Retain")
    before = contents(site, "cm,secret,queues")
    assert site.run(f"backup download {CLUSTER} latest {site.folder}/base").code == 0
    site.sh(f"kubectl delete ns/alone crd/queues.shop.example; cp -r {site.wal} wal")
    inputs = f"wal --base base/snapshot.db --encryption-config {site.encryption_config}"
    newest = json.loads(site.sh(f"holdfast snapshot salvage {inputs} --list -o json"))["changes"]["incidents"][0]
    site.sh(json.loads(site.sh(f"{newest['command']} -o json"))["manifests"]["command"])
    assert has_disk(site, "alone")
    pause()  # for the garbage collector
    assert contents(site, "cm,secret,queues") == before
