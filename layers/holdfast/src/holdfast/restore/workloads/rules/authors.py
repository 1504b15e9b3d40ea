"""Tell what people wrote from what programs wrote, by an object's field managers.

A manager is named after its client, so people are recognized by their tools. An edit that only removes fields leaves no
entry, and a script with a client library looks like an operator.
"""

import re

from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries

# Command lines, consoles and the programs that apply manifests. Whole names, because `helm-operator` is an operator.
_TOOL = re.compile(
    r"(kubectl|oc|k9s|pulumi|terraform|opentofu|ansible|headlamp|freelens|lens)([-./_ ].*)?(?<!operator)"
    r"|helm|holdfast|hashicorp|mozilla|node-fetch|dashboard|dashboard-api|rancher-ui|kapp|skaffold|tilt"
    r"|argocd-controller|argocd-application-controller|argocd-server|helm-controller|kustomize-controller|fleetagent",
    re.IGNORECASE,
)
_NOT_CONTENTS = ("f:metadata", "f:status")


def is_handwritten(obj: Object) -> bool:
    """Return whether a person's tool wrote more of the contents than any program."""
    shares = ((len(str(_contents(each))), not _is_tool(each)) for each in _writers(obj))
    return not max(shares, default=(0, True))[1]


def manual_edits(old: Object, new: Object) -> list[Object]:
    """Return the entries of the tools that have written since `old`."""
    known = set(map(_write, _writers(old)))
    is_scaled = dig(old, "spec", "replicas") != dig(new, "spec", "replicas")
    return [
        each
        for each in filter(_is_tool, _writers(new))
        # A write to the scale subresource has no time.
        if _write(each) not in known or (is_scaled and each.get("subresource") == "scale")
    ]


def is_only_metadata(entry: Object) -> bool:
    return bool(entry.get("fieldsV1")) and not _contents(entry)


def managed_names(entry: Object, field: str) -> set[str]:
    """Return the names of an entry's "labels" or "annotations"."""
    names = dig(entry, "fieldsV1", "f:metadata", f"f:{field}") or {}
    return {name.removeprefix("f:") for name in names if name != "."}


def operators_annotations(obj: Object) -> set[str]:
    """Return the names of the annotations whose manager writes the status too, or none of the contents."""
    managers = entries(obj, "metadata", "managedFields")
    reporting = {each.get("manager") for each in managers if dig(each, "fieldsV1", "f:status")}
    return {
        name
        for each in managers
        if not _is_tool(each) and (each.get("manager") in reporting or not _contents(each))
        for name in managed_names(each, "annotations")
    }


def _writers(obj: Object) -> list[Object]:
    return [each for each in entries(obj, "metadata", "managedFields") if each.get("subresource") != "status"]


def _is_tool(entry: Object) -> bool:
    return bool(_TOOL.fullmatch(str(entry.get("manager"))))


def _write(entry: Object) -> tuple[object, ...]:
    return tuple(entry.get(name) for name in ("manager", "operation", "subresource", "time"))


def _contents(entry: Object) -> Object:
    return {name: value for name, value in (entry.get("fieldsV1") or {}).items() if name not in _NOT_CONTENTS}
