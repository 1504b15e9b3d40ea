"""Escaping untrusted text in a runbook."""

import pytest

from holdfast.restore.runbooks.rules.markdown import escape_markdown, fenced


@pytest.mark.parametrize(
    ("text", "page"),
    [
        ("/var/lib/etcd is full", "/var/lib/etcd is full"),
        ("snake_case stays", "snake_case stays"),
        ("<img src=x onerror=alert(1)>", r"\<img src=x onerror=alert(1)\>"),
        (
            "[here](https://evil.example) `rm` *now* _now_ a|b",
            r"\[here\](https://evil.example) \`rm\` \*now\* \_now\_ a\|b",
        ),
        ("&lt;b&gt; R&D", r"\&lt;b\&gt; R&D"),
        ("one\n## Two\x1b[2J", "one ## Two \\[2J"),
    ],
)
def test_markup_is_escaped(text: str, page: str) -> None:
    assert escape_markdown(text) == page


def test_content_cannot_close_its_code_block() -> None:
    assert fenced("echo", "sh") == "```sh\necho\n```"
    assert fenced("a='\n```\n# on all nodes\n'", "sh").startswith("````sh\n")
