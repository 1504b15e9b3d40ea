"""Gather what the diagnosis of an outage needs besides the nodes' reports (diagnosis/rules/diagnosis.py decides)."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace

from holdfast.backup.preflight.machines import FOR_DIAGNOSIS, left_out_notes
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.catalogue.rules.falls import backup_before_fall
from holdfast.catalogue.rules.restore_history import last_serial
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.restore import StartedPoll
from holdfast.models.restore_source import OwnHistory
from holdfast.models.run import Pending
from holdfast.restore.diagnosis.rules.changes import was_healthy
from holdfast.restore.diagnosis.rules.controls import NodeControls
from holdfast.restore.diagnosis.rules.deleted_objects import landmark_notes
from holdfast.restore.diagnosis.rules.diagnosis import OutageFacts, diagnose_outage, explain_diagnosis
from holdfast.restore.diagnosis.rules.emptied_data import is_restored_manually
from holdfast.restore.diagnosis.rules.newest_writes import NewestWrites
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.other_cluster import import_of_predecessor
from holdfast.restore.diagnosis.silence import diagnosing_silence
from holdfast.restore.inspection.newest_writes import read_newest_writes
from holdfast.restore.inspection.observe import (
    load_first_usable,
    newest_backup_for_node,
    observe_for_restore,
    with_diagnosis,
)
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, node_names
from holdfast.restore.inspection.serving import with_applications_checked
from holdfast.restore.inspection.stored_state import best_stored, newest_with_files, own_history
from holdfast.restore.plan.rules.checks.lost_data import live_sample
from holdfast.restore.plan.rules.hosts.differences import kubernetes_name
from holdfast.restore.plan.rules.members import nodes_without_files
from holdfast.restore.records.history import read_history
from holdfast.restore.source.rules.other_folders import explain_folders
from holdfast.restore.source.rules.source_plan import newest_of_own_history, predict_source
from holdfast.runs.choices import log_choice
from holdfast.runs.services import Services

# How many backups are searched for a healthy one.
_MAX_OLDER = 24


def inspect_hosts(
    services: Services,
    spec: ClusterSpec,
    query_id: str,
    wait: Callable[[Pending], None],
    *,
    skips_tool: bool = False,
    is_registered: bool = True,
) -> tuple[ObservedCluster, dict[str, ChosenBackup]]:
    """Poll the nodes to the end, and diagnose the cluster. Also return a backup for each node that lost its files."""
    # Read them first: a backup that finishes during the survey would seem to be ahead of the cluster.
    ranked = read_assessments(services.reader, spec.id, services.clock())
    spec, found = diagnosing_silence(FOR_DIAGNOSIS, services, spec).run(services, spec, wait)
    files = _files(services, spec, ranked)

    def poll(state: StartedPoll | None) -> StartedPoll | ObservedCluster:
        return observe_for_restore(
            services,
            spec,
            query_id,
            state,
            files,
            omit_backup_layout=True,
            only_diagnoses=True,
            skips_tool=skips_tool,
            lists_landmarks=files is not None,
            found=found,
        )

    observed = poll(None)
    while isinstance(observed, StartedPoll):
        wait(observed.pending)
        observed = poll(observed)
    template = files if distribution_of(spec.driver).planner.moves_hosts else None  # as a replacement would choose
    newest = {
        node: newest_backup_for_node(services, spec.id, node) or template
        for node in nodes_without_files(spec, observed)
    }
    writes = read_newest_writes(services, spec, observed, query_id, wait)
    observed = _diagnose(services, spec, observed, ranked, files, is_registered=is_registered, writes=writes)
    observed = _with_deletions(observed, files)
    observed = with_applications_checked(services, spec, with_notes(observed, left_out_notes(found)), query_id, wait)
    return observed, {node: backup for node, backup in newest.items() if backup}


def _with_deletions(observed: ObservedCluster, backup: ChosenBackup | None) -> ObservedCluster:
    """A cluster that has lost its data or its quorum needs another cure than a restore of objects."""
    if not (backup and backup.verified and observed.voters().has_quorum) or observed.lost_data:
        return observed
    running = {each.cluster_uid for each in observed.contents.values()}
    if backup.manifest.imported and backup.cluster_uid not in running:
        return observed
    retired = set(map(kubernetes_name, backup.surveys)).difference(map(kubernetes_name, observed.surveys))
    notes = landmark_notes(backup.manifest.cluster_id, backup.verified.database, observed.contents.values(), retired)
    return with_notes(observed, notes)


def with_notes(observed: ObservedCluster, notes: Iterable[str]) -> ObservedCluster:
    diagnosis = observed.diagnosis
    if diagnosis is None:
        return observed
    return replace(observed, diagnosis=diagnosis.model_copy(update={"notes": (*diagnosis.notes, *notes)}))


def with_outage(
    services: Services, spec: ClusterSpec, observed: ObservedCluster, files: ChosenBackup | None = None
) -> ObservedCluster:
    """Add the diagnosis. `files` is the result of `newest_with_files`, if the caller has it."""
    ranked = read_assessments(services.reader, spec.id, services.clock())
    files = _files(services, spec, ranked, files) if _reaches_hosts(spec) else None
    return _diagnose(services, spec, observed, ranked, files)


def _reaches_hosts(spec: ClusterSpec) -> bool:
    return spec.transport.can_restore and distribution_of(spec.driver).planner.nodes_are_hosts


def _diagnose(
    services: Services,
    spec: ClusterSpec,
    observed: ObservedCluster,
    ranked: Sequence[BackupAssessment],
    files: ChosenBackup | None,
    *,
    is_registered: bool = True,
    writes: Mapping[str, NewestWrites] | None = None,
) -> ObservedCluster:
    now = services.clock()
    observed = with_diagnosis(services, spec, observed, ranked)
    is_serving = observed.voters().has_quorum and observed.lost_data is None
    live = live_sample(observed, now)
    facts = OutageFacts(
        spec,
        observed,
        stored=None if is_serving else best_stored(services, spec, ranked, observed),
        before_fall=backup_before_fall(ranked, live.keys if live else None),
        is_registered=is_registered,
        newest_writes=writes or {},
    )
    if _reaches_hosts(spec):
        facts = _with_hosts(services, facts, ranked, files)
    diagnosis = diagnose_outage(facts)
    log_choice(f"{spec.id}: other data directories", explain_folders(observed))
    log_choice(f"{spec.id}: diagnosis", explain_diagnosis(diagnosis))
    return replace(observed, diagnosis=diagnosis)


def _with_hosts(
    services: Services, facts: OutageFacts, ranked: Sequence[BackupAssessment], files: ChosenBackup | None
) -> OutageFacts:
    spec, observed, now = facts.spec, facts.observed, services.clock()
    driver, names = distribution_of(spec.driver), node_names(spec, observed)
    history = OwnHistory()
    if len(observed.nodes) < len(names) or facts.stored:
        history = own_history(services, spec.id, ranked, facts.stored.revision if facts.stored else 0, observed.surveys)

    def controls(name: str) -> NodeControls:
        current = next((each for each in observed.reported_surveys if each.node == name), None)
        known = [each for each in (current, files.survey_of(name) if files else None) if each]
        survey = next((each for each in known if each.etcd), next(iter(known), None))
        return driver.controls(survey) if survey else NodeControls()

    nodes = tuple(InspectedNode(name, observed, files, controls(name), history, now) for name in names)
    newest = newest_of_own_history(ranked)
    if is_restored_manually(observed.etcds):
        observed = replace(observed, last_restore=last_serial(read_history(services.reader, spec.id)))
    return replace(
        facts,
        observed=observed,
        nodes=nodes,
        predecessor=import_of_predecessor(observed, ranked),
        restores_new_hosts="new-hosts" in driver.planner.modes,
        can_move=driver.planner.moves_hosts and files is not None,
        copies_files=driver.planner.moves_hosts,
        restores_own_data=predict_source(driver.planner, observed, history).source is not None,
        buckets=services.buckets(spec.id) if any(node.health.faults for node in nodes) else facts.buckets,
        # An older etcd cannot raise the revision in a restore.
        stored_revision=newest.entry.revision if newest and not newest.entry.next_restore else 0,
    )


def _files(
    services: Services, spec: ClusterSpec, ranked: Sequence[BackupAssessment], newest: ChosenBackup | None = None
) -> ChosenBackup | None:
    """Return the last healthy backup that has the nodes' files, or else the `newest` that has them.

    A caller who may not check signatures still gets a diagnosis, in which lost files can go unnoticed.
    """
    try:
        newest = newest or newest_with_files(services, spec, ranked)
        if newest is None or was_healthy(newest):
            return newest
        older = [each for each in ranked if each.is_usable and each.backup_id < newest.manifest.backup_id]
        healthy = load_first_usable(
            services,
            older[:_MAX_OLDER],
            lambda each: each.has_keys and not each.manifest.imported and was_healthy(each),
        )
        return healthy or newest
    except HoldfastError as error:
        if not error.code.startswith("signing_"):
            raise
        return None
