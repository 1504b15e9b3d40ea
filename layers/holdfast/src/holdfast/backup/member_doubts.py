"""Record what a comparison has found against members and their backups (backup/rules/member_doubts.py decides)."""

from collections.abc import Sequence

from pydantic import ValidationError

from holdfast.adapters.storage.base import ObjectReader, read_or_none
from holdfast.backup.rules.corruption import members_gone_back
from holdfast.backup.rules.member_doubts import (
    add_doubt,
    doubts_after,
    is_vouched_for,
    snapshot_contradiction,
    source_doubt,
    without_replaced,
)
from holdfast.catalogue.assessment import all_entries
from holdfast.catalogue.catalog import UNUSABLE_MANIFEST, load_manifest
from holdfast.catalogue.evidence import read_member_doubts, record_evidence, withdraw_evidence
from holdfast.catalogue.rules.assessment import is_verified, with_open_member_doubts
from holdfast.catalogue.rules.rewinds import newest_undisputed
from holdfast.common.naming import DISPUTED, MEMBER_DOUBTS, OUTVOTED, run_key
from holdfast.errors import HoldfastError
from holdfast.models.backup import BackupEntry, Contradiction, Manifest, MemberDoubt, MemberDoubts
from holdfast.models.comparison import Comparison
from holdfast.models.etcd import EtcdFacts
from holdfast.models.run import BackupState
from holdfast.runs.choices import log_choice
from holdfast.runs.services import Services

COMPARISON = "comparison.json"


def record_member_doubts(services: Services, state: BackupState, comparison: Comparison | None) -> None:
    """Update the evidence after a backup. Without a `comparison`, only a replacement ends a doubt. Safe to repeat."""
    if not (state.has_member_doubts or (comparison and comparison.result == "different")):
        return
    reader, cluster_id, backup = services.reader, state.run.cluster_id, state.run.backup_id
    entries = all_entries(reader, cluster_id)
    before = read_member_doubts(reader, entries)
    doubts = without_replaced(before, state.member_ids, state.listed_members)
    if comparison:
        if comparison.result == "different":
            gone_back = {member: state.member_ids[member] for member in state.gone_back}
            doubts = add_doubt(doubts, gone_back, "outvoted", comparison.snapshot.revision)
        doubts = doubts_after(comparison, doubts, state.member_ids)
        source = load_manifest(reader, cluster_id, backup)[0].source
        _mark(services, cluster_id, backup, snapshot_contradiction(comparison, doubts, source))
    earlier = [entry for entry in entries if entry.backup_id < backup]
    _reach_back(services, earlier, [doubt for doubt in doubts if doubt not in before])
    _store(services, cluster_id, entries, doubts, backup)


def record_diagnosed_doubts(
    services: Services, entries: Sequence[BackupEntry], before: Sequence[MemberDoubt], doubts: Sequence[MemberDoubt]
) -> None:
    """Store what a diagnosis or a plan has found, with the newest backup. A caller who may not write still gets it."""
    current = (entry for entry in entries if is_verified(entry.state) and not (entry.next_restore or entry.undone))
    newest = max(current, key=lambda entry: entry.backup_id, default=None)
    added = [doubt for doubt in doubts if doubt not in before]
    if newest is None or not added:
        return
    try:
        _store(services, newest.cluster_id, entries, tuple(doubts), newest.backup_id)
        _reach_back(services, entries, added)
    except HoldfastError as error:
        log_choice(f"{newest.cluster_id}: the members' difference was not stored", [error.code])


def find_members_gone_back(reader: ObjectReader, etcd: EtcdFacts, entries: Sequence[BackupEntry]) -> frozenset[str]:
    """Return the ids of the members that have lost writes. An uncompared backup only repeats its own member's claim."""
    newest = newest_undisputed(entries)
    if newest is None or not members_gone_back(etcd, newest.revision):
        return frozenset()
    manifest = _own_manifest(reader, newest)
    comparison = _stored_comparison(reader, manifest) if manifest else None
    if comparison is None or comparison.result != "equal" or len(comparison.members) < len(etcd.members):
        return frozenset()
    return members_gone_back(etcd, comparison.compared_revision or comparison.snapshot.revision)


def _store(
    services: Services, cluster_id: str, entries: Sequence[BackupEntry], doubts: tuple[MemberDoubt, ...], backup: str
) -> None:
    recorded = with_open_member_doubts(entries)
    # One record stays in use, because each one leaves a marker that every listing has to check.
    holder = next((entry.backup_id for entry in recorded if is_verified(entry.state)), backup) if doubts else None
    if holder:
        record_evidence(services.writer, cluster_id, holder, MEMBER_DOUBTS, MemberDoubts(members=doubts))
    for entry in recorded:
        if entry.backup_id != holder:
            withdraw_evidence(services.writer, cluster_id, entry.backup_id, MEMBER_DOUBTS)


def _reach_back(services: Services, earlier: Sequence[BackupEntry], doubts: Sequence[MemberDoubt]) -> None:
    """Doubt the backups that were taken from these members since each last compared as equal, newest first."""
    for entry in earlier:
        if not doubts or entry.next_restore or entry.undone:  # a restore has replaced the members' data since
            return
        manifest = _own_manifest(services.reader, entry)
        if manifest is None:
            continue
        comparison = _stored_comparison(services.reader, manifest)
        doubts = [doubt for doubt in doubts if not (comparison and is_vouched_for(comparison, doubt.member))]
        _mark(services, entry.cluster_id, entry.backup_id, source_doubt(doubts, manifest.source))


def _own_manifest(reader: ObjectReader, entry: BackupEntry) -> Manifest | None:
    """Return a backup's manifest, or None if it is unreadable or the backup was imported."""
    try:
        manifest = load_manifest(reader, entry.cluster_id, entry.backup_id)[0]
    except HoldfastError as error:
        if error.code not in UNUSABLE_MANIFEST:
            raise
        return None
    return None if manifest.imported else manifest


def _stored_comparison(reader: ObjectReader, manifest: Manifest) -> Comparison | None:
    body = read_or_none(reader, run_key(manifest.cluster_id, manifest.run_id, COMPARISON))
    try:
        return Comparison.model_validate_json(body or b"")
    except ValidationError:
        return None


def _mark(services: Services, cluster_id: str, backup: str, contradiction: Contradiction) -> None:
    if contradiction:
        record_evidence(services.writer, cluster_id, backup, OUTVOTED if contradiction == "outvoted" else DISPUTED)
