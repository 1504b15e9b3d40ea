"""Conversions that an API server applies to a stored object before serving it.

CustomResourceDefinitions are stored as v1beta1, which has not been served since Kubernetes 1.22. v1beta1 keeps shared
settings at the top level; v1 repeats them in each version. (Source: apiextensions-apiserver
`apis/apiextensions/v1/conversion.go`.)

A StatefulSet's volume claim templates have their own apiVersion and kind, which protobuf does not store. (Source:
kubernetes `pkg/apis/apps/v1/conversion.go`.)
"""

from typing import Any


def as_served(obj: dict[str, Any]) -> dict[str, Any]:
    """Return a stored object as the API server would serve it. Most objects are unchanged."""
    match obj:
        case {"apiVersion": "apiextensions.k8s.io/v1beta1", "kind": "CustomResourceDefinition", "spec": dict(spec)}:
            return obj | {"apiVersion": "apiextensions.k8s.io/v1", "spec": _v1_crd_spec(spec)}
        case {"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": {"volumeClaimTemplates": list(claims)} as spec}:
            typed = [{"apiVersion": "v1", "kind": "PersistentVolumeClaim"} | claim for claim in claims]
            return obj | {"spec": spec | {"volumeClaimTemplates": typed}}
    return obj


def _v1_crd_spec(stored: dict[str, Any]) -> dict[str, Any]:
    spec = dict(stored)
    default_version = spec.pop("version", None)
    shared = {
        "schema": spec.pop("validation", None),
        "subresources": spec.pop("subresources", None),
        "additionalPrinterColumns": spec.pop("additionalPrinterColumns", None),
    }
    versions = spec.get("versions") or [{"name": default_version, "served": True, "storage": True}]
    spec["versions"] = [_v1_version(each, shared) for each in versions]
    if isinstance(spec.get("conversion"), dict):
        spec["conversion"] = _v1_conversion(spec["conversion"])
    if not spec.get("preserveUnknownFields"):
        spec.pop("preserveUnknownFields", None)
    return spec


def _v1_version(version: dict[str, Any], shared: dict[str, Any]) -> dict[str, Any]:
    merged = {name: value for name, value in shared.items() if value is not None} | version
    if columns := merged.get("additionalPrinterColumns"):
        merged["additionalPrinterColumns"] = [
            {"jsonPath" if name == "JSONPath" else name: value for name, value in column.items()} for column in columns
        ]
    return merged


def _v1_conversion(conversion: dict[str, Any]) -> dict[str, Any]:
    converted = dict(conversion)
    names = {"webhookClientConfig": "clientConfig", "conversionReviewVersions": "conversionReviewVersions"}
    webhook = {new: converted.pop(old) for old, new in names.items() if old in converted}
    return converted | {"webhook": webhook} if webhook and converted.get("strategy") == "Webhook" else converted
