"""What an operator does instead of `restore run` and `member replace` if there is no stack.

What is printed for each problem, on kubeadm and on other distributions:

- a node needs a repair. kubeadm: the commands. Other distributions: the commands.
- one member is lost. kubeadm: the commands that make it join again, if it has its manifest. Other distributions: the
  vendor's procedure, in words.
- one member has split off. kubeadm: the commands that save its data as a snapshot, and make it join again. Other
  distributions: the commands that save it, then the vendor's procedure.
- the quorum or the data is lost. kubeadm: the commands that copy the data, salvage it, and restore it with etcd's own
  tool. Other distributions: the commands that salvage it, then the vendor's procedure.
"""

from dataclasses import dataclass

from holdfast.models.health import CureCommand, Effects
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.repairs import Nodes
from holdfast.restore.diagnosis.rules.subjects.repair import Repair, on_nodes, with_effects


@dataclass(frozen=True)
class ManualSteps:
    """A distribution's own procedures, in words. A subclass may spell them out as commands.

    `restoring` may contain {file} and {first}, and `replacing` may contain {node}.
    """

    restoring: str = "Then restore {file} as the distribution's manual describes."
    replacing: str = "Remove the member of {node}, and join it again as the distribution's manual describes."
    recreating_files: str = ""

    def stop(self, nodes: Nodes) -> tuple[CureCommand, ...]:
        """Return the commands that keep the members' files from changing while they are copied."""
        stoppable = [node for node in nodes if node.layout and node.controls.service_is_etcd]
        commands = on_nodes(stoppable, lambda node: [node.controls.stop_etcd])
        return with_effects(commands, Effects(stops=tuple(node.name for node in stoppable)))

    def needing_snapshot(self, members: Nodes) -> Nodes:
        return members[:1]

    def restore(self, nodes: Nodes, file: str) -> Repair:
        """`nodes` are all the reachable ones. The snapshot is at the path `file` on those that need it."""
        return Repair(self.restoring.format(file=file, first=next(node.name for node in nodes if node.layout)))

    def replace(self, lost: InspectedNode, nodes: Nodes) -> Repair:
        del nodes
        return Repair(self.replacing.format(node=lost.name))
