"""The cluster registry, leases and runs in one DynamoDB table. adapters/state/items.py documents its layout."""

from __future__ import annotations

import builtins
import json
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from datetime import datetime
from itertools import islice
from typing import TYPE_CHECKING, Any

from botocore.exceptions import ClientError

from holdfast.adapters.aws import AwsErrors, error_code
from holdfast.adapters.state import failures, items
from holdfast.errors import PermanentError
from holdfast.models.approval import ApprovalRequest, RunDecision
from holdfast.models.cluster import ClusterSpec
from holdfast.models.freshness import Announcements
from holdfast.models.run import Direction, Outcome, Progress, RunRecord

if TYPE_CHECKING:  # most commands need none of these models, so they are imported on first use
    from holdfast.models.access import AccessSpec
    from holdfast.models.chat import ChatMessage
    from holdfast.models.continuous import CaptureState

_ERRORS = AwsErrors(
    unavailable="state_unavailable",
    denied="state_access_denied",
    refused="state_refused",
    denied_hint="grant the role this DynamoDB action on the table and, for listing runs, on the table's indexes",
)


class _Table:
    """A table and its thread-safe client."""

    def __init__(self, client: Any, table: str) -> None:
        self._client = client
        self._table = table

    @contextmanager
    def _call(self, action: str) -> Iterator[None]:
        with _ERRORS.translate(action):
            try:
                yield
            except ClientError as error:
                if error_code(error) != "ResourceNotFoundException":
                    raise
                raise PermanentError(
                    "state_table_missing",
                    f"could not {action}: there is no table {self._table} with the index {items.BY_START}",
                    hint="Check the region and the stack's `Table` output. If the table was deleted, restore it under "
                    "its old name with DynamoDB's point-in-time recovery; see docs/how-to/recover.md",
                ) from error

    def _ignore_failed_condition(self) -> AbstractContextManager[None]:
        """Ignore a failed condition, for writes where such a failure means that there is nothing to do."""
        return suppress(self._client.exceptions.ConditionalCheckFailedException)

    def _query(self, **arguments: Any) -> Iterator[items.Item]:
        """Yield a query's items, fetching pages lazily."""
        arguments |= {"TableName": self._table, "ConsistentRead": True}
        while True:
            page = self._client.query(**arguments)
            yield from page["Items"]
            if "LastEvaluatedKey" not in page:
                return
            arguments["ExclusiveStartKey"] = page["LastEvaluatedKey"]


class DynamoClusters(_Table):
    """A ClusterRegistry on DynamoDB."""

    def put(self, spec: ClusterSpec, *, replace: bool, instances: Mapping[str, str] | None = None) -> bool:
        request: dict[str, Any] = {
            "TableName": self._table,
            "Item": items.key(items.SPECS, spec.id) | {"spec": {"S": spec.model_dump_json()}},
            "ReturnValues": "ALL_OLD",
        }
        if instances:
            request["Item"]["instances"] = {"S": json.dumps(dict(instances))}
        if not replace:
            request["ConditionExpression"] = "attribute_not_exists(pk)"
        with self._call(f"store the spec of {spec.id}"):
            try:
                response = self._client.put_item(**request)
            except self._client.exceptions.ConditionalCheckFailedException:
                raise failures.cluster_exists(spec.id) from None
        return not response.get("Attributes")

    def put_instances(self, cluster_id: str, instances: Mapping[str, str]) -> None:
        is_unknown = self._client.exceptions.ConditionalCheckFailedException
        with self._call(f"record the machines of {cluster_id}"), suppress(is_unknown):
            self._client.update_item(
                TableName=self._table,
                Key=items.key(items.SPECS, cluster_id),
                UpdateExpression="SET #instances = :instances",
                ConditionExpression="attribute_exists(pk)",
                ExpressionAttributeNames={"#instances": "instances"},
                ExpressionAttributeValues={":instances": {"S": json.dumps(dict(instances))}},
            )

    def instances(self) -> dict[str, dict[str, str]]:
        return {item["sk"]["S"]: json.loads(item["instances"]["S"]) for item in self._items() if "instances" in item}

    def get(self, cluster_id: str) -> ClusterSpec:
        with self._call(f"read the spec of {cluster_id}"):
            response = self._client.get_item(
                TableName=self._table, Key=items.key(items.SPECS, cluster_id), ConsistentRead=True
            )
        if "Item" not in response:
            raise failures.cluster_unknown(cluster_id)
        return items.spec_from(response["Item"])

    def remove(self, cluster_id: str) -> bool:
        with self._call(f"remove the spec of {cluster_id}"):
            response = self._client.delete_item(
                TableName=self._table, Key=items.key(items.SPECS, cluster_id), ReturnValues="ALL_OLD"
            )
        return bool(response.get("Attributes"))

    def list(self) -> builtins.list[ClusterSpec]:
        return [items.spec_from(item) for item in self._items()]

    def readable(self) -> tuple[tuple[ClusterSpec, ...], dict[str, PermanentError]]:
        specs: dict[str, ClusterSpec] = {}
        unreadable: dict[str, PermanentError] = {}
        for item in self._items():
            try:
                specs[item["sk"]["S"]] = items.spec_from(item)
            except PermanentError as error:
                unreadable[item["sk"]["S"]] = error
        return tuple(specs.values()), unreadable

    def _items(self) -> tuple[items.Item, ...]:
        with self._call("list the clusters"):
            return tuple(
                self._query(
                    KeyConditionExpression="pk = :specs", ExpressionAttributeValues={":specs": {"S": items.SPECS}}
                )
            )


