"""A ZIP archive with the records of sampled backups."""

import io
from collections.abc import Iterator, Sequence
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

from holdfast.adapters.storage.base import read_or_none
from holdfast.common.naming import DAMAGED, MANIFEST, SIGNATURE, VERIFIED, backup_key, run_key
from holdfast.fleet.evidence.rules.sample import Sampled
from holdfast.models.audit import Removal
from holdfast.models.evidence import ClusterEvidence, ExpectedBackup
from holdfast.runs.audit.trail import entries
from holdfast.runs.services import Services


def sample_archive(services: Services, sample: Sequence[Sampled]) -> bytes:
    """Return an archive with one folder per expected backup. The same records always produce the same bytes."""
    buffer = io.BytesIO()
    with ZipFile(buffer, "w") as archive:
        for cluster, slot in sample:
            for name, content in _records(services, cluster, slot):
                if content:
                    member = ZipInfo(f"{cluster.cluster_id}/{slot.due_at:%Y%m%dT%H%M%SZ}/{name}")
                    archive.writestr(member, content, ZIP_DEFLATED)
    return buffer.getvalue()


def _records(services: Services, cluster: ClusterEvidence, slot: ExpectedBackup) -> Iterator[tuple[str, bytes | None]]:
    yield "expected.json", slot.model_dump_json(indent=2).encode()
    for run_id in slot.runs:
        for name in ("plan.json", "comparison.json", "report.json"):
            yield f"runs/{run_id}/{name}", read_or_none(services.reader, run_key(cluster.cluster_id, run_id, name))
    if slot.backup_id is None:
        return
    for name in (MANIFEST, SIGNATURE, VERIFIED, DAMAGED):
        yield name, read_or_none(services.reader, backup_key(cluster.cluster_id, slot.backup_id, name))
    for drill in cluster.drills:
        if drill.backup_id == slot.backup_id:
            yield f"drills/{drill.drill_id}.json", drill.model_dump_json(indent=2).encode()
    for entry in entries(services.audit_trail, Removal, cluster.cluster_id):
        if entry.label == slot.backup_id:
            yield f"removals/{entry.key.rpartition('/')[2]}", services.audit_trail.read(entry.key)
