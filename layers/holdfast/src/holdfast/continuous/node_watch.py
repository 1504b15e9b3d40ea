"""`Watch` for a node to which no port can be forwarded. Each poll runs capture.sh, which uploads the events.

The SSM Agent keeps each command's files under `/var/lib/amazon/ssm` for 14 days, which for captures would take 1.7 GB
of the node's disk. Each capture therefore deletes the folders of captures that are over an hour old. Folders from
earlier releases expire as before. To have the agent delete the folders of all commands, set its option
`OrchestrationDirectoryCleanup`.
"""

import gzip
import hashlib
import io
import secrets
import zlib
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from holdfast.adapters.etcd.base import MAX_BACKLOG, MAX_BACKLOG_BYTES, Changes, is_too_large
from holdfast.adapters.etcd.revisions import MAX_POLL_BYTES, Revisions
from holdfast.adapters.etcd.watch_messages import gateway_responses
from holdfast.adapters.transports.base import CAPTURE_KEY_PREFIX, Transport
from holdfast.backup.urls import script_variables
from holdfast.common.log_keys import UPLOAD_SLOTS, upload_key
from holdfast.distributions.base import Distribution
from holdfast.errors import TransientError
from holdfast.formats.node_output.unreadable import unreadable
from holdfast.models.command import Command, CommandResult
from holdfast.models.continuous import CaptureReport
from holdfast.models.etcd import EtcdHead
from holdfast.models.node import EtcdLayout, NodeSurvey
from holdfast.runs.nodes.node_steps import parse_step_report
from holdfast.runs.services import Services

_STEP_TIMEOUT = timedelta(seconds=60)
_WATCH_S, _POLL_WAIT_S, _URL_LIFETIME_S = 20, 5, 300
_MAX_JSON_BYTES = 2 * MAX_POLL_BYTES


@dataclass(frozen=True)
class NodeCommands:
    """Runs a capture's commands on one node, and waits for them."""

    services: Services
    transport: Transport
    driver: Distribution
    node: str
    sleep: Callable[[float], None]

    def survey(self) -> NodeSurvey:
        asked_at, result = self.services.clock(), self.run(self.driver.survey())
        return self.driver.read_survey(self.node, result, asked_at=asked_at, read_at=self.services.clock())

    def run(self, command: Command) -> CommandResult:
        """Unlike a backup, give up on a silent node at once: another member can take over."""
        key, handle = f"{CAPTURE_KEY_PREFIX}{secrets.token_hex(8)}", ""
        deadline = self.services.clock() + _STEP_TIMEOUT
        while True:
            result = self.transport.run(self.node, key, replace(command, poll_wait_s=_POLL_WAIT_S), handle)
            if isinstance(result, CommandResult):
                return result
            if result.silent_since or self.services.clock() > deadline:
                raise TransientError(
                    "node_unreachable", f"{self.node}: the command timed out", hint="Check the node and its load."
                )
            handle = result.handle
            self.sleep(1)


@dataclass(frozen=True)
class NodeWatch:
    commands: NodeCommands
    cluster_id: str
    layout: EtcdLayout

    def poll(self, first: int, clock: Callable[[], datetime], previous_size: int = 0) -> Changes:
        key, started_at = upload_key(self.cluster_id, secrets.randbelow(UPLOAD_SLOTS)), clock()
        result = self.commands.run(self._command(first, previous_size, key))
        report = parse_step_report(self.commands.node, result, CaptureReport)
        head = EtcdHead(
            cluster_id=f"{report.cluster_id:x}",
            member_id=f"{report.member_id:x}",
            version=report.version,
            revision=report.revision,
            started_at=started_at,
            finished_at=clock(),
            raft_index_before=report.raft_index_before,
            raft_index_after=report.raft_index_after,
        )
        first = first or head.revision
        revisions = self._take_upload(key, report, first)
        backlog, size = head.revision - first, report.db_size
        if report.compacted or backlog < 0 or is_too_large(backlog, size, previous_size):
            return Changes(head, compacted=report.compacted, size=size)
        if first < head.revision and revisions.last <= first:
            raise TransientError(
                "etcd_timeout",
                f"{self.commands.node}: etcd sent no revision after {first} within {_WATCH_S} s",
                hint="Check the member's log and disk.",
            )
        ttls = {lease % (1 << 64): ttl for lease, ttl in report.leases.items()}
        last = max(revisions.last, first)
        return Changes(head, revisions.events, last, at_compaction=report.at_compaction, lease_ttls=ttls, size=size)

    def _command(self, first: int, previous_size: int, key: str) -> Command:
        grants, command = self.commands.services.grants, self.commands.driver.capture(self.layout)
        limits = {"first": first, "max_backlog": MAX_BACKLOG, "max_bytes": _MAX_JSON_BYTES, "watch_s": _WATCH_S}
        limits["max_db_size"] = previous_size and previous_size + MAX_BACKLOG_BYTES
        values = {name: str(value) for name, value in limits.items()} | script_variables(grants.url_use(key))
        url = grants.put_url(key, expires_s=_URL_LIFETIME_S)
        return replace(command, values={**command.values, **values}, secrets={"events_url": url})

    def _take_upload(self, key: str, report: CaptureReport, first: int) -> Revisions:
        """Parse the upload, and empty it. Its hash came through the transport, so the bucket is not trusted."""
        services = self.commands.services
        data = services.reader.read(key, end=min(report.size, _MAX_JSON_BYTES))
        if hashlib.sha256(data).hexdigest() != report.sha256:
            raise TransientError(
                "storage_bytes_changed",
                f"{key} is not what {self.commands.node} uploaded",
                hint="Wait for the next capture. If this persists, find out who writes to the backups.",
            )
        services.writer.put(key, b"", content_type="application/gzip")
        revisions = Revisions(first, report.revision)
        try:
            with gzip.GzipFile(fileobj=io.BytesIO(data)) as file:
                revisions.read(gateway_responses(iter(lambda: file.readline(_MAX_JSON_BYTES), b"")))
        except (OSError, EOFError, zlib.error, ValueError) as error:
            raise unreadable(f"{self.commands.node}: capture", "the events are not gzipped JSON from etcd") from error
        return revisions
