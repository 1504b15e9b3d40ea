"""Reports of the scripts that replace an OpenShift etcd member."""

from pydantic import Field

from holdfast.models.base import StoredModel
from holdfast.models.text import SafeText


class StillLostReport(StoredModel):
    """Report of still_lost. `healthy` does not count the member that is being replaced."""

    voters: int
    healthy: int


class SavedMachineReport(StoredModel):
    """Report of save_machine: the new Machine's name and the path of its manifest."""

    machine: SafeText
    kept: SafeText


class ForgetMachineReport(StoredModel):
    """Report of forget_machine."""

    removed: bool


class DeletedSecretsReport(StoredModel):
    """Report of delete_secrets: which of the member's three Secrets existed."""

    deleted: tuple[SafeText, ...]


class MachineReport(StoredModel):
    """Report of delete_machine, create_machine and await_machine. `node` is the new Machine's Node name."""

    machine: SafeText
    node: SafeText = ""


class HostReport(StoredModel):
    """Report of await_host: the node that became Ready."""

    node: SafeText


class RejoinReport(StoredModel):
    """Report of rejoin. `redeployed` means that the etcd operator needed a forced redeployment."""

    voters: int
    healthy: int
    redeployed: bool


class MembersSettledReport(StoredModel):
    """Report of members_settled: the number of Ready pods, and the revision that all nodes run."""

    voters: int
    pods: int
    revision: int = Field(ge=0)


# The report model of each script.
MEMBER_REPORTS: dict[str, type[StoredModel]] = {
    "openshift/still_lost": StillLostReport,
    "openshift/save_machine": SavedMachineReport,
    "openshift/forget_machine": ForgetMachineReport,
    "openshift/delete_secrets": DeletedSecretsReport,
    "openshift/delete_machine": MachineReport,
    "openshift/create_machine": MachineReport,
    "openshift/await_machine": MachineReport,
    "openshift/await_host": HostReport,
    "openshift/rejoin": RejoinReport,
    "openshift/members_settled": MembersSettledReport,
}
