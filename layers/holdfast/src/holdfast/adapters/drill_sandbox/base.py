"""The contract of a testbed: a private directory, and the programs that a drill runs in it.

There is no test double: the point of a drill is to run the real programs, so its tests run them too.

Every method may raise TransientError `drill_timeout`, `drill_disk_full`, `drill_killed` or `drill_port_taken`.
DamagedError `drill_restore_failed` means that etcd rejected the data.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

from holdfast.models.etcd import HashKV


class RestoredEtcd(Protocol):
    """A running single-member etcd."""

    def revision(self) -> int: ...

    def alarms(self) -> list[str]: ...

    def hash_kv(self, revision: int) -> HashKV | None:
        """Return HashKV at a revision, or None if etcd considers the revision compacted."""

    def count(self, key: bytes, revision: int, *, prefix: bool) -> int: ...

    def items(self, prefix: bytes, revision: int = 0) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys below a prefix with their values, fetching one page at a time."""

    def put(self, key: bytes, value: bytes) -> int:
        """Write a key and return the new revision."""

    def watch(self, key: bytes, revision: int) -> bytes | None:
        """Return the value of the key's first event at or after a revision, or None if etcd cancels the watch."""


class ApiServer(Protocol):
    """A running kube-apiserver that has reported ready."""

    def get(self, path: str, *, metadata_only: bool = False) -> tuple[int, dict[str, Any]]:
        """Return the HTTP status and the JSON body, which is empty unless the status is 200.

        With `metadata_only`, the server decodes the objects of a list as usual, but sends only their metadata.
        """


@dataclass(frozen=True)
class Teardown:
    log: bytes  # the end of every program's output
    cleaned_up: bool


class Testbed(Protocol):
    @property
    def directory(self) -> Path:
        """A directory that only this user can read."""

    def seconds_left(self) -> float:
        """Return the time until the deadline, or raise `drill_timeout`."""

    def version_of(self, program: Path) -> str | None:
        """Return the version that a program reports, or None if it does not run on this machine."""

    def restore(self, program: Path, snapshot: Path, *, token: str, bump: int) -> Sequence[str]:
        """Run `snapshot restore` and return its flags. A `bump` of 0 keeps the revision."""

    def start_etcd(self, program: Path) -> RestoredEtcd:
        """Start etcd on the restored data and wait until it serves linearizable reads."""

    def start_apiserver(self, program: Path, *, prefix: str, encryption_config: bytes | None) -> ApiServer:
        """Start kube-apiserver on etcd and wait for `/readyz`. Raises PermanentError `drill_apiserver_failed`."""

    def close(self) -> Teardown:
        """Kill all programs and remove the directory."""
