"""Check and plan restores of K3s and RKE2. The steps are in restore.py and sqlite_restore.py."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Unpack

from holdfast.backup.rules.node_requirements import tools_problem
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import TOKEN_BUNDLE
from holdfast.distributions.k3s.agents import reconnect_command, reconnect_step
from holdfast.distributions.k3s.host_needs import check_hardening, check_public_addresses, check_unit
from holdfast.distributions.k3s.moved_servers import ON_NEW_HOSTS, MovedServers, outside_urls
from holdfast.distributions.k3s.replacement import Replacement, listed_member, task_node
from holdfast.distributions.k3s.restore import ServerTask, restore_steps
from holdfast.distributions.k3s.roles import Roles, settings_after_restore
from holdfast.distributions.k3s.sqlite import DB_SUBDIR
from holdfast.distributions.k3s.sqlite_restore import check_datastore, restores_sqlite, sqlite_steps
from holdfast.distributions.k3s.survey import (
    CONFIG_FILE,
    DATASTORE,
    JOIN_URL,
    RANCHER,
    RANCHER_URL,
    describe_rancher,
    join_port,
    moved_data_problem,
    product_data_dir,
)
from holdfast.models.backup import SecretsBundle
from holdfast.models.cluster import ClusterSpec
from holdfast.models.differences import Difference
from holdfast.models.node import AGENT_URL, NodeSurvey
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.restore import ChangeRequest, NodeCommand, RestorePlan
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.execution.rules.restore_plan import plan_from_backup
from holdfast.restore.execution.rules.restore_task import RestoreTask, TaskNode, settings_of
from holdfast.restore.inspection.rules.observed_cluster import (
    ObservedCluster,
    node_names,
    survey_after_restore,
    with_restored_layout,
)
from holdfast.restore.plan.rules.checks.restore_findings import override_and_sort
from holdfast.restore.plan.rules.checks.safeguards import Scene
from holdfast.restore.plan.rules.checks.worker_findings import ApiMove
from holdfast.restore.plan.rules.hosts.differences import WITH_OWN_FILES
from holdfast.restore.plan.rules.hosts.host_pairs import HostPair, pair_hosts, with_current_names
from holdfast.restore.plan.rules.planner import RunDetails, no_plan_error
from holdfast.restore.plan.rules.restore_only_planner import RestoreOnlyPlanner, describe_request
from holdfast.runs.rules.etcd_versions import is_newer, same_minor

_FORM_EMPTY_CLUSTER = (
    "Install the new servers with the backup's token (`token:` in their configuration), let them form an empty "
    "cluster with etcd (`cluster-init: true` on K3s), then restore without --new-hosts."
)


@dataclass(frozen=True)
class K3sPlanner(RestoreOnlyPlanner):
    """The planner for K3s and RKE2."""

    product: str
    modes = ("etcd", "new-hosts")
    restores_own_data = True
    readdresses_workers = True

    @property
    def exemptions(self) -> Mapping[str, str]:
        return {
            "cluster_keys": "the keys are in the database, and a step checks the token that decrypts them",
            "named_files": "the bundle has the files that the settings name",
            "etcd_versions": "its own check compares the server's release, which includes etcd",
            "tools": "its own check asks for no etcdutl, because the server restores the snapshot",
            "encryption_keys": "the keys are in the database",
            "certificates": "a server renews them whenever it starts",
            "member_names": "every reset gives the members new names",
            "revisions": "its own warning names the agents' service",
        }

    def scene(self, given: Scene) -> Scene:
        spec, request = given.spec, given.request
        pairs = _pairs(spec, given.observed, given.backup, request)
        backup = with_current_names(given.backup, pairs)
        observed = _with_layout_to_restore(given.observed, backup, request)
        api_move = ApiMove()
        if first := Roles.of(_etcd_servers(spec, observed), backup, request).first:
            moved = MovedServers(given.backup.surveys, pairs, _as_reported(observed, first))
            api_move = self._api_move(moved, observed, settings_after_restore(first, backup, request))
        problems = {
            server.node: moved_data_problem(survey_after_restore(request.mode, server, backup))
            for server in observed.surveys
        }
        return replace(given, observed=observed, backup=backup, api_move=api_move, layout_problems=problems)

    def _join_url(self, moved: MovedServers, settings: Mapping[str, str]) -> str:
        """`settings` are those that the first server will start with."""
        return f"https://{moved.first_host}:{join_port(self.product, settings)}"

    def _api_move(self, moved: MovedServers, observed: ObservedCluster, settings: Mapping[str, str]) -> ApiMove:
        """An agent that joins through a load balancer needs no change."""
        if not moved.addresses:
            return ApiMove()
        astray = {
            agent.node: "its server is unknown" for agent in observed.workers.surveys if not agent.own.get(AGENT_URL)
        }
        return ApiMove(self._join_url(moved, settings), astray, reconnect_command(self.product, moved.successors))

    def why_unmodified(self, plan: RestorePlan) -> str:
        if plan.rancher:
            return super().why_unmodified(plan)
        return "the datastore is SQLite" if restores_sqlite(plan) else ""

    def needs_raised_snapshot(self, plan: RestorePlan) -> bool:
        return not self.why_unmodified(plan)

    def api_access(self, plan: RestorePlan) -> NodeCommand | None:
        command = plan.step("api-ready").commands[0]
        files = {
            "api_config": "cred/admin.kubeconfig",
            "api_ca": "tls/server-ca.crt",
            "api_cert": "tls/client-admin.crt",
            "api_key": "tls/client-admin.key",
        }
        values = {name: f"{command.values['data']}/server/{file}" for name, file in files.items()}
        return NodeCommand(node=command.node, values=values)

    def kubelet_restart(self) -> str:
        return f"systemctl restart {self.product}-agent"

    def handling(self, difference: Difference, backup: ChosenBackup, mode: RestoreMode) -> str:
        """A server issues its own certificates, and `--cluster-reset` forgets the old members and their addresses."""
        if difference.kind == "name" and any(each.hostname == difference.now for each in backup.surveys):
            return ""  # the cluster knows that name with another server's node password
        if mode == "new-hosts":
            return ON_NEW_HOSTS.get(difference.kind, "")
        return WITH_OWN_FILES.get(difference.kind, "its member is recreated with the new address")

    def unsupported(self, spec: ClusterSpec, request: ChangeRequest) -> Finding:
        return refuse(
            "mode_unsupported",
            f"{spec.driver} does not support {describe_request(request)}",
            "To restore the cluster, use --mode etcd on its existing servers, or --mode new-hosts on new ones.",
        )

    def precheck(self, spec: ClusterSpec, request: ChangeRequest) -> None:
        if not request.replace:
            super().precheck(spec, request)

    def findings(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        now: datetime,
    ) -> tuple[Finding, ...]:
        if not request.replace:
            return super().findings(spec, observed, backup, request, now)
        replacement = Replacement(self.product, spec, observed, request.replace, backup)
        return override_and_sort(request.allow, replacement.findings())

    def plan(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup | None,
        request: ChangeRequest,
        **run: Unpack[RunDetails],
    ) -> RestorePlan:
        if not request.replace:
            return super().plan(spec, observed, backup, request, **run)
        return Replacement(self.product, spec, observed, request.replace, backup).plan(request, **run)

    def member_name(self, spec: ClusterSpec, observed: ObservedCluster, node: str) -> str:
        del spec
        return listed_member(observed, node)

    def check_restore(
        self, spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest, now: datetime
    ) -> Iterator[Finding]:
        del now
        yield from _check_move_to_etcd(observed, backup)
        recorded, pairs = backup.surveys, _pairs(spec, observed, backup, request)
        backup = with_current_names(backup, pairs)
        observed = _with_layout_to_restore(observed, backup, request)
        yield from _check_rancher(spec, observed, backup, request)
        yield from _check_layout(spec, observed, backup, request)
        if backup.manifest.snapshot.sqlite:
            yield from check_datastore(spec.id, _etcd_servers(spec, observed), observed)
        else:
            yield from _check_roles(self.product, _etcd_servers(spec, observed), backup, request)
        if first := Roles.of(_etcd_servers(spec, observed), backup, request).first:
            join_urls = {
                each.node: settings_after_restore(each, backup, request).get(JOIN_URL, "")
                for each in observed.surveys
                if each.node != first.node
            }
            moved = MovedServers(recorded, pairs, _as_reported(observed, first))
            yield from moved.check(join_urls, new_hosts=request.mode == "new-hosts")
        yield from _check_releases(pairs)
        for server in observed.surveys:
            yield from check_hardening(server, settings_after_restore(server, backup, request))
        for pair in pairs if request.mode == "new-hosts" else ():
            yield from check_unit(pair)
            yield from check_public_addresses(pair)
        yield from _check_bundles(
            _etcd_servers(spec, observed), _api_only_servers(spec, observed, backup, request), backup, request
        )
        yield from _check_tools(_etcd_servers(spec, observed), backup)
        yield warn(
            "revisions_repeat",
            "this restore cannot bump the revision, so the watches of agents and controllers may miss changes",
            "After the restore, restart the operators, and the service k3s-agent or rke2-agent on each agent.",
        )
        if request.mode == "new-hosts" and (unknown := [pair.now.node for pair in pairs if not pair.now.addresses]):
            yield info(
                "addresses_must_match",
                f"the addresses of {', '.join(unknown)} are unknown, so the restored configuration keeps the old ones",
                "Give the servers their old addresses, or install `ip` (iproute2) on them and plan again.",
            )

    def build_plan(
        self,
        spec: ClusterSpec,
        observed: ObservedCluster,
        backup: ChosenBackup,
        request: ChangeRequest,
        **run: Unpack[RunDetails],
    ) -> RestorePlan:
        """Build the plan. Raises the first refusal if the snapshot cannot be restored on any server."""
        recorded, pairs = backup.surveys, _pairs(spec, observed, backup, request)
        backup = with_current_names(backup, pairs)
        observed = _with_layout_to_restore(observed, backup, request)
        servers = _etcd_servers(spec, observed)
        first = Roles.of(servers, backup, request).first
        if first is None or first.etcd is None or _lacks_bundle(backup, first, request):
            raise no_plan_error(run["findings"], "layout_unknown", "no server has an etcd member")
        manifest, new_hosts = backup.manifest, request.mode == "new-hosts"
        nodes = tuple(
            self._node(each, backup, request) for each in (first, *(each for each in servers if each != first))
        )
        without_etcd = tuple(
            replace(self._node(each, backup, request), data_dir=first.etcd.host_data_dir)
            for each in _api_only_servers(spec, observed, backup, request)
        )
        moved = MovedServers(recorded, pairs, _as_reported(observed, first))
        detours = {
            each.node: each.own.get(CONFIG_FILE) or f"/etc/rancher/{self.product}/config.yaml"
            for each in servers
            if not new_hosts and moved.unknown_join_address(each.own.get(JOIN_URL, ""))
        }
        task = ServerTask(
            restore=RestoreTask(
                run_id=run["run_id"],
                mode=request.mode,
                nodes=nodes,
                token="",
                sha256=manifest.snapshot.sha256,
                raw_size=manifest.snapshot.raw_size,
                compression=manifest.snapshot.compression,
                revision=manifest.database.revision,
                bump=0,
                keeps_files=backup.keeps_files,
            ),
            product=self.product,
            data=product_data_dir(first.etcd),
            release=_backup_release(backup, first),
            first=nodes[0],
            others=nodes[1:],
            new_hosts=new_hosts,
            without_etcd=without_etcd,
            replacements=moved.replacements() if new_hosts else {},
            detours=detours,
            outside_urls=outside_urls(self.product, recorded, observed.reported_surveys),
            join_url=self._join_url(moved, settings_after_restore(first, backup, request)),
            addresses={pair.now.node: pair.now.addresses for pair in pairs if new_hosts or pair.moved_addresses},
            reconnect_agents=reconnect_step(
                self.product, moved.agent_urls((*observed.workers.surveys, *observed.surveys))
            ),
        )
        bundle_nodes = task.servers if new_hosts else nodes[:1]
        if manifest.snapshot.sqlite:
            task = replace(task, first=replace(task.first, data_dir=f"{task.data}{DB_SUBDIR}"), others=())
        plan = plan_from_backup(
            spec,
            backup,
            request,
            **run,
            bundle_keys={each.node: each.bundle.key for each in bundle_nodes if each.bundle},
            steps=sqlite_steps(task) if manifest.snapshot.sqlite else restore_steps(task),
            backup_after=True,
        )
        return plan.model_copy(update={"hash_kv": None, "compact_revision": None}) if manifest.snapshot.sqlite else plan

    def _node(self, survey: NodeSurvey, backup: ChosenBackup, request: ChangeRequest) -> TaskNode:
        bundle = _bundle(backup, survey, request)
        settings = settings_of(backup.survey_of(bundle.node), bundle) if bundle else None
        return replace(task_node(self.product, survey), bundle=bundle, settings=settings)


def _pairs(
    spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest
) -> tuple[HostPair, ...]:
    return pair_hosts(observed, backup, node_names(spec, observed), new_hosts=request.mode == "new-hosts")


def _as_reported(observed: ObservedCluster, server: NodeSurvey) -> NodeSurvey:
    return next(each for each in observed.reported_surveys if each.node == server.node)


def _check_releases(pairs: tuple[HostPair, ...]) -> Iterator[Finding]:
    for pair in pairs:
        needed, installed = pair.before.kubernetes_version, pair.now.kubernetes_version
        if pair.before.etcd and installed and is_newer(needed, installed) and not same_minor(needed, installed):
            yield refuse(
                "server_release_older",
                f"the backup is from {needed}, which is too new for {installed} on {pair.now.node}",
                "Install the backup's release or a newer one.",
            )


def _bundle(backup: ChosenBackup, server: NodeSurvey, request: ChangeRequest) -> SecretsBundle | None:
    """Return the server's bundle. On the original servers, a bundle with only the token is enough."""
    token = None if request.mode == "new-hosts" else backup.bundle_of(TOKEN_BUNDLE)
    return backup.bundle_of(server.node) or token


