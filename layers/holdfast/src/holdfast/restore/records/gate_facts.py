"""Gather the facts for restore/approvals/rules/gate.py from the run's record, the bucket and the nodes."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta

from pydantic import ValidationError

from holdfast.adapters.storage.base import ObjectReader
from holdfast.adapters.transports.base import Transport
from holdfast.catalogue.assessment import assessments_of
from holdfast.catalogue.catalog import find_backup, list_backups, newest_verified, scan_objects
from holdfast.catalogue.rules.assessment import verified_entries
from holdfast.catalogue.rules.catalog_key import catalog_prefix, is_restore_key, restore_key
from holdfast.common.naming import backup_prefix, parse_backup_id
from holdfast.common.schedules.freshness import CLOCK_SKEW
from holdfast.continuous.log import list_log
from holdfast.distributions.base import Distribution
from holdfast.errors import HoldfastError
from holdfast.models.data_copy import DataCopy
from holdfast.models.etcd import EndpointFailure
from holdfast.models.gate import Datastore
from holdfast.models.restore import RestorePlan
from holdfast.models.run import Pending, RunRecord
from holdfast.restore.approvals.rules.gate import (
    GateFacts,
    Inspection,
    Interruption,
    Stage,
    datastore_of,
    promises_newest_state,
)
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.restore_scope import returned_nodes
from holdfast.restore.records.history import read_history
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.rollback import is_step_finished
from holdfast.restore.records.step_states import PREPARATIONS, past_no_return
from holdfast.restore.records.stored_copies import list_backup_copies
from holdfast.runs.nodes.node_facts import NodeReports, inspect_nodes
from holdfast.runs.rules.node_facts import without_abandoned
from holdfast.runs.services import Services

# The names of the steps that stop the API servers, and how those of the steps that stop the datastore begin.
_STOP_API = "stop-api"
_STOP_DATASTORE = ("stop-etcd", "stop-servers", "disable-etcd")
# The endpoint of a failure to list the nodes through the Kubernetes API.
API_ENDPOINT = "Kubernetes API"


def gather_facts(
    services: Services,
    plan: RestorePlan,
    journal: Journal,
    record: RunRecord | None,
    *,
    resuming: bool = False,
    record_lost: bool = False,
    inspection: Inspection | None = None,
) -> GateFacts:
    """Return the facts. An error from the store is raised, so that a run never passes on facts that are missing."""
    reader = services.reader
    interruption = None
    if resuming:
        last_step_at = _last_step(plan, journal)
        was_restored = _was_restored_since(reader, plan.cluster_id, last_step_at)
        interruption = Interruption(last_step_at, _backup_after(reader, plan, last_step_at), was_restored, record_lost)
    is_on_nodes = any(step.no_return and step.commands for step in plan.steps) and not plan.objects
    return GateFacts(
        now=services.clock(),
        stage=stage_of(plan, journal),
        is_aborted=record is not None and record.direction == "abort",
        history=read_history(reader, plan.cluster_id) if is_on_nodes else (),
        interruption=interruption,
        inspection=inspection,
        copies=_stored_copies(services, plan) if inspection and (plan.lost or promises_newest_state(plan)) else (),
    )


def _stored_copies(services: Services, plan: RestorePlan) -> tuple[DataCopy, ...]:
    """List the backups, and how far each timeline has been captured. The gate may not read the log's files."""
    reader = services.reader
    ranked = assessments_of(reader, list_backups(reader, plan.cluster_id), services.clock())
    ends = {each.timeline: each for each in sorted(list_log(reader, plan.cluster_id), key=lambda each: each.until)}
    captured = (
        DataCopy(kind="log", name=timeline, condition="unread", revision=file.last, stored_at=file.until)
        for timeline, file in ends.items()
    )
    return (*list_backup_copies(reader, ranked, since=plan.made_at), *captured)


def stage_of(plan: RestorePlan, journal: Journal) -> Stage:
    if past_no_return(plan, journal):
        return "irreversible"
    started = {mark.step for mark in journal}
    stops = [step for step in plan.steps if step.name.startswith(_STOP_DATASTORE)]
    if stops and all(is_step_finished(journal, step, undo=False) for step in stops):
        return "stopped"
    if any(step.name in started for step in stops) or any(
        step.name == _STOP_API and is_step_finished(journal, step, undo=False) for step in plan.steps
    ):
        return "quiet"
    if started.difference(PREPARATIONS):
        return "begun"
    return "prepared" if started else "new"


