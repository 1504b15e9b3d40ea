"""The first half of the Started state: collect facts about the nodes, their etcd members and the backup."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from datetime import datetime

from holdfast.adapters.transports.base import Transport, expedite
from holdfast.backup.member_doubts import find_members_gone_back, record_diagnosed_doubts
from holdfast.backup.preflight.abandoned import with_abandoned
from holdfast.backup.preflight.machines import untrusted_failures
from holdfast.backup.rules.corruption import (
    disputed_members,
    diverged_members,
    revision_to_compare,
    with_doubts,
)
from holdfast.backup.rules.member_doubts import add_doubt
from holdfast.catalogue.assessment import assessment_findings, read_assessments
from holdfast.catalogue.drill_history import failed_drill_of
from holdfast.catalogue.evidence import read_member_doubts
from holdfast.catalogue.plans import describe_backup
from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.catalogue.rules.falls import candidate_findings
from holdfast.catalogue.signing import load_signed
from holdfast.distributions import distribution_of
from holdfast.distributions.base import Distribution
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.formats.node_output.program_logs import read_logs
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec, SshTransport, SsmTransport
from holdfast.models.command import Command
from holdfast.models.etcd import EndpointFailure
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import NodeAnswers, RestoreFacts, StartedPoll
from holdfast.models.run import Pending
from holdfast.restore.diagnosis.diagnosis import diagnose_cluster, log_end
from holdfast.restore.diagnosis.rules.controls import is_loopback, peer_variables, probe_variables
from holdfast.restore.diagnosis.rules.emptied_data import YOUNG, is_restored_manually, loss_on_nodes
from holdfast.restore.diagnosis.silence import silence_error
from holdfast.restore.inspection.hashes import poll_hashes
from holdfast.restore.inspection.rules.membership import digests_in, listed_by_peers, peers_in
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.lost_data import live_sample
from holdfast.restore.plan.rules.edits.named_files import paths_to_find
from holdfast.restore.plan.rules.hosts.host_moves import map_hosts
from holdfast.restore.source.rules.copy_list import is_own_history
from holdfast.runs.choices import log_choice
from holdfast.runs.nodes.node_facts import NodeReports, begin_survey, inspect_nodes
from holdfast.runs.nodes.node_steps import MAX_ATTEMPTS, PollResult, new_step, parse_step_report, poll_short_steps
from holdfast.runs.rules.node_facts import main_etcd, stray_failures
from holdfast.runs.rules.node_failures import has_responded
from holdfast.runs.rules.restore_transport import require_restore_transport
from holdfast.runs.rules.waiting import next_wait
from holdfast.runs.services import Services

PHASE = "Started"
# Errors that rule out one backup, but not the others.
_UNUSABLE_BACKUP_CODES = (
    "backup_plan_changed",
    "backup_of_other_cluster",
    "backup_unknown",
    "manifest_invalid",
    "manifest_newer",
    "manifest_signature_invalid",
)


def transport_of(spec: ClusterSpec) -> SshTransport | SsmTransport:
    """Return the transport. Raises RefusedError `restore_needs_nodes` unless it is ssh or ssm."""
    return require_restore_transport(spec)


def observe_for_restore(
    services: Services,
    spec: ClusterSpec,
    run_id: str,
    poll: StartedPoll | None,
    backup: ChosenBackup | None,
    *,
    omit_backup_layout: bool = False,
    only_diagnoses: bool = False,
    skips_tool: bool = False,
    unreachable: tuple[EndpointFailure, ...] = (),
    lists_landmarks: bool = False,
    found: Pending | None = None,
    replaces_member: bool = False,
) -> StartedPoll | ObservedCluster:
    """Poll the nodes once. Unreachable nodes are listed in `failures`; this raises only if all are unreachable.

    A new host has no etcd yet, and so no layout (the member's URLs and file paths). It is inspected with the layout
    that the backup recorded for the node of the same name. The result includes that layout too, unless
    `omit_backup_layout` is set.

    If the caller `only_diagnoses`, neither several etcd clusters nor nodes that respond without a survey are an error.
    `skips_tool` saves opening etcd's image where etcd responds, and leaves `etcd_tool` and `tool_bumps` unset there.
    `unreachable` has the failures of the nodes that the same command has already given up on. `found` is the
    result of a `MachineSurvey`. If it has reports, they take the place of the survey. If the caller `replaces_member`,
    the members are compared even if that needs a scan.
    """
    driver = distribution_of(spec.driver).for_cluster(spec)
    transport_spec = transport_of(spec)
    now = services.clock()
    with closing(expedite(services.nodes(transport_spec))) as transport:
        surveyed = poll.survey_results if poll else None
        if poll is None or surveyed is None:
            pending = poll.nodes if poll else _first_poll(transport, run_id, now, unreachable, found)
            reports = inspect_nodes(
                transport,
                driver,
                run_id,
                pending,
                services.clock,
                contents=True,
                is_urgent=True,
                landmarks=lists_landmarks,
            )
            if isinstance(reports, Pending):
                return StartedPoll(wait_s=reports.wait_s, since=poll.since if poll else now, nodes=reports)
            if not reports.surveys and not (only_diagnoses and any(map(has_responded, reports.failures))):
                raise silence_error(services, spec, reports, backup)
            reports = with_abandoned(services.reader, spec, reports)
            surveyed = Pending(
                stage="told",
                wait_s=1,
                since=now,
                surveys=reports.surveys,
                etcds=reports.etcds,
                failures=reports.failures,
                machines=found.machines if found else {},
            )
            steps = tuple(new_step(survey.node, run_id, PHASE, "facts", now) for survey in reports.surveys)
            poll = StartedPoll(wait_s=1, since=now, survey_results=surveyed, steps=steps)
        surveys = {survey.node: survey for survey in _surveys_with_layout(surveyed, backup)}

        def command(node_name: str) -> Command:
            query = _facts_command(driver, surveys[node_name], surveyed, backup, skips_tool)
            if backup is None or not driver.planner.moves_hosts:
                return query
            return replace(query, values={**query.values, **_new_machine_values(driver, node_name, surveyed, backup)})

        if poll.hashing is None:
            polled = poll_short_steps(transport, poll.steps, command, services.clock, wait_for_node=False)
            poll = _with_facts(poll, polled, driver, surveys, surveyed, run_id, now)
            if poll.steps:
                return poll
        poll = poll_hashes(transport, driver, run_id, poll, surveyed, services.clock, is_routine=not replaces_member)
    if poll.steps:
        return poll
    answers = NodeAnswers(at=services.clock(), surveyed=surveyed, facts=poll.facts, failures=poll.failures)
    return observed_in(answers, None if omit_backup_layout else backup, tolerates_split=only_diagnoses)


def _with_facts(
    poll: StartedPoll,
    polled: PollResult,
    driver: Distribution,
    surveys: Mapping[str, NodeSurvey],
    surveyed: Pending,
    run_id: str,
    now: datetime,
) -> StartedPoll:
    """Add the facts that have arrived. The result's `steps` are those of the nodes that have yet to report."""
    facts, failures = dict(poll.facts), list(poll.failures)
    attempts = {step.node: step.attempt for step in poll.steps}
    for node_name, result in polled.done.items():
        try:
            report = parse_step_report(node_name, result, RestoreFacts)
            facts[node_name] = _with_logs_read(report, driver, surveys[node_name], surveyed)
        except TransientError as error:
            if attempts[node_name] < MAX_ATTEMPTS:
                retry = new_step(node_name, run_id, PHASE, "facts", now, attempt=attempts[node_name] + 1)
                polled.waiting.append(retry)
            else:
                failures.append(EndpointFailure.of(node_name, error))
        except HoldfastError as error:
            failures.append(EndpointFailure.of(node_name, error))
    failures += [EndpointFailure.of(node_name, error) for node_name, error in sorted(polled.failed.items())]
    wait_s = next_wait((now - poll.since).total_seconds())
    changes = {"wait_s": wait_s, "steps": tuple(polled.waiting), "facts": facts, "failures": tuple(failures)}
    return poll.model_copy(update=changes)


def _with_logs_read(facts: RestoreFacts, driver: Distribution, survey: NodeSurvey, surveyed: Pending) -> RestoreFacts:
    if facts.health is None:
        return facts
    responds = any(report.node == survey.node for report in surveyed.etcds)
    health = read_logs(facts.health, etcd_responds=responds, service_is_etcd=driver.controls(survey).service_is_etcd)
    return facts.model_copy(update={"health": health})


def _first_poll(
    transport: Transport, run_id: str, now: datetime, unreachable: tuple[EndpointFailure, ...], found: Pending | None
) -> Pending:
    if found and found.surveys:
        return found
    return begin_survey(transport, run_id, now, tuple(dict.fromkeys((*unreachable, *untrusted_failures(found)))))


def observed_in(answers: NodeAnswers, backup: ChosenBackup | None, *, tolerates_split: bool = False) -> ObservedCluster:
    """Interpret the nodes' answers. Hosts without etcd get their layout from `backup`."""
    observed = _observed_cluster(answers.surveyed, answers.facts, answers.failures, backup, tolerates_split)
    return replace(observed, answers=answers)


def _facts_command(
    driver: Distribution, survey: NodeSurvey, surveyed: Pending, backup: ChosenBackup | None, skips_tool: bool
) -> Command:
    """Have the node report its health along with its facts."""
    command = driver.restore_facts(survey)
    if not driver.planner.nodes_are_hosts:
        return command
    responds = any(each.node == survey.node for each in surveyed.etcds)
    before = backup.survey_of(survey.node) if backup else None
    more = probe_variables(driver.controls(survey), survey, responds, surveyed.surveys, before) | {"sums_wal": "1"}
    more |= peer_variables(driver.controls(survey), survey, surveyed, backup.surveys if backup else ())
    more["has_no_leader"] = "1" if _has_no_leader(surveyed) or _has_lost_its_etcd(survey, surveyed) else ""
    more["skips_tool"] = "1" if skips_tool and responds else ""  # the tool checks a stopped member's database
    more["reads_folders"] = "" if responds and _has_old_data(surveyed, backup) else "1"
    if survey.etcd and survey.etcd.wal_dir:
        more["wal_folder"] = survey.etcd.wal_dir
    if named := paths_to_find(backup.surveys if backup else ()):
        more["named_files"] = "\n".join(named)
    return replace(command, values={**command.values, **more}, is_query=True)


def _new_machine_values(driver: Distribution, node: str, surveyed: Pending, backup: ChosenBackup) -> dict[str, str]:
    """Have a machine that may take another's place look for etcd's image and data, and for the old machines."""
    members = tuple(member for each in surveyed.etcds for member in each.members)
    relocation = map_hosts(ObservedCluster(surveyed.surveys, {}, members=members), backup, ())
    move = next((each for each in relocation.moves if each.now.node == node), None)
    if move is None or not (move.is_moved or move.now.topology == "none"):
        return {}
    layout = driver.restore_facts(_with_layout(move.now, move.template)).values if move.now.topology == "none" else {}
    return {**layout, "former_urls": " ".join(relocation.outside_urls)}


def _has_old_data(surveyed: Pending, backup: ChosenBackup | None) -> bool:
    """Such a cluster has not just lost its data, so other data directories are not worth the time to read them."""
    has_new_id = backup and any(each.cluster_id != backup.manifest.source.etcd_cluster_id for each in surveyed.etcds)
    if has_new_id or is_restored_manually(surveyed.etcds):
        return False
    began = [each.contents.created_at if each.contents else None for each in surveyed.etcds]
    return all(each is not None and surveyed.since - each >= YOUNG for each in began)


def _has_no_leader(surveyed: Pending) -> bool:
    """Return whether every member is known to be stopped or without a leader. A failed query alone proves neither."""
    members = {each.node for each in surveyed.surveys if each.etcd}
    stopped = {each.endpoint for each in surveyed.failures if each.code == "node_etcd_not_running"}
    leaderless = {each.node for each in surveyed.etcds if each.status.leader_id == "0" and not each.status.is_sqlite}
    unknown = {each.endpoint for each in surveyed.failures} - {each.node for each in surveyed.surveys}
    if len(unknown) > len(members):  # they may have a quorum of their own
        return False
    return bool(members) and members <= stopped | leaderless


def _has_lost_its_etcd(survey: NodeSurvey, surveyed: Pending) -> bool:
    """Return whether the node's API server uses only the node's own member, and that is stopped."""
    if survey.etcd is None or survey.apiserver is None:
        return False
    servers, own_urls = survey.apiserver.etcd_servers, survey.etcd.client_urls
    is_stopped = any((each.endpoint, each.code) == (survey.node, "node_etcd_not_running") for each in surveyed.failures)
    return is_stopped and bool(servers) and all(is_loopback(each) or each in own_urls for each in servers)


def _surveys_with_layout(surveyed: Pending, backup: ChosenBackup | None) -> tuple[NodeSurvey, ...]:
    """Return the surveys, with the backup's layout for hosts that have no etcd."""
    recorded = {survey.node: survey for survey in (backup.plan.surveys if backup and backup.plan else ())}
    return tuple(
        survey if survey.etcd or survey.node not in recorded else _with_layout(survey, recorded[survey.node])
        for survey in surveyed.surveys
    )


def _with_layout(survey: NodeSurvey, recorded: NodeSurvey) -> NodeSurvey:
    """Combine the backup's layout with the host's tools, free space and clock."""
    layout_fields = ("topology", "etcd", "apiserver", "kubernetes_version")
    changes = {name: getattr(recorded, name) for name in layout_fields}
    return survey.model_copy(update=changes | {"static_pod_path": survey.static_pod_path or recorded.static_pod_path})


def _observed_cluster(
    surveyed: Pending,
    facts: dict[str, RestoreFacts],
    failures: tuple[EndpointFailure, ...],
    backup: ChosenBackup | None,
    tolerates_split: bool,
) -> ObservedCluster:
    etcds, failures = surveyed.etcds, (*surveyed.failures, *failures)
    if tolerates_split:
        etcds, failures = main_etcd(etcds), (*failures, *stray_failures(etcds))
    reports = NodeReports(surveyed.surveys, etcds, failures, ())
    etcd = reports.etcd if reports.nodes else None
    if etcd is None:
        failures = (*failures, *stray_failures(etcds))
    members = (etcd.members if etcd else ()) or listed_by_peers(etcd, peers_in(facts))
    etcd = etcd.model_copy(update={"members": members, "digests": digests_in(facts, reports.nodes)}) if etcd else None
    return ObservedCluster(
        surveys=_surveys_with_layout(surveyed, backup),
        reported=surveyed.surveys,
        facts=facts,
        etcd=etcd,
        members=members,
        nodes=reports.nodes,
        failures=etcd.failures if etcd else failures,
        etcds=surveyed.etcds,
        contents={each.status.member_id: each.contents for each in main_etcd(etcds) if each.contents},
    )


def with_diagnosis(
    services: Services, spec: ClusterSpec, observed: ObservedCluster, ranked: Sequence[BackupAssessment] | None = None
) -> ObservedCluster:
    """Compare the members with the backups (`ranked`, if already read), to find out whether the data is lost."""
    now = services.clock()
    if ranked is None:
        ranked = read_assessments(services.reader, spec.id, now)
    observed = _with_member_doubts(services, observed, [each.entry for each in ranked])
    loss = diagnose_cluster(services.reader, spec, ranked, live_sample(observed, now), services=services)
    regular = (each.entry for each in ranked if is_own_history(each) and not each.entry.emergency)
    observed = replace(observed, backed_up_at=max((each.taken_at for each in regular), default=None))
    loss = loss or loss_on_nodes(observed, spec.id, now, ranked)
    is_healthy = observed.voters().has_quorum and loss is None
    candidates = candidate_findings(
        ranked, now, lambda: None if loss else log_end(services, spec), is_healthy=is_healthy
    )
    return replace(observed, lost_data=loss, candidates=candidates)


def _with_member_doubts(
    services: Services, observed: ObservedCluster, entries: Sequence[BackupEntry]
) -> ObservedCluster:
    """Add what is known against the members, and store what is new: the witnesses may be gone by the next time."""
    stored, etcd = read_member_doubts(services.reader, entries), observed.etcd
    if etcd is None:
        return replace(observed, doubts=stored)
    revision = revision_to_compare(etcd.statuses)

    def named(ids: Collection[str]) -> dict[str, str]:
        statuses = (each for each in etcd.statuses if each.member_id in ids)
        return {observed.nodes.get(each.member_id, each.endpoint): each.member_id for each in statuses}

    doubts = stored
    if diverged_members(etcd) or disputed_members(etcd):
        doubts = add_doubt(doubts, named(find_members_gone_back(services.reader, etcd, entries)), "outvoted", revision)
    judged, remaining = with_doubts(etcd, doubts) if doubts else (etcd, doubts)
    doubts = add_doubt(doubts, named(diverged_members(judged)), "outvoted", revision)
    if not any(doubt.contradiction == "outvoted" for doubt in doubts):  # to differ from such a member is no evidence
        doubts = add_doubt(doubts, named(disputed_members(judged)), "disputed", revision)
    record_diagnosed_doubts(services, entries, stored, doubts)
    return replace(observed, etcd=judged, doubts=remaining)


def load_chosen_backup(services: Services, cluster_id: str, backup_id: str) -> ChosenBackup:
    """Load a backup for a restore, verifying the manifest's signature first.

    Raises PermanentError `backup_unknown`, and the same errors as `load_signed`.
    """
    backup = describe_backup(services.reader, load_signed(services, cluster_id, backup_id))
    return replace(backup, failed_drill=failed_drill_of(services.reader, cluster_id, backup_id, services.clock()))


def load_backup_for_plan(services: Services, cluster_id: str, backup_id: str) -> ChosenBackup:
    """Like `load_chosen_backup`, but also compare the backup with the cluster's others."""
    backup = load_chosen_backup(services, cluster_id, backup_id)
    if backup.point:
        return backup
    return replace(backup, assessment=assessment_findings(services.reader, cluster_id, backup_id, services.clock()))


def newest_backup_for_node(services: Services, cluster_id: str, node: str) -> ChosenBackup | None:
    """Return the newest backup that has the node's files, or None. Unverified and misdated ones come last."""
    ranked = read_assessments(services.reader, cluster_id, services.clock(), drills=False)
    candidates = [each for each in ranked if each.entry.state not in ("unsealed", "damaged")]
    # A loss of data says nothing against the node's files, and an older backup may have outdated keys.
    candidates.sort(key=lambda each: (not each.is_usable, not each.entry.is_witness, each.has("future_dated")))
    return load_first_usable(
        services, candidates, lambda backup: bool(backup.has_keys and backup.bundle_of(node) and backup.survey_of(node))
    )


def load_first_usable(
    services: Services, candidates: Iterable[BackupAssessment], fits: Callable[[ChosenBackup], bool]
) -> ChosenBackup | None:
    """Return the first backup that `fits`, skipping those whose manifest, signature or plan is unusable."""
    for assessment in candidates:
        try:
            backup = load_chosen_backup(services, assessment.entry.cluster_id, assessment.backup_id)
        except PermanentError as error:
            if error.code not in _UNUSABLE_BACKUP_CODES:
                raise
            log_choice("backup with the nodes' files", [f"{assessment.backup_id}: passed over: {error.message}"])
            continue
        is_suitable = fits(backup)
        reason = "chosen" if is_suitable else "passed over: it lacks files, or the cluster was not healthy"
        log_choice("backup with the nodes' files", [f"{assessment.backup_id}: {reason}"])
        if is_suitable:
            return backup
    return None
