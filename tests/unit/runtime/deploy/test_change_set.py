"""Change sets that succeed, are rejected or roll back. Stubbed responses are validated against botocore's model."""

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

import pytest
from botocore.stub import ANY, Stubber

from builders.messages import mentions
from builders.moto_aws import SESSION
from holdfast.errors import PermanentError, TransientError
from holdfast.runtime.deploy.change_set import ChangeSet, change_set
from holdfast.runtime.deploy.target import Target

STACK = "arn:aws:cloudformation:eu-central-1:123456789012:stack/holdfast/11111111-2222-3333-4444-555555555555"
SET_ARN = "arn:aws:cloudformation:eu-central-1:123456789012:changeSet/holdfast-1/11111111-2222-3333-4444-555555555555"
SET_IDS = {"ChangeSetName": SET_ARN, "StackName": STACK}
NOW = datetime(2026, 11, 20, tzinfo=UTC)


class OneClient(Target):
    """A target that returns the stubbed client for every service."""

    def client(self, _service: str) -> Any:
        return CLIENT


CLIENT = SESSION.client("cloudformation")
TARGET = OneClient(SESSION, None, "holdfast", "123456789012", "arn:aws:iam::123456789012:user/me")


@pytest.fixture
def stubber() -> Iterator[Stubber]:
    with Stubber(CLIENT) as stub:
        yield stub
        stub.assert_no_pending_responses()


def event(number: int, resource: str, status: str, reason: str = "") -> dict[str, Any]:
    common = {"StackId": STACK, "StackName": "holdfast", "EventId": str(number), "Timestamp": NOW}
    fields = {"ResourceStatusReason": reason} if reason else {}
    physical = STACK if resource == "holdfast" else resource.lower()
    return common | {"LogicalResourceId": resource, "PhysicalResourceId": physical, "ResourceStatus": status} | fields


def stack(status: str) -> dict[str, Any]:
    return {"Stacks": [{"StackId": STACK, "StackName": "holdfast", "CreationTime": NOW, "StackStatus": status}]}


def expect_change_set(stubber: Stubber, **found: Any) -> None:
    """Stub the calls that start every change set: describe the stack, create the change set and describe it."""
    stubber.add_response("describe_stacks", stack("CREATE_COMPLETE"), {"StackName": "holdfast"})
    stubber.add_response("create_change_set", {"Id": SET_ARN, "StackId": STACK})
    stubber.add_response("describe_change_set", {"ChangeSetId": SET_ARN, **found}, SET_IDS)


def test_empty_change_set_reports_no_difference(stubber: Stubber) -> None:
    reason = "The submitted information didn't contain changes. Submit different information to create a change set."
    expect_change_set(stubber, Status="FAILED", StatusReason=reason)
    stubber.add_response("delete_change_set", {}, SET_IDS)
    with change_set(TARGET, "UPDATE", "https://example.com/t.json", []) as changes:
        assert not changes.needs_update


def test_change_of_outputs_alone_counts_as_a_difference(stubber: Stubber) -> None:
    expect_change_set(stubber, Status="CREATE_COMPLETE", Changes=[])
    stubber.add_response("delete_change_set", {}, SET_IDS)
    with change_set(TARGET, "UPDATE", "https://example.com/t.json", []) as changes:
        assert (changes.needs_update, changes.changes) == (True, ())


def test_rejected_change_reports_the_reason_and_is_deleted(stubber: Stubber) -> None:
    expect_change_set(
        stubber, Status="FAILED", StatusReason="Transform AWS::Serverless-2016-10-31 failed with: no such key"
    )
    stubber.add_client_error("describe_events", "AccessDenied")
    stubber.add_response("delete_change_set", {}, SET_IDS)
    with pytest.raises(PermanentError) as refused, change_set(TARGET, "UPDATE", "https://example.com/t.json", []):
        pytest.fail("a rejected change set must not be yielded")
    assert refused.value.code == "deploy_refused"
    assert "no such key" in refused.value.message
    assert mentions(refused.value.message, "cloudformation:DescribeEvents", "AccessDenied")


