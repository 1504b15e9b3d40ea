"""Survey the machines under `transport.workers`, which Holdfast contacts only in a move to other machines."""

from contextlib import closing, suppress
from dataclasses import replace

from holdfast.adapters.transports.base import expedite
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common import node_scripts as node
from holdfast.common.timeouts import TIMEOUT_MARGIN_S
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError, TransientError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.command import Command
from holdfast.models.etcd import EndpointFailure
from holdfast.models.restore import ChangeRequest
from holdfast.models.restore_reports import WorkerApiReport
from holdfast.restore.inspection.observe import transport_of
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, Workers
from holdfast.restore.inspection.stored_state import newest_with_files
from holdfast.restore.plan.rules.hosts.workers import have_servers_moved, is_api_on_a_machine, recorded_workers
from holdfast.runs.nodes.node_steps import new_step, parse_step_report, poll_short_steps
from holdfast.runs.services import Services

# Each waits for up to ten seconds. The cluster is down meanwhile, so a worker that needs longer is left behind.
_MAX_POLLS = 3
# A few workers show which API server is in use, and one that is ready responds at once.
_MAX_ASKED, _READY_S = 5, 3


def observe_workers(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    backup: ChosenBackup | None,
    run_id: str,
    observed: ObservedCluster | None = None,
) -> Workers:
    """Survey them only if the run may give the API another address. A worker's failure is part of the result."""
    if backup is None:
        return Workers()
    workers, may_move_api = Workers(), _may_move_api(spec, request, backup, observed)
    if may_move_api:
        workers = Workers(recorded_workers(backup if backup.point else newest_with_files(services, spec) or backup))
        if spec.transport.listed_workers:
            workers = _survey(services, spec, run_id, dict(workers.recorded))
    failed = {failure.endpoint for failure in workers.failures}
    names = [worker.name for worker in spec.transport.listed_workers if worker.name not in failed]
    if names and request.restores_data and (may_move_api or request.mode == "new-hosts"):
        return replace(workers, ready_servers=_ready_servers(services, spec, run_id, names[:_MAX_ASKED]))
    return workers


def _ready_servers(services: Services, spec: ClusterSpec, run_id: str, names: list[str]) -> dict[str, str]:
    script, values = node.restore_script("worker_api"), {"limit_s": str(_READY_S)}
    command = Command(script, values, timeout_s=_READY_S + TIMEOUT_MARGIN_S, is_query=True)
    steps = tuple(new_step(name, run_id, "Started", "worker-api", services.clock()) for name in names)
    servers = {}
    with closing(expedite(services.nodes(transport_of(spec)))) as transport:
        for _ in range(_MAX_POLLS):
            polled = poll_short_steps(transport, steps, lambda _: command, services.clock, wait_for_node=False)
            steps = tuple(step for step in polled.waiting if step.node not in polled.missed)
            for name, result in polled.done.items():
                with suppress(HoldfastError):  # a worker that cannot tell is no evidence
                    servers[name] = parse_step_report(name, result, WorkerApiReport).ready_server
    return {name: server for name, server in sorted(servers.items()) if server}


def _may_move_api(
    spec: ClusterSpec, request: ChangeRequest, backup: ChosenBackup, observed: ObservedCluster | None
) -> bool:
    planner = distribution_of(spec.driver).planner
    if planner.readdresses_workers and observed:
        return request.restores_data and have_servers_moved(observed, backup, spec.transport.node_names)
    if not (planner.moves_hosts and (request.mode == "new-hosts" or request.replace)):
        return False
    return bool(request.api_address) or is_api_on_a_machine(backup.surveys)


def _survey(services: Services, spec: ClusterSpec, run_id: str, recorded: dict[str, str]) -> Workers:
    driver, began = distribution_of(spec.driver).for_cluster(spec), services.clock()
    steps = tuple(new_step(each.name, run_id, "Started", "survey", began) for each in spec.transport.listed_workers)
    surveys, errors = [], dict[str, HoldfastError]()
    with closing(expedite(services.nodes(transport_of(spec)))) as transport:
        for _ in range(_MAX_POLLS):
            polled = poll_short_steps(transport, steps, lambda _: driver.survey(), services.clock, wait_for_node=False)
            errors |= {**polled.failed, **polled.missed}
            steps = tuple(each for each in polled.waiting if each.node not in errors)
            for name, result in polled.done.items():
                try:
                    surveys.append(driver.read_survey(name, result, asked_at=began, read_at=services.clock()))
                except HoldfastError as error:
                    errors[name] = error
    errors |= {each.node: TransientError("node_step_timeout", f"{each.node}: the survey timed out") for each in steps}
    failures = tuple(EndpointFailure.of(name, error) for name, error in sorted(errors.items()))
    return Workers(recorded, tuple(sorted(surveys, key=lambda each: each.node)), failures)
