"""API discovery: the groups, versions and kinds that clients request first."""

from typing import Any

from holdfast_emulator.machines.apiserver.kinds import KINDS

_VERBS = ["create", "delete", "get", "list", "patch", "update", "watch"]


def discovery_document(path: str) -> dict[str, Any] | None:
    """Return the discovery document, or None if `path` is not a discovery path."""
    groups = sorted({(kind.group, kind.version) for kind in KINDS if kind.group})
    match path.strip("/").split("/"):
        case ["api"]:
            return {"kind": "APIVersions", "versions": ["v1"]}
        case ["apis"]:
            versions_by_group = {name: [version for group, version in groups if group == name] for name, _ in groups}
            return {
                "kind": "APIGroupList",
                "apiVersion": "v1",
                "groups": [_group(name, versions) for name, versions in versions_by_group.items()],
            }
        case ["api", version]:
            return _resources("", version)
        case ["apis", group, version] if (group, version) in groups:
            return _resources(group, version)
    return None


def _group(name: str, versions: list[str]) -> dict[str, Any]:
    offered = [{"groupVersion": f"{name}/{version}", "version": version} for version in versions]
    return {"name": name, "versions": offered, "preferredVersion": offered[0]}


def _resources(group: str, version: str) -> dict[str, Any]:
    resources = []
    for kind in KINDS:
        if (kind.group, kind.version) == (group, version):
            entry = {"name": kind.plural, "singularName": kind.name.lower(), "namespaced": kind.namespaced}
            entry |= {"kind": kind.name, "verbs": _VERBS}
            resources.append({**entry, **({"shortNames": list(kind.short)} if kind.short else {})})
            subresource = {**entry, "verbs": ["get", "patch", "update"]}
            resources += [{**subresource, "name": f"{kind.plural}/{each}"} for each in kind.subresources]
    group_version = f"{group}/{version}" if group else version
    return {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": group_version, "resources": resources}
