"""The base planner for distributions with a procedure of their own for restores. It refuses every other change."""

from abc import abstractmethod
from collections.abc import Iterator
from datetime import datetime
from typing import Unpack

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.restore_findings import override_and_sort
from holdfast.restore.plan.rules.checks.safeguards import Scene, with_safeguards
from holdfast.restore.plan.rules.planner import Planner, RunDetails, refusal_error


def describe_request(request: ChangeRequest) -> str:
    """Name the request for a message: "restore mode full", "replace-member"."""
    return f"restore mode {request.mode}" if request.restores_data else request.job


class RestoreOnlyPlanner(Planner):
    def precheck(self, spec: ClusterSpec, request: ChangeRequest) -> None:
        if not self.is_supported_restore(request):
            raise refusal_error(self.unsupported(spec, request))

    def findings(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        now: datetime,
    ) -> tuple[Finding, ...]:
        if backup is None or not self.is_supported_restore(request):
            return (self.unsupported(spec, request),)
        scene = self.scene(Scene(spec, observed, backup, request, now))
        own = self.check_restore(spec, observed, backup, request, now)
        return override_and_sort(request.allow, with_safeguards(scene, self.exemptions, own))

    def scene(self, given: Scene) -> Scene:
        """Add the facts that the safeguards need to what was observed."""
        return given

    def plan(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        **run: Unpack[RunDetails],
    ) -> RestorePlan:
        if backup is None or not self.is_supported_restore(request):
            raise refusal_error(self.unsupported(spec, request))
        return self.build_plan(spec, observed, backup, request, **run)

    @abstractmethod
    def unsupported(self, spec: ClusterSpec, request: ChangeRequest) -> Finding:
        """Return the refusal for an unsupported request, with a hint that suggests an alternative."""

    @abstractmethod
    def check_restore(
        self, spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest, now: datetime
    ) -> Iterator[Finding]:
        """Yield the findings that the safeguards do not cover, in any order."""

    @abstractmethod
    def build_plan(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup,
        request: ChangeRequest,
        **run: Unpack[RunDetails],
    ) -> RestorePlan:
        """Build the restore plan. Raises the same errors as `Planner.plan`."""
