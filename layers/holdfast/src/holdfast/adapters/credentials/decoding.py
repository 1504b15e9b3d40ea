"""Decode a secret into a dictionary, regardless of how it was saved.

The secret may be JSON or YAML, with or without a byte-order mark. It may be quoted twice or base64-encoded. It may also
be wrapped in a Kubernetes Secret or in AWS CLI output.

Errors are deliberately raised outside `except` blocks: json and yaml keep the rejected input, and exception chaining
would leak it into logs.
"""

import binascii
import json
from base64 import b64decode

import yaml

from holdfast.adapters.credentials.failures import SecretFormat, secret_malformed

# How many nested wrappers to remove (quoting, base64, a Secret or AWS CLI output). No real secret has more.
_MAX_LAYERS = 6
# A byte-order mark, and what its UTF-8 bytes become when they are decoded with a Windows code page.
_BOMS = ("\ufeff", "\u00ef\u00bb\u00bf")


def decode_secret(name: str, text: str, secret_format: SecretFormat) -> dict[str, object]:
    """Decode the secret. Raises `secret_malformed` if it is not an object."""
    fields = find_object(text)
    if fields is None:
        raise secret_malformed(name, _diagnose(text), secret_format)
    return fields


def find_object(text: str, layers: int = _MAX_LAYERS) -> dict[str, object] | None:
    if not layers:
        return None
    text = strip_boms(text)
    value = _parse(text)
    if isinstance(value, dict):
        secret_string = value.get("SecretString")  # output of `aws secretsmanager get-secret-value`
        return (
            find_object(secret_string, layers - 1)
            if isinstance(secret_string, str)
            else _unpack_kubernetes_secret(value)
        )
    inner = value if value is not None and value != text else _from_base64(text)
    return find_object(inner, layers - 1) if inner else None


def strip_boms(text: str) -> str:
    """Strip surrounding whitespace and byte-order marks."""
    text = text.strip()
    for mark in _BOMS:
        text = text.removeprefix(mark).strip()
    return text


def decode_text(data: bytes) -> str | None:
    """Decode bytes according to their byte-order mark, or as UTF-8.

    Returns None for any other encoding, because guessing a code page could corrupt a passphrase.
    """
    is_utf16 = data[:2] in (b"\xff\xfe", b"\xfe\xff")
    try:
        return data.decode("utf-16" if is_utf16 else "utf-8-sig")
    except UnicodeDecodeError:
        return None


def _parse(text: str) -> dict[str, object] | str | None:
    """Parse the text as JSON, or else as YAML.

    JSON comes first because JSON with tabs is invalid YAML. It is parsed non-strictly, to accept pasted multi-line PEM.
    """
    for load in (_json, _yaml):
        try:
            value = load(text)
        except ValueError, RecursionError, yaml.YAMLError:
            continue
        if isinstance(value, dict | str):
            return value
    return None


def _json(text: str) -> object:
    return json.loads(text, strict=False)


def _yaml(text: str) -> object:
    value = yaml.safe_load(text)
    # Reject JSON whose quotes were stripped by a shell: YAML would read {ca:x} as a key without a value.
    return None if isinstance(value, dict) and value and not any(value.values()) else value


def _from_base64(text: str) -> str | None:
    try:
        return decode_text(b64decode("".join(text.split()), validate=True))
    except binascii.Error, ValueError:
        return None


def _unpack_kubernetes_secret(value: dict[str, object]) -> dict[str, object]:
    """Decode the values in `kubectl get secret -o json` output; return any other object unchanged."""
    items = value.get("items")
    if value.get("kind") == "List" and isinstance(items, list) and len(items) == 1 and isinstance(items[0], dict):
        value = items[0]
    if value.get("kind") != "Secret":
        return value
    data, plain = value.get("data"), value.get("stringData")
    encoded = data if isinstance(data, dict) else {}
    # Non-UTF-8 values stay encoded; the PEM reader accepts base64 too.
    texts = {key: (_from_base64(each) or each) if isinstance(each, str) else each for key, each in encoded.items()}
    return texts | (plain if isinstance(plain, dict) else {})


def _diagnose(text: str) -> str:
    """Explain why parsing failed, with line and column, without quoting the text."""
    text = strip_boms(text)
    if not text:
        return "it is empty"
    before_pem = text.partition("-----BEGIN")[0]
    if before_pem != text and "{" not in before_pem and ":" not in before_pem:
        return "it is bare PEM instead of JSON"
    if text.startswith("{") and '"' not in text:
        return (
            "the JSON has no quotes, probably because the shell stripped them; save it to a file and pass file://FILE"
        )
    syntax, (line, column) = (
        ("JSON", _json_error_position(text)) if "{" in before_pem else ("YAML", _yaml_error_position(text))
    )
    return f"invalid {syntax} at line {line}, column {column}" if line else "it is not a JSON or YAML object"


def _json_error_position(text: str) -> tuple[int, int]:
    try:
        _json(text)
    except json.JSONDecodeError as error:
        return error.lineno, error.colno
    except ValueError, RecursionError:
        return 0, 0
    return 0, 0


def _yaml_error_position(text: str) -> tuple[int, int]:
    try:
        yaml.safe_load(text)
    except yaml.MarkedYAMLError as error:
        if error.problem_mark is not None:
            return error.problem_mark.line + 1, error.problem_mark.column + 1
    except ValueError, RecursionError, yaml.YAMLError:
        return 0, 0
    return 0, 0
