"""Runs the commands of a page of the manual, and compares their output with the page's samples.

Commands are the lines that start with `$ ` in `console` blocks. A comment such as `<!-- disaster quorum -->` runs that
command first, unseen. In a sample, `...` stands for any lines, or for the rest of its line. A block below
`<!-- real nodes -->` is not compared with the output of simulated nodes.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from difflib import get_close_matches
from itertools import groupby
from pathlib import Path

DOCS = Path(__file__).resolve().parents[2] / "docs"
# The second page continues where the first ends.
PAGES = (DOCS / "tutorial.md", DOCS / "emergency.md")
# Shows the first output of some of their commands.
README = DOCS.parent / "README.md"
ELLIPSIS = "..."
# Runs a command, and returns what its user sees.
type Shell = Callable[[str], str]

_PART = re.compile(
    r"^<!-- (disaster \w+) -->$|^(<!-- real nodes -->\n)?```console\n(.*?)^```$", re.MULTILINE | re.DOTALL
)
_COMMAND = re.compile(r"^\$ (.+)\n((?:(?!\$ ).*\n)*)", re.MULTILINE)
_DURATION = r"\d+(?:\.\d+)? ?(?:ms|s|min|h|d)\b"
# What differs between runs. Numbers below ten, such as the number of healthy members, are compared.
_VARIABLE = {
    "ID": r"\d{8}T\d{6}Z-[a-z]-[0-9a-f]{6}|\b[0-9a-f]{12,}\b|arn:aws:\S+",
    "TIME": rf"\d{{4}}-\d\d-\d\d[ T]\d\d:\d\d(?::\d\d)?(?:Z| UTC)?|{_DURATION}(?: {_DURATION})?",
    "SIZE": r"\d+(?:\.\d+)? ?[kKMG]?i?B\b",
    "NUMBER": r"\d[\d.,]*\d",
}


@dataclass(frozen=True)
class Sample:
    """`lines` is None for a command that the page does not show. `span` is the place of the lines in the page."""

    command: str
    lines: tuple[str, ...] | None = None
    span: tuple[int, int] = (0, 0)
    needs_real_nodes: bool = False


def samples_of(text: str) -> Iterator[Sample]:
    for part in _PART.finditer(text):
        if part[1]:
            yield Sample(part[1])
        else:
            for each in _COMMAND.finditer(text, *part.span(3)):
                yield Sample(each[1], tuple(each[2].splitlines()), each.span(2), needs_real_nodes=bool(part[2]))


def follow_manual(shell: Shell, *, update: bool = False, is_simulated: bool = False) -> list[str]:
    """Follow PAGES, and then compare the README with what their commands printed."""
    outputs: dict[str, str] = {}

    def remembering(command: str) -> str:
        output = shell(command)
        outputs.setdefault(command, output)
        return output

    differences = [
        each for page in PAGES for each in follow(page, remembering, update=update, is_simulated=is_simulated)
    ]
    return differences + follow(README, outputs.__getitem__, update=update)


def follow(page: Path, shell: Shell, *, update: bool = False, is_simulated: bool = False) -> list[str]:
    """Run the page's commands, and describe each sample that differs. `update` first rewrites the samples."""
    text = page.read_text()
    outputs = [(sample, shell(sample.command)) for sample in samples_of(text)]
    differences = []
    for sample, output in reversed(outputs):
        if sample.lines is None or (is_simulated and sample.needs_real_nodes):
            continue
        lines = refreshed(sample.lines, output) if update else sample.lines
        text = text[: sample.span[0]] + "".join(f"{line}\n" for line in lines) + text[sample.span[1] :]
        if not matches(lines, output):
            differences.append("\n".join((f"$ {sample.command}", *lines, "--- but the output is:", output)))
    if update:
        page.write_text(text)
    return differences[::-1]


def matches(sample: Sequence[str], output: str) -> bool:
    """Return whether the output is the sample, apart from ids, times, sizes, spacing and what `...` stands for."""
    pattern = "".join(r"(?:.*\n)*?" if line == ELLIPSIS else rf"{_pattern(line)}\n" for line in sample if line)
    return re.fullmatch(pattern, "".join(f"{_masked(line)}\n" for line in _lines(output))) is not None


def refreshed(sample: Sequence[str], output: str) -> list[str]:
    """Replace each line of the sample with its counterpart in the output. `...` marks any lines in between."""
    if not any(line.endswith(ELLIPSIS) for line in sample):
        return [line.rstrip() for line in output.splitlines()]
    rest, lines = _lines(output), []
    for line in sample:
        if line in (ELLIPSIS, ""):
            lines.append(line)
            continue
        masked = [_masked(each) for each in rest]
        exact = [each for each in masked if re.fullmatch(_pattern(line), each)]
        if found := exact or get_close_matches(_masked(line), masked, n=1):
            index = masked.index(found[0])
            lines += [*([ELLIPSIS] if index else []), _shortened_like(line, rest[index])]
            rest = rest[index + 1 :]
    return [line for line, _ in groupby([*lines, *([ELLIPSIS] if rest else [])])]


def _shortened_like(old: str, new: str) -> str:
    words, kept = re.findall(r"\s*\S+", new), len(old.split()) - 1
    return f"{''.join(words[:kept])} {ELLIPSIS}" if old.endswith(ELLIPSIS) and kept < len(words) else new


def _lines(output: str) -> list[str]:
    return [line.rstrip() for line in output.splitlines() if line.strip()]


def _pattern(line: str) -> str:
    return re.escape(_masked(line.removesuffix(ELLIPSIS))) + (".*" if line.endswith(ELLIPSIS) else "")


def _masked(line: str) -> str:
    for name, pattern in _VARIABLE.items():
        line = re.sub(pattern, name, line)
    return " ".join(line.split())