def test_failed_validations_are_read_before_the_change_set_is_deleted(stubber: Stubber) -> None:
    reason = "The following hook(s)/validation failed: [AWS::EarlyValidation::ResourceExistenceCheck]."
    conflict = {
        "EventType": "VALIDATION_ERROR",
        "LogicalResourceId": "SnapshotsBucket",
        "ValidationFailureMode": "FAIL",
        "ValidationStatusReason": "Resource of type 'AWS::S3::Bucket' with identifier 'kept' already exists.",
        "ValidationPath": "/Resources/SnapshotsBucket",
    }
    others = [{"EventType": "STACK_EVENT"}, conflict | {"ValidationFailureMode": "WARN"}]
    expect_change_set(stubber, Status="FAILED", StatusReason=reason)
    stubber.add_response("describe_events", {"OperationEvents": others, "NextToken": "more"}, SET_IDS)
    stubber.add_response("describe_events", {"OperationEvents": [conflict]}, NEXT_PAGE)
    stubber.add_response("delete_change_set", {}, SET_IDS)
    with pytest.raises(PermanentError) as refused, change_set(TARGET, "UPDATE", "https://example.com/t.json", []):
        pytest.fail("a rejected change set must not be yielded")
    assert refused.value.message.splitlines()[1:] == [
        f"  SnapshotsBucket: {conflict['ValidationStatusReason']} (at /Resources/SnapshotsBucket)"
    ]


def test_all_pages_of_changes_are_read_and_replacements_are_flagged(stubber: Stubber) -> None:
    def page(name: str, replacement: str) -> dict[str, Any]:
        fields = {"Action": "Modify", "LogicalResourceId": name, "ResourceType": "AWS::S3::Bucket"}
        return {"Changes": [{"Type": "Resource", "ResourceChange": fields | {"Replacement": replacement}}]}

    expect_change_set(stubber, Status="CREATE_COMPLETE", NextToken="more", **page("Snapshots", "Conditional"))
    stubber.add_response("describe_change_set", {"Status": "CREATE_COMPLETE", **page("Secrets", "False")}, NEXT_PAGE)
    stubber.add_response("delete_change_set", {}, SET_IDS)
    with change_set(TARGET, "UPDATE", "https://example.com/t.json", []) as changes:
        assert [(each.resource, each.replaced) for each in changes.changes] == [("Snapshots", True), ("Secrets", False)]


NEXT_PAGE = {**SET_IDS, "NextToken": ANY}


def execute(stubber: Stubber, rounds: list[list[dict[str, Any]]], status: str) -> dict[str, str]:
    """Execute a change set. `rounds` holds the new events for each poll, newest first."""
    old = [event(0, "holdfast", "REVIEW_IN_PROGRESS")]
    stubber.add_response("describe_stack_events", {"StackEvents": old}, {"StackName": STACK})
    stubber.add_response("execute_change_set", {}, {**SET_IDS, "ClientRequestToken": ANY})
    for events in rounds:
        stubber.add_response("describe_stack_events", {"StackEvents": [*events, *old]}, {"StackName": STACK})
    stubber.add_response("describe_stacks", stack(status), {"StackName": STACK})
    progress: list[str] = []
    try:
        return ChangeSet(TARGET, "CREATE", SET_ARN, STACK, sleep=lambda _: None).execute(progress.append)
    finally:
        assert progress[0] == "create in progress: 1 resource done"


def test_execution_polls_until_the_stack_reaches_a_final_state(stubber: Stubber) -> None:
    begun = [event(2, "Topic", "CREATE_COMPLETE"), event(1, "holdfast", "CREATE_IN_PROGRESS")]
    ended = [event(3, "holdfast", "CREATE_COMPLETE"), *begun]
    assert execute(stubber, [begun, ended], "CREATE_COMPLETE") == {}