def inspect_unless_down(
    transport: Transport, driver: Distribution, query: str, pending: Pending | None, clock: Callable[[], datetime]
) -> Pending | NodeReports:
    """Like `inspect_nodes`, but report a failure if the transport needs a Kubernetes API that cannot list the nodes."""
    try:
        return inspect_nodes(transport, driver, query, pending, clock, is_urgent=True)
    except HoldfastError as error:
        if not error.code.startswith("kubernetes_"):
            raise
        return NodeReports((), (), (EndpointFailure.of(API_ENDPOINT, error),), ())


def one_cluster(reports: NodeReports, assumed: Datastore | None) -> ObservedCluster:
    """Return the members of the assumed etcd cluster or, if none responds, of the one with the highest revision."""
    reports = replace(reports, etcds=without_abandoned(reports.etcds))
    best = max(
        reports.etcds,
        key=lambda each: (assumed is not None and each.cluster_id == assumed.cluster_id, each.status.revision),
        default=None,
    )
    if best is None:
        return ObservedCluster(reports.surveys, {})
    own = replace(reports, etcds=tuple(each for each in reports.etcds if each.cluster_id == best.cluster_id))
    return ObservedCluster(own.surveys, {}, etcd=own.etcd, nodes=own.nodes, etcds=own.etcds)


def inspection_of(
    reader: ObjectReader,
    plan: RestorePlan,
    journal: Journal,
    reports: NodeReports,
    assumed: Datastore | None,
    waited: timedelta,
) -> Inspection:
    on_nodes = () if plan.rancher else plan.steps
    changed = {each.node for step in on_nodes if step.no_return for each in step.commands}
    # A node that is half restored may be in no state to be surveyed.
    readable = changed if past_no_return(plan, journal) else {survey.node for survey in reports.surveys}
    unreachable = {each.endpoint for each in reports.failures if each.code == "node_unreachable"}
    emergency = find_backup(reader, plan.cluster_id, plan.emergency) if plan.emergency else None
    return Inspection(
        assumed=assumed,
        datastore=datastore_of(one_cluster(reports, assumed), plan),
        unseen=tuple(sorted(node for node in changed if node in unreachable or node not in readable)),
        is_split=len({each.cluster_id for each in without_abandoned(reports.etcds)}) > 1,
        is_saved=emergency is not None and emergency.state not in ("unsealed", "damaged"),
        waited=waited,
        returned=returned_nodes(plan.source, reports.surveys),
    )


def later_backup(reader: ObjectReader, plan: RestorePlan, journal: Journal) -> str | None:
    """Return the newest verified backup if it was taken after the run's last step, which shows that etcd ran since."""
    return _backup_after(reader, plan, _last_step(plan, journal))


def _backup_after(reader: ObjectReader, plan: RestorePlan, moment: datetime) -> str | None:
    newest = newest_verified(reader, plan.cluster_id)
    if newest is None or newest == plan.emergency or parse_backup_id(newest)[0] <= moment:
        return None

    def is_stored_since(backup: str) -> bool:
        limit = min(moment, parse_backup_id(backup)[0] - CLOCK_SKEW)
        return all(info.modified > limit for info in reader.list(backup_prefix(plan.cluster_id, backup)))

    if is_stored_since(newest):
        return newest
    # A wrong clock has dated it ahead, where it may hide a backup that really is later.
    later = (
        each.backup_id for each in verified_entries(scan_objects(reader, plan.cluster_id)) if each.taken_at > moment
    )
    return next((each for each in later if each != plan.emergency and is_stored_since(each)), None)


def _last_step(plan: RestorePlan, journal: Journal) -> datetime:
    try:
        return max((record.at for record in journal.records()), default=plan.made_at)
    except ValidationError:
        return plan.made_at


def _was_restored_since(reader: ObjectReader, cluster_id: str, since: datetime) -> bool:
    # Markers sort by time, and "~" sorts after the backup ids of the same second.
    threshold = restore_key(cluster_id, "~", since)
    keys = (info.key for info in reader.list(catalog_prefix(cluster_id)))
    return any(is_restore_key(key) and key > threshold for key in keys)
