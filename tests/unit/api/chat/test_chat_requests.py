"""Slack commands and buttons, from the signed request to the reply, over real HTTP to a Slack double."""

from collections.abc import Iterator
from datetime import timedelta

import pytest

from builders.changes import RUN, TOKEN, begin, end, restore_plan, wait_for_approval
from builders.chat_site import ANNA, BEN, CARL, DORA, GUEST, ChatSite, chat_site
from builders.messages import mentions
from builders.runs import failed, run_record, succeeded
from builders.specs import cluster_spec
from doubles.memory_state import MemoryAccess
from doubles.slack import Person
from doubles.slack.people import SIGNING_SECRET
from holdfast.adapters.slack.signature import signature_for_worker
from holdfast.errors import RefusedError, TransientError
from holdfast.models.access import AccessSpec
from holdfast.models.approval import Approval

BY_ANNA = "slack:T0HOME/U0ANNA"


@pytest.fixture
def site() -> Iterator[ChatSite]:
    with chat_site() as site:
        yield site


@pytest.fixture
def waiting(site: ChatSite) -> ChatSite:
    """A restore that Anna requested is awaiting approval, and its message has buttons."""
    site.services.chat_channel = "C0OPS"
    begin(site.services, plan=restore_plan(requested_by=BY_ANNA))
    wait_for_approval(site.services)
    site.deliver_outcomes()
    return site


def test_the_bare_command_reports_unhealthy_clusters(site: ChatSite) -> None:
    site.services.clusters.put(cluster_spec("idle", schedule=None), replace=False)
    reply = site.type_command(DORA, "")
    assert "1 of 2 clusters needs attention" in reply
    assert "✗ prod-1 never, no verified backup" in reply.replace("*", "")
    assert "idle" not in reply
    assert reply.endswith("On the command line: `holdfast status`")
    assert "idle" in site.type_command(DORA, "status")
    assert "prod-1" not in site.type_command(DORA, "status idle")


def test_help_fits_on_one_screen_and_needs_no_permission(site: ChatSite) -> None:
    reply = site.type_command(GUEST, "help")
    assert len(reply.splitlines()) < 12
    assert "restore CLUSTER" in reply


@pytest.mark.parametrize("person", [GUEST, Person("U0EVE")])
@pytest.mark.parametrize("text", ["", "status", "backups prod-1", "backup prod-1", "restore prod-1", "run latest"])
def test_a_user_missing_from_the_access_file_can_neither_see_nor_start_anything(
    site: ChatSite, person: Person, text: str
) -> None:
    reply = site.type_command(person, text)
    assert f"the access file does not name slack:{person.team_id}/{person.id}" in reply
    assert "access_denied" in reply
    assert site.services.executions.payloads == site.services.restore_executions.payloads == {}


def test_without_an_access_file_the_user_is_shown_their_id(site: ChatSite) -> None:
    site.services.access = MemoryAccess()
    reply = site.type_command(ANNA, "")
    assert "no access file is stored" in reply
    assert "In the access file you are `T0HOME/U0ANNA`." in reply


def test_a_viewer_cannot_start_anything(site: ChatSite) -> None:
    assert "needs operator or restorer or admin" in site.type_command(DORA, "backup prod-1")
    assert "needs restorer or admin" in site.type_command(BEN, "restore prod-1")
    assert site.slack.messages == {}


def test_a_backup_has_one_message_that_is_updated_until_it_ends(site: ChatSite) -> None:
    services = site.services

    def advance(_: float) -> None:
        (run,) = services.executions.payloads
        if len(site.slept) == 2:
            services.runs.open(run_record(run, kind="manual"))
        if len(site.slept) == 5:
            services.runs.close(succeeded(run))

    site.on_sleep = advance
    assert site.type_command(ANNA, "Backup prod-1") == ""
    (run,) = services.executions.payloads
    started, running, ended = (each["text"] for each in site.slack.history)
    assert mentions(started, "anna", "started", "backup", "prod-1")
    assert mentions(running, "prod-1", "running", "Started")
    assert mentions(ended, "recurring", "prod-1", "succeeded", "stored", "and verified")
    (reply,) = site.slack.message_texts()
    assert "size: 433.1 MB, stored size: 47.2 MB" in reply
    assert reply.endswith(f"On the command line: `holdfast run show {run}`")


