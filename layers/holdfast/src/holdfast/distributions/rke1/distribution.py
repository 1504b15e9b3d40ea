"""The RKE1 distribution. Its etcd container has etcdctl, so backups use the shared scripts."""

from collections.abc import Mapping
from datetime import datetime
from pathlib import PurePosixPath

from holdfast.common import node_scripts as node
from holdfast.common.timeouts import RESTORE_FACTS_S, SURVEY_S
from holdfast.distributions.base import Distribution, layout_of, stream_command
from holdfast.distributions.rke1.cluster_file import cluster_file
from holdfast.distributions.rke1.failures import FAILURES
from holdfast.distributions.rke1.new_hosts import SNAPSHOTS_DIR, STATE_FILE, rke_restore_commands
from holdfast.distributions.rke1.planner import Rke1Planner
from holdfast.distributions.rke1.restore import API, DOCKER_ONLY, STATIC_PODS_DIR, restore_steps
from holdfast.distributions.rke1.runbook import Rke1RunbookText
from holdfast.distributions.rke1.survey import API_PORT, find_ssl_dir, node_findings, read_survey
from holdfast.errors import PermanentError
from holdfast.models.base import StoredModel
from holdfast.models.cluster import ClusterSpec
from holdfast.models.command import Command, CommandResult
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import TOOLS, EtcdLayout, NodeSurvey
from holdfast.models.plan import Finding
from holdfast.models.restore import RestoreFacts, RestorePlan, RestoreStep
from holdfast.models.restore_reports import ActiveReport, PutBackReport, ReadyReport, StartedPods, StoppedPods
from holdfast.restore.diagnosis.rules.controls import ETCDCTL_OF_CONTAINER, NodeControls, etcdctl_line
from holdfast.restore.diagnosis.rules.manual_steps import ManualSteps
from holdfast.restore.execution.rules.restore_nodes import DATA_DIR
from holdfast.restore.execution.rules.restore_task import RestoreTask
from holdfast.runs.rules.etcd_versions import can_bump_revision
from holdfast.runs.rules.etcdctl import CONTAINER

REPORTS: dict[str, type[StoredModel]] = {
    "rke1/stop_containers": StoppedPods,
    "rke1/start_containers": StartedPods,
    "rke1/put_containers_back": PutBackReport,
    "rke1/start_api": ReadyReport,
    "rke1/restart_containers": ActiveReport,
}
# RKE1's control plane certificates (rancher/rke: pki/constants.go).
_CERTIFICATES = (
    *("kube-ca", "kube-apiserver", "kube-apiserver-proxy-client", "kube-apiserver-requestheader-ca"),
    *("kube-controller-manager", "kube-scheduler", "kube-proxy", "kube-node"),
)


