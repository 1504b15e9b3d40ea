"""In-memory nodes that respond like real kubeadm nodes and upload to the in-memory store.

Their output was captured on a real node (tests/data/facts), with the name and address substituted, and the real driver
parses it. Snapshots and bundles go to presigned URLs of `MemoryServices`, as they would from a real node.
"""

import hashlib
import json
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from builders.compression import compress_snapshot
from builders.frames import captured_output, framed_output
from builders.services import MemoryServices, small_snapshot
from builders.specs import cluster_spec
from doubles.memory_transports import MemoryTransport
from holdfast.formats.node_output.sections import sections
from holdfast.models.backup import Compression
from holdfast.models.cluster import ClusterSpec
from holdfast.models.command import Command, CommandResult

SURVEY, ETCD = "holdfast-survey-1", "holdfast-etcd-1"
FRAME = 4 * 1024**2
FIRST_MEMBER = 9_466_897_300_446_105_021
CLUSTER_ID = 18_365_341_028_575_653_622

type Report = dict[str, Any]


def node_names(count: int) -> tuple[str, ...]:
    return tuple(f"n{number}" for number in range(1, count + 1))


def nodes_spec(cluster_id: str = "prod-1", count: int = 3, **changes: Any) -> ClusterSpec:
    nodes = [{"name": name, "host": _address(name)} for name in node_names(count)]
    transport = {"kind": "ssh", "user": "core", "credentials": f"holdfast/{cluster_id}/ssh", "nodes": nodes}
    return cluster_spec(cluster_id, **{"transport": transport} | changes)


def _address(node: str) -> str:
    return f"10.78.0.{10 + int(node[1:])}"


def failure(code: str, message: str = "it did not work") -> CommandResult:
    return CommandResult(1, json.dumps({"code": code, "message": message}))


def route_report(*, is_reachable: bool = True) -> CommandResult:
    """Return the result of node_scripts/store_route.sh."""
    answer = {"host": "s3.example", "curl_code": 0, "http": "404", "s3_error": "NoSuchKey"}
    if not is_reachable:
        answer = {"host": "s3.example", "curl_code": 7, "curl_error": "curl: (7) Failed to connect", "http": "000"}
    return CommandResult(0, json.dumps({"answers": [answer]}))


