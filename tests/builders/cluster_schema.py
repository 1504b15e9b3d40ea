"""Print the JSON schema of a cluster file, for `make cluster-schema`.

The model's schema describes a parsed file. This adds the other forms in which a file may be written, and takes each
field's description from the manual's tables.
"""

import json
import re
import sys
from collections.abc import Iterator
from typing import Any

from builders.manual_samples import DOCS
from holdfast.models.cluster import ClusterSpec

type Schema = dict[str, Any]

# The sections that `true`, `false` or a word can replace.
_SWITCHES = (("ClusterSpec", "continuous"), ("ClusterSpec", "drill"), ("ContinuousSpec", "notice_deletions"))
# The durations that can be a number of seconds.
_DURATIONS = (("ContinuousSpec", "every"), ("ContinuousSpec", "keep"), ("NoticeDeletionsSpec", "within"))
# For an optional field with a validator, pydantic leaves its own names for the bounds.
_BOUNDS = {"ge": "minimum", "le": "maximum"}


def schema_text() -> str:
    cluster = ClusterSpec.model_json_schema()
    models = cluster.pop("$defs") | {"ClusterSpec": cluster}
    _describe(cluster, "", models, _meanings())
    _accept_other_forms(models)
    reference = {"$ref": "#/$defs/ClusterSpec"}
    schema = {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Holdfast cluster file",
        "if": {"type": "object", "required": ["cluster"]},  # the output of `cluster show`
        "then": {"properties": {"cluster": reference}},
        "else": reference,
        "$defs": models,
    }
    return json.dumps(schema, indent=2) + "\n"


def _accept_other_forms(models: dict[str, Schema]) -> None:
    for model in models.values():
        for field in model["properties"].values():
            for form in (field, *field.get("anyOf", ())):
                if form.get("type") == "integer":  # also in quotes, or with a unit
                    form["type"] = ["integer", "string"]
                    form |= {keyword: form.pop(name) for name, keyword in _BOUNDS.items() if name in form}
    for model_name, name in _DURATIONS:
        models[model_name]["properties"][name]["type"] = ["string", "integer"]
    for model_name, name in _SWITCHES:
        field = models[model_name]["properties"][name]
        section = field.pop("anyOf")[0] if "anyOf" in field else {"$ref": field.pop("$ref")}
        field["anyOf"] = [section, {"type": ["boolean", "string", "integer", "null"]}]
    models["ContinuousSpec"]["properties"]["enabled"] = {"type": "boolean", "description": "`false` turns it off."}


def _describe(model: Schema, prefix: str, models: dict[str, Schema], meanings: dict[str, str]) -> None:
    """A model that several fields share is described as the first of them."""
    if kind := model["properties"].get("kind", {}).get("const"):
        prefix = f"{kind} "
    for name, field in model["properties"].items():
        if meaning := meanings.get(prefix + name):
            field.setdefault("description", meaning)
        for section in re.findall(r'"\$ref": "#/\$defs/(\w+)"', json.dumps(field)):
            _describe(models[section], f"{prefix}{name}.", models, meanings)


def _meanings() -> dict[str, str]:
    """Return the descriptions by path, such as "schedule.cron", or "ssh nodes.host" for a transport's field."""
    cluster, _, own_snapshots = _page("cluster").partition("\n## Snapshots that")
    tables = {"": cluster, "storage.": _page("storage"), "own_snapshots.": own_snapshots}
    meanings = {prefix + name: text for prefix, page in tables.items() for name, text in _rows(page)}
    for name, text in _rows(_page("retention")):
        meanings[f"retention.{name}"] = meanings[f"retention.manual.{name}"] = f"Keep {text}."
    return meanings


def _page(name: str) -> str:
    return (DOCS / f"reference/{name}.md").read_text()


def _rows(page: str) -> Iterator[tuple[str, str]]:
    for row in re.findall(r"^\| (`.*) \|$", page, re.MULTILINE):
        cells = row.split(" | ")
        names, text = re.findall("`(.+?)`", cells[0]), re.sub(r"\[(.+?)\]\(.+?\)", r"\1", cells[-1])
        if len(cells) == 4:  # the transports' table starts with the kind
            names = [f"{names[0]} {cells[1].strip('`')}"]
        for name in names:
            yield name, text


if __name__ == "__main__":
    sys.stdout.write(schema_text())
