"""The OpenShift distribution.

A restore needs both files that `cluster-backup.sh` writes: the snapshot, and an archive of certificates, manifests and
encryption keys. The archive goes to the secrets bucket. The keys of encrypted Routes and OAuth tokens are in the
snapshot's own Secrets, where drills and `--decrypt` find them.
"""

from collections.abc import Iterable, Mapping
from datetime import datetime

from pydantic import BaseModel

from holdfast.backup.rules.node_requirements import why_unusable
from holdfast.backup.rules.version_watch import Release
from holdfast.common import node_scripts as node
from holdfast.common.timeouts import BUNDLE_S, RESTORE_FACTS_S, snapshot_timeout_s
from holdfast.distributions.base import Distribution, StepJournal, layout_of
from holdfast.distributions.openshift.api import reported_releases
from holdfast.distributions.openshift.backup_findings import backup_script_problem, node_findings
from holdfast.distributions.openshift.csr import after_round, describe_refusals, describe_unready_nodes
from holdfast.distributions.openshift.csr_plan import KubeletRequests
from holdfast.distributions.openshift.failures import FAILURES
from holdfast.distributions.openshift.manual_steps import OpenShiftSteps
from holdfast.distributions.openshift.plan import (
    OpenShiftPlanner,
    network_hints,
    replacement_hints,
    restore_pod_warning,
)
from holdfast.distributions.openshift.runbook import OpenShiftRunbookText
from holdfast.distributions.openshift.shared_steps import (
    GUARD_SCRIPTS,
    OPENSHIFT_SURVEY_S,
    QUERIES_S,
    guard_left_off,
    vendor_backup_s,
)
from holdfast.distributions.openshift.survey import DATA_DIR, MANIFESTS, NAMESPACE, access, argv, read_survey
from holdfast.distributions.openshift.view import openshift_rows
from holdfast.models.base import StoredModel
from holdfast.models.command import Command, CommandResult
from holdfast.models.csr import CsrPage
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import TOOLS, EtcdLayout, NodeSurvey
from holdfast.models.openshift import OPERATORS
from holdfast.models.openshift_member_reports import MEMBER_REPORTS
from holdfast.models.openshift_restore_reports import OPENSHIFT_RESTORE_REPORTS
from holdfast.models.plan import Finding, refuse
from holdfast.models.restore import PodFile, RestoreFacts, RestorePlan, StepRecord
from holdfast.restore.diagnosis.rules.controls import NodeControls
from holdfast.restore.diagnosis.rules.manual_steps import ManualSteps
from holdfast.restore.execution.rules.rounds import Round
from holdfast.runs.rules import etcdctl

NAME = "openshift"
# Each tuple is a script, followed by the function files that it needs.
SURVEY = ("openshift/openshift_survey", "redact", "openshift/functions/openshift")
BACKUP = ("openshift/openshift_backup", "openshift/functions/openshift", "sending")
BUNDLE = ("openshift/openshift_bundle", "certificates", "kept")
# Refusals that a forced backup overrides, as the vendor's --force does.
FORCE_OVERRIDES = frozenset({"openshift_progressing", "openshift_operators_unknown"})
# How long to wait before retrying a backup, by error code. A rollout takes several minutes per node.
RETRY_DELAYS_S = {"openshift_progressing": 270}
REPORTS: dict[str, type[StoredModel]] = {
    "openshift/csr_round": CsrPage,
    **MEMBER_REPORTS,
    **OPENSHIFT_RESTORE_REPORTS,
}


