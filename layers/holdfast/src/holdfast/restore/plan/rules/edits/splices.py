"""Turn new values into the bytes that replace the old ones, for a step or for a printed command.

Manifests and kubeconfigs may be in any style of YAML or JSON that Kubernetes accepts, up to 64 KiB. In a kubeconfig,
only the current context counts. Comments and all other settings stay as they are. On K3s and RKE2, the edits replace
whole addresses in the server's configuration and service files.
"""

import json
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

import yaml

from holdfast.formats.node_output.redacted import digest
from holdfast.models.settings import Setting, SettingsFile

_PLAIN = re.compile(r"(--|/)?\w[\w./:=,;#@\[\]-]*[\w/\]=]", re.ASCII)


@dataclass(frozen=True)
class FileEdit:
    """New values for a file's settings."""

    file: SettingsFile
    values: Mapping[Setting, str]

    @property
    def splices(self) -> list[tuple[int, int, str]]:
        """(start, end, text) in the file's order. Aliases share their anchor's place, which is written once."""
        places = {(each.start, each.end, each.name if each.value is None else ""): each for each in self.values}
        return [(each.start, each.end, written(each, self.values[each])) for _, each in sorted(places.items())]

    def describe(self) -> Iterator[str]:
        changes = (f"{each.name}: {each.value or '(none)'} → {new or '(none)'}" for each, new in self.values.items())
        return (f"{self.file.path}: {each}" for each in dict.fromkeys(changes))


def combined(edits: Iterable[FileEdit]) -> tuple[FileEdit, ...]:
    """Return one edit for each file that changes. Of two values for a setting, the later one wins."""
    by_file: dict[SettingsFile, dict[Setting, str]] = {}
    for edit in edits:
        by_file.setdefault(edit.file, {}).update(edit.values)
    changed = {file: {each: new for each, new in by_file[file].items() if new != each.value} for file in by_file}
    return tuple(FileEdit(file, values) for file, values in changed.items() if values)


def written(setting: Setting, value: str) -> str:
    """Return the text for a value: in the setting's own style, or in quotes if it needs them."""
    text = setting.prefix + value
    if (setting.style, setting.lead, value) == ("raw", " ", ""):
        return "="  # after a blank, the flag would take the next one for its value
    if setting.style == "'":
        text = "'" + text.replace("'", "''") + "'"
    elif setting.style != "raw" and not (setting.style == "plain" and _is_plain(text)):
        text = json.dumps(text)
    return setting.lead + text + setting.trail


def _is_plain(text: str) -> bool:
    """Kubernetes also takes 1e3 for a number."""
    return bool(_PLAIN.fullmatch(text)) and not re.fullmatch(r"[0-9][\w-]*", text) and yaml.safe_load(text) == text


def edits_variable(edits: Iterable[FileEdit]) -> str:
    """Return the variable `edits` of node_scripts/edits.sh."""
    lines = []
    for edit in edits:
        splices = (f"{start} {end} ={_as_word(text)}" for start, end, text in edit.splices)
        lines.append(" ".join((_as_word(edit.file.path), edit.file.digest, _digest_after(edit), *splices)))
    return "\n".join(lines)


def _digest_after(edit: FileEdit) -> str:
    """The new texts and the new size show that an earlier attempt has applied the edit."""
    parts, shift = [], 0
    for start, end, text in edit.splices:
        parts.append((start + shift, text))
        shift += len(text) - (end - start)
    return digest(parts, edit.file.size + shift)


def _as_word(text: str) -> str:
    return _escaped(text).replace(" ", r"\0040")


def _escaped(text: str) -> str:
    return text.translate({ord("\\"): r"\\", ord("\n"): r"\n", ord("\r"): r"\r", ord("\t"): r"\t"})


def edit_command(edit: FileEdit) -> str:
    """Return a line for a terminal that does what node_scripts/edits.sh does, and fails if the file has changed."""
    pieces, at = [], 0
    for start, end, text in edit.splices:
        pieces += [f'head -c {start} "$f" | tail -c +{at + 1}'] if start > at else []
        pieces += [f"printf %b {shlex.quote(_escaped(text))}"] if text else []
        at = end
    ranges, _, expected = edit.file.digest.partition(":")
    steps = (
        f'f=$(readlink -f {shlex.quote(edit.file.path)}) && new="${{f%/*}}/.holdfast.new"',
        f"awk -v 'ORS=\\r' 1 \"$f\" | cut -b {ranges} | sha256sum | grep -q ^{expected}",
        'cp -p "$f" "$new"',
        f'{{ {" && ".join(pieces)} && tail -c +{at + 1} "$f"; }} >"$new"',
        'mv -f "$new" "$f"',
    )
    stop = "STOP: $f has changed, or cannot be written. Ask Holdfast for the commands again"
    return f'{{ {" && ".join(steps)} || {{ echo "{stop}" >&2; false; }}; }}'
