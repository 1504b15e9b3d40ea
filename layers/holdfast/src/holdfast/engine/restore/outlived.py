"""Detecting a run that its cluster has outlived.

A run that ends during its download leaves the cluster running, so it is easily forgotten. Its approval, its emergency
backup and its revision bump all assume the cluster as it was then.
"""

from datetime import datetime, timedelta

from pydantic import ValidationError

from holdfast.engine.catalogue.catalog import newest_verified
from holdfast.engine.restore.journal import Journal
from holdfast.engine.restore.step_states import PREPARATIONS, past_no_return
from holdfast.engine.services import Services
from holdfast.errors import RefusedError
from holdfast.models.restore import RestorePlan
from holdfast.planning.lifecycle.catalog_key import catalog_prefix, is_restore_key, restore_key
from holdfast.planning.naming import parse_backup_id
from holdfast.planning.restores.restore_advice import rerun_command
from holdfast.storage.base import ObjectReader

# A plan may already be this old when it is approved.
_MAX_PAUSE = timedelta(hours=24)


def later_backup(reader: ObjectReader, plan: RestorePlan, journal: Journal) -> str | None:
    """Return the newest verified backup if it was taken after the run's last step, which shows that etcd ran since."""
    newest = newest_verified(reader, plan.cluster_id)
    if newest is None or newest == plan.emergency:
        return None
    return newest if parse_backup_id(newest)[0] > _last_step(plan, journal) else None


def refuse_outlived(services: Services, plan: RestorePlan, journal: Journal, *, record_lost: bool = False) -> None:
    """Raise RefusedError `nothing_to_resume` if the cluster was backed up or restored after the run's last step.

    Also raises it if the run stopped nothing and its last step was over a day ago, since backups may be paused.
    A run that is past its point of no return can only go forward, so it is never refused. Unless the record is lost,
    neither are runs that have not begun, or jobs during which the cluster keeps running.
    """
    has_begun_restoring = bool(journal.marks) and plan.job in ("restore", "restore-quorum")
    if not (record_lost or has_begun_restoring) or past_no_return(plan, journal):
        return
    reader, last_step = services.reader, _last_step(plan, journal)
    is_only_prepared = has_begun_restoring and all(mark.step in PREPARATIONS for mark in journal)
    if backup := later_backup(reader, plan, journal):
        event = f"has run since the last step of {plan.run_id} (backup {backup})"
    elif _was_restored_since(reader, plan.cluster_id, last_step):
        event = f"has been restored since the last step of {plan.run_id}"
    elif is_only_prepared and services.clock() - last_step > _MAX_PAUSE:
        event = f"was not stopped by {plan.run_id}, whose last step was over a day ago"
    else:
        return
    raise RefusedError(
        "nothing_to_resume",
        f"{plan.cluster_id} {event}, so resuming could replace newer data without a new emergency backup",
        hint=f"Roll it back: holdfast restore abort {plan.run_id}. If you still need it, start a new one: "
        f"{rerun_command(plan)}",
    )


def _last_step(plan: RestorePlan, journal: Journal) -> datetime:
    try:
        return max((record.at for record in journal.records()), default=plan.made_at)
    except ValidationError:
        return plan.made_at


def _was_restored_since(reader: ObjectReader, cluster_id: str, since: datetime) -> bool:
    # Markers sort by time, and "~" sorts after the backup ids of the same second.
    threshold = restore_key(cluster_id, "~", since)
    return any(is_restore_key(info.key) and info.key > threshold for info in reader.list(catalog_prefix(cluster_id)))
