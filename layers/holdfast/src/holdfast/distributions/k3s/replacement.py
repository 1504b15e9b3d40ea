"""Check and plan the replacement of one K3s or RKE2 server's member, on the same host or on a new one.

Holdfast stops the server, removes its member, moves its data aside, and has it join a healthy server. For that it adds
a drop-in to `config.yaml.d`, and another to the systemd unit if its arguments include `--server`. It removes both
afterwards.

If the new host's address differs, the outcome names the servers whose `server:` must be updated. A restore does not
depend on that: a server whose `server:` is an IP address that no server has joins through the same drop-ins.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Unpack

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions.k3s.host_needs import check_hardening, check_public_addresses, check_unit
from holdfast.distributions.k3s.moved_servers import STALE_JOIN_URL, MovedServers, outside_urls, split_url
from holdfast.distributions.k3s.restore import ServerTask, replace_steps
from holdfast.distributions.k3s.survey import (
    CONFIG_FILE,
    DATASTORE,
    JOIN_URL,
    RANCHER,
    describe_rancher,
    join_port,
    moved_data_problem,
    product_data_dir,
    server_unit,
)
from holdfast.models.cluster import ClusterSpec
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.restore.execution.rules.restore_task import RestoreTask, TaskNode, settings_of
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, node_names
from holdfast.restore.inspection.rules.quorum import healthy_voters
from holdfast.restore.plan.rules.checks import replace_findings as checks
from holdfast.restore.plan.rules.checks.restore_backup_checks import check_signature
from holdfast.restore.plan.rules.checks.restore_node_checks import check_root_access, check_unfinished_restores
from holdfast.restore.plan.rules.checks.safeguards import check_joined_workers, check_layout_problems, wal_problem
from holdfast.restore.plan.rules.hosts.host_pairs import HostPair, short_name
from holdfast.restore.plan.rules.planner import RunDetails, no_plan_error


def listed_member(observed: ObservedCluster, node: str, backup: ChosenBackup | None = None) -> str:
    """Return the name of the node's member, which is its host's name with a suffix that changes at every reset."""
    surveys = [each for each in (observed.survey_of(node), backup.survey_of(node) if backup else None) if each]
    names = {node, *(name for each in surveys for name in (each.node_name, each.hostname.lower(), short_name(each)))}
    return next((each.name for each in observed.member_list() if each.name.rpartition("-")[0] in names - {""}), "")


@dataclass(frozen=True)
class Replacement:
    """`backup` is the newest one that has the node's files."""

    product: str
    spec: ClusterSpec
    observed: ObservedCluster
    node: str
    backup: ChosenBackup | None

    @property
    def _now(self) -> NodeSurvey | None:
        return self.observed.survey_of(self.node)

    @cached_property
    def _pair(self) -> HostPair | None:
        """The old host and the new one, if the server has lost its files and gets them from the backup."""
        before = self.backup.survey_of(self.node) if self.backup and self.backup.bundle_of(self.node) else None
        has_token = self._now and any(path.endswith("/server/token") for path in self._now.bundle_paths)
        return HostPair(before, self._now) if before and before.etcd and self._now and not has_token else None

    @cached_property
    def _layout(self) -> NodeSurvey | None:
        """The survey with the server's paths. A server whose data was deleted has lost etcd's configuration too."""
        return checks.target_layout(self._now, self.backup) if self._now else None

    @property
    def _settings(self) -> dict[str, str]:
        server = self._pair.before if self._pair else self._now
        return server.own if server else {}

    @cached_property
    def _forecast(self) -> checks.QuorumForecast | None:
        name = listed_member(self.observed, self.node, self.backup)
        return checks.forecast_quorum(self.observed, self.node, self.backup, name=name)

    def findings(self) -> Iterator[Finding]:
        spec, observed, node, forecast = self.spec, self.observed, self.node, self._forecast
        yield from checks.unknown_node(spec, observed, node)
        if any(each.own.get(RANCHER) == "runs" for each in observed.surveys):
            text = f"{describe_rancher(observed.surveys)} manages the servers, and replaces them itself"
            yield refuse("rancher_manages_nodes", text, f"Delete the machine of {node} in Rancher, and add a new one.")
        install = f"Provision a machine for {node}, and install {self.product} on it without starting it."
        for each in node_names(spec, observed):
            if observed.survey_of(each) is None and each == node:
                yield checks.unreachable_target(observed, each, install)
            elif observed.survey_of(each) is None:
                yield checks.unreachable_peer(observed, each)
        yield from check_root_access(observed)
        yield from check_unfinished_restores(observed)
        yield from checks.quorum_loss(node, forecast, checks.quorum_hint(spec.id, observed))
        yield from checks.check_member_health(observed, node, forecast)
        yield from checks.joining_members(forecast, "Wait until it has joined, or delete its Node.")
        if self._now and self._layout:
            yield from self._check_server(self._now, self._layout)

    def _check_server(self, server: NodeSurvey, layout: NodeSurvey) -> Iterator[Finding]:
        if layout.etcd is None or layout.uses_sqlite:
            yield refuse(
                "layout_unknown",
                f"{self.node} has no etcd member, and no backup has its configuration",
                "Delete its Node, and join it manually with the server token.",
            )
        yield from check_joined_workers(self.observed, self.backup, [self.node] if layout.etcd else [])
        problem = moved_data_problem(layout) or wal_problem(layout, self.observed.facts.get(self.node))
        yield from check_layout_problems({self.node: problem})
        if facts := self.observed.facts.get(self.node):
            yield from checks.check_disk_space(self.observed, self.node, facts.data_free)
        yield from check_hardening(server, self._settings)
        if self._pair and self.backup:
            yield info("files_from_backup", f"{self.node} gets its files from backup {self.backup.manifest.backup_id}")
            yield from check_signature(self.backup)
            yield from check_unit(self._pair)
            yield from check_public_addresses(self._pair)
            yield from self._check_join_urls(self._pair)

    def _check_join_urls(self, pair: HostPair) -> Iterator[Finding]:
        for old, new in pair.moved_addresses.items():
            peers = (each for each in self.observed.surveys if each.node != self.node)
            if names := [each.node for each in peers if old == split_url(each.own.get(JOIN_URL, ""))[0]]:
                text = f"`server:` on {', '.join(names)} names {old}, the old address of {self.node}"
                yield warn(STALE_JOIN_URL, text, f"Change it to {new} there, and in agents and load balancers.")

    def plan(self, request: ChangeRequest, **run: Unpack[RunDetails]) -> RestorePlan:
        """Build the plan. Raises the first refusal if the server or all healthy members are unreachable."""
        observed, layout, forecast, pair = self.observed, self._layout, self._forecast, self._pair
        healthy = healthy_voters(observed.etcd) if observed.etcd else frozenset[str]()
        names = sorted(name for member, name in observed.nodes.items() if member in healthy and name != self.node)
        helper = observed.survey_of(names[0]) if names else None
        if not (layout and layout.etcd and forecast and helper and observed.etcd):
            text = f"{self.node} is unreachable, or no healthy member responded"
            raise no_plan_error(run["findings"], "node_unreachable", text)
        backup = self.backup if pair else None
        server = replace(task_node(self.product, layout), bundle=backup.bundle_of(self.node) if backup else None)
        if backup:
            server = replace(server, settings=settings_of(backup.survey_of(self.node), server.bundle))
        size = max((each.db_size for each in observed.etcd.statuses), default=0)
        task = ServerTask(
            restore=RestoreTask(
                run_id=run["run_id"],
                mode="etcd",
                nodes=(server,),
                token="",
                sha256="",
                raw_size=size,
                compression="zstd",
                revision=0,
                bump=0,
            ),
            product=self.product,
            data=product_data_dir(layout.etcd),
            release=helper.kubernetes_version,
            first=server,
            others=(),
            outside_urls=outside_urls(self.product, [pair.before], observed.reported_surveys) if pair else (),
            new_hosts=pair is not None,
            replacements=pair.moved_addresses if pair else {},
            addresses={self.node: layout.addresses} if pair else {},
        )
        api = next((each for each in observed.surveys if each.own.get(DATASTORE) == "elsewhere"), helper)
        steps = replace_steps(
            task,
            helper=task_node(self.product, helper),
            api=task_node(self.product, api),
            member_id=forecast.outgoing.member_id if forecast.outgoing else "",
            voters=forecast.after_promotion.voters,
            config=self._settings.get(CONFIG_FILE) or f"/etc/rancher/{self.product}/config.yaml",
            join_url=f"https://{MovedServers((), (), helper).first_host}:{join_port(self.product, helper.own)}",
        )
        return RestorePlan(
            job="replace-member",
            cluster_id=self.spec.id,
            run_id=run["run_id"],
            replaced=self.node,
            made_at=run["now"],
            driver=self.spec.driver,
            transport=self.spec.transport.kind,
            emergency=run["emergency"],
            signature=backup.signature if backup else "unchecked",
            manifest_sha256=backup.manifest_sha256 if backup else "",
            bundle_keys={self.node: server.bundle.key} if server.bundle else {},
            allowed=request.allow,
            findings=run["findings"],
            steps=steps,
            backup_after=True,  # the new member's log does not reach back to any backup
        )


def task_node(product: str, survey: NodeSurvey) -> TaskNode:
    return TaskNode(
        node=survey.node,
        name=survey.node_name or survey.hostname.lower(),
        data_dir=survey.etcd.host_data_dir if survey.etcd else "",
        member=survey.etcd,
        unit=server_unit(product, survey),
        kubelet=False,
    )
