"""Whether a cluster has lost its data, and what to restore: the same answer for status, messages and plans."""

from collections.abc import Sequence
from datetime import datetime

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.data_loss import find_data_loss
from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.catalogue.rules.data_loss import Sample, with_last_point
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.data_loss import LostData
from holdfast.runs.services import Services


def log_end(services: Services, spec: ClusterSpec) -> datetime | None:
    """Return the time of the log's last point, whatever it holds, or None if there is no readable log."""
    if spec.continuous is None:
        return None
    from holdfast.continuous.timeline import offered_timeline  # imported late, because it loads cryptography

    try:
        return max((each.end for each in offered_timeline(services, spec.id).ranges), default=None)
    except HoldfastError:  # a backup's plan reports this error
        return None


def diagnose_cluster(
    reader: ObjectReader,
    spec: ClusterSpec,
    ranked: Sequence[BackupAssessment],
    live: Sample | None = None,
    *,
    services: Services | None = None,
) -> LostData | None:
    """Return the diagnosis, if any. A cluster whose objects are only listed has no datastore to restore.

    It recommends a point only with `services`, because the chain's heads decide which points the log offers.
    """
    loss = None if spec.objects_only else find_data_loss(reader, ranked, live)
    if loss and not spec.transport.can_restore:
        loss = loss.model_copy(update={"needs_transport": True})
    if loss is None or spec.continuous is None or services is None:
        return loss
    # Imported here because it loads cryptography, which would slow down every `holdfast status`.
    from holdfast.continuous.timeline import offered_timeline

    first = (each.entry.revision for each in ranked if each.entry.taken_at == loss.before)
    revision = next(first, live.revision if live else 0)
    try:
        return with_last_point(loss, offered_timeline(services, spec.id), emptied_revision=revision)
    except HoldfastError:  # the backup can be restored without the log, and its plan reports this error
        return loss
