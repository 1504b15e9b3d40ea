"""Contract for storing the access file and run decisions: in memory, and in DynamoDB (on moto)."""

from datetime import timedelta

import pytest

from builders.moto_aws import TABLE, create_table, moto_aws
from builders.runs import NOON, run_record
from builders.states import State
from holdfast.adapters.state.dynamodb import DynamoAccess
from holdfast.errors import PermanentError
from holdfast.models.access import AccessSpec
from holdfast.models.approval import RunDecision

SPEC = AccessSpec.model_validate({"people": [{"name": "anna", "roles": ["admin"], "slack": ["T1AB/U1AB"]}]})


def decision(what: str, minutes: int) -> RunDecision:
    at = NOON + timedelta(minutes=minutes)
    return RunDecision.model_validate(
        {"what": what, "at": at, "by": "slack:T1AB/U1AB", "person": "anna", "via": "slack"}
    )


def test_access_file_is_initially_absent_and_the_last_write_wins(state: State) -> None:
    assert state.access.get() is None
    state.access.put(AccessSpec())
    state.access.put(SPEC)
    assert state.access.get() == SPEC
    assert state.clusters.list() == []


def test_decisions_are_returned_in_time_order_and_survive_reopening_the_run(state: State) -> None:
    state.runs.note("prod-1", "run-a", decision("approve", 2))
    record = run_record("run-a")
    state.runs.open(record)
    state.runs.note("prod-1", "run-a", decision("start", 1))
    assert state.runs.reopen(record, was=record)
    assert [item.what for item in state.runs.decisions("prod-1", "run-a")] == ["start", "approve"]
    assert state.runs.decisions("prod-1", "run-b") == ()
    assert [item.run_id for item in state.runs.list("prod-1", 9)] == ["run-a"]


def test_access_file_with_unknown_fields_fails_closed() -> None:
    with moto_aws() as client:
        create_table(client("dynamodb"))
        item = {"pk": {"S": "ACCESS"}, "sk": {"S": "FILE"}, "spec": {"S": '{"people": [], "robots": []}'}}
        client("dynamodb").put_item(TableName=TABLE, Item=item)
        with pytest.raises(PermanentError, match="access_unreadable"):
            DynamoAccess(client("dynamodb"), TABLE).get()
