"""Parsing chat commands, including the changes that phone keyboards make."""

import pytest

from holdfast.api.chat.rules.chat_command import ChatCommand, normalize_id, parse_command
from holdfast.errors import InvalidInputError

RESTORE = ChatCommand("restore", ("prod-1", "latest"), ("cluster_healthy",))


@pytest.mark.parametrize(
    ("text", "command"),
    [
        ("", ChatCommand("")),
        ("  ", ChatCommand("")),
        ("Status", ChatCommand("status")),
        ("backup prod-1", ChatCommand("backup", ("prod-1",))),
        ("Backup  Prod-1 ", ChatCommand("backup", ("prod-1",))),
        ("backup \u201cprod-1\u201d.", ChatCommand("backup", ("prod-1",))),
        ("backup \u00a0`prod\u20111`\u200b", ChatCommand("backup", ("prod-1",))),
        ("holdfast backup run prod-1", ChatCommand("backup", ("prod-1",))),
        ("/holdfast backup list prod-1", ChatCommand("backups", ("prod-1",))),
        ("backup run", ChatCommand("backup", ("run",))),
        ("restore prod-1 latest --allow cluster_healthy", RESTORE),
        ("restore prod-1 latest \u2014allow cluster_healthy", RESTORE),
        ("Restore prod-1 Latest allow=Cluster-Healthy allow cluster_healthy", RESTORE),
        ("restore prod-1 --mode full", ChatCommand("restore", ("prod-1",), (), "full")),
        ("restore prod-1 latest \u2014new-hosts", ChatCommand("restore", ("prod-1", "latest"), (), "new-hosts")),
        ("restore prod-1 \u2013new\u2011hosts", ChatCommand("restore", ("prod-1",), (), "new-hosts")),
        ("restore prod-1 latest\u2014new-hosts", ChatCommand("restore", ("prod-1", "latest"), (), "new-hosts")),
        ("restore prod-1 latest new-hosts", ChatCommand("restore", ("prod-1", "latest"), (), "new-hosts")),
        ("restore new-hosts", ChatCommand("restore", ("new-hosts",))),
        ("backup prod-1 \u2014wait", ChatCommand("backup", ("prod-1",))),
        ("backup \u2014 prod-1", ChatCommand("backup", ("prod-1",))),
        ("restore allow", ChatCommand("restore", ("allow",))),
        ("restore prod-1 20261120T120000Z-r-1a2b3c", ChatCommand("restore", ("prod-1", "20261120T120000Z-r-1a2b3c"))),
        ("restore prod-1 20261120t12", ChatCommand("restore", ("prod-1", "20261120T12"))),
        ("restore prod-1 1A2B3C", ChatCommand("restore", ("prod-1", "1a2b3c"))),
        ("run Prod-1-20261120T120000Z-m-1a2b3c", ChatCommand("run", ("prod-1-20261120T120000Z-m-1a2b3c",))),
        ("run My-Own-Name", ChatCommand("run", ("My-Own-Name",))),
        ("run latest prod-1", ChatCommand("run", ("latest", "prod-1"))),
        ("help", ChatCommand("help")),
    ],
)
def test_command_is_parsed(text: str, command: ChatCommand) -> None:
    assert parse_command(text) == command


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("", "holdfast status"),
        ("status prod-1", "holdfast status prod-1"),
        ("help", "holdfast --help"),
        ("backups prod-1", "holdfast backup list prod-1"),
        ("restore prod-1", "holdfast restore run prod-1"),
        (
            "restore prod-1 1a2b3c allow cluster_healthy mode full",
            "holdfast restore run prod-1 1a2b3c --allow cluster_healthy --mode full",
        ),
        ("run latest prod-1", "holdfast run show latest --cluster prod-1"),
    ],
)
def test_each_command_has_a_cli_equivalent(text: str, line: str) -> None:
    assert parse_command(text).command_line == line


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("bakcup prod-1", "did you mean /holdfast backup prod-1"),
        ("delete everything", "/holdfast help"),
        ("backup", "/holdfast backup CLUSTER"),
        ("run", "/holdfast run RUN"),
        ("backup prod 1", "/holdfast backup prod-1"),
        ("backup prod-1 please", "/holdfast backup prod-1, "),
        ("backup prod-1 \u2014force", "--force /holdfast backup takes --name NAME, --wait"),
        ("backup prod-1 --mode full", "option --mode"),
        ("status \u2014all", "/holdfast status takes no options"),
        ("help me", "takes no arguments"),
        ("restore prod-1 --allow", "allow needs a value"),
    ],
)
def test_invalid_command_gets_a_suggestion(text: str, expected: str) -> None:
    with pytest.raises(InvalidInputError) as caught:
        parse_command(text)
    assert caught.value.code == "chat_command_invalid"
    assert expected in f"{caught.value.message} {caught.value.hint}"


def test_id_typed_in_the_dialog_may_be_capitalized() -> None:
    assert normalize_id(" \u201cProd-1\u201d\n") == "prod-1"
