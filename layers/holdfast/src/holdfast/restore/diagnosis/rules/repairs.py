"""The commands that repair a node without touching etcd's data. Holdfast prints them, and never runs them.

Each module in subjects/ has the repairs of its own faults.

The commands stop a container only if kubelet and the runtime work, and its files and images are there. On a cluster
that still serves, certificates are renewed one node at a time.
"""

from collections.abc import Sequence

from holdfast.models.cluster import ClusterSpec
from holdfast.models.health import Cause
from holdfast.models.storage import Buckets
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.subjects import certificates, disk, files, network, processes, readiness
from holdfast.restore.diagnosis.rules.subjects.repair import Repair, RepairTable

type Nodes = Sequence[InspectedNode]

_REPAIRS: RepairTable[InspectedNode] = {
    **certificates.REPAIRS,
    **disk.REPAIRS,
    **files.REPAIRS,
    **network.REPAIRS,
    **processes.REPAIRS,
    **readiness.REPAIRS,
}
# A changed file may explain these, so their repairs offer the backup's version of it.
_CAUSED_BY_FILES = ("etcd_down", "api_down", "controller_down", "node_not_ready", "manifest_broken", "service_down")


def needs_repair(node: InspectedNode) -> bool:
    """Return whether the node's first fault is one that neither a restore nor a replacement cures.

    Both bring back lost files, but only a member whose data is bad too is worth that much.
    """
    if not node.health.faults:
        return False
    if node.fault.cause == "files_missing":
        return not node.has_bad_data
    return node.fault.cause in (*_REPAIRS, "certificates_foreign", "unknown")


def repair_of(cause: Cause, nodes: Nodes, spec: ClusterSpec, buckets: Buckets) -> Repair:
    """Return the repair of the nodes whose first fault has this cause. Symptoms get an `Inquiry`."""
    if all(node.fault.is_symptom for node in nodes):
        return readiness.look_into(nodes)
    nodes = [node for node in nodes if not node.fault.is_symptom]
    if cause == "files_missing":
        return files.fetch_files(nodes, spec, buckets)
    if cause == "certificates_foreign":
        return certificates.fetch_own_certificates(nodes, spec, buckets)
    repair = _REPAIRS[cause](nodes)
    if cause not in _CAUSED_BY_FILES or nodes[0].is_rejected:
        return repair
    return files.with_former_files(repair, nodes[0], spec, buckets)
