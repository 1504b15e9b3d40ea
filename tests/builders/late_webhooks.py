"""Restores between two real control planes, of an application whose webhooks start only during the restore.

Each trial has its own namespaces and API group, so that many can share the same servers.
"""

import json
import re
import ssl
import time
from base64 import b64encode
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Lock, Thread
from typing import Any

from builders.control_plane import ControlPlane, Object
from builders.machine import BackupMachine
from builders.managed_cluster import register_as_eks
from builders.object_restores import ObjectScene
from builders.real_object_scene import run_pods
from builders.restore_machine import Stopped
from builders.services import MemoryServices
from holdfast.adapters.transports.cluster_api import ApiResponse, Body, Method
from holdfast.models.object_restore import ObjectRequest
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome
from holdfast.restore.objects.source_access import record_source_access
from holdfast_emulator.pki import issue_ca

ADMISSION = "admissionregistration.k8s.io/v1"
# The number of times that a run waits before the operator's pod starts.
_POLLS_BEFORE_START = 2


@dataclass
class Webhooks:
    """An admission and conversion server that allows everything, but hangs up on the webhooks that are `down`."""

    port: int = 0
    ca: str = ""
    down: set[tuple[str, str]] = field(default_factory=set)  # the trial, and mutating, validating or conversion
    missed: set[tuple[str, str]] = field(default_factory=set)  # those that were called while they were down

    def client_config(self, trial: str, path: str) -> Object:
        service = {"namespace": f"{trial}-system", "name": "operator", "port": self.port, "path": f"/{trial}/{path}"}
        return {"service": service, "caBundle": b64encode(self.ca.encode()).decode()}

    def configuration(self, trial: str, kind: str, *resources: str) -> Object:
        webhook = {
            "name": f"{kind.lower()}.{trial}.example",
            "clientConfig": self.client_config(trial, kind.lower()),
            "rules": [
                {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE"], "resources": resources}
            ],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": trial}},
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }
        return _object(ADMISSION, f"{kind}WebhookConfiguration", trial, webhooks=[webhook])

    def respond(self, path: str, review: Object) -> Object | None:
        trial, purpose = path.partition("?")[0].split("/")[1:]
        if (trial, purpose) in self.down:
            self.missed.add((trial, purpose))
            return None
        request = review.pop("request")
        converted = [each | {"apiVersion": request["desiredAPIVersion"]} for each in request.get("objects", ())]
        answer = {"result": {"status": "Success"}, "convertedObjects": converted} if converted else {"allowed": True}
        return review | {"response": {"uid": request["uid"], **answer}}


@contextmanager
def webhook_server(folder: Path, trials: Sequence[str]) -> Iterator[Webhooks]:
    ca = issue_ca()
    pair = ca.issue_member("webhooks", names=[f"operator.{each}-system.svc" for each in trials])
    (folder / "webhooks.pem").write_text(pair.key + pair.certificate)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "webhooks.pem")
    webhooks = Webhooks(ca=ca.certificate)

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            if answer := webhooks.respond(self.path, json.loads(self.rfile.read(int(self.headers["Content-Length"])))):
                body = json.dumps(answer).encode()
                self.send_response(200)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

        def log_message(self, *_: Any) -> None:
            """Keep the test's output clean."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        webhooks.port = server.server_port
        Thread(target=server.serve_forever, daemon=True).start()
        yield webhooks
        server.shutdown()


class InterruptedApi:
    """A connection that stops the execution at write number `stop_at`, before or after the server has stored it."""

    def __init__(self, plane: ControlPlane) -> None:
        self._api, self._lock = plane.connect(), Lock()
        self.writes, self.stop_at, self.is_stored = 0, 0, False

    def __getattr__(self, name: str) -> Any:
        return getattr(self._api, name)

    def request(self, method: Method, path: str, body: Body | None = None) -> ApiResponse:
        if method == "GET" or "dryRun" in path:
            return self._api.request(method, path, body)
        with self._lock:
            if self.writes + 1 == self.stop_at and not self.is_stored:
                raise Stopped
            response = self._api.request(method, path, body)
            self.writes += response.ok
            if response.ok and self.writes == self.stop_at:
                raise Stopped
            return response


class Trials:
    """A backup of the trials' applications in `old`, taken through the API, and restores of them into `new`."""

    def __init__(self, old: ControlPlane, new: ControlPlane, webhooks: Webhooks, trials: Sequence[str]) -> None:
        self._new, self._webhooks, services = new, webhooks, MemoryServices()
        self._install(old, trials)
        self.api = InterruptedApi(new)
        register_as_eks(services, "old", old.connect())
        register_as_eks(services, "new", self.api)
        backup = BackupMachine(services).execute("old", services.clock())
        assert backup.backup_id, backup.error
        self._scene = ObjectScene(services, None, backup.backup_id)  # type: ignore[arg-type]
        self._polls = 0

    def prepare(self, trial: str) -> None:
        """Take the trial's webhooks down. One is already installed in the new cluster, without its back end."""
        self._webhooks.down |= {(trial, each) for each in ("mutating", "validating", "conversion")}
        self._polls, self._scene.on_wait = 0, lambda: self._on_wait(trial)
        _create(self._new, "installer", self._webhooks.configuration(trial, "Mutating", "configmaps"))
        _create(self._new, "installer", _object("v1", "Namespace", trial))

        def is_in_force() -> bool:
            path = f"/api/v1/namespaces/{trial}/configmaps?dryRun=All"
            return not self._new.api.request("POST", path, _object("v1", "ConfigMap", "probe")).ok

        self._new.wait_until(is_in_force, "the installed webhook")

    def restore(self, trial: str, *, stop_at: int = 0, is_stored: bool = False) -> Outcome:
        self.api.writes, self.api.stop_at, self.api.is_stored = 0, stop_at, is_stored
        names = (f"ns/{trial}", f"ns/{trial}-system", f"validatingwebhookconfigurations/{trial}")
        objects = ObjectRequest(names=names, decrypt=True, from_cluster="old", ready_timeout_s=3600)
        request = ChangeRequest(cluster="new", backup=self._scene.backup, objects=objects, requested_by="anna")
        record_source_access(self._scene.services, request, f"objects-{self._scene.runs + 1}")
        return self._scene.execute(request)

    def _on_wait(self, trial: str) -> None:
        time.sleep(0.1)
        self._polls += bool(self._new.get(_operator_path(trial)))
        if self._polls > _POLLS_BEFORE_START:
            _start_operator(self._new, trial)
            # The conversion webhook starts last, once something has needed it.
            self._webhooks.down -= {(trial, "mutating"), (trial, "validating"), *self._webhooks.missed}

    def _install(self, old: ControlPlane, trials: Sequence[str]) -> None:
        for trial in trials:
            _create(old, "installer", *_operator(trial, self._webhooks))
        for trial in trials:
            _start_operator(old, trial)
            old.wait_until(lambda: old.get(f"/apis/{trial}.example/v1/databases"), "the CRD")  # noqa: B023
            database = _create(
                old, "team", _object(f"{trial}.example/v1", "Database", "orders", trial, spec={"size": 1})
            )
            # Reading the owner in this version, which is not the stored one, takes the conversion webhook.
            owner = {"apiVersion": f"{trial}.example/v2", "kind": "Database", "name": "orders", "controller": True}
            owned = {"ownerReferences": [owner | {"uid": database["metadata"]["uid"]}]}
            _create(
                old,
                "operator",
                _object("v1", "Secret", "orders", trial, owned, stringData={"password": "swordfish"}),
                _object("v1", "ConfigMap", "orders", trial, owned, data={"host": "db"}),
                _object("v1", "PersistentVolumeClaim", "orders", trial, owned, spec=_CLAIM),
            )
            _create(old, "team", _object("v1", "Secret", "token", trial, stringData={"token": "sesame"}))
        applied = [
            each
            for trial in trials
            for each in (
                _object("v1", "ConfigMap", "settings", trial, data={"color": "red"}),
                _object("v1", "Secret", "login", trial, stringData={"pin": "1234"}),
                self._webhooks.configuration(trial, "Validating", "configmaps", "secrets", "databases"),
            )
        ]
        manifests = json.dumps({"apiVersion": "v1", "kind": "List", "items": applied})
        old.kubectl("apply", "--server-side", "--validate=false", "--field-manager=deployer", "-f-", stdin=manifests)


_CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, "storageClassName": ""}


def application(plane: ControlPlane, trial: str) -> dict[str, Object]:
    """Return each object's contents, owners and field managers, without uids and without the trial's name."""
    lists = (
        *(f"/api/v1/namespaces/{trial}/{each}" for each in ("configmaps", "persistentvolumeclaims", "secrets")),
        f"/apis/{trial}.example/v1/namespaces/{trial}/databases",
        f"/api/v1/namespaces/{trial}-system/services",
        *(f"/apis/apps/v1/namespaces/{trial}-system/{each}" for each in ("deployments", "replicasets")),
    )
    singles = (
        f"/api/v1/namespaces/{trial}-system",
        f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/databases.{trial}.example",
        f"/apis/{ADMISSION}/validatingwebhookconfigurations/{trial}",
    )
    found = {f"{path}/{each['metadata']['name']}": each for path in lists for each in plane.get(path)["items"]}
    found |= {path: plane.get(path) for path in singles}
    found.pop(f"{lists[0]}/kube-root-ca.crt", None)
    text = json.dumps({path: _described(each) for path, each in found.items()})
    for path, each in found.items():
        text = text.replace(each["metadata"]["uid"], f"the uid of {path}")
    return dict(json.loads(re.sub(rf"{trial}\b", "TRIAL", text)))


