"""chat_worker: handle Slack commands and buttons, and keep run messages up to date."""

import time

from holdfast.api.chat.origin import verify_origin
from holdfast.api.chat.requests import handle_event
from holdfast.models.chat import ChatEvent
from holdfast.runs.services import Services
from holdfast.runtime.handler import settings, state


@state("ChatWorker", ChatEvent)
def handler(event: ChatEvent, services: Services) -> None:
    verify_origin(services, event, settings().require("chat_secret"))
    handle_event(services, event, sleep=time.sleep)
