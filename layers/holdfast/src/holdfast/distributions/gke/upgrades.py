"""Detect running or failed upgrades.

Google does not support restoring during an upgrade, or from a backup taken during one.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.cluster import ClusterSpec
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.restore import ChangeRequest
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.restore_findings import override_and_sort
from holdfast.restore.plan.rules.member_planner import MemberPlanner

# An upgrade that takes longer than expected also shows as ERROR, even though it is still running.
_UNFINISHED = {
    "UPGRADING": "UPGRADING",
    "ERROR": "ERROR (possibly a failed upgrade)",
    "PROVISIONING": "PROVISIONING (still being created)",
    "DELETING": "DELETING",
}
# `gkectl update` also blocks a restore, because it changes nodes. Backups taken during an update remain usable.
_CHANGING = _UNFINISHED | {"UPDATING": "UPDATING"}
_CHECK_EVENTS = "Check the admin cluster's events: gkectl describe admin. For user clusters: gkectl describe clusters"


def upgrade_warnings(surveys: Iterable[NodeSurvey]) -> Iterator[Finding]:
    if state := _describe_state(surveys):
        yield warn(
            "upgrade_unfinished",
            f"the cluster is in state {state}: a restore of this backup will be refused",
            f"{_CHECK_EVENTS} Take another backup after the upgrade, and keep the last one from before it.",
        )


@dataclass(frozen=True)
class GkePlanner(MemberPlanner):
    """A planner that also checks for unfinished upgrades, both now and at the time of the backup."""

    def findings(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        now: datetime,
    ) -> tuple[Finding, ...]:
        findings = super().findings(spec, observed, backup, request, now)
        if backup is None or not request.backup:
            return findings
        return override_and_sort(request.allow, (*findings, *_check_upgrades(observed, backup)))


def _check_upgrades(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    allow = "If this was not an upgrade: --allow upgrade_unfinished."
    if state := _describe_state(observed.surveys, _CHANGING):
        yield refuse(
            "upgrade_unfinished",
            f"the cluster is in state {state}, and a restore cannot undo an upgrade",
            f"{_CHECK_EVENTS} Wait for the change to finish. If it has failed, contact Google support. {allow}",
        )
    elif state := _describe_state(backup.plan.surveys if backup.plan else ()):
        yield refuse(
            "upgrade_unfinished",
            f"the cluster was in state {state} when the backup was made",
            f"Choose a backup from before or after the upgrade. {allow}",
        )


def _describe_state(surveys: Iterable[NodeSurvey], descriptions: Mapping[str, str] = _UNFINISHED) -> str:
    """Describe the state that the nodes report, or return "" if that state is not in `descriptions`."""
    states = {survey.own.get("state") for survey in surveys}
    return next((text for state, text in descriptions.items() if state in states), "")
