"""The search for the source of a restore that names none (restore/source/rules/copy_choice.py decides).

The nodes' databases and write-ahead logs are uploaded, the logs are replayed, and the newest result is verified by a
run of the backup state machine. If it is not sound, the next one is tried, and then what is stored. After that, the
restore is planned like one that names its backup.
"""

from collections.abc import Callable, Collection, Iterator
from functools import partial

from holdfast.backup.rules.backup_plan import raise_if_refused
from holdfast.backup.rules.corruption import has_unequal_members
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.rules.assessment import choose_latest
from holdfast.common.naming import backup_id, run_id
from holdfast.common.text.advised_restore import advised_restore
from holdfast.common.text.name_lists import join_by_cause
from holdfast.distributions import planner_of
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.data_copy import DataCopy
from holdfast.models.plan import Finding
from holdfast.models.restore import ChangeRequest, ChangeRun, StartedPoll
from holdfast.models.restore_source import NodeCopy, RestoreSource, SourceSearch
from holdfast.models.run import BackupRequest, Pending, Progress
from holdfast.restore.diagnosis.outage import with_outage
from holdfast.restore.diagnosis.rules.plan_findings import TWO_HISTORIES, check_repairs, cure_hint
from holdfast.restore.inspection.observe import load_first_usable, observe_for_restore
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.inspection.stored_state import best_stored, newest_with_files, own_history
from holdfast.restore.plan.rules.checks.restore_findings import override_and_sort
from holdfast.restore.plan.rules.checks.restore_node_checks import (
    check_cluster_health,
    check_unfinished_restores,
    smallest_cures,
)
from holdfast.restore.plan.rules.restore_scope import gone_nodes
from holdfast.restore.records.run_state import LEASE_DURATION
from holdfast.restore.records.stored_copies import list_backup_copies
from holdfast.restore.source.divergence import with_divergence
from holdfast.restore.source.log_replay import is_running
from holdfast.restore.source.node_copies import begin_copies, seal_copy
from holdfast.restore.source.node_data import is_reading, is_uploading, poll_reading, seal_lost
from holdfast.restore.source.rules.copy_choice import choose_copy, explain_choice
from holdfast.restore.source.rules.copy_list import searched_copies
from holdfast.restore.source.rules.rivals import restore_command
from holdfast.restore.source.rules.source_plan import (
    assessment_problem,
    data_on_nodes,
    logs_on_nodes,
    may_pass_over_newer_data,
    newest_copy,
    other_histories,
    predict_source,
    reads_nodes,
    salvage_of,
    stored_alternative,
    unchosen_rescues,
    without_own_data,
)
from holdfast.restore.source.rules.wal_points import if_emptied_in_place, log_to_copy
from holdfast.runs.choices import log_choice
from holdfast.runs.following import none_if_run_unknown
from holdfast.runs.idempotency import start_once
from holdfast.runs.leases import take_lease
from holdfast.runs.rules.node_facts import stray_failures, without_abandoned
from holdfast.runs.rules.waiting import wait_in_restore
from holdfast.runs.services import Services

# The steps in a run's progress meanwhile.
SAVING, REPLAYING, VERIFYING = "saving-nodes", "replaying-logs", "verifying-nodes"
# How long to wait for a backup that took the lease before the verification could.
LEASE_RETRY_S = 15
# Of backups that were left unverified. The cluster is down meanwhile.
_MAX_VERIFICATIONS = 3


def observe_for_source(
    services: Services, spec: ClusterSpec, run: str, poll: StartedPoll | None, found: Pending | None = None
) -> StartedPoll | ObservedCluster:
    """Poll the nodes once. A node that has lost its manifests is searched where it had its data at the last backup."""
    observed = observe_for_restore(
        services, spec, f"{run}.source", poll, newest_with_files(services, spec), found=found
    )
    return observed if isinstance(observed, StartedPoll) else with_outage(services, spec, observed)


