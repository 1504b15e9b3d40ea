"""Building an evidence report from the buckets.

To reproduce a report, pass `--unsigned`. The command then reads the buckets from your machine, and prints a hash of the
report's data. The same Holdfast release prints the same hash until the records change, for example when retention
removes one of the period's backups.

Limits:

- No backups are expected before the audit trail began.
- Runs, alerts and drills more than two days outside the period are not considered.
- A manual backup has no recorded author if it was started for several clusters at once, or from the AWS console or
  Amazon Q.
- Reports do not cover IAM permissions, unregistered clusters, or stores that a cluster no longer uses.

Removed clusters are reported too. Each report contains the hash of the previous report's JSON.
"""

import logging
import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import islice

from pydantic import ValidationError

from holdfast.errors import HoldfastError, InvalidInputError, PermanentError
from holdfast.fleet.evidence.cluster_records import read_store, read_trail
from holdfast.fleet.evidence.rules.history import History
from holdfast.fleet.evidence.rules.period import elapsed
from holdfast.fleet.evidence.rules.population import coverage, firings
from holdfast.fleet.evidence.rules.report import AuditContext, StoreRecords, cluster_evidence, in_scope
from holdfast.models.audit import ACCESS, INSTALLATION, Configuration
from holdfast.models.cluster import ClusterSpec
from holdfast.models.evidence import ClusterEvidence, EvidenceReport, Facts, InstallationFacts, Period
from holdfast.models.run import UNKNOWN_CLUSTER
from holdfast.runs.audit.trail import Loader, entries
from holdfast.runs.services import Services
from holdfast.version import release

# The maximum number of scheduled backups in one report. Each takes up to five requests, and the evidence function times
# out after 15 minutes.
MAX_EXPECTED_BACKUPS = 35_000
_THREADS = 10
_LOG = logging.getLogger(__name__)
_CLUSTER_FOLDER = re.compile(r"([a-z0-9](?:[a-z0-9-]{0,46}[a-z0-9])?)/")


def build_report(services: Services, period: Period, clusters: Sequence[str] = ()) -> EvidenceReport:
    """Return an unsigned report on the named clusters (default: all). Writes nothing.

    Raises InvalidInputError `period_invalid` or `evidence_too_large`, and PermanentError `cluster_unknown`.
    """
    now = services.clock()
    period = elapsed(period, now)
    with ThreadPoolExecutor(_THREADS) as pool:
        loader, trail = Loader(pool), services.audit_trail
        history = History(loader.load(trail, Configuration, [each.key for each in entries(trail, Configuration)]))
        installation = InstallationFacts.model_validate(history.last_settings(INSTALLATION, period.end))
        facts = _facts(services, loader, AuditContext(period, history, installation, now), sorted(set(clusters)))
    return EvidenceReport(created_at=now, holdfast_version=release(), facts_sha256=facts.sha256(), facts=facts)


def known_clusters(services: Services, selection: Sequence[str] = ()) -> Sequence[str]:
    """Return `selection`, or else every cluster that is registered or has records, including removed ones.

    Raises PermanentError `cluster_unknown` if a named cluster is neither.
    """
    trail = services.audit_trail
    folders = {match[1] for folder in trail.folders("") if (match := _CLUSTER_FOLDER.fullmatch(folder))}
    recorded = {entry.subject for entry in entries(trail, Configuration)} - {ACCESS, INSTALLATION}
    known = recorded | (folders - {UNKNOWN_CLUSTER}) | _registered(services)
    for name in selection:
        if name not in known:
            text = f"there are no records of cluster {name[:60]!r}"
            raise PermanentError("cluster_unknown", text, hint="List the clusters: holdfast cluster list")
    return selection or sorted(known)


def _registered(services: Services) -> set[str]:
    """Return the registered clusters. One with its own store is in no other list until its registration is recorded."""
    try:
        specs, unreadable = services.clusters.readable()
    except HoldfastError as error:
        _LOG.warning("warning: clusters without records may be missing from the report: %s", error.message)
        return set()
    return {spec.id for spec in specs} | unreadable.keys()


def _facts(services: Services, loader: Loader, audit: AuditContext, selection: Sequence[str]) -> Facts:
    cluster_ids = known_clusters(services, selection)
    _check_size(audit, cluster_ids)
    examined = (_collect_evidence(services, loader, audit, cluster_id) for cluster_id in cluster_ids)
    clusters = tuple(cluster for cluster in examined if selection or in_scope(cluster))
    subjects = (INSTALLATION, ACCESS, *cluster_ids)
    changes = (change for subject in subjects for change in audit.history.changes(subject, audit.period))
    return Facts(
        period=audit.period,
        selection=tuple(selection),
        installation=audit.installation,
        coverage=coverage(slot for cluster in clusters for slot in cluster.expected),
        clusters=clusters,
        access=audit.history.grants(audit.period),
        changes=tuple(sorted(changes, key=lambda change: change.at)),
        unreadable=tuple(sorted(loader.unreadable)),
    )


def _check_size(audit: AuditContext, cluster_ids: Sequence[str]) -> None:
    spans = (span for cluster_id in cluster_ids for span in audit.history.schedules(cluster_id, audit.period))
    due = (firing for span in spans for firing in firings(span, audit.period))
    if next(islice(due, MAX_EXPECTED_BACKUPS, None), None):
        raise InvalidInputError(
            "evidence_too_large",
            f"the report would list more than {MAX_EXPECTED_BACKUPS:,} expected backups",
            hint="Choose a shorter period, or select clusters with --cluster.",
        )


def _collect_evidence(services: Services, loader: Loader, audit: AuditContext, cluster_id: str) -> ClusterEvidence:
    """Collect a cluster's evidence. A permanent store error is listed as unreadable; a transient one is raised."""
    store = StoreRecords()
    try:
        if settings := audit.history.last_settings(cluster_id, audit.now):
            # This locates the cluster's store without the registry, so it also works after the cluster was removed.
            services.pin_storage(ClusterSpec.model_validate(settings))
        store = read_store(services, loader, audit, cluster_id)
    except ValidationError:
        loader.unreadable.append(f"store of {cluster_id}: this version cannot read the cluster's settings")
    except PermanentError as error:
        loader.unreadable.append(f"store of {cluster_id}: {error.code}: {error.message}")
    trail = read_trail(services.audit_trail, loader, audit, cluster_id, {run.backup_id for run in store.runs})
    return cluster_evidence(audit, cluster_id, store, trail)
