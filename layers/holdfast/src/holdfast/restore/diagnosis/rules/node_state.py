"""What a node's reports say about it: the facts of each subject, and the faults that chain.py finds in them."""

from dataclasses import dataclass
from functools import cached_property

from holdfast.models.health import Fault
from holdfast.restore.diagnosis.rules.chain import NodeFacts, faults_of


@dataclass(frozen=True, eq=False)
class NodeState(NodeFacts):
    @cached_property
    def faults(self) -> tuple[Fault, ...]:
        return faults_of(self)
