"""Convert manifests from alpha and beta API versions to the stable versions that replaced them."""

import re
from collections.abc import Container

from holdfast.objects.rules.manifest import Object, clone

_BUILT_IN_GROUPS = re.compile(
    r"[a-z]*|(admissionregistration|apiextensions|apiregistration|certificates|coordination|discovery|events"
    r"|(flowcontrol|internal)\.apiserver|networking|node|rbac\.authorization|resource|scheduling|storage"
    r"|storagemigration)\.k8s\.io"
)


def is_custom(api_version: str) -> bool:
    """Return whether an API is not part of Kubernetes itself."""
    return not _BUILT_IN_GROUPS.fullmatch(api_version.rpartition("/")[0])


def writable_versions(api_version: str) -> tuple[str, ...]:
    """Return the stored API version, and after a built-in alpha or beta version, the stable one.

    A release may store a kind in a version that it no longer serves. The API server rejects fields that have changed.
    """
    stable = re.sub(r"(alpha|beta)\d+$", "", api_version)
    return (api_version,) if stable == api_version or is_custom(api_version) else (api_version, stable)


def version_served(api_version: str, served: Container[str]) -> str:
    """Return the first of the `writable_versions` that is `served`, or else the stored one."""
    return next((version for version in writable_versions(api_version) if version in served), api_version)


def convert(manifest: Object, api_version: str) -> Object:
    """Return a copy of the manifest in one of its `writable_versions`. A custom resource's fields stay as they are."""
    converted: Object = clone(manifest) | {"apiVersion": api_version}
    if api_version == manifest["apiVersion"] or is_custom(api_version):
        return converted
    spec = converted.get("spec", {})
    if manifest["kind"] == "Ingress":
        _convert_ingress(spec)
    elif manifest["kind"] == "PodDisruptionBudget" and spec.get("selector") == {}:
        del spec["selector"]  # an empty selector matched no pods in v1beta1, and matches all in v1
    return converted


def _convert_ingress(spec: Object) -> None:
    if "backend" in spec:
        spec["defaultBackend"] = _backend(spec.pop("backend"))
    for rule in spec.get("rules", ()):
        for path in rule.get("http", {}).get("paths", ()):
            path["backend"] = _backend(path.get("backend", {}))
            path.setdefault("pathType", "ImplementationSpecific")


def _backend(old: Object) -> Object:
    if "resource" in old:
        return {"resource": old["resource"]}
    port = old.get("servicePort")
    return {"service": {"name": old.get("serviceName"), "port": {"name" if isinstance(port, str) else "number": port}}}
