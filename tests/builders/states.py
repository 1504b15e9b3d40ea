"""The implementations of the state contracts: in memory, DynamoDB (on moto), and a data folder."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from builders.data_folders import data_folder
from builders.moto_aws import TABLE, SerializedClient, create_table, moto_aws
from doubles.memory_state import (
    MemoryAccess,
    MemoryCaptures,
    MemoryChatNotes,
    MemoryClusters,
    MemoryFreshnessNotes,
    MemoryLeases,
    MemoryRuns,
)
from holdfast.adapters.state.base import AccessFile, Captures, ChatNotes, ClusterRegistry, FreshnessNotes, Leases, Runs
from holdfast.adapters.state.dynamodb import (
    DynamoAccess,
    DynamoCaptures,
    DynamoChatNotes,
    DynamoClusters,
    DynamoFreshnessNotes,
    DynamoLeases,
    DynamoRuns,
)


@dataclass(frozen=True)
class State:
    clusters: ClusterRegistry
    leases: Leases
    runs: Runs
    notes: FreshnessNotes
    access: AccessFile
    chat: ChatNotes
    captures: Captures = field(default_factory=MemoryCaptures)


@contextmanager
def memory() -> Iterator[State]:
    yield State(
        MemoryClusters(), MemoryLeases(), MemoryRuns(), MemoryFreshnessNotes(), MemoryAccess(), MemoryChatNotes()
    )


@contextmanager
def folder() -> Iterator[State]:
    """A data folder has no chat, so that part is in memory."""
    with data_folder() as opened:
        services = opened.services
        stores = services.clusters, services.leases, services.runs, services.freshness_notes, services.access
        yield State(*stores, MemoryChatNotes(), services.captures)


@contextmanager
def dynamodb() -> Iterator[State]:
    with moto_aws() as client:
        raw_client = client("dynamodb")
        create_table(raw_client)
        serialized = SerializedClient(raw_client)
        yield State(
            DynamoClusters(serialized, TABLE),
            DynamoLeases(serialized, TABLE),
            DynamoRuns(serialized, TABLE),
            DynamoFreshnessNotes(serialized, TABLE),
            DynamoAccess(serialized, TABLE),
            DynamoChatNotes(serialized, TABLE),
            DynamoCaptures(serialized, TABLE),
        )
