"""The scripts that adapt a bundle to another machine, and check that the old one is off."""

import json
import shutil
import socket
import ssl
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography import x509
from hypothesis import given
from hypothesis import strategies as st

from builders import restore_shapes as shapes
from builders.moves import Move, backup_of, blank, recorded
from builders.restore_node import RestoreNode
from holdfast.common.node_scripts import script
from holdfast_emulator.machines import kubeadm_files as files
from holdfast_emulator.machines.kubeadm_files import KUBELET_CLIENT, KUBELET_CLIENT_DATED, MANIFESTS, PKI

OLD, NEW, ONE = "10.0.0.1", "192.0.2.4", shapes.Shape(1)
FLAGS = "/var/lib/kubelet/kubeadm-flags.env"
AUTHORITIES = files.Authorities()


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> RestoreNode:
    """A node with the unpacked bundle of n1. As with Kubespray, the folder pki is an absolute link."""
    made = RestoreNode(tmp_path / "node", request.param, {"openssl": f'exec {shutil.which("openssl")} "$@"'})
    member = files.Member("n1", OLD)
    api = files.apiserver_manifest(member, encryption=False).replace("kubernetes.default.svc.cluster.local", OLD)
    texts = files.pki(AUTHORITIES, "n1", OLD) | files.kubeconfigs(AUTHORITIES, "n1", OLD)
    texts |= {
        f"{MANIFESTS}/etcd.yaml": files.etcd_manifest(member, f"n1={member.peer_url}"),
        f"{MANIFESTS}/kube-apiserver.yaml": f"# edited on n1\n{api}",
        KUBELET_CLIENT_DATED: files.kubelet_client(AUTHORITIES, "n1"),
        FLAGS: f'KUBELET_KUBEADM_ARGS="--node-ip={OLD},2001:db8::1 --hostname-override n1 --provider-id=aws:///a/i-1 '
        '--node-labels=topology.kubernetes.io/zone=a,team=x"\n',
        "/etc/haproxy/haproxy.cfg": f"server first {OLD}:6443\n",
        "/etc/kubernetes/other.cfg": f"server {OLD}1:6443 n10\n",
    }
    for path, text in texts.items():
        place(made, path).parent.mkdir(parents=True, exist_ok=True)
        place(made, path).write_text(text)
    place(made, KUBELET_CLIENT).symlink_to(KUBELET_CLIENT_DATED)
    (made.keep / f"files/tree{PKI}").symlink_to("/etc/kubernetes/ssl")
    return made


def place(node: RestoreNode, path: str) -> Path:
    return node.keep / f"files/tree{path.replace(PKI, '/etc/kubernetes/ssl')}"


def planned(step: str, **request: Any) -> dict[str, str]:
    backup = backup_of(ONE, recorded(ONE, "n1", kubelet_files=(KUBELET_CLIENT, KUBELET_CLIENT_DATED)))
    values = Move.onto(backup, blank("m4")).plan(shapes.request("new-hosts", **request)).step(step).commands[0].values
    return {name: value for name, value in values.items() if name not in ("keep", "data_dir")} | {"root": "/nowhere"}


def contents(node: RestoreNode) -> dict[Path, bytes]:
    return {each: each.read_bytes() for each in place(node, "").rglob("*") if each.is_file() and not each.is_symlink()}


