"""Decide whether the cluster's API server can read the API version in which an object is stored.

It converts a custom resource only from a version that the CustomResourceDefinition lists, served or not, and a built-in
object only from a version that it was compiled with. (Source: apiextensions-apiserver `conversion/converter.go`.)
"""

import re
from collections.abc import Callable
from functools import cache, lru_cache

from holdfast.adapters.drill_sandbox.base import RestoredEtcd
from holdfast.errors import PermanentError
from holdfast.formats.kubernetes.kinds import is_built_in
from holdfast.formats.kubernetes.messages import known_versions
from holdfast.formats.kubernetes.stored import StoredObject

_DEFINITIONS = "apiextensions.k8s.io/customresourcedefinitions"
_API_SERVICES = "apiregistration.k8s.io/apiservices"
# These groups are stored as JSON, so they have no protobuf tables.
_JSON_GROUPS = {"apiextensions.k8s.io": ("v1", "v1beta1"), "apiregistration.k8s.io": ("v1", "v1beta1")}
_MAJOR = re.compile(r"v(\d{1,9})")


class StoredVersions:
    """The resources and API versions of a restored database. `decrypt` takes a prefix, a key and its value."""

    def __init__(self, etcd: RestoredEtcd, decrypt: Callable[[str, bytes, bytes], bytes]) -> None:
        self._etcd, self._decrypt = etcd, decrypt
        self._has_key = lru_cache(maxsize=4096)(lambda key: etcd.count(key.encode(), 0, prefix=False) > 0)
        self._defined_versions = cache(self._read_definition)

    def is_served(self, prefix: str, resource: str) -> bool:
        """Return whether the API server reads a resource: it is built in, or has a CustomResourceDefinition."""
        return not _is_custom(resource) or self._has_key(f"{prefix}/{_DEFINITIONS}/{resource}")

    def is_readable(self, prefix: str, resource: str, group: str, version: str) -> bool | None:
        """Return whether the API server knows this version of a served resource, or None if that cannot be decided."""
        if _is_custom(resource):
            defined = self._defined_versions(prefix, resource)
            return version in defined if defined else None
        known = _known_versions(group)
        if version in known:
            return True
        if not known or not is_built_in(resource) or group.endswith(".openshift.io"):
            return None
        # The API server registers each version that it serves, including those that are newer than Holdfast.
        if self._has_key(f"{prefix}/{_API_SERVICES}/{version}.{group}"):
            return True
        # It also reads versions that it does not serve: retired ones, and a successor that is switched off.
        return None if 1 <= _major(version) <= max(map(_major, known)) + 1 else False

    def _read_definition(self, prefix: str, resource: str) -> frozenset[str]:
        """Return the versions of a custom resource, or none if its definition is unreadable or not in effect."""
        key = f"{prefix}/{_DEFINITIONS}/{resource}".encode()
        _, value = next(iter(self._etcd.items(key)))
        try:
            definition, _ = StoredObject(key, 0, self._decrypt(prefix, key, value)).decoded()
            versions, conditions = definition["spec"]["versions"], definition["status"]["conditions"]
            is_established = any((each["type"], each["status"]) == ("Established", "True") for each in conditions)
            is_in_effect = is_established and any(each["served"] for each in versions)
            return frozenset(each["name"] for each in versions if is_in_effect)
        except PermanentError, KeyError, TypeError:  # the scan reports a definition that is damaged or encrypted
            return frozenset()


def _is_custom(resource: str) -> bool:
    return "." in resource and not is_built_in(resource)


def _known_versions(group: str) -> tuple[str, ...]:
    return _JSON_GROUPS.get(group) or known_versions(group)


def _major(version: str) -> int:
    match = _MAJOR.match(version)
    return int(match[1]) if match else 0
