"""Changes whose undoing destroys data or repeats work. Controllers act on them within seconds of a restore."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from holdfast.common.schedules.cron import expand_macro, to_eventbridge_cron
from holdfast.common.schedules.firings import Cron, parse_expression
from holdfast.common.text.figures import minute
from holdfast.errors import InvalidInputError
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import ApiWrite, Changes, Effect, ObjectChange, is_terminating, time_at

_POLICY = "persistentVolumeReclaimPolicy"
_SUSPEND, _RESUME = {"spec": {"suspend": True}}, {"spec": {"suspend": False}}
# A run that is due but has not started after this long was missed.
_START_DELAY = timedelta(minutes=1)


def retain_lost(change: ObjectChange, _: Changes) -> Iterator[Effect]:
    before = dig(change.before, "spec", _POLICY)
    if before in ("Delete", "Recycle") and dig(change.after, "spec", _POLICY) == "Retain":
        patch = {"spec": {_POLICY: "Retain"}}
        loss = f"deleting claim {claim} destroys its data" if (claim := claim_of(change.before)) else "its data can go"
        yield Effect(
            "retain_lost",
            f"volume {change.name} goes back from Retain to {before}: {loss}",
            f"Set it again: {change.patch_command(patch)}",
            (ApiWrite.of("PATCH", change.path, patch),),
            missing=change.key,
        )


def disk_gone(change: ObjectChange, changes: Changes) -> Iterator[Effect]:
    volume, name = change.before, claim_of(change.before)
    if not name or dig(volume, "spec", _POLICY) != "Delete" or dig(volume, "status", "phase") != "Bound":
        return
    is_next = dig(change.after, "status", "phase") == "Released" and dig(change.after, "spec", _POLICY) == "Delete"
    if change.after and not is_next and disk_of(change.after) == disk_of(volume):
        return
    claim = changes.find("persistentvolumeclaims", *name.split("/", 1))
    owners = entries(claim.before, "metadata", "ownerReferences") if claim else []
    if claim and (is_terminating(claim.before) or any(each.get("kind") == "Pod" for each in owners)):
        return  # its data was about to go anyway
    then = f", then delete the claim and create it again: {claim.kubectl('delete')}" if claim else ""
    yield Effect(
        "disk_gone",
        f"claim {name} returns without its disk ({disk_of(volume)}): its pods will hang",
        f"Recover the disk from a snapshot. Otherwise make sure that it is gone{then}",
        missing=change.key,
    )


def job_repeats(change: ObjectChange, _: Changes) -> Iterator[Effect]:
    if not is_unfinished(change.before) or (is_unfinished(change.after) and not change.is_recreated):
        return
    since = "was deleted" if not change.after else "was replaced" if change.is_recreated else "has finished"
    if dig(change.after, "spec", "suspend"):
        since = "was suspended"
    # If kubelet still knows the Job's pod, it only reports that pod's result again.
    text = f"{change.label} may run again, although it {since}"
    if "suspend" not in change.before["spec"]:  # before Kubernetes 1.22
        yield Effect("job_repeats", text, f"Stop it: {change.kubectl('delete')}", missing=change.key)
    else:
        yield _suspension("job_repeats", change, text)


def cron_job_repeats(change: ObjectChange, changes: Changes) -> Iterator[Effect]:
    before, after = change.before, change.after
    if not before or not after or dig(before, "spec", "suspend") or is_terminating(before):
        return
    ran, known = (time_at(each, "status", "lastScheduleTime") for each in (after, before))
    if ran and (known is None or ran > known) and _is_repeated(before, ran, changes):
        text = f"{change.label} repeats its run of {minute(ran)}"
    elif dig(after, "spec", "suspend"):
        text = f"{change.label} is no longer suspended"
    else:
        return
    # Without its last run in the status, it would repeat that run as soon as it is resumed.
    status = {"status": {"lastScheduleTime": dig(after, "status", "lastScheduleTime")}}
    more = (ApiWrite.of("PATCH", f"{change.path}/status", status),) if ran and ran != known else ()
    yield _suspension("cronjob_repeats", change, text, *more)


def deletion_resumes(change: ObjectChange, changes: Changes) -> Iterator[Effect]:
    if is_terminating(change.before) and change.after and not is_terminating(change.after):
        contents = " with all that is in it" if change.key.resource == "namespaces" else ""
        yield Effect(
            "deletion_resumes",
            f"{change.label} will be deleted{contents}: its deletion was pending in the backup",
            f"Once it is gone, bring it back: {change.restore_command(changes.present)}",
            missing=change.key,
        )


def has_ended(job: Object) -> bool:
    ends = ("Complete", "Failed", "FailureTarget", "SuccessCriteriaMet")
    conditions = entries(job, "status", "conditions")
    return any(each.get("type") in ends and each.get("status") == "True" for each in conditions)


def is_unfinished(job: Object) -> bool:
    """Return whether the Job's controller would start pods."""
    return bool(job) and not (has_ended(job) or dig(job, "spec", "suspend") or is_terminating(job))


def next_run(cron_job: Object, after: datetime) -> datetime | None:
    """Return the first scheduled time after `after`, or None if the schedule has a form that only Kubernetes knows."""
    try:
        expression = to_eventbridge_cron(expand_macro(cron_job["spec"]["schedule"].replace("?", "*")))
        schedule = parse_expression(expression, cron_job["spec"].get("timeZone") or "UTC")
        return schedule.next_firing(after) if isinstance(schedule, Cron) else None
    except InvalidInputError, ValueError, KeyError:
        return None


def claim_of(volume: Object) -> str:
    reference = dig(volume, "spec", "claimRef")
    return f"{reference.get('namespace')}/{reference.get('name')}" if reference else ""


def disk_of(volume: Object) -> str:
    """Return the volume's driver and handle."""
    spec = volume["spec"]
    if "csi" in spec:
        return f"{spec['csi'].get('driver')} {spec['csi'].get('volumeHandle')}"
    handles = ("volumeID", "pdName", "diskURI", "volumePath", "path", "image")
    found = (f"{name} {handle}" for name in spec for each in handles if (handle := dig(spec, name, each)))
    return next(found, f"volume {volume['metadata']['name']}")


def _is_repeated(cron_job: Object, ran: datetime, changes: Changes) -> bool:
    """The controller starts only the latest run that it has missed, and only within the deadline."""
    deadline = dig(cron_job, "spec", "startingDeadlineSeconds")
    following = next_run(cron_job, ran)
    if following and following + _START_DELAY <= changes.present.at:
        return False
    return deadline is None or (changes.now - ran).total_seconds() <= deadline


def _suspension(code: str, change: ObjectChange, text: str, *more: ApiWrite) -> Effect:
    to_do = f"Check whether it did anything twice. To suspend it: {change.patch_command(_SUSPEND)}"
    writes = (ApiWrite.of("PATCH", change.path, _SUSPEND), *more)
    return Effect(code, text, to_do, writes, change.patch_command(_RESUME), missing=change.key)
