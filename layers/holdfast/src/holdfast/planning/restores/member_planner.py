"""The planner for distributions whose members Holdfast restores and replaces individually."""

from dataclasses import dataclass
from datetime import datetime
from typing import Unpack

from holdfast.errors import RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.differences import Difference
from holdfast.models.plan import Finding
from holdfast.models.restore import ChangeRequest, RestoreMode, RestorePlan
from holdfast.planning.naming import initial_cluster_token
from holdfast.planning.restores.differences import WITH_OWN_FILES
from holdfast.planning.restores.host_pairs import short_name
from holdfast.planning.restores.observed_cluster import ChosenBackup, ObservedCluster
from holdfast.planning.restores.planner import Planner, RunDetails
from holdfast.planning.restores.replace_plan import plan_replacement, replacement_findings
from holdfast.planning.restores.restore_findings import restore_findings
from holdfast.planning.restores.restore_nodes import FILE_RESTORING_MODES
from holdfast.planning.restores.restore_plan import plan_restore
from holdfast.planning.restores.restore_task import RestoreDriver


@dataclass(frozen=True)
class MemberPlanner(Planner):
    """Plans restores and replacements as tasks, which `driver` turns into steps."""

    driver: RestoreDriver
    release_restoring_modes = FILE_RESTORING_MODES  # the manifests name the images
    restores_own_data = True
    reclaims_space = True

    def handling(self, difference: Difference, backup: ChosenBackup, mode: RestoreMode) -> str:
        """The backup's certificates and manifests fit only hosts with the old names and addresses."""
        if mode not in FILE_RESTORING_MODES or difference.kind == "lost":
            return WITH_OWN_FILES.get(difference.kind, "")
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
        if backup and request.backup:
            return restore_findings(self.driver, spec, observed, backup, request, now)
        return replacement_findings(self.driver, spec, observed, request.replace or "", request, now, backup=backup)

    def plan(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        **run: Unpack[RunDetails],
    ) -> RestorePlan:
        if backup and request.backup:
            return plan_restore(
                self.driver,
                spec,
                observed,
                backup,
                request,
                token=initial_cluster_token(run["run_id"]),
                **run,
            )
        return plan_replacement(
            self.driver,
            spec,
            observed,
            request.replace or "",
            request,
            **run,
            backup=backup,
        )


def csrs_unsupported_error(spec: ClusterSpec) -> RefusedError:
    """Return the error for `csr approve` on a cluster that approves kubelet certificates automatically."""
    return RefusedError(
        "mode_unsupported",
        f"{spec.id} uses {spec.driver}, where certificate requests need no manual approval",
        hint="Skip this step: the cluster's controller manager approves kubelet requests automatically.",
    )
