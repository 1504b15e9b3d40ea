"""Surveying a cluster's nodes and querying the etcd member on each."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime

from holdfast.adapters.transports.base import Transport, placement_of
from holdfast.common import node_scripts as scripts
from holdfast.distributions.base import Distribution
from holdfast.errors import HoldfastError, PermanentError, combine_errors
from holdfast.models.command import Command, CommandResult
from holdfast.models.etcd import EndpointFailure, EtcdFacts
from holdfast.models.node import EtcdLayout, NodeEtcd, NodeStep, NodeSurvey
from holdfast.models.run import Pending
from holdfast.runs.nodes.node_steps import PollResult, give_up_on_unreachable, new_step, poll_short_steps
from holdfast.runs.rules.node_facts import abandoned_error, main_etcd, merge_etcd_reports, without_stray_sqlite
from holdfast.runs.rules.waiting import next_wait

PHASE = "Started"
# The polling stage of `recheck_members`.
RECHECK = "recheck"
# A node's clock offset is accurate only to a few seconds.
_CLOCK_MARGIN_S = 10
# Error codes that indicate that etcd is not running on a node.
_STOPPED = frozenset(("node_etcd_not_running", "etcd_unreachable"))
# A member that is running but has lost its peers may time out.
_UNRESPONSIVE = _STOPPED | {"etcd_timeout"}


@dataclass(frozen=True)
class NodeReports:
    """The reports from the nodes. `failures` covers all polls; `errors` covers only the last poll."""

    surveys: tuple[NodeSurvey, ...]
    etcds: tuple[NodeEtcd, ...]
    failures: tuple[EndpointFailure, ...]
    errors: tuple[HoldfastError, ...]

    @property
    def etcd(self) -> EtcdFacts:
        return merge_etcd_reports(self.surveys, self.etcds, self.failures)

    @property
    def nodes(self) -> dict[str, str]:
        """Node names by member id, for the members that responded."""
        return {each.status.member_id: each.node for each in main_etcd(self.etcds)}

    def no_response_error(self, cluster_id: str = "ID") -> HoldfastError:
        """Return the error to raise if no node responded, or if etcd did not respond on any node."""
        reports = [(failure.code, failure.message) for failure in self.failures]
        hint = "Fix the problem on at least one node, then try again."
        error = combine_errors("no_node_answers", reports, list(self.errors), hint=hint)
        responding = {survey.node for survey in self.surveys}
        codes = {failure.code for failure in self.failures if failure.endpoint in responding}
        if not codes or not codes <= _UNRESPONSIVE:
            return error
        problem = "is not running" if codes <= _STOPPED else "does not respond"
        return type(error)(
            error.code,
            f"etcd {problem} on any node: {error.message}",
            hint=f"To restore it: holdfast restore plan {cluster_id}. If it is only restarting, try again in a minute.",
        )


@dataclass(frozen=True)
class NodeFacts:
    """The nodes' surveys and etcd's status. `nodes` maps member ids to node names."""

    surveys: tuple[NodeSurvey, ...]
    etcd: EtcdFacts
    nodes: dict[str, str]
    wal_reaches_s: tuple[int, ...] = ()  # those that are known
    reports: NodeReports | None = None  # what the above was made from


def query_nodes(
    transport: Transport,
    driver: Distribution,
    run_id: str,
    pending: Pending | None,
    clock: Callable[[], datetime],
    *,
    cluster_id: str = "ID",
    is_urgent: bool = False,
    mark_abandoned: Callable[[NodeReports], NodeReports] = lambda reports: reports,
) -> Pending | NodeFacts:
    """Poll the nodes once, and require at least one running etcd member. `cluster_id` is used in hints.

    Failed nodes are listed in `EtcdFacts.failures`. An error is raised only if all nodes fail.
    """
    reports = inspect_nodes(transport, driver, run_id, pending, clock, is_urgent=is_urgent, expiries=True)
    if isinstance(reports, Pending):
        return reports
    if not reports.surveys:
        raise reports.no_response_error(cluster_id)
    if not any(survey.etcd for survey in reports.surveys):
        nodes = ", ".join(f"{survey.node} ({survey.etcd_problem or survey.topology})" for survey in reports.surveys)
        raise PermanentError(
            "no_etcd_here",
            f"none of the nodes runs an etcd member: {nodes}",
            hint="In transport.nodes, list the hosts that run etcd (with external etcd, these are separate hosts). "
            f"If these nodes have lost their etcd: holdfast restore plan {cluster_id}",
        )
    if not reports.etcds:
        raise reports.no_response_error(cluster_id)
    reports = mark_abandoned(reports)
    if not reports.nodes and (abandonment := reports.etcds[0].abandoned):
        raise abandoned_error([report.node for report in reports.etcds], abandonment, cluster_id)
    reaches = tuple(each.wal_reach_s for each in reports.etcds if each.wal_reach_s)
    return NodeFacts(
        surveys=reports.surveys, etcd=reports.etcd, nodes=reports.nodes, wal_reaches_s=reaches, reports=reports
    )


def inspect_nodes(
    transport: Transport,
    driver: Distribution,
    run_id: str,
    pending: Pending | None,
    clock: Callable[[], datetime],
    *,
    contents: bool = False,
    is_urgent: bool = False,
    expiries: bool = False,
    landmarks: bool = False,
) -> Pending | NodeReports:
    """Poll once: survey the nodes to locate their certificates, then query the members.

    A node's failure is included in the result instead of being raised. With `contents`, the members also report what
    they hold, and with `expiries` the nodes report their certificates. If the query `is_urgent`, an unreachable node
    costs one connection timeout, and is not tried again. `landmarks` adds some objects' names to the contents.
    """
    pending = pending or begin_survey(transport, run_id, clock())
    asked = {name: "1" for name, is_asked in (("contents", contents), ("landmarks", landmarks)) if is_asked}
    if pending.stage == "survey":
        return _survey(transport, driver, run_id, pending, clock, asked=asked, is_urgent=is_urgent, expiries=expiries)
    return _query_members(transport, driver, pending, clock, asked=asked)


def begin_survey(
    transport: Transport, run_id: str, now: datetime, unreachable: tuple[EndpointFailure, ...] = ()
) -> Pending:
    """Return the first polling state of `inspect_nodes`. The nodes in `unreachable` are not tried."""
    skipped = {each.endpoint for each in unreachable}
    steps = tuple(new_step(node, run_id, PHASE, "survey", now) for node in transport.nodes if node not in skipped)
    return Pending(stage="survey", wait_s=1, since=now, steps=steps, failures=unreachable)


def recheck_members(
    transport: Transport,
    driver: Distribution,
    run_id: str,
    surveys: tuple[NodeSurvey, ...],
    surveyed_at: datetime,
    pending: Pending | None,
    clock: Callable[[], datetime],
) -> Pending | NodeReports | None:
    """Poll once: query the members of earlier `surveys`, none of which began before `surveyed_at`.

    Each node first checks that its survey still holds (node_scripts/unchanged.sh). Returns None unless all of them
    confirm that, and report either their member's status or that it does not respond. The caller then needs
    `inspect_nodes`.
    """
    if pending is None:
        steps = tuple(new_step(each.node, run_id, PHASE, RECHECK, clock()) for each in surveys)
        pending = Pending(stage=RECHECK, wait_s=1, since=clock(), steps=steps, surveys=surveys)
    guards = {each.node: _survey_guard(each, surveyed_at) for each in surveys}
    reports = _query_members(transport, driver, pending, clock, asked={}, guards=guards)
    if any(each.code not in _UNRESPONSIVE for each in reports.failures):
        return None
    return None if isinstance(reports, Pending) and any(each.misses for each in reports.steps) else reports


def _survey_guard(survey: NodeSurvey, surveyed_at: datetime) -> dict[str, str]:
    paths = dict.fromkeys(filter(None, (survey.static_pod_path, *survey.bundle_paths)))
    return {
        "surveyed_boot": survey.boot_id,
        "surveyed_at": str(int(surveyed_at.timestamp() + survey.clock_offset_s) - _CLOCK_MARGIN_S),
        "surveyed_paths": "\n".join(paths),
    }


def _survey(
    transport: Transport,
    driver: Distribution,
    run_id: str,
    pending: Pending,
    clock: Callable[[], datetime],
    *,
    asked: dict[str, str],
    is_urgent: bool,
    expiries: bool,
) -> Pending | NodeReports:
    command, now = replace(driver.survey(), is_query=True), clock()
    if expiries:
        command = replace(command, values={**command.values, "with_expiries": "1"})
    started = {step.node: step.since for step in pending.steps}

    def read(node: str, result: CommandResult) -> NodeSurvey:
        survey = driver.read_survey(node, result, asked_at=started[node], read_at=clock())
        survey = survey.model_copy(update=placement_of(transport, node))
        used = driver.expiring_certificates(survey)
        return survey.model_copy(update={"expiries": tuple(each for each in survey.expiries if each[0] in used)[:1]})

    polled = poll_short_steps(transport, pending.steps, lambda _node: command, clock, wait_for_node=False)
    if is_urgent:
        give_up_on_unreachable(polled, clock())
    surveys = _collect(polled, pending.surveys, read)
    failures = pending.failures + _failures(polled)
    if polled.waiting:
        return _next_pending(pending, polled, now, surveys=surveys, failures=failures)
    surveys = without_stray_sqlite(surveys, failures)
    members = tuple(survey for survey in surveys if survey.etcd)
    if not members:
        return NodeReports(surveys, (), failures, tuple(polled.failed.values()))
    if "exec" in transport.capabilities:
        return _exec_members(transport, driver, surveys, failures)
    steps = tuple(new_step(survey.node, run_id, PHASE, "etcd", now) for survey in members)
    next_stage = Pending(stage="etcd", wait_s=1, since=now, steps=steps, surveys=surveys, failures=failures)
    return _query_members(transport, driver, next_stage, clock, asked=asked)


def _query_members(
    transport: Transport,
    driver: Distribution,
    pending: Pending,
    clock: Callable[[], datetime],
    *,
    asked: dict[str, str],
    guards: Mapping[str, dict[str, str]] | None = None,
) -> Pending | NodeReports:
    now = clock()
    layouts = {survey.node: survey.etcd for survey in pending.surveys if survey.etcd}
    places = {
        survey.node: {"http_url": survey.etcd_http_url, "wal_folder": survey.etcd.wal_folder}
        for survey in pending.surveys
        if survey.etcd
    }

    def command(node: str) -> Command:
        query = replace(driver.etcd_facts(layouts[node]), is_query=True)
        if guards:
            query = replace(query, script=scripts.script("unchanged") + query.script)
        return replace(query, values={**query.values, **places[node], **asked, **(guards[node] if guards else {})})

    def read(node: str, result: CommandResult) -> NodeEtcd:
        return driver.read_etcd_facts(node, result, layouts[node])

    polled = poll_short_steps(transport, pending.steps, command, clock, wait_for_node=False)
    etcds = _collect(polled, pending.etcds, read)
    failures = pending.failures + _failures(polled)
    if polled.waiting:
        return _next_pending(pending, polled, now, etcds=etcds, failures=failures)
    return NodeReports(pending.surveys, etcds, failures, tuple(polled.failed.values()))


def _collect[T: (NodeSurvey, NodeEtcd)](
    polled: PollResult, previous: tuple[T, ...], read: Callable[[str, CommandResult], T]
) -> tuple[T, ...]:
    """Add this poll's results to the earlier ones, sorted by node. A node with unreadable output counts as failed."""
    reports = {each.node: each for each in previous}
    for node, result in polled.done.items():
        try:
            reports[node] = read(node, result)
        except HoldfastError as error:
            polled.failed[node] = error
    return tuple(reports[node] for node in sorted(reports))


