"""The layout and wire format of the DynamoDB table's items. template.yaml declares the same keys and index.

| item      | pk             | sk              | attributes                                                        |
|-----------|----------------|-----------------|-------------------------------------------------------------------|
| spec      | `CLUSTERS`     | `<id>`          | spec, instances (JSON: the machines that its tags last stood for) |
| lease     | `CLUSTER#<id>` | `LEASE`         | owner, expires_at (epoch seconds)                                 |
| findings  | `FRESHNESS`    | `<id>`          | codes (JSON list of findings reported), announcements (JSON)      |
| capture   | `CAPTURES`     | `<id>`          | state (JSON), serial                                              |
| run       | `CLUSTER#<id>` | `RUN#<run>`     | record, progress, question, outcome, spec (all JSON), execution,  |
|           |                |                 | started_at, remove_after, direction, `bound:<name>`               |
| decisions | `DECIDED#<id>` | `<run>`         | `<time> <decision>` for each decision (JSON), remove_after        |
| access    | `ACCESS`       | `FILE`          | spec (JSON)                                                       |
| claim     | `CHAT`         | `request <id>`, | remove_after                                                      |
|           |                | `post <run>`    |                                                                   |
| message   | `CHAT`         | `message <run>` | message (JSON), remove_after                                      |

All specs share one partition, so that listing them is one Query. Runs are listed through the local secondary index
`by_start` on started_at, because their names do not sort by time: a run started from the console is named by a UUID.
Only runs have started_at, so the index contains nothing else.

`remove_after` is the table's time-to-live attribute. `bound:<name>` is the SHA-256 of one of the run's objects in the
bucket. The object is trusted only if it matches this hash.
"""

from __future__ import annotations

import json
import math
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from pydantic import ValidationError

from holdfast.errors import PermanentError
from holdfast.models.approval import ApprovalRequest, RunDecision
from holdfast.models.cluster import ClusterSpec
from holdfast.models.freshness import Announcements
from holdfast.models.run import Direction, Outcome, Progress, RunRecord

if TYPE_CHECKING:  # most commands need none of these models, so they are imported on first use
    from holdfast.models.access import AccessSpec
    from holdfast.models.chat import ChatMessage
    from holdfast.models.continuous import CaptureState

type Item = dict[str, dict[str, str]]

SPECS = "CLUSTERS"
LEASE = "LEASE"
REPORTED = "FRESHNESS"
CAPTURES = "CAPTURES"
BY_START = "by_start"
# One attribute per object, so that concurrent writes do not overwrite each other.
BOUND = "bound:"
DIRECTION = "direction"
RUN_TTL = timedelta(days=400)
ACCESS = "ACCESS"
CHAT = "CHAT"
# Longer than any run can take, including the wait for approval.
CLAIM_TTL = timedelta(days=7)
_MESSAGE_TTL = timedelta(days=30)


def key(pk: str, sk: str) -> Item:
    return {"pk": {"S": pk}, "sk": {"S": sk}}


def partition(cluster_id: str) -> str:
    return f"CLUSTER#{cluster_id}"


def reported_item(cluster_id: str, codes: tuple[str, ...], announcements: Announcements | None = None) -> Item:
    item = key(REPORTED, cluster_id) | {"codes": {"S": json.dumps(codes)}}
    if announcements:
        item["announcements"] = {"S": announcements.model_dump_json()}
    return item


def announcements_from(item: Item) -> tuple[str, Announcements | None]:
    stored = item.get("announcements")
    return item["sk"]["S"], Announcements.model_validate_json(stored["S"]) if stored else None


def reported_from(item: Item) -> tuple[str, tuple[str, ...]]:
    return item["sk"]["S"], tuple(json.loads(item["codes"]["S"]))


def capture_item(state: CaptureState) -> Item:
    attributes: Item = {"state": {"S": state.model_dump_json()}, "serial": {"N": str(state.serial)}}
    return key(CAPTURES, state.cluster_id) | attributes


def capture_from(item: Item) -> CaptureState:
    from holdfast.models.continuous import CaptureState

    try:
        return CaptureState.model_validate_json(item["state"]["S"])
    except (KeyError, ValidationError) as error:
        cluster_id = item["sk"]["S"]
        raise PermanentError(
            "capture_unreadable",
            f"the capture state of {cluster_id} is invalid, or was written by a newer Holdfast",
            hint=f"Upgrade Holdfast, or delete the table's item with pk {CAPTURES} and sk {cluster_id}.",
        ) from error


def run_key(cluster_id: str, run_id: str) -> Item:
    return key(partition(cluster_id), f"RUN#{run_id}")


def access_key() -> Item:
    return key(ACCESS, "FILE")


def chat_key(name: str) -> Item:
    return key(CHAT, name)


def chat_item(message: ChatMessage, now: datetime) -> Item:
    attributes: Item = {"message": {"S": message.model_dump_json()}, "remove_after": epoch_ceil(now + _MESSAGE_TTL)}
    return chat_key(f"message {message.run_id}") | attributes


