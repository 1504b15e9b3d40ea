"""The connection from which a cluster's events are read. If a member fails, the next one takes over.

How each transport reaches etcd:

- `etcd`, and `kubernetes` with `via: port-forward`: like a backup.
- `ssh`: a port-forward, with the node's own etcd client certificate. The function holds its key in memory.
- `kubernetes` with `via: pod` or `exec`: the same, through one privileged pod per hour.
- `ssm`, or if port-forwarding fails: curl on the node reads etcd's JSON gateway and uploads the events, which the
  hourly roll-up removes.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, nullcontext
from datetime import datetime, timedelta

from holdfast.adapters.etcd.base import Changes, EtcdCluster, Watch
from holdfast.adapters.transports.base import Transport
from holdfast.backup.preflight.abandoned import refuse_abandoned
from holdfast.backup.preflight.observe import etcd_of
from holdfast.continuous.node_watch import NodeCommands, NodeWatch
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError, PermanentError, combine_errors
from holdfast.models.cluster import ClusterSpec, NodeTransport, node_transport
from holdfast.models.continuous import CaptureRoute
from holdfast.models.etcd import EtcdHead
from holdfast.models.node import NodeSurvey
from holdfast.runs.services import Services

# A restore abandons only members that have been unreachable. One that has responded this often is not checked again.
_UNBROKEN = timedelta(seconds=90)


class Source:
    """Connects on the first poll, and again after `close`. Credentials are read once, and again after a failure."""

    def __init__(self, services: Services, spec: ClusterSpec, sleep: Callable[[float], None] = time.sleep) -> None:
        self.spec = spec
        self.route: CaptureRoute | None = None
        self._services = services
        self._sleep = sleep
        self._members: _Endpoints | _Nodes | None = None
        self._watch: Watch | None = None
        self._open = ExitStack()
        self._last_seen: dict[str, datetime] = {}  # by member, unless its last poll failed

    def poll(self, first: int, route: CaptureRoute | None, previous_size: int = 0) -> Changes:
        """Poll as `Watch` does. `route` is the one that worked last. Raises an error only if every member fails."""
        errors: dict[str, HoldfastError] = {}
        for candidate in self._routes(self.route or route, errors):
            try:
                # The size of another member's database is no measure of the backlog.
                return self._poll(candidate, first, previous_size if route and route.member == candidate.member else 0)
            except HoldfastError as error:
                errors[candidate.member] = error
        failures = [(error.code, error.message) for error in errors.values()]
        hint = f"Fix the error shown for each member, then run: holdfast cluster check {self.spec.id}"
        raise combine_errors("etcd_no_endpoint_answers", failures, list(errors.values()), hint=hint)

    def close(self) -> None:
        self._watch = None
        self._open.close()
        if self._members is not None:
            self._members.close()

    def _routes(self, known: CaptureRoute | None, errors: dict[str, HoldfastError]) -> Iterator[CaptureRoute]:
        """Yield the known route, then every member's with fresh credentials, leaving the one that failed for last."""
        if known is not None and self._connected(known.member).serves(known):
            yield known
            self._disconnect()
        elif self.spec.transport.open_tags:
            self._disconnect()
        for member in sorted(self._connected().names, key=errors.__contains__):
            try:
                yield from self._connected().routes(member)
            except HoldfastError as error:
                errors[member] = error

    def _poll(self, route: CaptureRoute, first: int, previous_size: int) -> Changes:
        watch, self._watch = self._watch, None
        last_seen = self._last_seen.pop(route.member, None)
        # A port-forward replaces an error that passes through it with the cause.
        with self._open:
            watch = watch or self._open.enter_context(self._connected().watch(route))
            changes = watch.poll(first, self._services.clock, previous_size)
            self._check_member(route.member, changes.head, last_seen)
            kept = self._open.pop_all()
        self.route, self._watch, self._open = route, watch, kept
        return changes

    def _check_member(self, member: str, head: EtcdHead, last_seen: datetime | None) -> None:
        now = self._services.clock()
        if last_seen is None or now - last_seen > _UNBROKEN:
            refuse_abandoned(self._services.reader, self.spec.id, member, head)
        self._last_seen[member] = now

    def _disconnect(self) -> None:
        self.close()
        self._members = None

    def _with_machines(self, spec: ClusterSpec, member: str) -> ClusterSpec:
        """Find the tagged machines. That takes commands, unless the last backup vouches for `member`."""
        from holdfast.backup.preflight.machines import find_machines, list_tagged
        from holdfast.catalogue.last_plan import with_known_machines

        if member:
            known = with_known_machines(self._services, spec)
            tagged = list_tagged(self._services, spec)
            if known.transport.instances.get(member) in {each.instance for each in tagged}:
                return known
        spec, _ = find_machines(
            self._services, spec, lambda pending: self._sleep(pending.wait_s), lambda each: each.own
        )
        return spec

    def _connected(self, member: str = "") -> "_Endpoints | _Nodes":
        if self._members is None:
            services, spec = self._services, self.spec
            if spec.capture_transport is not None:
                spec = spec.model_copy(update={"transport": spec.capture_transport})
            if spec.transport.open_tags:
                spec = self._with_machines(spec, member)
            nodes = node_transport(spec.transport)
            self._members = _Nodes(services, spec, nodes, self._sleep) if nodes else _Endpoints(etcd_of(services, spec))
        return self._members