def poll_source(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    run: ChangeRun,
    poll: StartedPoll | None,
    on_observed: Callable[[ObservedCluster], None] = lambda _: None,
    machines: Pending | None = None,
) -> RestoreSource | StartedPoll:
    """Poll once. Raises RefusedError `cluster_healthy` or `no_emergency_snapshot`, or as `without_own_data`."""
    search = poll.search if poll else None
    if poll is None or (search and not search.has_begun):
        if verifying := _poll_unverified_backups(services, run, search):
            return _wait(services, run, verifying, VERIFYING, 2)
        search, poll = None, None
    if search is None:
        observed = observe_for_source(services, spec, run.run_id, poll, machines)
        if isinstance(observed, StartedPoll):
            return observed
        on_observed(observed)
        health = () if observed.lost_data else _health_findings(spec.id, observed)
        checks = (*check_unfinished_restores(observed), *check_repairs(observed, request), *health)
        raise_if_refused(override_and_sort(request.allow, checks))
        if request.backup_if_healthy and _is_serving(observed):
            return RestoreSource(kind="backup", backup=request.backup_if_healthy)
        search = _new_search(services, spec, observed, request.allow)
        if not reads_nodes(planner_of(spec.driver), observed):
            return with_divergence(services, spec, _vendor_or_stored(spec, request, observed, search), search)
        begin = partial(begin_copies, services, spec, run, observed)
        search = search.model_copy(
            update={"copies": begin(data_on_nodes(observed)), "logs": begin(logs_on_nodes(observed))}
        )
    if is_reading(search):
        take_lease(services, spec.id, run.run_id, LEASE_DURATION)
        step = SAVING if is_uploading(search) else REPLAYING
        search, wait_s = poll_reading(services, spec, run, search)
        return _wait(services, run, search, step, wait_s)
    best = newest_copy([each for each in search.copies if not each.problem])
    problems = (f"{copy.node}: passed over: {copy.problem}" for copy in search.copies if copy.problem)
    log_choice(f"{spec.id}: data on the nodes", problems)
    if may_pass_over_newer_data(search, best) and "no_emergency_snapshot" not in request.allow:
        raise _newer_data_error(search, best)
    if best is None:
        return _compared(services, spec, _fall_back(services, request, run, search), search, run)
    verified = _poll_verification(services, request, run, search, best)
    return verified if isinstance(verified, StartedPoll) else _compared(services, spec, verified, search, run)


def _compared(
    services: Services, spec: ClusterSpec, source: RestoreSource, search: SourceSearch, run: ChangeRun
) -> RestoreSource:
    """Add what was read of the nodes' data, and save whatever of it the source lacks."""
    source = source.model_copy(update={"copies": tuple(searched_copies(search))})
    stored = DataCopy(kind="backup", name="", condition="verified", revision=search.history.revision)
    chosen = next((each for each in source.copies if each.backup and each.backup == source.backup), stored)
    log_choice(f"{spec.id}: data on the nodes", explain_choice(source.copies, chosen))
    saved = {source.backup, source.saved, *seal_lost(services, run, search, choose_copy(source.copies, chosen))}
    copies = tuple(each if each.backup in saved else each.model_copy(update={"backup": None}) for each in source.copies)
    return with_divergence(services, spec, source.model_copy(update={"copies": copies}), search, run)


def _is_serving(observed: ObservedCluster) -> bool:
    """Return whether the cluster works. A fault of some nodes is no outage while the others serve the data."""
    diagnosis = observed.diagnosis
    if diagnosis is None:
        return False
    if diagnosis.cure in ("none", "restore_objects") or diagnosis.cause == "workload_down":
        return True
    if not observed.voters().has_quorum or observed.lost_data or diagnosis.cause in ("etcd_split", "quota_exceeded"):
        return False
    sound = [node for node in diagnosis.nodes if not node.faults]
    return len(sound) < len(diagnosis.nodes) and any(node.api_server.state == "ok" for node in sound)


def _health_findings(cluster_id: str, observed: ObservedCluster) -> Iterator[Finding]:
    for finding in check_cluster_health(observed):
        text = f"etcd is running ({observed.voters()}), so the cluster already has its newest data"
        hint = (
            f"{smallest_cures(cluster_id)} "
            f"To go back to an earlier state, name it: holdfast restore plan {cluster_id} latest"
        )
        if (diagnosis := observed.diagnosis) and diagnosis.cure != "none":
            if diagnosis.cause in TWO_HISTORIES:
                text = f"etcd is running ({observed.voters()})"
            text, hint = f"{text}. Diagnosis: {diagnosis.summary}", cure_hint(diagnosis, cluster_id)
        yield finding.model_copy(update={"text": text, "hint": hint})


