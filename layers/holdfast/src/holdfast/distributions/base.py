"""The interface of a distribution. A distribution does no I/O: it builds commands and parses their output.

Required methods are abstract; the rest have defaults that suit most distributions. contributing/add-a-distribution.md
walks through them.

A backup runs `survey` on every node and `etcd_facts` on those with an etcd member, then passes both
results to `findings`. The planner chooses a member. Finally, `snapshot` saves that member's database, and `bundle`
archives the nodes' keys and configuration.

Command output is untrusted. Parsers raise PermanentError `node_output_unreadable` (naming the command and the bad
part), `node_output_truncated` or `node_command_failed`. Parsers of etcd's responses also raise the errors in
runs/rules/etcdctl.py.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Literal, Protocol

from pydantic import BaseModel

from holdfast.backup.rules import node_requirements
from holdfast.backup.rules.version_watch import Release
from holdfast.common import node_scripts as node
from holdfast.common.timeouts import BUNDLE_S, RESTORE_FACTS_S, snapshot_timeout_s
from holdfast.distributions.imports import ImportedFiles, MachineBundles
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.base import StoredModel
from holdfast.models.cluster import ClusterSpec
from holdfast.models.command import Command, CommandResult
from holdfast.models.csr import CsrPage, Verdict
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import EtcdLayout, NodeEtcd, NodeSurvey
from holdfast.models.plan import Finding
from holdfast.models.restore import RestoreFacts, RestorePlan, RestoreStep, StepRecord
from holdfast.restore.diagnosis.rules.controls import NodeControls, etcdctl_line
from holdfast.restore.execution.rules.rounds import Round
from holdfast.restore.plan.rules.edits.splices import FileEdit, edits_variable
from holdfast.restore.plan.rules.planner import BackupOnlyPlanner, Planner
from holdfast.restore.runbooks.rules.runbook import RunbookText
from holdfast.runs.rules import etcdctl
from holdfast.runs.rules.node_failures import FailureInfo

if TYPE_CHECKING:
    from holdfast.restore.diagnosis.rules.manual_steps import ManualSteps


class StepJournal(Protocol):
    """The state of each step on each node, according to the run's journal."""

    def was_started(self, step: RestoreStep, node: str) -> bool: ...

    def is_done(self, step: RestoreStep, node: str) -> bool: ...

    def is_undone(self, step: RestoreStep, node: str) -> bool: ...

    def is_reverted(self, step: RestoreStep, node: str) -> bool: ...


class CertificateRequests(Protocol):
    """Lists and checks kubelet certificate signing requests that need approval."""

    def page(self, after: str) -> Command:
        """Return the command that lists the requests whose names sort after `after`, as a CsrPage."""

    def verdicts(self, page: CsrPage, expected_nodes: frozenset[str]) -> tuple[Verdict, ...]:
        """Return a verdict for each request. The user specifies `expected_nodes`, which may not exist yet."""


@dataclass(frozen=True)
class DiscoveredCluster:
    """A cluster that is managed by an admin cluster.

    If no spec can be derived, `spec` is None, `draft` has the known fields, and `missing` explains what is missing.
    If `secret` is set, `missing` ends with the command that prints that secret's value.
    """

    name: str
    spec: ClusterSpec | None = None
    draft: Mapping[str, object] = field(default_factory=dict)
    missing: str = ""
    secret: str = ""


