"""The script that issues an etcd client certificate on a control-plane node, run with the real openssl."""

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID

from builders.shell import Shell, toolbox
from holdfast.adapters.credentials.formats import parse_etcd_tls
from holdfast.fleet.registry.etcd_client import certificate_script
from holdfast_emulator.pki import CertificateAuthority, issue_ca

KUBEADM, K3S, RKE2 = "etc/kubernetes/pki", "var/lib/rancher/k3s/server/tls/etcd", "var/lib/rancher/rke2/server/tls/etcd"
AUTHORITY = issue_ca("etcd-ca")
# An openssl wrapper that logs its arguments and environment.
LOGGING_OPENSSL = """printf '%s\\n' "$@" >>"$LOG"; env >>"$LOG"; exec {openssl} "$@"\n"""


def write_certificate(root: Path, name: str, certificate: str, key: str = "") -> None:
    path = root / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.with_name(f"{path.name}.crt").write_text(certificate)
    if key:
        path.with_name(f"{path.name}.key").write_text(key)


def private_key_pem(authority: CertificateAuthority, passphrase: str = "") -> str:
    encryption = BestAvailableEncryption(passphrase.encode()) if passphrase else NoEncryption()
    return authority.private_key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, encryption).decode()


def run(
    folder: Path, shell: Shell = "dash", *, user: str = "0", openssl: str = "", kubectl: str = "", namespace: str = ""
) -> dict[str, Any]:
    """Run the script for the node whose files are in `folder`/node, and return its JSON output.

    `openssl` and `kubectl` are shell scripts that replace those programs.
    """
    real = shutil.which("openssl")
    stubs = {"id": f"echo {user}\n", "openssl": openssl or f'exec {real} "$@"\n', "kubectl": kubectl or "exit 1\n"}
    path = toolbox(folder / f"tools-{shell}", shell, stubs=stubs)
    command = ["busybox", "sh", "-s"] if shell == "busybox" else [shell, "-s"]
    text = certificate_script(90, namespace).replace("root=\n", f"root={folder / 'node'}\n", 1)
    completed = subprocess.run(
        [str(shutil.which(command[0])), *command[1:]],
        input=text,
        cwd=folder,
        env={"PATH": path, "LOG": str(folder / "log"), "TMPDIR": str(folder), "key": "", "certificate": ""},
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
    )
    assert not [line for line in completed.stderr.splitlines() if not line.startswith("Warning: ")]
    (line,) = completed.stdout.splitlines()
    report = dict(json.loads(line))
    assert (completed.returncode == 0) == ("key" in report)
    return report


@pytest.mark.parametrize("shell", ["dash", "bash", "busybox"])
def test_node_ca_issues_a_certificate_for_client_authentication_only(tmp_path: Path, shell: Shell) -> None:
    commented = f'Issuer: "etcd-ca" \\\n{AUTHORITY.certificate}'
    write_certificate(tmp_path / "node", f"{KUBEADM}/etcd/ca", commented, private_key_pem(AUTHORITY))
    report = run(tmp_path, shell)
    assert report["source"] == "issued"
    tls = parse_etcd_tls("holdfast/prod-1/etcd", json.dumps(report))
    certificate = x509.load_pem_x509_certificate(tls.cert.get_secret_value().encode())
    certificate.verify_directly_issued_by(x509.load_pem_x509_certificate(AUTHORITY.certificate.encode()))
    usage = certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    assert list(usage) == [ExtendedKeyUsageOID.CLIENT_AUTH]
    assert certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca is False
    assert certificate.subject.rfc4514_string() == "CN=holdfast"
    assert (certificate.not_valid_after_utc - certificate.not_valid_before_utc).days == 90


def test_key_does_not_leak_into_arguments_environment_or_files(tmp_path: Path) -> None:
    write_certificate(tmp_path / "node", f"{KUBEADM}/etcd/ca", AUTHORITY.certificate, private_key_pem(AUTHORITY))
    report = run(tmp_path, openssl=LOGGING_OPENSSL.format(openssl=shutil.which("openssl")))
    secret = report["key"].splitlines()[1]
    texts = {path: path.read_text() for path in tmp_path.rglob("*") if path.is_file() and not path.is_symlink()}
    assert "-CAkey" in texts[tmp_path / "log"]
    assert [path for path, text in texts.items() if secret in text] == []
    assert {path.name for path in tmp_path.iterdir()} == {"node", "tools-dash", "log"}


@pytest.mark.parametrize("folder", [K3S, RKE2])
def test_ca_is_found_in_the_k3s_and_rke2_directories(tmp_path: Path, folder: str) -> None:
    write_certificate(tmp_path / "node", f"{folder}/server-ca", AUTHORITY.certificate, private_key_pem(AUTHORITY))
    assert run(tmp_path)["source"] == "issued"


@pytest.mark.parametrize("shell", ["dash", "busybox"])
def test_server_token_with_special_characters_is_returned_unchanged(tmp_path: Path, shell: Shell) -> None:
    write_certificate(tmp_path / "node", f"{RKE2}/server-ca", AUTHORITY.certificate, private_key_pem(AUTHORITY))
    token = r'K10ab::server:a"b\c%s$d'
    (tmp_path / "node/var/lib/rancher/rke2/server/token").write_text(f"{token}\n")
    report = parse_etcd_tls("holdfast/prod-1/etcd", json.dumps(run(tmp_path, shell)))
    assert report.server_token
    assert report.server_token.get_secret_value() == token


