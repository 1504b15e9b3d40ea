"""The gentlest restore works in Slack, and a chat suggests no command that it then refuses."""

import json
from datetime import UTC, timedelta

import pytest

from builders.chat_site import ANNA, chat_site
from builders.gated_cluster import gated_cluster
from builders.machine import BackupMachine
from builders.services import START
from holdfast.adapters.notify.message import body, subject
from holdfast.api.chat.hints import hint_line
from holdfast.api.chat.rules.chat_command import COMMANDS, parse_command
from holdfast.cli.commands import all_commands
from holdfast.common.text.command_lines import split_commands
from holdfast.common.times import parse_time
from holdfast.errors import InvalidInputError


@pytest.mark.parametrize(
    ("text", "selection"),
    [
        ("holdfast object restore prod-1 -n shop,web --revision 48113 --decrypt --wait", {"namespace": "shop,web"}),
        ("object restore prod-1 -A --kind clusterroles --revision 7 --wait", {"kind": "clusterroles"}),
        ("object restore prod-1 latest -n team-* -n Shop --overwrite", {"namespace": "team-*,shop", "overwrite": True}),
        ("restore prod-1 -n shop", {"namespace": "shop"}),
    ],
)
def test_slack_requests_an_object_restore(text: str, selection: dict[str, object]) -> None:
    with chat_site() as site:
        BackupMachine(site.services).execute("prod-1", START)
        assert site.type_command(ANNA, text) == ""
        (payload,) = site.services.restore_executions.payloads.values()
        assert selection.items() <= json.loads(payload)["objects"].items()


def test_the_refusal_for_a_healthy_cluster_offers_an_object_restore_that_slack_accepts() -> None:
    error = gated_cluster().execute(mode="etcd").error
    assert error is not None
    timeline, restore, *_ = (
        error.hint[each.start : each.end] for each in split_commands(error.hint) if each.is_command
    )
    assert (timeline, parse_command(restore).name) == ("holdfast timeline prod-1", "object restore")


@pytest.mark.parametrize("name", sorted(all_commands()))
def test_a_command_either_means_the_same_in_chat_or_is_labelled(name: str) -> None:
    text = f"holdfast {name} prod-1" + (" -n shop" if name == "object restore" else "")
    if "on the command line" in hint_line(f"Run: {text}. Then wait."):
        with pytest.raises(InvalidInputError, match="only available on the command line"):
            parse_command(text)
    else:
        command = parse_command(text)
        assert (command.name in COMMANDS, command.args) == (True, ("prod-1",))


def test_the_mail_and_the_console_get_the_summary() -> None:
    cluster = gated_cluster()
    cluster.execute()
    waiting = next(each for each in cluster.services.notifier.outcomes if each.phase == "Approval")
    stored = json.loads(cluster.services.reader.read(f"{waiting.cluster_id}/runs/{waiting.run_id}/summary.json"))
    assert subject(waiting).startswith("Holdfast: approve or deny the restore")
    for label in ("Restores: ", "Lost: ", "Stops: "):
        line = next(each for each in stored["summary"] if each.startswith(label))
        assert line in body(waiting)


@pytest.mark.parametrize("text", ["at .5h ago", "--at '.5h ago'", "at `0.5h ago`.", "--at=.5h ago"])
def test_half_an_hour_is_not_five_hours(text: str) -> None:
    typed = parse_command(f"restore prod-1 {text}").at or ""
    assert parse_time(typed, now=START, zone=UTC) == START - timedelta(minutes=30)


@pytest.mark.parametrize("zone", ["+0100 EST", "+0100 UTC", "+0200 CET", "+0300 +04"])
def test_a_zone_that_contradicts_its_offset_is_refused(zone: str) -> None:
    with pytest.raises(InvalidInputError, match="contradicts itself"):
        parse_time(f"2026-11-20 10:00:00 {zone}", now=START, zone=UTC)
