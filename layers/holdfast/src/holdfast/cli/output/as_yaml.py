"""Print the values of `-o json` as YAML, in a form that kubectl and YAML 1.1 and 1.2 parsers read the same way."""

import re
from typing import Any

import yaml

from holdfast.cli.output.text import json_text

# PyYAML quotes only what it would itself read as another type. For kubectl, y and n are booleans too, and there are
# more forms of numbers: 1e5, 0o17, -.5, +_1. (Source: go-yaml v2 `resolve.go`.)
_AMBIGUOUS = re.compile(r"[-+._]*[0-9]|[yYnN]$")


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, _data: Any) -> bool:
        return True


def _represent_str(dumper: yaml.SafeDumper, value: str) -> yaml.ScalarNode:
    style = "|" if "\n" in value else "'" if _AMBIGUOUS.match(value) else None
    return dumper.represent_scalar("tag:yaml.org,2002:str", value, style=style)


_Dumper.add_representer(str, _represent_str)


def yaml_text(value: Any) -> str:
    # allow_unicode keeps non-ASCII text readable, but also leaves some control characters unescaped. Turn it off if
    # the value contains a control character. json_text is used to detect one, because it writes them as \u….
    is_printable = "\\u" not in json_text(value)
    return yaml.dump(value, Dumper=_Dumper, sort_keys=False, allow_unicode=is_printable, width=float("inf"))
