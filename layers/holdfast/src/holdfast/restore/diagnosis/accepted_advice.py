"""Let a verdict print only a restore that the planner accepts, by planning it from what the nodes have just reported.

A restore that follows other commands is not planned, because those change the situation. The diagnosis may not read
the continuous log, so a backup stands in for its point.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from holdfast.catalogue.listed_once import with_catalog_listed_once
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions import planner_of
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.health import AdvisedRestore, Diagnosis
from holdfast.models.plan import Finding, refuse
from holdfast.models.restore import ChangeRequest, NodeAnswers
from holdfast.models.restore_source import RestoreSource
from holdfast.models.run import Pending
from holdfast.restore.diagnosis.outage import inspect_hosts, with_outage
from holdfast.restore.diagnosis.rules.accepted_restore import (
    alternatives,
    is_about_the_data,
    with_accepted,
    with_refusal,
    without_move,
)
from holdfast.restore.diagnosis.rules.lost_machines import with_workers_listed
from holdfast.restore.diagnosis.silence import readable_unsigned_end
from holdfast.restore.inspection.observe import observed_in
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.inspection.stored_state import newest_with_files
from holdfast.restore.plan.rules.hosts.host_moves import map_hosts
from holdfast.restore.plan.rules.hosts.workers import (
    have_servers_moved,
    new_endpoint,
    recorded_workers,
    unlisted_workers,
)
from holdfast.runs.services import Services


def diagnose_hosts(
    services: Services, spec: ClusterSpec, query_id: str, wait: Callable[[Pending], None], *, has_store: bool = True
) -> tuple[ObservedCluster, dict[str, ChosenBackup]]:
    """Like `inspect_hosts`, for a registered cluster. Without its store, no restore can be planned."""
    observed, files = inspect_hosts(services, spec, query_id, wait, skips_tool=True, is_registered=has_store)
    if not has_store:
        return observed, files
    return _with_accepted_advice(services, spec, observed), files


def _with_accepted_advice(services: Services, spec: ClusterSpec, observed: ObservedCluster) -> ObservedCluster:
    """Correct the options of the diagnosis's restore, or replace it with what blocks it. Raises nothing."""
    diagnosis, answers = observed.diagnosis, observed.answers
    if not (diagnosis and answers):
        return observed
    advised = diagnosis.commands[0].restore if diagnosis.commands else None
    if not (advised or diagnosis.move):
        return observed
    services, spec = with_catalog_listed_once(services, spec.id), spec.with_instances(answers.surveyed.machines)
    refusal_of = partial(_refusal, services, spec, _with_tools(answers))
    try:
        if advised:
            diagnosis = _with_accepted_restore(diagnosis, spec, advised, refusal_of)
        elif diagnosis.move and (refusal := refusal_of(diagnosis.move)):
            diagnosis = without_move(diagnosis, spec.id, refusal)
        diagnosis = _with_workers(services, spec, observed, diagnosis)
        diagnosis = _with_unsigned_end(services, spec, diagnosis)
    except HoldfastError:  # a run may read what the diagnosis cannot
        return observed
    return replace(observed, diagnosis=diagnosis)


def _with_workers(services: Services, spec: ClusterSpec, observed: ObservedCluster, diagnosis: Diagnosis) -> Diagnosis:
    """If the advised restore gives the API another address, have the workers listed first."""
    advised = diagnosis.commands[0].restore if diagnosis.commands else None
    planner, listed = planner_of(spec.driver), spec.transport.node_names
    if not (advised and advised.new_hosts and (planner.moves_hosts or planner.readdresses_workers)):
        return diagnosis
    files = newest_with_files(services, spec)
    if files is None:
        return diagnosis
    if not (
        new_endpoint(map_hosts(observed, files, listed))
        if planner.moves_hosts
        else have_servers_moved(observed, files, listed)
    ):
        return diagnosis
    return with_workers_listed(diagnosis, spec, unlisted_workers(spec, recorded_workers(files)))


def _with_unsigned_end(services: Services, spec: ClusterSpec, diagnosis: Diagnosis) -> Diagnosis:
    advised = next((command.restore for command in diagnosis.commands if command.restore), None)
    end = readable_unsigned_end(services, spec) if advised else None
    if not (advised and end):
        return diagnosis
    return diagnosis.model_copy(update={"advice": f"{diagnosis.advice} {end.advice(new_hosts=advised.new_hosts)}"})


def _with_accepted_restore(
    diagnosis: Diagnosis,
    spec: ClusterSpec,
    advised: AdvisedRestore,
    refusal_of: Callable[[AdvisedRestore], Finding | None],
) -> Diagnosis:
    refusals = []
    for each in alternatives(advised, planner_of(spec.driver)):
        refusal = refusal_of(each)
        if refusal is None:
            return with_accepted(diagnosis, spec.id, each)
        refusals.append(refusal)
    return with_refusal(diagnosis, spec.id, refusals)


def _refusal(services: Services, spec: ClusterSpec, answers: NodeAnswers, advised: AdvisedRestore) -> Finding | None:
    # Loading the planner takes longer than inspecting a healthy cluster.
    from holdfast.restore.source.source_search import preview_source
    from holdfast.restore.stages.base import DryRun, Job
    from holdfast.restore.stages.runner import run_stages
    from holdfast.restore.started import PLANNING_STAGES

    mode = {"mode": "new-hosts"} if advised.new_hosts else {}
    named = {"cluster": spec.id, "backup": advised.backup or None, "allow": advised.allow}
    request = ChangeRequest.model_validate(named | mode)
    now, files = services.clock(), newest_with_files(services, spec)
    try:
        seen = with_outage(services, spec, observed_in(answers, files), files)
        source = None if advised.backup else preview_source(services, spec, request, seen, reads_log=False)
        is_point = source is not None and source.target is not None
        if is_point and files is None:
            return None
        if is_point and files:
            source = RestoreSource(kind="backup", backup=files.manifest.backup_id)
        dry_run = DryRun(lambda _: None, reads_snapshots=False, is_diagnosis=True)
        job = Job(services, request, "diagnosis", now, dry_run, known_spec=spec, planned_at=now, observed=seen)
        job.has_machines = True
        if source:
            job.choose(source)
        run_stages(PLANNING_STAGES, job)
    except RefusedError as error:
        return refuse(error.code, error.message, error.hint)
    refusals = (each for each in job.plan.findings if each.level == "refuse")
    return next((each for each in refusals if not (is_point and is_about_the_data(each))), None)


def _with_tools(answers: NodeAnswers) -> NodeAnswers:
    """A diagnosis does not open the image of a member that runs. Its tool has that member's version."""
    versions = {each.node: each.status.version for each in answers.surveyed.etcds}
    facts = {
        node: each.model_copy(update={"etcd_tool": each.etcd_tool or versions.get(node, "")})
        for node, each in answers.facts.items()
    }
    return answers.model_copy(update={"facts": facts})
