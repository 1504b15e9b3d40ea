"""Inspecting a cluster before a backup: its members, its nodes, and any problems."""

from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from typing import cast

from holdfast.adapters.etcd.base import EtcdCluster
from holdfast.backup.preflight.abandoned import with_abandoned
from holdfast.backup.preflight.etcd_access import check_server_token, etcd_secret_name
from holdfast.backup.preflight.member_hashes import with_stored_hashes
from holdfast.backup.preflight.snapshot_stream import can_stream
from holdfast.backup.rules.member_choice import choose_member, standby_members
from holdfast.backup.rules.preflight import backup_findings, check_certificate_expiry
from holdfast.backup.rules.stale_file import with_update_advice
from holdfast.backup.rules.streaming import without_disk_need
from holdfast.common.schedules.groups import with_effective_schedules
from holdfast.distributions import distribution_of
from holdfast.distributions.base import Distribution
from holdfast.models.backup import MemberDoubt
from holdfast.models.cluster import (
    ClusterSpec,
    EtcdTransport,
    KubernetesTransport,
    node_transport,
)
from holdfast.models.credentials import EtcdTls
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, MemberChoice, info
from holdfast.models.run import Pending
from holdfast.runs.data_folder import capturing
from holdfast.runs.nodes.node_facts import NodeReports, inspect_nodes, query_nodes
from holdfast.runs.rules.node_facts import unusable_nodes
from holdfast.runs.rules.tagged_machines import unproved_findings
from holdfast.runs.rules.wal_reach import check_wal_reach
from holdfast.runs.services import Services


@dataclass(frozen=True)
class ClusterObservation:
    """A cluster's state before a backup.

    `nodes` maps member ids to nodes, and `unusable` maps nodes to the reason why they cannot take a snapshot. Both are
    empty for direct connections. If a vendor's tool takes the backup, `tool_host` is the machine that runs the tool,
    and no member is queried. Nor is one if the objects are listed through `api_server`.
    """

    etcd: EtcdFacts
    findings: tuple[Finding, ...]
    surveys: tuple[NodeSurvey, ...]
    nodes: dict[str, str]
    unusable: dict[str, str]
    tool_host: str = ""
    api_server: MemberChoice | None = None
    reports: NodeReports | None = None  # of the nodes, if commands ran on them
    doubts: tuple[MemberDoubt, ...] = ()  # the members whose data differed in an earlier backup

    def choose(self) -> MemberChoice:
        """Choose the member to take the snapshot from. Raises the same errors as `choose_member`."""
        if self.api_server:
            return self.api_server
        if self.tool_host:
            reason = f"the vendor's tool on {self.tool_host} takes the snapshot"
            return MemberChoice(endpoint="", member_id="", name="", version="", reason=reason, node=self.tool_host)
        chosen = choose_member(self.etcd, self._unusable_members(), self.doubts)
        return chosen.model_copy(update={"node": self.nodes.get(chosen.member_id, "")})

    def standbys(self) -> tuple[MemberChoice, ...]:
        """Return the members whose nodes can take over from the chosen one. Raises the same errors as `choose`."""
        if not self.nodes:
            return ()
        return standby_members(self.etcd, self.choose(), self._unusable_members(), self.nodes, self.doubts)

    def _unusable_members(self) -> dict[str, str]:
        return {member: self.unusable[node] for member, node in self.nodes.items() if node in self.unusable}


