"""etcd's disk and data directory: whether they are in place, writable and large enough."""

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from holdfast.common.text.advised_restore import advised_restore
from holdfast.common.text.name_lists import join_all
from holdfast.formats.node_output.etcd_log import (
    shows_full_disk,
)
from holdfast.models.health import Fault
from holdfast.restore.diagnosis.rules.lines import chained
from holdfast.restore.diagnosis.rules.restarts import restart, start_stopped
from holdfast.restore.diagnosis.rules.subjects.log_quotes import quote, quote_etcd
from holdfast.restore.diagnosis.rules.subjects.member_data import DataFacts
from holdfast.restore.diagnosis.rules.subjects.repair import Repair, RepairTable, on_nodes
from holdfast.restore.diagnosis.rules.subjects.reported_node import API, COMPONENTS, ETCD
from holdfast.restore.plan.rules.checks.restore_node_checks import WAL_BYTES
from holdfast.restore.source.rules.other_folders import folder_name
from holdfast.runs.rules.node_failures import DISK_CODES


@dataclass(frozen=True, eq=False)
class DiskFacts(DataFacts):
    @property
    def free_bytes(self) -> int:
        source = self.facts or self.survey
        return source.data_free if source else 0

    @property
    def is_disk_full(self) -> bool:
        if self.failure and self.failure.code in DISK_CODES:
            return True
        if self.survey is None or self.layout is None:
            return False
        if self.probe.no_inodes:
            return True
        free = self.free_bytes
        # A running etcd has already allocated its next log file, so it fails only later.
        is_low = free < WAL_BYTES and (self.status is None or free == 0)
        return is_low and (free < WAL_BYTES // 2 or shows_full_disk(self.probe.etcd_log))


def location_faults(node: DiskFacts) -> Iterator[Fault]:
    """Data that is not where etcd looks for it may be safe elsewhere."""
    if node.probe.unmounted:
        text = f"etcd's disk is not mounted at {node.probe.unmounted} on {{nodes}}"
        yield Fault(cause="data_misplaced", text=text, detail="/etc/fstab lists it", blocks_restore="always")
    elif node.probe.runs_elsewhere and node.layout:
        used = next((each.path for each in node.probe.folders if each.is_open and each.is_own), "")
        yield Fault(
            cause="data_misplaced",
            text=f"the running etcd does not use the data in {node.layout.host_data_dir} on {{nodes}}",
            detail=f"its open database is in {folder_name(used)}" if used else "its open database was moved or deleted",
        )
    elif not (node.status and node.data == "intact") and not _was_restored_alone(node) and (move := _data_move(node)):
        text = "etcd looks for its data in another place on {nodes}"
        yield Fault(cause="data_misplaced", text=text, detail=move, blocks_restore="with_own_files")
    elif node.survey and node.survey.data_outside_volumes and (node.api != "up" or _has_unused_data(node)):
        text = "etcd's --data-dir is outside its pod's volumes on {nodes}"
        former = "; the host's /var/lib/etcd still has a database" if node.facts and node.facts.db_size else ""
        detail = node.survey.etcd_problem + ("" if node.layout else former)
        yield Fault(cause="data_misplaced", text=text, detail=detail, blocks_restore="with_own_files")
    elif _has_other_prefix(node):
        text = "the API server looks for its data under another --etcd-prefix on {nodes}"
        yield Fault(cause="data_misplaced", text=text, component=API, blocks_restore="with_own_files")


def _has_unused_data(node: DiskFacts) -> bool:
    """An etcd that was meant to keep its data in its container has left none on the host."""
    return bool((node.facts and node.facts.db_size) or node.probe.folders)


def _was_restored_alone(node: DiskFacts) -> bool:
    """Such a member has writes of its own, which the cure for a split saves."""
    is_separate = node.status is not None and node.name not in node.observed.nodes.values()
    return is_separate and node.observed.seen_voters().has_quorum


def _has_other_prefix(node: DiskFacts) -> bool:
    """With another prefix, the API server starts a new, empty cluster in the same etcd."""
    if node.files is None or not any(each.flag == "etcd-prefix" for each in node.changes_of(API)):
        return False
    if node.has_own_prefix:
        return True
    # A return to the default may be the repair. Holdfast reads that prefix, so it knows when the data there began.
    began = (each.created_at for each in node.observed.contents.values() if each.created_at)
    return any(each > node.files.manifest.sealed_at for each in began)


def _data_move(node: DiskFacts) -> str:
    now, before = node.survey, node.before
    if now is None or before is None or before.etcd is None or node.missing_files:
        return ""
    folder = before.etcd.host_data_dir
    has_other_flag = any((each.component, each.flag) == (ETCD, "data-dir") for each in node.changes or ())
    if has_other_flag or (now.etcd and now.etcd.host_data_dir != folder):
        return f"at the backup, --data-dir was on the host's {folder}"
    mount = before.inventory.data_mount if before.inventory else ""  # an import does not know it
    if now.etcd and now.inventory and mount and now.inventory.data_mount != mount:
        return f"{folder} is on the mount {now.inventory.data_mount}, but was on {mount}"
    return ""


def disk_faults(node: DiskFacts) -> Iterator[Fault]:
    if node.probe.read_only and node.layout:
        text = f"{node.layout.host_data_dir} is mounted read-only on {{nodes}}"
        yield Fault(cause="disk_read_only", text=text, detail=quote_etcd(node), blocks_restore="always")
    elif node.probe.no_inodes:
        yield Fault(cause="disk_full", text="etcd's disk has no inodes left on {nodes}", detail=quote_etcd(node))
    elif node.is_disk_full and node.survey:
        yield Fault(cause="disk_full", text="the disk is full on {nodes}", detail=quote(ETCD, node.probe.etcd_log))
    elif node.is_disk_full:
        yield Fault(cause="disk_full", text="the disk is full or read-only on {nodes}", detail=node.reported)


def _find_data(nodes: Sequence[DiskFacts]) -> Repair:
    def mount(node: DiskFacts) -> list[str]:
        return [chained(f"mount {shlex.quote(node.probe.unmounted)}", *restart(node, *COMPONENTS))]

    if running := [node for node in nodes if node.probe.runs_elsewhere and not node.probe.unmounted]:
        return _save_running_data(running)
    if all(node.fault.component == API for node in nodes):
        advice = (
            "The data is still in etcd, under the old prefix. Undo the change in the API server's manifest. Whatever "
            "was written since the change stays under the new prefix. If the change was intended, take a backup."
        )
        return Repair(advice, on_nodes(nodes, _show_prefix))
    if unmounted := [node for node in nodes if node.probe.unmounted and node.data != "intact"]:
        advice = (
            "The data may be safe on that disk. Mount it, and restart the control plane, which still sees the folder "
            "beneath. If the disk is gone for good, remove it from /etc/fstab, and check again."
        )
        return Repair(advice, on_nodes(unmounted, mount))
    if all(node.probe.unmounted for node in nodes):
        return Repair(
            "The current data is beneath the mount point, so mounting the disk would hide it. Remove the disk from "
            "/etc/fstab, or stop one member at a time and move its data there."
        )
    if (files := nodes[0].files) and any(map(_has_rival_data, nodes)) and not nodes[0].observed.voters().has_quorum:
        restore = advised_restore(files.manifest.cluster_id, allow=["node_needs_repair"])
        return Repair(
            "Either place may have the newer data, so delete neither. Put the mount or the setting back only if the "
            "cluster has never served its objects from the present place.",
            on_nodes(nodes, _show_mounts),
            with_stack="A restore's plan shows that. Approve it if its source is a node's database or write-ahead log, "
            f"and otherwise decline it and go back: {restore}",
        )
    if outside := [node for node in nodes if node.survey and node.survey.data_outside_volumes]:
        advice = (
            "etcd has started empty inside its container, and whatever is written there is lost when it restarts. In "
            "its manifest, set --data-dir back to the volume's mountPath, which brings back the former data. To use a "
            "restored folder instead, change only that volume's hostPath. Then restart the control plane."
        )
        return Repair(advice, on_nodes(outside, _show_volumes))
    advice = "The data may be safe where it was. Put the mount or the setting back, and restart the control plane."
    for node in nodes:
        if node.status and node.layout:
            advice += (
                f" What was written on {node.name} since then leaves the cluster: keep {node.layout.host_data_dir}."
            )
    return Repair(
        advice,
        on_nodes(nodes, _show_mounts),
        with_stack="Only if the old place is gone for good, restore or replace the member with "
        "--allow node_needs_repair.",
    )


def _save_running_data(nodes: Sequence[DiskFacts]) -> Repair:
    """If its folder was deleted, only the process still has the data."""

    def lines(node: DiskFacts) -> Iterator[str]:
        if node.controls.etcdctl:
            yield f"{node.controls.etcdctl} snapshot save /root/etcd-{node.now:%Y%m%dT%H%M%SZ}.db"

    advice = (
        "Do not restart etcd yet: its next start leaves the running data behind. Save a snapshot first. To keep that "
        "data, move its folder back, or restore the snapshot. To finish a manual restore instead, restart etcd and the "
        "rest of the control plane on every node."
    )
    if twice := next((node.manifests(ETCD) for node in nodes if len(node.manifests(ETCD)) > 1), None):
        advice = (
            f"kubelet runs only one of {join_all(twice)}, and may choose either at its next start. Save a snapshot "
            "first. Then move the one whose data you do not want out of that folder, and restart the control plane."
        )
    return Repair(advice, on_nodes(nodes, lines))


def _has_rival_data(node: DiskFacts) -> bool:
    """The data may have been moved on purpose, and the former place left behind as it was."""
    return bool(node.facts and node.facts.wal_size) and node.data in ("intact", "unchecked", "damaged")


def _show_prefix(node: DiskFacts) -> Iterator[str]:
    yield from (f"grep -He --etcd-prefix {shlex.quote(path)}" for path in node.manifests(API))


def _show_volumes(node: DiskFacts) -> Iterator[str]:
    yield from (f"grep -Hn -e --data-dir -e mountPath: -e path: {shlex.quote(path)}" for path in node.manifests(ETCD))


def _show_mounts(node: DiskFacts) -> Iterator[str]:
    if node.layout:
        yield f"df -h {shlex.quote(node.layout.host_data_dir)}; cat /etc/fstab"


def _make_writable(nodes: Sequence[DiskFacts]) -> Repair:
    advice = "The kernel does this after I/O errors. Check the disk, mount it read-write, and restart etcd."
    return Repair(advice, on_nodes(nodes, lambda node: ["dmesg | tail -n 30", *_show_mounts(node)]))


def _free_disk(nodes: Sequence[DiskFacts]) -> Repair:
    def lines(node: DiskFacts) -> Iterator[str]:
        folder = node.layout.host_data_dir if node.layout and node.survey else "/var/lib"
        yield f'du -xh {"--inodes " * node.probe.no_inodes}-d 3 "$(stat -c %m {shlex.quote(folder)})" | sort -h | tail'
        yield start_stopped(node)

    advice = (
        "Find what fills the disk and delete it, but nothing in etcd's member folder. Then restart what has failed."
    )
    return Repair(advice, on_nodes(nodes, lines))


REPAIRS: RepairTable[DiskFacts] = {
    "data_misplaced": _find_data,
    "disk_read_only": _make_writable,
    "disk_full": _free_disk,
}
