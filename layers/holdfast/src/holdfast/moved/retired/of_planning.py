"""Retired functions of `holdfast.planning`."""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta

from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.data_copy import DataCopy
from holdfast.models.etcd import EndpointFailure
from holdfast.models.restore_source import RestoreSource, SourceSearch
from holdfast.models.run import RunRecord
from holdfast.planning.lifecycle.standing import Standing
from holdfast.planning.outages.subjects.reported_node import DISK_CODES
from holdfast.planning.restores.inspection.observed_cluster import ObservedCluster
from holdfast.planning.restores.inspection.quorum import Tally
from holdfast.planning.restores.source.copy_choice import choose_copy, undecided_import
from holdfast.planning.restores.source.copy_list import backup_copies

_RECENT = timedelta(hours=1)


def has_full_disk(failure: EndpointFailure) -> bool:
    return failure.code in DISK_CODES


def count_voters(spec: ClusterSpec, observed: ObservedCluster) -> Tally:
    """Return `observed.voters()`."""
    del spec
    return observed.voters()


def import_ahead_of(source: RestoreSource, search: SourceSearch, ranked: Sequence[Standing]) -> BackupEntry | None:
    """Return an import, such as a salvage, that goes further than the source and all other stored states."""
    reached = max(source.revision, search.history.revision)
    named = DataCopy(kind="backup", name="", condition="unread", revision=reached, backup=source.backup)
    ahead = undecided_import(choose_copy(backup_copies(ranked), named))
    return next((each.entry for each in ranked if ahead and each.backup_id == ahead.name), None)


def has_recovered(records: Iterable[RunRecord], now: datetime) -> bool:
    """Return whether a backup has just ended a series of failures."""
    return any(each.outcome.recovered and now - each.outcome.finished_at < _RECENT for each in records if each.outcome)
