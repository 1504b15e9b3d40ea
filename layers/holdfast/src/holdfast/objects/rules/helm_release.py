"""Move the record of a Helm release to another namespace.

Helm upgrades and uninstalls whatever the record's manifests name. An unchanged copy would act on the original.
(Source: Helm's pkg/storage/driver.)
"""

import base64
import json
import re
import zlib
from collections.abc import Collection

import yaml

from holdfast.objects.rules.manifest import Object, dig, group_kind

_GZIP = 31
_MAX_RELEASE_BYTES = 64_000_000
# The built-in API groups that charts use, and their kinds that have no namespace.
_GROUPS = ("", "apps", "autoscaling", "batch", "networking.k8s.io", "policy", "rbac.authorization.k8s.io")
_CLUSTER_WIDE = (
    *("ClusterRole", "ClusterRoleBinding", "IPAddress", "IngressClass", "Namespace", "Node", "PersistentVolume"),
    *("PodSecurityPolicy", "ServiceCIDR"),
)


def is_release(obj: Object) -> bool:
    is_record = obj["apiVersion"] == "v1" and obj["kind"] in ("Secret", "ConfigMap")
    return is_record and dig(obj, "metadata", "labels", "owner") == "helm" and bool(dig(obj, "data", "release"))


def move_release(record: Object, old: str, new: str, namespaced_kinds: Collection[str] | None) -> None:
    """Rewrite the record in place. Raises ValueError if it is malformed.

    In the same cluster, objects outside the namespace belong to the original, so the copy's manifests omit them. Pass
    the other kinds that are known to have a namespace for that, and None in another cluster.
    """
    encoded = record["data"]["release"]
    try:
        packed = base64.b64decode(base64.b64decode(encoded) if record["kind"] == "Secret" else encoded)
        is_packed = packed.startswith(b"\x1f\x8b")
        release = json.loads(zlib.decompressobj(_GZIP).decompress(packed, _MAX_RELEASE_BYTES) if is_packed else packed)
        release["namespace"] = new
        for part in (release, *(release.get("hooks") or ())):
            documents = re.split(r"(?m)^(?=---(?:\s|$))", _rename(part.get("manifest", ""), old, new))
            kept = (each for each in documents if namespaced_kinds is None or _is_in(each, new, namespaced_kinds))
            part["manifest"] = "".join(kept)
    except (AttributeError, RecursionError, TypeError, yaml.YAMLError, zlib.error) as error:
        raise ValueError("not a Helm release") from error
    if release.get("hooks"):
        release["hooks"] = [each for each in release["hooks"] if each["manifest"]]
    text = base64.b64encode(zlib.compress(json.dumps(release).encode(), 9, _GZIP))
    record["data"]["release"] = (base64.b64encode(text) if record["kind"] == "Secret" else text).decode()


def _is_in(document: str, namespace: str, namespaced_kinds: Collection[str]) -> bool:
    def is_namespaced(obj: object) -> bool:
        api_version, kind = str(dig(obj, "apiVersion") or "v1"), str(dig(obj, "kind"))
        is_built_in = api_version.rpartition("/")[0] in _GROUPS and kind not in _CLUSTER_WIDE
        return is_built_in or group_kind(api_version, kind) in namespaced_kinds

    parsed = yaml.load(document, getattr(yaml, "CBaseLoader", yaml.BaseLoader))  # noqa: S506 - builds only strings
    objects = dig(parsed, "items") if str(dig(parsed, "kind")).endswith("List") else None
    return all(
        is_namespaced(each) and dig(each, "metadata", "namespace") in (None, "", namespace)
        for each in objects or [parsed]
    )


def _rename(manifests: str, old: str, new: str) -> str:
    """Replace the namespace as text, because YAML libraries disagree about the types of other values."""
    field = rf"""(?<![\w.-])(["']?namespace["']?\s*:\s*(?:[&!]\S+\s+)*)(["']?){re.escape(old)}\2(?![\w.-])"""
    return re.sub(field, rf'\1"{new}"', manifests)
