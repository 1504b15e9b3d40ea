"""Detect possible data loss by comparing each verified backup with earlier ones.

A backup can be intact but come from a cluster whose data was just deleted, and retention must then keep the older
backups. A `refuse` finding therefore pauses retention until an operator accepts the backup.

The baseline is the median of recent backups. Suspicious backups never become part of it, however many there are. The
exception is a database that shrank but kept its keys, as after a defragmentation: four backups later, its new size
counts as normal.
"""

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from statistics import median
from typing import Literal

from holdfast.models.backup import BackupEntry
from holdfast.models.database import DatabaseSummary
from holdfast.models.plan import Finding
from holdfast.planning.text.figures import human_bytes

type Level = Literal["refuse", "warn"]

# The number of backups in the baseline. A week of daily backups is enough that an outlier barely moves the median.
BASELINE_SIZE = 7
# Keys are deleted every day, but losing more than half between two backups suggests a mistake.
MIN_KEYS_RATIO = 0.5
# The file keeps its free pages, so it shrinks only when it is defragmented or replaced.
MIN_SIZE_RATIO = 0.5
# If a database shrank but still has this fraction of its usual keys, it lost free pages rather than data.
KEYS_KEPT_RATIO = 0.9

# Resources that exist in every cluster and that no controller recreates. Do not reorder them: an entry's position
# determines its bit in a stored digest (see `resources_digest`). A new entry needs a new bit.
ESSENTIAL = (
    "secrets",
    "configmaps",
    "namespaces",
    "serviceaccounts",
    "services/specs",
    "clusterroles",
    "clusterrolebindings",
    "apiextensions.k8s.io/customresourcedefinitions",
)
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


@dataclass(frozen=True)
class DataLoss:
    """Why a backup appears to follow a loss of data. `last_good` is the newest backup in its baseline."""

    findings: tuple[Finding, ...]
    last_good: str

    @property
    def evidence(self) -> str:
        return self.findings[0].text.partition(": ")[2]


@dataclass(frozen=True)
class _Comparison:
    """A backup, its baseline (oldest first), and what comparing them found."""

    entry: BackupEntry
    baseline: Sequence[BackupEntry]
    findings: tuple[Finding, ...]

    @property
    def is_normal(self) -> bool:
        return _joins_baseline(self.entry, self.baseline, self.findings)


def data_losses(entries: Sequence[BackupEntry]) -> dict[str, DataLoss]:
    """Return the backups that were taken after a loss of data and not accepted, by id. A defragmentation is no loss."""
    return {
        each.entry.backup_id: DataLoss(each.findings, each.baseline[-1].backup_id)
        for each in _comparisons(entries)
        if not each.is_normal
    }


def suspicions(entries: Sequence[BackupEntry]) -> tuple[Finding, ...]:
    """Return findings about a cluster's newest verified backup. `entries` may be in any order.

    Returns no findings if that backup was accepted or has no baseline. Entries that predate the newest accepted one, or
    lack verification statistics, are ignored.
    """
    comparison = _newest_comparison(entries)
    return comparison.findings if comparison else ()


def entries_until(entries: Sequence[BackupEntry], backup: str) -> list[BackupEntry]:
    """Return a backup's entry and those that precede it in the order of the comparisons."""
    last = next(_true_position(each) for each in entries if each.backup_id == backup)
    return [each for each in entries if _true_position(each) <= last]


def baseline_start(entries: Sequence[BackupEntry]) -> str:
    """Return the id of the accepted backup before which no new backup's baseline reaches, or "" if there is none."""
    in_line = (each for each in entries if each.is_witness and not each.undone and not each.uploaded_at)
    return max((each.backup_id for each in in_line if each.accepted and _is_intact(each)), default="")


def newest_unsuspicious(entries: Sequence[BackupEntry]) -> BackupEntry | None:
    """Return the newest backup in the baseline of the newest verified backup."""
    comparison = _newest_comparison(entries)
    return next(filter(_is_intact, reversed(comparison.baseline)), None) if comparison else None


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
    findings = (_vanished_finding(before, after, essential), _vanished_finding(before, after, others, level="warn"))
    return tuple(finding for finding in findings if finding)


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
    trunk: Sequence[BackupEntry] = ()
    baseline: Sequence[BackupEntry] = ()
    for entry in sorted(filter(_has_statistics, entries), key=_true_position):
        if entry.imported_at:
            earlier = () if entry.accepted else trunk or baseline
            comparison = _Comparison(entry, earlier, _anomalies(entry, earlier) if earlier else ())
            yield comparison
            trunk = [entry] if entry.restored and comparison.is_normal else trunk
            continue
        if entry.accepted:
            baseline = ()
        elif trunk and not entry.undone:
            baseline = trunk
        comparison = _Comparison(entry, baseline, _anomalies(entry, baseline) if baseline else ())
        yield comparison
        if comparison.is_normal:
            baseline = [*baseline, entry][-BASELINE_SIZE:]
        if not entry.undone:
            trunk = baseline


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


