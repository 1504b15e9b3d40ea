"""A large cluster's comparison continues from poll to poll, as it has to over Systems Manager."""

import json
from datetime import timedelta

from builders.command_line import holdfast
from builders.fake_node_backups import CLUSTER, attach_transport, run, with_advancing_clock
from builders.fake_node_restores import RestorableNodes, run_started_state
from builders.fake_nodes import ETCD, nodes_spec
from builders.frames import framed_output
from builders.machine import BackupMachine
from builders.services import services_with
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.rules.assessment import choose_latest
from holdfast.formats.node_output.sections import sections
from holdfast.models.backup import Manifest
from holdfast.models.command import Command, CommandResult

METRICS = """etcd_debugging_mvcc_compact_revision 500
etcd_debugging_mvcc_db_compaction_last 100
etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count 1
etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds_count 1
node_time 160
"""


class LargeNodes(RestorableNodes):
    """`corrupt` has other data, and n1 is the leader. `hashed` has the node and the kind of each hash."""

    hashed: list[tuple[str, str]]
    corrupt = "n3"

    def program(self, node: str, command: Command) -> CommandResult:
        values = command.values
        if revision := int(values.get("hash_revision") or values.get("digest_at") or 0):
            self.hashed.append((node, "stored" if revision == 500 else "scan"))
            digest = {"revision": revision, "hash": 1 + (node == self.corrupt), "compact_revision": 200}
            if "digest_at" in values:
                return CommandResult(0, json.dumps({"digest": digest}))
            return framed_output(ETCD, {"hash code": "0", "hash out": json.dumps([{"HashKV": digest}])})
        if "etcd_url" in values and "digest_at" not in values:
            return CommandResult(0, 2 * METRICS)
        return super().program(node, command)

    def _etcd(self, node: str) -> CommandResult:
        output = dict(sections(node, ETCD, super()._etcd(node)))
        (row,) = json.loads(output["status out"])
        row["Status"] |= {"version": "3.5.30", "dbSize": 150_000_000}
        return framed_output(ETCD, output | {"status out": json.dumps([row])})


def test_a_backup_and_a_plan_confirm_a_stored_difference_with_one_scan_after_another() -> None:
    services = services_with(nodes_spec())
    nodes = LargeNodes(services)
    nodes.hashed, nodes.health = [], {node: {"digest": {}} for node in ("n1", "n2", "n3")}
    attach_transport(nodes, polls=8)
    expected = [("n1", "stored"), ("n2", "stored"), ("n3", "stored"), ("n2", "scan"), ("n3", "scan"), ("n1", "scan")]

    (warning,) = (each for each in run(services).warnings if "different data" in each)
    assert ("n1, n2: 1; n3: 2" in warning, nodes.hashed) == (True, expected)

    nodes.hashed = []
    assert run_started_state(services, replace="n3").job == "replace-member"  # a healthy member would be refused
    assert nodes.hashed == expected


def test_a_backup_of_the_corrupt_member_is_not_latest_and_the_next_one_avoids_it() -> None:
    services = services_with(nodes_spec())
    nodes = LargeNodes(services)
    nodes.hashed, nodes.corrupt = [], ""
    attach_transport(nodes)

    def back_up() -> Manifest:
        services.clock.advance(timedelta(hours=1))
        backup = with_advancing_clock(BackupMachine(services)).execute(CLUSTER, services.clock()).backup_id
        assert backup
        return load_manifest(services.reader, CLUSTER, backup)[0]

    def latest() -> str:
        return choose_latest(read_assessments(services.reader, CLUSTER, services.clock())).chosen.backup_id  # type: ignore[union-attr]

    sound = back_up()
    nodes.corrupt = sound.source.node
    assert (back_up().source.node, latest()) == (nodes.corrupt, sound.backup_id)
    assert holdfast("backup", "index", CLUSTER, services=services).code == 0
    assert latest() == sound.backup_id
    assert nodes.corrupt not in (back_up().source.node, back_up().source.node)
