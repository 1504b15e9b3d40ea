"""Surveys and snapshots of K3s and RKE2 servers.

Secrets bundles hold the server token, `server/cred`, `server/tls`, `server/manifests`, the API server's policies,
`/etc/rancher`, and the service's unit, drop-ins and environment files. They also hold every file that these settings
name, such as `agent-token-file` or an audit policy, and the files that those name in turn. Logs, programs, the host's
own files such as `/etc/resolv.conf`, and files of 8 MiB or more are left out. So are files that are named by a relative
path or one with a space: copy those to a new server yourself.
"""

import gzip
import hashlib
import io
import re
import tarfile
from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime

from holdfast.backup.rules.node_requirements import why_unusable
from holdfast.common import node_scripts as node
from holdfast.common.timeouts import ETCD_FACTS_S, SURVEY_S, snapshot_timeout_s
from holdfast.distributions.base import Distribution, layout_of, stream_command
from holdfast.distributions.k3s import sqlite
from holdfast.distributions.k3s.failures import FAILURES
from holdfast.distributions.k3s.moved_servers import cleanup_hints
from holdfast.distributions.k3s.planner import K3sPlanner
from holdfast.distributions.k3s.runbook import AGENT_RESTART_HINT, K3sRunbookText, pod_restart_hint
from holdfast.distributions.k3s.sqlite_restore import restores_sqlite
from holdfast.distributions.k3s.survey import (
    SNAPSHOT_DIR,
    data_disk_problem,
    join_port,
    node_findings,
    product_data_dir,
    read_survey,
    server_unit,
)
from holdfast.distributions.k3s.view import server_rows
from holdfast.models.advice import Task, Urgency
from holdfast.models.base import StoredModel
from holdfast.models.command import Command, CommandResult
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import TOOLS, EtcdLayout, NodeEtcd, NodeSurvey
from holdfast.models.plan import Finding, refuse
from holdfast.models.restore import RestorePlan
from holdfast.models.restore_reports import (
    BundleFilesReport,
    EtcdReadyReport,
    FetchReport,
    OldDataReport,
    ReadyReport,
    RemovedMember,
    ServingReport,
    WarningsReport,
)
from holdfast.restore.diagnosis.rules.controls import ETCDCTL_OF_CONTAINER, NodeControls, etcdctl_line
from holdfast.restore.diagnosis.rules.manual_steps import ManualSteps

_FUNCTIONS = "k3s/functions/k3s"
_TOKEN_SCRIPT = "k3s/k3s_token"  # noqa: S105 - a script name, not a secret
_SETTINGS = ("k3s/k3s_yaml", "k3s/k3s_service", "k3s/k3s_settings")
# The certificates in server/tls without which a server cannot serve (k3s: pkg/daemons/control/deps).
_CERTIFICATES = ("etcd/client", "etcd/peer-server-client", "etcd/server-client", "serving-kube-apiserver")
REPORTS: dict[str, type[StoredModel]] = {
    "k3s/readdress": BundleFilesReport,
    "k3s/check_server": ReadyReport,
    "k3s/etcd_gone": ReadyReport,
    "k3s/put_aside": OldDataReport,
    "k3s/put_files": BundleFilesReport,
    "k3s/reset": ReadyReport,
    "k3s/start_server": EtcdReadyReport,
    "k3s/api_ready": ServingReport,
    "k3s/remove_member": RemovedMember,
    "k3s/join_settings": ReadyReport,
    "k3s/point_agent": WarningsReport,
    "k3s/prepare_db": FetchReport,
    "k3s/db_closed": ReadyReport,
    "k3s/put_db_aside": OldDataReport,
    "k3s/install_db": ReadyReport,
    "k3s/start_on_db": ReadyReport,
}
# The token's path in a token-only bundle (scripts/functions/k3s.sh: brought_token).
_BUNDLE_ENTRY = "server-token"
_FULL_TOKEN = re.compile(r"K10[^:]*::[^:]*:(.+)", re.DOTALL)


