"""The services of a diagnosis without AWS: the user's own ssh, and a store without backups."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime

from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.transports.own_ssh import OwnSsh, own_ssh
from holdfast.models.storage import Buckets


@dataclass(frozen=True)
class StacklessServices:
    """The part of `Services` that `inspect_hosts` needs."""

    ssh: OwnSsh
    reader: MemoryBucket = field(default_factory=MemoryBucket)
    folder: None = None

    def clock(self) -> datetime:
        return datetime.now(UTC)

    def nodes(self, _transport: object) -> OwnSsh:
        return self.ssh

    def buckets(self, _cluster_id: str) -> Buckets:
        return Buckets()


@contextmanager
def stackless_services(targets: Sequence[str], ssh_options: Sequence[str]) -> Iterator[StacklessServices]:
    with own_ssh(targets, ssh_options) as ssh:
        yield StacklessServices(ssh)
