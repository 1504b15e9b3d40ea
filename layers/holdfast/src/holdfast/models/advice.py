"""A task that a run leaves to the operator."""

from enum import IntEnum
from typing import Self

# Where holdfast and kubectl commands run.
WORKSTATION = "your workstation"


class Urgency(IntEnum):
    """The order in which to do the tasks. The journal stores these values."""

    FENCE = 0  # a kubelet that must stay stopped during the other tasks
    RECONNECT = 1  # machines that cannot reach the API
    DANGER = 2  # data or access is at risk
    REGISTER = 3  # kubelets without a Node
    SILENT = 4  # Nodes that have not reported in, for no known reason
    REPAIR = 5
    REPLACE = 6  # lost machines
    CHECK = 7
    LAST = 8  # a command that does not end


class Task(str):
    """A sentence that asks for an action, with the machine for it. Any command ends the sentence.

    It is a string, because the functions that contribute to an outcome have always returned sentences.
    """

    __slots__ = ("machine", "urgency")
    machine: str
    urgency: Urgency

    def __new__(cls, text: str, machine: str = WORKSTATION, urgency: Urgency = Urgency.REPAIR) -> Self:
        task = super().__new__(cls, text)
        task.machine, task.urgency = machine, urgency
        return task
