"""Detect possible data loss by comparing each verified backup with earlier ones.

A backup can be intact but come from a cluster whose data was just deleted, and retention must then keep the older
backups. A `refuse` finding therefore pauses retention until an operator accepts the backup.

A loss is either a wipe or a fall. A wipe is a fact: the cluster has a new identity, or nothing is left. A fall in size
is a guess, because the deletion may have been intended. Only lasting keys count, not Events and others that expire.

The baseline is the recent backups: their median, and the newest. Suspicious backups never become part of it, however
many there are. A fall like one that was accepted before is not suspicious.

The findings, and what the backup has:

- `backup_empty`: no lasting keys, unlike earlier ones.
- `backup_keys_fell`: less than half the usual number of lasting keys, or less than half of the previous backup's.
- `backup_size_fell`: less than half the usual database size, along with one of the above; a defragmentation is not
  suspicious.
- `backup_identity_changed`: the usual figures, but a new UID for `kube-system`.
- `resources_vanished`: lost all objects of one type: Secrets, ConfigMaps, Namespaces, ServiceAccounts, Services,
  ClusterRoles, ClusterRoleBindings or CRDs.

Lasting keys exclude what comes and goes by itself, such as Events, leases, Jobs and OAuth tokens.

Details:

- Once you have accepted a fall, similar ones raise no alarm, as in a CI cluster that empties every night. A fall is
  similar if it leaves at least 75 % as many keys as the accepted one, and removes at most 150 % as many. If the
  catalogue is lost, you may have to accept it again.
- "Usual" is the median of up to seven earlier verified backups that were not suspicious. If 10,000 keys fall to 100,
  the twentieth backup with 100 keys is still suspicious.
- If all Ingresses, or another type that is not in the table, vanish, Holdfast only warns.
- If you restore Monday's backup on Friday, new backups are compared with Monday's and older ones. One of those stays
  until the backups in between have expired.
"""

import hashlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from statistics import median
from typing import Literal, NamedTuple

from holdfast.common.text.figures import human_bytes
from holdfast.models.backup import BackupEntry
from holdfast.models.database import ESSENTIAL, DatabaseSummary
from holdfast.models.plan import Finding

type Level = Literal["refuse", "warn"]

# The number of backups in the baseline. A week of daily backups is enough that an outlier barely moves the median.
BASELINE_SIZE = 7
# Keys are deleted every day, but losing more than half between two backups suggests a mistake.
MIN_KEYS_RATIO = 0.5
# The file keeps its free pages, so it shrinks only when it is defragmented or replaced.
MIN_SIZE_RATIO = 0.5
# If a database shrank but still has this fraction of its usual keys, it lost free pages rather than data.
KEYS_KEPT_RATIO = 0.9
# A fall repeats an accepted one if, relative to that one, it leaves at least and removes at most this many keys.
_MIN_LEFT_RATIO, _MAX_LOST_RATIO = 0.75, 1.5

# Short-lived resources, whose absence means nothing.
SHORT_LIVED = {
    "events": "kept for an hour",
    "leases": "renewed every few seconds by their holders",
    "masterleases": "kept for 15 seconds; each API server writes its own",
    "certificatesigningrequests": "removed an hour after they were approved",
    "jobs": "removed after completion, as their owner specifies",
    "volumeattachments": "exist only while a pod uses the volume",
    "csistoragecapacities": "recreated by the storage driver",
    "acme.cert-manager.io/challenges": "exist only while a certificate is being issued",
}
# The resources whose keys are not counted. Stored digests depend on SHORT_LIVED, so further ones are added only here.
_EXPIRING = frozenset((*SHORT_LIVED, "peerserverleases", "oauth/accesstokens", "oauth/authorizetokens"))


