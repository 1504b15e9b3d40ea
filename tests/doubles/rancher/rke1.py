"""RKE1 in Rancher up to 2.11: the snapshots and the two actions of the older `/v3` API, and their progress.

Based on pkg/api/norman/customization/cluster/actions_etcd.go, pkg/controllers/management/etcdbackup and
clusterprovisioner. Snapshots run one at a time, and a failed restore is retried. Neither involves Docker here.
"""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from doubles.rancher.clusters import MANAGED
from doubles.rancher.state import ErrorResponse, Object, RancherServer

BACKUPS = "management.cattle.io.etcdbackups"
_RESTORE_MESSAGES = (
    "[restore] Checking if state file is included in snapshot file",
    "Cleaning old kubernetes cluster",
    "[etcd] Restoring [{}] snapshot on etcd host [r1]",
    "[controlplane] Successfully started Controller Plane..",
)


def rke_settings(*, s3: Object | None = None, **backup: Any) -> Object:
    """Return the snapshot-related part of a cluster's configuration."""
    defaults = {"enabled": True, "intervalHours": 12, "retention": 6, "s3BackupConfig": s3, "timeout": 300}
    return {"kubernetesVersion": "v1.30.14-rancher1-1", "services": {"etcd": {"backupConfig": defaults | backup}}}


def add_backup(
    rancher: RancherServer,
    cluster: str,
    name: str,
    *,
    created_at: str = "",
    completed: str = "True",
    message: str = "",
    created: str = "True",
    version: str = "v1.30.14-rancher1-1",
    s3: Object | None = None,
    manual: bool = False,
) -> Object:
    """Add a backup. `completed` and `created` are its conditions' statuses; `message` belongs to Completed."""
    created_at = created_at or f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
    url_prefix = f"https://{s3['endpoint']}/{s3['bucketName']}/" if s3 else ""
    body = {
        "metadata": {"creationTimestamp": created_at},
        "spec": {
            "clusterId": cluster,
            "manual": manual,
            "filename": f"{url_prefix}{name}_{created_at}.zip",
            "backupConfig": {"s3BackupConfig": s3},
        },
        "status": {
            "kubernetesVersion": version,
            "clusterObject": "H4sI" if version else "",
            "conditions": [_condition("Created", created), _condition("Completed", completed, message)],
        },
    }
    return rancher.put(BACKUPS, f"{cluster}/{name}", body)


def _condition(name: str, status: str, message: str = "") -> Object:
    return {"type": name, "status": status, "message": message, "reason": "Error" if message else ""}


