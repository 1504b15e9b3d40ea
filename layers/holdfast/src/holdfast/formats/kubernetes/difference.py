"""Find the fields that differ between two versions of an object, and the field managers that changed them."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

# Bookkeeping fields that the API server maintains.
_BOOKKEEPING = frozenset(("metadata.resourceVersion", "metadata.generation", "metadata.managedFields"))
_ABSENT = object()


@dataclass(frozen=True)
class Manager:
    """An entry of `metadata.managedFields`."""

    name: str
    operation: str
    time: str | None


def changed_fields(old: Any, new: Any, path: str = "") -> Iterator[str]:
    """Yield the paths that differ, such as spec.template.spec.containers[0].image, ignoring bookkeeping."""
    if path in _BOOKKEEPING:
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for name in sorted(old.keys() | new.keys()):
            yield from changed_fields(old.get(name, _ABSENT), new.get(name, _ABSENT), _child_path(path, name))
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, (before, after) in enumerate(zip(old, new, strict=True)):
            yield from changed_fields(before, after, f"{path}[{index}]")
    elif old != new or isinstance(old, bool) != isinstance(new, bool):  # in Python, True == 1
        yield path


def managers(old: Mapping[str, Any], new: Mapping[str, Any], *, status: bool = False) -> tuple[Manager, ...]:
    """Return who changed the object since `old`, newest first.

    With `status`, return only the managers that wrote the status subresource. Without it, return only the others.
    """
    written = _managers(new, status=status) - _managers(old, status=status)
    return tuple(sorted(written, key=lambda each: (each.time or "", each.name), reverse=True))


def _managers(obj: Mapping[str, Any], *, status: bool) -> set[Manager]:
    """Return the object's managers, without their `fieldsV1`, which can change without a new timestamp."""
    entries = obj.get("metadata", {}).get("managedFields")
    return {
        Manager(
            str(entry.get("manager", "")),
            str(entry.get("operation", "")),
            str(entry["time"]) if entry.get("time") else None,
        )
        for entry in (entries if isinstance(entries, list) else ())
        if isinstance(entry, dict) and (entry.get("subresource") == "status") is status
    }


def _child_path(path: str, name: str) -> str:
    if "." in name:
        return f"{path}[{name}]"
    return f"{path}.{name}" if path else name
