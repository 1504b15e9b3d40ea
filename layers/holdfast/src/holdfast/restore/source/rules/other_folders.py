"""The copies of the data that lie beside or below a node's data directory, as after a manual restore that went wrong.

node_scripts/health_data.sh lists the six newest on each node, up to three levels below the data directory's parent. One
of them takes the place of its node's data only if that is empty, and the cluster has lost its data or its quorum. These
are never chosen:

- a folder that a restore or a printed cure has set aside, as its name shows;
- one that was last written before the newest backup, because the cluster ran on without it;
- one that was not seen to belong to the node's member, such as that of an etcd for events.
"""

import re
from collections.abc import Iterator
from datetime import timedelta

from holdfast.common.text.figures import minute
from holdfast.formats.node_output.wal_head import cluster_id_in
from holdfast.models.data_copy import DataCopy, Objection
from holdfast.models.health import DataFolder
from holdfast.models.restore import RestoreFacts
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster

# A node's clock may be behind the one that dated a backup.
_CLOCK_SLACK = timedelta(minutes=5)
# The names under which the printed cures and the distributions' own restores keep the data that they replace.
_SET_ASIDE = re.compile(r"(?:/old|\.split)-[0-9]{8}T[0-9]{6}Z|/etcd-old-[0-9]+")


def folder_copies(observed: ObservedCluster) -> Iterator[DataCopy]:
    """List the folders that have data, and that no running etcd uses."""
    for node, facts in sorted(observed.facts.items()):
        for folder in facts.health.folders if facts.health else ():
            if not folder.is_open and folder.revision not in (0, 1):
                yield DataCopy(
                    kind="file",
                    name=node,
                    condition="unread",
                    revision=folder.revision or 0,
                    objection=_objection(observed, folder),
                    stored_at=folder.written_at,
                    folder=folder.path,
                    etcd_cluster_id=_cluster_id(folder),
                )


def _cluster_id(folder: DataFolder) -> str:
    return cluster_id_in(bytes.fromhex(folder.log_head))


def _objection(observed: ObservedCluster, folder: DataFolder) -> Objection:
    is_superseded = observed.backed_up_at is not None and folder.written_at < observed.backed_up_at - _CLOCK_SLACK
    if is_superseded or _SET_ASIDE.search(folder.path):
        return "undone"
    return "" if folder.is_own else "doubted"


def needs_other_data(observed: ObservedCluster) -> bool:
    return observed.lost_data is not None or not observed.voters().has_quorum


def chosen_folders(observed: ObservedCluster) -> dict[str, DataCopy]:
    """Map each node whose own data is empty to the folder that a restore reads instead. All are of one etcd cluster.

    The revisions of two etcd clusters are not comparable, since a restore may have raised one. So the id that the
    members' settings give comes first, and then the id that most nodes have.
    """
    usable = [each for each in folder_copies(observed) if not each.objection and _is_empty(observed, each.name)]
    if not (usable and needs_other_data(observed)):
        return {}
    configured = {each.cluster_id for each in observed.etcds}

    def claim(copy: DataCopy) -> tuple[bool, int, int]:
        holders = {each.name for each in usable if each.etcd_cluster_id == copy.etcd_cluster_id}
        return copy.etcd_cluster_id in configured, len(holders), copy.revision

    cluster_id = max(usable, key=claim).etcd_cluster_id
    return {each.name: each for each in sorted(usable, key=claim) if each.etcd_cluster_id == cluster_id}


def explain_folders(observed: ObservedCluster) -> Iterator[str]:
    """Yield each of `folder_copies`, and why a restore would read it or pass it over."""
    chosen = chosen_folders(observed)
    for copy in folder_copies(observed):
        if copy == chosen.get(copy.name):
            reason = "chosen"
        elif copy.objection == "undone":
            reason = "passed over: it was set aside, or is older than the newest backup"
        elif copy.objection:
            reason = "passed over: it is not known to be this member's"
        elif not (needs_other_data(observed) and _is_empty(observed, copy.name)):
            reason = "passed over: the configured data directory is in use or has data"
        else:
            reason = "passed over: another folder is newer, or has the cluster's id"
        yield f"{folder_name(copy.folder)} on {copy.name} ({folder_details(copy)}): {reason}"


def files_of(observed: ObservedCluster, copy: DataCopy) -> DataFolder:
    """Return the node's report of one of `folder_copies`."""
    probe = observed.facts[copy.name].health
    return next(each for each in (probe.folders if probe else ()) if each.path == copy.folder)


def _is_empty(observed: ObservedCluster, node: str) -> bool:
    status, facts = next((each.status for each in observed.etcds if each.node == node), None), observed.facts[node]
    if status:
        return status.revision == 1 or (observed.lost_data is not None and node in observed.nodes.values())
    return not (facts.db_size or facts.wal_size) or has_empty_database(facts)


def has_empty_database(facts: RestoreFacts) -> bool:
    """Return whether a stopped member has only what a failed start without data leaves behind."""
    probe = facts.health
    return probe is not None and probe.data == "sound" and probe.revision <= 1 and not facts.wal_size


def folder_name(path: str) -> str:
    """Return the folder as its user knows it."""
    return path.removesuffix("/member")


def folder_details(copy: DataCopy) -> str:
    details = (
        f"revision {copy.revision}" if copy.revision else "revision unknown",
        copy.stored_at and f"last written {minute(copy.stored_at)}",
        copy.etcd_cluster_id and f"etcd cluster {copy.etcd_cluster_id}",
    )
    return ", ".join(each for each in details if each)
