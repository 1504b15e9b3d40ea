"""Advanced GKE on-prem clusters (all clusters from 1.34 on), which `gkectl` backs up on the admin workstation.

gkectl's archive contains the database, certificates and keys, and goes to the secrets bucket unchanged. The database is
also stored and verified like any other snapshot.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime

from holdfast import node
from holdfast.distributions.base import Distribution, Managed, new_kubeconfig_hint
from holdfast.distributions.gke.releases import KEEPS_ALL, read_release
from holdfast.distributions.gke.restore import (
    KUBECONFIG,
    PROGRAM,
    READABLE,
    GkectlPlanner,
    gkectl_findings,
    gkectl_problem,
)
from holdfast.distributions.gke.runbook import GkectlRunbookText
from holdfast.distributions.gke.user_clusters import list_command, read_user_clusters
from holdfast.errors import PermanentError, RefusedError
from holdfast.facts.host_files import read_disks
from holdfast.facts.host_survey import host_fields
from holdfast.facts.sections import pairs, sections
from holdfast.facts.unreadable import checked
from holdfast.models.base import StoredModel
from holdfast.models.cluster import ClusterSpec, GkectlSpec
from holdfast.models.command import Command, CommandResult
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import TOOLS, NodeSurvey
from holdfast.models.plan import Finding, info
from holdfast.models.restore import RestorePlan
from holdfast.models.restore_reports import FetchReport, ReadyReport
from holdfast.planning.backups import node_findings as checks
from holdfast.planning.backups.node_requirements import lacks_tools
from holdfast.planning.node_failures import Meaning, meanings
from holdfast.planning.timeouts import BUNDLE_S, SURVEY_S, snapshot_timeout_s

FORMAT = "holdfast-gke-survey-1"
_USER_CLUSTER = "user_cluster"
_FUNCTIONS = "gke/functions/gkectl"
# The timeout for each gkectl call: diagnose, backup, and a retry with --use-disk.
_GKECTL_S = 1800
_FAILURES: Mapping[str, Meaning] = meanings(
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
                "Run gkectl backup manually and keep its archive: this release may use a different layout."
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
    """The distribution for advanced clusters. `told` holds the cluster file's gkectl settings."""

    told: GkectlSpec | None = None

    name = "gke-onprem-advanced"
    from_outside = True
    pairs = True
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
        if self.told is not None:
            values |= {KUBECONFIG: self.told.kubeconfig, _USER_CLUSTER: self.told.user_cluster or ""}
        return Command(node.survey("gke/gke_survey"), values, timeout_s=SURVEY_S)

    def managed_question(self, spec: ClusterSpec) -> Command:
        if spec.gkectl is None or spec.gkectl.user_cluster is not None:
            return super().managed_question(spec)
        return list_command(spec.gkectl.kubeconfig)

    def managed(
        self, spec: ClusterSpec, host: str, told: CommandResult, id_of: Callable[[str], str]
    ) -> tuple[Managed, ...]:
        """Return the user clusters. They are backed up from the same workstation as the admin cluster."""
        kubeconfig = spec.gkectl.kubeconfig if spec.gkectl else ""
        return tuple(
            Managed(
                cluster.name,
                spec.model_copy(
                    update={
                        "id": id_of(cluster.name),
                        "gkectl": GkectlSpec(kubeconfig=kubeconfig, user_cluster=cluster.name),
                    }
                ),
            )
            for cluster in read_user_clusters(host, kubeconfig, told)
        )

    def left_to_do(self, plan: RestorePlan) -> tuple[str, ...]:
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
        own = {name: about.get(name, "") for name in (KUBECONFIG, _USER_CLUSTER, PROGRAM, READABLE)}
        fields = host_fields(node, output, disks, disks.work, asked_at, read_at)
        return checked(context, NodeSurvey, node=node, **fields, topology="none", own=own)

    def findings(self, surveys: tuple[NodeSurvey, ...], facts: EtcdFacts, now: datetime) -> tuple[Finding, ...]:
        del facts, now  # no member is queried
        return checks.in_order(
            (*checks.root(surveys), *gkectl_findings(surveys), *checks.clocks(surveys), _ARCHIVE_EXPIRES)
        )

    def why_unusable(self, survey: NodeSurvey, expected_bytes: int) -> str:
        del expected_bytes  # not known in advance
        return gkectl_problem(survey) or lacks_tools(survey)

    def snapshot(self, survey: NodeSurvey, *, member_id: str, expected_bytes: int, part_bytes: int) -> Command:
        del member_id
        values = {name: survey.own.get(name, "") for name in (KUBECONFIG, _USER_CLUSTER)}
        release = read_release(survey.own.get(PROGRAM, ""))
        values["keep_all"] = "1" if release is not None and release >= KEEPS_ALL else ""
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
