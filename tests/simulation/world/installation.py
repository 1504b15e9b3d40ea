"""Holdfast's AWS account: the in-memory doubles, behind the faults."""

import json
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from typing import TYPE_CHECKING, Any

from builders.services import MemoryServices, client_secret
from builders.ssh_keys import client_key
from doubles.memory_executions import MemoryExecutions
from doubles.memory_grants import MemoryGrants
from holdfast.adapters.storage.base import ObjectInfo
from holdfast.adapters.storage.memory import MemoryBucket
from simulation.world.endpoints import api_server
from simulation.world.log import NODE_ENDPOINT, EtcdPort

if TYPE_CHECKING:
    from simulation.world.world import World

_TABLE = ("clusters", "access", "leases", "runs", "freshness_notes", "captures", "chat_notes")


class Store(MemoryBucket):
    """A bucket that reports what Holdfast stores, and what it is about to remove."""

    def __init__(self, name: str, world: "World") -> None:
        super().__init__(name, clock=lambda: world.now)
        self._world = world

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        for key in sorted(key for key in self.objects if key.startswith(prefix)):
            if stored := self.objects.get(key):
                yield ObjectInfo(key=key, size=len(stored.body), modified=stored.modified)

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        self._world.logs.read(key)
        return super().read(key, start=start, end=end)

    def remove(self, keys: Iterable[str]) -> int:
        removed = [*keys]
        self._world.removing([key for key in removed if key in self.objects and not self.lock_state(key).held])
        return super().remove(removed)

    def _store(self, key: str, body: bytes, checksum: str, content_type: str) -> None:
        super()._store(key, body, checksum, content_type)
        self._world.stored(key)
        if key.endswith("/manifest.json") and b'"streamed": true' in body:
            self._world.count("streamed backup")
        if key.endswith("/manifest.json") and b'"not_streamed"' in body:
            self._world.count("backup after a failed stream")


class Executions(MemoryExecutions):
    """Calls `run(name, payload)` for each new execution."""

    def __init__(self, run: Callable[[str, str], None]) -> None:
        super().__init__()
        self._run = run

    def start(self, name: str, payload: str) -> bool:
        is_new = super().start(name, payload)
        if is_new:
            self._run(name, payload)
        return is_new


class Installation(MemoryServices):
    """The engine's services. `snapshots` and `bundles` are the two buckets without faults."""

    def __init__(self, world: "World") -> None:
        super().__init__(clock=world.clock)
        self._world, guard = world, world.faults.guard
        self.streams_snapshots = world.setup.streams
        self.snapshots, self.bundles = Store("snapshots", world), Store("secrets", world)
        self.bucket = self.audit_trail = guard("store", self.snapshots)
        self.secrets = guard("store", self.bundles)
        self.grants = guard("store", MemoryGrants(self.snapshots, clock=world.clock))
        self.secrets_grants = guard("store", MemoryGrants(self.bundles, clock=world.clock))
        self.executions = guard("service", Executions(world.machines.start_backup))
        self.restore_executions = guard("service", Executions(world.machines.start_change))
        self.fleets = guard("service", Executions(world.machines.start_fleet))
        self.schedules = guard("service", self.schedules)
        self.transport = guard("node", world.nodes)
        self.create_table()
        for name, secret in _secrets().items():
            self.credentials.put(name, secret)

    def create_table(self) -> None:
        empty = MemoryServices()
        for name in _TABLE:
            setattr(self, name, self._world.faults.guard("table", getattr(empty, name)))

    @property
    def etcd(self) -> Any:
        def connect(transport: Any, _tls: object) -> EtcdPort:
            (endpoint,) = transport.endpoints
            return EtcdPort(
                self._world, self._world.reached_by("ssh" if endpoint == NODE_ENDPOINT else "etcd"), endpoint
            )

        return connect

    @property
    def cluster_api(self) -> Any:
        return lambda _: api_server(self._world.reached_by("api"))


@cache
def _secrets() -> dict[str, str]:
    return {
        "holdfast/simulation/ssh": json.dumps({"private_key": client_key().private_key.get_secret_value()}),
        "holdfast/simulation/etcd": client_secret(),
        "holdfast/simulation/api": json.dumps({"server": "https://api.example", "token": "t"}),
        "holdfast-store/simulation": json.dumps({"access_key": "AKIAEXAMPLE", "secret_key": "x"}),
    }
