"""A real kubeadm comes back on other machines. Kubernetes and kubeadm judge the result."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from itertools import count
from pathlib import Path
from threading import Event

import pytest
from bench.restore_lab import CLUSTER
from bench.restore_operator import operator_of

from builders.embedded import PROJECT
from builders.file_styles import restyle
from builders.moving_cluster import InProcess, MovingCluster, moving_cluster
from builders.stranger import POWER_CUT, WORKS, Stranger
from holdfast.errors import HoldfastError
from lab.cluster import Site, why_no_kubernetes
from lab.external_etcd import external_etcd
from lab.hardening import AUDIT_LOG, harden
from lab.network import SUBNET

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.timeout(1500),
    pytest.mark.skipif(bool(why_no_kubernetes()), reason=why_no_kubernetes()),
]
type Scene = tuple[MovingCluster, InProcess]


@pytest.fixture
def scene(tmp_path: Path) -> Iterator[Scene]:
    with moving_cluster(tmp_path) as started:
        yield started


def test_three_lost_machines_are_replaced_through_the_stack_and_systems_manager(tmp_path: Path) -> None:
    with operator_of(PROJECT, tmp_path / "stack") as operator, ExitStack() as stack:
        site = Site(stack, tmp_path, (operator.info.port,))
        cluster = MovingCluster(site)
        cluster.create(*site.machines("n1", "n2", "n3"))
        operator.store_ssh_key()
        operator.register(cluster.lab, "ssh")
        operator.holdfast(f"backup run {CLUSTER} --wait")
        site.lose(*cluster.nodes)
        cluster.nodes = site.machines("m4", "m5", "m6")
        operator.register(cluster.lab, "ssm")

        operator.restore("--new-hosts")

        cluster.assert_works()
        operator.wait_until_idle()
        operator.holdfast(f"backup run {CLUSTER} --wait")
        for node in cluster.nodes:
            node.reboot()
        cluster.deploy("rebooted")
        cluster.wait_for_members()
        cluster.join("m7")
        assert {each["name"] for each in cluster.lab.etcdctl("member", "list")["members"]} == {"m4", "m5", "m6", "m7"}


def test_single_node_that_was_the_endpoint_moves_and_its_workers_follow(scene: Scene) -> None:
    cluster, holdfast = scene
    old, new = cluster.site.machines("n1", "m2")
    cluster.create(old, controlPlaneEndpoint="")
    unlisted = cluster.join("w8")
    old.run("kubeadm", "init", "phase", "addon", "kube-proxy", "--config=/root/kubeadm.yaml")
    cluster.kubectl("create", "configmap", "network", "-n=kube-system", f"--from-literal=api={old.ip}")
    cluster.kubectl("label", "node", "n1", "team=platform", "topology.kubernetes.io/zone=a")
    holdfast.register(old)
    backup = holdfast.back_up()
    holdfast.register(new, cluster.worker)
    assert holdfast.output("restore plan ID --new-hosts").startswith("refused: cluster_still_runs")
    cluster.site.lose(old)
    assert f"m2 ({new.ip}) replaces n1 ({old.ip})" in holdfast.output("restore plan ID --new-hosts")

    outcome = holdfast.succeed(mode="new-hosts")

    cluster.nodes = (new,)
    (command,) = (each.partition("as root: ")[2] for each in outcome.warnings if "still uses the old address" in each)
    unlisted.run("sh", "-c", command)
    for worker in ("w8", "w9"):
        cluster.deploy(f"on-{worker}", nodeName=worker)
    cluster.assert_works()
    assert f"configmap/network ({old.ip})" in str(outcome.warnings)
    labels = cluster.node_objects()["m2"]["metadata"]["labels"]
    assert (labels["team"], labels["kubernetes.io/hostname"], "zone" in str(labels)) == ("platform", "m2", False)
    holdfast.back_up()

    # A worker joins, and then a backup from before the move is restored.
    cluster.join("w7")
    cluster.kubectl("taint", "node", "w7", "gpu=yes:NoSchedule")
    cluster.deploy("before-the-restore", nodeName="w7")
    joined = cluster.node_objects()["w7"]["spec"]
    holdfast.succeed(backup=backup, allow=["cluster_healthy"])

    cluster.deploy("on-w7", nodeName="w7")
    cluster.assert_works()
    restored = cluster.node_objects()["w7"]["spec"]
    assert (restored["podCIDR"], "gpu" in str(restored["taints"])) == (joined["podCIDR"], True)
    assert f"server: https://{new.ip}:6443" in cluster.kubectl("get", "cm/kube-proxy", "-n=kube-system", "-o=yaml")


def test_one_member_of_three_moves_without_losing_a_write_and_then_a_survivor_gets_a_new_peer(scene: Scene) -> None:
    cluster, holdfast = scene
    n1, n2, n3, m4, m5 = cluster.site.machines("n1", "n2", "n3", "m4", "m5")
    cluster.create(n1, n2, n3)
    holdfast.register(n1, n2, n3)
    holdfast.back_up()
    cluster.site.lose(n3)
    cluster.nodes = (n1, n2, m4)
    holdfast.register(*cluster.nodes)
    holdfast.back_up()  # a scheduled one, which knows nothing of n3
    acknowledged, has_ended = set[str](), Event()

    def write() -> None:
        for number in count():
            with suppress(HoldfastError):
                acknowledged.add(cluster.kubectl("create", "configmap", f"write-{number}", "-o=name").strip())
            if has_ended.wait(1):
                return

    with ThreadPoolExecutor(1) as pool:
        pool.submit(write)
        try:
            holdfast.succeed(replace="m4")
        finally:
            has_ended.set()

    cluster.assert_works()
    assert {each["name"] for each in cluster.lab.etcdctl("member", "list")["members"]} == {"n1", "n2", "m4"}
    holdfast.back_up()

    acknowledged.add(cluster.kubectl("create", "configmap", "in-no-backup", "-o=name").strip())
    cluster.site.lose(n1, n2)
    time.sleep(5)  # until the survivor has lost its leader
    cluster.nodes = (m4, m5)
    holdfast.register(m4, m5)
    holdfast.succeed(mode="new-hosts")

    cluster.assert_works()
    assert len(acknowledged) > 5
    assert acknowledged <= set(cluster.kubectl("get", "configmaps", "-o=name").split())


def test_external_etcd_moves_to_more_machines_behind_a_new_load_balancer(scene: Scene) -> None:
    cluster, holdfast = scene
    e1, n2, e3, e4, n5 = cluster.site.machines("e1", "n2", "e3", "e4", "n5")
    cluster.create(n2, etcd=external_etcd(e1, n2))
    holdfast.register(e1, n2)
    holdfast.back_up()
    cluster.site.lose(e1, n2)
    holdfast.register(n5, e3, e4, cluster.worker)
    address = cluster.site.load_balancer(f"{SUBNET}.2")

    holdfast.succeed(mode="new-hosts", api_address=address)

    cluster.nodes = (n5,)
    cluster.assert_works()
    assert cluster.endpoint == address
    assert address in cluster.worker.path("/etc/kubernetes/kubelet.conf").read_text()
    configuration = cluster.kubectl("get", "cm/kubeadm-config", "-n=kube-system", "-o=yaml")
    assert [each in configuration for each in (address, e3.ip, e4.ip, e1.ip)] == [True, True, True, False]
    cluster.join("w8")
    holdfast.back_up()


def test_hardened_node_with_an_etcd_for_events_comes_back_on_a_blank_machine(scene: Scene) -> None:
    cluster, holdfast = scene
    old, new = cluster.site.machines("n1", "m2")
    cluster.create(old)
    harden(old)
    cluster.deploy("hardened")
    holdfast.register(old)
    holdfast.back_up()
    assert "restore_" not in holdfast.output("status ID")
    cluster.site.lose(old)
    holdfast.register(new)

    holdfast.succeed(mode="new-hosts")

    cluster.nodes = (new,)
    cluster.assert_works()
    assert "Scheduled" in cluster.kubectl("get", "events")
    assert new.path(AUDIT_LOG).stat().st_size
    holdfast.back_up()


def test_restyled_files_are_edited_by_a_printed_cure_a_replacement_and_a_move(scene: Scene, tmp_path: Path) -> None:
    cluster, holdfast = scene
    n1, n2, n3, *blank = cluster.site.machines("n1", "n2", "n3", "m4", "m5", "m6")
    cluster.create(n1, n2, n3)
    for node, style in ((n1, "Ansible"), (n2, "compact JSON"), (n3, "Windows"), (cluster.worker, "single quotes")):
        restyle(node.path("/"), style)
    stranger = Stranger(tmp_path / "laptop", cluster.nodes)

    n1.run("sh", "-c", POWER_CUT)
    stranger.follow(stranger.wait_for("damaged on n1"))
    stranger.wait_for(WORKS, 300)

    holdfast.register(n1, n2, n3)
    n2.run("sh", "-c", POWER_CUT)
    stranger.wait_for("damaged on n2")
    holdfast.succeed(replace="n2")
    cluster.wait_for_members()

    holdfast.back_up()
    cluster.site.lose(n1, n2, n3)
    holdfast.register(*blank, cluster.worker)
    address = cluster.site.load_balancer(f"{SUBNET}.2")
    assert "etcd.yaml: name: n2 → m5" in holdfast.output("restore plan ID --new-hosts --verbose")
    holdfast.succeed(mode="new-hosts", api_address=address)

    cluster.nodes = tuple(blank)
    cluster.assert_works()
    assert cluster.endpoint.split() == ["dev.example", f"https://{address}"]
    assert address in cluster.worker.path("/etc/kubernetes/kubelet.conf").read_text()
    for namespace, name in (("kube-public", "cluster-info"), ("kube-system", "kubeadm-config")):
        assert address in cluster.kubectl("get", "configmap", name, f"-n={namespace}", "-o=yaml")
