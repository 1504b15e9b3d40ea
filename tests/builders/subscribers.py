"""What the topic's subscribers receive: each notification goes through the real publisher and the real relays."""

import json
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any

from builders.services import MemoryServices
from holdfast.adapters.notify.aws import AwsNotifier
from holdfast.fleet.status.freshness import check_freshness, report_changes
from holdfast.fleet.status.notices import relay_to_slack
from holdfast.fleet.status.rules.metrics import freshness_metrics
from holdfast.models.notice import SnsEvent
from holdfast_emulator.localstack_plugin.sns_filters import breaks_filters
from template.stack import stack

_SECRET = "holdfast-notify/slack"


@dataclass
class Subscribers:
    services: MemoryServices
    topic: list[dict[str, Any]] = field(default_factory=list)
    alarms: set[str] = field(default_factory=set)  # the metrics that have ever passed an alarm's threshold

    def check(self, *, routine: bool = False) -> list[str]:
        """Run the freshness check, and return the subjects that Slack has received since the last call."""
        services, report = self.services, check_freshness(self.services)
        report_changes(services, report)
        metrics = next(freshness_metrics("holdfast", report))
        self.alarms |= {name for name in _alarm_metrics() if metrics.get(name)}
        sent: list[dict[str, Any]] = []
        events, sns = (
            SimpleNamespace(put_events=lambda **_: {}),
            SimpleNamespace(publish=lambda **each: sent.append(each)),
        )
        publisher = AwsNotifier(events, sns, bus="bus", topic_arn="Topic", mail_topic_arn="AlarmTopic")
        while services.notifier.outcomes:
            publisher.publish(services.notifier.outcomes.pop(0))
        while services.notifier.freshness:
            publisher.publish_freshness(services.notifier.freshness.pop(0))
        mailed = [each["Subject"] for each in sent if _is_mailed(each)]
        sent = [each for each in sent if each["TopicArn"] == "Topic"]
        self.topic += sent
        services.credentials.put(_SECRET, json.dumps({"url": "https://hooks.example/a"}))
        for each in sent:
            relay_to_slack(services, _event(each), _SECRET, routine=routine)
        posts, services.webhook_sender.sent = services.webhook_sender.sent, []
        subjects = [json.loads(body)["text"] for _, body, _ in posts]
        assert routine or subjects == mailed
        return subjects


def _alarm_metrics() -> set[str]:
    alarms = [each["Properties"] for each in stack()["Resources"].values() if each["Type"] == "AWS::CloudWatch::Alarm"]
    return {each["MetricName"] for each in alarms if each.get("ComparisonOperator", "").startswith("Greater")}


def _is_mailed(message: dict[str, Any]) -> bool:
    """Return whether the default subscription of `NotificationEmail` gets the message."""
    subscription = stack()["Resources"]["AlarmEmailSubscription"]["Properties"]
    if subscription["TopicArn"] != {"Ref": message["TopicArn"]}:
        return False
    policy, attributes = subscription.get("FilterPolicy", {}), message["MessageAttributes"]
    if policy and breaks_filters(attributes):
        return False
    return all(attributes.get(name, {}).get("StringValue") in values for name, values in policy.items())


def _event(message: dict[str, Any]) -> SnsEvent:
    attributes = {
        name: {"Type": "String", "Value": each["StringValue"]} for name, each in message["MessageAttributes"].items()
    }
    sns = {"MessageId": "1", "Timestamp": "now", "Subject": message["Subject"], "Message": message["Message"]}
    return SnsEvent.model_validate(
        {"Records": [{"EventSource": "aws:sns", "Sns": sns | {"MessageAttributes": attributes}}]}
    )
