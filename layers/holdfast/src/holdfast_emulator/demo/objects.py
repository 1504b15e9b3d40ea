"""Access the demo cluster's ConfigMaps through one node's API server, as an administrator."""

import http.client
import json
import ssl
from datetime import datetime
from typing import Any

from holdfast.errors import PermanentError
from holdfast_emulator.machines.kubeadm import KubeadmMachine
from holdfast_emulator.machines.kubeadm_files import API_PORT, OPERATOR_CLIENT, PKI

TIMEOUT_S = 10.0


class ConfigMaps:
    """A ConfigMap client. Raises PermanentError `demo_api_failed` if a request fails."""

    def __init__(self, node: KubeadmMachine) -> None:
        self._node = node
        self._tls = ssl.create_default_context(cafile=node.path(f"{PKI}/ca.crt"))
        self._tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the test CAs have no key identifier
        self._tls.load_cert_chain(node.path(OPERATOR_CLIENT))

    def read(self, namespace: str, name: str) -> dict[str, str] | None:
        """Return the ConfigMap's data, or None if it does not exist."""
        status, response = self._request("GET", f"{_path(namespace)}/{name}")
        if status == http.HTTPStatus.NOT_FOUND:
            return None
        return dict(self._parse(status, response).get("data", {}))

    def create(self, namespace: str, name: str, data: dict[str, str]) -> None:
        self._parse(*self._request("POST", _path(namespace), {"metadata": {"name": name}, "data": data}))

    def delete(self, namespace: str, name: str) -> None:
        self._parse(*self._request("DELETE", f"{_path(namespace)}/{name}"))

    def ready(self) -> bool:
        """Return whether the API server is ready, which requires a read from etcd."""
        try:
            return self._request("GET", "/readyz")[0] == http.HTTPStatus.OK
        except PermanentError:
            return False

    def has_heartbeat(self, since: datetime) -> bool:
        """Return whether this node's kubelet has renewed its lease."""
        path = f"/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{self._node.name}"
        try:
            lease = self._parse(*self._request("GET", path))
        except PermanentError:  # the API server is still starting
            return False
        renewed = lease.get("spec", {}).get("renewTime")
        return renewed is not None and datetime.fromisoformat(renewed) >= since

    def _parse(self, status: int, response: bytes) -> dict[str, Any]:
        if status not in (http.HTTPStatus.OK, http.HTTPStatus.CREATED):
            detail = response.decode(errors="replace").strip()[:300]
            raise PermanentError("demo_api_failed", f"the API server on {self._node.name} returned {status}: {detail}")
        return dict(json.loads(response))

    def _request(self, method: str, path: str, body: dict[str, Any] | None = None) -> tuple[int, bytes]:
        connection = http.client.HTTPSConnection(self._node.address, API_PORT, timeout=TIMEOUT_S, context=self._tls)
        try:
            headers = {"Content-Type": "application/json"} if body else {}
            connection.request(method, path, json.dumps(body) if body else None, headers)
            response = connection.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            raise PermanentError(
                "demo_api_failed", f"cannot reach the API server on {self._node.name}: {error}"
            ) from error
        finally:
            connection.close()


def _path(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/configmaps"
