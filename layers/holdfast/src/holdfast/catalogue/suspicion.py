"""Detecting suspicious backups, whose content has shrunk sharply, and accepting them.

Until an operator accepts a suspicious backup, retention removes none of the cluster's verified backups.
"""

from collections.abc import Sequence
from datetime import datetime

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.catalog import find_backup, read_report
from holdfast.catalogue.evidence import record_evidence
from holdfast.catalogue.rules.assessment import is_verified
from holdfast.catalogue.rules.catalog_key import (
    accepted_fall_key,
    restore_key,
)
from holdfast.catalogue.rules.data_loss import CLUSTER_LOST_DATA
from holdfast.catalogue.rules.suspicion import (
    DataLoss,
    accept_command,
    backups_to_compare,
    suspicions,
    vanished_findings,
    vanished_resources,
)
from holdfast.common.naming import ACCEPTED, parse_backup_id
from holdfast.errors import HoldfastError, PermanentError, RefusedError
from holdfast.models.backup import Acceptance, BackupEntry, VerificationReport
from holdfast.models.plan import Finding, warn
from holdfast.runs.services import Services


def find_suspicions(reader: ObjectReader, entries: Sequence[BackupEntry]) -> tuple[Finding, ...]:
    """Check the catalogue for suspicious changes. A finding of level `refuse` pauses retention.

    If the set of resources has changed, this also reads the verification reports of the backups before and after the
    change.
    """
    findings = suspicions(entries)
    pair = backups_to_compare(entries)
    return (*findings, *_check_vanished_resources(reader, *pair, findings)) if pair else findings


def _check_vanished_resources(
    reader: ObjectReader, before: BackupEntry, after: BackupEntry, findings: Sequence[Finding]
) -> tuple[Finding, ...]:
    """Return findings about resources that have vanished, omitting any that are already in `findings`.

    Returns () if either backup's verification report has been removed.
    """
    # Imported here, since most checks read no report and `holdfast status` must start quickly.
    from holdfast.formats.kubernetes.listed import is_in_gaps

    reports: list[VerificationReport] = []
    for entry in (before, after):
        try:
            report = read_report(reader, entry.cluster_id, entry.backup_id)
        except PermanentError as error:
            if error.code != "report_unreadable":
                raise
            return (warn(error.code, error.message, error.hint),)
        if report is None:
            return ()
        reports.append(report)
    reported = {(finding.level, finding.code) for finding in findings}
    vanished = vanished_resources(reports[0].database, reports[1].database)
    candidates = vanished_findings(
        before, after, [each for each in vanished if not is_in_gaps(each, reports[1].unlisted)]
    )
    return tuple(finding for finding in candidates if (finding.level, finding.code) not in reported)


def mark_restored(services: Services, cluster_id: str, backup: str, at: datetime | None = None) -> tuple[str, ...]:
    """Record a restore, so that new backups are compared with the restored one. Return a warning if that fails.

    The restore undid the backups until `at` (default: now).
    """
    try:
        services.writer.put(restore_key(cluster_id, backup, at or services.clock()), b"", content_type="text/plain")
    except HoldfastError as error:
        return (f"the next backup may be reported as suspicious, because the restore was not catalogued: {error}",)
    return ()


def accept_backup(
    services: Services, cluster_id: str, backup: str, *, accepted_by: str, confirmation: str = ""
) -> Acceptance:
    """Accept a suspicious backup, so that retention resumes.

    Raises PermanentError `backup_unknown` or RefusedError `backup_not_verified`. For the backup of a wiped cluster,
    raises RefusedError `cluster_lost_data` unless `confirmation` is the cluster's id.
    """
    parse_backup_id(backup)
    entry = find_backup(services.reader, cluster_id, backup)
    if entry is None:
        hint = f"List the backups: holdfast backup list {cluster_id}"
        raise PermanentError("backup_unknown", f"cluster {cluster_id} has no backup {backup}", hint=hint)
    if not is_verified(entry.state):
        hint = f"Verify it first: holdfast backup verify {cluster_id} {backup}"
        raise RefusedError("backup_not_verified", f"{backup} is {entry.state}, so its content is unknown", hint=hint)
    ranked = read_assessments(services.reader, cluster_id, services.clock(), drills=False)
    loss = next((each.loss for each in ranked if each.backup_id == backup), None)
    if loss and loss.is_wipe and confirmation != cluster_id:
        raise _unconfirmed_wipe(cluster_id, backup, loss)
    fell_from = loss.keys_before if loss and loss.is_fall else entry.fell_from
    if fell_from:
        services.writer.put(accepted_fall_key(cluster_id, backup, fell_from), b"", content_type="text/plain")
    acceptance = Acceptance(
        cluster_id=cluster_id,
        backup_id=backup,
        accepted_by=accepted_by,
        accepted_at=services.clock(),
        fell_from=fell_from,
    )
    record_evidence(services.writer, cluster_id, backup, ACCEPTED, acceptance)
    return acceptance


def _unconfirmed_wipe(cluster_id: str, backup: str, loss: DataLoss) -> RefusedError:
    return RefusedError(
        CLUSTER_LOST_DATA,
        f'{backup} was taken after {cluster_id} was wiped: {loss.evidence}. Accepting it makes it count as "latest", '
        f"and lets retention remove the backups with the old data, up to {loss.last_good}",
        hint=f"See how to bring the data back: holdfast status {cluster_id}\n"
        f"If you rebuilt the cluster on purpose: {accept_command(cluster_id, backup, is_wipe=True)}",
    )
