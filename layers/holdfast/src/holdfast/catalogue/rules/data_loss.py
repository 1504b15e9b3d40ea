"""Diagnose that a cluster has lost its data: it has a new identity, and the keys that it had are gone.

etcd's cluster id is no identity. It is a hash of the first members' peer URLs and the token, so a wiped kubeadm node
gets its old id again, while a restore gets a new one. The identity is the UID of the namespace kube-system. Where that
is unknown, a revision below the last good backup's stands in for it, unless an older backup explains the revision.

A mass deletion keeps the identity. A new UID is enough, because the keys of a refilled cluster are new ones. A lower
revision counts only if most keys are gone, because a manual restore keeps them. The diagnosis ends when a restore
undoes the backups of the emptied cluster, or when an operator accepts one of them, which makes it good.

Plans and `member status` query the members. `status`, notifications and the fleet page learn of the loss only from the
next backup.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from holdfast.catalogue.rules.assessment import BackupAssessment, choose_latest
from holdfast.catalogue.rules.suspicion import MIN_KEYS_RATIO, accept_command
from holdfast.common.naming import parse_backup_id
from holdfast.common.text.advised_restore import advised_restore
from holdfast.common.text.figures import moment, plural
from holdfast.models.backup import BackupEntry
from holdfast.models.continuous import LogRange, Timeline
from holdfast.models.data_loss import LostData
from holdfast.models.database import DatabaseSummary
from holdfast.models.freshness import Freshness
from holdfast.models.plan import Finding, refuse

CLUSTER_LOST_DATA = "cluster_lost_data"
_SYMPTOMS = ("backup_empty", "backup_keys_fell", "backup_size_fell", "resources_vanished", "backup_identity_changed")
# Of the backups since the last good one, this many of the oldest are read, and the newest.
_MAX_READ = 6
# A restored cluster has at least this fraction of its backup's keys, and vice versa. Events expire in the meantime.
_SIMILAR_KEYS_RATIO = 0.75


@dataclass(frozen=True)
class Sample:
    """A datastore at one moment, as a backup or a running member shows it. None and "" mean unknown."""

    at: datetime
    revision: int
    keys: int | None = None
    secrets: int | None = None
    uid: str = ""
    backup_id: str = ""
    has_leader: bool = True


def backup_sample(entry: BackupEntry, database: DatabaseSummary) -> Sample:
    secrets = database.resources.get("secrets")
    return Sample(
        at=entry.taken_at,
        revision=database.head.revision,
        keys=database.live_keys,
        secrets=secrets.count if secrets else 0,
        uid=database.cluster_uid,
        backup_id=entry.backup_id,
    )


def backups_to_sample(ranked: Sequence[BackupAssessment], live: Sample | None = None) -> list[BackupEntry]:
    """Return the backups that `diagnose` needs: none if the newest one is good and there is no `live` sample."""
    good, doubted = _good_and_doubted(ranked)
    if not good or not (doubted or live):
        return []
    counts = [*(entry.live_keys for entry in doubted), *([live.keys] if live else [])]
    sources = (_possible_source(good, keys) for keys in counts)
    return list({entry.backup_id: entry for entry in (good[0], *doubted, *filter(None, sources))}.values())


def diagnose(
    ranked: Sequence[BackupAssessment], samples: Mapping[str, Sample], live: Sample | None = None
) -> LostData | None:
    """Return the diagnosis, or None if nothing shows that the cluster has lost its data.

    `ranked` is the result of `assess_backups`, and `samples` has those of `backups_to_sample` that could be read, by
    id. `live` is the most advanced running member, and overrules the backups.
    """
    good, doubted = _good_and_doubted(ranked)
    latest = choose_latest(ranked).chosen
    if not good or latest is None or (reference := samples.get(good[0].backup_id)) is None:
        return None

    def is_new(sample: Sample) -> bool:
        source = _possible_source(good, sample.keys)
        return _has_new_identity(sample, reference, samples.get(source.backup_id) if source else None)

    last_old = reference
    emptied: list[Sample] = []
    for sample in (samples[entry.backup_id] for entry in doubted if entry.backup_id in samples):
        # An emptied cluster's revision catches up with time, so only the old UID shows that the data is back.
        if is_new(sample) or (emptied and not _have_same_uid(sample, reference)):
            emptied.append(sample)
        else:
            last_old, emptied = sample, []
    if live and emptied and not _is_still_emptied(live, emptied[-1], reference):
        return None
    if live and not emptied and live.has_leader and is_new(live):
        emptied = [live] if (live.uid and reference.uid) or _lost_keys(live, reference) else []
    if not emptied:
        return None
    # If no backup shows the wipe yet, a recent fall still holds `latest` back.
    fallen = (each for each in ranked if each.backup_id == last_old.backup_id and each.is_usable)
    latest = next((each for each in fallen if each.loss and each.loss.is_fall), latest)
    cluster_id = latest.entry.cluster_id
    return LostData(
        cluster_id=cluster_id,
        after=last_old.at,
        before=emptied[0].at,
        evidence=_evidence(emptied[0], samples.get(latest.backup_id, reference)),
        last_good=latest.backup_id,
        newest_backup=emptied[-1].backup_id or None,
        command=advised_restore(cluster_id),
    )


def with_last_point(loss: LostData, timeline: Timeline, *, emptied_revision: int = 0) -> LostData:
    """Note that the log continues the last good backup.

    The range's end narrows the time only if the revision fell. Otherwise the log may run on across the loss.
    """
    found = next((each for each in timeline.ranges if _continues(each, loss)), None)
    if found is None:
        return loss
    is_before_loss = loss.after < found.end < loss.before and emptied_revision < found.last_revision
    return loss.model_copy(update={"after": found.end if is_before_loss else loss.after, "has_point": True})


def reaches_beyond(found: LogRange, backup: str, revision: int) -> bool:
    """Return whether a range of the log ends with a later state than a backup's."""
    if base := next((base for base in found.bases if base.backup_id == backup), None):
        return found.last_revision > base.revision
    taken_at = parse_backup_id(backup)[0]
    if found.start <= taken_at and found.last_revision < revision:  # the snapshot is later than its id says
        return False
    return found.end > taken_at and found.last_revision != revision