@dataclass(frozen=True)
class DataLoss:
    """Why a backup appears to follow a loss of data.

    `last_good` is the backup just before the loss, and `first` the first one that shows it. `keys_before` is the number
    of lasting keys with which the backup was compared. A loss is neither a wipe nor a fall if an earlier release
    recorded too little to tell them apart.
    """

    findings: tuple[Finding, ...]
    last_good: str
    first: BackupEntry
    is_wipe: bool
    is_fall: bool
    keys_before: int
    evidence: str

    @property
    def noticed_at(self) -> datetime:
        return self.first.uploaded_at or self.first.taken_at


class _Anomaly(NamedTuple):
    code: str
    text: str


class _AcceptedFall(NamedTuple):
    keys_before: int
    after: BackupEntry


@dataclass(frozen=True)
class _Comparison:
    """A backup, its baseline (oldest first), and what comparing them found."""

    entry: BackupEntry
    baseline: Sequence[BackupEntry] = ()
    loss: DataLoss | None = None


@dataclass(frozen=True)
class _Ancestry:
    """What the next backup is compared with. `suspect` is the previous backup, if that has a `loss`."""

    baseline: Sequence[BackupEntry] = ()
    accepted_falls: Sequence[_AcceptedFall] = ()
    suspect: BackupEntry | None = None
    loss: DataLoss | None = None

    @property
    def previous(self) -> BackupEntry:
        return self.suspect or self.baseline[-1]


def data_losses(entries: Sequence[BackupEntry]) -> dict[str, DataLoss]:
    """Return the backups that were taken after a loss of data and not accepted, by id. A defragmentation is no loss."""
    return {each.entry.backup_id: each.loss for each in _comparisons(entries) if each.loss}


def count_lasting_keys(database: DatabaseSummary) -> int:
    """Count the keys that stay until they are deleted."""
    return database.live_keys - sum(each.count for name, each in database.resources.items() if name in _EXPIRING)


def accept_command(cluster_id: str, backup: str, *, is_wipe: bool) -> str:
    command = f"holdfast retention accept {cluster_id} {backup}"
    return f"{command} --confirm {cluster_id}" if is_wipe else command


def suspicions(entries: Sequence[BackupEntry]) -> tuple[Finding, ...]:
    """Return findings about a cluster's newest verified backup. `entries` may be in any order.

    Returns no findings if that backup was accepted or has no baseline. Entries that predate the newest accepted one, or
    lack verification statistics, are ignored.
    """
    comparison = _newest_comparison(entries)
    return comparison.loss.findings if comparison and comparison.loss else ()


def entries_until(entries: Sequence[BackupEntry], backup: str) -> list[BackupEntry]:
    """Return a backup's entry and those that precede it in the order of the comparisons."""
    last = next(_true_position(each) for each in entries if each.backup_id == backup)
    return [each for each in entries if _true_position(each) <= last]


def entries_dated(entries: Sequence[BackupEntry], is_in_period: Callable[[BackupEntry], bool]) -> list[BackupEntry]:
    """Select entries by their date. An accepted backup with a wrong date stays, as the baseline of those after it."""
    return [each for each in entries if is_in_period(each) or (each.accepted and each.uploaded_at)]


def baseline_start(entries: Sequence[BackupEntry]) -> str:
    """Return the id of the accepted backup before which no new backup's baseline reaches, or "" if there is none."""
    in_line = (each for each in entries if each.is_witness and not each.undone and not each.uploaded_at)
    return max((each.backup_id for each in in_line if each.accepted and _is_intact(each)), default="")


def backups_to_compare(entries: Sequence[BackupEntry]) -> tuple[BackupEntry, BackupEntry] | None:
    """Return the (earlier, newest) backups whose `verified.json` should be compared, or None if all digests match."""
    comparison = _newest_comparison(entries)
    if comparison is None or not comparison.entry.resources:
        return None
    newest, baseline = comparison.entry, filter(_is_intact, comparison.baseline)
    differing = [each for each in baseline if each.resources and each.resources != newest.resources]
    return (differing[-1], newest) if differing else None


def vanished_resources(before: DatabaseSummary, after: DatabaseSummary) -> tuple[str, ...]:
    """Return the resources that had keys and now have none, except for `SHORT_LIVED` ones."""
    return tuple(sorted(_nonempty_resources(before) - _nonempty_resources(after) - SHORT_LIVED.keys()))


