"""Advanced GKE on-prem clusters (all clusters from 1.34 on), which `gkectl` backs up on the admin workstation.

gkectl's archive contains the database, certificates and keys, and goes to the secrets bucket unchanged. The database is
also stored and verified like any other snapshot.

The archive that `gkectl` writes holds certificates and keys, so it goes to the secrets bucket. The etcd database in the
archive is also stored and verified separately. Google does not document the archive's layout; the backup fails unless
the archive contains exactly one etcd database.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime

from holdfast.backup.rules import node_findings as checks
from holdfast.backup.rules.node_requirements import tools_problem
from holdfast.common import node_scripts as node
from holdfast.common.timeouts import BUNDLE_S, SURVEY_S, snapshot_timeout_s
from holdfast.distributions.base import DiscoveredCluster, Distribution, new_kubeconfig_hint
from holdfast.distributions.gke.releases import KEEP_ALL_SINCE, read_release
from holdfast.distributions.gke.restore import (
    GKECTL_VERSION,
    KUBECONFIG,
    READABLE,
    GkectlPlanner,
    gkectl_findings,
    gkectl_problem,
)
from holdfast.distributions.gke.runbook import GkectlRunbookText
from holdfast.distributions.gke.user_clusters import list_command, read_user_clusters
from holdfast.errors import PermanentError, RefusedError
from holdfast.formats.node_output.host_files import read_disks
from holdfast.formats.node_output.host_survey import host_fields
from holdfast.formats.node_output.sections import pairs, sections
from holdfast.formats.node_output.unreadable import build_model
from holdfast.models.base import StoredModel
from holdfast.models.cluster import ClusterSpec, GkectlSpec
from holdfast.models.command import Command, CommandResult
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import TOOLS, NodeSurvey
from holdfast.models.plan import Finding, info
from holdfast.models.restore import RestorePlan
from holdfast.models.restore_reports import FetchReport, ReadyReport
from holdfast.runs.rules.node_failures import FailureInfo, failures_by_code

FORMAT = "holdfast-gke-survey-1"
_USER_CLUSTER = "user_cluster"
_FUNCTIONS = "gke/functions/gkectl"
# The timeout for each gkectl call: diagnose, backup, and a retry with --use-disk.
_GKECTL_S = 1800
_FAILURES: Mapping[str, FailureInfo] = failures_by_code(
    {
        RefusedError: {
            "cluster_healthy": "To restore it anyway, start a run with --allow cluster_healthy.",
            "gkectl_health_unknown": "Check the control plane manually. If one of its nodes works, restore the quorum "
            "from it: gkectl restore cluster --control-plane-node IP --ssh-key FILE. If none does, start a run with "
            "--allow cluster_healthy.",
            "gkectl_unhealthy": "Fix the cluster first. To back it up anyway: holdfast backup run CLUSTER --force.",
        },
        PermanentError: {
            "gkectl_failed": (
                "See gkectl's output in the message, and try the same command manually on the workstation."
            ),
            "gkectl_restore_failed": (
                "Check that all control-plane machines that existed at backup time are running and accept the SSH key "
                "from that time. If it was rotated, add the old key back. Then resume the run."
            ),
            "gkectl_archive_without_etcd": (
                "Run gkectl backup manually and keep its archive: this release may use a different archive layout."
            ),
        },
    }
)
REPORTS: dict[str, type[StoredModel]] = {
    "gke/fetch_archive": FetchReport,
    "gke/check_lost": ReadyReport,
    "gke/restore_cluster": ReadyReport,
    "gke/wait_healthy": ReadyReport,
}


@dataclass(frozen=True)
class GkeAdvanced(Distribution):
    """The distribution for advanced clusters. `for_cluster` sets `gkectl` from the cluster file."""

    gkectl: GkectlSpec | None = None

    name = "gke-onprem-advanced"
    backs_up_externally = True
    snapshot_includes_bundle = True
    failures = _FAILURES
    reports = REPORTS
    runbook = GkectlRunbookText()

    @property
    def planner(self) -> GkectlPlanner:
        return GkectlPlanner()

    def for_cluster(self, spec: ClusterSpec) -> "GkeAdvanced":
        return GkeAdvanced(spec.gkectl)

    def survey(self) -> Command:
        values = {"tool_names": " ".join(TOOLS), KUBECONFIG: "", _USER_CLUSTER: ""}
        if self.gkectl is not None:
            values |= {KUBECONFIG: self.gkectl.kubeconfig, _USER_CLUSTER: self.gkectl.user_cluster or ""}
        return Command(node.survey("gke/gke_survey"), values, timeout_s=SURVEY_S)

    def discovery_command(self, spec: ClusterSpec) -> Command:
        if spec.gkectl is None or spec.gkectl.user_cluster is not None:
            return super().discovery_command(spec)
        return list_command(spec.gkectl.kubeconfig)

    def read_managed_clusters(
        self, spec: ClusterSpec, host: str, result: CommandResult, id_of: Callable[[str], str]
    ) -> tuple[DiscoveredCluster, ...]:
        """Return the user clusters. They are backed up from the same workstation as the admin cluster."""
        kubeconfig = spec.gkectl.kubeconfig if spec.gkectl else ""
        return tuple(
            DiscoveredCluster(
                cluster.name,
                spec.model_copy(
                    update={
                        "id": id_of(cluster.name),
                        "gkectl": GkectlSpec(kubeconfig=kubeconfig, user_cluster=cluster.name),
                    }
                ),
            )
            for cluster in read_user_clusters(host, kubeconfig, result)
        )

    def follow_up_actions(self, plan: RestorePlan) -> tuple[str, ...]:
        """Tell the user to store the new kubeconfig and, for an admin cluster, to replace the one that backups use."""
        restore = next(command for step in plan.steps if step.no_return for command in step.commands)
        store_hint = new_kubeconfig_hint(
            plan, f"gkectl wrote a new kubeconfig under {restore.values.get('keep', '')} on {restore.node}"
        )
        old_kubeconfig = restore.values.get(KUBECONFIG, "")
        if restore.values.get(_USER_CLUSTER) or not old_kubeconfig:
            return (store_hint,)
        return store_hint, f"backups still use {old_kubeconfig} on {restore.node}: replace it with the new kubeconfig"

    def read_survey(self, node: str, result: CommandResult, *, asked_at: datetime, read_at: datetime) -> NodeSurvey:
        context = f"{node}: survey"
        output = sections(context, FORMAT, result)
        about = pairs(output.get("about", ""))
        disks = read_disks(context, output.get("disks", ""))
        own = {name: about.get(name, "") for name in (KUBECONFIG, _USER_CLUSTER, GKECTL_VERSION, READABLE)}
        fields = host_fields(node, output, disks, disks.work, asked_at, read_at)
        return build_model(context, NodeSurvey, node=node, **fields, topology="none", own=own)

    def findings(self, surveys: tuple[NodeSurvey, ...], facts: EtcdFacts, now: datetime) -> tuple[Finding, ...]:
        del facts, now  # no member is queried
        return checks.sort_findings(
            (*checks.check_root(surveys), *gkectl_findings(surveys), *checks.check_clocks(surveys), _ARCHIVE_EXPIRES)
        )

    def why_unusable(self, survey: NodeSurvey, expected_bytes: int) -> str:
        del expected_bytes  # not known in advance
        return gkectl_problem(survey) or tools_problem(survey)

    def snapshot(self, survey: NodeSurvey, *, member_id: str, expected_bytes: int, part_bytes: int) -> Command:
        del member_id
        values = {name: survey.own.get(name, "") for name in (KUBECONFIG, _USER_CLUSTER)}
        release = read_release(survey.own.get(GKECTL_VERSION, ""))
        values["keep_all"] = "1" if release is not None and release >= KEEP_ALL_SINCE else ""
        values |= {"expected_bytes": str(expected_bytes), "part_bytes": str(part_bytes), "gkectl_s": str(_GKECTL_S)}
        program = node.program("gke/gke_backup", _FUNCTIONS, "sending")
        return Command(program, values, timeout_s=3 * _GKECTL_S + snapshot_timeout_s(expected_bytes))

    def bundle(self, survey: NodeSurvey) -> Command:
        """Upload the archive that `snapshot` left on the workstation."""
        del survey
        return Command(node.program("gke/gke_bundle", "certificates", "kept"), timeout_s=BUNDLE_S)


_ARCHIVE_EXPIRES = info(
    "gkectl_archive_expires",
    "gkectl cannot restore an archive that is more than a year old",
    "Keep backups for at most a year. After that, only their etcd snapshots are usable.",
)
