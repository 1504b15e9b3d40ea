"""Read template.yaml and replace its local paths with uploaded artifacts, as `sam package` does."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from holdfast.errors import InvalidInputError
from holdfast.runtime.workstation.project import SOURCE
from holdfast.version import build_id

BUCKET_PARAMETER = "ArtifactsBucket"
_BUCKET_DECLARATION = {
    "Type": "String",
    "AllowedPattern": "[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]",
    "Description": "Name of a bucket in this region that has the release's folders at its top.",
}
_INTERFACE = "AWS::CloudFormation::Interface"
PATH_PROPERTIES = {
    "AWS::Serverless::Function": "CodeUri",
    "AWS::Serverless::LayerVersion": "ContentUri",
    "AWS::Serverless::StateMachine": "DefinitionUri",
}


@dataclass(frozen=True)
class LocalPath:
    """A folder or file in the project that a resource refers to, for example in its CodeUri."""

    logical_id: str
    path: Path
    build_method: str | None


class _Loader(yaml.SafeLoader):
    """YAML with CloudFormation's short tags: `!Ref x` reads as {"Ref": "x"}."""


def _short_tag(loader: _Loader, suffix: str, node: yaml.Node) -> dict[str, Any]:
    value: Any
    if isinstance(node, yaml.ScalarNode):
        value = loader.construct_scalar(node)
    elif isinstance(node, yaml.SequenceNode):
        value = loader.construct_sequence(node, deep=True)
    else:
        value = loader.construct_mapping(node, deep=True)  # type: ignore[arg-type] # a MappingNode
    if suffix == "GetAtt" and isinstance(value, str):
        value = value.split(".", 1)
    return {suffix if suffix in ("Ref", "Condition") else f"Fn::{suffix}": value}


_Loader.add_multi_constructor("!", _short_tag)
# Keep dates as strings, as CloudFormation does (for example a policy's "2012-10-17").
_Loader.yaml_implicit_resolvers = {
    first: [pair for pair in pairs if pair[0] != "tag:yaml.org,2002:timestamp"]
    for first, pairs in yaml.SafeLoader.yaml_implicit_resolvers.items()
}


def read(path: Path) -> dict[str, Any]:
    try:
        content = yaml.load(path.read_text(), _Loader)  # noqa: S506 - a subclass of SafeLoader
    except yaml.YAMLError as error:
        raise InvalidInputError("template_invalid", f"{path} is not YAML: {error}") from error
    if not isinstance(content, dict) or not isinstance(content.get("Resources"), dict):
        raise InvalidInputError("template_invalid", f"{path} has no Resources")
    return content


def local_paths(template: Mapping[str, Any], folder: Path) -> Iterator[LocalPath]:
    """Yield the template's local paths. Raises `template_invalid` if one does not exist."""
    for logical_id, resource in template["Resources"].items():
        name = PATH_PROPERTIES.get(resource.get("Type"))
        value = resource.get("Properties", {}).get(name)
        if not isinstance(value, str) or value.startswith("s3://"):
            continue
        path = folder / value
        if not path.exists():
            raise InvalidInputError("template_invalid", f"{logical_id}.{name}: {path} does not exist")
        method = resource.get("Metadata", {}).get("BuildMethod")
        yield LocalPath(logical_id, path, method)


def with_build_id(template: Mapping[str, Any], folder: Path) -> dict[str, Any]:
    """Return a copy of the template whose output `Release`, if any, also names the build of the project in `folder`."""
    outputs = template.get("Outputs", {})
    if "Release" not in outputs:
        return dict(template)
    release = outputs["Release"] | {"Value": f"{outputs['Release']['Value']}+{build_id(folder / SOURCE)}"}
    return {**template, "Outputs": outputs | {"Release": release}}


def release_of(template: Mapping[str, Any]) -> str:
    return str(template.get("Outputs", {}).get("Release", {}).get("Value", ""))


def packaged(template: Mapping[str, Any], keys: Mapping[str, str]) -> bytes:
    """Return the template as JSON, with `keys` (by logical id) in a parameter's bucket instead of local paths."""
    resources = dict(template["Resources"])
    for logical_id, key in keys.items():
        resource = resources[logical_id]
        location = {PATH_PROPERTIES[resource["Type"]]: {"Bucket": {"Ref": BUCKET_PARAMETER}, "Key": key}}
        resources[logical_id] = {**resource, "Properties": resource["Properties"] | location}
    parameters = {BUCKET_PARAMETER: _BUCKET_DECLARATION, **template.get("Parameters", {})}
    result = {**template, "Parameters": parameters, "Resources": resources}
    if interface := template.get("Metadata", {}).get(_INTERFACE):
        groups = [{"Label": {"default": "Required"}, "Parameters": [BUCKET_PARAMETER]}, *interface["ParameterGroups"]]
        result["Metadata"] = template["Metadata"] | {_INTERFACE: interface | {"ParameterGroups": groups}}
    return json.dumps(result).encode()
