"""Kubernetes objects and control-plane Leases in a continuous log."""

import json
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from builders.continuous_log import CLUSTER, LoggedCluster, logged_cluster
from holdfast.continuous.points import resolve_point
from holdfast.models.continuous import RecoveryPoint, RecoveryTarget

ENCRYPTED = b"k8s:enc:aescbc:v1:key1:" + b"\xff" * 32
TERMINATING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


@dataclass
class LoggedObjects:
    """Writes objects by their path below `prefix`, such as `configmaps/shop/settings`."""

    cluster: LoggedCluster
    prefix: str = "/registry"

    @property
    def now(self) -> datetime:
        return self.cluster.services.clock.now

    def put(self, path: str, kind: str, meta: dict[str, Any] | None = None, *, by: str = "", **fields: Any) -> int:
        """With `by`, that field manager writes the object, or only its status if `status` is the last field."""
        *_, folder, name = path.split("/")
        metadata: dict[str, Any] = {"name": name} | (meta or {})
        if kind not in ("Namespace", "CustomResourceDefinition"):
            metadata["namespace"] = folder
        if by:
            subresource = "status" if list(fields)[-1:] == ["status"] else ""
            entry = {"manager": by, "time": f"{self.now:%Y-%m-%dT%H:%M:%SZ}", "subresource": subresource}
            metadata["managedFields"] = [entry]
        value = json.dumps({"apiVersion": "v1", "kind": kind, "metadata": metadata} | fields).encode()
        return self.cluster.put(f"{self.prefix}/{path}", value)

    def delete(self, path: str) -> int:
        return self.cluster.delete(f"{self.prefix}/{path}")

    def renew(self, lease: str, at: datetime) -> int:
        return self.put(f"leases/kube-system/{lease}", "Lease", spec={"renewTime": at.isoformat()})

    def wait(self, seconds: float) -> None:
        self.cluster.services.clock.advance(timedelta(seconds=seconds))

    def point(self, **target: Any) -> RecoveryPoint:
        return resolve_point(self.cluster.services, CLUSTER, RecoveryTarget(**target))


def logged_objects(prefix: str = "/registry") -> LoggedObjects:
    """Return a cluster whose first backup has the namespace shop, with the Deployment web and the Secret login."""
    objects = LoggedObjects(logged_cluster(), prefix)
    objects.cluster.delete(*(event.key.decode() for event in objects.cluster.history))
    for namespace in ("kube-system", "shop"):
        objects.put(f"namespaces/{namespace}", "Namespace")
    objects.put("deployments/shop/web", "Deployment", spec={"replicas": 1})
    objects.put("secrets/shop/login", "Secret", data={"password": "b2xk"})
    objects.cluster.backup()
    objects.cluster.capture()
    return objects