def _exec_members(
    transport: Transport, driver: Distribution, surveys: tuple[NodeSurvey, ...], failures: tuple[EndpointFailure, ...]
) -> NodeReports:
    """Query the members synchronously with exec, which works in containers that have no shell."""
    etcds: list[NodeEtcd] = []
    polled = PollResult()
    for survey in surveys:
        if survey.etcd is None:
            continue
        try:
            etcds.append(_exec_member(transport, driver, survey.node, survey.etcd))
        except HoldfastError as error:
            polled.failed[survey.node] = error
    return NodeReports(surveys, tuple(etcds), failures + _failures(polled), tuple(polled.failed.values()))


def _exec_member(transport: Transport, driver: Distribution, node: str, layout: EtcdLayout) -> NodeEtcd:
    """Query one member. Stop if the status query fails, because each further query would time out too."""
    results: dict[str, CommandResult] = {}
    for name, argv in driver.etcd_exec(layout).items():
        results[name] = transport.exec(node, argv)
        if name == "status" and results[name].exit_code != 0:
            break
    return driver.read_etcd_exec(node, results, layout)


def _next_pending(pending: Pending, polled: PollResult, now: datetime, **changes: object) -> Pending:
    wait = next_wait((now - pending.since).total_seconds())
    steps: tuple[NodeStep, ...] = tuple(polled.waiting)
    return pending.model_copy(update={"steps": steps, "wait_s": wait, **changes})


def _failures(polled: PollResult) -> tuple[EndpointFailure, ...]:
    return tuple(EndpointFailure.of(node, error) for node, error in sorted(polled.failed.items()))
