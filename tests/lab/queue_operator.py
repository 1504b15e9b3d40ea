"""A small operator on kopf. Run it with `kopf run`, and $KUBECONFIG.

A Queue has `size` members, each with a Deployment, a Service and a Secret. A member whose Deployment is deleted gets a
successor with a new name. The operator acts only when it sees a change, and removes the newest member first. It keeps
the list of members in a ConfigMap, with those that it has drained.
"""

import json
import os
import ssl
import threading
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import kopf

type Object = dict[str, Any]

_CONFIG = json.loads(Path(os.environ["KUBECONFIG"]).read_text())
_CLUSTER, _USER = _CONFIG["clusters"][0]["cluster"], _CONFIG["users"][0]["user"]
_TLS = ssl.create_default_context(cafile=_CLUSTER["certificate-authority"])
_VERSIONS = {"Deployment": "apps/v1", "Queue": "queue.example/v1"}
_BUSY = threading.Lock()


def _call(method: str, kind: str, namespace: str, name: str = "", body: Object | None = None) -> Object:
    """Return {} if the object is missing, or exists already."""
    prefix = f"apis/{_VERSIONS[kind]}" if kind in _VERSIONS else "api/v1"
    url = f"{_CLUSTER['server']}/{prefix}/namespaces/{namespace}/{kind.lower()}s/{name}".rstrip("/")
    headers = {"Authorization": f"Bearer {_USER['token']}", "User-Agent": "queue-operator"}
    headers["Content-Type"] = "application/merge-patch+json" if method == "PATCH" else "application/json"
    request = Request(url, json.dumps(body).encode() if body else None, headers, method=method)  # noqa: S310 - the test's server
    try:
        with urlopen(request, context=_TLS, timeout=60) as response:  # noqa: S310
            return dict(json.load(response))
    except HTTPError as error:
        if error.code not in (404, 409):
            raise
        return {}


def _create(queue: Object, kind: str, name: str, **fields: Any) -> None:
    owner = {each: queue[each] for each in ("apiVersion", "kind")} | {
        each: queue["metadata"][each] for each in ("name", "uid")
    }
    metadata = {
        "name": name,
        "labels": {"queue": owner["name"]},
        "ownerReferences": [owner | {"controller": kind == "Deployment"}],
    }
    body = {"apiVersion": _VERSIONS.get(kind, "v1"), "kind": kind, "metadata": metadata, **fields}
    _call("POST", kind, queue["metadata"]["namespace"], body=body)


def _add(queue: Object, member: str) -> None:
    labels = {"member": member}
    pod = {
        "metadata": {"labels": labels},
        "spec": {"containers": [{"name": "app", "image": "registry.example/queue:1"}]},
    }
    _create(queue, "Secret", member, stringData={"password": "generated"})
    _create(queue, "Service", member, spec={"selector": labels, "ports": [{"port": 5672}]})
    _create(queue, "Deployment", member, spec={"selector": {"matchLabels": labels}, "template": pod})


def _reconcile(namespace: str, name: str) -> None:
    with _BUSY:
        queue = _call("GET", "Queue", namespace, name)
        if not queue or queue["metadata"].get("deletionTimestamp"):
            return
        _create(queue, "ConfigMap", name, data={"members": "", "drained": "", "next": "0"})
        data = _call("GET", "ConfigMap", namespace, name)["data"]
        listed, drained, number = data["members"].split(), data["drained"].split(), int(data["next"])
        members = [each for each in listed if _call("GET", "Deployment", namespace, each)]
        while len(members) > queue["spec"]["size"]:
            drained.append(members.pop())
        for member in (each for each in listed if each not in members):
            for kind in ("Deployment", "Service", "Secret"):
                _call("DELETE", kind, namespace, member)
        while len(members) < queue["spec"]["size"]:
            members.append(f"{name}-{number}")
            _add(queue, members[-1])
            number += 1
        data = {"members": " ".join(members), "drained": " ".join(drained), "next": str(number)}
        _call("PATCH", "ConfigMap", namespace, name, {"data": data})


@kopf.on.create("queue.example", "v1", "queues")
@kopf.on.update("queue.example", "v1", "queues", field="spec")
def resize(namespace: str | None, name: str, **_: Any) -> None:
    _reconcile(str(namespace), name)


@kopf.on.event("apps", "v1", "deployments", labels={"queue": kopf.PRESENT})
def replace_member(event: kopf.RawEvent, namespace: str | None, labels: kopf.Labels, **_: Any) -> None:
    if event["type"] == "DELETED":
        _reconcile(str(namespace), labels["queue"])