def decisions_key(cluster_id: str, run_id: str) -> Item:
    """Return the key of a run's decisions.

    They have their own partition, so that recording a decision needs no permission to change a run.
    """
    return key(f"DECIDED#{cluster_id}", run_id)


def decision_name(decision: RunDecision) -> str:
    """Return a unique attribute name for each decision, so that concurrent decisions are all kept."""
    return f"{started_at(decision.at)['S']} {decision.what}"


def decisions_from(item: Item) -> tuple[RunDecision, ...]:
    return tuple(
        RunDecision.model_validate_json(value["S"]) for name, value in sorted(item.items()) if name[:1].isdigit()
    )


def epoch_ceil(moment: datetime) -> dict[str, str]:
    """Round up to whole epoch seconds, so that a lease never expires early."""
    return {"N": str(math.ceil(moment.timestamp()))}


def epoch_floor(moment: datetime) -> dict[str, str]:
    return {"N": str(math.floor(moment.timestamp()))}


def from_epoch(number: str) -> datetime:
    return datetime.fromtimestamp(int(number), UTC)


def started_at(moment: datetime) -> dict[str, str]:
    """Format a time with fixed width, so that the strings sort chronologically."""
    return {"S": f"{moment.astimezone(UTC):%Y-%m-%dT%H:%M:%S.%fZ}"}


def remove_after(moment: datetime) -> dict[str, str]:
    return epoch_ceil(moment + RUN_TTL)


def record_of(outcome: Outcome) -> RunRecord:
    """Build a record from the outcome alone, for a run that was never opened."""
    return RunRecord(
        run_id=outcome.run_id,
        job=outcome.job,
        cluster_id=outcome.cluster_id,
        backup_id=outcome.backup_id,
        kind=outcome.kind,
        status=outcome.status,
        started_at=outcome.started_at,
        progress=Progress(phase=outcome.phase),
    )


def with_outcome(record: RunRecord, outcome: Outcome) -> RunRecord:
    changes = {
        "outcome": outcome,
        "question": None,
        "status": outcome.status,
        "backup_id": outcome.backup_id or record.backup_id,
    }
    return record.model_copy(update=changes)


def item_of(record: RunRecord) -> Item:
    spec: Item = {"spec": {"S": record.spec}} if record.spec else {}
    direction: Item = {DIRECTION: {"S": record.direction}} if record.direction else {}
    return (
        run_key(record.cluster_id, record.run_id)
        | spec
        | direction
        | {
            "record": {"S": record.model_dump_json()},
            "execution": {"S": record.execution},
            "started_at": started_at(record.started_at),
            "remove_after": remove_after(record.started_at),
        }
    )


def readable_run(item: Item) -> RunRecord | None:
    """Parse a run for a listing. Returns None for an invalid item, so that one bad item does not fail the listing."""
    try:
        return run_from(item)
    except KeyError, ValueError:
        return None


def direction_from(item: Item) -> Direction:
    return "abort" if item[DIRECTION].get("S") == "abort" else "finish"


def run_from(item: Item) -> RunRecord:
    record = RunRecord.model_validate_json(item["record"]["S"])
    if "progress" in item:
        record = record.model_copy(update={"progress": Progress.model_validate_json(item["progress"]["S"])})
    if "spec" in item:
        record = record.model_copy(update={"spec": item["spec"]["S"]})
    if DIRECTION in item:
        record = record.model_copy(update={"direction": direction_from(item)})
    if "question" in item:
        record = record.model_copy(update={"question": ApprovalRequest.model_validate_json(item["question"]["S"])})
    bound = {name.removeprefix(BOUND): value["S"] for name, value in item.items() if name.startswith(BOUND)}
    if bound:
        record = record.model_copy(update={"bound": record.bound | bound})
    if "outcome" in item:
        record = with_outcome(record, Outcome.model_validate_json(item["outcome"]["S"]))
    return record


def spec_from(item: Item) -> ClusterSpec:
    """Parse a stored spec as strictly as a cluster file. A spec written by another version may be unreadable."""
    try:
        return ClusterSpec.model_validate_json(item["spec"]["S"])
    except ValidationError as error:
        first = error.errors(include_input=False, include_url=False)[0]
        field = ".".join(map(str, first["loc"]))
        raise PermanentError(
            "cluster_unreadable",
            f"the stored spec of {item['sk']['S']} is not valid for this version: {field}: {first['msg']}",
            hint="use the version of Holdfast that wrote it, or apply its file again with --replace",
        ) from error


def access_from(item: Item) -> AccessSpec:
    """Parse the access file strictly, so that an unknown role or rule denies all access."""
    from holdfast.models.access import AccessSpec

    try:
        return AccessSpec.model_validate_json(item["spec"]["S"])
    except ValidationError as error:
        first = error.errors(include_input=False, include_url=False)[0]
        field = ".".join(map(str, first["loc"]))
        raise PermanentError(
            "access_unreadable",
            f"the stored access file is not valid for this version: {field}: {first['msg']}",
            hint="replace it: holdfast access apply -f FILE",
        ) from error
