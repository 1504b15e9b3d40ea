"""The output of `holdfast cluster apply`."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from holdfast.cli.clusters.schedule_view import continuous_summary, schedule_text

if TYPE_CHECKING:
    from holdfast.cli.context import Session
    from holdfast.fleet.registry.clusters import ApplyResult
    from holdfast.models.cluster import ClusterSpec


def applied_lines(
    spec: "ClusterSpec",
    applied: "ApplyResult",
    fields: Sequence[str] = (),
    *,
    dry_run: bool = False,
    on_aws: bool = True,
) -> list[str]:
    """Describe what was done to a cluster. `fields` are those that a dry run would change."""
    change = "repaired" if applied.drift and applied.change == "unchanged" else applied.change
    watch = f"; version watch: {schedule_text(applied.watch)}" if applied.watch else ""
    tense = "would be " if dry_run else ""
    lines = [f"cluster {applied.cluster_id} {tense}{change}; schedule: {schedule_text(applied.schedule)}{watch}"]
    lines += [f"  drift: {each}" for each in applied.drift]
    if applied.monthly_cost is not None:
        when = " once it resumes" if spec.continuous and spec.continuous.paused else ""
        cost = f"about ${applied.monthly_cost:.2f} a month{when}, at AWS's prices"
        lines.append(f"continuous backup: {continuous_summary(spec)}" + (f"; {cost}" if on_aws else ""))
    lines += [f"  {note}" for note in applied.cost_notes if on_aws]
    if applied.weakened:
        lines.append("this file weakens the cluster's protection:")
        lines += [f"  {each.field}: {each.text}" for each in applied.weakened]
    if fields:
        lines.append(f"fields that would change: {', '.join(fields)}")
    return lines


def scheduler_lines(session: "Session", specs: Sequence["ClusterSpec"]) -> list[str]:
    """Say so if nothing runs what the files schedule in a data folder."""
    if not session.options.data:
        return []
    from holdfast.runtime.data_folder.health import SCHEDULER_HINT
    from holdfast.runtime.data_folder.scheduler import is_neglected

    if is_neglected(session.folder):
        return ["warning: nothing runs the schedules, so no backup starts by itself", f"hint: {SCHEDULER_HINT}"]
    has_log = any(each.continuous and not each.continuous.paused for each in specs)
    if has_log and not session.folder.services.attendance.is_recent:
        return ["note: continuous backup is idle, because no scheduler keeps running", f"hint: {SCHEDULER_HINT}"]
    return []


def store_lines(session: "Session", specs: Sequence["ClusterSpec"]) -> list[str]:
    """Say what a data folder's user must know about a store of their own."""
    if not (session.options.data and any(each.storage and each.storage.bucket for each in specs)):
        return []
    from holdfast.catalogue.signing import public_key_info

    return [
        "note: the store gets the cluster's keys encrypted, but not the snapshots, which hold its Secrets",
        "Note the SHA-256 of this folder's signing key. If the folder is lost, `holdfast recover` shows it again:",
        f"  {public_key_info(session.services.signing).sha256}",
    ]


def without_file_lines(cluster_ids: Sequence[str]) -> list[str]:
    if not cluster_ids:
        return []
    return [
        f"registered, but not in these files: {', '.join(cluster_ids)}",
        "hint: They stay registered. To remove one: holdfast cluster remove ID",
    ]
