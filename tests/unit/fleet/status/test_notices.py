"""SNS messages are relayed, and signed if there is a key. Errors are raised so that Lambda can retry."""

import hashlib
import hmac
import json
from typing import Any

import pytest

from builders.runs import failed, succeeded
from builders.services import MemoryServices
from builders.webhook_receiver import authority, receiver
from holdfast.adapters.notify.https import HttpsWebhookSender
from holdfast.errors import PermanentError, TransientError
from holdfast.fleet.status.notices import relay_to_amazon_q, relay_to_slack, relay_to_webhook
from holdfast.models.notice import SnsEvent

SECRET = "holdfast-notify/x"
KEY = "0123456789abcdef"


def event(*texts: str) -> SnsEvent:
    return SnsEvent.model_validate({"Records": [record(text) for text in texts]})


def record(text: str) -> dict[str, Any]:
    sns = {"MessageId": f"id {text}", "Timestamp": "2026-11-21T12:00:00Z", "Subject": "s", "Message": text}
    return {"EventSource": "aws:sns", "EventVersion": "1.0", "Sns": sns | {"TopicArn": "arn:aws:sns:::t"}}


def services(**secret: str) -> MemoryServices:
    doubles = MemoryServices()
    doubles.credentials.put(SECRET, json.dumps({"url": "https://hooks.example/a"} | secret))
    return doubles


def test_every_record_is_sent_with_its_own_id() -> None:
    doubles = services()
    relay_to_webhook(doubles, event("one", "two"), SECRET)
    assert [json.loads(body)["id"] for _, body, _ in doubles.webhook_sender.sent] == ["id one", "id two"]
    assert {url for url, _, _ in doubles.webhook_sender.sent} == {"https://hooks.example/a"}
    assert "X-Holdfast-Signature" not in doubles.webhook_sender.sent[0][2]


def test_slack_gets_blocks() -> None:
    doubles = services()
    relay_to_slack(doubles, event("one"), SECRET)
    ((_, body, headers),) = doubles.webhook_sender.sent
    assert "blocks" in json.loads(body)
    assert headers["Content-Type"] == "application/json; charset=utf-8"


def test_the_body_is_signed_if_there_is_a_key() -> None:
    doubles = services(key=KEY)
    relay_to_webhook(doubles, event("one"), SECRET)
    ((_, body, headers),) = doubles.webhook_sender.sent
    expected = hmac.new(KEY.encode(), body, hashlib.sha256).hexdigest()
    assert headers["X-Holdfast-Signature"] == f"sha256={expected}"


@pytest.mark.parametrize(
    "url", ["http://hooks.example/a", "https://user:pw@hooks.example/a", "https://a b/", "hooks.example"]
)
def test_a_url_that_is_not_https_is_refused(url: str) -> None:
    with pytest.raises(PermanentError, match="secret_malformed") as caught:
        relay_to_webhook(services(url=url), event("one"), SECRET)
    assert url not in caught.value.message


def test_a_short_key_is_refused() -> None:
    with pytest.raises(PermanentError, match="secret_malformed"):
        relay_to_webhook(services(key="short"), event("one"), SECRET)


def test_a_failed_delivery_raises_an_error() -> None:
    doubles = services()
    doubles.webhook_sender.fail("post", TransientError("webhook_unavailable", "503"))
    with pytest.raises(TransientError):
        relay_to_slack(doubles, event("one"), SECRET)
    relay_to_slack(doubles, event("one"), SECRET)
    assert len(doubles.webhook_sender.sent) == 1


def test_a_message_is_delivered_over_https_with_a_private_ca() -> None:
    with receiver() as site:
        doubles = services(url=f"https://127.0.0.1:{site.port}/in", ca=authority().certificate, key=KEY)
        doubles.webhook_sender = HttpsWebhookSender()  # type: ignore[assignment]
        relay_to_webhook(doubles, event("one"), SECRET)
        ((path, headers, body),) = site.requests
    assert path == "/in"
    assert headers["X-Holdfast-Signature"] == f"sha256={hmac.new(KEY.encode(), body, hashlib.sha256).hexdigest()}"
    assert json.loads(body)["text"] == "one"


def test_amazon_q_gets_alarms_and_outcomes_except_successful_scheduled_backups() -> None:
    outcomes = [
        succeeded().model_copy(update={"kind": "recurring"}),
        succeeded().model_copy(update={"kind": "manual"}),
        failed().model_copy(update={"kind": "recurring"}),
    ]
    records = [record(f"outcome {number}") for number in range(len(outcomes))]
    for each, outcome in zip(records, outcomes, strict=True):
        each["Sns"]["MessageAttributes"] = {"outcome": {"Type": "String", "Value": outcome.model_dump_json()}}
    alarm = record(json.dumps({"AlarmName": "holdfast-nobody-looks", "NewStateValue": "ALARM"}))
    doubles = MemoryServices()
    relay_to_amazon_q(doubles, SnsEvent.model_validate({"Records": [*records, alarm]}))
    descriptions = [json.loads(each)["content"]["description"] for each in doubles.notifier.texts]
    assert [text.splitlines()[1] for text in descriptions[:2]] == ["outcome 1", "outcome 2"]
    assert len(descriptions) == 3
    assert json.loads(doubles.notifier.texts[2])["metadata"]["eventType"] == "alarm"


def test_a_new_alarm_that_turns_ok_is_not_relayed() -> None:
    changes = [("INSUFFICIENT_DATA", "OK"), ("INSUFFICIENT_DATA", "ALARM"), ("ALARM", "OK")]
    texts = [json.dumps({"AlarmName": "a", "OldStateValue": old, "NewStateValue": new}) for old, new in changes]
    doubles = MemoryServices()
    relay_to_amazon_q(doubles, event(*texts))
    assert [json.loads(each)["id"] for each in doubles.notifier.texts] == [f"id {text}" for text in texts[1:]]
