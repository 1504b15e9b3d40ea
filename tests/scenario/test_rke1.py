"""RKE1 backups and restores: a real sshd, and etcd members whose containers mount their files at other paths.

The tests run on one host with real Docker and on three with a Docker double (doubles/rke1).
unit/distributions/rke1/test_restore.py fails every step on every host in memory.
"""

import json
import shlex
import subprocess
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from builders.captures import assert_captures_writes
from builders.command_line import holdfast
from builders.machine import BackupMachine
from builders.node_services import CLUSTER
from builders.pod_services import services_by_pod, through_rancher
from builders.real_docker import PROGRAMS, docker_skip_reason
from builders.restore_scene import ADDED_PREFIX, BACKED_UP_PREFIX
from builders.rke1_restore_scene import RkeScene, rke_scene
from doubles.rke1.node import CONTAINERS, DATA, SSL, RkeCluster, new_hosts
from doubles.rke1.rke import rke as run_rke
from holdfast.adapters.transports.steps import assignments
from holdfast.backup.preflight.check import check_cluster
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import load_manifest
from holdfast.common import node_scripts as scripts
from holdfast_emulator.machines.waiting import wait_for

ORIGINAL_CONTAINERS = dict.fromkeys(CONTAINERS, "true always:0")


@pytest.fixture(scope="module", params=["a real Docker", "its double"])
def rke(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RkeScene]:
    real = request.param == "a real Docker"
    if real and (why := docker_skip_reason()):
        pytest.skip(why)
    hosts, docker = (1, PROGRAMS) if real else (3, None)
    with rke_scene(tmp_path_factory.mktemp("rke1"), hosts, docker=docker) as made:
        yield made


def assert_containers_unchanged(rke: RkeScene) -> None:
    for node in rke.cluster.nodes:
        assert node.containers() == ORIGINAL_CONTAINERS
        assert list(node.path("/etc/kubernetes").glob("holdfast-*")) == []


def test_a_backup_has_the_database_the_certificates_and_the_keys(rke: RkeScene) -> None:
    manifest = load_manifest(rke.services.reader, CLUSTER, rke.backup)[0]
    assert load_report(rke.services.reader, CLUSTER, manifest.backup_id).database.hash_kv is not None
    assert {(each.node, each.encryption_keys) for each in manifest.bundles} == {
        (node.name, ("aescbc:aescbckey",)) for node in rke.cluster.nodes
    }
    assert all(f"{SSL}/kube-ca.pem" in {each.path for each in bundle.certificates} for bundle in manifest.bundles)
    assert [path for node in rke.cluster.nodes for path in node.path(DATA).glob("holdfast-*")] == []
    assert rke.services.unfinished_uploads() == []


@pytest.mark.exhaustive
def test_events_are_captured_with_the_certificate_of_the_member(rke: RkeScene) -> None:
    assert not assert_captures_writes(rke.services, rke.cluster.writer()).by_script


@pytest.mark.exhaustive
def test_check_lists_the_members_and_reports_end_of_life(rke: RkeScene) -> None:
    services = rke.services
    found = check_cluster(services, services.clusters.get(CLUSTER), "a-check", wait=lambda _look: time.sleep(0.2))
    assert len(found.members) == len(rke.cluster.nodes)
    assert {each.code for each in found.findings if each.level != "info"} <= {"etcd_version_flawed"}
    assert "distribution_ended" in {each.code for each in found.findings}


@pytest.mark.exhaustive
def test_hosts_with_destroyed_data_are_restored(rke: RkeScene) -> None:
    before = rke.cluster.client().facts().cluster_id
    rke.change()
    rke.destroy()
    rke.services.keep_records_in_memory()
    outcome = rke.restore()
    assert outcome.status == "succeeded", outcome.error
    assert rke.cluster.client().facts().cluster_id != before
    assert (rke.counts(ADDED_PREFIX), rke.counts(BACKED_UP_PREFIX)) == ({0}, {3})
    assert_containers_unchanged(rke)


@pytest.mark.exhaustive
def test_reboot_does_not_restart_containers_that_a_restore_stopped(rke: RkeScene) -> None:
    """After a reboot, Docker starts a container with the restart policy "always" even if it was stopped."""
    last = rke.cluster.nodes[-1]
    values = {"aside": "/etc/kubernetes/holdfast-a-run", "containers": "etcd kube-scheduler", "limit_s": "60"}

    def run(script: str) -> str:
        return last.run("sh", text=assignments(values) + scripts.restore_script(f"rke1/{script}"))

    run("stop_containers")
    last.run("docker", "stop", "-t", "1", "kube-proxy")
    last.reboot()
    wait_for(lambda: last.runs("kube-proxy"), "the container that Docker starts again", 60)
    assert last.containers() == ORIGINAL_CONTAINERS | dict.fromkeys(("etcd", "kube-scheduler"), "false no:0")
    run("put_containers_back")
    assert_containers_unchanged(rke)


@pytest.mark.exhaustive
@pytest.mark.parametrize("rke", ["its double"], indirect=True)
def test_rancher_cluster_that_lost_all_hosts_is_restored_on_new_ones(
    rke: RkeScene, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The backup is taken through a pod. Then only the buckets remain, and the suggested commands are run."""
    with services_by_pod(rke.url, rke.cluster.nodes[:1], "rke1", through=through_rancher) as services:
        machine = BackupMachine(services, on_wait=lambda _seconds: time.sleep(0.2))
        made = machine.execute(CLUSTER, datetime.now(UTC))
    assert (made.status, services.unfinished_uploads()) == ("succeeded", []), made.error
    planned = holdfast("restore", "plan", CLUSTER, made.backup_id or "", "--new-hosts", services=services)
    _, fetch, _edit, copy, restore = (line.strip() for line in planned.stderr.splitlines()[1:])

    monkeypatch.chdir(tmp_path)
    fetched = holdfast(*shlex.split(fetch)[1:], services=services)
    assert fetched.code == 0, fetched.stderr
    assert json.loads((tmp_path / CLUSTER / "cluster.rkestate").read_text()) == rke.cluster.state
    with new_hosts(tmp_path, 2) as hosts:
        config = tmp_path / CLUSTER / "cluster.yml"
        settings = yaml.safe_load(config.read_text())
        settings["nodes"] = [
            node | {"address": host.address} for node, host in zip(settings["nodes"], hosts, strict=False)
        ] + settings["nodes"][2:]  # keeps its old address: rke skips hosts that it cannot reach
        config.write_text(yaml.safe_dump(settings))
        ssh = tmp_path / "ssh"
        ssh.write_text(f'#!/bin/sh\n[ "$1" = root@HOST ] && exec {hosts[0].enter()[0]} sh -c "$2"\n')
        ssh.chmod(0o755)
        subprocess.run(["sh", "-c", copy], env={"PATH": f"{tmp_path}:/usr/bin:/bin"}, check=True, timeout=30)
        run_rke(hosts, tmp_path, shlex.split(restore)[1:])
        cluster = RkeCluster(hosts, rke.cluster.tls, rke.cluster.state)
        cluster.wait_until_healthy()
        assert {cluster.client().key_count(each, BACKED_UP_PREFIX) for each in cluster.endpoints} == {3}
