"""The Slack client translates Slack's responses into results and errors. The tests use real HTTP."""

from collections.abc import Iterator

import pytest

from doubles.slack import Slack, slack
from holdfast.adapters.slack import dialogs
from holdfast.adapters.slack.base import ChatBusyError
from holdfast.adapters.slack.blocks import Message, format_markup, message
from holdfast.adapters.slack.slack import SlackApi
from holdfast.errors import HoldfastError, PermanentError, TransientError

TEXT = message(format_markup("text"), [format_markup("text")])


@pytest.fixture
def site() -> Iterator[Slack]:
    with slack() as server:
        yield server


def api(site: Slack, token: str = "", *, timeout_s: float = 5) -> SlackApi:
    return SlackApi(lambda: token or site.token, api=site.api, hooks=site.hooks, timeout_s=timeout_s)


def test_message_is_posted_once_and_then_updated_in_place(site: Slack) -> None:
    posted = api(site).post("C0OPS", TEXT)
    api(site).update(*posted, message(format_markup("later"), [format_markup("later")]))
    assert site.message_texts() == ["later"]
    with pytest.raises(PermanentError, match="slack_message_gone"):
        api(site).update("C0OPS", "1.2", TEXT)


@pytest.mark.parametrize(
    ("error_name", "family", "code"),
    [
        ("ratelimited", TransientError, "slack_unavailable"),
        ("500", TransientError, "slack_unavailable"),
        ("200", TransientError, "slack_unavailable"),
        ("token_revoked", PermanentError, "slack_token_refused"),
        ("missing_scope", PermanentError, "slack_token_refused"),
        ("is_archived", PermanentError, "slack_channel_refused"),
        ("message_not_found", PermanentError, "slack_message_gone"),
        ("invalid_blocks", PermanentError, "slack_refused"),
    ],
)
def test_error_contains_slacks_error_name_but_not_the_token(
    site: Slack, error_name: str, family: type[HoldfastError], code: str
) -> None:
    site.failures["chat.postMessage"] = [error_name]
    with pytest.raises(family) as caught:
        api(site).post("C0OPS", TEXT)
    assert caught.value.code == code
    assert error_name in caught.value.message
    assert site.token not in str(caught.value) + caught.value.hint


def test_invalid_token_and_missing_channel_membership_are_reported(site: Slack) -> None:
    with pytest.raises(PermanentError, match="invalid_auth"):
        api(site, "xoxb-other").post("C0OPS", TEXT)
    with pytest.raises(PermanentError, match="not_in_channel"):
        api(site).post("C0ELSE", TEXT)


def test_rate_limit_error_carries_the_retry_delay(site: Slack) -> None:
    site.failures["chat.update"] = ["429"]
    with pytest.raises(ChatBusyError) as caught:
        api(site).update("C0OPS", "1.2", TEXT)
    assert (caught.value.code, caught.value.retry_after_s) == ("slack_unavailable", 7)


def test_unresponsive_server_times_out(site: Slack) -> None:
    site.failures["*"] = ["silence"]
    with pytest.raises(TransientError, match=r"127\.0\.0\.1: TimeoutError"):
        api(site, timeout_s=0.2).post("C0OPS", TEXT)


def test_reply_is_sent_only_to_slack_urls(site: Slack) -> None:
    url = site.response_url()
    api(site).answer(url, TEXT)
    assert site.response_texts == ["text"]
    for other in ("https://example.com/hooks/", "http://127.0.0.1/", "", f"{site.url}/elsewhere"):
        with pytest.raises(PermanentError, match="slack_answer_refused"):
            api(site).answer(other, TEXT)
    with pytest.raises(PermanentError, match="slack_answer_refused"):
        SlackApi(lambda: "xoxb-1").answer(url, TEXT)
    for _ in range(4):
        api(site).answer(url, TEXT)
    with pytest.raises(PermanentError, match="used_url"):
        api(site).answer(url, TEXT)


def test_dialog_opens_with_a_fresh_trigger_and_can_be_updated(site: Slack) -> None:
    view = api(site).open_view(site.new_trigger_id(), dialogs.approval("run digest"))
    api(site).update_view(view, dialogs.refusal([format_markup("no")]))
    assert "submit" not in site.views[view]
    with pytest.raises(PermanentError, match="expired_trigger_id"):
        api(site).open_view("long-ago", dialogs.approval("run digest"))


def test_message_without_text_is_rejected(site: Slack) -> None:
    with pytest.raises(PermanentError, match="no_text"):
        api(site).post("C0OPS", Message(format_markup("")))
