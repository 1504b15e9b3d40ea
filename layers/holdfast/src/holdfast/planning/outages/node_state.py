"""What a node's reports say about it. Each subject contributes its facts, and chain.py turns them into faults."""

from dataclasses import dataclass

from holdfast.planning.outages.subjects.certificates import CertificateFacts
from holdfast.planning.outages.subjects.disk import DiskFacts


@dataclass(frozen=True, eq=False)
class NodeState(CertificateFacts, DiskFacts):
    """The facts of all subjects. Those of certificates build on the data, the files, the network and the processes."""