class K3s(Distribution):
    name = "k3s"
    admin_kubeconfig = "/etc/rancher/k3s/k3s.yaml"
    bundle_needed = True  # the bundle has the server token, which new servers need to read a snapshot
    companion = "token"
    failures = FAILURES
    exec_refusals = (
        refuse(
            "native_snapshot_needs_hosts",
            "the snapshot command must run on the server's host, but this transport only runs programs in containers",
            "Use transport ssh or ssm, or kubernetes with `via: pod`.",
        ),
    )

    reports = REPORTS
    runbook = K3sRunbookText()

    @property
    def planner(self) -> K3sPlanner:
        return K3sPlanner(self.name)

    def survey(self) -> Command:
        values = {"product": self.name, "tool_names": " ".join(TOOLS)}
        return Command(
            node.survey("k3s/k3s_survey", "redact", *_SETTINGS, "k3s/k3s_sqlite"), values, timeout_s=SURVEY_S
        )

    def read_survey(self, node: str, result: CommandResult, *, asked_at: datetime, read_at: datetime) -> NodeSurvey:
        return read_survey(node, result, asked_at=asked_at, read_at=read_at)

    def access(self, layout: EtcdLayout) -> dict[str, str]:
        return {"product": self.name, "data": product_data_dir(layout)}

    def etcd_facts(self, layout: EtcdLayout) -> Command:
        """Query etcd over HTTP, because these nodes have no etcdctl."""
        if layout.is_sqlite:
            return sqlite.facts_command(self.access(layout))
        return Command(node.survey("k3s/k3s_etcd_facts", _FUNCTIONS), self.access(layout), timeout_s=ETCD_FACTS_S)

    def read_etcd_facts(self, node: str, result: CommandResult, layout: EtcdLayout) -> NodeEtcd:
        read = sqlite.read_facts if layout.is_sqlite else super().read_etcd_facts
        return read(node, result, layout)

    @property
    def manual_steps(self) -> ManualSteps:
        return ManualSteps(
            restoring=(
                f"{self.name} must be stopped on every server. On {{first}}, run `{self.name} server --cluster-reset "
                "--cluster-reset-restore-path={file} --etcd-s3=false` with its usual options but no `server`, and "
                "start it. On each other server, move server/db aside, and start it with `server` set to {first}."
            ),
            replacing=(
                f"Stop {self.name} on {{node}}, and delete its Node with kubectl, which removes the member. Move its "
                "server/db aside, and start it with the token, and with `server` set to a healthy server."
            ),
        )

    def controls(self, survey: NodeSurvey) -> NodeControls:
        """A server renews its certificates whenever it starts, and RKE2's static pods have their own logs."""
        unit = server_unit(self.name, survey)
        is_embedded, restart = self.name == "k3s", f"systemctl restart --no-block {unit}"
        data = product_data_dir(survey.etcd) if survey.etcd else f"/var/lib/rancher/{self.name}"
        peer = f"{data}/server/tls/etcd/peer"
        return NodeControls(
            service=unit,
            service_is_etcd=True,
            restore_readdresses=True,
            etcd_log=f"unit {unit}" if is_embedded else "pod etcd",
            api_log=f"unit {unit}" if is_embedded else "pod kube-apiserver",
            kubectl="k3s kubectl" if is_embedded else f"{data}/bin/kubectl --kubeconfig {self.admin_kubeconfig}",
            etcdctl="" if is_embedded else etcdctl_line(ETCDCTL_OF_CONTAINER, survey.etcd),
            stop_etcd=f"systemctl stop {unit}" if is_embedded else f"{self.name}-killall.sh",
            etcd_peer=(f"{peer}-ca.crt", f"{peer}-server-client.crt", f"{peer}-server-client.key"),
            restart=restart,
            renewal=(restart,),
            renewal_hint=f"Restart the servers one at a time, which renews them: systemctl restart {unit}",
        )

    def expiring_certificates(self, survey: NodeSurvey) -> tuple[str, ...]:
        """A server that has been running for a year has had no chance to renew them."""
        if survey.etcd is None:
            return ()
        return tuple(f"{product_data_dir(survey.etcd)}/server/tls/{name}.crt" for name in _CERTIFICATES)

    def restore_facts(self, survey: NodeSurvey) -> Command:
        command, certificates = super().restore_facts(survey), "\n".join(self.expiring_certificates(survey))
        return replace(command, values={**command.values, "certificates": certificates})

    def extra_rows(self, surveys: tuple[NodeSurvey, ...]) -> Iterable[tuple[str, str]]:
        return server_rows(surveys)

    def findings(self, surveys: tuple[NodeSurvey, ...], facts: EtcdFacts, now: datetime) -> tuple[Finding, ...]:
        del now  # nothing here depends on a cluster's age
        return node_findings(surveys, facts)

    def why_unusable(self, survey: NodeSurvey, expected_bytes: int) -> str:
        return why_unusable(
            survey,
            expected_bytes,
            etcdctl_check=lambda each: sqlite.tool_problem(each) or data_disk_problem(each, expected_bytes),
            beside_data=False,
        )

    def follow_up_actions(self, plan: RestorePlan) -> tuple[str, ...]:
        if plan.job == "replace-member":
            return tuple(cleanup_hints(plan))
        agents = (Task(AGENT_RESTART_HINT, "each agent"),) if restores_sqlite(plan) else ()
        return (*cleanup_hints(plan), *agents, Task(pod_restart_hint(plan.driver), urgency=Urgency.CHECK))

    def token_key(self, token: str) -> str:
        return token_key(token)

    def token_bundle(self, token: str) -> bytes:
        return token_bundle(token)

    def snapshot(self, survey: NodeSurvey, *, member_id: str, expected_bytes: int, part_bytes: int) -> Command:
        """Use the server's built-in snapshot command. Saving and uploading each get the full timeout."""
        if survey.uses_sqlite:
            return sqlite.backup_command(self.access(layout_of(survey)), expected_bytes, part_bytes)
        seconds = snapshot_timeout_s(expected_bytes)
        values = self.access(layout_of(survey)) | {
            "member_id": str(int(member_id, 16)),
            "expected_bytes": str(expected_bytes),
            "part_bytes": str(part_bytes),
            "native_s": str(seconds),
            "folder": survey.own.get(SNAPSHOT_DIR, ""),
            "http_url": survey.etcd_http_url,
            "port": join_port(self.name, survey.own),
        }
        return Command(
            node.program("k3s/k3s_backup", _FUNCTIONS, _TOKEN_SCRIPT, "sending"), values, timeout_s=2 * seconds
        )

    def stream_snapshot(self, survey: NodeSurvey) -> Command | None:
        """The server's own command saves the same snapshot. As there, the server token is checked first."""
        if survey.uses_sqlite:
            return None
        layout = layout_of(survey)
        values = self.access(layout) | {"http_url": survey.etcd_http_url}
        values["token_file"] = f"{product_data_dir(layout)}/server/token"
        return stream_command(layout, _FUNCTIONS, _TOKEN_SCRIPT, "k3s/k3s_stream", **values)

    def upload_own_snapshot(self, survey: NodeSurvey, path: str, *, expected_bytes: int, part_bytes: int) -> Command:
        """Also check that the server token matches the snapshot."""
        command = super().upload_own_snapshot(survey, path, expected_bytes=expected_bytes, part_bytes=part_bytes)
        tokens = [each for each in survey.bundle_paths if each.endswith("/server/token")]
        values = dict(command.values) | {"product": self.name, "data": "", "token_file": tokens[0] if tokens else ""}
        script = node.program("own_snapshot", _FUNCTIONS, _TOKEN_SCRIPT, "sending")
        return Command(script, values, timeout_s=command.timeout_s)


def token_key(token: str) -> str:
    """Return the etcd key that exists only in a database that uses this token.

    The key's name contains the hash of the token's password. Source: k3s `pkg/cluster/encrypt.go`, unchanged since the
    first release with etcd.
    """
    match = _FULL_TOKEN.fullmatch(token)
    return f"/bootstrap/{hashlib.sha256((match[1] if match else token).encode()).hexdigest()[:12]}"


def token_bundle(token: str) -> bytes:
    """Return a reproducible gzipped tar that contains the token."""
    body = f"{token}\n".encode()
    entry = tarfile.TarInfo(_BUNDLE_ENTRY)
    entry.size, entry.mode = len(body), 0o600
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        archive.addfile(entry, io.BytesIO(body))
    return gzip.compress(packed.getvalue(), mtime=0)