@dataclass
class Provisioner:
    """Advances by one step each time a snapshot or a cluster is requested.

    `error` is the error that snapshots and restores fail with.
    `conflicts` is the number of upcoming restore requests that fail with a write conflict.
    """

    rancher: RancherServer
    error: str = ""
    conflicts: int = 0
    steps_done: dict[str, int] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.rancher.on_request = self.on_request
        self.rancher.v3 = self.handle_v3
        self.rancher.objects.setdefault(BACKUPS, {})

    def on_request(self, request: str) -> None:
        if self.rancher.down:
            return
        with self.rancher.lock:
            if request.startswith("GET /v3/etcdbackups"):
                self._save()
            for cluster, stored in self.rancher.objects[MANAGED].items():
                if request.startswith(f"GET /v1/{MANAGED}/{cluster}"):
                    self._restore(cluster, stored)

    def _save(self) -> None:
        """Advance the oldest unfinished snapshot by one step."""
        for stored in sorted(self.rancher.objects[BACKUPS].values(), key=lambda each: each["metadata"]["name"]):
            created, completed = stored["status"]["conditions"]
            if created["status"] == "Unknown":
                created["status"] = "True"
                return
            if completed["status"] == "Unknown":
                completed |= {"status": "False" if self.error else "True", "message": self.error}
                return

    def _restore(self, cluster: str, stored: Object) -> None:
        restore = (stored["spec"].get("rancherKubernetesEngineConfig") or {}).get("restore") or {}
        if not restore.get("restore"):
            return
        step = self.steps_done.get(cluster, 0)
        self.steps_done[cluster] = step + 1
        conditions = stored["status"]["conditions"]
        conditions[:] = [each for each in conditions if each["type"] != "Updated"]
        if self.error:
            conditions.append(_condition("Updated", "False", self.error))
        elif step < len(_RESTORE_MESSAGES):
            conditions.append(_condition("Updated", "Unknown", _RESTORE_MESSAGES[step].format(restore["snapshotName"])))
        else:
            conditions.append(_condition("Updated", "True"))
            self.steps_done[cluster] = 0
            stored["spec"]["rancherKubernetesEngineConfig"]["restore"] = {}
            stored["status"]["nodeVersion"] = stored["status"].get("nodeVersion", 0) + 1

    def handle_v3(self, method: str, segments: list[str], query: dict[str, str], body: Object) -> tuple[int, object]:
        if method == "GET" and segments == ["etcdbackups"]:
            return 200, self._page(query)
        if method == "POST" and len(segments) == 2 and segments[0] == "clusters":
            cluster = self.rancher.objects[MANAGED].get(segments[1])
            if cluster is None:
                raise ErrorResponse(404, "NotFound", "failed to get Cluster by ID", null_prefix=True)
            action = {"backupEtcd": self._backup_etcd, "restoreFromEtcdBackup": self._restore_from}.get(query["action"])
            if action is not None:
                return action(segments[1], cluster["spec"]["rancherKubernetesEngineConfig"], body)
        raise ErrorResponse(404, "NotFound", "not found")

    def _page(self, query: dict[str, str]) -> Object:
        """Return a page sorted by id, starting at the marker.

        The next page's URL has an internal host, as behind a proxy.
        """
        stored = self.rancher.objects[BACKUPS]
        backups = sorted((_render(each) for each in stored.values()), key=lambda each: str(each["id"]))
        backups = [each for each in backups if each["clusterId"] == query.get("clusterId", each["clusterId"])]
        start = next((index for index, each in enumerate(backups) if each["id"] == query.get("marker")), 0)
        end = start + min(int(query.get("limit", "1000")), self.rancher.max_page_size)
        pagination: Object = {"limit": end - start, "total": len(backups)}
        if end < len(backups):
            pagination |= {
                "partial": True,
                "next": f"https://inside.example/v3/etcdbackups?marker={backups[end]['id']}",
            }
        return {
            "type": "collection",
            "resourceType": "etcdBackup",
            "data": backups[start:end],
            "pagination": pagination,
        }

    def _backup_etcd(self, cluster: str, settings: Object, _: Object) -> tuple[int, object]:
        """Start a snapshot. The response is the raw Kubernetes object, unlike this API's other responses."""
        s3 = settings["services"]["etcd"]["backupConfig"]["s3BackupConfig"]
        name = f"{cluster}-m{'s' if s3 else 'l'}-{len(self.rancher.objects[BACKUPS]):05}"
        return 200, add_backup(self.rancher, cluster, name, created="Unknown", completed="Unknown", s3=s3, manual=True)

    def _restore_from(self, cluster: str, settings: Object, request: Object) -> tuple[int, object]:
        backup = self.rancher.objects[BACKUPS].get(request["etcdBackupId"].replace(":", "/"))
        if backup is None:
            raise ErrorResponse(
                500, "ServerError", f"failed to get backup config by ID {request['etcdBackupId']}", null_prefix=True
            )
        if backup["spec"]["backupConfig"]["s3BackupConfig"] and not settings["services"]["etcd"]["backupConfig"].get(
            "s3BackupConfig"
        ):
            reason = "restoring S3 backups with no cluster level S3 configuration is not supported"
            raise ErrorResponse(405, "MethodNotAllowed", f"{reason} {request['etcdBackupId']}")
        config = request["restoreRkeConfig"].lower()
        if config and not backup["status"]["clusterObject"]:
            raise ErrorResponse(
                405, "MethodNotAllowed", "unable to restore RKE config, backup contains no cluster object"
            )
        if self.conflicts:
            self.conflicts -= 1
            reason = "the object has been modified; please apply your changes to the latest version and try again"
            text = (
                f'unable to update Cluster {cluster}: Operation cannot be fulfilled on clusters "{cluster}": {reason}'
            )
            raise ErrorResponse(500, "ServerError", text, null_prefix=True)
        if config == "kubernetesversion":
            settings["kubernetesVersion"] = backup["status"]["kubernetesVersion"]
        settings["restore"] = {"restore": True, "snapshotName": request["etcdBackupId"]}
        return 201, None


def _render(stored: Object) -> Object:
    """Return the flattened object without password fields, which include the cluster's configuration."""
    meta, status = stored["metadata"], dict(stored["status"])
    del status["clusterObject"]
    name = f"{meta['namespace']}:{meta['name']}"
    return {**stored["spec"], "type": "etcdBackup", "id": name, "created": meta["creationTimestamp"], "status": status}