def observe_cluster(
    services: Services, spec: ClusterSpec, run_id: str, pending: Pending | None, *, is_urgent: bool = False
) -> Pending | ClusterObservation:
    """Poll the cluster once. Raises an error only if it is entirely unreachable. `is_urgent`: see `inspect_nodes`."""
    if spec.objects_only:
        from holdfast.backup.api.preflight import observe_api

        server, notes = observe_api(services, spec)
        return ClusterObservation(EtcdFacts(cluster_id="", statuses=()), notes, (), {}, {}, api_server=server)
    transport_spec = node_transport(spec.transport)
    if transport_spec is None:
        etcd, tls = _connect(services, spec)
        facts = with_stored_hashes(etcd, etcd.facts(), services.clock)
        findings = (*backup_findings(facts), *check_server_token(spec, tls, etcd, facts), *_no_bundle_findings())
        return ClusterObservation(etcd=facts, findings=findings, surveys=(), nodes={}, unusable={})
    driver = distribution_of(spec.driver).for_cluster(spec)
    with closing(services.nodes(transport_spec)) as transport:
        if driver.backs_up_externally:
            return _observe_for_vendor_tool(
                inspect_nodes(transport, driver, run_id, pending, services.clock, is_urgent=is_urgent), driver, services
            )
        node_facts = query_nodes(
            transport,
            driver,
            run_id,
            pending,
            services.clock,
            cluster_id=spec.id,
            is_urgent=is_urgent,
            mark_abandoned=partial(with_abandoned, services.reader, spec),
        )
    if isinstance(node_facts, Pending):
        return node_facts
    node_findings = driver.findings(node_facts.surveys, node_facts.etcd, services.clock())
    renewal_hint = driver.controls(next(each for each in node_facts.surveys if each.etcd)).renewal_hint
    expiry = check_certificate_expiry(node_facts.surveys, renewal_hint, services.clock())
    reach = _wal_reach_findings(services, spec, node_facts.wal_reaches_s)
    findings = (*backup_findings(node_facts.etcd, through_nodes=True), *expiry, *reach, *node_findings)
    findings = tuple(with_update_advice(findings, spec, node_facts.surveys, node_facts.etcd))
    findings += tuple(unproved_findings(pending.unproved if pending else {}))
    saved_bytes = max((status.db_size for status in node_facts.etcd.statuses), default=0)
    if can_stream(services, spec, driver, node_facts.surveys):
        findings, saved_bytes = without_disk_need(findings, node_facts.surveys), 0
    unusable = unusable_nodes(node_facts.surveys, saved_bytes, driver.why_unusable)
    return ClusterObservation(
        etcd=node_facts.etcd,
        findings=findings,
        surveys=node_facts.surveys,
        nodes=node_facts.nodes,
        unusable=unusable,
        reports=node_facts.reports,
    )


def _wal_reach_findings(services: Services, spec: ClusterSpec, reaches_s: Sequence[int]) -> Iterator[Finding]:
    """A member of a group may have a schedule of its own too. Either one may be frequent enough."""
    if spec.continuous and capturing(services) == "idle":
        spec = spec.model_copy(update={"continuous": None})
    own = list(check_wal_reach(spec, reaches_s, services.clock()))
    if reaches_s and spec.group and (own or spec.schedule is None):  # only then is it worth reading all the specs
        member = spec.model_copy(update={"schedule": None})
        others = (each for each in services.clusters.readable()[0] if each.id != spec.id)
        member = with_effective_schedules([member, *others])[0]
        if member.schedule and not member.schedule.paused:
            return check_wal_reach(member, reaches_s, services.clock())
    return iter(own)


def _observe_for_vendor_tool(
    reports: Pending | NodeReports, driver: Distribution, services: Services
) -> Pending | ClusterObservation:
    if isinstance(reports, Pending):
        return reports
    if not reports.surveys:
        raise reports.no_response_error()
    usable = [survey.node for survey in reports.surveys if not driver.why_unusable(survey, 0)]
    findings = driver.findings(reports.surveys, reports.etcd, services.clock())
    return ClusterObservation(
        etcd=reports.etcd,
        findings=findings,
        surveys=reports.surveys,
        nodes={},
        unusable={},
        reports=reports,
        tool_host=usable[0] if usable else "",
    )


def etcd_of(services: Services, spec: ClusterSpec) -> EtcdCluster:
    return _connect(services, spec)[0]


def _connect(services: Services, spec: ClusterSpec) -> tuple[EtcdCluster, EtcdTls]:
    tls = services.credentials.etcd_tls(etcd_secret_name(spec))
    return services.etcd(cast("EtcdTransport | KubernetesTransport", spec.transport), tls), tls


def _no_bundle_findings() -> tuple[Finding, ...]:
    return (
        info(
            "no_secrets_bundle",
            "this transport connects only to etcd, so the nodes' certificates, keys and manifests are not backed up",
            "Keep them elsewhere, or use another transport: `ssh`, `ssm`, or `kubernetes` (`via: pod` or `exec`).",
        ),
    )