class OpenShift(Distribution):
    name = NAME
    admin_kubeconfig = (
        "/etc/kubernetes/static-pod-resources/kube-apiserver-certs/secrets/node-kubeconfigs/localhost.kubeconfig"
    )
    etcd_pods = (NAMESPACE, "app=etcd")  # cluster-etcd-operator: bindata/etcd/pod.yaml
    snapshot_includes_bundle = True
    companion = "archive"
    forceable_codes = FORCE_OVERRIDES
    rollout_waits = RETRY_DELAYS_S
    csrs = KubeletRequests()
    guard_scripts = GUARD_SCRIPTS
    failures = FAILURES
    reports = REPORTS
    runbook = OpenShiftRunbookText()
    exec_refusals = (
        refuse(
            "openshift_needs_hosts",
            "cluster-backup.sh must run on a host, but this transport only runs programs in containers",
            "Use transport ssh, or kubernetes with `via: pod`.",
        ),
    )

    @property
    def planner(self) -> OpenShiftPlanner:
        return OpenShiftPlanner()

    def survey(self) -> Command:
        values = {"tool_names": " ".join(TOOLS), "limit_s": str(QUERIES_S)}
        return Command(node.survey(*SURVEY), values, timeout_s=OPENSHIFT_SURVEY_S)

    def read_survey(self, node: str, result: CommandResult, *, asked_at: datetime, read_at: datetime) -> NodeSurvey:
        return read_survey(node, result, asked_at=asked_at, read_at=read_at)

    def access(self, layout: EtcdLayout) -> dict[str, str]:
        return access(layout)

    def etcdctl(self, layout: EtcdLayout, *arguments: str) -> tuple[str, ...]:
        return argv(layout, *arguments)

    @property
    def manual_steps(self) -> ManualSteps:
        return OpenShiftSteps()

    def controls(self, survey: NodeSurvey) -> NodeControls:
        del survey
        return NodeControls(
            service="kubelet",
            runtime="crio",
            scheduler_namespace="openshift-kube-scheduler",
            pod_namespace="openshift-{}",
            manifest_copies="/etc/kubernetes/static-pod-resources/*-pod-[0-9]*",
            etcd_log="pod etcd",
            api_log="pod kube-apiserver",
            kubectl=f"oc --kubeconfig {self.admin_kubeconfig}",
            etcdctl="crictl exec \"$(crictl ps -q --name '^etcdctl$')\" etcdctl",
            restart="systemctl restart kubelet",
            renewal_hint="The operators renew them once the kubelets' requests are approved: holdfast csr approve ID",
        )

    def extra_rows(self, surveys: tuple[NodeSurvey, ...]) -> Iterable[tuple[str, str]]:
        return openshift_rows(surveys)

    def findings(self, surveys: tuple[NodeSurvey, ...], facts: EtcdFacts, now: datetime) -> tuple[Finding, ...]:
        return node_findings(surveys, facts, now)

    def why_unusable(self, survey: NodeSurvey, expected_bytes: int) -> str:
        """Check the node. The vendor's script writes to the work directory, not next to etcd's data."""
        return why_unusable(survey, expected_bytes, extra_check=backup_script_problem, beside_data=False)

    def releases(self, surveys: Iterable[NodeSurvey]) -> tuple[Release, ...]:
        """Return the reported releases: a restore requires an exact match."""
        return reported_releases(surveys)

    def snapshot(self, survey: NodeSurvey, *, member_id: str, expected_bytes: int, part_bytes: int) -> Command:
        """Run cluster-backup.sh under a separate timeout, which is shorter than the step's."""
        vendor_s = vendor_backup_s(expected_bytes)
        values = access(layout_of(survey)) | {
            "member_id": str(int(member_id, 16)),
            "expected_bytes": str(expected_bytes),
            "part_bytes": str(part_bytes),
            "vendor_s": str(vendor_s),
        }
        timeout_s = vendor_s + snapshot_timeout_s(expected_bytes)
        return Command(node.program(*BACKUP), values, timeout_s=timeout_s)

    def upload_own_snapshot(self, survey: NodeSurvey, path: str, *, expected_bytes: int, part_bytes: int) -> Command:
        """Like `snapshot`, but take the files that the operator or an earlier cluster-backup.sh has written."""
        del survey
        values = {"adopted": path, "expected_bytes": str(expected_bytes), "part_bytes": str(part_bytes)}
        return Command(node.program(*BACKUP), values, timeout_s=snapshot_timeout_s(expected_bytes))

    def bundle(self, survey: NodeSurvey) -> Command:
        """Upload the archive that `snapshot` left on the host, and no other files."""
        del survey
        return Command(node.program(*BUNDLE), timeout_s=BUNDLE_S)

    def restore_facts(self, survey: NodeSurvey) -> Command:
        """Collect only disk usage, tools and certificate expiry dates.

        The manifests may be JSON, and have no flags that a shell can parse. etcd's image is not searched for a restore
        tool, because the vendor's scripts find their own.
        """
        values = {
            "manifests": survey.static_pod_path or MANIFESTS,
            "data_dir": DATA_DIR,
            "etcd_image": "",
            "how": "openshift",
            "etcd_name": etcdctl.CONTAINER,
            "certificates": "\n".join(_certificates(survey)),
            "encryption_config": (survey.apiserver.encryption_config if survey.apiserver else None) or "",
        }
        return Command(node.restore_script("facts"), values, timeout_s=RESTORE_FACTS_S)

    def assumed_facts(self, survey: NodeSurvey, etcd_version: str) -> RestoreFacts:
        """Assume that the four static pods exist, with the names that the vendor's scripts expect."""
        folder = survey.static_pod_path or MANIFESTS
        return RestoreFacts(
            pods=tuple(PodFile(container=name, path=f"{folder}/{name}-pod.yaml") for name in OPERATORS),
            data_exists=survey.etcd is not None,
            data_free=survey.data_free,
            etcd_tool=etcd_version,
        )

    def after_round(self, name: str, values: Mapping[str, str], report: BaseModel) -> Round:
        return after_round(name, values, report)

    def unfinished_work(self, records: Iterable[StepRecord]) -> tuple[str, ...]:
        in_order = tuple(records)
        return (*describe_refusals(in_order), *describe_unready_nodes(in_order))

    def follow_up_actions(self, plan: RestorePlan) -> tuple[str, ...]:
        return (*restore_pod_warning(plan), *replacement_hints(plan), *network_hints(plan))

    def unreverted_changes(self, plan: RestorePlan, journal: StepJournal) -> tuple[str, ...]:
        return guard_left_off(plan, journal)


def _certificates(survey: NodeSurvey) -> tuple[str, ...]:
    """Return etcd's and kubelet's certificates. The operators renew all others once the API is up."""
    etcd_certificates = (survey.etcd.ca, survey.etcd.cert) if survey.etcd else ()
    return tuple(sorted({*etcd_certificates, "/var/lib/kubelet/pki/kubelet-client-current.pem"}))