def test_the_machine_gets_its_own_identity_and_the_cluster_keeps_its(node: RestoreNode) -> None:
    before, values = contents(node), planned("adapt-files", api_address="api.example")

    report = node.run_ok("adapt_files", **values)

    after = contents(node)
    renewed = {f"{name}.{kind}" for name in ("apiserver", "server", "peer") for kind in ("crt", "key")}
    assert {path.name for path in before if "ssl" in path.parts and before[path] != after[path]} == renewed
    served = x509.load_pem_x509_certificate(after[place(node, f"{PKI}/apiserver.crt")])
    names = {str(each.value) for each in served.extensions.get_extension_for_class(x509.SubjectAlternativeName).value}
    assert names & {NEW, "m4", "api.example", OLD} == {NEW, "m4", "api.example"}
    kubelet = x509.load_pem_x509_certificate(after[place(node, str(place(node, KUBELET_CLIENT).readlink()))])
    assert kubelet.subject.rfc4514_string() == "CN=system:node:m4,O=system:nodes"
    for each in (served, kubelet):
        each.verify_directly_issued_by(x509.load_pem_x509_certificate(after[place(node, f"{PKI}/ca.crt")]))
    member = files.Member("m4", NEW)
    assert place(node, f"{MANIFESTS}/etcd.yaml").read_text() == files.etcd_manifest(member, f"m4={member.peer_url}")
    api = files.apiserver_manifest(member, encryption=False).replace("kubernetes.default.svc.cluster.local", OLD)
    assert place(node, f"{MANIFESTS}/kube-apiserver.yaml").read_text() == f"# edited on n1\n{api}"
    assert (
        f'"--node-ip={NEW} --hostname-override m4 --provider-id= --node-labels=team=x"'
        in place(node, FLAGS).read_text()
    )
    assert "server: https://api.example:6443" in place(node, "/etc/kubernetes/admin.conf").read_text()
    assert f"server: https://{NEW}:6443" in place(node, "/etc/kubernetes/scheduler.conf").read_text()
    assert report["warnings"][-1].endswith(
        f": /etc/haproxy/haproxy.cfg ({OLD}), {MANIFESTS}/kube-apiserver.yaml ({OLD})"
    )
    assert (node.run_ok("adapt_files", **values), contents(node)) == (report, after)


def test_without_the_authoritys_key_the_bundle_stays_as_it_was(node: RestoreNode) -> None:
    place(node, f"{PKI}/ca.key").unlink()
    before = contents(node)
    assert node.run("adapt_files", **planned("adapt-files")).code == "ca_key_missing"
    assert contents(node) == before


@contextmanager
def silent_server(folder: Path, authorities: files.Authorities, days: int) -> Iterator[str]:
    """Complete one handshake, and send no response."""
    pair = authorities.kubernetes.issue_member("kube-apiserver", days=days, address="127.0.0.1")
    (folder / "server.pem").write_text(pair.certificate + pair.key)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "server.pem")

    def serve() -> None:
        with suppress(OSError), server.accept()[0] as client:
            client.recv(1)

    with context.wrap_socket(socket.create_server(("127.0.0.1", 0)), server_side=True) as server:
        threading.Thread(target=serve, daemon=True).start()
        yield f"https://127.0.0.1:{server.getsockname()[1]}"


def test_only_a_server_of_this_cluster_stops_the_run(node: RestoreNode) -> None:
    codes = []
    for authorities, days in ((AUTHORITIES, 1), (AUTHORITIES, -1), (files.Authorities(), 1)):
        with silent_server(node.folder, authorities, days) as url:
            values = planned("check-alone") | {"urls": f"https://127.0.0.1:1 {url}", "checks_endpoint": ""}
            codes.append(node.run("check_alone", **values).report.get("code"))
    assert codes == ["cluster_still_runs", "cluster_still_runs", None]


STYLES: list[Callable[[Any], str]] = [
    yaml.safe_dump,
    json.dumps,
    lambda pod: json.dumps(pod, indent=2),
    lambda pod: yaml.safe_dump(pod, default_flow_style=True, width=9999),
    lambda pod: yaml.safe_dump(pod, default_style='"'),
    lambda pod: yaml.safe_dump(pod, line_break="\r\n"),
]


@given(
    style=st.sampled_from(STYLES), is_split=st.booleans(), is_ipv6=st.booleans(), note=st.text("n1.0:=/ -", max_size=12)
)
def test_only_identifying_fields_change_in_any_style(style: Any, is_split: bool, is_ipv6: bool, note: str) -> None:
    def pod(name: str, address: str) -> dict[str, Any]:
        url = f"https://[{address}]:2379" if is_ipv6 else f"https://{address}:2379"
        flags = {"--name": name, "--listen-client-urls": f"https://127.0.0.1:2379,{url}", "--log": f"/{old}/n1/{note}"}
        words = [word for pair in flags.items() for word in (pair if is_split else ["=".join(pair)])]
        return {"spec": {"containers": [{"name": "n1", "command": words, "probe": {"host": address}}]}}

    old, new = ("2001:db8::1", "2001:db8::4") if is_ipv6 else (OLD, NEW)
    variables = {"PATH": "/usr/bin:/bin", "own": f"{old}={new} n1={new}", "old_member": "n1", "member": "m4"}
    command = ["sh", "-c", script("settings") + "settings control-plane"]
    edited = subprocess.run(
        command, input=style(pod("n1", old)).encode(), env=variables, capture_output=True, check=True
    )
    assert yaml.safe_load(edited.stdout) == pod("m4", new)
