"""Match a storage driver's records with the Nodes and volumes that they describe. No owner reference ties them."""

from collections.abc import Iterable
from functools import cached_property

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import dig
from holdfast.restore.workloads.rules.kinds import KINDS, Role, kinds_with
from holdfast.restore.workloads.rules.records import Records, SnapshotMerge

(_VOLUMES,) = kinds_with(Role.VOLUME)


class Companions:
    def __init__(self, merge: SnapshotMerge) -> None:
        self._merge = merge

    def stays(self, key: ParsedKey) -> bool:
        """Return whether this is the record of a live volume, or of a Node that has joined since the backup."""
        role, merge = KINDS.get(key.resource), self._merge
        if role is Role.MACHINE:
            return key not in merge.backup and ParsedKey("nodes", "", key.name) in merge.newest
        return role is Role.OF_VOLUME and key in merge.newest and key in self._of_live_volumes

    @cached_property
    def _of_live_volumes(self) -> set[ParsedKey]:
        newest = self._merge.newest
        return set(records_of(newest, newest.keys_of(_VOLUMES)))


def records_of(state: Records, volumes: Iterable[ParsedKey]) -> list[ParsedKey]:
    """Return the drivers' records that have the name or the handle of one of these volumes."""
    keys = [key for resource in kinds_with(Role.OF_VOLUME) for key in state.keys_of(resource)]
    if not keys:
        return []
    names = {name for each in volumes for name in (each.name, dig(state.read(each), "spec", "csi", "volumeHandle"))}
    return [key for key in keys if key.name in names]
