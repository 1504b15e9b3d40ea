"""Contract for notifiers: in memory, and EventBridge with SNS (on moto, read back from queues)."""

import json
from collections.abc import Callable
from typing import Any

import pytest

from builders.moto_aws import ACCOUNT, REGION, FailingClient, moto_aws
from builders.runs import NOON, failed, succeeded
from doubles.memory_notify import MemoryNotifier
from holdfast.adapters.notify.aws import AwsNotifier
from holdfast.adapters.notify.base import Notifier
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.deletions import DeletionNotice
from holdfast.models.freshness import Freshness, FreshnessChange
from holdfast.models.plan import Finding
from holdfast.models.run import Outcome

BUS = "default"


def change(late: int = 1) -> FreshnessChange:
    finding = Finding(level="refuse", code="backup_stale", text="the schedule fired 3 times")
    return FreshnessChange(
        checked_at=NOON,
        worse=tuple(
            Freshness(cluster_id=f"late-{number}", state="stale", findings=(finding,)) for number in range(late)
        ),
        cleared=("back",),
    )


class Mailbox:
    """A topic and a bus with a queue behind each, and a notifier for both."""

    def __init__(self, client: Callable[[str], Any], filter_policy: dict[str, list[str]] | None = None) -> None:
        self._sqs = client("sqs")
        self.events, self.sns = client("events"), client("sns")
        self.topic_arn = self.sns.create_topic(Name="holdfast")["TopicArn"]
        self.queues = {name: self._sqs.create_queue(QueueName=name)["QueueUrl"] for name in ("events", "messages")}
        attributes = {"FilterPolicy": json.dumps(filter_policy)} if filter_policy else {}
        self.sns.subscribe(
            TopicArn=self.topic_arn, Protocol="sqs", Endpoint=self._arn("messages"), Attributes=attributes
        )
        self.events.put_rule(Name="all", EventPattern=json.dumps({"source": ["holdfast"]}))
        self.events.put_targets(Rule="all", Targets=[{"Id": "queue", "Arn": self._arn("events")}])

    def _arn(self, queue: str) -> str:
        return f"arn:aws:sqs:{REGION}:{ACCOUNT}:{queue}"

    def notifier(self, events: Any = None, sns: Any = None) -> AwsNotifier:
        return AwsNotifier(events or self.events, sns or self.sns, bus=BUS, topic_arn=self.topic_arn)

    def received(self, queue: str) -> list[dict[str, Any]]:
        response = self._sqs.receive_message(QueueUrl=self.queues[queue], MaxNumberOfMessages=10)
        return [json.loads(message["Body"]) for message in response.get("Messages", [])]


def test_an_outcome_is_one_event_whose_detail_is_the_outcome() -> None:
    with moto_aws() as client:
        mailbox = Mailbox(client)
        mailbox.notifier().publish(succeeded())
        (event,) = mailbox.received("events")

    assert (event["source"], event["detail-type"]) == ("holdfast", "Holdfast Backup Succeeded")
    assert Outcome.model_validate(event["detail"]) == succeeded()


def test_a_deletion_notice_is_one_message_that_subscriptions_can_select() -> None:
    notice = DeletionNotice(cluster_id="prod-1", noticed_at=NOON, subject="long " * 30, text="200 objects")
    with moto_aws() as client:
        mailbox = Mailbox(client, {"status": ["deletion"], "cluster": ["prod-1"]})
        mailbox.notifier().publish_deletion(notice)
        (message,) = mailbox.received("messages")

    assert (len(message["Subject"]), message["Message"]) == (100, notice.text)


def test_outcome_is_published_as_one_human_readable_message() -> None:
    with moto_aws() as client:
        mailbox = Mailbox(client)
        mailbox.notifier().publish(failed())
        (message,) = mailbox.received("messages")

    assert message["Subject"] == "Holdfast: backup of prod-1 failed (etcd_unreachable); fix the cause"
    assert message["Message"].startswith("The recurring backup of prod-1 failed.")
    values = {name: item["Value"] for name, item in message["MessageAttributes"].items()}
    assert Outcome.model_validate_json(values.pop("outcome")) == failed()
    assert values == {"audience": "people", "cluster": "prod-1", "kind": "recurring", "status": "failed"}


def test_text_is_forwarded_unchanged() -> None:
    with moto_aws() as client:
        mailbox = Mailbox(client)
        mailbox.notifier().pass_on('{"source": "custom"}')
        (message,) = mailbox.received("messages")
        assert mailbox.received("events") == []
    assert (message["Message"], message.get("Subject")) == ('{"source": "custom"}', None)


def test_oversized_outcome_is_sent_without_the_outcome_attribute() -> None:
    with moto_aws() as client:
        mailbox = Mailbox(client)
        mailbox.notifier().publish(failed(warnings=("w" * 150_000,)))
        (message,) = mailbox.received("messages")

    assert set(message["MessageAttributes"]) == {"audience", "cluster", "kind", "status"}