def vanished_findings(before: BackupEntry, after: BackupEntry, names: Sequence[str]) -> tuple[Finding, ...]:
    """Turn the result of `vanished_resources` into findings: `refuse` for essential resources, `warn` for the rest."""
    essential = [name for name in names if name in ESSENTIAL]
    others = [name for name in names if name not in ESSENTIAL]
    levels: dict[Level, list[str]] = {"refuse": essential, "warn": others}
    return tuple(_finding(after, _vanished(before, after, gone), level=level) for level, gone in levels.items() if gone)


def resources_digest(names: Iterable[str]) -> str:
    """Summarize the resources that have keys as six hex digits, for the catalogue key.

    The first two digits hold one bit per ESSENTIAL resource, so that a listing is enough to show, for example, that all
    Secrets are gone. The other four digits are a hash of all resource names except the SHORT_LIVED ones. If two backups
    differ only in that hash, their verification reports are compared.
    """
    present = set(names)
    bits = sum(1 << index for index, name in enumerate(ESSENTIAL) if name in present)
    text = "\n".join(sorted(present - SHORT_LIVED.keys()))
    return f"{bits:02x}{hashlib.sha256(text.encode()).hexdigest()[:4]}"


def _nonempty_resources(summary: DatabaseSummary) -> set[str]:
    return {name for name, stats in summary.resources.items() if stats.count}


def _comparisons(entries: Sequence[BackupEntry]) -> Iterator[_Comparison]:
    """Compare each backup with those from which its data descends, oldest first.

    An accepted backup starts a new baseline. The backups that a restore undid are a side branch: later backups are not
    compared with them, unless no older backup remains. A backup that was damaged after its verification takes part,
    because its statistics still show what the cluster held. An imported backup is compared with earlier ones, but is
    a baseline only for the backups after its restore. That restore explains a new identity, but no loss of data.
    """
    trunk = branch = _Ancestry()
    for entry in sorted(filter(_has_statistics, entries), key=_true_position):
        if entry.imported_at:
            comparison, _ = _judge(entry, trunk if trunk.baseline else branch)
            if entry.restored and not comparison.loss:
                trunk = _Ancestry([entry], trunk.accepted_falls)
        else:
            comparison, branch = _judge(entry, trunk if trunk.baseline and not entry.undone else branch)
            if not entry.undone:
                trunk = branch
        yield comparison


def _judge(entry: BackupEntry, ancestry: _Ancestry) -> tuple[_Comparison, _Ancestry]:
    """Compare a backup with its ancestry. Also return the ancestry of the backup after it."""
    comparison = _compare(entry, ancestry) if ancestry.baseline else _Comparison(entry)
    loss, falls = comparison.loss, ancestry.accepted_falls
    fell_from = loss.keys_before if loss and loss.is_fall else 0
    if entry.accepted:
        if keys_before := entry.fell_from or fell_from:
            falls = [*falls, _AcceptedFall(keys_before, entry)]
        return _Comparison(entry), _Ancestry([entry], falls)
    if loss is None:
        return comparison, _Ancestry([*ancestry.baseline, entry][-BASELINE_SIZE:], falls)
    if fell_from and any(_repeats(fall, entry, ancestry.baseline) for fall in falls):
        return _Comparison(entry), _Ancestry([entry], falls)
    return comparison, replace(ancestry, suspect=entry, loss=loss)


