"""Validating a user's selection of objects."""

from collections.abc import Iterable, Sequence
from math import ceil
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from holdfast.errors import InvalidInputError, RefusedError
from holdfast.formats.kubernetes.kinds import split_list, split_objects
from holdfast.formats.kubernetes.selector import Selector
from holdfast.models.durations import parse_duration
from holdfast.models.object_restore import ObjectRequest

if TYPE_CHECKING:
    from holdfast.runs.services import Services

type _Words = Sequence[str] | None

_HINT = "See: holdfast object restore --help"


def object_request(**fields: Any) -> ObjectRequest:
    """Build a request from the fields that are set. Raises InvalidInputError `input_invalid` or `selector_invalid`."""
    try:
        request = ObjectRequest(**{name: value for name, value in fields.items() if value or value == 0})
    except ValidationError as error:
        first = error.errors(include_input=False, include_url=False)[0]
        text = ": ".join((*map(str, first["loc"][:1]), first["msg"].removeprefix("Value error, ")))
        raise InvalidInputError("input_invalid", text, hint=_HINT) from None
    if request.selector:
        Selector(request.selector)
    return request


def selection_fields(
    arguments: _Words,
    namespaces: _Words,
    kinds: _Words,
    exclude_namespaces: _Words,
    exclude_kinds: _Words,
    into_namespace: _Words,
    storage_class: _Words,
) -> dict[str, Any]:
    """Return a request's fields for arguments and repeatable options as kubectl takes them.

    Raises InvalidInputError `input_invalid` or `usage`.
    """
    arguments, kinds = list(arguments or ()), list(kinds or ())
    if len(arguments) == 1 and "/" not in arguments[0]:  # as in `kubectl get deploy`
        kinds.append(arguments.pop())
    lists = {
        "namespace": namespaces,
        "kind": kinds,
        "exclude_namespace": exclude_namespaces,
        "exclude_kind": exclude_kinds,
    }
    return {name: ",".join(split_list(each or ())) for name, each in lists.items()} | {
        "names": tuple(map("/".join, split_objects(arguments))),
        "into_namespace": _mapping("--into-namespace", into_namespace or ()),
        "storage_class": _mapping("--storage-class", storage_class or ()),
    }


def _mapping(option: str, texts: Iterable[str]) -> dict[str, str]:
    """Parse the OLD=NEW values of an option; Velero's OLD:NEW works too."""
    mapping: dict[str, str] = {}
    for text in split_list(texts):
        old, _, new = (each.strip() for each in text.replace(":", "=").partition("="))
        if not (old and new) or mapping.setdefault(old, new) != new:
            problem = f"{old} has two new names" if old and new else f"{text[:80]!r} is not OLD=NEW"
            raise InvalidInputError("input_invalid", f"{option}: {problem}", hint=_HINT)
    return mapping


def parse_timeout(text: str) -> int:
    """Return the seconds of a duration such as 90, 90s or 5m30s. Raises InvalidInputError `input_invalid`."""
    try:
        return ceil(parse_duration(text, default_unit="s").total_seconds())
    except ValueError as error:
        raise InvalidInputError("input_invalid", str(error), hint=_HINT) from None


def backup_of_run(services: "Services", cluster_id: str, run_id: str) -> str:
    """Return the backup that an object restore read. Raises `run_unknown` or `nothing_to_restore`."""
    record = services.runs.get(cluster_id, run_id)
    if record.job != "restore-objects" or record.backup_id is None:
        hint = f"To list the runs: holdfast run list {cluster_id}"
        raise RefusedError("nothing_to_restore", f"the run {run_id} is not an object restore", hint=hint)
    return record.backup_id
