"""Stopping the node steps of a failed or aborted run, and removing their files."""

from contextlib import closing
from datetime import timedelta

from holdfast.adapters.transports.base import Transport
from holdfast.common.naming import step_key_prefix
from holdfast.errors import HoldfastError
from holdfast.models.cluster import node_transport
from holdfast.runs.run_spec import spec_of_run
from holdfast.runs.services import Services

# These errors mean that the run never reached a node, or that its nodes are no longer known.
_NOTHING_TO_STOP = ("run_unknown", "cluster_unknown")
# After this time, the remaining nodes are skipped. A call to an unresponsive node can take two minutes, and the Lambda
# function still needs time to clean up and report the outcome.
TIME_LIMIT = timedelta(seconds=60)


def stop_node_steps(services: Services, cluster_id: str, run_id: str) -> tuple[str, ...]:
    """Stop a run's steps and return warnings.

    A step that cannot be stopped now ends when it times out, or during the next run.
    """
    try:
        spec = spec_of_run(services, services.runs.get(cluster_id, run_id))
        transport_spec = node_transport(spec.transport)
        if transport_spec is None:
            return ()
        with closing(services.nodes(transport_spec)) as transport:
            return _stop(services, transport, step_key_prefix(run_id))
    except HoldfastError as error:
        return () if error.code in _NOTHING_TO_STOP else (f"could not stop the steps on the nodes: {error}",)


def _stop(services: Services, transport: Transport, step_prefix: str) -> tuple[str, ...]:
    """Stop the steps on each node, continuing after errors."""
    warnings: list[str] = []
    started = services.clock()
    for number, node in enumerate(transport.nodes):
        if services.clock() - started > TIME_LIMIT:
            rest = ", ".join(transport.nodes[number:])
            warnings.append(f"ran out of time before stopping the steps on {rest}")
            break
        try:
            transport.cancel(node, step_prefix)
        except HoldfastError as error:
            warnings.append(f"could not stop the steps on {node}: {error}")
    return tuple(warnings)
