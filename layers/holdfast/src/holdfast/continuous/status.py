"""Check the continuous logs of many clusters, for `status` and the freshness check.

Listing a log and reading its bases and proofs takes about 60 requests, too many for a large fleet. There, the check
relies on the survey that the newest backup stored with its proof, which takes one request, and on one query for all
capture states.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.rules.assessment import verified_entries
from holdfast.continuous.pauses import lacks_scheduler
from holdfast.continuous.rules.findings import LogFacts, assess_log, extend_survey
from holdfast.continuous.rules.proof import survey_log
from holdfast.continuous.rules.recoverable import find_recoverable
from holdfast.continuous.timeline import UNCHECKED, Trust, load_proof, read_stored_log
from holdfast.errors import HoldfastError
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import CaptureState
from holdfast.models.log_status import LogProof, LogStatus, LogSurvey
from holdfast.models.plan import Finding, warn
from holdfast.runs.data_folder import capturing
from holdfast.runs.services import Services

# Up to this many logs are listed in every check.
MAX_LISTED_LOGS = 100
# The newest backups may have no finished proof: a restore's emergency backup has none, and a run may be in progress.
_MAX_PROOFS_READ = 4


class LogChecker:
    """Checks logs as of the moment at which it was created. Makes no call unless one of `specs` has a log."""

    def __init__(self, services: Services, specs: Sequence[ClusterSpec]) -> None:
        self._services, self._reader, self._now = services, services.reader, services.clock()
        logged = [spec.id for spec in specs if spec.continuous]
        self._lists_logs = len(logged) <= MAX_LISTED_LOGS
        self._capturing, self._lacks_scheduler = capturing(services), lacks_scheduler(services)
        self._captures: dict[str, CaptureState] | HoldfastError
        try:
            self._captures = _read_captures(services, logged)
        except HoldfastError as error:
            self._captures = error

    def check(self, spec: ClusterSpec, backups: Sequence[BackupEntry]) -> tuple[LogStatus | None, list[Finding]]:
        """Return the status and findings of the cluster's log, if it has one. `backups` is newest first."""
        if spec.continuous is None:
            return None, []
        if isinstance(self._captures, HoldfastError):
            return _unknown(self._captures)
        capture = self._captures.get(spec.id)
        # An import is never compared with the log.
        verified = [each for each in verified_entries(backups) if not each.imported_at][:_MAX_PROOFS_READ]
        try:
            proofs = _newest_proofs(self._reader, verified)
            if self._lists_logs:
                trust = Trust(self._services.signing, capture)
                survey = read_survey(self._reader, spec.id, self._now, trust, paused=spec.continuous.paused)
            else:
                survey = extend_survey(proofs[-1].survey if proofs else None, capture, self._now)
        except HoldfastError as error:
            return _unknown(error)
        facts = LogFacts(
            spec.id,
            spec.continuous,
            capture,
            survey,
            proofs,
            next(iter(verified), None),
            is_idle=self._capturing == "idle",
            is_local=self._capturing != "remote",
            lacks_scheduler=self._lacks_scheduler,
            backups=backups,
        )
        return assess_log(facts, self._now)


def read_survey(
    reader: ObjectReader, cluster_id: str, now: datetime, trust: Trust | None = None, *, paused: bool = False
) -> LogSurvey:
    log = read_stored_log(reader, cluster_id, trust or UNCHECKED)
    found = find_recoverable(log, paused=paused)
    survey = survey_log(found.timeline, found.captured, now)
    return survey.model_copy(update={"record_problem": log.record_error.message if log.record_error else ""})


def _read_captures(services: Services, cluster_ids: Sequence[str]) -> dict[str, CaptureState]:
    if len(cluster_ids) > 1:
        return services.captures.all()
    return {name: state for name in cluster_ids if (state := services.captures.get(name))}


def _newest_proofs(reader: ObjectReader, backups: Iterable[BackupEntry]) -> list[LogProof]:
    """Return the proofs down to the newest one that finished. An invalid record counts as a missing one."""
    proofs: list[LogProof] = []
    for backup in backups:
        if proof := load_proof(reader, backup.cluster_id, backup.backup_id):
            proofs.append(proof)
            if proof.survey:
                break
    return proofs


def _unknown(error: HoldfastError) -> tuple[LogStatus, list[Finding]]:
    text = f"the continuous log could not be checked: {error.code}: {error.message}"
    return LogStatus(checked=False), [warn("log_unknown", text, error.hint)]
