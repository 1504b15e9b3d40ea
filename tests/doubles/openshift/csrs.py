"""Obtain a kubelet's certificates: submit a CSR for each, and wait until it is approved and signed.

The client certificate is requested as the bootstrapper, and the serving certificate as the node itself.
"""

import base64
import subprocess
import time
from pathlib import Path
from typing import Any

from doubles.openshift.kubelet_api import Api

PKI = Path("/var/lib/kubelet/pki")
CLIENT, SERVING = PKI / "kubelet-client-current.pem", PKI / "kubelet-server-current.pem"
BOOTSTRAP = Path("/etc/kubernetes/kubelet-bootstrap.pem")
_REQUESTS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
_POLL_S = 0.3
# How long to poll before returning to the heartbeat. A real kubelet submits a new request after 15 minutes.
_TIMEOUT_S = 1.0


def obtain_certificate(api: Api, node: str, address: str, path: Path) -> None:
    """Submit a CSR unless one is pending, and store the certificate once it is signed, in this call or a later one."""
    PKI.mkdir(parents=True, exist_ok=True)
    key, name_file = path.with_suffix(".key"), path.with_suffix(".csr-name")
    if not key.exists():
        new_key(key)
    if name_file.exists():
        status, csr = api.request("GET", f"{_REQUESTS}/{name_file.read_text()}")
        if status == 404:  # a restore has removed the request
            name_file.unlink()
    if not name_file.exists():
        status, csr = api.request("POST", _REQUESTS, build_csr(node, address, key, serving=path == SERVING))
        if status != 201:
            return
        name_file.write_text(csr["metadata"]["name"])
    deadline = time.monotonic() + _TIMEOUT_S
    while not (signed := csr.get("status", {}).get("certificate")):
        if time.monotonic() > deadline:
            return
        time.sleep(_POLL_S)
        _, csr = api.request("GET", f"{_REQUESTS}/{name_file.read_text()}")
    path.with_suffix(".new").write_text(base64.b64decode(signed).decode() + key.read_text())
    path.with_suffix(".new").rename(path)
    name_file.unlink()


def new_key(path: Path) -> Path:
    _openssl("ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", str(path))
    return path


def build_csr(node: str, address: str, key: Path, *, serving: bool) -> dict[str, Any]:
    arguments = ["req", "-new", "-key", str(key), "-subj", f"/O=system:nodes/CN=system:node:{node}"]
    arguments += ["-addext", f"subjectAltName=DNS:{node},IP:{address}"] if serving else []
    pem = _openssl(*arguments)
    signer = "kubernetes.io/kubelet-serving" if serving else "kubernetes.io/kube-apiserver-client-kubelet"
    spec = {
        "request": base64.b64encode(pem.encode()).decode(),
        "signerName": signer,
        "usages": ["digital signature", "server auth" if serving else "client auth"],
    }
    return {
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "CertificateSigningRequest",
        "metadata": {"generateName": "csr-"},
        "spec": spec,
    }


def _openssl(*arguments: str) -> str:
    # Drop this interpreter's LD_LIBRARY_PATH, which may contain another build of OpenSSL's libraries.
    result = subprocess.run(["/usr/bin/openssl", *arguments], env={}, capture_output=True, text=True, check=False)
    if result.returncode:
        raise OSError(result.stderr)
    return result.stdout
