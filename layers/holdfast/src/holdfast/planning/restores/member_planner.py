"""The planner for distributions whose members Holdfast restores and replaces individually."""

from dataclasses import dataclass
from datetime import datetime
from typing import Unpack

from holdfast.errors import RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.planning.naming import initial_cluster_token
from holdfast.planning.restores.observed_cluster import ChosenBackup, ObservedCluster
from holdfast.planning.restores.planner import Planner, RunDetails
from holdfast.planning.restores.replace_plan import plan_replacement, replacement_findings
from holdfast.planning.restores.restore_findings import restore_findings
from holdfast.planning.restores.restore_plan import plan_restore
from holdfast.planning.restores.restore_task import RestoreDriver


@dataclass(frozen=True)
class MemberPlanner(Planner):
    """Plans restores and replacements as tasks, which `driver` turns into steps."""

    driver: RestoreDriver

    def findings(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        now: datetime,
    ) -> tuple[Finding, ...]:
        if request.quorum:
            raise RefusedError(
                "mode_unsupported",
                f"{spec.driver} does not support restoring quorum from a surviving member; it needs a backup",
                hint=(
                    f"Restore the newest backup: holdfast restore plan {spec.id} latest. The surviving member's data "
                    "is backed up first."
                ),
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
