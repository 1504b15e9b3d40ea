"""The last stage of a backup's preflight: ask the nodes what a restore would ask (restore/plan/rules/rehearsal.py)."""

from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace

from holdfast.backup.preflight.observe import ClusterObservation, observe_cluster
from holdfast.backup.rules.backup_plan import plan_backup
from holdfast.common.naming import backup_id, run_id
from holdfast.distributions import distribution_of
from holdfast.distributions.base import Distribution
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.command import Command
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, info
from holdfast.models.restore import RestoreFacts
from holdfast.models.run import Pending
from holdfast.restore.plan.rules.rehearsal import rehearse
from holdfast.runs.nodes.node_facts import PHASE
from holdfast.runs.nodes.node_steps import new_step, parse_step_report, poll_short_steps
from holdfast.runs.rules.restore_transport import require_restore_transport
from holdfast.runs.rules.waiting import next_wait
from holdfast.runs.services import Services

_STAGE = "facts"


def observe_and_rehearse(
    services: Services,
    spec: ClusterSpec,
    query_id: str,
    pending: Pending | None,
    *,
    is_urgent: bool = False,
    is_due: Callable[[ClusterObservation], bool] = lambda _: True,
) -> Pending | ClusterObservation:
    """Like `observe_cluster`, and add what would block a restore if a backup `is_due`."""
    is_last_stage = pending is not None and pending.stage == _STAGE
    # Without steps, the earlier stage ends at once, with the reports that it has.
    earlier = pending.model_copy(update={"stage": "etcd", "steps": ()}) if pending and is_last_stage else pending
    observed = observe_cluster(services, spec, query_id, earlier, is_urgent=is_urgent)
    if isinstance(observed, Pending) or observed.reports is None or not spec.transport.can_restore:
        return observed
    driver, now = distribution_of(spec.driver).for_cluster(spec), services.clock()
    if not (driver.planner.modes and is_due(observed)) or any(each.level == "refuse" for each in observed.findings):
        return observed
    asked = {each.node: each for each in observed.surveys if each.topology != "none"}
    if pending is None or not is_last_stage:
        steps = tuple(new_step(node, query_id, PHASE, _STAGE, now) for node in asked)
        reports = {"surveys": observed.surveys, "etcds": observed.reports.etcds, "failures": observed.reports.failures}
        found = pending.model_dump(include={"machines", "unproved"}) if pending else {}
        pending = Pending(stage=_STAGE, wait_s=1, since=now, steps=steps).model_copy(update=reports | found)
    with closing(services.nodes(require_restore_transport(spec))) as transport:
        polled = poll_short_steps(
            transport, pending.steps, lambda node: _command(driver, asked[node]), services.clock, wait_for_node=False
        )
    facts = dict(pending.facts)
    for node, result in polled.done.items():
        with suppress(HoldfastError):  # the node is reported as unchecked
            facts[node] = parse_step_report(node, result, RestoreFacts).model_dump(mode="json")
    if polled.waiting:
        wait_s = next_wait((now - pending.since).total_seconds())
        return pending.model_copy(update={"steps": tuple(polled.waiting), "wait_s": wait_s, "facts": facts})
    known = {node: RestoreFacts.model_validate(each) for node, each in facts.items()}
    findings = _obstacles(services, spec, driver, observed, known)
    if unchecked := sorted(asked.keys() - known.keys()):
        text = f"what a restore needs could not be checked on {', '.join(unchecked)}"
        findings += (info("restore_unchecked", text, f"For the reason: holdfast restore plan {spec.id} latest"),)
    return replace(observed, findings=(*observed.findings, *findings))


def _command(driver: Distribution, survey: NodeSurvey) -> Command:
    """The survey has already read the certificates."""
    command = driver.restore_facts(survey)
    return replace(command, values={**command.values, "certificates": "", "is_rehearsal": "1"})


def _obstacles(
    services: Services,
    spec: ClusterSpec,
    driver: Distribution,
    observed: ClusterObservation,
    facts: dict[str, RestoreFacts],
) -> tuple[Finding, ...]:
    try:
        member = observed.choose()
    except RefusedError:  # there will be no backup to restore
        return ()
    now, etcd = services.clock(), observed.etcd
    backup = backup_id(now, "manual", spec.id)
    plan = plan_backup(
        spec,
        etcd,
        member,
        findings=observed.findings,
        surveys=observed.surveys,
        run_id=run_id(spec.id, backup),
        backup=backup,
        kind="manual",
        now=now,
        saves_pair=driver.snapshot_includes_bundle,
    )
    return tuple(rehearse(driver.planner, spec, plan, observed.surveys, facts, etcd, observed.nodes, now))
