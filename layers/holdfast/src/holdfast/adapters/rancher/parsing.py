"""Convert Rancher API objects to models. Any field may be missing or have an unexpected type."""

import re
from collections.abc import Iterable, Mapping

from holdfast.adapters.rancher.base import Object
from holdfast.adapters.rancher.models import ManagedCluster, Origin, SnapshotSettings

CLUSTERS = "management.cattle.io.clusters"
PROVISIONED = "provisioning.cattle.io.clusters"

_ID = re.compile(r"[a-z0-9][a-z0-9.-]{0,62}", re.ASCII)
# Rancher's distribution names (status.provider), mapped to Holdfast's drivers.
_DRIVERS = {"k3s": "k3s", "rke2": "rke2", "rke": "rke1"}
_RESTORABLE = ("k3s", "rke2")
_HOSTED = {"eks": "Amazon", "aks": "Microsoft", "gke": "Google", "alibaba": "Alibaba"}
# The servers' default snapshot schedule and retention (K3s, pkg/cli/cmds/server.go).
_DEFAULT_SCHEDULE, _DEFAULT_RETENTION = "0 */12 * * *", 5


def text_at(value: object, *path: str) -> str:
    """Return the string at `path`, or "" if there is none."""
    found = value_at(value, *path)
    return found if isinstance(found, str) else ""


def number_at(value: object, *path: str) -> int:
    found = value_at(value, *path)
    return found if isinstance(found, int) and not isinstance(found, bool) else 0


def section_at(value: object, *path: str) -> Object:
    found = value_at(value, *path)
    return found if isinstance(found, dict) else {}


def value_at(value: object, *path: str) -> object:
    for name in path:
        value = value.get(name) if isinstance(value, Mapping) else None
    return value


def clusters_of(managed: Iterable[Object], provisioned: Iterable[Object]) -> tuple[ManagedCluster, ...]:
    """Return the clusters, sorted by name.

    Rancher has two objects per cluster. `managed` lists the management objects. `provisioned` lists the provisioning
    objects, which hold the configuration. For an imported cluster, that configuration is empty.
    """
    configs = {text_at(each, "status", "clusterName"): each for each in provisioned}
    clusters = [_cluster(each, configs.get(text_at(each, "metadata", "name"), {})) for each in managed]
    return tuple(sorted(clusters, key=lambda each: (each.name, each.id)))


def _cluster(managed: Object, config: Object) -> ManagedCluster:
    cluster_id = text_at(managed, "metadata", "name")
    version = text_at(managed, "status", "version", "gitVersion")
    distribution = _distribution(managed, version)
    settings = value_at(config, "spec", "rkeConfig")
    is_provisioned = isinstance(settings, dict)
    # RKE1 keeps the snapshot settings in the management object.
    rke1_settings = value_at(managed, "spec", "rancherKubernetesEngineConfig", "services", "etcd", "backupConfig")
    origin = _origin(managed, distribution, provisioned=is_provisioned)
    place = f"{text_at(config, 'metadata', 'namespace')}/{text_at(config, 'metadata', 'name')}"
    return ManagedCluster(
        id=cluster_id,
        name=text_at(managed, "spec", "displayName") or cluster_id,
        driver=_DRIVERS.get(distribution, ""),
        distribution=distribution,
        version=version,
        origin=origin,
        place=place if config else "",
        own_snapshots=_own_snapshots(section_at(settings, "etcd"))
        if is_provisioned
        else _own_snapshots_of_rke1(rke1_settings),
        asked_by="counter"
        if is_provisioned
        else "action"
        if isinstance(rke1_settings, dict)
        else "object"
        if origin == "imported" and distribution in _RESTORABLE
        else "",
        why_not=_unusable_reason(managed, cluster_id, distribution),
    )


def _distribution(managed: Object, version: str) -> str:
    """Return Rancher's name for the distribution, falling back to the version's suffix, such as +rke2r1."""
    provider = text_at(managed, "status", "provider").lower().partition(".")[0]
    suffix = re.search(r"\+(k3s|rke2)", version)
    return provider or (suffix[1] if suffix else "") or text_at(managed, "status", "driver").lower()


def _origin(managed: Object, distribution: str, *, provisioned: bool) -> Origin:
    if value_at(managed, "spec", "internal") is True:
        return "local"
    if distribution in _HOSTED:
        return "hosted"
    is_rke1 = text_at(managed, "status", "driver") == "rancherKubernetesEngine"
    return "provisioned" if provisioned or is_rke1 else "imported"


def _unusable_reason(managed: Object, cluster_id: str, distribution: str) -> str:
    if not _ID.fullmatch(cluster_id):
        return "its Rancher id is invalid"
    if value_at(managed, "metadata", "deletionTimestamp"):
        return "it is being removed from Rancher"
    if distribution in _HOSTED:
        return f"{_HOSTED[distribution]} manages its etcd: register it with driver kubernetes to back up its objects"
    conditions = {text_at(each, "type"): each for each in list_at(managed, "status", "conditions")}
    for name, problem in (("Connected", "Rancher cannot reach it"), ("Ready", "it is not ready")):
        if text_at(conditions.get(name), "status") == "False":
            detail = text_at(conditions[name], "message") or text_at(conditions[name], "reason")
            return problem + (f": {' '.join(detail.split())[:200]}" if detail else "")
    if text_at(conditions.get("Ready"), "status") != "True":
        return "it is still being set up"
    if distribution not in _DRIVERS:
        return (
            f"Holdfast does not support {distribution or 'its distribution'} through Rancher; register it with a "
            "cluster file"
        )
    return ""


def list_at(value: object, *path: str) -> list[object]:
    found = value_at(value, *path)
    return found if isinstance(found, list) else []


def _own_snapshots(etcd: Object) -> SnapshotSettings:
    disabled = etcd.get("disableSnapshots") is True
    return SnapshotSettings(
        schedule="" if disabled else text_at(etcd, "snapshotScheduleCron") or _DEFAULT_SCHEDULE,
        keeps=number_at(etcd, "snapshotRetention") or _DEFAULT_RETENTION,
        place=_location(section_at(etcd, "s3")),
    )


def _own_snapshots_of_rke1(settings: object) -> SnapshotSettings | None:
    """Return RKE1's interval-based snapshot settings, or None if the cluster has none or is not RKE1."""
    if not isinstance(settings, dict):
        return None
    s3 = section_at(settings, "s3BackupConfig")
    return SnapshotSettings(
        schedule=f"every {number_at(settings, 'intervalHours') or 12} h" if settings.get("enabled") is True else "",
        keeps=number_at(settings, "retention") or 6,
        place=_location(s3 | {"bucket": text_at(s3, "bucketName")} if s3 else {}),
    )


def _location(s3: Object) -> str:
    """Describe where snapshots are stored.

    The bucket is unknown if its name appears only in the cloud credential, which is a secret.
    """
    if not s3:
        return "on its servers"
    bucket, folder, endpoint = (text_at(s3, each).strip("/") for each in ("bucket", "folder", "endpoint"))
    location = f"s3://{bucket}{f'/{folder}' if folder else ''}" if bucket else "in the bucket of its cloud credential"
    return location + (f" at {endpoint}" if endpoint else "")