def _lacks_bundle(backup: ChosenBackup, server: NodeSurvey, request: ChangeRequest) -> bool:
    """An emergency backup has no bundle, so only the original servers can restore it, with their own token."""
    return request.mode == "new-hosts" and _bundle(backup, server, request) is None


def _with_layout_to_restore(observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest) -> ObservedCluster:
    """Give a server on SQLite the backup's layout if the restore moves it to etcd, or replaces its configuration.

    An empty server gets that layout too. It lacks one so far if the backup lists the server under another name.
    """

    def restored(server: NodeSurvey) -> NodeSurvey:
        before = backup.survey_of(server.node)
        if not server.uses_sqlite:
            is_empty = request.mode == "new-hosts" and server.topology == "none"
            return with_restored_layout(server, before) if before and is_empty else server
        if backup.manifest.snapshot.sqlite:
            return with_restored_layout(server, before) if before and request.mode == "new-hosts" else server
        if before and not before.uses_sqlite:
            return with_restored_layout(server, before)
        problem = "it uses SQLite, and the backup does not record its etcd member: restart K3s with --cluster-init"
        return server.model_copy(update={"etcd": None, "etcd_problem": problem})

    return replace(observed, surveys=tuple(map(restored, observed.surveys)), reported=observed.reported_surveys)