def _compare(entry: BackupEntry, ancestry: _Ancestry) -> _Comparison:
    baseline, anomalies = ancestry.baseline, _anomalies(entry, ancestry.baseline)
    if not anomalies:
        return _Comparison(entry, baseline)
    is_wipe, earlier = _is_wipe(entry, ancestry), ancestry.loss
    findings = tuple(_finding(entry, each, is_wipe=is_wipe) for each in anomalies)
    keys_before = _key_counts(entry, baseline).before
    is_fall = not is_wipe and (entry.identity != "" or entry.lasting_keys is not None)
    loss = DataLoss(
        findings,
        ancestry.previous.backup_id,
        entry,
        is_wipe=is_wipe,
        is_fall=is_fall,
        keys_before=keys_before,
        evidence=anomalies[0].text,
    )
    if earlier and earlier.is_wipe and not is_wipe:  # a manual restore has brought back the old identity
        loss = replace(loss, last_good=earlier.last_good)
    elif earlier and earlier.is_wipe == is_wipe and (is_wipe or not _anomalies(entry, [ancestry.previous])):
        loss = replace(loss, last_good=earlier.last_good, first=earlier.first)
    return _Comparison(entry, baseline, loss)


def _is_wipe(entry: BackupEntry, ancestry: _Ancestry) -> bool:
    """Return whether a suspicious backup is of a cluster that started again, rather than of one that shrank."""
    known = next((each.identity for each in reversed(ancestry.baseline) if each.identity), "")
    if known and entry.identity:
        return entry.identity != known
    if _own_keys(entry) == 0 or (ancestry.loss and ancestry.loss.is_wipe):
        return True
    previous = ancestry.previous
    if 0 < entry.revision < previous.revision:
        return True
    if entry.incomplete or not _check_key_count(entry, [previous]):
        return False
    # Kubernetes refuses to delete kube-system, and a new API server creates no Secret.
    return bool(previous.identity) or "secrets" in _lost_essentials(previous, entry)


def _repeats(fall: _AcceptedFall, entry: BackupEntry, baseline: Sequence[BackupEntry]) -> bool:
    counts, left = _key_counts(entry, baseline), _own_keys(fall.after)
    if set(_lost_essentials(baseline[-1], entry)) - set(_lost_essentials(baseline[-1], fall.after)):
        return False
    is_enough_left = counts.now >= left * _MIN_LEFT_RATIO
    return is_enough_left and counts.before - counts.now <= (fall.keys_before - left) * _MAX_LOST_RATIO


def _true_position(entry: BackupEntry) -> str:
    """Return a sort key: the id, or the time of the upload if a wrong clock put the id out of order."""
    return f"{entry.uploaded_at:%Y%m%dT%H%M%SZ}-{entry.backup_id}" if entry.uploaded_at else entry.backup_id


def _newest_comparison(entries: Sequence[BackupEntry]) -> _Comparison | None:
    newest_first = reversed([*_comparisons(entries)])
    return next((each for each in newest_first if _is_intact(each.entry) and each.entry.is_witness), None)


def _is_intact(entry: BackupEntry) -> bool:
    """Tell whether an entry with statistics is still as its verification found it."""
    return entry.state == "verified"


def _has_statistics(entry: BackupEntry) -> bool:
    """Return whether the entry has verification statistics.

    A backup that is not in the catalogue has none, and a backup listed as sealed has only its size. Verification always
    produces a resources digest, even for an empty database.
    """
    return entry.raw_size > 0 and (entry.live_keys > 0 or entry.resources != "")


