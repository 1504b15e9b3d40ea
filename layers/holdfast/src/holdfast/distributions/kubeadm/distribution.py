"""The kubeadm distribution.

Each node's secrets bundle has these files, including the targets of links:

- `/etc/kubernetes/pki` (or `certificatesDir`), `/etc/kubernetes/*.conf` and the static pod manifests
- every file that a flag of etcd or a control-plane pod refers to, such as the encryption configuration
- whatever any static pod mounts, and the certificates and settings in `/etc` that those files name. The limit is 32
  MiB, and 1,000 files from one mount. The backup names what exceeds it
- kubelet's configuration, drop-ins, flags, client certificate and `instance-config.yaml`
- the systemd units of kubelet and etcd, with their drop-ins and environment files
- for etcd under systemd, its certificate folder with the CA's key, and Kubespray's `kubeadm-config.yaml`

The bundle does not contain a KMS provider's key, programs, or units that a package installed under `/usr` or `/lib`. Of
the mounts, it omits logs, sockets, etcd's data, the system's certificate authorities, and files of the one machine,
such as `/etc/hosts`. A restore creates the folders for logs and sockets.
"""

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

from pydantic import BaseModel

from holdfast.common import node_scripts as node
from holdfast.common.timeouts import SURVEY_S
from holdfast.distributions.base import Distribution, layout_of, new_kubeconfig_hint, stream_command
from holdfast.distributions.imports import ImportedFiles, MachineBundles
from holdfast.distributions.kubeadm import configmaps
from holdfast.distributions.kubeadm.controls import node_controls
from holdfast.distributions.kubeadm.restore import replace_steps, restore_steps
from holdfast.distributions.kubeadm.survey import node_findings, read_survey
from holdfast.distributions.kubeadm.values import assumed_facts, certificates, facts_command, mounts
from holdfast.models.advice import Task, Urgency
from holdfast.models.command import Command, CommandResult
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import TOOLS, NodeSurvey
from holdfast.models.plan import Finding
from holdfast.models.restore import RestoreFacts, RestorePlan, RestoreStep
from holdfast.models.restore_reports import ConfigMapsReport
from holdfast.restore.diagnosis.rules.controls import NodeControls
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.execution.rules.restore_task import ReplaceTask, RestoreTask
from holdfast.restore.execution.rules.rounds import Round
from holdfast.restore.plan.rules.checks.host_plan import keep_off_warning
from holdfast.restore.plan.rules.checks.key_findings import KEYS_DIFFER
from holdfast.restore.plan.rules.member_planner import MemberPlanner

if TYPE_CHECKING:
    from holdfast.restore.diagnosis.rules.manual_steps import ManualSteps

# cluster-info still publishes the old authority, and `kubeadm join` trusts nothing else.
_PUBLISH = "kubeadm init phase bootstrap-token >/dev/null 2>&1; kubeadm token create --print-join-command"
# Unlike `kubeadm reset`, this leaves the worker's pods running.
_FORGET = (
    "systemctl stop kubelet && "
    "rm -f /etc/kubernetes/kubelet.conf /etc/kubernetes/pki/ca.crt /var/lib/kubelet/pki/kubelet-client-*"
)
_RESTART = "renew the tokens and restart kube-system. Do the same for other pods that call the API"
# The controller manager signs a new token for a Secret that has none.
_RENEW = (
    "export KUBECONFIG=/etc/kubernetes/admin.conf; kubectl get secrets -A --no-headers "
    "--field-selector type=kubernetes.io/service-account-token | while read -r namespace name _; do "
    """kubectl patch secret -n "$namespace" "$name" -p '{"data":{"token":null}}'; done; """
    "kubectl -n kube-system rollout restart daemonsets,deployments"
)