def script_route(survey: NodeSurvey) -> CaptureRoute:
    """The script calls etcd's HTTP API, so its URL takes the place of the client URLs."""
    layout = survey.etcd.model_copy(update={"client_urls": (survey.etcd_http_url,)}) if survey.etcd else None
    return CaptureRoute(member=survey.node, layout=layout, by_script=True)


class _Endpoints:
    """The members of a transport that connects to etcd."""

    def __init__(self, etcd: EtcdCluster) -> None:
        self._etcd = etcd
        self.names = etcd.endpoints

    def serves(self, route: CaptureRoute) -> bool:
        return route.member in self.names

    def routes(self, member: str) -> Iterator[CaptureRoute]:
        yield CaptureRoute(member=member)

    def watch(self, route: CaptureRoute) -> AbstractContextManager[Watch]:
        return self._etcd.watch(route.member)

    def close(self) -> None:
        """Do nothing: only a watch holds a connection."""


class _Nodes:
    """The members on nodes. A port-forward is much cheaper than a script, but sshd or RBAC may not allow one."""

    def __init__(
        self, services: Services, spec: ClusterSpec, transport: NodeTransport, sleep: Callable[[float], None]
    ) -> None:
        self._services, self._spec, self._sleep = services, spec, sleep
        self._transport: Transport = services.capture_nodes(transport)
        self._forwards = "port_forward" in self._transport.capabilities
        self._tunnels: dict[str, EtcdCluster] = {}

    @property
    def names(self) -> tuple[str, ...]:
        return self._transport.nodes

    def serves(self, route: CaptureRoute) -> bool:
        return route.member in self.names and (self._forwards or route.by_script)

    def routes(self, member: str) -> Iterator[CaptureRoute]:
        survey = self._commands(member).survey()
        if survey.etcd is None or survey.uses_sqlite:
            reason = "it uses SQLite" if survey.etcd else survey.etcd_problem or survey.topology
            raise PermanentError(
                "no_etcd_here",
                f"{member} has no etcd member to watch ({reason})",
                hint="List the hosts that run etcd in transport.nodes. Without etcd, use a frequent schedule instead.",
            )
        if self._forwards:
            yield CaptureRoute(member=member, layout=survey.etcd)
        yield script_route(survey)

    def watch(self, route: CaptureRoute) -> AbstractContextManager[Watch]:
        node, layout = route.member, route.layout
        if layout is None:
            raise TypeError(f"the route to {node} has no layout")
        if route.by_script:
            return nullcontext(NodeWatch(self._commands(node), self._spec.id, layout))
        if node not in self._tunnels:
            self._tunnels[node] = self._services.etcd_tunnel(self._transport, node, layout)
        return self._tunnels[node].watch(layout.client_urls[0])

    def close(self) -> None:
        self._transport.close()

    def _commands(self, node: str) -> NodeCommands:
        driver = distribution_of(self._spec.driver).for_cluster(self._spec)
        return NodeCommands(self._services, self._transport, driver, node, self._sleep)
