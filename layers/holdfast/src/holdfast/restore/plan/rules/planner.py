"""The interface for planning restores, member replacements and certificate approvals.

Distributions whose members are restored individually share restores/member_planner.py. Distributions with a vendor
procedure have their own planner.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import TypedDict, Unpack, get_args

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.errors import RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.differences import ClusterComparison, Difference
from holdfast.models.plan import Finding, refuse
from holdfast.models.restore import ChangeRequest, NodeCommand, RestorePlan
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.hosts.differences import compare_releases, host_differences


@dataclass(frozen=True)
class Cause:
    """Why a member is unhealthy, as a keyword and a sentence."""

    keyword: str
    reason: str


class RunDetails(TypedDict):
    """Values copied into the plan unchanged. `emergency` is the id of the emergency backup."""

    run_id: str
    emergency: str | None
    findings: tuple[Finding, ...]
    now: datetime


def refusal_error(finding: Finding) -> RefusedError:
    return RefusedError(finding.code, finding.text, hint=finding.hint)


def no_plan_error(findings: tuple[Finding, ...], code: str, text: str) -> RefusedError:
    """Return the first refusal in `findings` as an error, falling back to `code` and `text`."""
    return refusal_error(next((finding for finding in findings if finding.level == "refuse"), refuse(code, text)))


class Planner(ABC):
    """Checks and plans changes to a control plane.

    `modes` are the supported restore modes. For a restore, the `backup` argument is the backup to restore. For a
    replacement, it is the newest backup that has the node's files, if any.
    """

    modes: tuple[RestoreMode, ...] = get_args(RestoreMode)
    # The modes that bring back the backup's Kubernetes release.
    release_restoring_modes: tuple[RestoreMode, ...] = ()
    # False if the nodes are workstations, from which a control plane is managed.
    nodes_are_hosts: bool = True
    # Whether a snapshot without its secrets bundle is enough, so that the nodes' own data can be restored.
    restores_own_data: bool = False
    # Otherwise: whether it still takes a snapshot that was made from the files of members that have all stopped.
    restores_stopped_data: bool = False
    # Whether a restore clears the snapshot's alarms, and shrinks a database that is close to its quota.
    reclaims_space: bool = False
    # Whether it adapts the backup's files to machines with other names and addresses (host_moves.py).
    moves_hosts: bool = False
    # Its own refusals that depend on the disaster, so that a backup does not report them (rehearsal.py).
    disaster_codes: tuple[str, ...] = ()
    # Whether its workers call a server's own address, so that a restore reconnects them whenever that has changed.
    readdresses_workers: bool = False

    @property
    def exemptions(self) -> Mapping[str, str]:
        """Why each safeguard (checks/safeguards.py) that its restores do not run does not apply, by its name."""
        return {}

    def why_unmodified(self, plan: RestorePlan) -> str:
        """Return why the plan must restore the backup's own file, or "" if it can restore a merged snapshot."""
        if any(step.script == "rebuild" for step in plan.steps):
            return ""
        return f"the procedure of {'Rancher' if plan.rancher else plan.driver} restores the snapshot as it is"

    def needs_raised_snapshot(self, plan: RestorePlan) -> bool:
        """Return whether the steps cannot raise the revision, but would restore a snapshot in which it is raised."""
        del plan
        return False

    def api_access(self, plan: RestorePlan) -> NodeCommand | None:
        """Return a node that reaches the restored API server, with the variables of node_scripts/restore/serving.sh."""
        commands = (each for step in plan.steps_of("Finished") for each in step.commands)
        return next((each for each in commands if each.values.get("api_url")), None)

    def kubelet_restart(self) -> str:
        """Return the command that makes a worker register its Node."""
        return "systemctl restart kubelet"

    @abstractmethod
    def findings(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        now: datetime,
    ) -> tuple[Finding, ...]:
        """Check the request, and return the findings in the order refuse, warn, info."""

    @abstractmethod
    def plan(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        **run: Unpack[RunDetails],
    ) -> RestorePlan:
        """Build the plan. If no plan is possible, raise RefusedError with the code of the first refusal."""

    def compare(
        self, spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, mode: RestoreMode
    ) -> ClusterComparison:
        """Compare the cluster with the backup's, and record what a restore does about each difference."""
        found = host_differences(spec, observed, backup, mode) if self.nodes_are_hosts else ()
        differences = tuple(each.model_copy(update={"handling": self.handling(each, backup, mode)}) for each in found)
        releases = compare_releases(observed, backup, from_backup=mode in self.release_restoring_modes)
        return releases.model_copy(update={"differences": differences})

    def handling(self, difference: Difference, backup: ChosenBackup, mode: RestoreMode) -> str:
        """Describe what a restore does about the difference, or return "" to have the restore refused."""
        del difference, backup, mode
        return ""

    def precheck(self, spec: ClusterSpec, request: ChangeRequest) -> None:
        """Raise RefusedError if the request can be refused without contacting the nodes, which may no longer exist."""
        del spec, request

    def is_supported_restore(self, request: ChangeRequest) -> bool:
        """Return whether the request is a restore in a supported mode."""
        return request.restores_data and request.mode in self.modes

    def quorum_survivor(self, observed: ObservedCluster) -> str:
        """Return the node from which the vendor's script would restore the quorum, or "" if there is none."""
        del observed
        return ""

    def member_name(self, spec: ClusterSpec, observed: ObservedCluster, node: str) -> str:
        """Return the member name that the distribution assigns to a node, even if its host is lost.

        Returns "" if the name is recorded only on the host.
        """
        del spec, observed, node
        return ""

    def failure_cause(self, spec: ClusterSpec, observed: ObservedCluster, node: str, now: datetime) -> Cause | None:
        """Return why the node's member is unhealthy, or None if the cause can be found only on its host."""
        del spec, observed, node, now
        return None


@dataclass(frozen=True)
class BackupOnlyPlanner(Planner):
    """The planner for distributions that Holdfast backs up but never changes."""

    modes = ()

    def precheck(self, spec: ClusterSpec, request: ChangeRequest) -> None:
        del request
        raise refusal_error(self._unsupported(spec))

    def findings(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        now: datetime,
    ) -> tuple[Finding, ...]:
        del observed, backup, request, now
        return (self._unsupported(spec),)

    def _unsupported(self, spec: ClusterSpec) -> Finding:
        return refuse(
            "mode_unsupported",
            f"Holdfast only backs up {spec.driver}, and cannot restore or change it",
            f"Restore with the distribution's own tool: see docs/distributions/{spec.driver}.md.",
        )

    def plan(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        **run: Unpack[RunDetails],
    ) -> RestorePlan:
        del observed, backup, request, run
        raise refusal_error(self._unsupported(spec))
