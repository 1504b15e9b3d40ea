"""Tables on narrow terminals: columns are dropped, prose wraps, rows become blocks, and words stay intact."""

import io

import pytest
from rich.console import Console
from rich.text import Text

from holdfast.cli.output.render import echo, key_value_table, table

ID = "prod-1-20261120T154300Z-r-1a2b3c"
SENTENCE = "one of the newest 30, which always stay, and the last one of its day"


def printed(part: object, width: int, indent: int = 0) -> list[str]:
    written = io.StringIO()
    echo(Console(file=written, width=width, markup=False), part, indent=indent)  # type: ignore[arg-type]
    return written.getvalue().splitlines()


def example(width: int, indent: int = 0) -> list[str]:
    rows = [(ID, "recurring", "45.1 MB", SENTENCE)]
    return printed(
        table(("RUN", "KIND", "SIZE", "REASON"), rows, right=("SIZE",), drop=("KIND", "SIZE")), width, indent
    )


def test_columns_are_dropped_in_order() -> None:
    assert example(200)[0].split() == ["RUN", "KIND", "SIZE", "REASON"]
    assert example(76)[0].split() == ["RUN", "SIZE", "REASON"]
    assert example(66)[0].split() == ["RUN", "REASON"]


@pytest.mark.parametrize("width", range(64, 130, 6))
def test_a_sentence_wraps_between_words_and_no_line_is_wider_than_the_terminal(width: int) -> None:
    lines = example(width)
    assert ID in lines[1]
    assert max(map(len, lines)) <= width
    assert " ".join(" ".join(line[len(ID) :] for line in lines[1:]).split()).endswith(SENTENCE)


def test_rows_become_blocks_if_wrapping_is_not_enough() -> None:
    assert example(40) == [ID, "  KIND recurring  SIZE 45.1 MB", f"  REASON {SENTENCE}"]


def test_numbers_are_right_aligned_and_indentation_reduces_the_width() -> None:
    lines = printed(table(("N", "SIZE"), [("a", "7 B"), ("b", "1100 B")], right=("SIZE",)), 80, indent=3)
    assert lines == ["   N    SIZE", "   a     7 B", "   b  1100 B"]
    assert max(map(len, example(76, indent=6))) <= 76


def test_long_words_in_facts_overflow_instead_of_breaking() -> None:
    lines = printed(key_value_table([("object", f"it lies in {'x' * 60} since then"), ("run", ID)]), 40)
    assert lines == ["object  it lies in", f"        {'x' * 60}", "        since then", f"run     {ID}"]


def test_wrapped_line_keeps_its_indentation() -> None:
    lines = printed(table(("WHAT",), [("it is late\n  start the time service of that node",)]), 30)
    assert lines == ["WHAT", "it is late", "  start the time service of", "  that node"]


def test_table_without_rows_shows_only_its_header() -> None:
    assert printed(table(("A", "B"), []), 80) == ["A  B"]


def test_control_characters_are_escaped() -> None:
    hostile = "\x1b[2Jgone\x07 \u202egnirts [red]not red[/red] :smile: \ud800"
    escaped = "�[2Jgone� �gnirts [red]not red[/red] :smile: �"
    assert printed(table(("A",), [(hostile,)]), 200) == ["A", escaped]
    assert printed(key_value_table([("name", hostile)]), 200) == [f"name  {escaped}"]
    assert printed(hostile, 200) == [escaped]
    assert printed(Text(f"a {hostile}", "bold"), 200) == [f"a {escaped.replace('gone�', 'gone')}"]


def test_line_breaks_in_a_string_cannot_forge_a_second_line() -> None:
    assert printed("held: because\nhint: rm -rf /", 80) == ["held: because hint: rm -rf /"]


def test_non_ascii_text_is_unchanged() -> None:
    words = "schön 日本語 می‌خواهم 👩‍🔧"
    assert printed(words, 80) == [words]
