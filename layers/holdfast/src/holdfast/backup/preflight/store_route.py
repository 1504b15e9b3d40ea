"""Have each node ask the cluster's stores for an object, as a backup would, because nodes have routes of their own."""

from collections.abc import Callable
from contextlib import closing, suppress

from holdfast.backup.preflight.observe import ClusterObservation
from holdfast.backup.rules.store_routes import RouteReport, judge_routes
from holdfast.common import node_scripts as scripts
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec, NodeTransport
from holdfast.models.command import Command
from holdfast.models.plan import Finding, info
from holdfast.models.run import Pending
from holdfast.runs.nodes.node_facts import PHASE
from holdfast.runs.nodes.node_steps import new_step, parse_step_report, poll_short_steps
from holdfast.runs.rules.waiting import next_wait
from holdfast.runs.services import Services

_STAGE = "store"
_URL_LIFETIME_S = 900
# curl waits 20 s for a connection and 60 s for a response.
_TIMEOUT_S = 180


def route_findings(
    services: Services,
    spec: ClusterSpec,
    transport_spec: NodeTransport,
    observed: ClusterObservation,
    check_id: str,
    wait: Callable[[Pending], None],
) -> tuple[Finding, ...]:
    """Probe from every node that a backup may use, calling `wait` between polls. Nothing is written to the store."""
    snapshot_nodes = {each.node for each in (observed.choose(), *observed.standbys())}
    bundle_nodes = {each.node for each in observed.surveys if each.bundle_paths}
    nodes, key, since = sorted(snapshot_nodes | bundle_nodes), f"{spec.id}/check/{check_id}.absent", services.clock()
    steps = tuple(new_step(node, check_id, PHASE, _STAGE, since) for node in nodes)
    reports: dict[str, RouteReport] = {}
    # The caller may lack the credentials to sign, and a node may not report. Those nodes are listed as unchecked.
    with suppress(HoldfastError), closing(services.nodes(transport_spec)) as transport:
        commands = {node: _command(services, key, has_bundle=node in bundle_nodes) for node in nodes}
        while steps:
            polled = poll_short_steps(transport, steps, commands.__getitem__, services.clock, wait_for_node=False)
            for node, result in polled.done.items():
                with suppress(HoldfastError):
                    reports[node] = parse_step_report(node, result, RouteReport)
            if steps := tuple(polled.waiting):
                wait_s = next_wait((services.clock() - since).total_seconds())
                wait(Pending(stage=_STAGE, wait_s=wait_s, since=since, steps=steps))
    findings = judge_routes(reports, snapshot_nodes)
    if unchecked := [node for node in nodes if node not in reports]:
        text = f"the route to the store could not be checked from {', '.join(unchecked)}"
        findings += (info("store_not_tried", text, f"To test it: holdfast backup run {spec.id} --wait"),)
    return findings


def _command(services: Services, key: str, *, has_bundle: bool) -> Command:
    urls = {"snapshots_url": services.grants.read_url(key, expires_s=_URL_LIFETIME_S)}
    if has_bundle:
        urls["secrets_url"] = services.secrets_grants.read_url(key, expires_s=_URL_LIFETIME_S)
    settings = services.grants.url_use(key)
    values = {"store_ca": settings.ca, "store_proxy": settings.proxy}
    return Command(scripts.script("common") + scripts.script("store_route"), values, urls, _TIMEOUT_S)
