"""The facts that the kubeadm driver needs for a restore: from surveys, from the nodes, or assumed."""

from datetime import UTC, datetime, timedelta

import pytest

from builders.frames import captured_output, framed_output
from builders.restore_shapes import PKI, Shape, survey
from holdfast.distributions.kubeadm.distribution import Kubeadm
from holdfast.formats.node_output.sections import pairs, sections
from holdfast.models.node import NodeSurvey
from holdfast.runs.rules.etcd_versions import can_bump_revision
from holdfast_emulator.pki import issue_ca

DRIVER = Kubeadm()
SURVEY = "holdfast-survey-1"
CAPTURED = sections("n1", SURVEY, captured_output("kubeadm-1.20-stacked"))
THEN = datetime.fromtimestamp(int(pairs(CAPTURED["about"])["now"]), UTC)


def read(*replacements: tuple[str, str]) -> NodeSurvey:
    output = dict(CAPTURED)
    for old, new in replacements:
        assert any(old in text for text in output.values()), old
        output = {name: text.replace(old, new) for name, text in output.items()}
    return DRIVER.read_survey("n1", framed_output(SURVEY, output), asked_at=THEN, read_at=THEN + timedelta(seconds=3))


def test_survey_reports_the_peer_urls() -> None:
    layout = read().etcd
    assert layout is not None
    assert layout.peer_urls == ("https://10.78.0.11:2380",)


@pytest.mark.parametrize("url", ["", "ftp://x:1", "https://a b"])
def test_invalid_peer_url_is_ignored(url: str) -> None:
    layout = read(
        ("--initial-advertise-peer-urls=https://10.78.0.11:2380", f"--initial-advertise-peer-urls={url}")
    ).etcd
    assert layout is not None
    assert layout.peer_urls == ()


def test_survey_reports_how_to_reach_the_api_server() -> None:
    server = read().apiserver
    assert server is not None
    assert server.url == "https://10.78.0.11:6443"
    assert (server.ca, server.client_cert, server.client_key) == (
        f"{PKI}/ca.crt",
        f"{PKI}/apiserver-kubelet-client.crt",
        f"{PKI}/apiserver-kubelet-client.key",
    )


@pytest.mark.parametrize(
    ("flag", "url"),
    [
        ("--advertise-address=fd00::1", "https://[fd00::1]:6443"),
        ("--advertise-address=$(HOST_IP)", ""),
        ("--other=1", ""),
    ],
)
def test_api_server_address_may_be_ipv6_or_unknown(flag: str, url: str) -> None:
    server = read(("--advertise-address=10.78.0.11", flag)).apiserver
    assert server is not None
    assert server.url == url


def test_custom_api_server_port_is_used() -> None:
    server = read(("--secure-port=6443", "--secure-port=8443")).apiserver
    assert server is not None
    assert server.url == "https://10.78.0.11:8443"


def test_restore_facts_use_host_paths() -> None:
    command = DRIVER.restore_facts(survey(Shape(), "n1"))
    assert command.values["manifests"] == "/etc/kubernetes/manifests"
    assert command.values["data_dir"] == "/var/lib/etcd"
    assert (command.values["how"], command.values["etcd_name"]) == ("container", "etcd")
    assert f"{PKI}/etcd/peer.crt" in command.values["certificates"].splitlines()
    assert not command.secrets
    host = DRIVER.restore_facts(survey(Shape(external=True), "e1"))
    assert (host.values["how"], host.values["etcd_image"]) == ("host", "")


def test_only_certificates_in_use_are_checked() -> None:
    found = DRIVER.certificates(survey(Shape(), "n1"))
    assert f"{PKI}/apiserver.crt" in found
    assert "/etc/kubernetes/controller-manager.conf" in found
    assert "/etc/kubernetes/admin.conf" not in found
    assert DRIVER.certificates(survey(Shape(workers=1), "w1")) == ()
    only_etcd = DRIVER.certificates(survey(Shape(external=True), "e1"))
    assert not any("apiserver" in path for path in only_etcd)


def read_with(sections: dict[str, str]) -> NodeSurvey:
    return DRIVER.read_survey(
        "n1", framed_output(SURVEY, CAPTURED | sections), asked_at=THEN, read_at=THEN + timedelta(seconds=3)
    )


@pytest.mark.parametrize(
    ("user", "name"),
    [
        ("system:node:n1.example", "n1.example"),
        ("system:node:", ""),
        ("system:node:a/../b", ""),
        ("kubernetes-admin", ""),
    ],
)
def test_node_name_comes_from_kubelet_certificate(user: str, name: str) -> None:
    certificate = issue_ca().issue_client(user).certificate
    assert read_with({"kubelet-certificate": certificate}).node_name == name


def test_node_name_falls_back_to_hostname_override() -> None:
    assert read().node_name == ""
    assert read_with({"kubelet": "--hostname-override=Node-A", "kubelet-certificate": "no PEM"}).node_name == "node-a"


def test_kubelet_certificate_files_are_in_the_bundle() -> None:
    """Its kubeconfig refers to a symlink. Without the target, kubelet does not start on a new host."""
    link, target = (f"/var/lib/kubelet/pki/kubelet-client-{name}.pem" for name in ("current", "2026-11-20"))
    output = {
        "kubelet-client": f"{link}\n{target}\n",
        "paths": f"{CAPTURED['paths']}f {link} -> {target}\nf {target}\n",
    }
    survey = read_with(output)
    assert {link, target} <= set(survey.bundle_paths)
    assert survey.kubelet_files == (link, target)
    assert {link, target} <= set(DRIVER.certificates(survey))
    assert set(read_with({"kubelet-client": f"{link}\n"}).missing) == {link}


def test_assumed_facts_follow_kubeadm_defaults() -> None:
    facts = DRIVER.assumed_facts(survey(Shape(), "n1"), "3.5.21")
    assert [pod.path.rpartition("/")[2] for pod in facts.pods] == [
        "etcd.yaml",
        "kube-apiserver.yaml",
        "kube-controller-manager.yaml",
        "kube-scheduler.yaml",
    ]
    assert (facts.tool_bumps, facts.unit) == (True, "")
    external = DRIVER.assumed_facts(survey(Shape(external=True), "e1"), "3.4.23")
    assert (external.pods, external.unit, external.tool_bumps, external.kubelet) == ((), "etcd", False, False)


@pytest.mark.parametrize(
    ("version", "can"),
    [
        ("3.4.23", False),
        ("3.4.27", True),
        ("3.5.9", False),
        ("3.5.10", True),
        ("3.6.0", True),
        ("3.3.99", False),
        ("", False),
    ],
)
def test_revision_bump_depends_on_the_tool_version(version: str, *, can: bool) -> None:
    assert can_bump_revision(version) is can
