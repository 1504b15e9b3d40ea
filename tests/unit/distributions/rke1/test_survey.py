"""Surveys of RKE1 nodes. scenario/test_rke1.py uses a real etcd."""

from datetime import UTC, datetime

import pytest

from builders import restore_shapes as shapes
from builders.frames import framed_output
from holdfast.distributions import distribution_of
from holdfast.distributions.rke1.survey import FORMAT
from holdfast.models.node import NodeSurvey
from holdfast.runs.rules.node_facts import merge_etcd_reports

DRIVER = distribution_of("rke1")
SSL = "/etc/kubernetes/ssl"
# As Docker 20.10 printed it, on a host where RKE1 keeps its files below /opt/rke.
ETCD = f"""running=true
image=rancher/mirrored-coreos-etcd:v3.5.9
mount=/opt/rke/var/lib/etcd:/var/lib/rancher/etcd
mount=/opt/rke/etc/kubernetes:/etc/kubernetes
argument=--client-cert-auth
argument=--name=etcd-n1
argument=--data-dir=/var/lib/rancher/etcd/
argument=--advertise-client-urls=https://10.0.0.1:2379,https://10.0.0.1:4001
argument=--initial-advertise-peer-urls=https://10.0.0.1:2380
argument=--trusted-ca-file={SSL}/kube-ca.pem
argument=--cert-file={SSL}/kube-etcd-10-0-0-1.pem
argument=--key-file={SSL}/kube-etcd-10-0-0-1-key.pem
"""
APISERVER = f"""running=true
image=rancher/hyperkube:v1.26.8-rancher1
mount=/opt/rke/etc/kubernetes:/etc/kubernetes
argument=--encryption-provider-config={SSL}/encryption.yaml
"""
PATHS = """d /opt/rke/etc/kubernetes/ssl
f /opt/rke/etc/kubernetes/ssl/kube-ca.pem
f /opt/rke/etc/kubernetes/audit-policy.yaml
"""


def survey(**sections: str) -> NodeSurvey:
    about = "now=1766000000\nuid=0\nkubernetes=/opt/rke/etc/kubernetes\n"
    disks = "work /dev/sda1 9000000 1000000 8000000 12% /\n"
    found = {"about": about, "disks": disks, "paths": PATHS, "etcd": ETCD, "kube-apiserver": APISERVER}
    now = datetime.fromtimestamp(1766000000, UTC)
    return DRIVER.read_survey("n1", framed_output(FORMAT, found | sections), asked_at=now, read_at=now)


def test_host_paths_follow_the_docker_mounts() -> None:
    found = survey()
    assert found.etcd is not None
    assert (found.etcd.data_dir, found.etcd.host_data_dir) == ("/var/lib/rancher/etcd", "/opt/rke/var/lib/etcd")
    assert (found.topology, found.kubernetes_version) == ("stacked", "v1.26.8")
    assert found.apiserver is not None
    assert found.apiserver.encryption_config == "/opt/rke/etc/kubernetes/ssl/encryption.yaml"
    assert found.bundle_paths == ("/opt/rke/etc/kubernetes/audit-policy.yaml", "/opt/rke/etc/kubernetes/ssl")
    assert found.own == {}


def test_rancher_agent_is_detected() -> None:
    assert survey(about="now=1766000000\nuid=0\nkubernetes=/etc/kubernetes\nrancher=runs\n").own == {"rancher": "runs"}


@pytest.mark.parametrize(
    ("etcd", "problem"),
    [
        (ETCD.replace("https://", "http://"), "https client URL"),
        (ETCD.replace(":/var/lib/rancher/etcd\n", ":/elsewhere\n"), "data directory"),
    ],
)
def test_etcd_that_cannot_be_queried_is_reported_with_the_cause(etcd: str, problem: str) -> None:
    found = survey(etcd=etcd)
    assert found.etcd is None
    assert problem in found.etcd_problem
    assert problem in DRIVER.why_unusable(found, 0)


def test_stopped_member_is_still_found() -> None:
    """A restore needs the layout of a member that is down."""
    assert survey(etcd=ETCD.replace("running=true", "running=false")).etcd == survey().etcd


def test_survey_reports_api_server_url_and_certificates() -> None:
    server = survey().apiserver
    assert server is not None
    assert (server.url, server.ca) == ("https://10.0.0.1:6443", "/opt/rke/etc/kubernetes/ssl/kube-ca.pem")
    assert server.client_cert == "/opt/rke/etc/kubernetes/ssl/kube-node.pem"
    without_etcd = survey(etcd="\n").apiserver
    assert without_etcd is not None
    assert without_etcd.url == "https://127.0.0.1:6443"


def test_node_name_falls_back_to_the_member_name() -> None:
    assert survey().node_name == "n1"


def test_separate_wal_directory_is_reported() -> None:
    layout = survey(etcd=f"{ETCD}argument=--wal-dir=/ssd/wal\n").etcd
    assert layout
    assert layout.wal_dir == "/ssd/wal"


def test_worker_has_no_member() -> None:
    found = survey(**{"etcd": "\n", "kube-apiserver": ""})
    assert (found.etcd, found.etcd_problem, found.topology) == (None, "", "none")


@pytest.mark.parametrize("driver", ["rke1", "gke-onprem-admin"])
@pytest.mark.parametrize(("release", "codes"), [("v1.16.15", ["warn"]), ("v1.17.17", []), ("v1.30.14", []), ("", [])])
def test_outdated_kubernetes_is_a_warning(driver: str, release: str, codes: list[str]) -> None:
    survey = shapes.survey(shapes.Shape(1), "n1").model_copy(update={"kubernetes_version": release})
    found = distribution_of(driver).findings((survey,), merge_etcd_reports((), (), ()), shapes.NOW)
    assert [each.level for each in found if each.code == "kubernetes_outdated"] == codes
