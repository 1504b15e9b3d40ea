"""chat_worker: handle Slack commands and buttons, and keep run messages up to date."""

import time

from holdfast.engine.chat.origin import verify_origin
from holdfast.engine.chat.requests import handle_event
from holdfast.engine.services import Services
from holdfast.handler import settings, state
from holdfast.models.chat import ChatEvent


@state("ChatWorker", ChatEvent)
def handler(event: ChatEvent, services: Services) -> None:
    verify_origin(services, event, settings().require("chat_secret"))
    handle_event(services, event, sleep=time.sleep)
