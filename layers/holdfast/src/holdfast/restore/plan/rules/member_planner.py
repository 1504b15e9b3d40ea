"""The planner for distributions whose members Holdfast restores and replaces individually."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Unpack

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import initial_cluster_token
from holdfast.errors import RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.differences import ClusterComparison, Difference
from holdfast.models.hosts import HostPlan, PlannedHost
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.execution.rules.restore_plan import plan_restore
from holdfast.restore.execution.rules.restore_task import RestoreDriver
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, node_names
from holdfast.restore.plan.rules.checks.host_plan import hosts_after_move, hosts_as_they_are, replaced_hosts
from holdfast.restore.plan.rules.checks.key_findings import check_joining_keys
from holdfast.restore.plan.rules.checks.move_findings import check_moved_member, check_relocation
from holdfast.restore.plan.rules.checks.replace_findings import target_layout
from holdfast.restore.plan.rules.checks.restore_findings import override_and_sort, restore_findings
from holdfast.restore.plan.rules.checks.worker_findings import api_move_of, check_workers
from holdfast.restore.plan.rules.edits.findings import check_joins, check_moved_files
from holdfast.restore.plan.rules.hosts.cluster_api import cluster_api_finding
from holdfast.restore.plan.rules.hosts.differences import WITH_OWN_FILES, host_differences, kubernetes_name
from holdfast.restore.plan.rules.hosts.host_moves import Relocation, map_hosts
from holdfast.restore.plan.rules.hosts.host_pairs import HostPair, short_name
from holdfast.restore.plan.rules.hosts.member_move import map_member
from holdfast.restore.plan.rules.planner import Planner, RunDetails
from holdfast.restore.plan.rules.replace_plan import plan_replacement, replacement_findings

# The findings that the mapping of the machines takes the place of.
_FOR_FIXED_HOSTS = ("addresses_must_match", "members_renamed")


@dataclass(frozen=True)
class MemberPlanner(Planner):
    """Plans restores and replacements as tasks, which `driver` turns into steps."""

    driver: RestoreDriver
    moves_hosts: bool = False
    release_restoring_modes = FILE_RESTORING_MODES  # the manifests name the images
    restores_own_data = True
    reclaims_space = True

    @property
    def exemptions(self) -> Mapping[str, str]:
        return {} if self.moves_hosts else {"workers_left_behind": "new hosts must have the old addresses"}

    def handling(self, difference: Difference, backup: ChosenBackup, mode: RestoreMode) -> str:
        """Unless they are adapted, the backup's files fit only hosts with the old names and addresses."""
        if mode not in FILE_RESTORING_MODES or difference.kind == "lost":
            return WITH_OWN_FILES.get(difference.kind, "")
        if self.moves_hosts and mode == "new-hosts":
            return "the backup's files are adapted to it"
        before = backup.survey_of(difference.node)
        if difference.kind == "name" and before and before.node_name.partition(".")[0] not in ("", short_name(before)):
            return f"its node name {before.node_name} does not depend on the host name"
        return ""

    def findings(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        now: datetime,
    ) -> tuple[Finding, ...]:
        if request.quorum:  # a run first turns the nodes' data into a backup, and then plans its restore
            raise RefusedError(
                "mode_unsupported",
                f"{spec.driver} has no script that restores the quorum; the plan needs a backup of the survivor",
                hint=f"Let a run take that backup: holdfast restore run {spec.id} --quorum",
            )
        if request.csrs:
            raise csrs_unsupported_error(spec)
        relocation = self._relocation(spec, observed, backup, request)
        findings = [cluster_api_finding()] if any(each.from_cluster_api for each in observed.facts.values()) else []
        if backup and relocation:
            findings += check_relocation(relocation, observed, backup)
            findings += check_moved_files(relocation)
            findings += check_workers(spec, relocation, observed) if request.replace else ()
            findings += check_moved_member(relocation, observed, backup) if request.replace else ()
            backup = relocation.applied_to(backup)
        if backup and request.backup:
            observed = relocation.with_layouts(observed) if relocation else observed
            found = restore_findings(
                self.driver, spec, observed, backup, request, now, api_move_of(relocation, observed)
            )
            findings += (each for each in found if not (relocation and each.code in _FOR_FIXED_HOSTS))
        else:
            node, outgoing = request.replace or "", relocation.outgoing_member if relocation else ""
            findings += replacement_findings(
                self.driver, spec, observed, node, request, now, backup=backup, outgoing=outgoing
            )
            findings += check_joining_keys(observed, backup, node) if backup else ()
        findings += check_joins(_joining(observed, backup, request))
        return override_and_sort(request.allow, tuple(findings))

    def _relocation(
        self, spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup | None, request: ChangeRequest
    ) -> Relocation | None:
        if not (self.moves_hosts and backup and backup.surveys):
            return None
        if request.replace:
            return map_member(observed, backup, request.replace)
        if request.mode == "new-hosts":
            return map_hosts(observed, backup, node_names(spec, observed), request.api_address)
        return None

    def compare(
        self, spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, mode: RestoreMode
    ) -> ClusterComparison:
        comparison = super().compare(spec, observed, backup, mode)
        if not (self.moves_hosts and mode == "new-hosts"):
            return comparison
        moves = map_hosts(observed, backup, node_names(spec, observed)).moves
        pairs = [HostPair(each.before, each.now) for each in moves if each.before]
        found = host_differences(spec, observed, backup, mode, pairs)
        differences = tuple(each.model_copy(update={"handling": self.handling(each, backup, mode)}) for each in found)
        return comparison.model_copy(update={"differences": differences})

    def plan(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        **run: Unpack[RunDetails],
    ) -> RestorePlan:
        relocation = self._relocation(spec, observed, backup, request)
        hosts = None
        former: tuple[str, ...] = ()
        if backup and relocation:
            hosts = hosts_after_move(relocation, observed, backup) if relocation.changes_files else None
            backup = relocation.applied_to(backup)
        elif backup and request.backup:
            hosts = hosts_as_they_are(observed, backup)
            former = replaced_hosts(observed, backup) if self.moves_hosts else ()
        if backup and request.backup:
            token = initial_cluster_token(run["run_id"])
            plan = plan_restore(
                self.driver,
                spec,
                observed,
                backup,
                request,
                token=token,
                relocation=relocation,
                former_hosts=former,
                **run,
            )
        else:
            node = request.replace or ""
            plan = plan_replacement(
                self.driver, spec, observed, node, request, **run, backup=backup, relocation=relocation
            )
            hosts = hosts or _staying_host(observed, node, backup)
        return plan.model_copy(update={"hosts": hosts})


def _joining(observed: ObservedCluster, backup: ChosenBackup | None, request: ChangeRequest) -> list[NodeSurvey]:
    """Return the layouts of the members that join a running cluster."""
    if request.mode == "one-first":
        return [each for each in observed.surveys if each.etcd][1:]
    return [target_layout(each, backup) for each in observed.surveys if each.node == request.replace]


def _staying_host(observed: ObservedCluster, node: str, backup: ChosenBackup | None) -> HostPlan | None:
    """Describe a machine whose member is replaced in place, if it has a Node of the control plane."""
    survey = observed.survey_of(node)
    layout = target_layout(survey, backup) if survey else None
    if layout is None or layout.apiserver is None:
        return None
    return HostPlan(machines=(PlannedHost(node=node, name=kubernetes_name(layout)),))


def csrs_unsupported_error(spec: ClusterSpec) -> RefusedError:
    """Return the error for `csr approve` on a cluster that approves kubelet certificates automatically."""
    return RefusedError(
        "mode_unsupported",
        f"{spec.id} uses {spec.driver}, where certificate requests need no manual approval",
        hint="Skip this step: the cluster's controller manager approves kubelet requests automatically.",
    )
