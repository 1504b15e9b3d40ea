"""The throw-away kube-apiserver: its configuration, and a client for it."""

import json
import re
import ssl
import time
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any

from holdfast.adapters.drill_sandbox.certificate import CERTIFICATE, KEY
from holdfast.adapters.drill_sandbox.process import Deadline, Process
from holdfast.errors import PermanentError, TransientError

_READY_TIMEOUT_S = 180
_POLL_S = 0.2
_METADATA_LIST = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
_OVERLOADED = (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT)
# The restored data includes the real cluster's webhooks and aggregated APIs. Every connection to them is routed to a
# proxy socket that does not exist, so this server cannot reach anything but its etcd.
_DEAD_PROXY = {"proxyProtocol": "HTTPConnect", "transport": {"uds": {"udsName": "no-egress.sock"}}}
_NO_EGRESS = {
    "apiVersion": "apiserver.k8s.io/v1beta1",
    "kind": "EgressSelectorConfiguration",
    "egressSelections": [{"name": name, "connection": _DEAD_PROXY} for name in ("cluster", "controlplane")],
}


def configure_apiserver(
    directory: Path, *, port: int, etcd_port: int, prefix: str, encryption_config: bytes | None
) -> list[str]:
    """Write the configuration files and return the flags."""
    (directory / "egress.json").write_text(json.dumps(_NO_EGRESS))
    if encryption_config:
        (directory / "encryption.json").write_bytes(encryption_config)
    return [
        "--bind-address=127.0.0.1",
        "--advertise-address=127.0.0.1",
        f"--secure-port={port}",
        f"--tls-cert-file={CERTIFICATE}",
        f"--tls-private-key-file={KEY}",
        f"--client-ca-file={CERTIFICATE}",
        "--anonymous-auth=false",
        "--authorization-mode=RBAC",
        f"--etcd-servers=https://127.0.0.1:{etcd_port}",
        f"--etcd-cafile={CERTIFICATE}",
        f"--etcd-certfile={CERTIFICATE}",
        f"--etcd-keyfile={KEY}",
        f"--etcd-prefix={prefix or '/'}",
        "--service-account-issuer=https://drill.invalid",
        f"--service-account-key-file={KEY}",
        f"--service-account-signing-key-file={KEY}",
        "--endpoint-reconciler-type=none",
        "--egress-selector-config-file=egress.json",
        # Unreachable webhooks would reject the server's own writes at start-up.
        "--disable-admission-plugins=MutatingAdmissionWebhook,ValidatingAdmissionWebhook",
        # The watch cache would hold every object in memory.
        "--watch-cache=false",
        # A compaction would fail a slow list at its next page, which would look like damage.
        "--etcd-compaction-interval=0",
        *(["--encryption-provider-config=encryption.json"] if encryption_config else []),
    ]


class ApiServerClient:
    """Implements `ApiServer`."""

    def __init__(self, process: Process, port: int, directory: Path, deadline: Deadline) -> None:
        self._process, self._port, self._deadline = process, port, deadline
        self._tls = ssl.create_default_context(cafile=directory / CERTIFICATE)
        self._tls.load_cert_chain(directory / CERTIFICATE, directory / KEY)

    def wait_until_ready(self) -> None:
        ready_by = time.monotonic() + _READY_TIMEOUT_S
        while self._process.wait(_POLL_S) is None:
            try:
                status, body = self._request("/readyz")
            except (OSError, HTTPException) as error:
                problem = str(error)
            else:
                if status == HTTPStatus.OK:
                    return
                problem = ", ".join(re.findall(r"\[-\](\S+)", body.decode(errors="replace"))) or f"HTTP {status}"
            if time.monotonic() > ready_by:
                text = f"kube-apiserver was not ready after {_READY_TIMEOUT_S} s: {problem}"
                raise PermanentError("drill_apiserver_failed", text)
        raise PermanentError("drill_apiserver_failed", self._process.exit_reason())

    def get(self, path: str, *, metadata_only: bool = False) -> tuple[int, dict[str, Any]]:
        try:
            status, body = self._request(path, _METADATA_LIST if metadata_only else "application/json")
        except (OSError, HTTPException) as error:
            self._deadline.seconds_left()  # raises `drill_timeout` if the deadline has passed
            reason = f"kube-apiserver: {error}" if self._process.wait(1) is None else self._process.exit_reason()
            raise PermanentError("drill_apiserver_failed", reason) from error
        if status in _OVERLOADED:
            raise TransientError("drill_timeout", f"kube-apiserver is overloaded (HTTP {status})")
        try:
            return status, json.loads(body.decode(errors="replace")) if status == HTTPStatus.OK else {}
        except ValueError:
            # The server streams a list, so it can fail after it has sent the status.
            return HTTPStatus.INTERNAL_SERVER_ERROR.value, {}

    def _request(self, path: str, accept: str = "*/*") -> tuple[int, bytes]:
        timeout = min(self._deadline.seconds_left(), _READY_TIMEOUT_S)
        with closing(HTTPSConnection("127.0.0.1", self._port, timeout=timeout, context=self._tls)) as connection:
            connection.request("GET", path, headers={"Accept": accept})
            response = connection.getresponse()
            return response.status, response.read()
