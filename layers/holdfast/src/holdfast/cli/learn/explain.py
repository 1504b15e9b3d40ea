"""`holdfast explain`: show an error code or a page from the installed manual."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.output.render import key_value_table, print_result
from holdfast.errors import InvalidInputError

_PAGE = re.compile(r"docs/(?:[a-z-]+/)*([a-z0-9-]+)\.md(?:#[a-z0-9-]+)?|docs/examples/([a-z0-9.-]+\.(?:yaml|json))")
_ROW = re.compile(r"^\| `([a-z0-9_]+)` \| (.+) \| (.+) \| (.+) \|$", re.MULTILINE)


def explain(
    context: typer.Context,
    topic: Annotated[
        str, typer.Argument(metavar="TOPIC", help="Error code, page or example file (default: list all pages).")
    ] = "",
) -> None:
    """Explain an error code, or show a page of the manual."""
    pages = _pages()
    codes = {row[0]: row[1:] for row in _ROW.findall(pages["errors"].read_text("utf-8"))}
    as_json = session_of(context).as_json
    if topic in codes:
        value = dict(
            zip(("code", "family", "meaning", "next"), (topic, *map(_strip_markdown, codes[topic])), strict=True)
        )
        print_result({"explained": value}, lambda: [key_value_table(value.items())], as_json=as_json)
    elif topic in pages:
        text = pages[topic].read_text("utf-8")
        if as_json:
            print_result({"explained": {"page": topic, "text": text}}, lambda: (), as_json=True)
        else:
            typer.echo(text, nl=False)
    elif topic:
        raise _unknown(topic, (*codes, *pages))
    else:
        titles = {name: _title(path) for name, path in sorted(pages.items())}
        print_result({"explained": {"pages": titles}}, lambda: [key_value_table(titles.items())], as_json=as_json)


def replace_doc_paths(text: str) -> str:
    """Replace docs/ paths with the command that shows the page, for users without a clone."""
    return _PAGE.sub(lambda match: f"`holdfast explain {match[1] or match[2]}`", text)


def _pages() -> Mapping[str, Path]:
    from holdfast.runtime.workstation import project

    root = project.editable_clone(project.PACKAGE) or project.BUNDLED
    return dict(_pages_in(root))


def _pages_in(root: Path) -> Iterator[tuple[str, Path]]:
    for folder in ("docs", "contributing"):
        for path in (root / folder).rglob("*.md"):
            yield path.stem, path
    for path in (root / "docs" / "examples").iterdir():
        yield path.name, path


def _title(path: Path) -> str:
    with path.open(encoding="utf-8") as lines:
        return next(lines, "").strip("# \n") if path.suffix == ".md" else "an example file"


def _strip_markdown(text: str) -> str:
    """Strip Markdown, replacing each link with the command that shows its page."""
    text = re.sub(r"\[([^]]*)\]\((?:[a-z./-]*/)?([a-z0-9-]+)\.md[^)]*\)", r"\1 (holdfast explain \2)", text)
    return text.replace("`", "")


def _unknown(topic: str, known: tuple[str, ...]) -> InvalidInputError:
    from difflib import get_close_matches

    matches = get_close_matches(topic.lower(), known, n=3, cutoff=0.6)
    hint = f"Did you mean {' or '.join(matches)}?" if matches else "To list all pages: holdfast explain"
    return InvalidInputError("topic_unknown", f"unknown error code or page {topic[:60]!r}", hint=hint)
