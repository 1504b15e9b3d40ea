"""Converting SNS messages for webhooks, Slack and Amazon Q."""

import hashlib
import hmac
import json
from typing import Any

import pytest

from builders.runs import failed, succeeded
from holdfast.fleet.status.rules.notices import amazon_q_body, notice_of, signature, slack_body, webhook_body
from holdfast.models.notice import Notice, SnsMessage
from holdfast.models.run import Outcome

ALARM = {
    "AlarmName": "holdfast-BackupStaleAlarm-1A2B",
    "AlarmDescription": "A cluster's schedule fired.",
    "NewStateValue": "ALARM",
    "NewStateReason": "Threshold Crossed",
    "StateChangeTime": "2026-11-21T12:00:00.000+0000",
    "OldStateValue": "OK",
}


def message(text: str = "hello", subject: str | None = "A subject", **attributes: str) -> SnsMessage:
    return SnsMessage.model_validate(
        {
            "MessageId": "m-1",
            "Timestamp": "2026-11-21T12:00:00.000Z",
            "Subject": subject,
            "Message": text,
            "MessageAttributes": {name: {"Type": "String", "Value": value} for name, value in attributes.items()},
        }
    )


def test_outcome_is_forwarded_intact() -> None:
    notice = notice_of(message(status="failed", cluster="prod-1", outcome=failed().model_dump_json()))
    body = json.loads(webhook_body(notice))
    assert (body["kind"], body["schema_version"], body["alarm"]) == ("outcome", 1, None)
    assert Outcome.model_validate(body["outcome"]) == failed()
    assert (body["id"], body["sent_at"]) == ("m-1", "2026-11-21T12:00:00.000Z")


def test_an_alarm_is_read() -> None:
    notice = notice_of(message(json.dumps(ALARM), subject=None))
    assert (notice.kind, notice.subject) == ("alarm", "ALARM: holdfast-BackupStaleAlarm-1A2B")
    assert notice.alarm is not None
    assert (notice.alarm.state, notice.alarm.since) == ("ALARM", "2026-11-21T12:00:00.000+0000")
    assert notice.text == "A cluster's schedule fired.\nThreshold Crossed\nSince 2026-11-21T12:00:00.000+0000"


def test_freshness_change_is_classified_as_freshness() -> None:
    notice = notice_of(message("prod-1: stale", status="freshness"))
    assert (notice.kind, notice.text, notice.outcome, notice.alarm) == ("freshness", "prod-1: stale", None, None)


@pytest.mark.parametrize("text", ["plain", "[1]", "7", "null", '{"AlarmName": 7}', '{"NewStateValue": "OK"}', "{"])
def test_anything_else_is_a_message(text: str) -> None:
    notice = notice_of(message(text))
    assert (notice.kind, notice.text) == ("message", text)


def test_unreadable_outcome_is_forwarded_as_a_message() -> None:
    assert notice_of(message(outcome='{"new": true}')).kind == "message"


def test_webhook_body_has_the_documented_fields() -> None:
    assert set(json.loads(webhook_body(notice_of(message())))) == {
        "schema_version",
        "id",
        "sent_at",
        "kind",
        "subject",
        "text",
        "outcome",
        "alarm",
    }


def test_signature_is_the_hmac_of_the_body() -> None:
    body = webhook_body(notice_of(message("ü")))
    expected = hmac.new(b"0123456789abcdef", body, hashlib.sha256).hexdigest()
    assert signature("0123456789abcdef", body) == f"sha256={expected}"
    assert signature("0123456789abcdeF", body) != f"sha256={expected}"


def slack(notice: Notice) -> Any:
    return json.loads(slack_body(notice))


def test_slack_gets_a_header_and_a_text() -> None:
    body = slack(notice_of(message("Code: x\nReason: y\n", subject="Holdfast: backup of prod-1 failed")))
    header, section = body["blocks"]
    assert body["text"] == header["text"]["text"] == "Holdfast: backup of prod-1 failed"
    assert (header["type"], section["type"]) == ("header", "section")
    assert section["text"]["text"] == "```Code: x\nReason: y```"


def test_markup_is_escaped_for_slack() -> None:
    body = slack(notice_of(message("<!channel> & ```code``` <http://x|y>")))
    text = body["blocks"][1]["text"]["text"]
    assert text == "```&lt;!channel&gt; &amp; '''code''' &lt;http://x|y&gt;```"


def test_text_is_truncated_to_slack_limits() -> None:
    body = slack(notice_of(message("x" * 9000, subject="s" * 200)))
    assert len(body["blocks"][0]["text"]["text"]) == 150
    assert len(body["blocks"][1]["text"]["text"]) <= 3000


def test_successful_outcome_keeps_its_message_text() -> None:
    notice = notice_of(message("The recurring backup of prod-1 succeeded", outcome=succeeded().model_dump_json()))
    assert notice.text == "The recurring backup of prod-1 succeeded"


def amazon_q(notice: Notice) -> Any:
    return json.loads(amazon_q_body(notice))


def test_amazon_q_notification_has_the_run_for_its_button_and_thread() -> None:
    outcome = failed(hint="Look at the network.")
    body = amazon_q(notice_of(message("Code: x\n", subject="backup failed", outcome=outcome.model_dump_json())))
    assert (body["version"], body["source"], body["id"]) == ("1.0", "custom", "m-1")
    assert body["content"] == {
        "textType": "client-markdown",
        "title": "backup failed",
        "description": "```\nCode: x\n```",
        "keywords": ["prod-1", "failed"],
    }
    metadata = body["metadata"]
    assert metadata["threadId"] == metadata["additionalContext"]["run"] == outcome.run_id
    assert metadata["enableCustomActions"] is True


def test_amazon_q_notification_explains_how_to_approve_a_restore() -> None:
    outcome = failed().model_copy(update={"status": "running", "error": None, "job": "restore"})
    body = amazon_q(notice_of(message("The restore waits.\n\nRun: a", outcome=outcome.model_dump_json())))
    assert body["content"]["title"] == "A subject"
    (step,) = body["content"]["nextSteps"]
    assert f"holdfast restore approve {outcome.run_id}" in step


def test_markup_is_neutralized_for_amazon_q() -> None:
    hostile = "<!channel> ```x``` [a](https://example.com) <at>all</at>"
    body = amazon_q(notice_of(message(hostile * 200, subject=hostile)))
    for text in (body["content"]["title"], body["content"]["description"][4:-4], body["metadata"]["summary"]):
        assert not {"<", ">", "`"} & set(text)
        assert "](" not in text
    assert len(body["content"]["description"]) <= 3200
