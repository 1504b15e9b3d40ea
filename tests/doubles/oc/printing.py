"""Objects and tables on standard output, as kubectl writes them."""

import json
from typing import Any

from holdfast_emulator.machines.apiserver.kinds import Kind

_GAP, _MIN_WIDTH = 3, 6


def as_json(value: dict[str, Any]) -> str:
    """Format JSON as Go does, which escapes HTML's special characters."""
    text = json.dumps(value, indent=4, sort_keys=True, ensure_ascii=False)
    return text.replace("<", "\\u003c").replace(">", "\\u003e").replace("&", "\\u0026") + "\n"


def as_list(values: list[dict[str, Any]]) -> dict[str, Any]:
    return {"apiVersion": "v1", "items": values, "kind": "List", "metadata": {"resourceVersion": ""}}


def as_name(kind: Kind, value: dict[str, Any]) -> str:
    return f"{kind.kubectl_prefix}/{value['metadata']['name']}\n"


def as_table(tables: list[dict[str, Any]], *, wide: bool, namespaces: bool, headers: bool) -> str:
    """Format a table. Every column except the last is padded to its longest cell, or to a minimum width."""
    columns = [each for each in enumerate(tables[0]["columnDefinitions"]) if wide or not each[1].get("priority")]
    namespace_header = ["NAMESPACE"] if namespaces else []
    lines = [[*namespace_header, *(column["name"].upper() for _, column in columns)]] if headers else []
    for table in tables:
        for row in table.get("rows") or []:
            namespace_cell = [row["object"]["metadata"].get("namespace", "")] if namespaces else []
            lines.append([*namespace_cell, *(_cell(row["cells"][number]) for number, _ in columns)])
    widths = [
        max(_MIN_WIDTH, *(len(line[number]) + _GAP for line in lines))
        for number in range(len(lines[0]) if lines else 0)
    ]
    text = ""
    for line in lines:
        padded = [cell.ljust(width) for cell, width in zip(line[:-1], widths, strict=False)]
        text += "".join([*padded, line[-1]]) + "\n"
    return text


def _cell(value: Any) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    return "" if value is None else str(value)