def _described(obj: Object) -> Object:
    metadata = obj["metadata"]
    # The controller manager shares fields with whoever wrote them first, so only its presence is certain.
    managers = {
        f"{each['manager']} {each['operation']}": each["manager"] == "kube-controller-manager" or each["fieldsV1"]
        for each in metadata["managedFields"]
        if each.get("subresource") != "status"
    }
    contents = {name: each for name, each in obj.items() if name not in ("metadata", "status")}
    contents |= {name: metadata.get(name, {}) for name in ("labels", "annotations")}
    return {"contents": contents, "owners": metadata.get("ownerReferences", []), "managers": managers}


def _operator(trial: str, webhooks: Webhooks) -> Iterator[Object]:
    system, labels = f"{trial}-system", {"app": "operator"}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", "image": "registry.example/op:1"}]}}
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    conversion = {"clientConfig": webhooks.client_config(trial, "conversion"), "conversionReviewVersions": ["v1"]}
    definition = {
        "group": f"{trial}.example",
        "scope": "Namespaced",
        "names": {"kind": "Database", "plural": "databases"},
        "versions": [
            {"name": each, "served": True, "storage": each == "v1", "schema": schema} for each in ("v1", "v2")
        ],
        "conversion": {"strategy": "Webhook", "webhook": conversion},
    }
    yield from (_object("v1", "Namespace", each) for each in (trial, system))
    # Without nodes, only an ExternalName can lead the API server to this process.
    yield _object("v1", "Service", "operator", system, spec={"type": "ExternalName", "externalName": "localhost"})
    yield _object(
        "apps/v1", "Deployment", "operator", system, spec={"selector": {"matchLabels": labels}, "template": pod}
    )
    yield _object("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"databases.{trial}.example", spec=definition)


def _operator_path(trial: str) -> str:
    return f"/apis/apps/v1/namespaces/{trial}-system/deployments/operator"


def _start_operator(plane: ControlPlane, trial: str) -> None:
    def is_available() -> bool:
        run_pods(plane)
        return bool(plane.get(_operator_path(trial))["status"].get("availableReplicas"))

    plane.wait_until(is_available, "the operator")


def _object(
    api_version: str, kind: str, name: str, namespace: str = "", more: Object | None = None, **fields: Any
) -> Object:
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {}) | (more or {})
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def _create(plane: ControlPlane, manager: str, *objects: Object) -> Object:
    """Create the objects, and return the last one as the server has it."""
    for each in objects:
        root = f"/apis/{each['apiVersion']}" if "/" in each["apiVersion"] else "/api/v1"
        scope = f"/namespaces/{namespace}" if (namespace := each["metadata"].get("namespace")) else ""
        response = plane.api.request("POST", f"{root}{scope}/{each['kind'].lower()}s?fieldManager={manager}", each)
        assert response.ok, response.body
    return response.body
