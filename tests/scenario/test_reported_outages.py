"""Outages from public bug reports on a real kubeadm: each is named, and its cure loses no acknowledged write."""

import re
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from bench.outage_cases import expired_copy, zero_pages
from bench.outage_site import DISK, Site, eventually, outage_site, signal_containers
from zstandard import ZstdDecompressor

from builders.command_line import holdfast
from builders.stranger import Stranger
from holdfast.catalogue.catalog import list_backups, load_manifest
from holdfast.models.health import Diagnosis
from holdfast_emulator.machines.kubeadm_files import KUBELET_CLIENT, MANIFESTS, PKI
from lab.cluster import why_no_kubernetes
from lab.network import SUBNET
from lab.node import REGISTRY, KubernetesNode
from lab.release import SHELL

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(1200)]
TLS = f"--cacert {PKI}/etcd/ca.crt --cert {PKI}/etcd/healthcheck-client.crt --key {PKI}/etcd/healthcheck-client.key"
RESTART = "systemctl restart kubelet"
ADD_AUDIT = r"s|^( *- )kube-apiserver$|&\n\1--audit-policy-file=/etc/audit.yaml|"
one_node = pytest.mark.parametrize("operator", [1], indirect=True, ids=["one-node"])
three_nodes = pytest.mark.parametrize("operator", [3], indirect=True, ids=["three-nodes"])
either_way = pytest.mark.parametrize("has_stack", [True, False], ids=["stack", "ssh"])


@dataclass
class Operator:
    site: Site
    stranger: Stranger

    def verdict(self, pattern: str, has_stack: bool) -> Diagnosis:
        """Wait until the first line matches."""
        end = time.monotonic() + 90
        while True:
            verdict = self.site.observe().diagnosis if has_stack else self.stranger.diagnose()
            assert verdict
            if re.search(pattern, verdict.summary):
                return verdict
            assert time.monotonic() < end, verdict
            time.sleep(3)  # a diagnosis keeps the cores busy

    def follow(self, verdict: Diagnosis, has_stack: bool) -> None:
        if has_stack:
            self.site.follow(verdict.commands)
        else:
            self.stranger.follow(verdict)

    def follow_until_healthy(self, verdict: Diagnosis, has_stack: bool) -> str:
        """Follow a cure of several rounds, and return their advice. Programs that are starting get time to do so."""
        advice = []
        for _ in range(4):
            advice.append(verdict.advice)
            self.follow(verdict, has_stack)
            eventually(self.site.is_whole, 45)
            verdict = self.verdict("", has_stack)
            if verdict.cure == "none":
                return " ".join(advice)
        pytest.fail(f"the advice does not end: {verdict}")

    def saved_databases(self) -> bytes:
        reader, cluster = self.site.services.reader, self.site.spec.id
        manifests = (load_manifest(reader, cluster, each.backup_id)[0] for each in list_backups(reader, cluster))
        return b"".join(ZstdDecompressor().stream_reader(reader.read(each.snapshot.key)).read() for each in manifests)

    def labels_and_taints(self) -> str:
        fields = '{range .items[*]}{.metadata.labels}{.spec.taints[?(@.key=="team")]}{end}'
        return self.site.cluster.kubectl("get", "nodes", f"-o=jsonpath={fields}")

    def lost_writes(self) -> list[str]:
        """Wait until the cluster works again, and return the writes that have gone missing since the last call."""
        assert eventually(self.site.is_whole, 120)
        assert self.site.works(90)
        lost = self.site.writer.lost()
        for name in lost:
            del self.site.writer.acknowledged[name]
        return lost


def missing_from_salvage(data: Path, names: list[str], folder: Path) -> list[str]:
    snapshot = folder / "salvaged.db"
    assert holdfast("snapshot", "salvage", str(data), "--out", str(snapshot)).code == 0
    saved = snapshot.read_bytes()
    return [name for name in names if name.encode() not in saved]


@pytest.fixture(scope="module")
def operator(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Operator]:
    if why := why_no_kubernetes():
        pytest.skip(why)
    with outage_site(tmp_path_factory.mktemp("nodes"), request.param) as site:
        yield Operator(site, Stranger(tmp_path_factory.mktemp("laptop"), site.nodes))


@one_node
def test_a_workload_that_crashes_is_named_with_its_exit_code(operator: Operator) -> None:
    kubectl = operator.site.cluster.kubectl
    operator.verdict("is healthy", has_stack=True)
    kubectl("create", "deployment", "dns", "-nkube-system", f"--image={REGISTRY}/{SHELL}", "--", "sh", "-c", "exit 7")
    patch = '{"spec":{"template":{"spec":{"hostNetwork":true,"nodeName":"n1"}}}}'
    kubectl("patch", "deployment", "dns", "-nkube-system", "-p", patch)
    try:
        for has_stack in (True, False):
            assert operator.verdict("no pod of dns.*code 7", has_stack).cause == "workload_down"
    finally:
        kubectl("delete", "deployment", "dns", "-nkube-system")


