"""`holdfast csr list`: pending kubelet certificate requests, and whether a run would approve each one."""

from collections.abc import Callable
from contextlib import closing

from holdfast.adapters.transports.base import Transport
from holdfast.backup.preflight.machines import find_machines
from holdfast.distributions import ALL
from holdfast.distributions.base import CertificateRequests
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.csr import CsrPage, CsrReport, Verdict
from holdfast.models.run import Pending
from holdfast.restore.plan.rules.member_planner import csrs_unsupported_error
from holdfast.runs.nodes.host_query import query_host
from holdfast.runs.nodes.node_steps import parse_step_report
from holdfast.runs.rules.restore_transport import require_restore_transport
from holdfast.runs.services import Services


def require_csr_support(spec: ClusterSpec) -> None:
    """Raise RefusedError `mode_unsupported` if the distribution's certificate requests need no approval."""
    _csrs(spec)


def _csrs(spec: ClusterSpec) -> CertificateRequests:
    csrs = next((each.csrs for each in ALL if each.name == spec.driver), None)
    if csrs is None:
        raise csrs_unsupported_error(spec)
    return csrs


def inspect_csrs(
    services: Services,
    spec: ClusterSpec,
    query_id: str,
    *,
    expected_nodes: frozenset[str] = frozenset(),
    wait: Callable[[Pending], None],
) -> CsrReport:
    """List the requests through the first control-plane host that responds, or raise the last host's error.

    This changes nothing, and calls `wait` between polls. `expected_nodes` lists new nodes that are expected to send
    requests.
    """
    csrs = _csrs(spec)
    spec, _ = find_machines(services, spec, wait)
    with closing(services.nodes(require_restore_transport(spec))) as transport:
        last_error: HoldfastError | None = None
        for host in transport.nodes:
            try:
                return _CsrPager(services, csrs, transport, host, query_id, wait).report(expected_nodes)
            except HoldfastError as error:
                last_error = error
    if last_error is None:
        raise RefusedError("restore_needs_nodes", f"{spec.id} has no nodes configured")
    raise last_error


class _CsrPager:
    def __init__(
        self,
        services: Services,
        csrs: CertificateRequests,
        transport: Transport,
        host: str,
        query_id: str,
        wait: Callable[[Pending], None],
    ) -> None:
        self._services, self._csrs, self._transport, self._host = services, csrs, transport, host
        self._query_id, self._wait = query_id, wait

    def report(self, new_nodes: frozenset[str]) -> CsrReport:
        """Read all pages. Requests that are added or removed in the meantime may be missed."""
        verdicts: list[Verdict] = []
        after, number = "", 0
        while True:
            number += 1
            page = self._page(after, number)
            verdicts += self._csrs.verdicts(page, new_nodes)
            if not page.next or page.next <= after:
                return CsrReport(
                    host=self._host,
                    requests=tuple(each for each in verdicts if each.action != "ignore"),
                    not_ready=page.not_ready,
                    not_ready_count=page.not_ready_count,
                )
            after = page.next

    def _page(self, after: str, number: int) -> CsrPage:
        result = query_host(
            self._transport,
            self._host,
            self._csrs.page(after),
            query_id=self._query_id,
            name="csrs",
            number=number,
            clock=self._services.clock,
            wait=self._wait,
        )
        return parse_step_report(self._host, result, CsrPage)