@dataclass
class FakeNodes:
    """Simulates the scripts on a cluster's nodes.

    `compression` is the compression used for snapshots, regardless of the survey. `snapshot_results` and
    `bundle_results` are returned in order instead of doing the work. `edit` modifies each report, `replacements`
    replaces text in surveys, and `certificates` is uploaded with every bundle. `wal_files` is the listing of each
    member's write-ahead log. The nodes in `cut_off` have no route to the store.
    """

    services: MemoryServices
    count: int = 3
    members: int = 3
    compression: Compression = "zstd"
    snapshot_file: bytes = field(default_factory=small_snapshot)
    snapshot_results: list[CommandResult] = field(default_factory=list)
    bundle_results: dict[str, list[CommandResult]] = field(default_factory=dict)
    edit: Callable[[Report], Report] = lambda report: report
    replacements: dict[str, str] = field(default_factory=dict)
    certificates: bytes = b"# /etc/kubernetes/pki/ca.crt\n"
    on_command: Callable[[str, Command], None] = lambda _node, _command: None
    wal_files: str = ""
    cut_off: frozenset[str] = frozenset()
    _surveyed: dict[str, dict[str, str]] = field(default_factory=dict, init=False)  # the replacements, by node

    def transport(self, *, polls: int = 1) -> MemoryTransport:
        return MemoryTransport(node_names(self.count), self.program, polls=polls)

    def program(self, node: str, command: Command) -> CommandResult:
        self.on_command(node, command)
        if "snapshots_url" in command.secrets:
            return route_report(is_reachable=node not in self.cut_off)
        if command.secrets and node in self.cut_off:
            return failure("upload_unreachable")
        if "plan_url" in command.secrets:
            return self.snapshot_results.pop(0) if self.snapshot_results else self._snapshot(command)
        if "bundle_url" in command.secrets:
            answers = self.bundle_results.get(node)
            return answers.pop(0) if answers else self._bundle(command)
        if "tool_names" in command.values:
            self._surveyed[node] = dict(self.replacements)
            return self._survey(node)
        if "surveyed_at" in command.values and self._surveyed.get(node) != self.replacements:
            return CommandResult(3, "")  # node_scripts/unchanged.sh
        return self._etcd(node)

    def _survey(self, node: str) -> CommandResult:
        output = dict(sections("n1", SURVEY, captured_output("kubeadm-1.20-stacked")))
        swaps = {"10.78.0.11": _address(node), "hostname=n1": f"hostname={node}", "--name=n1": f"--name={node}"}
        swaps |= {"n1=https": f"{node}=https"} | self.replacements
        for name, text in output.items():
            for old, new in swaps.items():
                text = text.replace(old, new)
            output[name] = text
        now = next(line for line in output["about"].splitlines() if line.startswith("now="))
        output["about"] = output["about"].replace(now, f"now={int(self.services.clock().timestamp())}")
        return framed_output(SURVEY, output)

    def _etcd(self, node: str) -> CommandResult:
        output = dict(sections("n1", ETCD, captured_output("kubeadm-1.20-etcd")))
        numbers = range(1, self.members + 1)
        size = len(self.snapshot_file)
        status = {
            "header": {"cluster_id": CLUSTER_ID, "member_id": _member(node), "revision": 10_979, "raft_term": 8},
            "version": "3.4.23",
            "dbSize": size,
            "dbSizeInUse": size,
            "leader": FIRST_MEMBER + 1,
            "raftIndex": 16_439,
            "raftTerm": 8,
            "raftAppliedIndex": 16_439,
        }
        members = [
            {
                "ID": FIRST_MEMBER + number,
                "name": f"n{number}",
                "peerURLs": [f"https://{_address(f'n{number}')}:2380"],
                "clientURLs": [f"https://{_address(f'n{number}')}:2379"],
            }
            for number in numbers
        ]
        output["status out"] = json.dumps([{"Endpoint": f"https://{_address(node)}:2379", "Status": status}])
        output["members out"] = json.dumps({"header": status["header"], "members": members})
        if 2 * len(self.stopped_members()) >= len(members):  # it names its leader until the election times out
            output |= {"alarms code": "1", "alarms err": "Error: context deadline exceeded"}
        return framed_output(ETCD, output | {"wal": self.wal_files})

    def stopped_members(self) -> frozenset[str]:
        return frozenset()

    def _snapshot(self, command: Command) -> CommandResult:
        grants = self.services.grants
        response = grants.receive(command.secrets["plan_url"], method="GET")
        if response.status != 200:
            return failure("upload_gone" if response.status == 404 else "upload_denied")
        urls = [line for line in response.body.decode().splitlines() if not line.startswith("renew ")]
        body, _ = compress_snapshot(self.snapshot_file, FRAME, self.compression)
        part_bytes = int(command.values["part_bytes"])
        parts = [body[start : start + part_bytes] for start in range(0, len(body), part_bytes)]
        for url, part in zip(urls, parts, strict=False):
            if grants.receive(url, part).status != 200:
                return failure("upload_gone")
        now = int(self.services.clock().timestamp())
        report = {
            "member_id": f"{int(command.values['member_id']):x}",
            "compression": self.compression,
            "raw_size": len(self.snapshot_file),
            "sha256": self.snapshot_file[-32:].hex(),
            "size": len(body),
            "object_sha256": hashlib.sha256(body).hexdigest(),
            "parts": len(parts),
            "started": now,
            "finished": now + 1,
            "warnings": [],
        }
        return CommandResult(0, json.dumps(self.edit(report)))

    def _bundle(self, command: Command) -> CommandResult:
        grants = self.services.secrets_grants
        body = b"a bundle of " + command.values.get("paths", "a pair").encode()
        for name, content in (("bundle_url", body), ("certificates_url", self.certificates)):
            if grants.receive(command.secrets[name], content).status != 200:
                return failure("upload_denied")
        report = {
            "compression": "zstd",
            "size": len(body),
            "object_sha256": hashlib.sha256(body).hexdigest(),
            "files": 7,
        }
        return CommandResult(0, json.dumps(self.edit(report)))


def _member(node: str) -> int:
    return FIRST_MEMBER + int(node[1:])