def _check_move_to_etcd(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    on_sqlite = [each.node for each in observed.surveys if each.own.get(DATASTORE) == "sqlite"]
    if on_sqlite and not backup.manifest.snapshot.sqlite:
        yield warn(
            "datastore_differs",
            f"the backup is from etcd, but SQLite is in use on {', '.join(on_sqlite)}: the cluster moves to etcd",
            "server/db/state.db stays in place, and K3s ignores it.",
        )


def _etcd_servers(spec: ClusterSpec, observed: ObservedCluster) -> tuple[NodeSurvey, ...]:
    """Return the servers that have an etcd member, in cluster file order."""
    surveys = (observed.survey_of(name) for name in node_names(spec, observed))
    return tuple(survey for survey in surveys if survey and survey.etcd)


def _api_only_servers(
    spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest
) -> tuple[NodeSurvey, ...]:
    """Return the API-only servers, which must restart to drop their cached data."""
    surveys = (observed.survey_of(name) for name in node_names(spec, observed))
    return tuple(
        survey
        for survey in surveys
        if survey and not survey.etcd and settings_after_restore(survey, backup, request).get(DATASTORE) == "elsewhere"
    )


def _backup_release(backup: ChosenBackup, server: NodeSurvey) -> str:
    survey = backup.survey_of(server.node)
    return survey.kubernetes_version if survey else ""


def _check_rancher(
    spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest
) -> Iterator[Finding]:
    """Check for Rancher's agent, which would rewrite the configuration and start servers during the restore."""
    managed = [each.node for each in observed.surveys if each.own.get(RANCHER) == "runs"]
    if managed:
        url = next((each.own[RANCHER_URL] for each in observed.surveys if each.own.get(RANCHER_URL)), "")
        yield refuse(
            "rancher_manages_nodes",
            f"{describe_rancher(observed.surveys)} manages {', '.join(managed)}, and would undo the restore",
            f"Restore through Rancher: holdfast rancher restore {spec.id} --rancher {url or 'URL'}. If Rancher is "
            "gone for good, stop its agent on all nodes, including those without etcd: systemctl disable --now "
            "rancher-system-agent. Then plan again. Rancher can also restore this backup: see "
            "docs/distributions/rancher.md#from-a-holdfast-backup.",
        )
        return
    backup_surveys = (
        tuple(each for each in (backup.survey_of(survey.node) for survey in observed.surveys) if each)
        if request.mode != "etcd"
        else ()
    )
    if rancher := describe_rancher(observed.surveys) or describe_rancher(backup_surveys):
        yield warn(
            "rancher_may_return",
            f"{rancher} created this cluster, and is unaware of this restore",
            "If Rancher comes back, remove the cluster from Rancher and import it again before any Rancher agent "
            "starts.",
        )


def _no_servers_hint(backup: ChosenBackup, request: ChangeRequest) -> str:
    hint = "List the servers in the cluster file, not the agents."
    if backup.bundle_of(TOKEN_BUNDLE):
        return f"{hint} If they are new, this backup has no configuration for them. {_FORM_EMPTY_CLUSTER}"
    return hint if request.mode == "new-hosts" else f"{hint} If they are new, add --new-hosts."


def _check_layout(
    spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest
) -> Iterator[Finding]:
    if not _etcd_servers(spec, observed):
        reasons = "; ".join(f"{each.node}: {each.etcd_problem or 'it has no etcd'}" for each in observed.surveys)
        yield refuse("layout_unknown", reasons, _no_servers_hint(backup, request))
    unconfigured = [survey.node for survey in _etcd_servers(spec, observed) if not survey.own]
    if unconfigured and request.mode == "etcd":
        yield refuse(
            "layout_unknown",
            f"no server token or configuration on {', '.join(unconfigured)}",
            "Use mode new-hosts, which restores both.",
        )


def _check_roles(
    product: str, servers: tuple[NodeSurvey, ...], backup: ChosenBackup, request: ChangeRequest
) -> Iterator[Finding]:
    installed = tuple(each for each in servers if each.own or request.mode == "new-hosts")
    roles = Roles.of(installed, backup, request)
    standalone = [each.node for each in roles.standalone]
    if roles.first and roles.guessed:
        yield warn(
            "server_roles_unknown",
            f"the backup does not record which server initialized the cluster. {roles.first.node} is restored first, "
            "and the others join it",
            "If a different server has no `server:` in its configuration, list that one first in the cluster file.",
        )
    elif len(standalone) > 1:
        port = join_port(product, settings_after_restore(roles.standalone[0], backup, request))
        yield refuse(
            "server_joins",
            f"{', '.join(standalone)} have no `server:` in their configuration, so each would start its own cluster",
            f"Add `server: https://ADDRESS-OF-{standalone[0]}:{port}` on all but {standalone[0]}.",
        )


def _check_bundles(
    servers: tuple[NodeSurvey, ...],
    without_etcd: tuple[NodeSurvey, ...],
    backup: ChosenBackup,
    request: ChangeRequest,
) -> Iterator[Finding]:
    missing = [each.node for each in (*servers, *without_etcd) if _lacks_bundle(backup, each, request)]
    if missing and backup.bundle_of(TOKEN_BUNDLE):
        yield refuse(
            "bundle_missing",
            "the backup has the server token but no server configuration, because it was taken without node access",
            _FORM_EMPTY_CLUSTER,
        )
    elif missing:
        yield refuse(
            "bundle_missing",
            f"the backup has no secrets bundle for {', '.join(missing)}, and therefore no server token",
            "Choose a backup that has one: holdfast backup list.",
        )


def _check_tools(servers: tuple[NodeSurvey, ...], backup: ChosenBackup) -> Iterator[Finding]:
    compression = backup.manifest.snapshot.compression
    reasons = {server.node: tools_problem(server) for server in servers}
    for server in servers:
        if compression not in server.tools:
            reasons[server.node] = f"no {compression} to decompress the snapshot"
    if details := "; ".join(f"{node}: {reason}" for node, reason in reasons.items() if reason):
        yield refuse("tool_missing", details, "Install the tool on the node.")
