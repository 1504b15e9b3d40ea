"""Turn "no machine responds" into a diagnosis (restore/diagnosis/rules/lost_machines.py words it)."""

from dataclasses import replace

from holdfast.backup.preflight.machines import MachineSurvey
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.continuous.rules.unsigned_end import UnsignedEnd
from holdfast.distributions import planner_of
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.restore.diagnosis.rules.lost_machines import LostCluster, with_way_back
from holdfast.restore.plan.rules.restore_scope import is_gone
from holdfast.restore.records.stored_copies import list_stored_copies
from holdfast.restore.source.rules.copy_choice import choose_copy
from holdfast.runs.nodes.node_facts import NodeReports
from holdfast.runs.services import Services


def silence_error(
    services: Services, spec: ClusterSpec, reports: NodeReports, backup: ChosenBackup | None
) -> HoldfastError:
    """Return the error for a survey to which no node has responded. A machine that rejects the key is not lost.

    One with another host key may have been reinstalled.
    """
    error = reports.no_response_error(spec.id)
    may_be_lost = (is_gone(each) or each.code == "ssh_host_key_changed" for each in reports.failures)
    if reports.surveys or not (reports.failures and all(may_be_lost) and planner_of(spec.driver).nodes_are_hosts):
        return error
    try:
        return with_way_back(error, lost_cluster(services, spec, backup))
    except HoldfastError:  # the nodes' error matters more than the store's
        return error


def diagnosing_silence(survey: MachineSurvey, services: Services, spec: ClusterSpec) -> MachineSurvey:
    """Return a survey of tagged machines that raises the same error as one of listed machines."""
    return replace(survey, explain_silence=lambda reports: silence_error(services, spec, reports, None))


def lost_cluster(services: Services, spec: ClusterSpec, backup: ChosenBackup | None) -> LostCluster:
    """`backup` has the cluster's machines."""
    now = services.clock()
    ranked = read_assessments(services.reader, spec.id, now)
    newest = choose_copy(list_stored_copies(services, spec, ranked, None)).source
    return LostCluster(spec, planner_of(spec.driver), backup, newest, now, readable_unsigned_end(services, spec))


def readable_unsigned_end(services: Services, spec: ClusterSpec) -> UnsignedEnd | None:
    """Return the unsigned end of the log. If the log cannot be listed, the restore's plan reports that."""
    from holdfast.continuous.timeline import unsigned_end  # imported late, because it loads cryptography

    try:
        return unsigned_end(services, spec)
    except HoldfastError:
        return None
