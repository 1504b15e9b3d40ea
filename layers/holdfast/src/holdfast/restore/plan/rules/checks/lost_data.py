"""What a loss of data means for a restore and for a member replacement."""

from collections.abc import Sequence
from datetime import datetime

from holdfast.catalogue.rules.backup_doubts import PASSED_OVER
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.catalogue.rules.data_loss import Sample, loss_finding
from holdfast.common.naming import parse_backup_id
from holdfast.models.change_tasks import RestoreBackup
from holdfast.models.data_loss import LostData
from holdfast.models.etcd import MemberStatus
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.restore import ChangeRequest
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster

_CLUSTER_HEALTHY = "cluster_healthy"


def live_sample(observed: ObservedCluster, now: datetime) -> Sample | None:
    """Describe the voter that has the most data, so that one wiped member does not stand for the cluster."""

    def sample(status: MemberStatus) -> Sample:
        has_leader, contents = status.leader_id != "0", observed.contents.get(status.member_id)
        if contents is None:
            return Sample(now, status.revision, has_leader=has_leader)
        return Sample(
            now, status.revision, contents.keys, contents.secrets, contents.cluster_uid, has_leader=has_leader
        )

    statuses = observed.etcd.statuses if observed.etcd else ()
    samples = [sample(status) for status in statuses if status.revision and not status.is_learner]
    if any(each.keys is None for each in samples):
        return max(samples, key=lambda each: each.revision)
    return max(samples, key=lambda each: (each.keys, each.has_leader), default=None)


def with_lost_data(
    findings: Sequence[Finding],
    observed: ObservedCluster,
    backup: ChosenBackup | None,
    request: ChangeRequest,
    now: datetime,
) -> tuple[Finding, ...]:
    """Add the diagnosis to any driver's findings.

    An emptied cluster is not healthy, so nothing blocks a restore from before the loss. Whatever would copy its data to
    other members is refused.
    """
    loss = observed.lost_data
    if loss is None or request.csrs:
        return tuple(findings)
    diagnosis = loss_finding(loss)
    if backup is None or not isinstance(request.task, RestoreBackup):
        text = f"{diagnosis.text}. This run would copy the empty data to other members"
        return (refuse(diagnosis.code, text, diagnosis.hint), *findings)
    others = [each for each in findings if each.code != _CLUSTER_HEALTHY]
    if backup.manifest.backup_id == loss.last_good:  # an earlier fall is no reason to go further back
        others = [each for each in others if each.code != "backup_after_data_loss"]
    guards = [each for each in findings if each.code == _CLUSTER_HEALTHY]
    if not predates_loss(backup, loss):
        text = f"{backup.manifest.backup_id} is from after the loss, so it would not bring the data back"
        hint = f"To bring it back: {loss.command}. To restore this one anyway: --allow {_CLUSTER_HEALTHY}."
        others += [each.model_copy(update={"text": text, "hint": hint}) for each in guards]
    elif _is_held_back_latest(backup, loss):
        text = f'"latest" is from before an earlier fall in size, but {loss.last_good} has the work since then'
        hint = f"To restore that: {loss.command}. To restore this one anyway: --allow {_CLUSTER_HEALTHY}."
        others += [each.model_copy(update={"text": text, "hint": hint}) for each in guards]
    elif live_sample(observed, now) is None:  # the data may be back since the last backup
        others += guards
    is_recommended = backup.point is not None if loss.has_point else backup.manifest.backup_id == loss.last_good
    return (warn(diagnosis.code, diagnosis.text, "" if is_recommended or backup.source else diagnosis.hint), *others)


def _is_held_back_latest(backup: ChosenBackup, loss: LostData) -> bool:
    """`latest` is resolved from the backups, which may not show the wipe yet. Only `latest` passes others over."""
    return backup.manifest.backup_id < loss.last_good and any(each.code == PASSED_OVER for each in backup.assessment)


def predates_loss(backup: ChosenBackup, loss: LostData) -> bool:
    taken_at = parse_backup_id(backup.point.base if backup.point else backup.manifest.backup_id)[0]
    return backup.is_own_data or taken_at < loss.before
