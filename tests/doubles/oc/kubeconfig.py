"""Read a kubeconfig with one cluster and one user. Needs no YAML parser: the relevant lines are `name: value`."""

import base64
import os
import re
import ssl
import tempfile
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from doubles.oc.failures import OcError

_LINE = re.compile(r"^[ -]*([a-z-]+): +(\S.*?) *$", re.MULTILINE)


@dataclass(frozen=True)
class Access:
    host: str
    port: int
    context: ssl.SSLContext
    token: str = ""


def load_kubeconfig(path: str) -> Access:
    """Read the kubeconfig. Raises OcError with oc's message if the file does not exist."""
    file = Path(path or os.environ.get("KUBECONFIG", "") or "~/.kube/config").expanduser()
    try:
        fields = dict(_LINE.findall(file.read_text()))
    except FileNotFoundError as error:
        raise OcError(f"error: stat {file}: no such file or directory") from error
    server = urlsplit(fields.get("server", "").strip("'\""))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if authority := _read_pem(fields, "certificate-authority", file):
        context.load_verify_locations(cadata=authority)
    else:
        context.load_default_certs()
    certificate, key = _read_pem(fields, "client-certificate", file), _read_pem(fields, "client-key", file)
    if certificate and key:
        with tempfile.TemporaryDirectory() as folder:
            pair = Path(folder) / "pair.pem"
            pair.touch(mode=0o600)
            pair.write_text(f"{certificate}\n{key}\n")
            context.load_cert_chain(pair)
    port = server.port or (443 if server.scheme == "https" else 80)
    return Access(server.hostname or "localhost", port, context, fields.get("token", ""))


def _read_pem(fields: dict[str, str], name: str, kubeconfig: Path) -> str:
    if f"{name}-data" in fields:
        return base64.b64decode(fields[f"{name}-data"]).decode()
    return (kubeconfig.parent / fields[name]).read_text() if name in fields else ""
