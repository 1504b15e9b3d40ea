"""The way back if the control plane's machines are gone: what can be recovered, and the commands for new machines.

Silence does not prove a loss, so the advice states its condition. The restore checks that no old machine still runs.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import parse_backup_id
from holdfast.common.text.advised_restore import advised_restore
from holdfast.common.text.figures import age, minute
from holdfast.common.text.name_lists import join_all, join_first
from holdfast.continuous.rules.unsigned_end import UnsignedEnd
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.data_copy import DataCopy
from holdfast.models.health import CureCommand, Diagnosis
from holdfast.models.tags import describe_tags
from holdfast.restore.plan.rules.hosts.workers import (
    is_api_on_a_machine,
    recorded_workers,
    unlisted_workers,
    update_commands,
)
from holdfast.restore.plan.rules.planner import Planner
from holdfast.runs.rules.managed_nodes import ACCESS_TAG

_NEW = "NEW"
_MAX_NAMES = 5


@dataclass(frozen=True)
class LostCluster:
    """`backup` has the cluster's machines, and `newest` is the copy that a restore would use.

    `folder` has the cluster file, unless it is in the current one.
    """

    spec: ClusterSpec
    planner: Planner
    backup: ChosenBackup | None
    newest: DataCopy | None
    now: datetime
    unsigned: UnsignedEnd | None = None
    folder: str = ""

    @property
    def recoverable(self) -> str:
        """A sentence that names the newest recoverable point."""
        copy = self.newest
        if copy is None:
            return "There is no verified backup."
        at, name = copy.stored_at, "the end of the continuous log"
        if copy.backup:
            at, name = parse_backup_id(copy.backup)[0], f"backup {copy.backup}"
        when = f", of {minute(at)} ({age(max((self.now - at).total_seconds(), 0) // 1)} ago)" if at else ""
        return f"The newest recoverable point is {name}{when}."

    @property
    def unsigned_advice(self) -> tuple[str, ...]:
        """The lines that offer the unsigned end of the log in place of the advised restore, if there is one."""
        return (self.unsigned.advice(new_hosts=True),) if self.unsigned else ()

    @property
    def workers(self) -> dict[str, str]:
        """The workers that would be left behind, unless the new machine gets the old one's address."""
        backup = self.backup
        if backup is None:
            return {}
        if not (self.planner.readdresses_workers or (self.planner.moves_hosts and is_api_on_a_machine(backup.surveys))):
            return {}
        return unlisted_workers(self.spec, recorded_workers(backup), with_nodes=False)

    def commands(self, machines: Sequence[str], ssh_options: Sequence[str] = ()) -> tuple[str, ...]:
        """Return the commands that restore the cluster onto these machines."""
        if self.spec.transport.kind == "ssm":  # the user has named them for SSH, or not at all
            machines = [_NEW]
        listing = update_commands(self.spec, machines, self.workers, ssh_options, self.folder)
        imports = () if self.newest else (f"holdfast backup import {self.spec.id} SNAPSHOT --wait",)
        return (*listing, *imports, advised_restore(self.spec.id, new_hosts=True))


def with_way_back(error: HoldfastError, lost: LostCluster) -> HoldfastError:
    """Return the error of a survey to which no node has responded, with the same code."""
    spec = lost.spec
    message = (
        f"no known machine of {spec.id} responds, so it is unknown whether the cluster is lost or only unreachable "
        f"from here. {lost.recoverable}\n{error.message}"
    )
    first = f"{error.hint.rstrip('.')}." if error.hint else "Check the machines, and the route to them."
    if "new-hosts" not in lost.planner.modes:
        hint = f"{first}\nIf the machines are lost, see docs/distributions/{spec.driver}.md"
        return type(error)(error.code, message, hint=hint)
    return type(error)(error.code, message, hint="\n".join((first, *way_back(lost))))


def way_back(lost: LostCluster, listed_workers: Sequence[str] = ()) -> tuple[str, ...]:
    """Return the lines that lead onto new machines. `listed_workers` are named again, because they need a new key."""
    spec = lost.spec
    if tags := spec.transport.machine_tags:
        how = f"Register them with Systems Manager, with the tags {describe_tags(tags)} and {ACCESS_TAG}. Then run:"
    elif not spec.transport.ssh_user:
        how = f"Register them with Systems Manager, and put their instance ids in place of {_NEW}:"
    elif lost.workers or listed_workers:
        how = f"Put their SSH addresses in place of {_NEW}, and keep the workers after it:"
    else:
        how = f"Put their SSH addresses in place of {_NEW}:"
    text = f"If the machines are lost, install the same release of {spec.driver} on new ones, without starting it."
    if spec.transport.ssh_user:
        text += " A machine that only has a new address can be used as it is."
    return (f"{text} {how}", *lost.commands([_NEW, *listed_workers]), *lost.unsigned_advice)


def onto_blank_machines(
    verdict: Diagnosis, clusters: Sequence[LostCluster], machines: Sequence[str], ssh_options: Sequence[str]
) -> Diagnosis:
    """Replace the import of a snapshot with the restore of a registered cluster whose own machines do not serve."""
    if not clusters:
        return verdict
    if len(clusters) > 1:
        names = join_all([each.spec.id for each in clusters])
        advice = f"No control plane responds for {names}. To see how to restore one of them onto these machines:"
        lines = [f"holdfast member status {each.spec.id}" for each in clusters]
    else:
        (lost,) = clusters
        advice = (
            f"No control plane responds for {lost.spec.id}. {lost.recoverable} If its machines are lost, restore it "
            "onto these, and do not set up a new cluster first."
        )
        advice += f" {_why_workers(lost.workers)}" if lost.workers else ""
        advice = " ".join((advice, *lost.unsigned_advice))
        lines = list(lost.commands(machines, ssh_options))
    commands = tuple(CureCommand(line=each) for each in lines)
    return verdict.model_copy(update={"advice": advice, "commands": commands})


def with_workers_listed(diagnosis: Diagnosis, spec: ClusterSpec, workers: dict[str, str]) -> Diagnosis:
    """Have the `workers` listed before the restore that the diagnosis advises."""
    listing = tuple(CureCommand(line=each, needs_stack=True) for each in update_commands(spec, (), workers))
    if not (workers and listing):
        return diagnosis
    advice = f"{diagnosis.advice} {_why_workers(workers)}"
    return diagnosis.model_copy(update={"advice": advice, "commands": (*listing, *diagnosis.commands)})


def _why_workers(workers: dict[str, str]) -> str:
    names = join_first(list(workers), _MAX_NAMES)
    return f"The first command lists the workers ({names}), so that Holdfast can give them the API's new address."
