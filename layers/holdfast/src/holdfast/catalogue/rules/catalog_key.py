"""Catalogue keys. Each entry is the name of an empty object, so one LIST returns hundreds of backups.

    <cluster>/catalog/<backup>.<s|v|d>.<size>.<raw size>.<live keys>.<resources>   sealed, verified, damaged
    <cluster>/catalog/<backup>.v.uid-<digest>.<revision>                           kube-system's UID, the revision
    <cluster>/catalog/<backup>.v.lasting-<keys>.<revision>                         the keys that do not expire
    <cluster>/catalog/<backup>.<s|v>.emergency                                     taken before a restore
    <cluster>/catalog/<backup>.v.warned                                            it warns about the cluster
    <cluster>/catalog/<backup>.v.leaderless                                        no quorum agreed on its data
    <cluster>/catalog/<backup>.v.no-cluster                                        it has no namespace kube-system
    <cluster>/catalog/<backup>.v.new-keys                                          imported with newly created keys
    <cluster>/catalog/<backup>.v.<inexact|uncommitted>                             the cluster may never have had it
    <cluster>/catalog/<backup>.v.diverged-<backup>                                 it lacks writes of that backup
    <cluster>/catalog/<backup>.<s|v>.<outvoted|disputed>                           its member differed from others
    <cluster>/catalog/<backup>.v.members-differ                                    unless `members.json` is empty
    <cluster>/catalog/<backup>.d.bundle                                            the same for `bundle-damaged.json`
    <cluster>/catalog/<backup>.s.foreign                                           another data folder took it
    <cluster>/catalog/<backup>.<s|v>.name-<name>                                   its name, if it has one
    <cluster>/catalog/<backup>.<s|v>.imported-<time>                               when it was imported from a file
    <cluster>/catalog/<backup>.hold                                                exempt from retention
    <cluster>/catalog/<backup>.accept                                              suspicious content accepted
    <cluster>/catalog/<backup>.fell-<keys>.accept                                  the keys before the accepted fall
    <cluster>/catalog/<time>.restored.<backup>                                     the cluster was restored from it
    <cluster>/catalog/taken-over.<backup>                                          the newest when a folder took over
    <cluster>/catalog/<backup>.s.own                                               an owner took it after that

Sizes are in bytes. `resources` is the digest from `suspicion.py`, or "-" if there is none. It is "dirty" if the
backup was forced while the cluster was changing; such a backup is never verified. It is followed by "-gaps" and a
digest of the missing kinds if a backup through the Kubernetes API could not list them all, or by "-bundles" and a
digest of the nodes that failed to upload their secrets bundle. A backup that was sealed and later verified has two keys
until the Retain phase removes the outdated one: damaged overrides verified, which overrides sealed. A damaged key stays
even if a later verification succeeds, so readers also check that backup's objects. The other facts have
their own keys. The catalogue is only an index: each fact is also in the backup's folder or in the restore history.

A key is written after the backup's objects and removed before them. After a crash, the catalogue may omit a backup, but
it never lists one that is gone. Nothing is rewritten, so there are no conflicts and writers need no read permission.
Each role may write only the keys of the state that it sets. Manual deletions make the catalogue wrong, so restores
check it against the objects.

The alternatives fall short. The manifest is written before the verification, so its name cannot hold these figures.
One index object needs conditional puts, which some stores lack, and Object Lock would keep every version of it. LIST
returns no tags or metadata. S3 Inventory is a day late and exists only on AWS. DynamoDB may be lost, and a copied
bucket would have no catalogue.
"""

import hashlib
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from holdfast.common.naming import (
    ACCEPTED,
    BUNDLE_DAMAGED,
    DISPUTED,
    EVIDENCE_FILES,
    FOREIGN,
    HELD,
    MEMBER_DOUBTS,
    OUTVOTED,
    parse_backup_id,
)
from holdfast.errors import InvalidInputError
from holdfast.models.backup import BackupEntry, State
from holdfast.models.base import is_merged

