"""The faults that do no harm until etcd restarts or is restored.

A survey shows them, so this one list serves a backup's rehearsal, every plan and the diagnosis.

The diagnosis names a K3s or RKE2 server whose `server/db/etcd` is a mount point or a link. It works, but cannot be
restored: backups warn of that, and plans are refused with `node_needs_repair`.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from holdfast.formats.node_output.inventory import flag_mark
from holdfast.models.node import NodeSurvey
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.edits.members import TRUE_VALUES, member_files, without_force
from holdfast.restore.plan.rules.edits.splices import combined, edit_command

_FORCED = {flag_mark("force-new-cluster", value) for value in TRUE_VALUES}


@dataclass(frozen=True)
class LatentFault:
    """`command` cures it on the node. One that `breaks_restart` is in the settings; any other only blocks a restore."""

    node: str
    text: str
    hint: str
    command: str = ""
    breaks_restart: bool = False


def latent_faults(observed: ObservedCluster) -> Iterator[LatentFault]:
    has_peers = len(observed.surveys) > 1 or len(observed.member_list()) > 1
    for survey in observed.surveys:
        if has_peers:
            yield from _forced_member(survey)
        yield from pinned_data(survey)


def _forced_member(survey: NodeSurvey) -> Iterator[LatentFault]:
    """etcd obeys the flag at every start, and it is easily forgotten after a manual rescue."""
    inventory = survey.inventory
    if inventory and _FORCED.intersection(inventory.flags.get("etcd", "").split()):
        files = member_files(survey.settings, survey.etcd, None) if survey.settings else ()
        yield LatentFault(
            survey.node,
            f"etcd on {survey.node} has --force-new-cluster, so it drops all other members whenever it starts",
            f"Remove the flag from {inventory.manifests['etcd']}.",
            "; ".join(map(edit_command, combined(without_force(files)))),
            breaks_restart=True,
        )


def pinned_data(survey: NodeSurvey) -> Iterator[LatentFault]:
    if folder := survey.pinned_data_dir:
        yield LatentFault(
            survey.node,
            f"{folder} on {survey.node} is a mount point or a link, and a restore has to rename it",
            "Stop the server, make it a plain folder with the same content, and mount or link its parent instead.",
        )