class DynamoAccess(_Table):
    """An AccessFile on DynamoDB."""

    def get(self) -> AccessSpec | None:
        with self._call("read the access file"):
            response = self._client.get_item(TableName=self._table, Key=items.access_key(), ConsistentRead=True)
        return items.access_from(response["Item"]) if "Item" in response else None

    def put(self, spec: AccessSpec) -> None:
        with self._call("store the access file"):
            item = items.access_key() | {"spec": {"S": spec.model_dump_json(exclude_none=True)}}
            self._client.put_item(TableName=self._table, Item=item)


class DynamoLeases(_Table):
    """Leases on DynamoDB. A conditional put ensures that only one run acquires a lease."""

    def acquire(self, cluster_id: str, owner: str, *, now: datetime, expires_at: datetime) -> None:
        lease = items.key(items.partition(cluster_id), items.LEASE)
        lease |= {"owner": {"S": owner}, "expires_at": items.epoch_ceil(expires_at)}
        with self._call(f"acquire the lease of {cluster_id}"):
            try:
                self._client.put_item(
                    TableName=self._table,
                    Item=lease,
                    ConditionExpression="attribute_not_exists(pk) OR expires_at <= :now OR #owner = :owner",
                    ExpressionAttributeNames={"#owner": "owner"},
                    ExpressionAttributeValues={":now": items.epoch_floor(now), ":owner": {"S": owner}},
                    ReturnValuesOnConditionCheckFailure="ALL_OLD",
                )
            except self._client.exceptions.ConditionalCheckFailedException as error:
                current = error.response["Item"]
                until = items.from_epoch(current["expires_at"]["N"])
                raise failures.lease_held(cluster_id, current["owner"]["S"], until) from None

    def renew(self, cluster_id: str, owner: str, *, expires_at: datetime) -> None:
        with self._call(f"renew the lease of {cluster_id}"):
            try:
                self._client.update_item(
                    TableName=self._table,
                    Key=items.key(items.partition(cluster_id), items.LEASE),
                    UpdateExpression="SET expires_at = :until",
                    ConditionExpression="#owner = :owner",
                    ExpressionAttributeNames={"#owner": "owner"},
                    ExpressionAttributeValues={":until": items.epoch_ceil(expires_at), ":owner": {"S": owner}},
                )
            except self._client.exceptions.ConditionalCheckFailedException:
                raise failures.lease_lost(cluster_id, owner) from None

    def release(self, cluster_id: str, owner: str) -> None:
        with self._call(f"release the lease of {cluster_id}"), self._ignore_failed_condition():
            self._client.delete_item(
                TableName=self._table,
                Key=items.key(items.partition(cluster_id), items.LEASE),
                ConditionExpression="#owner = :owner",
                ExpressionAttributeNames={"#owner": "owner"},
                ExpressionAttributeValues={":owner": {"S": owner}},
            )


class DynamoFreshnessNotes(_Table):
    """FreshnessNotes on DynamoDB: one item per cluster that has findings, or had some within a week."""

    def reported_codes(self) -> dict[str, tuple[str, ...]]:
        return {name: codes for name, codes in map(items.reported_from, self._entries()) if codes}

    def announcements(self) -> dict[str, Announcements]:
        return {name: found for name, found in map(items.announcements_from, self._entries()) if found}

    def _entries(self) -> list[items.Item]:
        with self._call("read the reported freshness findings"):
            entries = self._query(
                KeyConditionExpression="pk = :reported", ExpressionAttributeValues={":reported": {"S": items.REPORTED}}
            )
            return list(entries)

    def remember(self, cluster_id: str, codes: tuple[str, ...], announcements: Announcements | None = None) -> None:
        with self._call(f"record the reported findings of {cluster_id}"):
            if codes or announcements:
                self._client.put_item(TableName=self._table, Item=items.reported_item(cluster_id, codes, announcements))
            else:
                self._client.delete_item(TableName=self._table, Key=items.key(items.REPORTED, cluster_id))