# If a backup has several keys, the state listed last here wins. "damaged" is final unless the damage report was
# withdrawn, which catalog.py checks.
_STATE_BY_LETTER: dict[str, State] = {"s": "sealed", "v": "verified", "d": "damaged"}
_DIRTY, _GAPS, _BUNDLES = "dirty", "-gaps", "-bundles"
_RANKS = {state: rank for rank, state in enumerate(_STATE_BY_LETTER.values())}
_NUMBER = r"(0|[1-9][0-9]{0,14})"
_NAME = re.compile(
    rf"([0-9A-Za-z-]+)\.([svd])\.{_NUMBER}\.{_NUMBER}\.{_NUMBER}\.(-|dirty|[0-9a-f]{{6}})({_GAPS}([0-9a-f]{{8}})?)?"
    rf"(?:{_BUNDLES}([0-9a-f]{{8}}))?"
)
_RESTORE = re.compile(r"([0-9]{8}T[0-9]{6}Z)\.restored\.([0-9A-Za-z-]+)")
_IDENTITY = re.compile(r"v\.uid-([0-9a-f]{8})(?:\.([0-9]{1,19}))?")
_GIVEN_NAME = re.compile(r"[svd]\.name-([a-z0-9._-]{1,63})")
_IMPORT = re.compile(r"[svd]\.imported-([0-9]{10})")
_LASTING = re.compile(rf"v\.lasting-{_NUMBER}\.([0-9]{{1,19}})")
_DIVERGED = re.compile(r"v\.diverged-([0-9A-Za-z-]+)")
_CONTRADICTED = re.compile(r"[svd]\.(outvoted|disputed)(?:-[0-9a-f]{1,16})?")
_EMERGENCY = re.compile(r"[svd]\.emergency")
_WARNED = "v.warned"
_LEADERLESS = "v.leaderless"
_NO_CLUSTER = "v.no-cluster"
_NEW_KEYS = "v.new-keys"
_MEMBERS_DIFFER = "v.members-differ"
_BUNDLE_DAMAGED = "d.bundle"
_FOREIGN = "s.foreign"
_FLAGS = {
    _MEMBERS_DIFFER: "has_member_doubts",
    _BUNDLE_DAMAGED: "has_damaged_bundle",
    _FOREIGN: "is_foreign",
    _WARNED: "has_warnings",
    _LEADERLESS: "without_quorum",
    _NO_CLUSTER: "lacks_cluster",
    _NEW_KEYS: "has_new_keys",
}
_PROVISIONAL = re.compile(r"v\.(inexact|uncommitted)")
_ACCEPTED_FALL = re.compile(rf"fell-{_NUMBER}\.accept")
_HOLD, _ACCEPT = "hold", "accept"
_TAKEOVER, _OWN = "taken-over", "s.own"
_EVIDENCE_MARKERS = {
    ACCEPTED: _ACCEPT,
    HELD: _HOLD,
    FOREIGN: _FOREIGN,
    OUTVOTED: "v.outvoted",
    DISPUTED: "v.disputed",
    MEMBER_DOUBTS: _MEMBERS_DIFFER,
    BUNDLE_DAMAGED: _BUNDLE_DAMAGED,
}


@dataclass(frozen=True)
class Catalog:
    """A parsed catalogue, with one entry per backup, newest first.

    `held` and `accepted` contain backup ids. `superseded` lists outdated keys, and `unrecognized` lists keys that
    Holdfast did not write. Backups that were merged from the continuous log are in `merged`, not in `entries`.
    """

    entries: tuple[BackupEntry, ...]
    held: frozenset[str] = frozenset()
    accepted: frozenset[str] = frozenset()
    superseded: tuple[str, ...] = ()
    unrecognized: tuple[str, ...] = ()
    merged: tuple[BackupEntry, ...] = ()

    @property
    def all_entries(self) -> list[BackupEntry]:
        """The entries including merged backups, newest first."""
        return sorted((*self.entries, *self.merged), key=lambda entry: entry.backup_id, reverse=True)


def catalog_prefix(cluster_id: str) -> str:
    return f"{cluster_id}/catalog/"


def backup_keys_prefix(cluster_id: str, backup: str) -> str:
    """Return the prefix of all catalogue keys of one backup."""
    return f"{catalog_prefix(cluster_id)}{backup}."


