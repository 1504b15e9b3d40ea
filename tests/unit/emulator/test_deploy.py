"""The error message of a failed deployment."""

from typing import Any

from holdfast.runtime.workstation.stack_build import MAX_REASON_CHARACTERS, failure_reasons


def event(resource: str, reason: str | None = None, status: str = "CREATE_FAILED") -> dict[str, Any]:
    fields = {"LogicalResourceId": resource, "ResourceStatus": status}
    return fields if reason is None else fields | {"ResourceStatusReason": reason}


def test_only_failed_resources_with_a_reason_are_listed() -> None:
    events = [event("Alarm"), event("StateMachine", "bad definition"), event("Topic", "fine", "CREATE_COMPLETE")]
    assert failure_reasons({}, events) == "  StateMachine: bad definition"


def test_long_reason_is_truncated() -> None:
    assert len(failure_reasons({}, [event("StateMachine", "word " * 500)])) < MAX_REASON_CHARACTERS + 50


def test_stack_reason_is_used_if_no_resource_has_one() -> None:
    assert failure_reasons({"StackStatusReason": "rolled back"}, [event("Alarm")]) == "  rolled back"