# The cause, whether the nodes then reboot, what the first line has to say, and what the site's reset does not undo.
REPAIRS = {
    "disk-pressure": (
        rf"sed -i 's/^evictionHard:/&\n  nodefs.available: 99%/' /var/lib/kubelet/config.yaml; {RESTART}",
        False,
        "DiskPressure on n1",
        f"cp -p /srv/good/var/lib/kubelet/config.yaml /var/lib/kubelet; {RESTART}",
    ),
    "audit-policy": (
        f"echo {{}} >/etc/audit.yaml; sed -Ei '{ADD_AUDIT}' {MANIFESTS}/kube-apiserver.yaml",
        False,
        "/etc/audit.yaml.*not mount",
        "",
    ),
    "network-plugin": (
        "mv /etc/cni/net.d/* /srv",
        False,
        "cni plugin not initialized",
        f"mv /srv/*.conflist /etc/cni/net.d; systemctl restart containerd; ctr version; {RESTART}",
    ),
    "resolver": ("ln -sf /nowhere /etc/resolv.conf", True, "resolv.conf", "rm /etc/resolv.conf; : >/etc/resolv.conf"),
    "server-name": (
        "sed -i 's|server: .*|server: https://api.invalid:6443|' /etc/kubernetes/admin.conf",
        False,
        "address that clients use",
        "",
    ),
}


@pytest.mark.parametrize("name", REPAIRS)
@one_node
def test_a_broken_setting_is_named_in_the_first_line(operator: Operator, name: str) -> None:
    site, (cause, reboots, pattern, fix) = operator.site, REPAIRS[name]
    site.run(site.nodes, cause)
    if reboots:
        site.reboot(site.nodes)
    try:
        assert {operator.verdict(pattern, has_stack).cure for has_stack in (True, False)} == {"repair"}
    finally:
        site.run(site.nodes, fix)
        site.reset(site.nodes)
    assert operator.lost_writes() == []


@one_node
def test_etcds_authentication_is_named_and_turned_off(operator: Operator) -> None:
    etcdctl = f"/opt/etcd/etcdctl {TLS}"
    steps = ("user add root:secret", "user grant-role root root", "auth enable")
    operator.site.run(operator.site.nodes, " && ".join(f"{etcdctl} {each}" for each in steps))
    (command,) = {operator.verdict("authentication", has_stack).commands[0].line for has_stack in (True, False)}
    operator.site.run(operator.site.nodes, command.replace("--user root", "--user root:secret"))
    operator.verdict("is healthy", has_stack=True)
    assert operator.lost_writes() == []


@either_way
@one_node
def test_expired_certificates_are_renewed_in_two_rounds(operator: Operator, has_stack: bool) -> None:
    site = operator.site
    for node in site.nodes:
        pair = node.run("cat", KUBELET_CLIENT)
        key = pair.partition("-----END CERTIFICATE-----\n")[2]
        node.run("tee", KUBELET_CLIENT, text=expired_copy(node, "ca", pair.encode()).decode() + key)
        for authority, name in (("ca", "apiserver"), ("etcd/ca", "etcd/server"), ("etcd/ca", "etcd/peer")):
            path = node.path(f"{PKI}/{name}.crt")
            path.write_bytes(expired_copy(node, authority, path.read_bytes()))
    site.reboot(site.nodes)
    for is_first in (True, False):
        verdict = operator.verdict("certificates have expired", has_stack)
        assert ("second round" in verdict.advice) == is_first
        operator.follow(verdict, has_stack)
    assert operator.lost_writes() == []


@either_way
@three_nodes
def test_a_voter_that_never_started_is_named_with_and_without_a_quorum(operator: Operator, has_stack: bool) -> None:
    site = operator.site
    for is_third_damaged in (False, True):
        site.cluster.etcdctl("member", "add", "n4", f"--peer-urls=https://{SUBNET}.1:2380")
        if is_third_damaged:
            site.reboot(site.nodes[2:], lambda node: zero_pages(node.path(f"{DISK}/member/snap/db")))
        verdict = operator.verdict("damaged on n3.*never started" if is_third_damaged else "never started", has_stack)
        assert verdict.cure == ("restore_own_data" if is_third_damaged else "repair")
        operator.follow(verdict, has_stack)
        assert operator.lost_writes() == []
        assert len(site.cluster.etcdctl("member", "list")["members"]) == 3


