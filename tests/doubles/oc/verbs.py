"""The verbs get, patch, delete, apply and create, with the same output as oc."""

import argparse
import json
import sys
import time
from pathlib import Path
from typing import Any

from doubles.oc.arguments import parse_resources, resolve_kind
from doubles.oc.client import Api, Object
from doubles.oc.failures import ApiStatusError, OcError
from doubles.oc.printing import as_json, as_list, as_name, as_table
from holdfast_emulator.machines.apiserver.kinds import Kind
from holdfast_emulator.machines.apiserver.objects import merge_patch
from holdfast_emulator.machines.jsonpath import TemplateError, render

_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_POLL_S = 0.1


def get(api: Api, options: argparse.Namespace) -> None:
    if options.raw:
        _print(api.raw(options.raw))
        return
    kind, names = parse_resources(options.words[1:])
    namespace = _namespace(kind, options)
    if names and (options.selector or options.all_namespaces):
        raise OcError(
            "error: name cannot be provided when a selector is specified"
            if options.selector
            else "error: a resource cannot be retrieved by name across all namespaces"
        )
    output_format, _, template = options.output.partition("=")
    if output_format in ("", "wide"):
        _print_table(api, kind, namespace, names, options)
        return
    values, errors = _get_objects(api, kind, namespace, names, options)
    if output_format == "name":
        _print("".join(as_name(kind, each) for each in values))
    elif values or not names:
        result = values[0] if len(names) == 1 else as_list(values)
        _print(as_json(result) if output_format == "json" else _render_template(output_format, template, result))
    _raise_errors(errors)


def _raise_errors(errors: list[OcError]) -> None:
    if errors:
        raise OcError("\n".join(str(each) for each in errors))


def _render_template(output_format: str, template: str, value: Object) -> str:
    if output_format != "jsonpath":
        raise OcError(
            f'error: unable to match a printer suitable for the output format "{output_format}", allowed formats are: '
            "json,jsonpath,name,wide"
        )
    try:
        return render(template, value)
    except TemplateError as error:
        raise OcError(f"error: {error}") from error


def _get_objects(
    api: Api, kind: Kind, namespace: str, names: list[str], options: argparse.Namespace
) -> tuple[list[Object], list[OcError]]:
    """Return the objects that exist, and errors for those that do not."""
    if not names:
        return api.items(kind, namespace, labels=options.selector, fields=options.field_selector), []
    values: list[Object] = []
    errors: list[OcError] = []
    for name in names:
        try:
            values.append(api.get(kind, namespace, name))
        except ApiStatusError as error:
            errors += _unless_ignored(error, options)
    return values, errors


def _unless_ignored(error: ApiStatusError, options: argparse.Namespace) -> list[OcError]:
    return [] if error.reason == "NotFound" and options.ignore_not_found == "true" else [error]


def _print_table(api: Api, kind: Kind, namespace: str, names: list[str], options: argparse.Namespace) -> None:
    tables: list[dict[str, Any]] = []
    errors: list[OcError] = []
    for name in names or [""]:
        try:
            tables += api.table(kind, namespace, name, labels=options.selector, fields=options.field_selector)
        except ApiStatusError as error:
            errors += _unless_ignored(error, options)
    if not any(each.get("rows") for each in tables):
        if not names and not errors and options.ignore_not_found != "true":
            sys.stderr.write(f"No resources found{f' in {namespace} namespace.' if namespace else ''}\n")
    else:
        all_namespaces = kind.namespaced and not namespace
        wide = options.output == "wide"
        _print(as_table(tables, wide=wide, namespaces=all_namespaces, headers=not options.no_headers))
    _raise_errors(errors)


def patch(api: Api, options: argparse.Namespace) -> None:
    if options.local and (options.type, options.output) == ("merge", "json"):
        _print("".join(as_json(merge_patch(each, json.loads(options.patch))) for each in _read_objects(options)))
        return
    kind, names = parse_resources(options.words[1:])
    if options.type != "merge":
        raise OcError("error: this stand-in patches with --type=merge only")
    try:
        wanted = json.loads(options.patch)
    except ValueError as error:
        raise OcError(f'error: unable to parse "{options.patch}": {error}') from error
    for name in names:
        namespace = _namespace(kind, options)
        before = api.get(kind, namespace, name)
        after = api.patch(kind, namespace, name, wanted)
        unchanged = before["metadata"]["resourceVersion"] == after["metadata"]["resourceVersion"]
        _print(f"{kind.kubectl_prefix}/{name} patched{' (no change)' if unchanged else ''}\n")


