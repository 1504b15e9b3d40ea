"""Outages of three nodes with a real etcd: the diagnosis, its commands, and restores that once had no way out."""

import contextlib
import shutil
import subprocess
import time
from collections.abc import Iterator
from itertools import repeat
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import CliResult, holdfast
from builders.kubeadm_node import DATA
from builders.messages import mentions
from builders.node import why_no_nodes
from builders.node_services import CLUSTER
from builders.restore_machine import ChangeMachine, approve_plan
from builders.restore_scene import ADDED_PREFIX, RestoreScene, restore_scene
from holdfast.catalogue.catalog import load_manifest
from holdfast.errors import HoldfastError
from holdfast.models.health import Diagnosis
from holdfast.models.restore import ChangeRun
from holdfast.runs.services import Services
from holdfast.runtime.workstation.etcd_binaries import etcd_binary
from holdfast_emulator.machines.kubeadm_files import KUBELET_CLIENT, MANIFESTS, PKI
from holdfast_emulator.machines.waiting import wait_for

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(600)]
QUOTA = "--quota-backend-bytes=8000000"


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RestoreScene]:
    if why := why_no_nodes():
        pytest.skip(why)
    with restore_scene(tmp_path_factory.mktemp("outages")) as made:
        made.change()
        wait_for(lambda: made.counts(ADDED_PREFIX) == {3}, "the writes", 30)
        yield made


def run(scene: RestoreScene, *words: str) -> CliResult:
    return holdfast(*words, services=scene.services, while_waiting=repeat(lambda: time.sleep(0.2)))


def verdict(scene: RestoreScene, cause: str) -> Diagnosis:
    """Wait for a cause: an election or a restart may still be under way."""
    seen: list[Diagnosis] = []

    def has_cause() -> bool:
        report = run(scene, "member", "status", CLUSTER, "-o", "json").value["members"]
        seen.append(Diagnosis.model_validate(report["verdict"]))
        return seen[-1].cause == cause

    with contextlib.suppress(HoldfastError):
        wait_for(has_cause, cause, 90)
    assert seen[-1].cause == cause, seen[-1]
    return seen[-1]


def follow(scene: RestoreScene, diagnosis: Diagnosis) -> None:
    for node in scene.cluster.nodes:
        if lines := [each.line for each in diagnosis.commands if node.name in each.nodes]:
            node.run("sh", "-e", text="\n".join(lines))


def restore(scene: RestoreScene, **fields: Any) -> None:
    outcome = scene.machine().execute(scene.next_run_name(), scene.request(**fields))
    assert outcome.status == "succeeded", str(outcome.error)


def test_a_dead_kubelet_is_named_without_its_secret_and_no_restore_begins(scene: RestoreScene) -> None:
    verdict(scene, "healthy")
    working = [node.path("/etc/boot.d/kubelet").read_text() for node in scene.cluster.nodes]
    failure = (
        'E1229 10:42:27.5 47 run.go:72] "command failed" err="running with swap on, token abcdef.0123456789abcdef"'
    )
    scene.services.ssh_nodes.disconnect()
    for node in scene.cluster.nodes:
        node.write("/etc/boot.d/kubelet", f"#!/bin/sh\necho '{failure}'\n", mode=0o755)
        node.reboot()

    diagnosis = verdict(scene, "service_down")

    assert (diagnosis.cure, diagnosis.data) == ("repair", "intact")
    (evidence,) = diagnosis.evidence
    assert evidence.startswith('n1, n2, n3: kubelet: "command failed" err="running with swap on, token ***" (')
    for backup in (scene.backup, None):
        outcome = scene.machine().execute(scene.next_run_name(), scene.request(backup=backup, allow=()))
        assert (outcome.status, outcome.error and outcome.error.code) == ("refused", "node_needs_repair")
    for node, script in zip(scene.cluster.nodes, working, strict=True):
        node.write("/etc/boot.d/kubelet", script, mode=0o755)
    follow(scene, diagnosis)
    verdict(scene, "healthy")
    assert scene.counts(ADDED_PREFIX) == {3}


def test_a_kubelet_that_stops_after_the_plan_rolls_the_restore_back(scene: RestoreScene) -> None:
    node = scene.cluster.node("n2")

    def approve(services: Services, change: ChangeRun) -> None:
        node.run("systemctl", "stop", "kubelet")
        approve_plan(services, change)

    machine = ChangeMachine(scene.services, on_wait=scene.wait, approve=approve)
    outcome = machine.execute(scene.next_run_name(), scene.request())
    node.run("systemctl", "start", "kubelet")

    assert outcome.error
    assert (outcome.error.code, "rolled back" in outcome.error.hint) == ("kubelet_not_active", True)
    verdict(scene, "healthy")
    assert scene.counts(ADDED_PREFIX) == {3}