def test_a_repeated_request_is_ignored(site: ChatSite) -> None:
    event, now = site.people.slash_command(ANNA, "backup prod-1"), site.services.clock.now
    site.on_sleep = lambda _: site.services.clock.advance(timedelta(hours=1))
    for _ in range(3):
        site.services.clock.now = now
        assert site.deliver_request(event)["statusCode"] == 200
    assert len(site.services.executions.payloads) == 1
    assert len(site.slack.messages) == 1


def test_a_run_continues_and_the_user_is_notified_if_the_app_is_not_in_the_channel(site: ChatSite) -> None:
    reply = site.type_command(ANNA, "backup prod-1", channel="C0ELSE")
    (run,) = site.services.executions.payloads
    assert "without a message in this channel" in reply
    assert "/invite @Holdfast" in reply
    assert reply.endswith(f"`holdfast run watch {run}`")


def test_an_unknown_cluster_gets_suggestions_of_similar_ids(site: ChatSite) -> None:
    reply = site.type_command(ANNA, "backup prod")
    assert "Did you mean prod-1?" in reply
    assert reply.endswith("`holdfast backup run prod --wait`")
    assert site.services.executions.payloads == {}


def test_cluster_names_and_errors_cannot_mention_users(site: ChatSite) -> None:
    site.type_command(ANNA, "backup <!channel>")
    site.type_command(ANNA, "run <@U0BEN>")
    site.services.runs.close(failed("etcd_unreachable", run_id="prod-1-x", cluster_id="<!here>"))
    site.type_command(Person("<!everyone>"), "status")
    assert site.slack.mentions == []


def test_a_thousand_clusters_fit_in_one_message(site: ChatSite) -> None:
    for number in range(1000):
        site.services.clusters.put(cluster_spec(f"c-{number}"), replace=False)
    reply = site.type_command(DORA, "status")
    assert "1001 of 1001 clusters need attention" in reply
    assert "more lines: `holdfast status`" in reply


def test_a_restore_requested_elsewhere_is_posted_with_the_key_facts(waiting: ChatSite) -> None:
    text = waiting.message["text"]
    assert mentions(text.splitlines()[0], "restore", "prod-1", "waiting", "approval", "2026-11-20 12:00 UTC")
    assert "Lost: everything written since the backup" in text
    assert text.endswith("Nothing has been changed yet.")
    (reply,) = waiting.slack.message_texts()
    for fragment in ("by:* anna", "*Stops:* the Kubernetes API", "Approve…\nDeny", f"`holdfast restore approve {RUN}`"):
        assert fragment in reply
    values = {
        each["value"] for block in waiting.message["blocks"] for each in block.get("elements", []) if "value" in each
    }
    assert values == {f"{RUN} {restore_plan(requested_by=BY_ANNA).digest}"}


def test_the_run_starts_when_an_approver_types_the_cluster_id(waiting: ChatSite) -> None:
    services = waiting.services

    def advance(_: float) -> None:
        services.runs.ask("prod-1", RUN, None)
        if len(waiting.slept) == 3:
            end(services)

    waiting.on_sleep = advance
    assert waiting.approve(BEN, " “Prod-1” ") == ""
    approval = Approval.model_validate_json(services.restore_executions.answers[TOKEN])
    assert (approval.cluster, approval.approved_by) == ("prod-1", "slack:T0HOME/U0BEN")
    (decision,) = services.runs.decisions("prod-1", RUN)
    assert (decision.what, decision.person, decision.via) == ("approve", "ben", "slack")
    assert waiting.message["text"].startswith("The restore of prod-1 succeeded")
    assert len(waiting.slack.messages) == 1


def test_the_dialog_shows_what_would_be_lost(waiting: ChatSite) -> None:
    waiting.press(BEN, "approve")
    (view,) = waiting.slack.views.values()
    assert "*Lost:* everything written since the backup" in view["blocks"][0]["text"]["text"]


def test_typing_the_wrong_cluster_id_approves_nothing(waiting: ChatSite) -> None:
    assert "'prod-2'" in waiting.approve(BEN, "prod-2")
    assert waiting.services.restore_executions.answers == {}


@pytest.mark.parametrize(
    ("person", "reason"),
    [
        (ANNA, "the action 'approve' needs approver or admin"),
        (DORA, "the action 'approve' needs approver or admin"),
        (GUEST, "does not name slack:T0ELSEWHERE/U0ANNA"),
    ],
)
def test_the_dialog_explains_why_a_user_may_not_approve(waiting: ChatSite, person: Person, reason: str) -> None:
    assert reason in waiting.approve(person, "prod-1")
    assert reason in waiting.press(person, "deny") or person is ANNA
    assert waiting.services.restore_executions.answers.get(TOKEN, "").startswith("Holdfast.Declined") is (
        person is ANNA
    )