def test_the_mail_topic_gets_what_people_need_even_if_the_main_topic_is_gone() -> None:
    with moto_aws() as client:
        mailbox = Mailbox(client, {"cluster": ["prod-1"]})
        topics = {"topic_arn": f"{mailbox.topic_arn}-gone", "mail_topic_arn": mailbox.topic_arn}
        for outcome in (succeeded(), failed(), failed(cluster_id="prod-2")):
            with pytest.raises(PermanentError):
                AwsNotifier(mailbox.events, mailbox.sns, bus=BUS, **topics).publish(outcome)

        (message,) = mailbox.received("messages")
        assert message["Subject"] == "Holdfast: backup of prod-1 failed (etcd_unreachable); fix the cause"
        assert "outcome" not in message["MessageAttributes"]  # moto would deliver it, but SNS would not


def test_a_broken_bus_does_not_silence_the_topic() -> None:
    with moto_aws() as client:
        mailbox = Mailbox(client)
        notifier = mailbox.notifier(events=FailingClient(mailbox.events, "AccessDeniedException"))
        with pytest.raises(PermanentError) as caught:
            notifier.publish(failed())

        assert caught.value.code == "notify_access_denied"
        assert len(mailbox.received("messages")) == 1


def test_a_broken_topic_does_not_silence_the_bus() -> None:
    with moto_aws() as client:
        mailbox = Mailbox(client)
        notifier = mailbox.notifier(sns=FailingClient(mailbox.sns, "Throttled"))
        with pytest.raises(TransientError) as caught:
            notifier.publish(failed())

        assert caught.value.code == "notify_unavailable"
        assert len(mailbox.received("events")) == 1


def test_missing_topic_is_a_permanent_error() -> None:
    with moto_aws() as client:
        mailbox = Mailbox(client)
        mailbox.sns.delete_topic(TopicArn=mailbox.topic_arn)
        with pytest.raises(PermanentError, match="NotFound") as caught:
            mailbox.notifier().publish(failed())

    assert caught.value.code == "notify_refused"


class RejectingBus:
    """A bus that returns 200 but rejects the entry, as EventBridge does when it is overloaded."""

    def __init__(self, code: str) -> None:
        self._code = code

    def put_events(self, **_: Any) -> dict[str, Any]:
        return {"FailedEntryCount": 1, "Entries": [{"ErrorCode": self._code, "ErrorMessage": "on demand"}]}


@pytest.mark.parametrize(
    ("aws_code", "family", "code"),
    [
        ("ThrottlingException", TransientError, "notify_unavailable"),
        ("InternalFailure", TransientError, "notify_unavailable"),
        ("MalformedDetail", PermanentError, "notify_refused"),
    ],
)
def test_rejected_event_is_an_error(aws_code: str, family: type[HoldfastError], code: str) -> None:
    with moto_aws() as client:
        mailbox = Mailbox(client)
        with pytest.raises(family, match="on demand") as caught:
            mailbox.notifier(events=RejectingBus(aws_code)).publish(succeeded())

        assert caught.value.code == code
        assert len(mailbox.received("messages")) == 1


def test_double_records_notifications_and_fails_on_demand() -> None:
    memory = MemoryNotifier()
    memory.fail("publish", TransientError("notify_unavailable", "on demand"))
    notifier: Notifier = memory

    with pytest.raises(TransientError):
        notifier.publish(succeeded())
    notifier.publish(failed())
    assert memory.outcomes == [failed()]
    memory.fail("publish_freshness", TransientError("notify_unavailable", "on demand"))
    with pytest.raises(TransientError):
        notifier.publish_freshness(change())
    notifier.publish_freshness(change(2))
    assert memory.freshness == [change(2)]
    memory.fail("pass_on", TransientError("notify_unavailable", "on demand"))
    with pytest.raises(TransientError):
        notifier.pass_on("a")
    notifier.pass_on("b")
    assert memory.texts == ["b"]


def test_freshness_change_is_one_event_per_cluster_and_one_message() -> None:
    with moto_aws() as client:
        mailbox = Mailbox(client)
        mailbox.notifier().publish_freshness(change(23))
        events = [event for _ in range(4) for event in mailbox.received("events")]
        (message,) = mailbox.received("messages")

    assert {event["detail-type"] for event in events} == {"Holdfast Freshness Changed"}
    states = {event["detail"]["cluster_id"]: event["detail"]["state"] for event in events}
    assert states == {**{f"late-{number}": "stale" for number in range(23)}, "back": "cleared"}
    assert message["Subject"] == "Holdfast: 23 clusters need attention"
    assert {name: item["Value"] for name, item in message["MessageAttributes"].items()} == {
        "audience": "people",
        "status": "freshness",
    }


def test_bus_that_rejects_freshness_events_does_not_silence_the_topic() -> None:
    with moto_aws() as client:
        mailbox = Mailbox(client)
        with pytest.raises(PermanentError, match="notify_refused"):
            mailbox.notifier(events=RejectingBus("MalformedDetail")).publish_freshness(change())
        assert len(mailbox.received("messages")) == 1
