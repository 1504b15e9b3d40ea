"""Commands through Amazon Q get the same replies as `/holdfast`, but their users cannot be identified."""

import json
from datetime import timedelta

import pytest

from builders.amazon_q import command_line
from builders.changes import RUN, begin, restore_plan, wait_for_approval
from builders.messages import mentions
from builders.runs import failed, run_record
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.api.chat.channel import answer
from holdfast.models.access import AccessSpec
from holdfast.models.chat import ChannelQuestion

OPERATOR = AccessSpec.model_validate({"channel": {"roles": ["operator"]}})


@pytest.fixture
def services() -> MemoryServices:
    services = services_with()
    services.access.put(OPERATOR)
    return services


def run(services: MemoryServices, alias: str, *typed: str) -> str:
    """Run a custom action and return the function's reply."""
    argv = command_line(f"holdfast-{alias}", *typed)
    question = ChannelQuestion.model_validate_json(argv[argv.index("--payload") + 1])
    return answer(services, question.ask)


def test_status_reports_unhealthy_clusters_in_plain_text(services: MemoryServices) -> None:
    services.clusters.put(cluster_spec("idle", schedule=None), replace=False)
    first, second, *_, last = run(services, "status").splitlines()
    assert first == "1 of 2 clusters needs attention"
    assert second == "✗ prod-1 never, no verified backup"
    assert last == "On the command line: holdfast status"
    assert "idle" not in run(services, "status")


@pytest.mark.parametrize(
    "typed", ["prod-1", " Prod-1 ", "\u201cprod-1\u201d", "'prod-1'", "*prod-1*", "<prod-1>", "`prod-1`"]
)
def test_a_cluster_id_is_recognized_however_a_phone_formats_it(services: MemoryServices, typed: str) -> None:
    assert "prod-1 has no backups yet" in run(services, "backups", typed)


def test_at_most_one_backup_starts_per_minute_and_it_can_be_followed(services: MemoryServices) -> None:
    first, again = run(services, "backup", "prod-1"), run(services, "backup", "prod-1")
    ((name, payload),) = services.executions.payloads.items()
    assert json.loads(payload) == {"cluster": "prod-1", "kind": "manual"}
    assert first.startswith("A backup of prod-1 has started.")
    assert first.endswith(f"On the command line: holdfast run watch {name}")
    assert mentions(again, "backup", "prod-1", "already")
    services.clock.advance(timedelta(minutes=1))
    assert "has started" in run(services, "backup", "prod-1")
    assert len(services.executions.payloads) == 2


def test_a_run_can_be_shown_by_its_id_or_its_cluster(services: MemoryServices) -> None:
    services.runs.open(run_record("prod-1-20261120T120000Z-r-1a2b3c"))
    services.runs.close(failed("etcd_unreachable", run_id="prod-1-20261120T120000Z-r-1a2b3c"))
    assert "(etcd_unreachable)" in run(services, "run", "prod-1")
    assert run(services, "run", "prod-1") == run(services, "run", "prod-1-20261120T120000Z-r-1a2b3c")


def test_a_pending_restore_is_shown_without_buttons(services: MemoryServices) -> None:
    begin(services, plan=restore_plan(requested_by="slack:T0HOME/U0ANNA"))
    wait_for_approval(services)
    reply = run(services, "run", RUN)
    assert mentions(reply.splitlines()[0], "restore", "prod-1", "waiting", "approval")
    assert reply.endswith(f"On the command line: holdfast restore approve {RUN}")
    assert "Deny" not in reply


@pytest.mark.parametrize(
    ("text", "instead"),
    [
        ("restore prod-1", "holdfast restore run prod-1"),
        ("/holdfast restore prod-1 20261120T120000Z-r-1a2b3c", "holdfast restore run prod-1 20261120T120000Z-r-1a2b3c"),
        (f"approve {RUN}", f"holdfast restore approve {RUN.lower()}"),
        (f"Restore approve {RUN}", f"holdfast restore approve {RUN.lower()}"),
        (f"deny {RUN}", f"holdfast restore abort {RUN.lower()}"),
    ],
)
def test_the_channel_cannot_request_or_approve_restores(services: MemoryServices, text: str, instead: str) -> None:
    begin(services)
    wait_for_approval(services)
    before = dict(services.restore_executions.payloads)
    reply = answer(services, text)
    assert "(channel_shared)" in reply
    assert "/holdfast in Slack" in reply
    assert reply.endswith(f"On the command line: {instead}")
    assert (services.restore_executions.payloads, services.restore_executions.answers) == (before, {})


@pytest.mark.parametrize("access", [None, AccessSpec(), AccessSpec.model_validate({"channel": {"roles": ["viewer"]}})])
def test_the_access_file_decides_what_the_channel_may_do(access: AccessSpec | None) -> None:
    services = services_with()
    if access:
        services.access.put(access)
    reply = run(services, "backup", "prod-1")
    assert "(access_denied)" in reply
    assert services.executions.payloads == {}
    assert ("access_denied" in run(services, "status")) is not bool(access and access.channel)


def test_typed_text_cannot_inject_markup_or_another_command(services: MemoryServices) -> None:
    reply = run(services, "backups", "<!channel> [a](https://example.com)")
    assert not {"<", ">", "`"} & set(reply)
    assert "](" not in reply
    assert "channel_shared" in run(services, "backups", 'x","ask":"restore prod-1')
    assert services.restore_executions.payloads == {}


@pytest.mark.parametrize("text", ["help", "frobnicate", "backup", "backups a b c"])
def test_an_unknown_command_gets_the_list_of_commands(services: MemoryServices, text: str) -> None:
    reply = answer(services, text)
    assert "backups CLUSTER" in reply
    assert "/holdfast" not in reply