@three_nodes
def test_a_leftover_force_flag_does_not_survive_the_cure(operator: Operator, tmp_path: Path) -> None:
    """If n2 and n3 keep their quorum, n1 runs alone, and acknowledges writes of its own until the cure stops it."""
    site, first = operator.site, operator.site.nodes[:1]
    manifest = first[0].path(f"{MANIFESTS}/etcd.yaml")
    forced = re.sub(r"(?m)^( *- )etcd$", r"\g<0>\n\1--force-new-cluster", manifest.read_text())
    site.run(site.nodes, f"systemctl stop kubelet; {signal_containers('KILL', 'kube-apiserver')}")
    before = set(site.writer.acknowledged)
    site.reboot(site.nodes, lambda _: manifest.write_text(forced))

    advice = operator.follow_until_healthy(operator.verdict("force-new-cluster", has_stack=False), has_stack=False)

    site.reboot(first)
    lost = operator.lost_writes()
    assert before.isdisjoint(lost)
    if lost:
        assert "written only on n1 leaves the cluster" in advice
        assert missing_from_salvage(max(first[0].path(DISK).glob("old-*")), lost, tmp_path) == []
    assert len(site.cluster.etcdctl("member", "list")["members"]) == 3


@three_nodes
def test_members_from_different_snapshots_become_equal_and_lose_no_unsaved_write(operator: Operator) -> None:
    """Once they differ, an update can succeed on only some of them, so any member can end up being the newest."""
    site = operator.site
    peers = ",".join(f"{node.name}=https://{node.ip}:2380" for node in site.nodes)
    for node in site.nodes:
        site.cluster.kubectl("create", "configmap", f"saved-on-{node.name}")
        if node is site.nodes[-1]:  # its snapshot has every acknowledged write
            site.run(site.nodes, f"systemctl stop kubelet; {signal_containers('KILL', 'kube-apiserver')}")
        script = f"""/opt/etcd/etcdctl {TLS} snapshot save /root/own.db
            /opt/etcd/etcdutl snapshot restore /root/own.db --data-dir /root/own --name {node.name} \
                --initial-cluster {peers} --initial-advertise-peer-urls https://{node.ip}:2380"""
        node.run("sh", "-ec", script)

    def install_snapshot(node: KubernetesNode) -> None:
        node.path(f"{DISK}/member").rename(node.path("/root/member"))
        node.path("/root/own/member").rename(node.path(f"{DISK}/member"))

    site.reboot(site.nodes, install_snapshot)

    # Right after the start, two members can still seem equal. Replacing the third is then refused (`members_unequal`).
    verdict = operator.verdict("have different data", has_stack=True)
    assert "Stop whatever writes" in verdict.advice
    site.writer.stop()
    operator.follow(verdict, has_stack=True)

    lost, saved = operator.lost_writes(), operator.saved_databases()
    assert [name for name in ("saved-on-n3", *lost) if name.encode() not in saved] == []
    assert len(site.cluster.hashes(site.cluster.etcdctl("put", "/over", "1")["header"]["revision"])) == 1


@three_nodes
def test_a_crashing_member_whose_node_was_deleted_gets_its_labels_and_taints_back(operator: Operator) -> None:
    site = operator.site
    site.cluster.kubectl("label", "node", "n3", "team=platform")
    site.cluster.kubectl("taint", "node", "n3", "team=platform:NoSchedule")
    before = operator.labels_and_taints()
    site.writer.stop()
    site.back_up()
    site.reboot(site.nodes[2:], lambda node: zero_pages(node.path(f"{DISK}/member/snap/db")))
    verdict = operator.verdict("damaged on n3", has_stack=True)
    site.cluster.kubectl("delete", "node", "n3")

    operator.follow(verdict, has_stack=True)

    assert operator.lost_writes() == []
    assert operator.labels_and_taints() == before


@either_way
@three_nodes
def test_a_member_that_was_restored_alone_is_saved_and_rejoins(
    operator: Operator, has_stack: bool, tmp_path: Path
) -> None:
    """This test comes last, because it leaves n1's data in another folder."""
    first, folder = operator.site.nodes[0], f"/var/lib/etcd-from-backup-{has_stack:d}"
    script = f"""/opt/etcd/etcdctl {TLS} snapshot save /root/old.db; sleep 5
        /opt/etcd/etcdutl snapshot restore /root/old.db --data-dir {folder}
        sed -i 's|path: /var/lib/etcd$|path: {folder}|' {MANIFESTS}/etcd.yaml
        sleep 2; {signal_containers("KILL", "etcd")} || :
        until /opt/etcd/etcdctl {TLS} member list | grep -q localhost; do sleep 1; done
        for each in $(seq 30); do /opt/etcd/etcdctl {TLS} put /busy $each; done"""
    first.run("sh", "-ec", script, timeout_s=200)

    verdict = operator.verdict("the data on n1 is separate from the data on n2 and n3", has_stack)
    operator.follow(verdict, has_stack)

    lost = operator.lost_writes()
    operator.verdict("is healthy|control plane works", has_stack)
    (kept,) = re.findall(r"is kept in (\S+)\.", verdict.advice)
    assert missing_from_salvage(first.path(kept), ["/busy", *lost], tmp_path) == []