class Distribution(ABC):
    """A Kubernetes distribution. `name` is the `driver` in cluster files."""

    name: str

    # Whether a vendor tool backs up the whole cluster from a machine outside it. If so, no etcd member is queried.
    backs_up_externally: bool = False

    def for_cluster(self, spec: ClusterSpec) -> "Distribution":
        """Return the distribution, configured with the driver-specific settings in the cluster file."""
        del spec
        return self

    def discovery_command(self, spec: ClusterSpec) -> Command:
        """Return the command that lists managed clusters. Raises RefusedError `manages_no_clusters`."""
        raise RefusedError(
            "manages_no_clusters",
            f"{spec.id} is not an admin cluster that supports discovery",
            hint=(
                "See docs/distributions for supported admin clusters. Register other clusters: holdfast cluster "
                "apply -f FILE"
            ),
        )

    def read_managed_clusters(
        self, spec: ClusterSpec, host: str, result: CommandResult, id_of: Callable[[str], str]
    ) -> tuple[DiscoveredCluster, ...]:
        """Parse the output of `discovery_command`. `id_of` derives a cluster id from a name.

        Raises PermanentError `managed_clusters_unknown` if the host cannot list them.
        """
        del host, result, id_of
        self.discovery_command(spec)
        return ()

    # --- Nodes ---

    # The namespace and label selector of etcd's pods. The default is kubeadm's (cmd/kubeadm/app/phases/etcd).
    etcd_pods: tuple[str, str] = ("kube-system", "component=etcd,tier=control-plane")
    # The admin kubeconfig on control-plane nodes, with embedded certificates; "" if they have none.
    admin_kubeconfig: str = ""

    @abstractmethod
    def survey(self) -> Command:
        """Return the read-only command that reports a node's files, flags, tools, disk space and clock."""

    @abstractmethod
    def read_survey(self, node: str, result: CommandResult, *, asked_at: datetime, read_at: datetime) -> NodeSurvey:
        """Parse a survey. The node's clock was read at some point between `asked_at` and `read_at`."""

    def access(self, layout: EtcdLayout) -> dict[str, str]:
        """Return the script variables that tell etcdctl how to reach the member."""
        return etcdctl.connection_variables(layout)

    def etcdctl(self, layout: EtcdLayout, *arguments: str) -> tuple[str, ...]:
        """Return an etcdctl argv for a container without a shell. Requires etcd 3.4 or newer."""
        return etcdctl.argv(layout, *arguments)

    def etcd_facts(self, layout: EtcdLayout) -> Command:
        """Return the command that reports the member's status, the member list and the alarms."""
        owner = etcdctl.owner_variables(layout)
        return etcdctl.facts_command(self.access(layout) | owner | {"data_dir": layout.host_data_dir})

    def read_etcd_facts(self, node: str, result: CommandResult, layout: EtcdLayout) -> NodeEtcd:
        return etcdctl.read_facts(node, result, layout)

    def etcd_exec(self, layout: EtcdLayout) -> dict[str, tuple[str, ...]]:
        """Return an argv for each query of `etcd_facts`, keyed by name, for a container without a shell."""
        return etcdctl.queries(partial(self.etcdctl, layout))

    def read_etcd_exec(self, node: str, results: dict[str, CommandResult], layout: EtcdLayout) -> NodeEtcd:
        return etcdctl.read_query_results(node, results, layout)

    @property
    def manual_steps(self) -> "ManualSteps":
        """The cures for someone who has no stack. They load the whole diagnosis, which a backup does not need."""
        from holdfast.restore.diagnosis.rules.manual_steps import ManualSteps

        return ManualSteps()

    def controls(self, survey: NodeSurvey) -> NodeControls:
        """Describe the node's programs for a diagnosis. By default, only etcd's own report is judged."""
        return NodeControls(etcdctl=etcdctl_line("etcdctl", survey.etcd))

    def expiring_certificates(self, survey: NodeSurvey) -> tuple[str, ...]:
        """Return the paths of the control plane's certificates that do not renew themselves while it runs."""
        del survey
        return ()

    def extra_rows(self, surveys: tuple[NodeSurvey, ...]) -> Iterable[tuple[str, str]]:
        """Return extra (name, value) rows for `holdfast cluster check`."""
        del surveys
        return ()

    # --- Backups ---

    # Whether `snapshot` also creates the secrets bundle, as when a vendor script saves both together. If so:
    # - The bundle stays in the snapshot step's directory. The `bundle` command finds it there through the variables
    #   `kept` (the snapshot step's key) and `snapshot_sha256`.
    # - The other nodes send no bundle.
    # - In a forced backup, `snapshot` also gets the variable `force` ("1").
    snapshot_includes_bundle: bool = False
    # Whether a backup is useless without the bundle of the node that took the snapshot. If not, a missing bundle is
    # only a warning.
    bundle_needed: bool = False
    # Whether the bundles' records name every encryption key that a restore needs. Mode `full` implies it.
    bundles_all_keys: bool = False
    # What accompanies an imported snapshot file, and becomes its secrets bundle (backup/companions.py).
    companion: Literal["pki", "token", "archive", "state"] | None = None

    def imported_machines(self, imported: ImportedFiles) -> MachineBundles:
        """Describe the machines in an imported snapshot, and build their bundles, if it records enough for that."""
        del imported
        return MachineBundles()

    def token_key(self, token: str) -> str:
        """Return an etcd key that exists only if `token` is the cluster's server token (K3s and RKE2).

        The key is used to check a token when etcd is reachable but the nodes are not.
        """
        raise NotImplementedError(f"{self.name} has no server token")

    def token_bundle(self, token: str) -> bytes:
        """Return a secrets bundle that contains only the token, as a gzipped tar."""
        raise NotImplementedError(f"{self.name} has no server token")

    # The codes of the findings that a forced backup overrides.
    forceable_codes: frozenset[str] = frozenset()
    # The error codes that `snapshot` fails with during a rollout, each with the seconds to wait before retrying.
    rollout_waits: Mapping[str, int] = {}
    # The refusals to report if the transport can run programs only in containers, not on the host.
    exec_refusals: tuple[Finding, ...] = ()

    @abstractmethod
    def findings(self, surveys: tuple[NodeSurvey, ...], facts: EtcdFacts, now: datetime) -> tuple[Finding, ...]:
        """Check the nodes before a backup. etcd itself is checked in backups/preflight.py."""

    def why_unusable(self, survey: NodeSurvey, expected_bytes: int) -> str:
        """Return why the node cannot take a snapshot, or "" if it can."""
        return node_requirements.why_unusable(survey, expected_bytes)

    def snapshot(self, survey: NodeSurvey, *, member_id: str, expected_bytes: int, part_bytes: int) -> Command:
        """Return the snapshot command. The caller adds the secret `plan_url`, which lists the part URLs."""
        layout = layout_of(survey)
        values = self.access(layout) | {"member_id": str(int(member_id, 16)), "file": ""}
        return _upload_command(layout, values, expected_bytes, part_bytes)

    def stream_snapshot(self, survey: NodeSurvey) -> Command | None:
        """Return `stream_command` if the backup is a plain snapshot of an etcd that the host itself can call."""
        del survey
        return None

    def save_argv(self, layout: EtcdLayout, path: str) -> tuple[str, ...]:
        """Return the argv of `etcdctl snapshot save`, for a container without a shell."""
        return self.etcdctl(layout, "snapshot", "save", path)

    def upload_file(self, survey: NodeSurvey, path: str, *, expected_bytes: int, part_bytes: int) -> Command:
        """Like `snapshot`, but upload a file that is already on the node. The file is always removed."""
        layout = layout_of(survey)
        values = self.access(layout) | {"how": "file", "member_id": "", "file": path}
        return _upload_command(layout, values, expected_bytes, part_bytes)

    def upload_own_snapshot(self, survey: NodeSurvey, path: str, *, expected_bytes: int, part_bytes: int) -> Command:
        """Like `snapshot`, but upload a snapshot that the cluster took itself. The file is left in place."""
        del survey
        values = {"file": path, "token_file": ""}
        values |= {"expected_bytes": str(expected_bytes), "part_bytes": str(part_bytes)}
        return Command(node.program("own_snapshot", "sending"), values, timeout_s=snapshot_timeout_s(expected_bytes))

    def upload_database_file(self, path: str, *, expected_bytes: int, part_bytes: int) -> Command:
        """Like `snapshot`, but upload a copy of a stopped member's database, or an archive of its log folder."""
        values = {"database_file": path, "expected_bytes": str(expected_bytes), "part_bytes": str(part_bytes)}
        return Command(node.program("database_file", "sending"), values, timeout_s=snapshot_timeout_s(expected_bytes))

    def bundle(self, survey: NodeSurvey) -> Command:
        """Return the bundle command. The caller adds the secret PUT URLs `bundle_url` and `certificates_url`."""
        encryption = survey.apiserver.encryption_config if survey.apiserver else None
        values = {"paths": "\n".join(survey.bundle_paths), "encryption_config": encryption or ""}
        if survey.settings and survey.settings.is_complete:
            values["edits"] = edits_variable(FileEdit(each, {}) for each in survey.settings.files if each.settings)
        return Command(node.program("bundle"), values, timeout_s=BUNDLE_S)

    def capture(self, layout: EtcdLayout) -> Command:
        """Return the command that uploads etcd's events. The caller adds its limits and the secret `events_url`."""
        values = {"http_url": layout.client_urls[0], "ca": layout.ca, "cert": layout.cert, "key_file": layout.key}
        return Command(node.program("capture"), values)

    def releases(self, surveys: Iterable[NodeSurvey]) -> tuple[Release, ...]:
        """Return each node's release, so that upgrades can be detected.

        The result is empty if the distribution's backups can also be restored on other releases.
        """
        del surveys
        return ()

    # --- Control plane changes ---

    # The API downtime that was measured in a test restore, as text for the operator.
    api_downtime: str = ""
    # Handles pending kubelet CSRs; None if kubelet certificates are approved automatically.
    csrs: CertificateRequests | None = None

    @property
    def planner(self) -> Planner:
        """The planner for restores and other changes. The default refuses them all."""
        return BackupOnlyPlanner()

    def restore_facts(self, survey: NodeSurvey) -> Command:
        """Return the command for node_scripts/restore/facts.sh. The default suits a control plane without static pods.

        For a freshly installed host, `survey` comes from the backup (see `survey_after_restore`).
        """
        values = {"manifests": "", "data_dir": survey.etcd.host_data_dir if survey.etcd else "", "etcd_image": ""}
        values |= {"how": "host", "etcd_name": "", "certificates": "", "encryption_config": ""}
        return Command(node.restore_script("facts"), values, timeout_s=RESTORE_FACTS_S)

    def assumed_facts(self, survey: NodeSurvey, etcd_version: str) -> RestoreFacts:
        """Predict a node's restore facts without querying it.

        The prediction is used in runbooks, and to list the static pod manifests that a node will get from its secrets
        bundle.
        """
        return RestoreFacts(
            data_exists=survey.etcd is not None, data_free=survey.data_free, etcd_tool=etcd_version, kubelet=False
        )

    def round_values(self, values: Mapping[str, str]) -> dict[str, str]:
        """Return the variables of a repeating step's script, given the plan's and the last round's."""
        return dict(values)

    def after_round(self, name: str, values: Mapping[str, str], report: BaseModel) -> Round:
        """Decide whether a repeating step runs its script again, and with which variables.

        `name` is the step's `rounds` field. `values` and `report` are the input and output of the last round.
        """
        del name, values, report
        return Round({}, None)

    def unfinished_work(self, records: Iterable[StepRecord]) -> tuple[str, ...]:
        """Describe what a run's repeating steps left undone. `records` are in chronological order."""
        del records
        return ()

    def follow_up_actions(self, plan: RestorePlan) -> tuple[str, ...]:
        """Return what the operator still has to do after a successful run. The run's outcome lists these actions."""
        del plan
        return ()

    # Maps each script that switches one of the cluster's guards off to the script that switches it on again. If a run
    # fails between the two, Holdfast runs the second one (restore/execution/guards.py).
    guard_scripts: Mapping[str, str] = {}

    def unreverted_changes(self, plan: RestorePlan, journal: StepJournal) -> tuple[str, ...]:
        """Describe the changes that a failed run did not revert. The run's outcome lists them."""
        del plan, journal
        return ()

    # --- Restores onto new hosts with a vendor tool ---

    # The file in the secrets bundle that the vendor tool needs besides the snapshot, or "" if there is no such tool.
    state_file: str = ""

    def new_host_files(self, state: bytes) -> Mapping[str, bytes]:
        """Derive the tool's input files from the contents of `state_file`. The result is keyed by file name."""
        del state
        return {}

    def new_host_commands(self, spec: ClusterSpec | None, folder: str) -> tuple[str, ...]:
        """Return the commands that restore from `folder`. `spec` is None if the cluster is no longer registered."""
        del spec, folder
        return ()

    # --- Scripts and runbook ---

    # The error codes of the distribution's own scripts.
    failures: Mapping[str, FailureInfo] = {}
    # The report models of those scripts, keyed by "<distribution>/<script>".
    reports: Mapping[str, type[StoredModel]] = {}
    # The distribution-specific parts of a runbook.
    runbook: RunbookText = RunbookText()


