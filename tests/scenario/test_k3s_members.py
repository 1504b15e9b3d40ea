"""K3s and RKE2: the replacement of one server's member, and what a new server needs from its settings."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.k3s_restore_scene import ADDED_PREFIX, CLUSTER, ServerScene, server_scene
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome
from holdfast_emulator.machines.k3s import AGENT_TOKEN_FILE, AUDIT_POLICY, Server

pytestmark = pytest.mark.exhaustive


@pytest.fixture(scope="module", params=["k3s", pytest.param("rke2", marks=pytest.mark.exhaustive)])
def servers(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerScene]:
    """s1 initialized the cluster: its configuration has neither a server to join nor the token."""
    with server_scene(tmp_path_factory.mktemp("servers"), product=request.param, form="file") as made:
        made.change()
        yield made


def replace(scene: ServerScene, node: str) -> Outcome:
    return scene.machine().execute(scene.next_run_name(), ChangeRequest(cluster=CLUSTER, replace=node))


def assert_rejoined(scene: ServerScene, outcome: Outcome, cluster_id: str) -> None:
    assert outcome.status == "succeeded", outcome.error
    scene.cluster.wait_until_healthy()
    assert scene.cluster.client().facts().cluster_id == cluster_id
    assert scene.counts(ADDED_PREFIX) == {3}
    assert not any(any(node.path("/etc/rancher").rglob("*holdfast*")) for node in scene.cluster.nodes)


def stop(server: Server) -> None:
    server.run("sh", "-c", f"systemctl stop {server.unit}; ! command -v rke2-killall.sh || rke2-killall.sh")


def test_healthy_member_is_not_replaced(servers: ServerScene) -> None:
    error = replace(servers, "s2").error
    assert error
    assert error.code == "member_healthy"


def test_first_server_rejoins_with_empty_data_instead_of_starting_a_new_cluster(servers: ServerScene) -> None:
    first, cluster_id = servers.cluster.nodes[0], servers.cluster.client().facts().cluster_id
    stop(first)
    shutil.rmtree(first.path(first.etcd))
    assert_rejoined(servers, replace(servers, "s1"), cluster_id)


def test_new_machine_gets_the_files_of_the_lost_server_and_joins(servers: ServerScene) -> None:
    lost, cluster_id = servers.cluster.nodes[2], servers.cluster.client().facts().cluster_id
    lost.stop()
    shutil.rmtree(lost.folder)
    servers.cluster.replace(only="s3")
    servers.connect()
    assert_rejoined(servers, replace(servers, "s3"), cluster_id)
    assert servers.cluster.nodes[2].path("/etc/rancher/node/password").read_text() == "the password of s3\n"


def test_new_rke2_server_gets_the_proxy_and_the_files_that_its_settings_name(tmp_path: Path) -> None:
    with server_scene(tmp_path, 1, product="rke2", form="environment") as scene:
        (old,) = scene.cluster.nodes
        files = {"/srv/admission.yaml": "path: /srv/limits.yaml\n", "/srv/limits.yaml": "a\n", "/srv/audit": "a log\n"}
        for path, text in files.items():
            old.write(path, text)
        more = "kubelet-arg: [resolv-conf=/etc/resolv.conf]\nnode-external-ip: 203.0.113.7\n# /srv/audit\n"
        more += "kube-controller-manager-arg:\n  - 'x=/srv/admission.yaml'\n  - audit-log-path=/srv/audit\n"
        old.write("/etc/rancher/rke2/config.yaml.d/more.yaml", more)
        scene.take_backup()
        scene.cluster.destroy()
        scene.cluster.replace()
        scene.connect()
        outcome = scene.machine().execute(scene.next_run_name(), scene.request(mode="new-hosts"))
        assert outcome.status == "succeeded", outcome.error
        (new,) = scene.cluster.nodes
        present = {path for path in (*files, AGENT_TOKEN_FILE, AUDIT_POLICY) if new.path(path).exists()}
        assert present == {"/srv/admission.yaml", "/srv/limits.yaml", AGENT_TOKEN_FILE, AUDIT_POLICY}
        assert any("node-external-ip on s1 keeps 203.0.113.7" in each for each in outcome.warnings)


def test_server_argument_with_an_outdated_address_does_not_keep_a_server_from_joining(tmp_path: Path) -> None:
    """K3s's guide puts --server into the unit, where it overrides every configuration file."""
    with server_scene(tmp_path, form="unit") as scene:
        first, second, _ = scene.cluster.nodes
        unit = second.path(second.service_file).read_text().replace(f"{first.address}:", f"{first.address}7:")
        second.write(second.service_file, unit)
        second.run("systemctl", "daemon-reload")
        outcome = scene.machine().execute(scene.next_run_name(), scene.request())
        assert outcome.status == "succeeded", outcome.error

        scene.change()
        cluster_id = scene.cluster.client().facts().cluster_id
        stop(second)
        assert_rejoined(scene, replace(scene, "s2"), cluster_id)
        assert second.path(second.service_file).read_text() == unit
        assert not any(second.path("/etc/systemd").rglob("*holdfast*"))
