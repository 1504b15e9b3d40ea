"""Compare a manifest with a live object."""

import hashlib
import json
from typing import Any

from holdfast.formats.kubernetes.difference import changed_fields
from holdfast.formats.kubernetes.masking import holds_secrets
from holdfast.objects.rules.manifest import ADOPTABLE, AWAITED_OWNERS, Object, dig, manifest_of


def differences(manifest: Object, live: Object) -> tuple[str, ...]:
    """Return the paths that an overwrite would change, starting with its `removals`."""
    return tuple(dict.fromkeys((*removals(manifest, live), *changed_fields(*_comparable(manifest, live)))))


def removals(manifest: Object, live: Object) -> tuple[str, ...]:
    """Return the paths that an overwrite would remove, and the lists that it would shorten."""
    current, desired = _comparable(manifest, live)
    return tuple(changed_fields(current, _without_removed(current, desired)))


def deviations(manifest: Object, live: Object) -> tuple[str, ...]:
    """Return the paths at which the live object lacks a value from the manifest. Added defaults do not count."""
    desired = _without_nulls(manifest)
    desired["metadata"].pop("finalizers", None)
    return tuple(changed_fields(desired, _project(live, desired)))


def overwrite_patch(manifest: Object, live: Object) -> Object:
    """Return a JSON merge patch that leaves generated fields alone.

    The patch fails if the object changed after it was read.
    """
    patch = _merge_patch(*_comparable(manifest, live))
    patch.setdefault("metadata", {})["resourceVersion"] = live["metadata"]["resourceVersion"]
    return patch


def version_of(live: Object) -> str:
    """Return a value that changes when the object changes.

    For an object that has `metadata.generation`, changes to its status do not affect the value.
    """
    metadata = live["metadata"]
    if not metadata.get("generation") or holds_secrets(live):  # a hash would let a reader of the plan test a guess
        return f"{metadata.get('uid')}/{metadata['resourceVersion']}"
    # The generation does not change with the metadata, and for some kinds not at all. The uid salts the hash.
    state = [metadata.get("uid"), metadata["generation"], manifest_of(live)]
    return hashlib.sha256(json.dumps(state, sort_keys=True).encode()).hexdigest()


def _comparable(manifest: Object, live: Object) -> tuple[Object, Object]:
    """Return the current and desired manifests, without the fields that controllers own after creation."""
    current, desired = _without_nulls(manifest_of(live)), _without_nulls(manifest)
    if "status" in desired and "status" in live:  # a manifest has a status only if that is an ordinary field
        current["status"] = _without_nulls(live["status"])
    for each in (current, desired):
        each["metadata"] = {name: each["metadata"].get(name, {}) for name in ("labels", "annotations")}
        if (each["apiVersion"], each["kind"]) == ("v1", "PersistentVolumeClaim"):
            each.get("spec", {}).pop("volumeName", None)
    if dig(live, "metadata", "annotations", AWAITED_OWNERS) and ADOPTABLE not in desired["metadata"]["annotations"]:
        current["metadata"]["annotations"].pop(ADOPTABLE, None)
    return current, desired


def _without_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _without_nulls(each) for name, each in value.items() if each is not None}
    return [_without_nulls(each) for each in value] if isinstance(value, list) else value


def _without_removed(current: Any, desired: Any) -> Any:
    if isinstance(current, dict) and isinstance(desired, dict):
        return {name: _without_removed(each, desired[name]) for name, each in current.items() if name in desired}
    if isinstance(current, list) and isinstance(desired, list) and len(current) >= len(desired):
        return [_without_removed(*pair) for pair in zip(current, desired, strict=False)]
    return current


def _project(live: Any, desired: Any) -> Any:
    if isinstance(live, dict) and isinstance(desired, dict):
        return {name: _project(live.get(name), each) for name, each in desired.items()}
    if isinstance(live, list) and isinstance(desired, list):
        return [_project(*pair) for pair in zip(live, desired, strict=False)]
    return desired if live is None and desired in ({}, []) else live


def _merge_patch(current: Object, desired: Object) -> Object:
    patch: Object = dict.fromkeys(current.keys() - desired.keys())
    for name, value in desired.items():
        old = current.get(name)
        if old != value:
            patch[name] = _merge_patch(old, value) if isinstance(old, dict) and isinstance(value, dict) else value
    return patch
