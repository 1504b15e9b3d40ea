"""Restores between a backup and the present. What they rewound looks like a change that someone made, but is not."""

from collections.abc import Callable, Sequence
from datetime import datetime
from typing import NamedTuple

from holdfast.catalogue.rules.restore_history import PastRestore
from holdfast.common.naming import parse_backup_id
from holdfast.models.restore import RestorePlan
from holdfast.restore.impact.rules.changes import ObjectChange
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP


class EarlierRestores(NamedTuple):
    """`fork` is set if the present does not descend from the backup: it is the last revision that both share."""

    gaps: tuple[str, ...] = ()
    fork: int | None = None


def restores_between(
    history: Sequence[PastRestore], plan_of: Callable[[str], RestorePlan | None], backup: datetime, present: datetime
) -> EarlierRestores:
    """Follow the present's ancestry back to the backup. A restore of an unknown source may have rewound anything."""
    gaps, until = list[str](), present
    for each in reversed(history):
        if not int(backup.timestamp()) <= each.serial <= until.timestamp():
            continue
        plan = plan_of(each.run_id)
        if plan and plan.job != "restore":
            continue
        command = plan.undoes.list_command if plan and plan.undoes else ""
        listed = f"To list it: {command}" if command else ""
        gaps.append(f"Partly compared: what the earlier restore {each.run_id} undid is left out. {listed}".rstrip())
        if plan is None or plan.backup_id is None:
            return EarlierRestores(tuple(gaps), fork=0)
        until = parse_backup_id(plan.backup_id)[0]
        if until < backup:
            return EarlierRestores(tuple(gaps), fork=plan.revision)
    return EarlierRestores(tuple(gaps))


def with_unrecorded_restores(
    known: EarlierRestores,
    history: Sequence[PastRestore],
    objects: Sequence[ObjectChange],
    revisions: tuple[int, int],
) -> EarlierRestores:
    """Add a restore that the history lacks, because it was made manually or by an earlier release.

    `revisions` are the backup's and the present's, or 0. Such a restore has bumped the revision, or left old versions.
    """
    backup, present = revisions
    issued = (each.revision for each in history if each.revision <= present)
    was_bumped = backup > 0 and present - max((backup, *issued)) >= MIN_REVISION_BUMP
    if not was_bumped and not (known.fork is None and any(each.went_back for each in objects)):
        return known
    gap = "Partly compared: the cluster seems to have been restored manually, so deletions are left out."
    return EarlierRestores((*known.gaps, gap), fork=0)