def hold_key(cluster_id: str, backup: str) -> str:
    return f"{backup_keys_prefix(cluster_id, backup)}{_HOLD}"


def accept_key(cluster_id: str, backup: str) -> str:
    return f"{backup_keys_prefix(cluster_id, backup)}{_ACCEPT}"


def accepted_fall_key(cluster_id: str, backup: str, keys_before: int) -> str:
    """Return the key that remembers the size of an accepted fall after the backups from before it have expired."""
    return f"{backup_keys_prefix(cluster_id, backup)}fell-{keys_before}.{_ACCEPT}"


def restore_key(cluster_id: str, backup: str, restored_at: datetime) -> str:
    """Return the key of a restore's marker. It outlives the backup, so it does not start with the backup's id."""
    return f"{catalog_prefix(cluster_id)}{restored_at:%Y%m%dT%H%M%SZ}.restored.{backup}"


def takeover_key(cluster_id: str, newest_backup: str = "") -> str:
    """Return the marker after which a backup counts only with an `own_key`. Without a backup, it is their prefix."""
    return f"{catalog_prefix(cluster_id)}{_TAKEOVER}.{newest_backup}"


def own_key(cluster_id: str, backup: str) -> str:
    """Return the marker that tells the owner's backup from one of a release that knows no owners."""
    return f"{backup_keys_prefix(cluster_id, backup)}{_OWN}"


def evidence_key(cluster_id: str, backup: str, file: str) -> str:
    """Return the marker that indexes one of a backup's `EVIDENCE_FILES`."""
    return f"{backup_keys_prefix(cluster_id, backup)}{_EVIDENCE_MARKERS[file]}"


def is_evidence_key(key: str) -> bool:
    """Return whether a key indexes one of the `EVIDENCE_FILES`."""
    marker = key.rpartition("/")[2].partition(".")[2]
    return marker in _EVIDENCE_MARKERS.values() or any(
        each.fullmatch(marker) for each in (_CONTRADICTED, _ACCEPTED_FALL)
    )


def evidence_files(entry: BackupEntry) -> tuple[str, ...]:
    """Return the `EVIDENCE_FILES` that an entry's fields stand for."""
    applies = {
        ACCEPTED: entry.accepted,
        HELD: entry.held,
        FOREIGN: entry.is_foreign,
        OUTVOTED: entry.contradiction == "outvoted",
        DISPUTED: entry.contradiction == "disputed",
        MEMBER_DOUBTS: entry.has_member_doubts,
        BUNDLE_DAMAGED: entry.has_damaged_bundle,
    }
    return tuple(file for file in EVIDENCE_FILES if applies[file])


def with_evidence(entry: BackupEntry, sizes: Mapping[str, int]) -> BackupEntry:
    """Add what a backup's files show. `sizes` has them by name. An empty report has been withdrawn."""
    accepted, contradiction = entry.accepted or ACCEPTED in sizes, entry.contradiction
    if OUTVOTED in sizes:
        contradiction = "outvoted"
    elif DISPUTED in sizes and not contradiction:
        contradiction = "disputed"
    found = {
        "accepted": accepted,
        "held": entry.held or HELD in sizes,
        "is_foreign": (entry.is_foreign or FOREIGN in sizes) and not (accepted or entry.restored),
        "contradiction": contradiction,
        "has_member_doubts": bool(sizes.get(MEMBER_DOUBTS)),
        "has_damaged_bundle": bool(sizes.get(BUNDLE_DAMAGED)),
    }
    return entry.model_copy(update=found)


def is_restore_key(key: str) -> bool:
    return _RESTORE.fullmatch(key.rpartition("/")[2]) is not None


def with_plausible_time(key: str, stored_at: datetime, skew: timedelta) -> str:
    """Correct a restore marker that a wrong clock dated after its upload. It would undo all backups until that date."""
    match = _RESTORE.fullmatch(key.rpartition("/")[2])
    if match is None or match[1] <= f"{stored_at.astimezone(UTC) + skew:%Y%m%dT%H%M%SZ}":
        return key
    return restore_key(key.partition("/")[0], match[2], stored_at.astimezone(UTC))