def _continues(found: LogRange, loss: LostData) -> bool:
    is_base = any(base.backup_id == loss.last_good for base in found.bases)  # an emergency backup is never a base
    is_within = found.start <= parse_backup_id(loss.last_good)[0] and found.end <= loss.before
    return (is_base or is_within) and reaches_beyond(found, loss.last_good, 0)


def describe_loss(loss: LostData) -> str:
    return f"the cluster lost its data between {moment(loss.after)} and {moment(loss.before)}: {loss.evidence}"


def loss_finding(loss: LostData) -> Finding:
    """Return the diagnosis with both ways out of it."""
    action = "Apply the cluster file with transport ssh or ssm, then restore" if loss.needs_transport else "Restore"
    hint = f"{action} the last good state: {loss.command}. {intended_loss_hint(loss)}"
    return refuse(CLUSTER_LOST_DATA, describe_loss(loss), hint)


def intended_loss_hint(loss: LostData) -> str:
    accept = accept_command(loss.cluster_id, loss.newest_backup or "BACKUP", is_wipe=True)
    return f"If the loss was intended{'' if loss.newest_backup else ', take a backup and accept it'}: {accept}"


def with_diagnosis_first(freshness: Freshness, loss: LostData | None) -> Freshness:
    """Put the diagnosis before a cluster's findings, and drop the hints to accept the loss or to back it up."""
    if loss is None:
        return freshness
    misleading = (*_SYMPTOMS, "backup_stale", "latest_backup")
    others = (each.model_copy(update={"hint": ""}) if each.code in misleading else each for each in freshness.findings)
    return freshness.model_copy(update={"lost_data": loss, "findings": (loss_finding(loss), *others)})


def _good_and_doubted(ranked: Sequence[BackupAssessment]) -> tuple[list[BackupEntry], list[BackupEntry]]:
    """Return the good backups that no restore undid, newest first, and the later ones that lack data, oldest first."""
    current = [
        each for each in ranked if each.entry.is_witness and not each.entry.undone and not each.has("future_dated")
    ]
    good = [each.entry for each in current if each.can_be_latest]
    later = (each for each in reversed(current) if good and each.backup_id > good[0].backup_id)
    doubted = [each.entry for each in later if each.has("data_loss")]
    return good, [*doubted[:-1][:_MAX_READ], *doubted[-1:]]


def _possible_source(good: Sequence[BackupEntry], keys: int | None) -> BackupEntry | None:
    """Return the oldest good backup whose manual restore would give about this many keys."""
    for entry in reversed(good):
        if keys is None or min(keys, entry.live_keys) >= max(keys, entry.live_keys) * _SIMILAR_KEYS_RATIO:
            return entry
    return None


def _have_same_uid(one: Sample, other: Sample) -> bool:
    return one.uid != "" and one.uid == other.uid


def _has_new_identity(sample: Sample, reference: Sample, source: Sample | None) -> bool:
    if sample.uid and reference.uid:
        return sample.uid not in (reference.uid, source.uid if source else "")
    is_restored = source is not None and source.revision <= sample.revision and not _lost_keys(sample, source)
    return sample.revision < reference.revision and not is_restored


def _lost_keys(sample: Sample, reference: Sample) -> bool:
    """Kubernetes writes one key per revision, so the revision is an upper bound for an unknown number of keys."""
    keys = sample.revision if sample.keys is None else sample.keys
    return keys < (reference.keys or 0) * MIN_KEYS_RATIO or _lost_secrets(sample, reference)


def _lost_secrets(sample: Sample, reference: Sample) -> bool:
    """A new API server writes hundreds of keys, which can be most of what a small cluster had, but no Secret."""
    return sample.secrets == 0 and bool(reference.secrets)


def _is_still_emptied(live: Sample, newest: Sample, reference: Sample) -> bool:
    """Return whether the running cluster is the one in the `newest` backup, rather than a manually restored one."""
    if _have_same_uid(live, reference):
        return False
    if _have_same_uid(live, newest) or _lost_keys(live, reference):
        return True
    return live.keys is None and newest.revision <= live.revision < reference.revision


def _evidence(sample: Sample, reference: Sample) -> str:
    if sample.uid and reference.uid and sample.uid != reference.uid and not _lost_keys(sample, reference):
        return "the namespace kube-system has a new UID, so the cluster started again from an empty datastore"
    if sample.revision < reference.revision:
        identity = f"its revision fell to {sample.revision}, below the last good backup's {reference.revision}"
    else:
        identity = "the namespace kube-system has a new UID"
    keys = "" if sample.keys is None else f", and it had {plural(sample.keys, 'key')} instead of {reference.keys}"
    return f"{identity}{keys}{', without any Secret' if _lost_secrets(sample, reference) else ''}"