@pytest.mark.parametrize("four_eyes", [True, False])
def test_requesters_cannot_approve_in_a_chat(site: ChatSite, four_eyes: bool) -> None:
    """This holds whatever the stack's setting is: one unlocked phone must not be enough."""
    site.services.four_eyes, site.services.chat_channel = four_eyes, "C0OPS"
    begin(site.services, plan=restore_plan(requested_by="slack:T0HOME/U0CARL"))
    wait_for_approval(site.services)
    site.deliver_outcomes()
    assert "(`approval_own_request`)" in site.approve(CARL, "prod-1")
    assert site.services.restore_executions.answers == {}


def test_a_run_requested_by_an_unlisted_iam_role_cannot_be_approved_in_a_chat(
    site: ChatSite,
) -> None:
    """The access file has only Carl's Slack id, so the role could belong to anyone, including Carl."""
    site.services.chat_channel = "C0OPS"
    role = "arn:aws:sts::123456789012:assumed-role/platform/c.larsen"
    begin(site.services, plan=restore_plan(requested_by=role))
    wait_for_approval(site.services)
    site.deliver_outcomes()
    reply = site.approve(CARL, "prod-1")
    assert "(`approval_requester_unknown`)" in reply
    assert f"Add {role} to a person" in reply
    assert site.services.restore_executions.answers == {}


def test_break_glass_needs_a_reason_and_an_announced_waiting_period(site: ChatSite) -> None:
    services = site.services
    access = services.access.get()
    assert access is not None
    rule = {"break_glass": {"people": ["carl"], "wait_minutes": 10}}
    services.access.put(AccessSpec.model_validate(access.model_dump() | rule))
    services.chat_channel = "C0OPS"
    begin(services, plan=restore_plan(requested_by="slack:T0HOME/U0CARL"))
    wait_for_approval(services)
    site.deliver_outcomes()
    assert "alone before" in site.approve(CARL, "prod-1", reason="nobody else is awake")
    site.deliver_outcomes()
    assert mentions(site.slack.message_texts()[0], "carl", "their own request", "nobody else is awake")
    services.clock.advance(timedelta(minutes=11))
    site.on_sleep = lambda _: end(services)
    assert site.approve(CARL, "prod-1", reason="nobody else is awake") == ""
    assert TOKEN in services.restore_executions.answers


def test_a_button_for_an_earlier_plan_is_rejected(waiting: ChatSite) -> None:
    old = waiting.message
    begin(waiting.services, plan=restore_plan(requested_by=BY_ANNA, mode="full"))
    wait_for_approval(waiting.services)
    for reply in (waiting.approve(BEN, "prod-1", old), waiting.press(BEN, "deny", old)):
        assert mentions(reply, "earlier plan", RUN)
    assert waiting.services.restore_executions.answers == {}
    waiting.deliver_outcomes()
    assert len(waiting.slack.messages) == 1
    assert waiting.press(BEN, "deny").startswith(f"{RUN} was denied")


def test_deny_never_stops_an_approved_run(waiting: ChatSite) -> None:
    waiting.on_sleep = lambda _: waiting.services.clock.advance(timedelta(hours=1))
    old = waiting.message
    waiting.approve(BEN, "prod-1")
    for person in (BEN, CARL):
        assert "question_closed" in waiting.press(person, "deny", old)
    assert waiting.services.restore_executions.view(RUN).status == "RUNNING"


def test_the_steps_can_be_shown_before_approval(waiting: ChatSite) -> None:
    reply = waiting.press(DORA, "steps")
    assert "1. *stop-api* Do stop-api (n1, n2, n3)" in reply
    assert reply.index("Point of no return") < reply.index("3. *swap*")


def test_closing_the_dialog_before_it_is_filled_causes_no_error(waiting: ChatSite) -> None:
    waiting.slack.failures["views.update"] = ["not_found"]
    assert waiting.press(BEN, "approve") == ""


def test_the_user_gets_a_command_if_the_dialog_does_not_open(waiting: ChatSite) -> None:
    waiting.slack.failures["views.open"] = ["503"]
    assert f"holdfast restore approve {RUN}" in waiting.press(BEN, "approve")


