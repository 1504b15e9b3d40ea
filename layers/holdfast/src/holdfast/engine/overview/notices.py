"""Relay the SNS topic's messages to a chat or a webhook.

Lambda retries a failed delivery twice. Receivers can recognize duplicates by their id.
"""

from collections.abc import Callable

from holdfast.engine.optional_services import webhook_sender
from holdfast.engine.services import Services
from holdfast.models.notice import Notice, SnsEvent
from holdfast.planning.text.notices import (
    SIGNATURE_HEADER,
    amazon_q_body,
    is_first_ok,
    is_routine,
    notice_of,
    signature,
    slack_body,
    webhook_body,
)

_HEADERS = {"Content-Type": "application/json; charset=utf-8", "User-Agent": "holdfast"}


def relay_to_slack(services: Services, event: SnsEvent, secret: str) -> None:
    _relay(services, event, secret, slack_body)


def relay_to_webhook(services: Services, event: SnsEvent, secret: str) -> None:
    _relay(services, event, secret, webhook_body)


def relay_to_amazon_q(services: Services, event: SnsEvent) -> None:
    """Republish messages in Amazon Q's format. Successful scheduled backups are skipped to reduce noise."""
    for notice in _notices(event):
        if not is_routine(notice):
            services.notifier.pass_on(amazon_q_body(notice))


def _relay(services: Services, event: SnsEvent, secret: str, render: Callable[[Notice], bytes]) -> None:
    webhook = services.credentials.webhook(secret)
    for notice in _notices(event):
        body = render(notice)
        signature_header = {SIGNATURE_HEADER: signature(webhook.key.get_secret_value(), body)} if webhook.key else {}
        webhook_sender(services).post(webhook, body, _HEADERS | signature_header)


def _notices(event: SnsEvent) -> list[Notice]:
    return [notice_of(record.Sns) for record in event.Records if not is_first_ok(record.Sns)]
