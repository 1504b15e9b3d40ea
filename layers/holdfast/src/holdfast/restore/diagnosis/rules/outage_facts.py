"""What a diagnosis is made from, and what that shows about the data."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property

from holdfast.backup.rules.corruption import diverged_members, has_unattributed_corruption, has_unequal_members
from holdfast.common.text.name_lists import join_all
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.health import Cause, DataState
from holdfast.models.restore_source import RestoreSource
from holdfast.models.storage import Buckets
from holdfast.restore.diagnosis.rules.evidence import names
from holdfast.restore.diagnosis.rules.newest_writes import NewestWrites
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.repairs import Nodes
from holdfast.restore.diagnosis.rules.unseen import (
    beyond_reach,
)
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.inspection.rules.quorum import Tally, quorum_of
from holdfast.restore.source.rules.other_folders import chosen_folders


@dataclass(frozen=True)
class OutageFacts:
    """What a diagnosis is made from.

    `nodes` is empty if Holdfast does not reach the hosts. `stored` is the best backup or point. `before_fall` is the
    backup that has the objects which the cluster has lost since, if it has shrunk. `restores_own_data` means that the
    restore would take its data from the nodes (`predict_source`). The cluster has once reached `stored_revision`.
    """

    spec: ClusterSpec
    observed: ObservedCluster
    nodes: tuple[InspectedNode, ...] = ()
    stored: RestoreSource | None = None
    before_fall: str = ""
    restores_own_data: bool = False
    buckets: Buckets = field(default_factory=Buckets)
    stored_revision: int = 0
    restores_new_hosts: bool = True  # the distribution has that mode
    can_move: bool = False  # that mode can take a backup's files to other addresses
    predecessor: BackupEntry | None = None  # an import of the cluster that ran here before this one was set up
    copies_files: bool = False  # a replacement can give a blank machine the files of another node
    is_registered: bool = True  # otherwise Holdfast cannot know of any backups
    newest_writes: Mapping[str, NewestWrites] = field(default_factory=dict)  # by node, if etcd is split

    @cached_property
    def voters(self) -> Tally:
        return self.observed.voters()

    def with_first_fault(self, *causes: Cause) -> list[InspectedNode]:
        return [node for node in self.nodes if node.health.faults and node.fault.cause in causes]


def highest_revision(facts: OutageFacts) -> int:
    return max((each.revision for each in facts.observed.etcd.statuses), default=0) if facts.observed.etcd else 0


def common_revision(facts: OutageFacts) -> int:
    """Return the highest revision that every responding member has reached."""
    return min((each.revision for each in facts.observed.etcd.statuses), default=0) if facts.observed.etcd else 0


def is_behind_backup(facts: OutageFacts) -> bool:
    return (
        facts.voters.has_quorum and not facts.observed.lost_data and 0 < highest_revision(facts) < facts.stored_revision
    )


def are_all_blank(facts: OutageFacts) -> bool:
    hosts = [node for node in facts.nodes if node.is_reachable and (node.is_blank or not node.is_worker)]
    return bool(hosts) and all(node.is_blank for node in hosts)


def judge_data(facts: OutageFacts) -> tuple[DataState, str]:
    """Data is lost only if every member's was read. It is not known to be intact if a majority was left behind."""
    state, text = judge_reachable_data(facts)
    is_unread = any(node.should_run_etcd and not node.is_reachable for node in facts.nodes)
    if state == "lost" and (is_unread or any(not each.is_unstarted for each in beyond_reach(facts.nodes))):
        return "unknown", f"{text}, {'and' if ', but ' in text else 'but'} the other members' data was not read"
    left = [node for node in facts.nodes if node.is_left_behind]
    if state == "intact" and len(left) >= quorum_of(sum(node.should_run_etcd for node in facts.nodes)):
        return "unknown", f"{names(left)} may have writes that the cluster lacks"
    return state, text


def judge_reachable_data(facts: OutageFacts) -> tuple[DataState, str]:
    if facts.with_first_fault("data_misplaced") and not any(node.data == "intact" for node in facts.nodes):
        return "unknown", "the data may be safe where it was"
    if is_behind_backup(facts):
        return "unknown", "the data is older than the newest backup"
    if has_unattributed_corruption(facts.observed.etcd) or has_unequal_members(facts.observed.etcd):
        return "unknown", "it is unknown which members have sound data"
    if facts.voters.has_quorum and not facts.observed.lost_data:
        has_diverged = bool(diverged_members(facts.observed.etcd))
        return "intact", "the others' data is intact" if has_diverged else "the data is intact"
    if intact := [node for node in facts.nodes if node.data == "intact"]:
        return "intact", f"the data is intact on {names(intact)}"
    if facts.restores_own_data and (folders := chosen_folders(facts.observed)):
        return "unchecked", f"the former data is still in another directory on {join_all(sorted(folders))}"
    if unchecked := [node for node in facts.nodes if node.data == "unchecked"]:
        return "unchecked", f"there is still a database file on {names(unchecked)}"
    if logged := with_only_a_log(facts):
        return "unchecked", f"no database is sound, but the write-ahead log is still on {names(logged)}"
    if not facts.observed.lost_data and (stale := [node for node in facts.nodes if node.data == "stale"]):
        return "lost", f"the data on {names(stale)} is behind what is stored, but may have writes of its own"
    reached = [node for node in facts.nodes if node.is_reachable and (node.should_run_etcd or node.is_blank)]
    if facts.observed.lost_data or (reached and not any(node.data == "unknown" for node in reached)):
        return "lost", "no reachable node has a sound database"
    return "unknown", "it is unknown whether the data is intact"


def with_only_a_log(facts: OutageFacts) -> Nodes:
    """Return the stopped members that have a log, if no node has a database that may be sound."""
    if (
        not facts.restores_own_data
        or facts.observed.etcds
        or any(node.data in ("intact", "unchecked") for node in facts.nodes)
    ):
        return []
    return [node for node in facts.nodes if node.facts and node.facts.wal_size and node.data != "empty"]