def is_damaged_key(key: str) -> bool:
    match = _NAME.fullmatch(key.rpartition("/")[2])
    return match is not None and _STATE_BY_LETTER[match[2]] == "damaged"


def gaps_digest(resources: Iterable[str]) -> str:
    """Summarize the resources or nodes that a backup lacks as eight hex digits."""
    return hashlib.sha256("\n".join(sorted(resources)).encode()).hexdigest()[:8]


def catalog_key(entry: BackupEntry) -> str:
    """Return an entry's key. Holds and acceptances have separate keys, and unsealed backups have no key."""
    resources = _DIRTY if entry.possibly_dirty else entry.resources or "-"
    gaps = f"{_GAPS}{entry.gaps_digest}" if entry.incomplete else ""
    bundles = f"{_BUNDLES}{entry.bundle_gaps}" if entry.bundle_gaps else ""
    statistics = f"{entry.size}.{entry.raw_size}.{entry.live_keys}.{resources}{gaps}{bundles}"
    return f"{backup_keys_prefix(entry.cluster_id, entry.backup_id)}{_letter(entry)}.{statistics}"


def _letter(entry: BackupEntry) -> str:
    return next(letter for letter, state in _STATE_BY_LETTER.items() if state == entry.state)


def entry_keys(entry: BackupEntry) -> tuple[str, ...]:
    """Return the keys to write for an entry, in order: it must never be listed without its identity, name or origin."""
    markers = (
        entry.identity and f"v.uid-{entry.identity}.{entry.revision}",
        entry.lasting_keys is not None and f"v.lasting-{entry.lasting_keys}.{entry.revision}",
        entry.emergency and f"{_letter(entry)}.emergency",
        entry.has_warnings and _WARNED,
        entry.without_quorum and _LEADERLESS,
        entry.lacks_cluster and _NO_CLUSTER,
        entry.has_new_keys and _NEW_KEYS,
        entry.provisional and f"v.{entry.provisional}",
        entry.diverged_from and f"v.diverged-{entry.diverged_from}",
        entry.contradiction and f"{_letter(entry)}.{entry.contradiction}",
        entry.name and f"{_letter(entry)}.name-{entry.name}",
        entry.imported_at and f"{_letter(entry)}.imported-{entry.imported_at.timestamp():010.0f}",
    )
    prefix = backup_keys_prefix(entry.cluster_id, entry.backup_id)
    return (*(f"{prefix}{marker}" for marker in markers if marker), catalog_key(entry))


def parse_catalog_keys(cluster_id: str, keys: Iterable[str]) -> Catalog:
    """Parse catalogue keys. They may be in any order, and may include keys that Holdfast did not write."""
    best: dict[str, tuple[int, str, BackupEntry]] = {}
    marked: dict[str, set[str]] = {_HOLD: set(), _ACCEPT: set(), _OWN: set()}
    facts: dict[str, dict[str, object]] = defaultdict(dict)
    superseded: list[str] = []
    unrecognized: list[str] = []
    restores: list[tuple[str, str]] = []
    takeovers: list[str] = []
    for key in keys:
        name = key.removeprefix(catalog_prefix(cluster_id))
        backup, _, marker = name.partition(".")
        entry = _parse_entry(cluster_id, name)
        if entry:
            candidate = (_RANKS[entry.state], key, entry)
            previous = best.get(backup)
            best[backup] = candidate if previous is None else max(previous, candidate, key=lambda each: each[:2])
            superseded += [each[1] for each in (previous, candidate) if each and each is not best[backup]]
        elif marker in marked and _is_backup_id(backup):
            marked[marker].add(backup)
        elif backup == _TAKEOVER:
            takeovers.append(marker)
        elif found := _parse_marker(marker):
            if facts[backup].get("contradiction") == "outvoted":  # a majority settles a dispute
                found.pop("contradiction", None)
            facts[backup] |= found
        elif restore := _RESTORE.fullmatch(name):
            restores.append((restore[1], restore[2]))
        else:
            unrecognized.append(key)
    lasting = list(_lasting(restores))[::-1]
    held, accepted = frozenset(marked[_HOLD]), frozenset(marked[_ACCEPT])
    vouched = {*accepted, *(source for _, source in lasting)}

    def with_markers(backup: str, entry: BackupEntry) -> BackupEntry:
        source = _next_restore(backup, lasting)
        is_undone = "" < source < backup
        awaits_restore = not facts[backup].keys().isdisjoint(("imported_at", "provisional", "is_foreign"))
        follows_takeover = bool(takeovers) and backup > min(takeovers) and backup not in marked[_OWN]
        markers = {
            "held": backup in held,
            "accepted": backup in accepted,
            "undone": is_undone,
            "next_restore": "" if is_undone else source,
            "restored": awaits_restore and any(backup == each for _, each in lasting),
            "is_foreign": (follows_takeover or "is_foreign" in facts[backup]) and backup not in vouched,
        }
        return entry.model_copy(update=facts[backup] | markers) if facts[backup] or any(markers.values()) else entry

    entries = [with_markers(backup, best[backup][2]) for backup in sorted(best, reverse=True)]
    return Catalog(
        entries=tuple(entry for entry in entries if not is_merged(entry.backup_id)),
        merged=tuple(entry for entry in entries if is_merged(entry.backup_id)),
        held=held,
        accepted=accepted,
        superseded=tuple(superseded),
        unrecognized=tuple(unrecognized),
    )


