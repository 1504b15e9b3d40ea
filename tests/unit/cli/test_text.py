"""Untrusted text is printed in full and cannot control the terminal, also in JSON."""

import json
from io import BytesIO, TextIOWrapper

from builders.backup_store import backup_store
from builders.command_line import holdfast
from builders.specs import cluster_spec
from holdfast.cli.output.text import escape_unencodable_output, json_text
from holdfast.common.text.safe_text import one_line, printable

CLEAR = "\x1b[2J\x9b31m\u202e\u2028\ud800"


def test_no_control_characters_remain() -> None:
    assert printable(f"a{CLEAR}\tb\n") == "a�[2J�31m��� b\n"
    assert one_line("a\r\nhint: b") == "a hint: b"


def test_json_keeps_the_value_and_shows_no_control_character() -> None:
    value = {"reason": f"schön{CLEAR} 👩‍🔧 \U000e0041"}
    assert json.loads(json_text(value)) == value
    assert printable(json_text(value).replace("\u200d", "")) == json_text(value).replace("\u200d", "")
    assert "schön" in json_text(value)


def test_indented_json_with_non_ascii_text_is_valid() -> None:
    services = backup_store(cluster_spec("prod-1", description="Prüfstelle Süd")).services
    shown = holdfast("cluster", "show", "prod-1", "-o", "json", services=services)
    assert shown.value["cluster"]["description"] == "Prüfstelle Süd"


def test_control_characters_in_holds_and_descriptions_are_escaped() -> None:
    site = backup_store(cluster_spec("prod-1", description="[red]x\x1b[2J\x1b]0;title\x07"))
    site.put("prod-1", site.clock.now)
    assert "[red]x�[2J�]0;title�" in holdfast("cluster", "show", "prod-1", services=site.services).stdout


def test_multiline_message_has_one_error_and_one_hint() -> None:
    result = holdfast("backup", "show", "prod-1", "x\nhint: rm -rf /\x1b[2J", services=backup_store().services)
    assert result.stderr.count("\nhint: ") == 1
    assert "\x1b" not in result.stderr


def test_brackets_in_an_id_are_not_markup() -> None:
    result = holdfast("retention", "plan", "[/red]", services=backup_store().services)
    assert "unexpected" not in result.stderr


def test_ascii_terminal_gets_escapes_that_are_valid_in_json() -> None:
    stream = TextIOWrapper(BytesIO(), encoding="ascii")
    escape_unencodable_output(stream)
    stream.write(json_text({"description": "Prüfstelle 😀"}))
    stream.seek(0)
    written = stream.read()
    assert "Pr\\u00fcfstelle" in written
    assert json.loads(written) == {"description": "Prüfstelle 😀"}