def test_custom_kubeadm_certificate_directory_is_read_from_the_manifest(tmp_path: Path) -> None:
    write_certificate(tmp_path / "node", "srv/pki/etcd/ca", AUTHORITY.certificate, private_key_pem(AUTHORITY))
    manifest = tmp_path / "node/etc/kubernetes/manifests/etcd.yaml"
    manifest.parent.mkdir(parents=True)
    manifest.write_text(
        "    - --peer-trusted-ca-file=/srv/pki/etcd/ca.crt\n    - --trusted-ca-file=/srv/pki/etcd/ca.crt\n"
    )
    assert run(tmp_path)["source"] == "issued"


def test_node_certificate_is_used_if_the_ca_key_is_missing(tmp_path: Path) -> None:
    node_cert = AUTHORITY.issue_client("kube-apiserver-etcd-client")
    write_certificate(tmp_path / "node", f"{KUBEADM}/etcd/ca", AUTHORITY.certificate)
    write_certificate(tmp_path / "node", f"{KUBEADM}/apiserver-etcd-client", node_cert.certificate, node_cert.key)
    report = run(tmp_path)
    assert (report["source"], report["key"]) == ("apiserver-etcd-client", node_cert.key)


def test_each_failure_has_an_error_code(tmp_path: Path) -> None:
    codes = {"worker": run(tmp_path)["code"], "person": run(_remove_tools(tmp_path), user="1000")["code"]}
    write_certificate(tmp_path / "node", f"{KUBEADM}/etcd/ca", AUTHORITY.certificate)
    codes["neither key nor pair"] = run(_remove_tools(tmp_path))["code"]
    write_certificate(
        tmp_path / "node", f"{KUBEADM}/etcd/ca", AUTHORITY.certificate, private_key_pem(AUTHORITY, "secret")
    )
    codes["key with a passphrase"] = run(_remove_tools(tmp_path))["code"]
    assert codes == {
        "worker": "etcd_authority_missing",
        "person": "node_not_root",
        "neither key nor pair": "etcd_authority_missing",
        "key with a passphrase": "node_tool_failed",
    }


def _remove_tools(folder: Path, shell: Shell = "dash") -> Path:
    shutil.rmtree(folder / f"tools-{shell}")
    return folder


def test_script_refuses_to_print_a_key_to_a_terminal(tmp_path: Path) -> None:
    reader, terminal = os.openpty()
    completed = subprocess.run(
        ["sh", "-s"],
        input=certificate_script(90).encode(),
        stdout=terminal,
        stderr=subprocess.PIPE,
        check=False,
        timeout=30,
    )
    os.close(terminal)
    os.close(reader)
    assert completed.returncode == 1
    assert b"terminal" in completed.stderr


@pytest.mark.parametrize("shell", ["dash", "bash", "busybox"])
def test_etcd_in_pods_uses_the_certificate_that_the_pods_mount(tmp_path: Path, shell: Shell) -> None:
    """GKE on-prem runs the etcd of a user cluster as pods in the admin cluster."""
    node_cert = AUTHORITY.issue_member("kube-etcd-0")
    for name, text in {
        "etcdCA.crt": AUTHORITY.certificate,
        "etcd.crt": node_cert.certificate,
        "etcd.key": node_cert.key,
    }.items():
        (tmp_path / name).write_text(text)
    secrets = """case "$*" in
*"-n user-1 get secrets -o name") echo secret/default-token; echo secret/kube-etcd-certs-7 ;;
*"get secret/kube-etcd-certs-7 -o "*) file=${*##*data.} && base64 <"%s/$(echo "$file" | tr -d '\\\\}')" ;;
*) echo "Error from server (NotFound)" >&2 && exit 1 ;;
esac
"""
    report = run(tmp_path, shell, kubectl=secrets % tmp_path, namespace="user-1")
    assert (report["source"], report["key"]) == ("kube-etcd-certs-7", node_cert.key)
    parse_etcd_tls("holdfast/user-1/etcd", json.dumps(report))
    assert (
        "NotFound"
        in run(_remove_tools(tmp_path, shell), shell, kubectl=secrets % tmp_path, namespace="user-2")["message"]
    )


@pytest.mark.parametrize(
    ("settings", "folder", "extensions"),
    [
        ("etc/etcd.env", "/etc/ssl/etcd/ssl", (".pem", "-key.pem")),
        ("etc/etcd/etcd.env", "/etc/etcd/pki", (".crt", ".key")),
    ],
    ids=["kubespray", "etcdadm"],
)
def test_ca_of_an_etcd_under_systemd_is_found_in_its_environment_file(
    tmp_path: Path, settings: str, folder: str, extensions: tuple[str, str]
) -> None:
    member = AUTHORITY.issue_member("member")
    ca, ca_key, cert, key = (f"{folder}/{name}{extension}" for name in ("ca", "member") for extension in extensions)
    files = {ca: AUTHORITY.certificate, ca_key: private_key_pem(AUTHORITY), cert: member.certificate, key: member.key}
    files[settings] = (
        f'ETCD_TRUSTED_CA_FILE={ca}\nETCD_CERT_FILE="{cert}"\nETCD_KEY_FILE={key}\nETCD_PEER_KEY_FILE=/x\n'
    )
    for name, text in files.items():
        path = tmp_path / "node" / name.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    assert run(tmp_path)["source"] == "issued"
    (tmp_path / "node" / ca_key[1:]).unlink()
    report = run(tmp_path, "busybox")
    assert (report["source"], report["ca"], report["key"]) == ("member", AUTHORITY.certificate, member.key)
