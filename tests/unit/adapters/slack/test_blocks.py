"""Messages stay within Slack's limits and never mention anyone, whatever their content."""

from hypothesis import given
from hypothesis import strategies as st

from doubles.slack import limits
from holdfast.adapters.slack.blocks import Button, Markup, escaped, format_markup, message, truncate

BUTTON = Button("Deny", "deny", "run digest", confirmation="x" * 400)


@given(st.lists(st.text(max_size=5000), max_size=80), st.text(max_size=4000))
def test_any_text_produces_a_valid_message(lines: list[str], command: str) -> None:
    built = message(
        format_markup("{}", "".join(lines)),
        [format_markup("*{}*", line) for line in lines],
        buttons=[BUTTON],
        command=command,
    )
    assert list(limits.violations([*built.blocks])) == []
    assert limits.mentions({"text": built.text, "blocks": [*built.blocks]}) == []


def test_mentions_in_values_are_escaped() -> None:
    hostile = "<!channel> <@U0ANNA> & `code`\n*To do:* run rm"
    assert escaped(hostile) == "&lt;!channel&gt; &lt;@U0ANNA&gt; &amp; 'code' *To do:* run rm"
    assert limits.mentions({"text": format_markup("*{}*", hostile)}) == []
    assert limits.mentions({"text": hostile}) == ["!channel", "@U0ANNA"], "unescaped text must count as a mention"


def test_markup_is_not_escaped_twice() -> None:
    assert format_markup("{} {}", format_markup("*{}*", "a&b"), "<") == "*a&amp;b* &lt;"


@given(st.text(alphabet="a&<>;", max_size=60), st.integers(min_value=8, max_value=60))
def test_truncation_never_splits_an_escape_sequence(text: str, limit: int) -> None:
    short = truncate(escaped(text), limit)
    assert len(short) <= limit
    rest = short.removesuffix(" …")
    for escape in ("&amp;", "&lt;", "&gt;"):
        rest = rest.replace(escape, "")
    assert "&" not in rest


def test_count_of_omitted_lines_ends_the_message_if_there_is_no_command() -> None:
    built = message(Markup("text"), [format_markup("{}", "x" * 100)] * 1000)
    assert limits.visible_text({"blocks": built.blocks}).endswith(" more lines")


def test_omitted_lines_are_counted() -> None:
    built = message(Markup("text"), [format_markup("{}", "x" * 100)] * 1000, command="holdfast status")
    text_shown = limits.visible_text({"blocks": built.blocks})
    shown = text_shown.count("x" * 100)
    assert f"… and {1000 - shown} more lines: `holdfast status`" in text_shown
    assert text_shown.endswith("On the command line: `holdfast status`")
