"""What a restore does differently if its cluster is already down, so that every second counts as downtime.

The nodes fetch and rebuild while the run waits for approval (node_scripts/restore/prepare.sh). That is only a head
start: the plan's own steps still run afterwards, and redo whatever is missing, damaged or built with other values.
"""

from holdfast.catalogue.rules.data_loss import CLUSTER_LOST_DATA
from holdfast.models.restore import NodeCommand, RestorePlan, RestoreStep
from holdfast.restore.approvals.rules.gate import rewinds_data


def with_preparation(plan: RestorePlan) -> RestorePlan:
    """Add the preparation if the cluster is down, and the plan begins by fetching and rebuilding on each member."""
    if not _is_down(plan) or [step.script for step in plan.steps[:2]] != ["fetch", "rebuild"]:
        return plan
    fetch, rebuild = plan.steps[:2]
    preparation = RestoreStep(
        name="prepare",
        phase=fetch.phase,
        title="Download and rebuild in a separate folder, which is removed unless the run is approved",
        script="prepare",
        commands=tuple(
            NodeCommand(node=fetching.node, values=fetching.values | rebuilding.values)
            for fetching, rebuilding in zip(fetch.commands, rebuild.commands, strict=True)
        ),
        grant=fetch.grant,
        timeout_s=fetch.timeout_s + rebuild.timeout_s,
        done_when="the new data is built; if it is not, the next two steps build it",
    )
    return plan.model_copy(update={"preparation": preparation})


def describe_preparation(preparation: RestoreStep) -> str:
    nodes = ", ".join(each.node for each in preparation.commands)
    return (
        f"before the approval, the snapshot is downloaded and rebuilt in Holdfast's own folder on {nodes}; "
        "the files are removed if the run is declined, expires or is aborted, and a resumed run prepares none"
    )


def describe_leftovers(preparation: RestoreStep, problem: str) -> str:
    """`problem` says on which nodes the run's steps could not be cancelled."""
    name = preparation.commands[0].values["keep"].rpartition(".holdfast-")[2]
    return (
        f"{problem}. The files prepared there may remain for two days or more, and contain every Secret: "
        f"remove *.holdfast-{name}.prepared next to etcd's data directory, or inside it"
    )


def is_urgent(plan: RestorePlan, step: RestoreStep) -> bool:
    """Return whether there is no running cluster that the step could slow down."""
    if not rewinds_data(plan):
        return False
    return _is_down(plan) if step.phase == "Shutdown" else step.phase in ("Restore", "RestartCluster")


def _is_down(plan: RestorePlan) -> bool:
    """Return whether the plan found no quorum, or a cluster that has lost its data."""
    if plan.assumes is None:
        return False
    datastore = plan.assumes.datastore
    has_lost_data = any(finding.code == CLUSTER_LOST_DATA for finding in plan.findings)
    return datastore is None or not datastore.has_quorum or has_lost_data
