"""Someone with only a CronJob's files gets a real kubeadm cluster back, by typing what Holdfast prints.

Each test leaves a working cluster for the next, so they share one process.
"""

import re
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from builders.own_snapshot_site import OwnSnapshotSite
from builders.serving_cluster import ServingCluster
from builders.stranger import POWER_CUT
from builders.waiting import wait_for
from lab.cluster import Site
from lab.pod_network import why_no_pod_network
from scenario.test_folder_on_kubeadm import programs, public

__all__ = ["programs", "public"]  # the fixtures that install the wheel

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.builds,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(bool(why_no_pod_network()), reason=why_no_pod_network()),
]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, programs: Path) -> Iterator[OwnSnapshotSite]:
    folder = tmp_path_factory.mktemp("own-snapshot")
    with ExitStack() as stack:
        yield OwnSnapshotSite(ServingCluster(Site(stack, folder), folder, controlPlaneEndpoint=""), folder, programs)


def command(output: str, start: str) -> str:
    return str(re.findall(f"{re.escape(start)}[^\r\n\x1b]*", output)[-1])


def test_a_reinstalled_machine_needs_only_the_pki(site: OwnSnapshotSite) -> None:
    files = site.save()
    site.cluster.replace_control_plane(site.node.name)
    owner = site.owner(files)

    owner.restore(owner.register_and_import("pki"))

    site.assert_serves()
    assert len(owner.typed) == 5


def test_the_old_keys_come_back_after_kubeadm_init(site: OwnSnapshotSite) -> None:
    files = site.save()
    site.cluster.replace_control_plane(site.node.name)
    site.cluster.network.create_cluster(site.node, controlPlaneEndpoint="")
    owner = site.owner(files)

    owner.restore(owner.register_and_import("pki"))

    site.assert_serves()
    assert site.node.path("/etc/kubernetes/pki/ca.crt").read_text() == (files / "pki/ca.crt").read_text()
    assert len(owner.typed) == 5


def test_kubeadm_init_outdates_a_waiting_plan_that_would_keep_the_keys(site: OwnSnapshotSite) -> None:
    owner = site.owner(site.save())
    site.node.run("sh", "-c", POWER_CUT.replace("count=2", "count=200"))
    owner.wait_for("damaged")
    owner.register_and_import("kubernetes")
    owner.type("holdfast restore run my-cluster latest")
    site.node.run("kubeadm", "reset", "--force", timeout_s=300)
    site.cluster.network.create_cluster(site.node, controlPlaneEndpoint="")

    output = owner.type("holdfast restore approve latest --confirm my-cluster")

    assert "different certificate authority" in output
    owner.restore(owner.type("holdfast member status my-cluster"))
    site.assert_serves()


def test_the_log_continues_an_old_snapshot(site: OwnSnapshotSite) -> None:
    owner = site.owner(site.save())
    site.cluster.kubectl("create configmap after-the-snapshot")
    site.node.run("sh", "-c", POWER_CUT.replace("count=2", "count=200"))
    owner.wait_for("damaged")

    advice = owner.register_and_import("kubernetes")
    output = owner.restore(advice)

    assert "--allow" not in advice
    site.assert_serves()
    site.cluster.kubectl("get configmap after-the-snapshot")
    assert (len(owner.typed), "no acknowledged write" in output) == (5, True)


def test_without_keys_every_object_is_back_and_the_workers_join_again(site: OwnSnapshotSite) -> None:
    token = {"name": "robot", "annotations": {"kubernetes.io/service-account.name": "default"}}
    site.cluster.apply(
        {"apiVersion": "v1", "kind": "Secret", "metadata": token, "type": "kubernetes.io/service-account-token"}
    )
    listing = "get deploy,sts,svc,cm,secret,sa -n default -o name"
    files, objects = site.save(), site.cluster.kubectl(listing)
    site.cluster.replace_control_plane(site.node.name)
    owner = site.owner(files)

    again = re.findall(r"holdfast backup import \S+ \S+ --new-keys --wait", owner.register_and_import())[-1]
    output = owner.restore(owner.type(again.replace("FILE", "snapshot.db")))

    assert "every worker must join again" in output
    assert (len(owner.typed), site.cluster.kubectl(listing)) == (6, objects)
    assert "healthy" not in owner.type("holdfast member status my-cluster").splitlines()[0]
    join = site.node.run("sh", "-c", command(output, "kubeadm init phase")).strip()
    wait_for(lambda: site.cluster.kubectl("get nodes").count("NotReady") == len(site.workers), "NotReady workers", 120)
    for worker in site.workers:  # the lab's machines fail kubeadm's checks of the kernel
        worker.run(
            "sh", "-c", f"{command(output, 'systemctl stop kubelet')} && {join} --skip-phases=preflight", timeout_s=300
        )
    site.node.run("sh", "-c", command(output, "export KUBECONFIG"))
    site.assert_serves()
    renewed = site.cluster.kubectl("get secret robot -o go-template={{.data.token|base64decode}}")
    server = site.cluster.kubectl("config view -o jsonpath={..server}")
    options = ("--kubeconfig=/dev/null", f"--server={server}", "--certificate-authority=/etc/kubernetes/pki/ca.crt")
    assert "serviceaccount:default:default" in site.node.run(
        "kubectl", *options, f"--token={renewed}", "auth", "whoami"
    )


def test_a_blank_machine_with_another_address_takes_the_place(site: OwnSnapshotSite) -> None:
    files = site.save()
    site.cluster.replace_control_plane("m2")
    owner = site.owner(files)

    output = owner.restore(owner.register_and_import("kubernetes"))

    for worker in site.workers:
        worker.run("sh", "-c", command(output, "k='kubectl"))
    site.assert_serves()
    site.node.rehearse_upgrade()
    assert len(owner.typed) == 5
