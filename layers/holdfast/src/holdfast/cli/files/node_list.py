"""Replace the nodes, the workers or the transport in a cluster file, and leave the rest of its text as it is."""

import json
import re
from collections.abc import Mapping, Sequence
from itertools import pairwise
from pathlib import Path

import yaml

from holdfast.cli.files.atomic_write import write_atomically
from holdfast.cli.files.spec_file import parse_cluster_spec
from holdfast.errors import InvalidInputError, PermanentError


def with_node_list(text: str, name: str, nodes: Sequence[Mapping[str, object]]) -> str:
    """Return the text with other `transport.nodes`. Raises the same errors as `parse_cluster_spec`."""
    _, old = _transport_and_nodes(text, name)
    if old.flow_style:
        updated = text[: old.start_mark.index] + json.dumps(nodes) + text[old.end_mark.index :]
    else:
        updated = _with_block_list(text, old, nodes)
    parse_cluster_spec(updated, name)
    return updated


def with_worker_list(text: str, name: str, workers: Sequence[Mapping[str, object]]) -> str:
    """Return the text with other `transport.workers`. Raises the same errors as `with_node_list`."""
    transport, nodes = _transport_and_nodes(text, name)
    old = _value(transport, "workers")
    if not (workers or old):
        return text
    if old is None and transport.flow_style:
        updated = f'{text[: _end(nodes)]}, "workers": {json.dumps(workers)}{text[_end(nodes) :]}'
    elif old is None:
        indent = _next_line(text, transport)
        lines = yaml.safe_dump({"workers": workers}, sort_keys=False).splitlines()
        end = _line_end(text, _end(nodes))
        updated = text[:end] + "".join(indent + line for line in lines) + text[end:]
    elif isinstance(old, yaml.SequenceNode) and workers and not old.flow_style:
        updated = _with_block_list(text, old, workers)
    else:
        key = next(key for key, value in transport.value if value is old)
        updated = f"{text[: key.end_mark.index]}: {json.dumps(workers)}{text[_end(old) :]}"
    parse_cluster_spec(updated, name)
    return updated


def with_ssh_paths(text: str, name: str, paths: Mapping[str, str]) -> str:
    """Return the text with only these of `ssh_config` and `identity`. Raises the same errors as `with_node_list`."""
    transport, _ = _transport_and_nodes(text, name)
    before = yaml.safe_load(yaml.serialize(transport))
    fields = {key: value for key, value in before.items() if key not in ("ssh_config", "identity")} | dict(paths)
    if fields == before:
        return text
    begin, end = transport.start_mark.index, _line_end(text, _end(transport))
    updated = text[:begin] + _updated_node(text, transport, begin, end, fields) + text[end:]
    parse_cluster_spec(updated, name)
    return updated


def with_transport(text: str, name: str, fields: Mapping[str, object]) -> str:
    """Return the text with another `transport`. Raises the same errors as `with_node_list`."""
    old = _transport(text)
    if not isinstance(old, yaml.MappingNode):
        raise _not_updatable(name, "transport is not a plain mapping")
    new = json.dumps(fields)
    if not old.flow_style:
        indent = _next_line(text, old)
        new = indent.join(yaml.safe_dump(dict(fields), sort_keys=False).splitlines())
    updated = text[: old.start_mark.index] + new + text[len(text[: _end(old)].rstrip()) :]
    parse_cluster_spec(updated, name)
    return updated


def _transport(text: str) -> yaml.Node | None:
    try:
        root = yaml.compose(text, yaml.SafeLoader)
    except yaml.YAMLError:
        return None
    return _value(_value(root, "cluster") or root, "transport")  # `cluster show` wraps the fields


def _not_updatable(name: str, reason: str) -> InvalidInputError:
    return InvalidInputError(
        "cluster_spec_invalid",
        f"{name}: {reason} in a single document, so it cannot be updated",
        hint="Move the file away and run the command again, which then starts from the registered cluster.",
    )


def _transport_and_nodes(text: str, name: str) -> tuple[yaml.MappingNode, yaml.SequenceNode]:
    transport = _transport(text)
    nodes = _value(transport, "nodes")
    if not (isinstance(transport, yaml.MappingNode) and isinstance(nodes, yaml.SequenceNode)):
        raise _not_updatable(name, "transport.nodes is not a plain list")
    return transport, nodes


def _with_block_list(text: str, old: yaml.SequenceNode, nodes: Sequence[Mapping[str, object]]) -> str:
    """A node's text begins with the line break after its predecessor, so it has the comments above it."""
    indent = _next_line(text, old)
    start = len(text[: text.rfind("\n", 0, old.start_mark.index)].removesuffix("\r"))
    bounds = [start, *(_line_end(text, _end(each)) for each in old.value)]
    former = {
        name.value: (each, begin, end)
        for each, (begin, end) in zip(old.value, pairwise(bounds), strict=True)
        if (name := _value(each, "name"))
    }
    parts = []
    for node in nodes:
        if node["name"] in former:
            parts.append(_updated_node(text, *former[node["name"]], node))
        else:
            parts += [indent + line for line in yaml.safe_dump([node], sort_keys=False).splitlines()]
    return text[:start] + "".join(parts) + text[bounds[-1] :]


def _updated_node(text: str, old: yaml.MappingNode, begin: int, end: int, node: Mapping[str, object]) -> str:
    """Return a node's text with the new values. A field that is rewritten keeps its comments, above it."""
    if old.flow_style:
        return text[begin : old.start_mark.index] + json.dumps(node) + text[old.end_mark.index : end]
    indent, result, done = _next_line(text, old), "", begin
    for key, value in old.value:
        if yaml.safe_load(yaml.serialize(value)) == node.get(key.value):
            continue
        stop = len(text[: _end(value)].rstrip())
        lines = re.findall(r"(?<=\s)#[^\r\n]*", text[key.start_mark.index : stop])
        lines += [f"{key.value}: {json.dumps(node[key.value])}"] if key.value in node else []
        result, done = result + text[done : key.start_mark.index] + indent.join(lines), stop
    added = (f"{indent}{name}: {json.dumps(value)}" for name, value in node.items() if not _value(old, name))
    return result + text[done:end] + "".join(added)


def _next_line(text: str, node: yaml.Node) -> str:
    """Return the file's kind of line break, followed by the node's indentation."""
    newline = "\r\n" if "\r\n" in text else "\n"
    return newline + " " * int(node.start_mark.column)


def _line_end(text: str, index: int) -> int:
    """A block scalar ends after its line break."""
    index = len(text[:index].rstrip())
    return index + len(re.split(r"[\r\n]", text[index:], maxsplit=1)[0])


def replace_file(path: Path, text: str) -> None:
    """Write the file atomically, keeping its mode and any link to it. Raises PermanentError `file_failed`."""
    try:
        path.resolve().parent.mkdir(parents=True, exist_ok=True)
        write_atomically(path, text)
    except OSError as error:
        hint = "check the directory, its permissions and the free disk space"
        raise PermanentError("file_failed", f"{path}: {error.strerror}", hint=hint) from error


def _value(mapping: yaml.Node | None, key: str) -> yaml.Node | None:
    pairs = mapping.value if isinstance(mapping, yaml.MappingNode) else ()
    return next((value for name, value in pairs if name.value == key), None)


def _end(node: yaml.Node) -> int:
    """A block's own end mark comes after the comments that follow it."""
    if isinstance(node, yaml.CollectionNode) and not node.flow_style:
        return _end(node.value[-1][1] if isinstance(node, yaml.MappingNode) else node.value[-1])
    return int(node.end_mark.index)
