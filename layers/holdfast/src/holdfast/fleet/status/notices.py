"""Relay the SNS topic's messages to a chat or a webhook.

Lambda retries a failed delivery twice. Receivers can recognize duplicates by their id.
"""

from collections.abc import Callable

from holdfast.fleet.status.rules.notices import (
    SIGNATURE_HEADER,
    amazon_q_body,
    is_first_ok,
    is_for_people,
    notice_of,
    signature,
    slack_body,
    webhook_body,
)
from holdfast.models.notice import Notice, SnsEvent
from holdfast.runs.services import Services

_HEADERS = {"Content-Type": "application/json; charset=utf-8", "User-Agent": "holdfast"}


def relay_to_slack(services: Services, event: SnsEvent, secret: str, *, routine: bool = False) -> None:
    """With `routine`, also post what people need not act on, such as successful scheduled backups."""
    _relay(services, _notices(event, routine=routine), secret, slack_body)


def relay_to_webhook(services: Services, event: SnsEvent, secret: str) -> None:
    _relay(services, _notices(event, routine=True), secret, webhook_body)


def relay_to_amazon_q(services: Services, event: SnsEvent, *, routine: bool = False) -> None:
    """Republish messages in Amazon Q's format. `routine` is as for `relay_to_slack`."""
    for notice in _notices(event, routine=routine):
        services.notifier.pass_on(amazon_q_body(notice))


def _relay(services: Services, notices: list[Notice], secret: str, render: Callable[[Notice], bytes]) -> None:
    webhook = services.credentials.webhook(secret)
    for notice in notices:
        body = render(notice)
        signature_header = {SIGNATURE_HEADER: signature(webhook.key.get_secret_value(), body)} if webhook.key else {}
        services.webhook_sender.post(webhook, body, _HEADERS | signature_header)


def _notices(event: SnsEvent, *, routine: bool) -> list[Notice]:
    messages = (record.Sns for record in event.Records if not is_first_ok(record.Sns))
    return [notice_of(each) for each in messages if routine or is_for_people(each)]