def _joins_baseline(entry: BackupEntry, baseline: Sequence[BackupEntry], findings: Sequence[Finding]) -> bool:
    return not findings or (
        [each.code for each in findings] == ["backup_size_fell"] and _kept_its_keys(entry, baseline)
    )


def _kept_its_keys(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> bool:
    return entry.live_keys >= _usual_keys(baseline) * KEYS_KEPT_RATIO


def _usual_keys(baseline: Sequence[BackupEntry]) -> int:
    return int(median(each.live_keys for each in baseline))


def _anomalies(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> tuple[Finding, ...]:
    findings = (_check_key_count(entry, baseline), _check_size(entry, baseline), _check_essentials(entry, baseline))
    found = tuple(finding for finding in findings if finding)
    # The figures say more than the identity, unless they look normal.
    reinstalled = None if entry.restored else _check_identity(entry, baseline)
    return (reinstalled,) if reinstalled and _joins_baseline(entry, baseline, found) else found


def _check_identity(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> Finding | None:
    """A wiped cluster that GitOps has refilled has the usual figures, but not what existed only in the cluster."""
    known = next((each for each in reversed(baseline) if each.identity), None)
    if known is None or entry.identity in ("", known.identity) or _replaces_empty_cluster(entry, known):
        return None
    text = f"the namespace kube-system has a new UID; backup {known.backup_id} still has the old one"
    return _finding(entry, "backup_identity_changed", text)


def _replaces_empty_cluster(entry: BackupEntry, earlier: BackupEntry) -> bool:
    """The first backups may be those of a wiped cluster, which has few keys and no Secret. Then its data comes back."""
    if not (entry.resources and earlier.resources) or earlier.incomplete:
        return False
    has_gained_secrets = _essential_bits(entry) & ~_essential_bits(earlier) & 1 << ESSENTIAL.index("secrets")
    return bool(has_gained_secrets) and earlier.live_keys < entry.live_keys * MIN_KEYS_RATIO


def _check_key_count(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> Finding | None:
    usual = _usual_keys(baseline)
    if usual and not entry.live_keys:
        return _finding(entry, "backup_empty", f"the database has no keys; it usually has {usual}")
    if entry.live_keys < usual * MIN_KEYS_RATIO:
        return _finding(entry, "backup_keys_fell", f"only {entry.live_keys} of the usual {usual} keys are left")
    return None


def _check_size(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> Finding | None:
    usual = int(median(each.raw_size for each in baseline))
    if entry.raw_size >= usual * MIN_SIZE_RATIO:
        return None
    text = f"the database shrank to {human_bytes(entry.raw_size)} from the usual {human_bytes(usual)}"
    caveat = " but kept its keys, as after a defragmentation" if _kept_its_keys(entry, baseline) else ""
    return _finding(entry, "backup_size_fell", text + caveat)


def _check_essentials(entry: BackupEntry, baseline: Sequence[BackupEntry]) -> Finding | None:
    with_digest = [each for each in baseline if each.resources]
    if not with_digest or not entry.resources:
        return None
    gone = _essential_bits(with_digest[-1]) & ~_essential_bits(entry)
    return _vanished_finding(
        with_digest[-1], entry, [name for index, name in enumerate(ESSENTIAL) if gone >> index & 1]
    )


def _essential_bits(entry: BackupEntry) -> int:
    return int(entry.resources[:2], 16)


def _vanished_finding(
    before: BackupEntry, newest: BackupEntry, names: Sequence[str], *, level: Level = "refuse"
) -> Finding | None:
    if not names:
        return None
    gone = "are gone or could not be listed" if newest.incomplete else "are gone"
    text = f"all {', '.join(names)} {gone}; backup {before.backup_id} still has some"
    return _finding(newest, "resources_vanished", text, level=level)


def _finding(entry: BackupEntry, code: str, text: str, *, level: Level = "refuse") -> Finding:
    hint = (
        f"Inspect the backup. If the change is intended: holdfast retention accept {entry.cluster_id} {entry.backup_id}"
    )
    if entry.undone:
        hint = f"The cluster has been restored since. Back it up again: holdfast backup run {entry.cluster_id} --wait"
    return Finding(level=level, code=code, text=f"{entry.backup_id}: {text}", hint=hint)