def _poll_unverified_backups(services: Services, run: ChangeRun, search: SourceSearch | None) -> SourceSearch | None:
    """Have the backups verified that may be the newest state, one at a time. Return None once that is done.

    If a verification fails, the plan names its backup as lost.
    """
    now, tried = services.clock(), search.tried if search else ()

    def name(number: int) -> str:
        seed = f"before {run.run_id} {number}" if number > 1 else f"before {run.run_id}"
        return run_id(run.cluster_id, backup_id(run.started_at, "manual", seed))

    if search:
        view = none_if_run_unknown(lambda: services.executions.view(name(len(tried))))
        if is_running(view, now - (search.verifying_since or run.started_at)):
            return search
        take_lease(services, run.cluster_id, run.run_id, LEASE_DURATION)
    ranked = read_assessments(services.reader, run.cluster_id, now)
    ahead = choose_copy(list_backup_copies(services.reader, ranked)).copies
    unverified = (each.name for each in ahead if (each.condition, each.objection) == ("unread", "doubted"))
    due = next((each for each in unverified if each not in tried), None)
    if due is None or len(tried) >= _MAX_VERIFICATIONS:
        return None
    start_verification(services, run, name(len(tried) + 1), due)
    return SourceSearch(has_begun=False, tried=(*tried, due), verifying_since=now)


def start_verification(services: Services, run: ChangeRun, name: str, backup: str, *, urgent: bool = False) -> None:
    services.leases.release(run.cluster_id, run.run_id)  # the verification needs it
    request = BackupRequest(cluster=run.cluster_id, verify=backup, urgent=urgent)
    start_once(services.executions, name, request.model_dump_json(exclude_defaults=True))


def preview_source(
    services: Services, spec: ClusterSpec, request: ChangeRequest, observed: ObservedCluster, *, reads_log: bool = True
) -> RestoreSource:
    """Predict the source without reading any database. For the nodes' own data, `backup` is a stand-in."""
    search = _new_search(services, spec, observed, request.allow, reads_log=reads_log)
    if not reads_nodes(planner_of(spec.driver), observed):
        return _vendor_or_stored(spec, request, observed, search)
    predicted = predict_source(planner_of(spec.driver), observed, search.history)
    if predicted.source is None:
        stored = without_own_data(request, search.stored, (*predicted.rejected, *search.notes))
        return if_emptied_in_place(stored, search)
    ranked = read_assessments(services.reader, spec.id, services.clock())
    candidates = filter(None, (choose_latest(ranked).chosen, *(each for each in ranked if each.can_be_latest)))
    stand_in = load_first_usable(services, candidates, lambda _: True)
    if stand_in is None:
        hint = f"Start the run, which saves the nodes' data and shows its plan: {advised_restore(spec.id)}"
        raise PermanentError("no_verified_backup", f"a dry run needs a backup, and {spec.id} has none", hint=hint)
    return predicted.source.model_copy(
        update={
            "backup": stand_in.manifest.backup_id,
            "rejected": predicted.rejected,
            "alternatives": stored_alternative(spec.id, search.stored),
            "is_quorum_restore": request.quorum,
        }
    )


def _new_search(
    services: Services, spec: ClusterSpec, observed: ObservedCluster, allow: Collection[str], *, reads_log: bool = True
) -> SourceSearch:
    ranked = read_assessments(services.reader, spec.id, services.clock())
    stored = best_stored(services, spec, ranked, observed, reads_log=reads_log, allow=allow)
    history = own_history(services, spec.id, ranked, stored.revision if stored else 0, observed.surveys)
    is_split = bool(stray_failures(without_abandoned(observed.etcds))) or has_unequal_members(observed.etcd)
    return SourceSearch(
        history=history,
        stored=stored,
        is_split=is_split,
        has_logs=log_to_copy(observed) is not None,
        emptied_revision=max((each.status.revision for each in observed.etcds if observed.lost_data), default=0),
        gone=tuple(each.endpoint for each in gone_nodes(observed)),
        notes=() if stored else unchosen_rescues(ranked),
    )


def _vendor_or_stored(
    spec: ClusterSpec, request: ChangeRequest, observed: ObservedCluster, search: SourceSearch
) -> RestoreSource:
    planner = planner_of(spec.driver)
    predicted = predict_source(planner, observed, search.history)
    if predicted.source:
        return predicted.source.model_copy(update={"alternatives": stored_alternative(spec.id, search.stored)})
    source = without_own_data(request, search.stored, (*predicted.rejected, *search.notes))
    survivor = "" if observed.voters().has_quorum else planner.quorum_survivor(observed)
    if not survivor or predicted.rejected:
        return source
    unchecked = f"the data on {survivor}, which may be newer but is unchecked: holdfast restore run {spec.id} --quorum"
    return source.model_copy(update={"alternatives": (unchecked, *source.alternatives)})


