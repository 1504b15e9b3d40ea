"""Ask one member on each side of a split for its newest writes."""

import logging
from collections.abc import Callable
from contextlib import closing

from holdfast.adapters.transports.base import expedite
from holdfast.common import node_scripts as node
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.command import Command
from holdfast.models.run import Pending
from holdfast.restore.diagnosis.rules.newest_writes import MAX_SORTED_BYTES, NewestWrites, query_variables
from holdfast.restore.inspection.observe import transport_of
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.runs.nodes.host_query import query_host
from holdfast.runs.nodes.node_steps import parse_step_report
from holdfast.runs.rules.node_facts import etcd_sides, stray_failures
from holdfast.runs.services import Services

_TIMEOUT_S = 20
_LOG = logging.getLogger(__name__)


def read_newest_writes(
    services: Services, spec: ClusterSpec, observed: ObservedCluster, query_id: str, wait: Callable[[Pending], None]
) -> dict[str, NewestWrites]:
    """Return the reports by node, or nothing if etcd is not split. A side that cannot be asked is left out."""
    if not stray_failures(observed.etcds):
        return {}
    found = {}
    with closing(expedite(services.nodes(transport_of(spec)))) as transport:
        for side in etcd_sides(observed.etcds):
            member = max(side, key=lambda report: report.status.revision)
            survey = observed.survey_of(member.node)
            if survey is None or member.status.db_size_in_use > MAX_SORTED_BYTES:
                continue
            command = Command(
                node.program("newest_writes"), query_variables(survey), timeout_s=_TIMEOUT_S, is_query=True
            )
            try:
                result = query_host(
                    transport, member.node, command, query_id=query_id, name="writes", clock=services.clock, wait=wait
                )
                found[member.node] = parse_step_report(member.node, result, NewestWrites)
            except HoldfastError as error:
                _LOG.info("skipping the newest writes on %s: %s", member.node, error.code)
    return found