def layout_of(survey: NodeSurvey) -> EtcdLayout:
    """Return the node's etcd layout. Raises PermanentError `no_etcd_here`."""
    if survey.etcd is None:
        raise PermanentError("no_etcd_here", f"{survey.node} has no etcd member to query")
    return survey.etcd


def stream_command(layout: EtcdLayout, *functions: str, **values: str) -> Command:
    """Return the command for node_scripts/stream.sh. The caller adds `compression` and `limit_s`."""
    access = {
        "endpoint": layout.client_urls[0].rstrip("/"),
        "ca": layout.ca,
        "cert": layout.cert,
        "key_file": layout.key,
    }
    return Command(node.stream_script(*functions), access | values)


def guards_left_off(
    plan: RestorePlan, journal: StepJournal, scripts: Mapping[str, str]
) -> tuple[tuple[RestoreStep, RestoreStep], ...]:
    """Return each step that may have left a guard off, with the step that switches it on again."""

    def is_off(off: RestoreStep, on: RestoreStep) -> bool:
        node = off.commands[0].node
        if journal.is_undone(off, node) or journal.is_reverted(off, node):
            return False
        return journal.was_started(off, node) and not journal.is_done(on, on.commands[0].node)

    pairs = ((off, on) for off in plan.steps for on in plan.steps if scripts.get(off.script) == on.script)
    return tuple(pair for pair in pairs if is_off(*pair))


def new_kubeconfig_hint(plan: RestorePlan, why: str) -> str:
    """Return a hint that tells the user to fetch a new kubeconfig from the plan's first host and store it."""
    host = next((command.node for step in plan.steps for command in step.commands), "HOST")
    return f"{why}; to store the new one: holdfast credentials kubeconfig {plan.cluster_id} --ssh {host} --replace"


def _upload_command(layout: EtcdLayout, values: dict[str, str], expected_bytes: int, part_bytes: int) -> Command:
    paths = {"host_data_dir": layout.host_data_dir, "data_dir": layout.data_dir}
    sizes = {"expected_bytes": str(expected_bytes), "part_bytes": str(part_bytes)}
    return Command(node.program("snapshot"), values | paths | sizes, timeout_s=snapshot_timeout_s(expected_bytes))