class Rke1(Distribution):
    name = "rke1"
    bundles_all_keys = True
    failures = FAILURES
    reports = REPORTS
    runbook = Rke1RunbookText()
    renewal_hint = "Renew them: rke cert rotate."
    state_file = STATE_FILE
    companion = "state"

    @property
    def planner(self) -> Rke1Planner:
        return Rke1Planner(self)

    def survey(self) -> Command:
        return Command(node.survey("rke1/rke1_survey"), {"tool_names": " ".join(TOOLS)}, timeout_s=SURVEY_S)

    def read_survey(self, node: str, result: CommandResult, *, asked_at: datetime, read_at: datetime) -> NodeSurvey:
        return read_survey(node, result, asked_at=asked_at, read_at=read_at)

    def access(self, layout: EtcdLayout) -> dict[str, str]:
        """Use only the docker CLI. crictl and ctr cannot see Docker's containers, and may take ten seconds to fail."""
        return super().access(layout) | DOCKER_ONLY

    def findings(self, surveys: tuple[NodeSurvey, ...], facts: EtcdFacts, now: datetime) -> tuple[Finding, ...]:
        del now  # nothing here depends on a cluster's age
        return node_findings(surveys, facts)

    @property
    def manual_steps(self) -> ManualSteps:
        return ManualSteps(
            restoring=(
                "Then copy {file} from {first} to /opt/rke/etcd-snapshots/salvaged on every etcd host, and run `rke "
                "etcd snapshot-restore --name salvaged --use-local-state` next to cluster.yml and cluster.rkestate."
            ),
            replacing="Remove {node} from cluster.yml and run `rke up`. Then add a clean host, and run it again.",
        )

    def controls(self, survey: NodeSurvey) -> NodeControls:
        containers = [name for name, part in ((CONTAINER, survey.etcd), (API, survey.apiserver)) if part]
        return NodeControls(
            runtime="docker",
            etcd_log=f"docker {CONTAINER}",
            api_log=f"docker {API}",
            etcdctl=etcdctl_line(ETCDCTL_OF_CONTAINER, survey.etcd),
            stop_etcd=f"docker stop {CONTAINER}",
            restart=f"docker start {' '.join(containers)}" if containers else "",
            renewal_hint=self.renewal_hint,
        )

    def stream_snapshot(self, survey: NodeSurvey) -> Command:
        return stream_command(layout_of(survey))

    def bundle(self, survey: NodeSurvey) -> Command:
        """Add rke's state file to the bundle. Hosts without an API server reach one through their local proxy."""
        base, ssl = super().bundle(survey), find_ssl_dir(survey.bundle_paths)
        values = {
            "api_url": survey.apiserver.url if survey.apiserver else f"https://127.0.0.1:{API_PORT}",
            "api_ca": f"{ssl}/kube-ca.pem",
            "api_cert": f"{ssl}/kube-node.pem",
            "api_key": f"{ssl}/kube-node-key.pem",
            "snapshots": SNAPSHOTS_DIR,
            "own_snapshot": "",
        }
        return Command(node.program("bundle", "rke1/state_file"), {**base.values, **values}, timeout_s=base.timeout_s)

    def new_host_files(self, state: bytes) -> Mapping[str, bytes]:
        """The state file has the keys, so it is handed out even if no cluster.yml can be made from it."""
        try:
            settings = cluster_file(state)
        except PermanentError as error:
            if b'"desiredState"' not in state:
                raise
            settings = f"# {error.message}. Replace this file with your own cluster.yml.\n".encode()
        return {"cluster.rkestate": state, "cluster.yml": settings}

    def new_host_commands(self, spec: ClusterSpec | None, folder: str) -> tuple[str, ...]:
        return rke_restore_commands(spec, folder)

    def follow_up_actions(self, plan: RestorePlan) -> tuple[str, ...]:
        return tuple(
            f"to replace the lost host {each.node}, put a clean host in its place in cluster.yml, and run: rke up"
            for each in (plan.comparison.of_kind("lost") if plan.comparison else ())
        )

    def restore_facts(self, survey: NodeSurvey) -> Command:
        etcd = survey.etcd
        values = {
            "manifests": STATIC_PODS_DIR,
            "data_dir": etcd.host_data_dir if etcd else DATA_DIR,
            "etcd_image": etcd.image if etcd else "",
            "how": "container",
            "etcd_name": CONTAINER,
            "certificates": "\n".join(self.certificates(survey)),
            "encryption_config": (survey.apiserver.encryption_config if survey.apiserver else None) or "",
        }
        return Command(node.restore_script("facts"), values | DOCKER_ONLY, timeout_s=RESTORE_FACTS_S)

    def certificates(self, survey: NodeSurvey) -> tuple[str, ...]:
        ssl = find_ssl_dir(survey.bundle_paths)
        etcd_certs = (PurePosixPath(survey.etcd.cert).stem,) if survey.etcd else ()
        return tuple(f"{ssl}/{name}.pem" for name in (*_CERTIFICATES, *etcd_certs)) if ssl else ()

    def expiring_certificates(self, survey: NodeSurvey) -> tuple[str, ...]:
        return self.certificates(survey)

    def assumed_facts(self, survey: NodeSurvey, etcd_version: str) -> RestoreFacts:
        """Assume that etcd's image contains the restore tool."""
        return RestoreFacts(
            data_exists=survey.etcd is not None,
            data_free=survey.data_free,
            etcd_tool=etcd_version,
            tool_bumps=can_bump_revision(etcd_version),
        )

    def restore_steps(self, task: RestoreTask) -> tuple[RestoreStep, ...]:
        return restore_steps(task)
