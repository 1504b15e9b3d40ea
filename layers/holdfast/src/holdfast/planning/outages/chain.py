"""Walk the chain on which a node's components depend, from the host to their readiness.

Each link quotes the program that owns it. The first broken link is the one to repair, because it may explain the rest.
"""

from typing import TYPE_CHECKING

from holdfast.models.cluster import ClusterSpec
from holdfast.models.health import Cause, Fault
from holdfast.planning.outages.node_state import NodeState
from holdfast.planning.outages.repairs import Nodes, Repair, RepairTable
from holdfast.planning.outages.subjects import certificates, disk, files, member_data, network, processes, readiness
from holdfast.planning.runbooks.runbook import Buckets

if TYPE_CHECKING:
    from holdfast.planning.outages.node_health import InspectedNode

_LINKS = (
    # The host.
    disk.location_faults,
    disk.disk_faults,
    files.file_faults,
    network.address_faults,
    certificates.certificate_faults,
    # The start of the programs.
    processes.runtime_faults,
    processes.service_faults,
    files.manifest_faults,
    processes.image_faults,
    processes.process_faults,
    network.port_faults,
    member_data.data_faults,
    # Their readiness.
    member_data.etcd_faults,
    readiness.api_faults,
    readiness.controller_faults,
    readiness.node_faults,
)
_REPAIRS: RepairTable = {
    **certificates.REPAIRS,
    **disk.REPAIRS,
    **files.REPAIRS,
    **network.REPAIRS,
    **processes.REPAIRS,
    **readiness.REPAIRS,
}
# A changed file may explain these, so their repairs offer the backup's version of it.
_CAUSED_BY_FILES = ("etcd_down", "api_down", "controller_down", "node_not_ready", "manifest_broken", "service_down")


def faults_of(node: NodeState) -> tuple[Fault, ...]:
    if node.is_worker:
        return ()
    if not node.is_reachable:
        return (Fault(cause="node_unreachable", text="Holdfast cannot reach {nodes}", detail=node.reported),)
    return tuple(fault for link in _LINKS for fault in link(node))


def needs_repair(node: "InspectedNode") -> bool:
    """Return whether the node's first fault is one that neither a restore nor a replacement cures.

    Both bring back lost files, but only a member whose data is bad too is worth that much.
    """
    if not node.health.faults:
        return False
    if node.fault.cause == "files_missing":
        return not node.has_bad_data
    return node.fault.cause in (*_REPAIRS, "certificates_foreign")


def repair_of(cause: Cause, nodes: Nodes, spec: ClusterSpec, buckets: Buckets) -> Repair:
    """Return the repair of the nodes whose first fault has this cause."""
    if cause == "files_missing":
        return files.fetch_files(nodes, spec, buckets)
    if cause == "certificates_foreign":
        return certificates.fetch_own_certificates(nodes, spec, buckets)
    repair = _REPAIRS[cause](nodes)
    return files.with_former_files(repair, nodes[0], spec, buckets) if cause in _CAUSED_BY_FILES else repair