def _kept_its_keys(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> bool:
    counts = _key_counts(entry, baseline)
    return counts.now >= min(counts.usual, counts.previous) * KEYS_KEPT_RATIO


class _KeyCounts(NamedTuple):
    now: int
    usual: int
    previous: int
    unit: str

    @property
    def before(self) -> int:
        return max(self.usual, self.previous)


def _key_counts(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> _KeyCounts:
    """Count the lasting keys or, if one side does not record them, all keys on both sides."""
    lasting = [each.lasting_keys for each in baseline if each.lasting_keys is not None]
    if entry.lasting_keys is None or baseline[-1].lasting_keys is None:
        usual = int(median(each.live_keys for each in baseline))
        return _KeyCounts(entry.live_keys, usual, baseline[-1].live_keys, "keys")
    has_others = any(_own_keys(each) < each.live_keys for each in (entry, baseline[-1]))
    return _KeyCounts(entry.lasting_keys, int(median(lasting)), lasting[-1], "lasting keys" if has_others else "keys")


def _own_keys(entry: BackupEntry) -> int:
    return entry.live_keys if entry.lasting_keys is None else entry.lasting_keys


def _anomalies(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> tuple[_Anomaly, ...]:
    found = tuple(
        filter(None, (check(entry, baseline) for check in (_check_key_count, _check_size, _check_essentials)))
    )
    # The figures say more than the identity, unless they look normal.
    reinstalled = None if entry.restored else _check_identity(entry, baseline)
    return (reinstalled,) if reinstalled and not found else found


def _check_identity(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> _Anomaly | None:
    """A wiped cluster that GitOps has refilled has the usual figures, but not what existed only in the cluster."""
    known = next((each for each in reversed(baseline) if each.identity), None)
    if known is None or entry.identity in ("", known.identity) or _replaces_empty_cluster(entry, known):
        return None
    text = f"the namespace kube-system has a new UID; backup {known.backup_id} still has the old one"
    return _Anomaly("backup_identity_changed", text)


def _replaces_empty_cluster(entry: BackupEntry, earlier: BackupEntry) -> bool:
    """The first backups may be those of a wiped cluster, which has few keys and no Secret. Then its data comes back."""
    has_gained_secrets = "secrets" in _lost_essentials(entry, earlier) and not earlier.incomplete
    return has_gained_secrets and earlier.live_keys < entry.live_keys * MIN_KEYS_RATIO


def _check_key_count(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> _Anomaly | None:
    now, usual, previous, unit = _key_counts(entry, baseline)
    if usual and not now:
        return _Anomaly("backup_empty", f"the database has no {unit}; it usually has {usual}")
    if now < usual * MIN_KEYS_RATIO:
        return _Anomaly("backup_keys_fell", f"only {now} of the usual {usual} {unit} are left")
    if now < previous * MIN_KEYS_RATIO:
        text = f"only {now} of the {previous} {unit} in backup {baseline[-1].backup_id} are left"
        return _Anomaly("backup_keys_fell", text)
    return None


def _check_size(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> _Anomaly | None:
    """The file includes Events and free pages, so its size counts only if the lasting keys are unknown or fell."""
    if entry.lasting_keys is not None and not _check_key_count(entry, baseline):
        return None
    usual = int(median(each.raw_size for each in baseline))
    if entry.raw_size >= min(usual, baseline[-1].raw_size) * MIN_SIZE_RATIO or _kept_its_keys(entry, baseline):
        return None
    text = f"the database shrank to {human_bytes(entry.raw_size)} from the usual {human_bytes(usual)}"
    return _Anomaly("backup_size_fell", text)


def _check_essentials(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> _Anomaly | None:
    before = next((each for each in reversed(baseline) if each.resources), None)
    if before and (names := _lost_essentials(before, entry)):
        return _vanished(before, entry, names)
    return None


def _lost_essentials(before: BackupEntry, after: BackupEntry) -> list[str]:
    if not (before.resources and after.resources):
        return []
    gone = _essential_bits(before) & ~_essential_bits(after)
    return [name for index, name in enumerate(ESSENTIAL) if gone >> index & 1]


def _essential_bits(entry: BackupEntry) -> int:
    return int(entry.resources[:2], 16)


def _vanished(before: BackupEntry, newest: BackupEntry, names: Sequence[str]) -> _Anomaly:
    gone = "are gone or could not be listed" if newest.incomplete else "are gone"
    return _Anomaly("resources_vanished", f"all {', '.join(names)} {gone}; backup {before.backup_id} still has some")


def _finding(entry: BackupEntry, anomaly: _Anomaly, *, level: Level = "refuse", is_wipe: bool = False) -> Finding:
    accept = accept_command(entry.cluster_id, entry.backup_id, is_wipe=is_wipe)
    hint = f"Inspect the backup. If the change is intended: {accept}"
    if entry.undone:
        hint = f"The cluster has been restored since. Back it up again: holdfast backup run {entry.cluster_id} --wait"
    return Finding(level=level, code=anomaly.code, text=f"{entry.backup_id}: {anomaly.text}", hint=hint)