def _rejected(search: SourceSearch) -> tuple[str, ...]:
    return (*(f"{each.node} {each.problem}" for each in search.copies if each.problem), *search.notes)


def _newer_data_error(search: SourceSearch, best: NodeCopy | None) -> RefusedError:
    chosen = f"the copy from {best.node}" if best else "any backup"
    nodes = {each.node for each in (*search.copies, *search.logs)}
    return RefusedError(
        "no_emergency_snapshot",
        f"the nodes may have newer data than {chosen}: {join_by_cause(_rejected(search), nodes)}",
        hint="Fix the cause and start the restore again, or copy the members' data directories and run holdfast "
        "snapshot salvage on them. To give that data up: --allow no_emergency_snapshot.",
    )


def _fall_back(services: Services, request: ChangeRequest, run: ChangeRun, search: SourceSearch) -> RestoreSource:
    source = if_emptied_in_place(without_own_data(request, search.stored, _rejected(search)), search)
    # A running member is saved by the ordinary emergency backup.
    newest = newest_copy([each for each in search.copies if not each.is_running and not each.is_damaged])
    return source.model_copy(update={"saved": seal_copy(services, run, newest) if newest else None})


def _poll_verification(
    services: Services, request: ChangeRequest, run: ChangeRun, search: SourceSearch, copy: NodeCopy
) -> RestoreSource | StartedPoll:
    cluster_id, now = run.cluster_id, services.clock()
    diverged = other_histories(search, copy)
    name = run_id(cluster_id, backup_id(run.started_at, "manual", f"verify {copy.backup_id} {search.attempt}"))
    if search.verifying_since is None:
        for each in (copy, *diverged):
            seal_copy(services, run, each)
        # The other histories are offered as alternatives, so they must be verified too.
        start_verification(services, run, name, copy.backup_id, urgent=not diverged)
        return _wait(services, run, search.model_copy(update={"verifying_since": now}), VERIFYING, 1)
    view = none_if_run_unknown(lambda: services.executions.view(name))
    waited = now - search.verifying_since
    if is_running(view, waited):
        return _wait(services, run, search, VERIFYING, wait_in_restore(waited.total_seconds()))
    ranked = read_assessments(services.reader, cluster_id, now)
    assessment = next((each for each in ranked if each.backup_id == copy.backup_id), None)
    search = search.model_copy(update={"verifying_since": None, "attempt": search.attempt + 1})
    if assessment is None or assessment.has("not_verified"):
        if view and view.error == "lease_held" and now - run.started_at < LEASE_DURATION:
            return _wait(services, run, search, VERIFYING, LEASE_RETRY_S)
        text = f"the data on {copy.node} was saved as {copy.backup_id}, but could not be verified"
        raise PermanentError(
            "backup_not_verified", text, hint=f"Find the cause, then try again: holdfast run show {name}"
        )
    if problem := assessment_problem(assessment):
        unsound = copy.model_copy(update={"problem": problem, "is_damaged": assessment.has("damaged")})
        copies = tuple(unsound if each == copy else each for each in search.copies)
        emptied = max(search.emptied_revision, 0 if unsound.is_damaged else copy.revision or 0)
        search = search.model_copy(update={"copies": copies, "emptied_revision": emptied})
        return _wait(services, run, search, VERIFYING, 0)
    others = (f"the separate etcd on {each.node}: {restore_command(cluster_id, each.backup_id)}" for each in diverged)
    return RestoreSource(
        kind="wal" if copy.state.salvage else "member" if copy.is_running else "file",
        node=copy.node,
        backup=copy.backup_id,
        revision=copy.revision or 0,
        rejected=_rejected(search),
        alternatives=(*others, *stored_alternative(cluster_id, search.stored)),
        saved=copy.backup_id,
        salvage=salvage_of(search, copy),
        folder=copy.folder,
        is_quorum_restore=request.quorum,
    )


def _wait(services: Services, run: ChangeRun, search: SourceSearch, step: str, seconds: int) -> StartedPoll:
    services.runs.progress(run.cluster_id, run.run_id, Progress(phase="Started", step=step))
    return StartedPoll(wait_s=seconds, since=run.started_at, search=search)
