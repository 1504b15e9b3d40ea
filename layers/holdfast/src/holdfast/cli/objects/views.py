"""Print objects, listings and comparisons, for both `holdfast object` and `holdfast snapshot`."""

import sys
from collections.abc import Iterable, Iterator, Sequence
from itertools import batched
from typing import TYPE_CHECKING, Any

from holdfast.cli.options import OUTPUT, OutputFormat
from holdfast.cli.output.as_yaml import yaml_text
from holdfast.cli.output.render import console, echo, print_result, table
from holdfast.cli.output.text import json_text
from holdfast.common.text.figures import human_bytes, plural
from holdfast.common.text.name_lists import join_first, summarize
from holdfast.common.text.safe_text import one_line
from holdfast.formats.kubernetes.kinds import qualified_name
from holdfast.formats.kubernetes.masking import masked

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.formats.kubernetes.stored import ListingEntry
    from holdfast.objects.diff import Change, Comparison
    from holdfast.objects.listing import Listing

# A table measures all its cells before it prints a line, so a long list is split into several tables.
_MAX_TABLE_ROWS = 10_000
_MAX_SHOWN_FIELDS = 3
_MAX_PATH_WIDTH = 28


def print_objects(
    decoded: Sequence[tuple[dict[str, Any], list[str]]],
    *,
    reveal: bool,
    managed_fields: bool,
    resources: Sequence[str] = (),
) -> None:
    """Print objects, each with its unknown fields, as `kubectl get` would. Notes go to standard error.

    `resources` are those of the objects' etcd keys.
    """
    if OUTPUT.get() is OutputFormat.name_:
        print_names(((obj["kind"], obj["apiVersion"], obj["metadata"]["name"]) for obj, _ in decoded), ())
        return
    items = [
        _shown(obj, unknown, resource, reveal=reveal, managed_fields=managed_fields)
        for (obj, unknown), resource in zip(decoded, resources or [""] * len(decoded), strict=True)
    ]
    document = _sorted(items[0] if len(items) == 1 else {"apiVersion": "v1", "kind": "List", "items": items})
    sys.stdout.write(json_text(document, indent=2) + "\n" if OUTPUT.get() is OutputFormat.json else yaml_text(document))


def print_names(objects: Iterable[tuple[str, str, str]], notes: Iterable[str]) -> None:
    """Print each (kind, API version, name) for `-o name`. Notes go to standard error."""
    sys.stdout.writelines(f"{one_line(qualified_name(*each))}\n" for each in objects)
    for note in notes:
        echo(console(stderr=True), note)


def _shown(
    obj: dict[str, Any], unknown_fields: list[str], resource: str, *, reveal: bool, managed_fields: bool
) -> dict[str, Any]:
    if not managed_fields:
        obj["metadata"].pop("managedFields", None)
    shown = obj if reveal else masked(obj, resource)
    notes = console(stderr=True)
    if unknown_fields:
        echo(
            notes,
            f"warning: this version of Holdfast does not recognize {plural(len(unknown_fields), 'field')}, "
            f"so it shows protobuf field numbers instead of names: {summarize(unknown_fields)}",
        )
    if shown != obj:
        echo(notes, "note: secret values are masked; --reveal shows them")
    return shown


def _sorted(value: Any) -> Any:
    """Sort keys as kubectl does, so that the outputs can be compared."""
    if isinstance(value, dict):
        return {name: _sorted(value[name]) for name in sorted(value)}
    return [_sorted(each) for each in value] if isinstance(value, list) else value


def print_listing(listing: "Listing", *, as_json: bool) -> None:
    if OUTPUT.get() is OutputFormat.name_:
        print_names(((each.kind, each.api_version, each.name) for each in listing.objects), _listing_notes(listing))
        return
    values = {
        "objects": listing.objects,
        "counts": dict(sorted(listing.counts.items())),
        "unreadable": listing.unreadable,
        "other_keys": listing.other_keys,
        "hidden": listing.hidden,
        "undecrypted": listing.undecrypted,
        "missing_namespaces": listing.missing_namespaces,
        "damaged_backups": listing.damaged_backups,
        "unmatched": listing.unmatched,
    }
    print_result(values, lambda: _listing(listing), as_json=as_json)


def _listing(listing: "Listing") -> "Iterator[RenderableType]":
    if not listing.counts:
        yield "no objects found"
    elif not listing.objects:
        rows = ((kind, str(number)) for kind, number in sorted(listing.counts.items()))
        yield table(("KIND", "OBJECTS"), rows, right=("OBJECTS",))
    for part in batched(listing.objects, _MAX_TABLE_ROWS, strict=False):
        yield table(
            ("NAMESPACE", "KIND", "NAME", "CREATED", "SIZE", "LABELS"),
            map(_object_row, part),
            right=("SIZE",),
            drop=("CREATED",),
            wide=("SIZE", "LABELS"),
        )
    yield from _listing_notes(listing)


