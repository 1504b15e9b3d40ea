"""GKE on-prem user clusters whose control plane runs as pods in the admin cluster.

Holdfast connects to the admin workstation instead of to nodes, and uses `kubectl` there to run etcdctl in etcd's pods.
"""

from dataclasses import dataclass
from datetime import datetime

from holdfast.backup.rules import node_findings as checks
from holdfast.backup.rules import node_requirements
from holdfast.common import node_scripts as node
from holdfast.common.timeouts import BUNDLE_S, RESTORE_FACTS_S, SURVEY_S, snapshot_timeout_s
from holdfast.distributions.base import Distribution, layout_of
from holdfast.distributions.gke.kubeception_planner import PodsPlanner
from holdfast.distributions.gke.kubeception_restore import kubectl_access
from holdfast.distributions.gke.kubeception_runbook import PodsRunbookText
from holdfast.distributions.gke.kubeception_survey import control_plane_of, gkectl_settings, read_survey
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.base import StoredModel
from holdfast.models.cluster import ClusterSpec, GkectlSpec
from holdfast.models.command import Command, CommandResult
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import TOOLS, EtcdLayout, NodeSurvey
from holdfast.models.plan import Finding, info
from holdfast.models.restore import RestoreFacts
from holdfast.models.restore_reports import (
    EtcdReadyReport,
    ForgetReport,
    OldDataReport,
    PutBackReport,
    RebuildReport,
    StartedPods,
    StoppedPods,
)
from holdfast.runs.rules.etcd_versions import can_bump_revision
from holdfast.runs.rules.node_failures import FailureInfo, failures_by_code

_RESUME = "then resume the run."
_FAILURES: dict[str, FailureInfo] = failures_by_code(
    {
        RefusedError: {
            "workload_changed": "Make a new plan: the workload was scaled after this plan was made.",
        },
        PermanentError: {
            "admin_cluster_refuses": f"See kubectl's error in the message. Fix it, {_RESUME}",
            "volume_not_closed": f"Find the cause: kubectl describe pod. Fix it, {_RESUME}",
            "volume_not_opened": (
                "Find the cause: kubectl describe pod. To use another image for these pods, set gkectl.etcd_image."
            ),
            "workload_not_started": (
                f"Find the cause in the pods' logs and events: kubectl describe pod. Fix it, {_RESUME}"
            ),
            "workload_not_stopped": (
                "If a pod's node is lost, delete that Node. Otherwise find what scales the workload back up. Fix it, "
                f"{_RESUME}"
            ),
        },
    }
)
_REPORTS: dict[str, type[StoredModel]] = {
    "gke/member_facts": RestoreFacts,
    "gke/stop_workloads": StoppedPods,
    "gke/start_workloads": StartedPods,
    "gke/put_workloads_back": PutBackReport,
    "gke/rebuild_members": RebuildReport,
    "gke/forget_members": ForgetReport,
    "gke/swap_members": OldDataReport,
    "gke/members_ready": EtcdReadyReport,
}
# The admin cluster's objects that make up the control plane, including certificates, keys and encryption settings.
_KINDS = "secrets configmaps services statefulsets deployments"
_END_OF_LIFE = info(
    "distribution_ended",
    "control planes that run as pods belong to GKE on-prem 1.33 or older, which is no longer supported",
    "Migrate to Controlplane V2 before you upgrade. A cluster whose upgrade has failed cannot be restored.",
)


@dataclass(frozen=True)
class GkeKubeception(Distribution):
    """The distribution for control planes that run as pods. `for_cluster` sets `gkectl` from the cluster file."""

    gkectl: GkectlSpec | None = None

    name = "gke-onprem-kubeception"
    failures = _FAILURES
    reports = _REPORTS
    runbook = PodsRunbookText()
    # Measured with three members on one node and a small database (tests/cluster/test_control_plane_in_pods.py).
    api_downtime = "about two minutes"

    @property
    def planner(self) -> PodsPlanner:
        return PodsPlanner()

    def for_cluster(self, spec: ClusterSpec) -> "GkeKubeception":
        return GkeKubeception(spec.gkectl)

    def survey(self) -> Command:
        values = {"tool_names": " ".join(TOOLS)} | kubectl_access(self.gkectl)
        return Command(node.survey("gke/pods_survey", "containers"), values, timeout_s=2 * SURVEY_S)

    def read_survey(self, node: str, result: CommandResult, *, asked_at: datetime, read_at: datetime) -> NodeSurvey:
        return read_survey(node, result, self.gkectl, asked_at, read_at)

    def access(self, layout: EtcdLayout) -> dict[str, str]:
        return super().access(layout) | kubectl_access(self.gkectl) | {"etcd_name": layout.name}

    def findings(self, surveys: tuple[NodeSurvey, ...], facts: EtcdFacts, now: datetime) -> tuple[Finding, ...]:
        del now
        return checks.sort_findings(
            (
                *checks.check_root(surveys),
                *checks.check_disks(surveys, facts, beside_data=False),
                *checks.check_tools(surveys),
                *checks.check_queryable(surveys),
                *checks.check_clocks(surveys),
                *checks.check_compressors(surveys),
                _END_OF_LIFE,
            )
        )

    def why_unusable(self, survey: NodeSurvey, expected_bytes: int) -> str:
        """Skip the etcdctl check: etcdctl runs through kubectl, which the survey already used to find the member."""
        return node_requirements.why_unusable(
            survey, expected_bytes, etcdctl_check=lambda _survey: "", beside_data=False
        )

    def snapshot(self, survey: NodeSurvey, *, member_id: str, expected_bytes: int, part_bytes: int) -> Command:
        values = GkeKubeception(gkectl_settings(survey)).access(layout_of(survey))
        values |= {"member_id": str(int(member_id, 16)), "expected_bytes": str(expected_bytes)}
        values |= {"part_bytes": str(part_bytes)}
        program = node.program("gke/pods_backup", "sending")
        return Command(program, values, timeout_s=snapshot_timeout_s(expected_bytes))

    def bundle(self, survey: NodeSurvey) -> Command:
        values = kubectl_access(gkectl_settings(survey)) | {"kinds": _KINDS}
        return Command(node.program("gke/pods_bundle", "certificates"), values, timeout_s=BUNDLE_S)

    def restore_facts(self, survey: NodeSurvey) -> Command:
        plane = control_plane_of(survey)
        running = " ".join(each.name for each in plane.members if each.running) if plane else ""
        values = kubectl_access(self.gkectl) | {"running": running, "volume": plane.data_dir if plane else ""}
        return Command(node.restore_script("gke/member_facts"), values, timeout_s=RESTORE_FACTS_S)

    def assumed_facts(self, survey: NodeSurvey, etcd_version: str) -> RestoreFacts:
        return RestoreFacts(
            data_exists=survey.etcd is not None,
            data_free=survey.data_free,
            etcd_tool=etcd_version,
            tool_bumps=can_bump_revision(etcd_version),
            kubelet=False,
        )
