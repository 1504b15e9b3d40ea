"""Reading what catalogue/rules/data_loss.py needs: the verification reports of a few backups."""

from collections.abc import Sequence

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.catalog import parse_report
from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.catalogue.rules.data_loss import Sample, backup_sample, backups_to_sample, diagnose
from holdfast.common.naming import VERIFIED, backup_key
from holdfast.errors import PermanentError
from holdfast.models.backup import BackupEntry
from holdfast.models.data_loss import LostData


def find_data_loss(
    reader: ObjectReader, ranked: Sequence[BackupAssessment], live: Sample | None = None
) -> LostData | None:
    """Diagnose a cluster from its assessments. Makes no call if the newest backup is good and `live` is None."""
    samples = (_read_sample(reader, entry) for entry in backups_to_sample(ranked, live))
    return diagnose(ranked, {sample.backup_id: sample for sample in samples if sample}, live)


def _read_sample(reader: ObjectReader, entry: BackupEntry) -> Sample | None:
    """Return None if the report is missing, damaged, archived or denied: another backup must not block a restore."""
    try:
        body = reader.read(backup_key(entry.cluster_id, entry.backup_id, VERIFIED))
        return backup_sample(entry, parse_report(body, entry.cluster_id, entry.backup_id).database)
    except PermanentError:
        return None