def test_failed_creation_names_the_resource_and_the_next_step(stubber: Stubber) -> None:
    reason = "'MemorySize' value failed to satisfy constraint: Member must have value less than or equal to 3008"
    begun = [event(2, "Topic", "CREATE_COMPLETE"), event(1, "holdfast", "CREATE_IN_PROGRESS")]
    cancelled = event(4, "Table", "CREATE_FAILED", "Resource creation cancelled")
    failed = [event(5, "holdfast", "ROLLBACK_COMPLETE"), cancelled, event(3, "Verify", "CREATE_FAILED", reason), *begun]
    with pytest.raises(PermanentError) as caught:
        execute(stubber, [begun, failed], "ROLLBACK_COMPLETE")
    assert caught.value.code == "deploy_failed"
    assert caught.value.message == f"the stack is ROLLBACK_COMPLETE:\n  Verify: {reason}"
    assert "--delete-failed" in caught.value.hint


def test_ctrl_c_before_execution_deletes_the_change_set(stubber: Stubber) -> None:
    stubber.add_client_error("describe_stacks", "ValidationError", "Stack with id holdfast does not exist")
    stubber.add_response("create_change_set", {"Id": SET_ARN, "StackId": STACK})
    stubber.add_response("describe_change_set", {"Status": "CREATE_COMPLETE", "Changes": []}, SET_IDS)
    stubber.add_response("delete_change_set", {}, SET_IDS)
    stubber.add_response("delete_stack", {}, {"StackName": STACK})
    stubber.add_response("describe_stacks", stack("ROLLBACK_COMPLETE"), {"StackName": STACK})  # not changed yet
    stubber.add_response("describe_stacks", stack("DELETE_IN_PROGRESS"), {"StackName": STACK})
    stubber.add_response("describe_stacks", stack("DELETE_COMPLETE"), {"StackName": STACK})
    with pytest.raises(KeyboardInterrupt), change_set(TARGET, "CREATE", "https://t.example", [], sleep=lambda _: None):
        raise KeyboardInterrupt


def test_a_wait_outlasts_throttling_and_requests_no_page_that_it_has_read(stubber: Stubber) -> None:
    begun = [event(2, "Topic", "CREATE_COMPLETE"), event(1, "holdfast", "CREATE_IN_PROGRESS")]
    stubber.add_response("describe_stack_events", {"StackEvents": []})
    stubber.add_client_error("execute_change_set", "Throttling")
    stubber.add_client_error("execute_change_set", "TokenAlreadyExistsException")
    stubber.add_response("describe_stack_events", {"StackEvents": begun})
    for _ in range(10):
        stubber.add_client_error("describe_stack_events", "Throttling")
    ended = [event(3, "holdfast", "CREATE_COMPLETE"), begun[0]]
    stubber.add_response("describe_stack_events", {"StackEvents": ended, "NextToken": "older"})
    stubber.add_client_error("describe_stacks", "ServiceUnavailable", http_status_code=503)
    stubber.add_response("describe_stacks", stack("CREATE_COMPLETE"))
    assert ChangeSet(TARGET, "CREATE", SET_ARN, STACK, sleep=lambda _: None).execute(lambda _: None) == {}


def test_giving_up_takes_ten_minutes_and_says_that_the_stack_continues(stubber: Stubber) -> None:
    stubber.add_response("describe_stack_events", {"StackEvents": []})
    stubber.add_response("execute_change_set", {})
    for _ in range(25):
        stubber.add_client_error("describe_stack_events", "Throttling")
    pauses: list[float] = []
    with pytest.raises(TransientError) as caught:
        ChangeSet(TARGET, "CREATE", SET_ARN, STACK, sleep=pauses.append).execute(lambda _: None)
    assert sum(pauses) > 600
    assert mentions(caught.value.hint, "stack continues", "holdfast doctor")