def _parse_marker(marker: str) -> dict[str, object]:
    """Return the fields of an entry that the part of a key after the backup's id sets, or {} if it is no marker."""
    if identity := _IDENTITY.fullmatch(marker):
        return {"identity": identity[1], **_known_revision(identity[2])}
    if lasting := _LASTING.fullmatch(marker):
        return {"lasting_keys": int(lasting[1]), **_known_revision(lasting[2])}
    if given := _GIVEN_NAME.fullmatch(marker):
        return {"name": given[1]}
    if imported := _IMPORT.fullmatch(marker):
        return {"imported_at": datetime.fromtimestamp(int(imported[1]), UTC)}
    if fall := _ACCEPTED_FALL.fullmatch(marker):
        return {"fell_from": int(fall[1])}
    if provisional := _PROVISIONAL.fullmatch(marker):
        return {"provisional": provisional[1]}
    if diverged := _DIVERGED.fullmatch(marker):
        return {"diverged_from": diverged[1]}
    if contradicted := _CONTRADICTED.fullmatch(marker):
        return {"contradiction": contradicted[1]}
    if marker in _FLAGS:
        return {_FLAGS[marker]: True}
    return {"emergency": True} if _EMERGENCY.fullmatch(marker) else {}


def _known_revision(digits: str | None) -> dict[str, int]:
    return {"revision": int(digits)} if digits and int(digits) else {}


def _next_restore(backup: str, restores: Sequence[tuple[str, str]]) -> str:
    """Return the source of the first restore after a backup, or "". `restores` has times and sources, oldest first."""
    return next((source for restored_at, source in restores if backup < restored_at), "")


def _lasting(restores: Iterable[tuple[str, str]]) -> Iterator[tuple[str, str]]:
    """Yield the restores that still count. A restore also undoes the restores since its backup was taken."""
    source = ""
    for restored_at, restored in sorted(restores, reverse=True):
        if not source or restored_at < source:
            yield restored_at, restored
            source = restored


def _parse_entry(cluster_id: str, name: str) -> BackupEntry | None:
    match = _NAME.fullmatch(name)
    if match is None:
        return None
    try:
        taken_at, kind = parse_backup_id(match[1])
    except InvalidInputError:
        return None
    return BackupEntry(
        cluster_id=cluster_id,
        backup_id=match[1],
        kind=kind,
        taken_at=taken_at,
        size=int(match[3]),
        state=_STATE_BY_LETTER[match[2]],
        possibly_dirty=match[6] == _DIRTY,
        incomplete=bool(match[7]),
        gaps_digest=match[8] or "",
        bundle_gaps=match[9] or "",
        raw_size=int(match[4]),
        live_keys=int(match[5]),
        resources="" if match[6] in ("-", _DIRTY) else match[6],
    )


def _is_backup_id(text: str) -> bool:
    try:
        parse_backup_id(text)
    except InvalidInputError:
        return False
    return True