class Kubeadm(Distribution):
    name = "kubeadm"
    admin_kubeconfig = "/etc/kubernetes/admin.conf"
    companion = "pki"
    # Measured from the approval until every API server is ready again, on three nodes over SSH with a small database
    # (`python -m bench.restore`, see bench/README.md).
    api_downtime = "about a minute"
    renewal_hint = "Renew them: kubeadm certs renew all. Then restart the control plane's pods."
    renewal_commands: tuple[str, ...] = ("kubeadm certs renew all",)
    kubelet_certificate_hint = "for example with kubeadm kubeconfig user --org system:nodes"

    @property
    def planner(self) -> MemberPlanner:
        return MemberPlanner(self, moves_hosts=True)

    def survey(self) -> Command:
        return Command(node.survey("survey"), {"tool_names": " ".join(TOOLS)}, timeout_s=SURVEY_S)

    def read_survey(self, node: str, result: CommandResult, *, asked_at: datetime, read_at: datetime) -> NodeSurvey:
        return read_survey(node, result, asked_at=asked_at, read_at=read_at)

    def stream_snapshot(self, survey: NodeSurvey) -> Command:
        return stream_command(layout_of(survey))

    def bundle(self, survey: NodeSurvey) -> Command:
        """On the control plane, add whatever the static pods mount, and what their configuration names."""
        command = super().bundle(survey)
        if survey.topology == "none" or survey.static_pod_path is None:
            return command
        values = {**command.values, "manifests": survey.static_pod_path}
        if survey.settings is None or not survey.settings.is_complete:
            return replace(command, script=node.program("bundle", "mounts", "pod_files"), values=values)
        logs = (file.value("audit-log-path") for file in survey.settings.files)
        audit_log = next((each.rpartition("/")[2] for each in logs if "/" in each), "")
        values |= {"mounts": mounts(survey.settings), "audit_log": audit_log}
        return replace(command, script=node.program("bundle", "pod_files"), values=values)

    def imported_machines(self, imported: ImportedFiles) -> MachineBundles:
        from holdfast.distributions.kubeadm.recorded_bundles import machine_bundles  # only an import needs all that

        return machine_bundles(imported) if self.planner.moves_hosts else MachineBundles()

    def round_values(self, values: Mapping[str, str]) -> dict[str, str]:
        return configmaps.round_values(values)

    def after_round(self, name: str, values: Mapping[str, str], report: BaseModel) -> Round:
        del name  # only one step has rounds
        return configmaps.after_round(values, ConfigMapsReport.model_validate(report))

    def findings(self, surveys: tuple[NodeSurvey, ...], facts: EtcdFacts, now: datetime) -> tuple[Finding, ...]:
        del now  # nothing here depends on a cluster's age
        return node_findings(surveys, facts)

    @property
    def manual_steps(self) -> "ManualSteps":
        from holdfast.distributions.kubeadm.manual_steps import MANUAL_STEPS

        return MANUAL_STEPS

    def controls(self, survey: NodeSurvey) -> NodeControls:
        return node_controls(survey, self.admin_kubeconfig, self.renewal_commands, self.renewal_hint)

    def restore_facts(self, survey: NodeSurvey) -> Command:
        return facts_command(survey)

    def certificates(self, survey: NodeSurvey) -> tuple[str, ...]:
        return certificates(survey)

    def expiring_certificates(self, survey: NodeSurvey) -> tuple[str, ...]:
        return tuple(path for path in certificates(survey) if path not in survey.kubelet_certificates)

    def assumed_facts(self, survey: NodeSurvey, etcd_version: str) -> RestoreFacts:
        return assumed_facts(survey, etcd_version)

    def restore_steps(self, task: RestoreTask) -> tuple[RestoreStep, ...]:
        return restore_steps(task)

    def follow_up_actions(self, plan: RestorePlan) -> tuple[str, ...]:
        lost = self._lost_host_actions(plan)
        if rejoin := rejoin_actions(plan):
            return (
                *rejoin,
                *lost,
                new_kubeconfig_hint(plan, f"no earlier kubeconfig works, so copy {self.admin_kubeconfig}"),
            )
        # Over SSH, Holdfast needs no stored kubeconfig, and a move has its own task for the user's.
        if plan.mode not in FILE_RESTORING_MODES or (plan.transport == "ssh" and plan.hosts and plan.hosts.moved):
            return lost
        return (
            *lost,
            new_kubeconfig_hint(
                plan, "the certificates were restored too, which may have invalidated a newer kubeconfig"
            ),
        )

    def _lost_host_actions(self, plan: RestorePlan) -> tuple[str, ...]:
        if plan.hosts and (plan.hosts.retired or plan.hosts.moved):
            return tuple(filter(None, [keep_off_warning(plan.hosts)]))
        identity = "under any name and address" if self.planner.moves_hosts else "with its old name and address"
        return tuple(
            f"rebuild the lost host {each.node} {identity}, list it in the cluster file, and run: "
            f"holdfast member replace {plan.cluster_id} {each.before}"
            for each in (plan.comparison.of_kind("lost") if plan.comparison else ())
        )

    def replace_steps(self, task: ReplaceTask) -> tuple[RestoreStep, ...]:
        return replace_steps(task)


def rejoin_actions(plan: RestorePlan) -> tuple[str, ...]:
    if not any(each.code == KEYS_DIFFER for each in plan.findings):
        return ()
    node = plan.step("write-watch").commands[0].node
    return (
        Task(f"get a join command; as root, run: {_PUBLISH}", node, Urgency.RECONNECT),
        Task(
            f"as root, run this, and that join command once the Node is NotReady: {_FORGET}",
            "each worker",
            Urgency.RECONNECT,
        ),
        Task(f"{_RESTART}; as root, run: {_RENEW}", node, Urgency.RECONNECT),
    )
