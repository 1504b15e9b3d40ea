"""Deletions on a real kubeadm are undone through the stack, without continuous backup. The API server is the judge."""

import json
import os
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from bench.restore_lab import CLUSTER
from bench.restore_operator import Operator, operator_of

from builders.control_plane import PROGRAMS
from builders.embedded import PROJECT
from holdfast.continuous.rules.bursts import PAUSE
from holdfast_emulator.machines.kubeadm_files import encryption_config
from holdfast_emulator.machines.waiting import wait_for
from lab.cluster import KubernetesCluster, Site, why_no_kubernetes

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.timeout(1500),
    pytest.mark.skipif(bool(why_no_kubernetes()), reason=why_no_kubernetes()),
]
ENCRYPTION = "/etc/kubernetes/pki/encryption.yaml"
SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "carts.shop.example"},
    "spec": {
        "group": "shop.example",
        "scope": "Namespaced",
        "names": {"kind": "Cart", "plural": "carts"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": SCHEMA}],
    },
}
# Each kind of deletion has its own namespace, and is named by one of its objects.
TARGETS = {"whole": "ns/whole", "custom": "crd/carts.shop.example", "pruned": "cm/item-3", "release": "cm/item-3"}


def items(namespace: str, count: int) -> list[dict[str, Any]]:
    """Return objects whose content depends on their number, so that a later call changes all and adds some."""
    data = {"count": str(count)}
    kinds: list[dict[str, Any]] = [{"kind": "ConfigMap", "data": data}, {"kind": "Secret", "stringData": data}]
    if namespace == "custom":
        kinds = [{"apiVersion": "shop.example/v1", "kind": "Cart", "spec": data}]
    metadata = {"namespace": namespace, "labels": {"judged": "yes"}}
    return [
        {"apiVersion": "v1", **kind, "metadata": {"name": f"item-{number}", **metadata}}
        for kind in kinds
        for number in range(count)
    ]


@dataclass
class Scene:
    cluster: KubernetesCluster
    operator: Operator
    folder: Path

    def apply(self, *objects: dict[str, Any]) -> None:
        self.cluster.nodes[0].write(
            "/root/items.json", json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        )
        self.cluster.kubectl("apply", "--validate=false", "-f=/root/items.json")

    def helm(self, *arguments: str) -> None:
        config = self.folder / "admin.conf"
        config.write_text(self.cluster.nodes[0].run("cat", "/etc/kubernetes/admin.conf"))
        server = f"--kube-apiserver=https://127.0.0.1:{self.cluster.api_port}"
        command = [str(PROGRAMS / "helm"), f"--kubeconfig={config}", server, "-n=release", *arguments]
        subprocess.run(command, check=True, env={"HOME": str(self.folder)}, timeout=120)

    def write(self, count: int) -> None:
        self.apply(
            DEFINITION, *({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": each}} for each in TARGETS)
        )
        self.cluster.kubectl("wait", "--for=condition=Established", "crd/carts.shop.example")
        self.apply(*items("whole", count), *items("custom", count), *items("pruned", count))
        chart = self.folder / "chart"
        (chart / "templates").mkdir(parents=True, exist_ok=True)
        (chart / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
        (chart / "templates/items.yaml").write_text("\n---\n".join(map(json.dumps, items("release", count))))
        self.helm("upgrade", "--install", "shop", str(chart))

    def objects(self) -> list[dict[str, Any]]:
        found = json.loads(self.cluster.kubectl("get", "cm,secret,carts", "-A", "-l=judged", "-o=json"))["items"]
        for each in found:
            each["metadata"]["labels"].pop("holdfast/restored-from", None)
        kept = ("namespace", "name", "labels", "annotations")
        return [each | {"metadata": {name: each["metadata"].get(name) for name in kept}} for each in found]

    def compact(self) -> None:
        etcdctl = self.cluster.etcdctl
        revision = etcdctl("get", "/")["header"]["revision"]
        with suppress(json.JSONDecodeError):  # this command prints text in every format
            etcdctl("compact", str(revision))


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    folder = tmp_path_factory.mktemp("undelete")
    with operator_of(PROJECT, folder / "stack") as operator, ExitStack() as stack:
        site = Site(stack, folder, (operator.info.port,))
        (node,) = site.machines("n1")
        node.write(ENCRYPTION, encryption_config(os.urandom(32)))
        api = {"certSANs": ["127.0.0.1"], "extraArgs": [{"name": "encryption-provider-config", "value": ENCRYPTION}]}
        cluster = site.create_cluster([node], apiServer=api)
        operator.store_ssh_key()
        made = Scene(cluster, operator, folder)
        operator.register(cluster, "ssh")
        made.write(5)
        operator.holdfast(f"backup run {CLUSTER} --wait")
        yield made


def test_deleted_objects_come_back_at_their_last_version_after_a_compaction_and_a_backup(scene: Scene) -> None:
    kubectl = scene.cluster.kubectl
    scene.write(8)
    before = scene.objects()
    scene.helm("uninstall", "shop")
    kubectl("delete", "cm,secret", "-n=pruned", "-l=judged")
    time.sleep(PAUSE.total_seconds() + 5)
    kubectl("delete", "crd/carts.shop.example", "ns/whole")
    kubectl("create", "configmap", "later", "-n=pruned")
    scene.compact()
    status = json.dumps(scene.operator.holdfast(f"member status {CLUSTER}"))
    advised = re.findall(rf"holdfast object restore {CLUSTER} (.*?) --wait", status)
    assert {each.split()[1] for each in advised} == {TARGETS["whole"], TARGETS["custom"]}
    scene.operator.holdfast(f"backup run {CLUSTER} --wait")

    others = (f"--before-deletion {TARGETS[each]} -n {each} --decrypt" for each in ("pruned", "release"))
    # The namespace and the definition went in one incident, so the first command restores both.
    for options in (advised[0], *others):
        scene.operator.restore(options, command="object restore")

    assert scene.objects() == before
    kubectl("get", "configmap", "later", "-n=pruned")
    scene.helm("upgrade", "shop", str(scene.folder / "chart"))


def test_the_unnamed_restore_stops_before_the_deletion_of_all_keys_over_systems_manager(scene: Scene) -> None:
    etcdctl = scene.cluster.etcdctl
    scene.operator.register(scene.cluster, "ssm")
    scene.write(10)
    before = scene.objects()
    etcdctl("del", "--prefix", "/registry")
    wait_for(lambda: "kvs" in etcdctl("get", "/registry/namespaces/kube-system"), "kube-system", 240)
    scene.compact()

    scene.operator.restore()

    assert scene.objects() == before