def fill_database(scene: RestoreScene) -> None:
    with pytest.raises(Exception, match="space exceeded"):  # noqa: PT012 - etcd ends the loop
        for _ in range(200):
            scene.cluster.writer().put_many([(b"/churn", b"x" * 300_000)])


def test_a_full_database_is_cured_by_the_commands_and_its_backup_is_restored_to_one_that_accepts_writes(
    scene: RestoreScene,
) -> None:
    for node in scene.cluster.nodes:
        node.run("sed", "-i", f"s/--snapshot-count=10000/{QUOTA}/", f"{MANIFESTS}/etcd.yaml")
        node.stop_etcd()
        node.start_etcd()
    scene.cluster.wait_until_healthy()
    fill_database(scene)
    full = scene.back_up()
    shown = run(scene, "status", CLUSTER).stdout
    assert mentions(shown, "nospace_alarm")
    assert mentions(shown, "hint", f"holdfast member status {CLUSTER}")

    follow(scene, verdict(scene, "quota_exceeded"))
    verdict(scene, "healthy")
    restore(scene, backup=full)

    scene.cluster.writer().put_many([(b"/churn", b"x" * 300_000)])
    assert (scene.cluster.client().facts().alarms, scene.counts(ADDED_PREFIX)) == ((), {3})


def test_certificates_warn_before_they_expire_and_are_renewed_on_new_machines(scene: RestoreScene) -> None:
    cluster, authorities = scene.cluster, scene.cluster.authorities
    for node in cluster.nodes:
        pair = authorities.etcd.issue_member(node.name, days=0.5, address=node.address)
        node.write(f"{PKI}/etcd/peer.key", pair.key, mode=0o600)
        node.write(f"{PKI}/etcd/peer.crt", pair.certificate)
        pair = authorities.kubernetes.issue_client(f"system:node:{node.name}", days=-1, group="system:nodes")
        node.run("tee", KUBELET_CLIENT, text=pair.certificate + pair.key)
    old = scene.back_up()
    for words in (("status", CLUSTER), ("cluster", "check", CLUSTER)):
        shown = run(scene, *words).stdout
        assert all(each in shown for each in ("certificate_expires", "peer.crt", "kubeadm certs renew")), shown
    for node in cluster.nodes:
        node.run("sh", "-c", f"rm {MANIFESTS}/*")
    wait_for(lambda: not any(node.runs("etcd") or node.runs("kube-apiserver") for node in cluster.nodes), "pods", 60)
    for node in cluster.nodes:
        node.run("rm", "-r", "/etc/kubernetes", "/var/lib/kubelet/pki", DATA)

    restore(scene, backup=old, mode="new-hosts", allow=())

    assert {each.certificates.text for each in verdict(scene, "healthy").nodes} <= {"364 d", "365 d"}
    scene.back_up()
    assert "certificate_expires" not in run(scene, "status", CLUSTER).stdout


def test_members_that_were_restored_one_by_one_are_called_a_split(scene: RestoreScene, tmp_path: Path) -> None:
    snapshot = tmp_path / "manual.db"
    with scene.cluster.client().snapshot(scene.cluster.endpoints[0]) as blobs:
        snapshot.write_bytes(b"".join(blobs))
    for node in scene.cluster.nodes:
        node.stop_etcd()
    for node in scene.cluster.nodes:
        shutil.rmtree(node.path(DATA))
        restoring = [str(etcd_binary("etcdutl")), "snapshot", "restore", str(snapshot), f"--data-dir={node.path(DATA)}"]
        subprocess.run(restoring, check=True, capture_output=True, timeout=120)
        node.start_etcd()

    diagnosis = verdict(scene, "etcd_split")

    assert diagnosis.commands[-1].line == f"holdfast restore run {CLUSTER} --allow cluster_healthy --wait"
    restore(scene, backup=None)
    verdict(scene, "healthy")
    warnings = load_manifest(scene.services.reader, CLUSTER, scene.back_up())[0].cluster_warnings
    assert {each.code for each in warnings} <= {"etcd_version_flawed"}  # the nodes run an old etcd
