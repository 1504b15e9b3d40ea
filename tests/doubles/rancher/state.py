"""The Rancher double's state: objects by kind and name, tokens, downstream API servers and injected faults."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from threading import RLock
from typing import Any

from builders.kubernetes_state import KubernetesApiServer
from holdfast.models.credentials import KubernetesAccess
from holdfast_emulator.pki import CertificateAuthority, issue_ca

type Object = dict[str, Any]

TOKEN = "token-x7k2p:c2VjcmV0LW9mLWEtdG9rZW4"
ADMINISTRATOR = "u-admin"
SETTINGS, FEATURES = "management.cattle.io.settings", "management.cattle.io.features"


@dataclass
class ErrorResponse(Exception):  # noqa: N818 # an API response, not a local error
    """An error response. With `null_prefix`, the body starts with a `null` line, as in the older API."""

    status: int
    code: str
    message: str
    null_prefix: bool = False


def _v3_not_found(method: str, segments: list[str], query: dict[str, str], body: Object) -> tuple[int, object]:
    """Respond as Rancher 2.12 and later do to requests for RKE1's kinds."""
    del method, segments, query, body
    raise ErrorResponse(404, "NotFound", "not found")


@dataclass
class RancherServer:
    """The server's state.

    `tokens` maps valid tokens to their expiry times. `downstream` maps cluster ids to API servers, and `disconnected`
    to the HTTP status returned while the cluster's agent is disconnected.

    `html_page`, if set, is the response to every request, like a proxy's sign-in page. `down` responds like a proxy in
    front of a stopped Rancher. `lost_responses` is the number of upcoming writes that are applied but get a 502.

    `on_request` is called on every request, to simulate progress. `v3` handles the older API, except for tokens.
    """

    authority: CertificateAuthority = field(default_factory=issue_ca)
    tokens: dict[str, str] = field(default_factory=lambda: {TOKEN: ""})
    objects: dict[str, dict[str, Object]] = field(default_factory=dict)
    downstream: dict[str, KubernetesApiServer] = field(default_factory=dict)
    disconnected: dict[str, int] = field(default_factory=dict)
    html_page: str = ""
    down: bool = False
    lost_responses: int = 0
    max_page_size: int = 1000
    on_request: Callable[[str], object] = lambda _: None
    v3: Callable[[str, list[str], dict[str, str], Object], tuple[int, object]] = _v3_not_found
    requests: list[str] = field(default_factory=list)
    url: str = ""
    lock: RLock = field(default_factory=RLock)
    _resource_version: int = 100

    def __post_init__(self) -> None:
        """Add the settings and the feature flag for imported clusters, with Rancher 2.15's defaults."""
        self.put(SETTINGS, "server-version", {"value": "v2.15.1", "default": "dev"})
        self.put(SETTINGS, "imported-cluster-day2-ops-enabled", {"value": "", "default": "true"})
        self.set_feature(None)

    def set_feature(self, on: bool | None) -> None:
        state = {"spec": {"value": on}, "status": {"dynamic": False, "default": True, "lockedValue": None}}
        self.put(FEATURES, "imported-day-2-ops", state)

    def operations_enabled(self, cluster: str) -> bool:
        """Return whether Rancher runs operations on this imported cluster."""
        setting = self.objects[SETTINGS]["imported-cluster-day2-ops-enabled"]
        managed = self.objects.get("management.cattle.io.clusters", {}).get(cluster, {"metadata": {}})
        annotation = managed["metadata"].get("annotations", {}).get("rancher.io/operations-enabled", "system-default")
        default = (setting["value"] or setting["default"]) == "true"
        feature = self.objects[FEATURES]["imported-day-2-ops"]["spec"]["value"]
        return feature is not False and {"true": True, "false": False}.get(annotation, default)

    @property
    def access(self) -> KubernetesAccess:
        return KubernetesAccess.model_validate({"server": self.url, "ca": self.authority.certificate, "token": TOKEN})

    def objects_of(self, kind: str) -> dict[str, Object]:
        if kind not in self.objects:
            raise ErrorResponse(404, "NotFound", f"not found: {kind}")
        return self.objects[kind]

    def put(self, kind: str, name: str, body: Object) -> Object:
        """Store an object with a new resourceVersion, as Rancher's API server does. `name` is "namespace/name"."""
        with self.lock:
            self._resource_version += 1
            namespace, _, short_name = name.rpartition("/")
            stored: Object = json.loads(json.dumps(body))
            meta = stored.setdefault("metadata", {})
            meta |= {"name": short_name, "resourceVersion": str(self._resource_version)} | (
                {"namespace": namespace} if namespace else {}
            )
            self.objects.setdefault(kind, {})[name] = stored
            return stored

    def update(self, kind: str, name: str, body: Object) -> Object:
        with self.lock:
            existing = self.objects_of(kind).get(name)
            if existing is None:
                raise ErrorResponse(404, "NotFound", f'{kind} "{name}" not found')
            if body["metadata"].get("resourceVersion") != existing["metadata"]["resourceVersion"]:
                reason = "the object has been modified; please apply your changes to the latest version and try again"
                raise ErrorResponse(409, "Conflict", f'Operation cannot be fulfilled on {kind} "{name}": {reason}')
            return self.put(kind, name, body | {"status": existing.get("status", {})})