class DynamoCaptures(_Table):
    """Captures on DynamoDB. A conditional put ensures that only one of two captures advances a state."""

    def get(self, cluster_id: str) -> CaptureState | None:
        with self._call(f"read the capture state of {cluster_id}"):
            response = self._client.get_item(
                TableName=self._table, Key=items.key(items.CAPTURES, cluster_id), ConsistentRead=True
            )
        return items.capture_from(response["Item"]) if "Item" in response else None

    def all(self) -> dict[str, CaptureState]:
        with self._call("read the capture states"):
            entries = self._query(
                KeyConditionExpression="pk = :captures", ExpressionAttributeValues={":captures": {"S": items.CAPTURES}}
            )
            return {state.cluster_id: state for state in map(items.capture_from, entries)}

    def advance(self, state: CaptureState) -> bool:
        condition: dict[str, Any] = {"ConditionExpression": "attribute_not_exists(pk)"}
        if state.serial != 1:
            condition = {
                "ConditionExpression": "#serial = :previous",
                "ExpressionAttributeNames": {"#serial": "serial"},
                "ExpressionAttributeValues": {":previous": {"N": str(state.serial - 1)}},
            }
        with self._call(f"store the capture state of {state.cluster_id}"):
            try:
                self._client.put_item(TableName=self._table, Item=items.capture_item(state), **condition)
            except self._client.exceptions.ConditionalCheckFailedException:
                return False
        return True

    def remove(self, cluster_id: str) -> None:
        with self._call(f"remove the capture state of {cluster_id}"):
            self._client.delete_item(TableName=self._table, Key=items.key(items.CAPTURES, cluster_id))


class DynamoChatNotes(_Table):
    """ChatNotes on DynamoDB. A conditional put ensures that only one caller can claim a name."""

    def claim(self, name: str, now: datetime) -> bool:
        item = items.chat_key(name) | {"remove_after": items.epoch_ceil(now + items.CLAIM_TTL)}
        with self._call("record the chat request"):
            try:
                self._client.put_item(TableName=self._table, Item=item, ConditionExpression="attribute_not_exists(pk)")
            except self._client.exceptions.ConditionalCheckFailedException:
                return False
        return True

    def release(self, name: str) -> None:
        with self._call("release the chat request"):
            self._client.delete_item(TableName=self._table, Key=items.chat_key(name))

    def message(self, run_id: str) -> ChatMessage | None:
        from holdfast.models.chat import ChatMessage

        with self._call(f"look up the chat message for {run_id}"):
            response = self._client.get_item(
                TableName=self._table, Key=items.chat_key(f"message {run_id}"), ConsistentRead=True
            )
        return ChatMessage.model_validate_json(response["Item"]["message"]["S"]) if "Item" in response else None

    def remember(self, message: ChatMessage, now: datetime) -> None:
        with self._call(f"record the chat message for {message.run_id}"):
            self._client.put_item(TableName=self._table, Item=items.chat_item(message, now))


