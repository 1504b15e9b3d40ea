"""A stack in memory whose buckets are replicated to versioned ones on an S3 server, as the S3 User Guide describes it.

Each write after the set-up becomes a version, and no deletion is replicated.
"""

import re
import shlex
import time
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import Any

from builders.command_line import CliResult, holdfast
from builders.fake_node_backups import three_node_cluster, with_advancing_clock
from builders.fake_nodes import nodes_spec
from builders.machine import BackupMachine
from builders.phases import CLUSTER
from builders.s3_server import new_bucket
from builders.services import MemoryServices
from holdfast.adapters.storage.memory import StoredObject

_SSM = {"kind": "ssm", "nodes": [{"name": f"n{n}", "instance": f"i-{n:017x}"} for n in (1, 2, 3)]}


def next_second() -> None:
    """S3's times have no fractions."""
    time.sleep(1.02 - time.time() % 1)


def printed_command(result: CliResult) -> list[str]:
    """Return the arguments of the command with `--as-of` that has a line of its own."""
    (line,) = re.findall(r"^ +holdfast (recover .* --as-of \S+)$", result.stdout + result.stderr, re.MULTILINE)
    return shlex.split(line)


class CopiedStack:
    """The cluster is registered before the copies are set up."""

    def __init__(self, client: Any, folder: Path) -> None:
        self.services, _ = three_node_cluster()
        self.services.audit_trail = self.services.bucket
        self.services.clusters.remove(CLUSTER)
        spec, file = nodes_spec(schedule={"rate": "6 hours"}, transport=_SSM), folder / "cluster.yaml"
        file.write_text(spec.model_dump_json(exclude_defaults=True))
        assert holdfast("cluster", "apply", "-f", str(file), services=self.services).code == 0
        self.client, self.names = client, [new_bucket(client, versioned=True) for _ in range(2)]
        self.buckets = self.services.bucket, self.services.secrets
        self._sent: list[dict[str, StoredObject]] = [dict(bucket.objects) for bucket in self.buckets]

    def replicate(self) -> None:
        for name, bucket, sent in zip(self.names, self.buckets, self._sent, strict=True):
            for key in [key for key, stored in bucket.objects.items() if sent.get(key) is not stored]:
                self.client.put_object(Bucket=name, Key=key, Body=bucket.read(key))
                sent[key] = bucket.objects[key]

    def back_up(self) -> str:
        self.services.clock.advance(timedelta(hours=6))
        outcome = with_advancing_clock(BackupMachine(self.services)).execute(CLUSTER, self.services.clock.now)
        assert outcome.status == "succeeded", outcome.error
        self.replicate()
        return max(key.split("/")[1] for key in self.services.bucket.objects if key.endswith("/manifest.json"))

    def overwrite(self, is_hit: Callable[[str], bool]) -> None:
        next_second()
        for bucket in self.buckets:
            for key in [*filter(is_hit, bucket.objects)]:
                bucket.put(key, b"x" * len(bucket.read(key)))
        self.replicate()

    def new_stack(self) -> MemoryServices:
        new = MemoryServices()
        new.clock.now = self.services.clock.now
        return new

    def recover(self, new: MemoryServices, *more: str) -> CliResult:
        """Run the output RecoverCommand of copies.yaml."""
        source = "--from", self.names[0], "--from-secrets", self.names[1], "--from-region", "us-east-1"
        return holdfast("recover", *source, "--newest", "1", "--yes", *more, services=new)
