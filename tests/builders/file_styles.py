"""Manifests and kubeconfigs as other programs and people save them."""

import json
import random
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import yaml

_PATTERNS = ("etc/kubernetes/manifests/*.yaml", "etc/kubernetes/*.conf", "var/lib/kubelet/config.yaml")


def _dump(value: Any, **style: Any) -> str:
    return str(yaml.safe_dump(value, sort_keys=False, **style))


def _with_scalars(value: Any, style: str, *, has_aliases: bool = False) -> str:
    """Give flags and URLs this style. With aliases, a repeated address or path refers to its first use."""

    class Dumper(yaml.SafeDumper):
        def ignore_aliases(self, data: Any) -> bool:
            return not (has_aliases and isinstance(data, str) and data.startswith(("/", "1", "system:")))

    def represent(dumper: Dumper, text: str) -> yaml.Node:
        return dumper.represent_scalar("tag:yaml.org,2002:str", text, style if text.startswith(("-", "http")) else None)

    def shared(each: Any) -> Any:
        if isinstance(each, dict):
            return {name: shared(item) for name, item in each.items()}
        return list(map(shared, each)) if isinstance(each, list) else seen.setdefault(repr(each), each)

    seen: dict[str, Any] = {}
    Dumper.add_representer(str, represent)
    return yaml.dump(shared(value), Dumper=Dumper, sort_keys=False)


STYLES: dict[str, Callable[[Any], str]] = {
    "block": _dump,
    "indented": partial(_dump, indent=4, explicit_start=True),
    "Ansible": partial(_dump, default_flow_style=None),
    "Ruby": partial(_with_scalars, style='"'),
    "folded": partial(_with_scalars, style=">"),
    "aliases": partial(_with_scalars, style="", has_aliases=True),
    "flow": lambda value: "---\n" + _dump(value, default_flow_style=True),
    "double quotes": partial(_dump, default_style='"', width=1000),
    "single quotes": partial(_dump, default_style="'"),
    "Windows": lambda value: "\ufeff" + _dump(value).replace("\n", "\r\n\r\n"),
    "comments": lambda value: "# geändert\n" + _dump(value).replace("\n", "\t# server: it's {old\n"),
    "blank before colons": lambda value: _dump(value).replace(": ", " : ").replace(":\n", " :\n"),
    "second document": lambda value: _dump(value) + "---\n",
    "JSON": partial(json.dumps, indent=2),
    "JSON with tabs": partial(json.dumps, indent="\t"),
    "compact JSON": partial(json.dumps, separators=(",", ":")),
}


def with_shuffled_keys(value: Any, generator: random.Random) -> Any:
    if isinstance(value, dict):
        return {name: with_shuffled_keys(value[name], generator) for name in generator.sample(list(value), len(value))}
    return [with_shuffled_keys(each, generator) for each in value] if isinstance(value, list) else value


def kubeadm_files(root: Path) -> list[Path]:
    return sorted(file for pattern in _PATTERNS for file in root.glob(pattern))


def restyle(root: Path, style: str, seed: int = 0) -> None:
    """Save a node's files again. admin.conf also gets another cluster, as `kubectl config` sorts it in."""
    for file in kubeadm_files(root):
        value = yaml.safe_load(file.read_text())
        if file.name == "admin.conf":
            value["clusters"].insert(0, {"name": "dev", "cluster": {"server": "https://dev.example"}})
            value["users"].insert(0, {"name": "dev", "user": {"token": "swordfish"}})
            value["contexts"].insert(0, {"name": "dev", "context": {"cluster": "dev", "user": "dev"}})
        saved = file.with_name(".saved")
        saved.write_text(STYLES[style](with_shuffled_keys(value, random.Random(seed))))
        saved.replace(file)