def test_a_run_can_be_shown_by_a_partial_id_or_its_cluster(waiting: ChatSite) -> None:
    for text in (f"run {RUN}", "run 4d5e6f", "run prod-1", "run latest prod-1", "run Prod-1"):
        assert mentions(waiting.type_command(DORA, text), "restore", "prod-1", "waiting", "approval")


def test_a_run_without_a_message_can_be_approved_from_the_reply_to_the_run_command(site: ChatSite) -> None:
    begin(site.services, plan=restore_plan(requested_by=BY_ANNA))
    wait_for_approval(site.services)
    site.type_command(BEN, f"run {RUN}")
    (shown,) = [each for replies in site.slack.responses.values() for each in replies]
    site.approve(BEN, "prod-1", {**shown, "channel": "C0OPS"})
    assert TOKEN in site.services.restore_executions.answers
    (reply,) = site.slack.message_texts()
    assert mentions(reply, RUN, "is approved")
    assert f"`holdfast run watch {RUN}`" in reply


@pytest.mark.parametrize("fault", ["silence", "503", "token_revoked", "429"])
def test_a_slack_outage_delays_no_run_and_the_next_update_mentions_it(waiting: ChatSite, fault: str) -> None:
    waiting.services.chat_client._timeout_s = 0.2  # type: ignore[union-attr]
    waiting.slack.failures["*"] = [fault]
    end(waiting.services)
    outcome = waiting.services.runs.get("prod-1", RUN).outcome
    assert outcome is not None
    with pytest.raises(Exception, match="slack_"):
        waiting.deliver_outcome(outcome)
    assert "waiting for approval" in waiting.slack.message_texts()[0]
    waiting.deliver_outcome(outcome)
    (reply,) = waiting.slack.message_texts()
    assert "rejected updates" in reply
    assert "The restore of prod-1 succeeded" in reply
    waiting.deliver_outcome(outcome)
    assert "rejected updates" not in waiting.slack.message_texts()[0]


def test_a_deleted_message_is_posted_again(waiting: ChatSite) -> None:
    waiting.slack.messages.clear()
    end(waiting.services)
    outcome = waiting.services.runs.get("prod-1", RUN).outcome
    assert outcome is not None
    waiting.deliver_outcome(outcome)
    assert len(waiting.slack.messages) == 1


def test_slacks_retry_after_delay_is_respected(waiting: ChatSite) -> None:
    waiting.slack.failures["chat.update"] = ["429"]
    waiting.on_sleep = lambda _: end(waiting.services)
    waiting.approve(BEN, "prod-1")
    assert waiting.slept == [7.0]
    assert waiting.message["text"].startswith("The restore of prod-1 succeeded")


def test_backups_started_outside_the_chat_get_no_message(site: ChatSite) -> None:
    site.services.chat_channel = "C0OPS"
    site.deliver_outcome(succeeded())
    site.deliver_outcome(failed())
    assert site.slack.calls == []


def test_an_aws_error_is_reported_with_its_code(site: ChatSite) -> None:
    site.services.executions.fail("start", TransientError("executions_unavailable", "Step Functions is busy"))
    reply = site.type_command(ANNA, "backup prod-1")
    assert "Step Functions is busy (`executions_unavailable`)" in reply


def test_an_unexpected_error_gets_a_reply_and_is_raised_for_the_log(site: ChatSite) -> None:
    site.services.executions = None  # type: ignore[assignment]
    with pytest.raises(AttributeError):
        site.type_command(ANNA, "backup prod-1")
    assert "chat-worker" in site.slack.response_texts[-1]


def test_an_event_not_signed_by_the_endpoint_is_refused(site: ChatSite) -> None:
    """Otherwise, anyone who may invoke functions in the account could impersonate any user."""
    site.type_command(DORA, "status")
    event = {"id": "1", "kind": "command", "team": "T0HOME", "user": "U0ANNA", "text": "backup prod-1"}
    for signature in ("", "0" * 64, signature_for_worker("0" * 32, event), signature_for_worker(SIGNING_SECRET, {})):
        with pytest.raises(RefusedError) as refused:
            site.run_worker({"request": event, "signature": signature})
        assert refused.value.code == "request_refused"
    assert site.services.executions.payloads == {}
    signed = signature_for_worker(SIGNING_SECRET, event)
    with pytest.raises(RefusedError):
        site.run_worker({"request": event | {"text": "backup prod-2"}, "signature": signed})
    site.run_worker({"request": event, "signature": signed})
    assert len(site.services.executions.payloads) == 1
