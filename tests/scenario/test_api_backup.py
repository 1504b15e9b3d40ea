"""Backups through the API of a real kube-apiserver, judged by its etcd and by the API server of a drill."""

import json
import re
import tarfile
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from io import BytesIO
from itertools import count
from pathlib import Path

import pytest

from builders.command_line import holdfast
from builders.control_plane import PROGRAMS, ControlPlane, Object, control_plane
from builders.drill_scene import DrillScene
from builders.listed_cluster import back_up, listed_services
from builders.real_etcd import DATA, real_snapshot, running_etcd
from builders.services import MemoryServices
from builders.single_backup import CLUSTER
from holdfast.adapters.transports.cluster_api import ApiStream
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.backup.download import download
from holdfast.catalogue.catalog import load_manifest
from holdfast.fleet.drills.drill import Runner
from holdfast.formats.kubernetes.encryption import parse_encryption_config
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.source import BytesSource
from holdfast.models.backup import Manifest
from holdfast.models.credentials import KubernetesAccess
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(900)]
RBAC, DEFINITIONS = "/apis/rbac.authorization.k8s.io/v1", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
API_SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"
NO_SUCH_SERVICE = {"namespace": "default", "name": "gone"}


class ListOnlyApi(KubernetesApi):
    """The connection of a ServiceAccount that can only list. `before` runs ahead of each request."""

    def __init__(self, plane: ControlPlane) -> None:
        token = create(plane, "/api/v1/namespaces/default/serviceaccounts/backup/token", "backup", spec={})
        access = {"server": plane.server, "token": token["status"]["token"]}
        super().__init__(KubernetesAccess.model_validate(access | {"ca": (plane.folder / "apiserver.crt").read_text()}))
        self.before: Callable[[str], object] = lambda _: None

    @contextmanager
    def stream(self, path: str) -> Iterator[ApiStream]:
        self.before(path)
        with super().stream(path) as response:
            yield response


def create(plane: ControlPlane, path: str, name: str, **fields: object) -> Object:
    response = plane.api.request("POST", path, {"metadata": {"name": name}, **fields})
    assert response.ok, response.body
    return response.body


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    """A server with the objects of a real cluster, except those that name other servers."""
    folder = tmp_path_factory.mktemp("listed")
    keyring = parse_encryption_config((DATA / "kubeadm-134-d.encryption.yaml").read_bytes(), "test")
    with running_etcd(folder / "etcd") as etcd:
        for each in live_keys(BytesSource(real_snapshot("134-d")[:-32])):
            if each.key.startswith(b"/") and not re.search(b"/apiservices/|webhookconf", each.key):
                etcd.put(each.key.decode(), keyring.decrypt(each.key, each.value))
    with control_plane(folder, "--feature-gates=CBORServingAndStorage=true") as plane:
        rule = {"apiGroups": ["*"], "resources": ["*"], "verbs": ["list"]}
        subject = {"kind": "ServiceAccount", "name": "backup", "namespace": "default"}
        create(plane, "/api/v1/namespaces/default/serviceaccounts", "backup")
        create(plane, f"{RBAC}/clusterroles", "backup", rules=[rule])
        role = {"kind": "ClusterRole", "name": "backup"}
        create(plane, f"{RBAC}/clusterrolebindings", "backup", roleRef=role, subjects=[subject])
        with closing(ListOnlyApi(plane)) as api:
            plane.wait_until(lambda: api.request("GET", "/apis/quay.example.com/v1beta1/tides").ok, "the permission")
        yield plane


def backed_up(services: MemoryServices) -> Manifest:
    outcome = back_up(services)
    assert outcome.status == "succeeded", outcome.error
    return load_manifest(services.reader, CLUSTER, str(outcome.backup_id))[0]