class DynamoRuns(_Table):
    """Runs on DynamoDB."""

    def open(self, record: RunRecord) -> None:
        with self._call(f"open the run {record.run_id}"), self._ignore_failed_condition():
            item, condition = items.item_of(record), "attribute_not_exists(pk)"
            self._client.put_item(TableName=self._table, Item=item, ConditionExpression=condition)

    def reopen(self, record: RunRecord, *, was: RunRecord) -> bool:
        outcome_check = "attribute_exists" if was.outcome else "attribute_not_exists"
        with self._call(f"reopen the run {record.run_id}"):
            try:
                self._client.put_item(
                    TableName=self._table,
                    Item=items.item_of(record),
                    ConditionExpression="attribute_not_exists(pk) OR ("
                    "(attribute_not_exists(#execution) OR #execution = :execution) AND "
                    f"{outcome_check}(#outcome))",
                    ExpressionAttributeNames={"#execution": "execution", "#outcome": "outcome"},
                    ExpressionAttributeValues={":execution": {"S": was.execution}},
                )
            except self._client.exceptions.ConditionalCheckFailedException:
                return False
        return True

    def ask(self, cluster_id: str, run_id: str, question: ApprovalRequest | None) -> None:
        request: dict[str, Any] = {"UpdateExpression": "REMOVE question"}
        if question is not None:
            values = {":question": {"S": question.model_dump_json()}}
            request = {"UpdateExpression": "SET question = :question", "ExpressionAttributeValues": values}
        request["ExpressionAttributeNames"] = {"#outcome": "outcome"}
        with self._call(f"record the pending approval of {run_id}"), self._ignore_failed_condition():
            self._client.update_item(
                TableName=self._table,
                Key=items.run_key(cluster_id, run_id),
                ConditionExpression="attribute_exists(pk) AND attribute_not_exists(#outcome)",
                **request,
            )

    def bind(self, cluster_id: str, run_id: str, name: str, sha256: str) -> None:
        with self._call(f"record the SHA-256 of {name} for {run_id}"), self._ignore_failed_condition():
            self._client.update_item(
                TableName=self._table,
                Key=items.run_key(cluster_id, run_id),
                UpdateExpression="SET #bound = :sha256",
                ConditionExpression="attribute_exists(pk)",
                ExpressionAttributeNames={"#bound": items.BOUND + name},
                ExpressionAttributeValues={":sha256": {"S": sha256}},
            )

    def settle(self, cluster_id: str, run_id: str, direction: Direction) -> Direction | None:
        # Operators may write only this attribute (OperatorPolicy), so the request must name no other.
        with self._call(f"record the direction of {run_id}"), self._ignore_failed_condition():
            response = self._client.update_item(
                TableName=self._table,
                Key=items.run_key(cluster_id, run_id),
                UpdateExpression="SET #direction = if_not_exists(#direction, :direction)",
                ConditionExpression="attribute_exists(pk)",
                ExpressionAttributeNames={"#direction": items.DIRECTION},
                ExpressionAttributeValues={":direction": {"S": direction}},
                ReturnValues="ALL_NEW",
            )
            return items.direction_from(response["Attributes"])
        return None

    def progress(self, cluster_id: str, run_id: str, progress: Progress) -> None:
        with self._call(f"record the progress of {run_id}"), self._ignore_failed_condition():
            self._client.update_item(
                TableName=self._table,
                Key=items.run_key(cluster_id, run_id),
                UpdateExpression="SET #progress = :progress",
                ConditionExpression="attribute_exists(pk)",
                ExpressionAttributeNames={"#progress": "progress"},
                ExpressionAttributeValues={":progress": {"S": progress.model_dump_json()}},
            )

    def note(self, cluster_id: str, run_id: str, decision: RunDecision) -> None:
        with self._call(f"record a decision about {run_id}"):
            self._client.update_item(
                TableName=self._table,
                Key=items.decisions_key(cluster_id, run_id),
                UpdateExpression="SET #decision = :decision, remove_after = :after",
                ExpressionAttributeNames={"#decision": items.decision_name(decision)},
                ExpressionAttributeValues={
                    ":decision": {"S": decision.model_dump_json()},
                    ":after": items.remove_after(decision.at),
                },
            )

    def decisions(self, cluster_id: str, run_id: str) -> tuple[RunDecision, ...]:
        with self._call(f"read the decisions about {run_id}"):
            response = self._client.get_item(
                TableName=self._table, Key=items.decisions_key(cluster_id, run_id), ConsistentRead=True
            )
        return items.decisions_from(response.get("Item", {}))

    def close(self, outcome: Outcome) -> None:
        unopened = items.record_of(outcome)
        with self._call(f"close the run {outcome.run_id}"):
            self._client.update_item(
                TableName=self._table,
                Key=items.run_key(outcome.cluster_id, outcome.run_id),
                UpdateExpression="SET #outcome = :outcome, #record = if_not_exists(#record, :record), "
                "started_at = if_not_exists(started_at, :started_at), "
                "remove_after = if_not_exists(remove_after, :remove_after)",
                ExpressionAttributeNames={"#outcome": "outcome", "#record": "record"},
                ExpressionAttributeValues={
                    ":outcome": {"S": outcome.model_dump_json()},
                    ":record": {"S": unopened.model_dump_json()},
                    ":started_at": items.started_at(outcome.started_at),
                    ":remove_after": items.remove_after(outcome.started_at),
                },
            )

    def get(self, cluster_id: str, run_id: str) -> RunRecord:
        with self._call(f"read the run {run_id}"):
            response = self._client.get_item(
                TableName=self._table, Key=items.run_key(cluster_id, run_id), ConsistentRead=True
            )
        if "Item" not in response:
            raise failures.run_unknown(cluster_id, run_id)
        return items.run_from(response["Item"])

    def list(
        self, cluster_id: str, limit: int, *, after: tuple[datetime, str] | None = None
    ) -> builtins.list[RunRecord]:
        start: dict[str, Any] = {}
        if after:
            start = {
                "ExclusiveStartKey": items.run_key(cluster_id, after[1]) | {"started_at": items.started_at(after[0])}
            }
        with self._call(f"list the runs of {cluster_id}"):
            run_items = islice(
                self._query(
                    IndexName=items.BY_START,
                    KeyConditionExpression="pk = :cluster",
                    ExpressionAttributeValues={":cluster": {"S": items.partition(cluster_id)}},
                    ScanIndexForward=False,
                    Limit=limit,
                    **start,
                ),
                limit,
            )
            return [record for record in map(items.readable_run, run_items) if record]
