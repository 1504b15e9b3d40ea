"""Check and plan restores of RKE1. The steps are in restore.py.

Only the original hosts are supported: new hosts need rke to create their containers and certificates.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Unpack

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import initial_cluster_token
from holdfast.distributions.rke1.new_hosts import download_command, rke_restore_commands
from holdfast.distributions.rke1.survey import END_OF_LIFE, RANCHER
from holdfast.models.cluster import ClusterSpec
from holdfast.models.differences import Difference
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.execution.rules.restore_plan import plan_restore
from holdfast.restore.execution.rules.restore_task import MemberRestorer
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.safeguards import Scene
from holdfast.restore.plan.rules.hosts.differences import WITH_OWN_FILES
from holdfast.restore.plan.rules.planner import RunDetails, refusal_error
from holdfast.restore.plan.rules.restore_only_planner import RestoreOnlyPlanner, describe_request

_USE_RKE = "restore the Holdfast backup with rke: see docs/distributions/rke1.md."
_REPLACE_HINT = "Replace the host with rke: edit cluster.yml, then run rke up. See docs/distributions/rke1.md."


@dataclass(frozen=True)
class Rke1Planner(RestoreOnlyPlanner):
    driver: MemberRestorer
    modes = ("etcd",)
    restores_own_data = True
    reclaims_space = True

    @property
    def exemptions(self) -> Mapping[str, str]:
        return {
            "unfinished_restore": "its own check names the stopped containers",
            "named_files": "no file is restored",
            "workers_left_behind": "the hosts keep their addresses",
        }

    def scene(self, given: Scene) -> Scene:
        return replace(given, driver=self.driver)

    def kubelet_restart(self) -> str:
        return "docker restart kubelet"

    def handling(self, difference: Difference, backup: ChosenBackup, mode: RestoreMode) -> str:
        del backup, mode
        return WITH_OWN_FILES.get(difference.kind, "")

    def precheck(self, spec: ClusterSpec, request: ChangeRequest) -> None:
        if request.restores_data and request.mode == "new-hosts":
            raise refusal_error(_new_hosts_refusal(spec, request.backup or "--at TIME"))

    def unsupported(self, spec: ClusterSpec, request: ChangeRequest) -> Finding:
        if request.restores_data and request.mode == "new-hosts":
            return _new_hosts_refusal(spec, request.backup or "--at TIME")
        if request.replace:
            return refuse("mode_unsupported", f"Holdfast cannot replace members of {spec.driver}", _REPLACE_HINT)
        hint = f"On the original hosts: holdfast restore plan {spec.id}. On new hosts, {_USE_RKE}"
        return refuse("mode_unsupported", f"{spec.driver} does not support {describe_request(request)}", hint)

    def check_restore(
        self, spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest, now: datetime
    ) -> Iterator[Finding]:
        del request, now
        yield from _check_unfinished(observed)
        yield from _check_rancher_agent(spec, observed)
        yield from _check_layouts(observed, backup)
        yield END_OF_LIFE

    def build_plan(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup,
        request: ChangeRequest,
        **run: Unpack[RunDetails],
    ) -> RestorePlan:
        return plan_restore(
            self.driver,
            spec,
            observed,
            backup,
            request,
            token=initial_cluster_token(run["run_id"]),
            **run,
        )


def _new_hosts_refusal(spec: ClusterSpec, backup_id: str) -> Finding:
    """Refuse the mode new-hosts. Give complete instructions, because the operator has lost every host."""
    hint = (
        "Run these commands on a machine that has rke and SSH access to the new hosts; see "
        "docs/distributions/rke1.md. Put the new addresses in cluster.yml, and copy the snapshot to any host with "
        "the etcd role:"
    )
    return refuse(
        "mode_unsupported",
        f"use rke to restore {spec.id} onto new hosts from this backup",
        "\n".join((hint, download_command(spec.id, backup_id, spec.id), *rke_restore_commands(spec, spec.id))),
    )


def _check_unfinished(observed: ObservedCluster) -> Iterator[Finding]:
    runs_by_node = {node: facts.unfinished for node, facts in observed.facts.items() if facts.unfinished}
    if runs_by_node:
        runs = sorted({run for node_runs in runs_by_node.values() for run in node_runs})
        yield refuse(
            "unfinished_restore",
            "; ".join(
                f"{node} still has containers that were stopped by {', '.join(node_runs)}"
                for node, node_runs in runs_by_node.items()
            ),
            f"Finish that run first: holdfast restore resume {runs[0]}. Or abort it if it is before its point of no "
            "return. If the run no longer exists, run docker update --restart=always and docker start for each "
            f"container listed in /etc/kubernetes/holdfast-{runs[0]}, then remove that folder.",
        )


def _check_rancher_agent(spec: ClusterSpec, observed: ObservedCluster) -> Iterator[Finding]:
    """Warn about Rancher's agent.

    This is only a warning, because the user cannot stop the agent without Rancher: kubelet would restart it.
    """
    managed = [each.node for each in observed.surveys if each.own.get(RANCHER)]
    if managed:
        yield warn(
            "rancher_manages_nodes",
            f"Rancher's agent runs on {', '.join(managed)}, and may start containers during the restore",
            f"If Rancher is available, restore through it: holdfast rancher restore {spec.id}.",
        )


def _check_layouts(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    reasons = {survey.node: reason for survey in observed.surveys if (reason := _layout_problem(survey, backup))}
    if reasons:
        details = "; ".join(f"{node}: {reason}" for node, reason in reasons.items())
    elif not any(survey.etcd for survey in observed.surveys):
        details = "no host has an etcd container"
    elif not any(survey.apiserver for survey in observed.surveys):
        details = "no host has a kube-apiserver container, but all API servers must be stopped before etcd is restored"
    else:
        return
    yield refuse(
        "layout_unknown",
        details,
        "In the cluster file, list every host that has the `etcd` or `controlplane` role. "
        f"If containers are gone, {_USE_RKE}",
    )


def _layout_problem(survey: NodeSurvey, backup: ChosenBackup) -> str:
    before = backup.survey_of(survey.node)
    if survey.etcd is None:
        lost = before is not None and before.etcd is not None
        return survey.etcd_problem or (
            "it had an etcd member at the time of the backup, but has none now" if lost else ""
        )
    if not survey.etcd.peer_urls:
        return "etcd's arguments have no peer URL"
    if before is not None and before.apiserver is not None and survey.apiserver is None:
        return "it had an API server at the time of the backup, but has none now"
    return ""