def test_backup_of_a_busy_cluster_equals_etcd_at_its_revision_and_can_be_served(
    plane: ControlPlane, tmp_path: Path
) -> None:
    counters = ["/api/v1/namespaces/default/configmaps", "/api/v1/namespaces/default/secrets"]
    for path in counters:
        create(plane, path, "counter")
    counters = [*(f"{path}/counter" for path in counters), "/apis/quay.example.com/v1beta1/tides/spring"]
    writes, snapshots = count(), {}

    def write_or_snapshot(path: str) -> None:
        if path.endswith("namespaces?limit=1"):
            snapshot = plane.snapshot()
            snapshots[read_head(BytesSource(snapshot[:-32])).revision] = snapshot
        else:
            for counter in counters:
                assert plane.api.request("PATCH", counter, {"metadata": {"labels": {"n": str(next(writes))}}}).ok

    api = ListOnlyApi(plane)
    api.before, services = write_or_snapshot, listed_services(api)
    # The API server renews a Lease of its own, and may do so between etcd's snapshot and the first request.
    manifests = (backed_up(services) for _ in range(10))
    manifest = next(each for each in manifests if each.database.revision in snapshots)

    assert manifest.listing
    assert (manifest.listing.inconsistent, manifest.listing.gaps, manifest.warnings) == ({}, {}, ())
    real, (listed, _) = tmp_path / "etcd.db", download(services, CLUSTER, manifest.backup_id, tmp_path)
    real.write_bytes(snapshots[manifest.listing.resource_version])
    with tarfile.open(fileobj=BytesIO(services.secrets.read(manifest.bundles[0].key))) as bundle:
        bundle.extractall(tmp_path, filter="data")
    keys = f"--encryption-config={tmp_path}/encryption-config.json"
    diff = json.loads(holdfast("snapshot", "diff", str(real), str(listed), keys, "-o", "json").stdout)
    assert (diff["changes"], diff["complete"]) == ([], True)
    expected, found = (
        {each.key: each for each in live_keys(BytesSource(path.read_bytes()[:-32]))} for path in (real, listed)
    )
    not_served = re.compile(rb"/registry/(events|ranges|masterleases|peerserverleases)/|compact_rev_key")
    assert {key: each.revision for key, each in found.items()} == {
        key: each.revision for key, each in expected.items() if not not_served.match(key)
    }
    assert {each.value[:15] for key, each in found.items() if b"/secrets/" in key} == {b"k8s:enc:aesgcm:"}

    live = holdfast("object", "diff", CLUSTER, "latest", "live", "-n", "default", "-o", "json", services=services).value
    assert ([each["name"] for each in live["changes"]], live["unreadable"]) == (["counter", "counter"], [])

    runner = Runner("test", tmp_path, search_path=(etcd_binary("etcd").parent, PROGRAMS), timeout_s=600)
    record = DrillScene(services, manifest.backup_id, runner).run()
    assert (record.result, record.level, record.decryption_skipped) == ("passed", "served", False), record.error


def test_compaction_restarts_the_listing_and_broken_apis_are_gaps(plane: ControlPlane) -> None:
    schema = {"openAPIV3Schema": {"type": "object"}}
    versions = [{"name": name, "served": True, "storage": name == "v2", "schema": schema} for name in ("v1", "v2")]
    webhook = {"conversionReviewVersions": ["v1"], "clientConfig": {"service": NO_SUCH_SERVICE}}
    for plural, stored_as in (("olds", "v1"), ("news", "v2")):
        kind = plural.capitalize()
        obj = {"apiVersion": f"hook.example/{stored_as}", "kind": kind, "metadata": {"name": "a"}}
        plane.etcd.put(f"/registry/hook.example/{plural}/a", json.dumps(obj).encode())
        spec = {"group": "hook.example", "scope": "Cluster", "names": {"plural": plural, "kind": kind}}
        conversion = {"strategy": "Webhook", "webhook": webhook}
        create(
            plane, DEFINITIONS, f"{plural}.hook.example", spec=spec | {"versions": versions, "conversion": conversion}
        )
    for group in ("down.example", "metrics.k8s.io"):
        service = {"group": group, "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}
        create(plane, API_SERVICES, f"v1.{group}", spec=service | {"service": NO_SUCH_SERVICE})
    plane.wait_until(lambda: len(plane.get("/apis/hook.example/v2").get("resources", ())) == 2, "the definitions")
    plane.wait_until(lambda: plane.api.request("GET", "/apis/hook.example/v2/news").ok, "the custom resource")
    plane.wait_until(lambda: "down.example" in str(plane.get("/apis")), "the API service")
    compacted: list[int] = []

    def compact_once(path: str) -> None:
        if "/pods?" in path and not compacted:
            create(plane, "/api/v1/namespaces/default/configmaps", "after-the-start")
            compacted.append(plane.etcd.hash_kv().revision)
            plane.etcd.etcdctl("compact", str(compacted[0]))

    api = ListOnlyApi(plane)
    api.before = compact_once
    try:
        listing = backed_up(listed_services(api)).listing
    finally:
        plane.etcd.etcdctl("del", "--prefix", "/registry/hook.example/")
        for key in (
            "apiregistration.k8s.io/apiservices/v1.down.example",
            "apiregistration.k8s.io/apiservices/v1.metrics.k8s.io",
        ):
            plane.etcd.etcdctl("del", f"/registry/{key}")
        plane.wait_until(lambda: "down.example" not in str(plane.get("/apis")), "the API service's removal")

    assert listing
    assert listing.resource_version >= compacted[0]
    assert (listing.inconsistent, listing.consistent["hook.example/v2"]) == ({}, ("news",))
    assert listing.reasons == {
        "*.down.example": "the API is unavailable",
        "olds.hook.example": "the conversion webhook failed",
    }
