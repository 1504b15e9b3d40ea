"""Refuse a plan whose files cannot be edited, and find such files when they are backed up."""

from collections.abc import Iterable, Iterator, Sequence

from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, refuse, warn
from holdfast.planning.backups.cluster_findings import RESTORE_BLOCKED
from holdfast.planning.edits.members import join_problem
from holdfast.planning.edits.moves import MovedFiles
from holdfast.planning.restores.host_moves import Relocation

_UNSUPPORTED = "restore_layout_unsupported"
_JOIN_HINT = "Set --initial-advertise-peer-urls in the pod's command, or in a unit or environment file below /etc."


def check_joins(layouts: Iterable[NodeSurvey]) -> Iterator[Finding]:
    if problems := list(filter(None, map(join_problem, layouts))):
        yield refuse(_UNSUPPORTED, "; ".join(problems), _JOIN_HINT)


def check_moved_files(relocation: Relocation) -> Iterator[Finding]:
    problems = [
        f"the files of {move.template.node}: {problem}"
        for move in relocation.moves
        if relocation.changes_files and move.template.settings and move.template.settings.is_complete
        for problem in MovedFiles(relocation, move, move.template.settings).problems()
    ]
    if problems:
        hint = "Give the machines the old names and addresses, or fix the files and take another backup."
        yield refuse(_UNSUPPORTED, "; ".join(dict.fromkeys(problems)), hint)


def rehearse_edits(surveys: Sequence[NodeSurvey]) -> Iterator[Finding]:
    """Check what the rehearsal of a restore does not: a member's replacement, and files that a move would skip."""
    members = [each for each in surveys if each.etcd]
    for refusal in check_joins(members if len(members) > 1 else ()):
        yield warn(RESTORE_BLOCKED, f"a member replacement would be refused: {refusal.text}", refusal.hint)
    unreadable = [
        f"{file.path} on {survey.node}"
        for survey in surveys
        for file in (survey.settings.files if survey.settings else ())
        if file.is_unreadable
    ]
    if unreadable:
        text = f"a restore could not edit these files, because they cannot be parsed: {', '.join(unreadable)}"
        yield warn(RESTORE_BLOCKED, text, "Fix their syntax, and keep each below 64 KiB. Or remove them if unused.")
