"""A machine that has lost its files, and lacks others that kubelet's restored settings name."""

import shutil
from pathlib import Path

import yaml

from builders.kubeadm_node import kubeadm_cluster
from builders.moving_cluster import InProcess
from builders.restore_scene import RestoreServices
from builders.s3_server import s3_server

RESOLVED, CERTIFICATE = "/run/systemd/resolve/resolv.conf", "/srv/kubelet/serving.crt"
SETTINGS = "/var/lib/kubelet/config.yaml"


def test_the_plan_names_a_missing_file_and_adapts_the_resolver(tmp_path: Path) -> None:
    with kubeadm_cluster(tmp_path, 1, api=True) as cluster, s3_server() as url:
        node, holdfast = cluster.nodes[0], InProcess(RestoreServices().with_s3(url))
        for each in (RESOLVED, "/etc/resolv.conf"):
            node.write(each, "nameserver 192.0.2.53\n")
        node.write(SETTINGS, f"{node.path(SETTINGS).read_text()}resolvConf: {RESOLVED}\ntlsCertFile: {CERTIFICATE}\n")
        holdfast.register(node)
        try:
            holdfast.back_up()
            node.stop()
            for path in ("/etc/kubernetes", "/var/lib/etcd", "/var/lib/kubelet"):
                shutil.rmtree(node.path(path))
            node.start()  # which empties /run

            error = holdfast.run(mode="new-hosts").error
            assert error
            assert (error.code, CERTIFICATE in error.message) == ("bundle_missing", True)
            assert not node.path(SETTINGS).exists()

            node.write(CERTIFICATE, "a certificate\n")
            holdfast.succeed(mode="new-hosts")
        finally:
            holdfast.services.ssh_nodes.disconnect()
        assert yaml.safe_load(node.path(SETTINGS).read_text())["resolvConf"] == "/etc/resolv.conf"