def _listing_notes(listing: "Listing") -> Iterator[str]:
    if deleting := [f"{each.kind}/{each.name}" for each in listing.objects if each.deleted_at]:
        yield f"note: these objects were being deleted when the snapshot was taken: {summarize(deleting)}"
    if keys := {each.encryption for each in listing.objects if each.encryption}:
        yield f"note: only names are shown for objects encrypted with {summarize(keys)}"
    if listing.hidden:
        yield f"note: {plural(listing.hidden, 'encrypted object')} not listed: encrypted labels cannot be read"
    if listing.other_keys:
        count = plural(len(listing.other_keys), "etcd key")
        yield f"note: {count} without a Kubernetes object: {summarize(listing.other_keys)}"
    yield from _warnings(listing)


def _object_row(obj: "ListingEntry") -> tuple[str, ...]:
    labels = ",".join(f"{name}={value}" for name, value in obj.labels.items())
    created = "encrypted" if obj.encryption else (obj.created_at or "-").replace("T", " ")
    return obj.namespace or "-", obj.kind, obj.name, created, human_bytes(obj.size), labels or "-"


def print_comparison(comparison: "Comparison", *, as_json: bool) -> None:
    if OUTPUT.get() is OutputFormat.name_:
        print_names(((each.kind, each.api_version, each.name) for each in comparison.changes), _gaps(comparison))
        return
    print_result(vars(comparison) | {"complete": comparison.complete}, lambda: _comparison(comparison), as_json=as_json)


def _comparison(comparison: "Comparison") -> "Iterator[RenderableType]":
    if not comparison.changes:
        yield from _verdict(comparison)
    for part in batched(comparison.changes, _MAX_TABLE_ROWS, strict=False):
        columns = ("CHANGE", "NAMESPACE", "KIND", "NAME", "DETAILS")
        yield table(columns, map(_change_row, part), drop=("DETAILS",))
    yield from _gaps(comparison)


def _verdict(comparison: "Comparison") -> Iterator[str]:
    """Describe a comparison without changes."""
    if not comparison.complete:
        reason = "a backup is marked as damaged" if comparison.damaged_backups else "not everything could be compared"
        yield f"inconclusive: {reason}"
        return
    yield "no differences found"
    undecoded = f", {comparison.identical:,} by bytes alone, without decoding" if comparison.identical else ""
    yield f"note: compared {plural(comparison.compared, 'stored value')}{undecoded}"


def _gaps(comparison: "Comparison") -> Iterator[str]:
    """Describe what was not compared."""
    if not (comparison.matched or comparison.missing_namespaces or comparison.unreadable or comparison.other_keys):
        yield "warning: no object matches the selection"
    if comparison.other_keys:
        count = plural(len(comparison.other_keys), "etcd key")
        yield f"warning: {count} may differ but cannot be compared as objects: {summarize(comparison.other_keys)}"
    if comparison.undecrypted.count and not comparison.undecrypted.error:
        yield f"note: the fields of {plural(comparison.undecrypted.count, 'encrypted object')} were not compared"
    yield from _warnings(comparison)


def _change_row(change: "Change") -> tuple[str, ...]:
    details = "(encrypted)" if change.fields is None else describe_fields(change.fields)
    if change.by:
        details += f" by {', '.join(dict.fromkeys(each.name for each in change.by))}"
    return change.change, change.namespace or "-", change.kind, change.name, details.strip() or "-"


def describe_fields(paths: Sequence[str]) -> str:
    return join_first([_shorten(each) for each in paths], _MAX_SHOWN_FIELDS)


def _shorten(path: str) -> str:
    """Keep the end of a long path, which would otherwise push its whole column off the terminal."""
    if len(path) <= _MAX_PATH_WIDTH or OUTPUT.get() is OutputFormat.wide or not sys.stdout.isatty():
        return path
    return f"…{path[-_MAX_PATH_WIDTH:]}"


def _warnings(result: "Listing | Comparison") -> Iterator[str]:
    yield from (f"warning: no namespace matches {each}" for each in result.missing_namespaces)
    yield from (f"warning: {each} matches nothing" for each in result.unmatched)
    if error := result.undecrypted.error:
        subject = plural(result.undecrypted.count, "object") if result.undecrypted.count else "an unchanged object"
        yield f"warning: {subject} could not be decrypted: {error}"
    yield from (f"warning: {each.key} cannot be read: {each.reason}" for each in result.unreadable)
