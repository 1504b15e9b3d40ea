"""Walk the chain on which a node's components depend, from the host to their readiness.

Each link quotes the program that owns it. The first broken link is the one to repair, because it may explain the rest.
"""

from dataclasses import dataclass

from holdfast.models.health import Fault
from holdfast.restore.diagnosis.rules.subjects import (
    certificates,
    disk,
    files,
    member_data,
    network,
    processes,
    readiness,
)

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


@dataclass(frozen=True, eq=False)
class NodeFacts(certificates.CertificateFacts, disk.DiskFacts):
    """The facts of all subjects. Those of these two build on the data, the files, the network and the processes."""


def faults_of(node: NodeFacts) -> tuple[Fault, ...]:
    if node.is_worker:
        return ()
    if not node.is_reachable:
        return (Fault(cause="node_unreachable", text="Holdfast cannot reach {nodes}", detail=node.reported),)
    return tuple(fault for link in _LINKS for fault in link(node))
