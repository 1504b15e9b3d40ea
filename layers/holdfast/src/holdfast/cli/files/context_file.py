"""The contexts file, which gives a name to each Holdfast installation. It contains no secrets.

    current = prod

    [prod]
    stack = holdfast
    profile = prod-admin
    region = eu-west-1

Users also edit this file, so changes are made line by line, preserving comments and blank lines.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, fields
from urllib.parse import urlsplit

from holdfast.cli.files.yaml_text import normalize_text
from holdfast.errors import InvalidInputError

_HEADER = re.compile(r"\s*\[\s*([^]]*?)\s*]\s*(?:[#;].*)?")
_PAIR = re.compile(r"\s*([\w-]+)\s*[=:]\s*(.*?)\s*(?:\s[#;].*)?")
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")
_CURRENT = "current"


@dataclass(frozen=True)
class NamedContext:
    """A context's settings. A setting that is None falls back to its default."""

    stack: str | None = None
    profile: str | None = None
    region: str | None = None
    endpoint_url: str | None = None
    data: str | None = None


FIELDS = tuple(field.name for field in fields(NamedContext))


@dataclass(frozen=True)
class Contexts:
    """All named contexts. `current` is "" if none is selected."""

    named: Mapping[str, NamedContext]
    current: str = ""

    def get(self, name: str) -> NamedContext:
        """Return the named context. Raises InvalidInputError `context_unknown`."""
        if name not in self.named:
            known = ", ".join(sorted(self.named)) or "none"
            hint = "holdfast context add NAME --data FOLDER. For a stack: holdfast context add NAME --stack STACK"
            raise InvalidInputError("context_unknown", f"unknown context {name}; known contexts: {known}", hint=hint)
        return self.named[name]


def parse_contexts(text: str, filename: str = "contexts") -> Contexts:
    """Parse the file. `filename` is its name in error messages.

    Raises InvalidInputError `contexts_invalid` with the line number. Unknown settings are errors, because ignoring one
    could select the wrong region.
    """
    sections: dict[str, dict[str, str]] = {}
    current, section = "", ""
    for number, line in enumerate(_lines(text), start=1):
        if not line.strip() or line.lstrip().startswith(("#", ";")):
            continue
        if header := _HEADER.fullmatch(line):
            section = header[1]
            if section in sections:
                raise _invalid(f"{filename}:{number}", f"[{section}] is defined twice")
            _check_name(section)
            sections[section] = {}
            continue
        pair = _PAIR.fullmatch(line)
        key = pair[1].lower().replace("-", "_") if pair else ""
        value = pair[2].strip("\"'") if pair else ""
        if not section and key == _CURRENT:
            current = value
        elif section and key in FIELDS and value:
            sections[section][key] = value
        elif pair and key in FIELDS:
            problem = "has no value" if section else "must be in a [NAME] section"
            raise _invalid(f"{filename}:{number}", f"{pair[1]} {problem}")
        else:
            raise _invalid(
                f"{filename}:{number}",
                f"unknown setting {pair[1]}" if pair else "expected [NAME] or SETTING = VALUE",
            )
    return Contexts({name: NamedContext(**values) for name, values in sections.items()}, current)


def add_context(text: str, name: str, context: NamedContext, *, replace: bool = False) -> str:
    """Return the text with the context added.

    Raises InvalidInputError `context_exists`, `context_name_invalid` or `endpoint_invalid`.
    """
    _check_name(name)
    if "@" in urlsplit(context.endpoint_url or "").netloc:
        raise InvalidInputError(
            "endpoint_invalid", "the endpoint URL contains a password, and contexts must not contain secrets"
        )
    if context.data and (context.stack or context.endpoint_url):
        raise InvalidInputError(
            "context_contradicted", "a context has either a data folder or a stack", hint="omit one"
        )
    if context.data and (context.data.strip("\"' ") != context.data or re.search(r"\s[#;]|[\r\n]", context.data)):
        problem = f"the contexts file cannot hold the path {context.data!r}"
        raise InvalidInputError("input_invalid", problem, hint="pass a symbolic link to the folder")
    if name in parse_contexts(text).named:
        if not replace:
            raise InvalidInputError(
                "context_exists", f"context {name} already exists", hint="to change it, pass --replace"
            )
        text = _without_section(text, name)
    values = ((field, getattr(context, field)) for field in FIELDS)
    section = [f"[{name}]", *(f"{field} = {value}" for field, value in values if value)]
    before = "\n".join(_lines(text)).rstrip("\n")
    return (f"{before}\n\n" if before else "") + "\n".join(section) + "\n"


def remove_context(text: str, name: str) -> str:
    """Return the text without the context. Raises InvalidInputError `context_unknown`."""
    contexts = parse_contexts(text)
    contexts.get(name)
    text = _without_section(text, name)
    return use_context(text, "") if contexts.current == name else text


def use_context(text: str, name: str) -> str:
    """Return the text with `name` as the current context ("" for none). Raises InvalidInputError `context_unknown`."""
    if name:
        parse_contexts(text).get(name)
    lines = _lines(text)
    first_header = next((index for index, line in enumerate(lines) if _HEADER.fullmatch(line)), len(lines))
    preamble = [line for line in lines[:first_header] if not re.match(rf"\s*{_CURRENT}\s*[=:]", line, re.IGNORECASE)]
    current = [f"{_CURRENT} = {name}"] if name else []
    if current and not any(line.strip() for line in preamble):
        preamble = [""]
    return "\n".join((*current, *preamble, *lines[first_header:])).strip("\n") + "\n"


def _without_section(text: str, name: str) -> str:
    """Remove a section, keeping the comments directly above the next one."""
    lines = _lines(text)
    headers = [(index, header[1]) for index, line in enumerate(lines) if (header := _HEADER.fullmatch(line))]
    begin = next(index for index, header in headers if header == name)
    end = next((index for index, _ in headers if index > begin), len(lines))
    while end < len(lines) and end - 1 > begin and lines[end - 1].lstrip().startswith(("#", ";")):
        end -= 1
    return "\n".join((*lines[:begin], *lines[end:]))


def _lines(text: str) -> list[str]:
    return normalize_text(text).split("\n")


def _check_name(name: str) -> None:
    if not _NAME.fullmatch(name):
        hint = "use at most 63 letters, digits, dots, hyphens and underscores, for example prod-eu"
        raise InvalidInputError("context_name_invalid", f"{name!r} is not a valid context name", hint=hint)


def _invalid(location: str, message: str) -> InvalidInputError:
    return InvalidInputError("contexts_invalid", f"{location}: {message}", hint=f"valid settings: {', '.join(FIELDS)}")
