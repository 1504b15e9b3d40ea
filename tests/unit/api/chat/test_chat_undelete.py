"""Chat accepts the command with which the timeline undoes a deletion."""

import json
from unittest.mock import create_autospec

from builders.chat_site import PEOPLE
from builders.continuous_log import CLUSTER
from builders.logged_objects import logged_objects
from holdfast.adapters.slack.base import Chat
from holdfast.api.chat.requests import handle_event
from holdfast.api.chat.rules.chat_command import works_in_chat
from holdfast.models.access import AccessSpec
from holdfast.models.chat import ChatEvent, ChatRequest

UNDO = f"holdfast object restore {CLUSTER} --before-deletion secret/shop/login --wait"


def test_a_deletion_alone_selects_its_incident() -> None:
    log = logged_objects()
    log.delete("secrets/shop/login")
    log.cluster.capture()
    services, chat = log.cluster.services, create_autospec(Chat, instance=True)
    chat.post.return_value = ("C0OPS", "1.0")
    services.chat_client = chat
    services.access.put(AccessSpec.model_validate({"people": PEOPLE}))
    request = ChatRequest(id="1", kind="command", team="T0HOME", user="U0ANNA", channel="C0OPS", text=UNDO)
    handle_event(services, ChatEvent(request=request), sleep=lambda _: None)
    (payload,) = map(json.loads, services.restore_executions.payloads.values())
    assert payload["objects"]["deleted_with"] == "secret/shop/login"
    assert payload["target"]["before_deletion"] == "secret/login"


def test_a_kind_still_needs_a_namespace() -> None:
    assert works_in_chat(UNDO)
    assert not works_in_chat(f"{UNDO} --kind secrets")