def delete(api: Api, options: argparse.Namespace) -> None:
    """Delete objects and wait until they are gone. An object with finalizers stays until they are removed."""
    kind, names = parse_resources(options.words[1:])
    namespace = _namespace(kind, options)
    if not names:
        if not (options.selector or options.all):
            raise OcError("error: resource(s) were provided, but no name was specified")
        names = [each["metadata"]["name"] for each in api.items(kind, namespace, labels=options.selector)]
        if not names:
            _print("No resources found\n")
    deleted: list[tuple[str, Any]] = []
    errors: list[OcError] = []
    for name in names:
        try:
            uid = api.get(kind, namespace, name)["metadata"].get("uid")
            api.delete(kind, namespace, name)
        except ApiStatusError as error:
            errors += _unless_ignored(error, options)
            continue
        _print(f'{kind.kubectl_prefix} "{name}" deleted\n')
        deleted.append((name, uid))
    if options.wait == "true":
        _wait_until_gone(api, kind, namespace, deleted, time.monotonic() + options.timeout)
    _raise_errors(errors)


def _wait_until_gone(api: Api, kind: Kind, namespace: str, deleted: list[tuple[str, Any]], deadline: float) -> None:
    for name, uid in deleted:
        while _uid(api, kind, namespace, name) == uid:
            if time.monotonic() > deadline:
                raise OcError(f"error: timed out waiting for the condition on {kind.plural}/{name}")
            time.sleep(_POLL_S)


def _uid(api: Api, kind: Kind, namespace: str, name: str) -> Any:
    try:
        return api.get(kind, namespace, name)["metadata"].get("uid")
    except ApiStatusError as error:
        if error.reason != "NotFound":
            raise
        return object()


def apply(api: Api, options: argparse.Namespace) -> None:
    """Apply objects. Fields dropped since the last apply are removed; fields written by others are kept."""
    for value in _read_objects(options):
        kind, namespace = _kind_and_namespace(value, options)
        name = value["metadata"]["name"]
        applied = json.dumps(value, separators=(",", ":"), sort_keys=True) + "\n"
        metadata = value["metadata"]
        annotated = {
            **value,
            "metadata": {**metadata, "annotations": {**metadata.get("annotations", {}), _APPLIED: applied}},
        }
        try:
            before = api.get(kind, namespace, name)
        except ApiStatusError as error:
            if error.reason != "NotFound":
                raise
            api.create(kind, namespace, annotated)
            _print(f"{kind.kubectl_prefix}/{name} created\n")
            continue
        last = json.loads((before["metadata"].get("annotations") or {}).get(_APPLIED, "{}"))
        after = api.patch(kind, namespace, name, _merge_patch(last, annotated))
        unchanged = before["metadata"]["resourceVersion"] == after["metadata"]["resourceVersion"]
        _print(f"{kind.kubectl_prefix}/{name} {'unchanged' if unchanged else 'configured'}\n")


def _merge_patch(last: Any, wanted: Any) -> Any:
    """Return `wanted` as a merge patch that also removes the fields that only `last` has."""
    if not (isinstance(last, dict) and isinstance(wanted, dict)):
        return wanted
    patch = {name: _merge_patch(last.get(name), each) for name, each in wanted.items()}
    return patch | {name: None for name in last if name not in wanted}


def create(api: Api, options: argparse.Namespace) -> None:
    if options.raw:
        _print(json.dumps(api.create_raw(options.raw, _read_objects(options)[0])))
        return
    for value in _read_objects(options):
        kind, namespace = _kind_and_namespace(value, options)
        created = api.create(kind, namespace, value)
        _print(f"{kind.kubectl_prefix}/{created['metadata']['name']} created\n")


def _read_objects(options: argparse.Namespace) -> list[Object]:
    if not options.filename:
        raise OcError("error: must specify one of -f and -k")
    text = sys.stdin.read() if options.filename == "-" else Path(options.filename).read_text()
    try:
        value = dict(json.loads(text))
    except (ValueError, TypeError) as error:
        raise OcError(f"error: error parsing {options.filename}: this stand-in reads JSON: {error}") from error
    return list(value["items"]) if value.get("kind") == "List" else [value]


def _kind_and_namespace(value: Object, options: argparse.Namespace) -> tuple[Kind, str]:
    group, _, version = str(value.get("apiVersion", "")).rpartition("/")
    kind = resolve_kind(f"{value.get('kind', '')}.{version}.{group}" if group else str(value.get("kind", "")))
    declared = value.get("metadata", {}).get("namespace", "")
    if options.namespace and declared and declared != options.namespace:
        raise OcError(
            f'error: the namespace from the provided object "{declared}" does not match the namespace '
            f"\"{options.namespace}\". You must pass '--namespace={declared}' to perform this operation."
        )
    return kind, (declared or options.namespace or "default") if kind.namespaced else ""


def _namespace(kind: Kind, options: argparse.Namespace) -> str:
    return "" if not kind.namespaced or options.all_namespaces else options.namespace or "default"


def _print(text: str) -> None:
    sys.stdout.write(text)
    sys.stdout.flush()
