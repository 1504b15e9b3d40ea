"""Recognize secret material inside a string, in time proportional to its length."""

import base64
import re
from typing import Any

_PRIVATE_KEY = r"PRIVATE KEY(?: BLOCK)?-----(?:\s|\\{1,8}[rn]){1,80}(?:[A-Za-z0-9+/]{40}|Proc-Type|Version)"
_MIN_BASE64 = 80  # no encoded key is shorter
_BASE64 = rf"(?<![A-Za-z0-9+/])[A-Za-z0-9+/]{{{_MIN_BASE64},}}"
_SPACE = r"\s+|\\{1,8}[rn]"
_SECRET_KIND = r"""kind[\\"' ]*+:[\\"'\s]*+Secret(?:List)?\b"""  # noqa: S105 - a pattern, not a password
_SECRET_DATA = r"""(?:\b|\\n)(?:data|stringData)[\\"' ]*+:"""  # noqa: S105
_MAX_DEPTH = 100


def has_private_key(text: str, encodings: int = 2) -> bool:
    """Return whether the text has a private key in PEM format, below at most `encodings` layers of base64.

    A kubeconfig in a ConfigMap's binaryData has two layers.
    """
    if re.search(_PRIVATE_KEY, text):
        return True
    if not encodings or len(text) < _MIN_BASE64:
        return False
    runs = re.findall(_BASE64, re.sub(_SPACE, "", text))
    # A run may begin with a word that precedes the encoded data, so try every alignment.
    aligned = (run[start : len(run) - (len(run) - start) % 4] for run in runs for start in range(4))
    return any(has_private_key(base64.b64decode(each).decode("latin-1"), encodings - 1) for each in aligned)


def _in_base64(text: str) -> list[str]:
    """Return what base64 makes of the text at each of the three alignments, whatever surrounds it."""
    encoded = (base64.b64encode(bytes(shift) + text.encode()).decode().rstrip("=") for shift in range(3))
    return [each[start:-1] for start, each in zip((0, 2, 3), encoded, strict=True)]


_KEY_LABELS = ["PRIVATE KEY", *_in_base64("PRIVATE KEY")]
_KEY_LABELS += [twice for once in _KEY_LABELS[1:] for twice in _in_base64(once)]


def mentions_secrets(text: str) -> bool:
    """Return whether JSON text has the label of a private key, or the kind Secret. This test is fast but rough."""
    return any(label in text for label in _KEY_LABELS) or ("Secret" in text and bool(re.search(_SECRET_KIND, text)))


def _has_secret_values(obj: dict[Any, Any]) -> bool:
    """Return whether a mapping is a Secret or SecretList with content, as opposed to a reference to one."""
    match obj:
        case {"apiVersion": version} if version != "v1":
            return False
        case {"kind": "Secret"}:
            return bool(obj.get("data") or obj.get("stringData"))
        case {"kind": "SecretList"}:
            return bool(obj.get("items"))
    return False


def has_secret_manifest(text: str, quotings: int = 3) -> bool:
    """Return whether YAML or JSON text has a Secret with values, also inside its own strings.

    Text that cannot be parsed, such as a Helm template, counts if it has both the kind and a data field.
    """
    if "Secret" not in text or not (re.search(_SECRET_KIND, text) and re.search(_SECRET_DATA, text)):
        return False
    import yaml

    try:
        return not quotings or _parses_to_secret(text, quotings)
    except yaml.YAMLError:
        return True


def _parses_to_secret(text: str, quotings: int) -> bool:
    """Read the parser's events, because loading would expand aliases and recurse without a limit."""
    import yaml

    open_nodes: list[list[str]] = [[]]  # the children so far; a collection or alias is "*", or "" if it is empty
    for event in yaml.parse(text.encode(errors="replace"), getattr(yaml, "CBaseLoader", yaml.BaseLoader)):
        if isinstance(event, yaml.CollectionStartEvent):
            open_nodes.append([])
            if len(open_nodes) > _MAX_DEPTH:
                return True
        elif isinstance(event, yaml.CollectionEndEvent):
            children = open_nodes.pop()
            pairs = zip(children[::2], children[1::2], strict=False)
            if isinstance(event, yaml.MappingEndEvent) and _has_secret_values(dict(pairs)):
                return True
            open_nodes[-1].append("*" if children else "")
        elif isinstance(event, yaml.ScalarEvent):
            if open_nodes[-1][-1:] != ["description"] and has_secret_manifest(event.value, quotings - 1):
                return True
            open_nodes[-1].append(event.value)
        elif isinstance(event, yaml.AliasEvent):
            open_nodes[-1].append("*")
    return False
