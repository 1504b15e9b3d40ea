"""Refuse a plan whose files cannot be edited, and find such files when they are backed up.

Each backup of a kubeadm cluster rehearses the edits, and reports a file that cannot be edited as `restore_blocked` or
`restore_limited`.
"""

from collections.abc import Iterable, Iterator, Sequence

from holdfast.catalogue.rules.cluster_findings import RESTORE_BLOCKED
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, refuse, warn
from holdfast.restore.execution.rules.restore_task import settings_of
from holdfast.restore.plan.rules.edits.members import join_problem
from holdfast.restore.plan.rules.edits.moves import MovedFiles
from holdfast.restore.plan.rules.hosts.host_moves import Relocation

_UNSUPPORTED = "restore_layout_unsupported"
_JOIN_HINT = "Set --initial-advertise-peer-urls in the pod's command, or in a unit or environment file below /etc."


def check_joins(layouts: Iterable[NodeSurvey]) -> Iterator[Finding]:
    if problems := list(filter(None, map(join_problem, layouts))):
        yield refuse(_UNSUPPORTED, "; ".join(problems), _JOIN_HINT)


def check_moved_files(relocation: Relocation) -> Iterator[Finding]:
    problems = [
        f"the files of {move.template.node}: {problem}"
        for move in relocation.moves
        if relocation.changes_files and (settings := settings_of(move.template, None))
        for problem in MovedFiles(relocation, move, settings).problems()
    ]
    if invalid := _invalid_files(move.template for move in relocation.moves):
        hint = "Choose an earlier backup, or fix each file on its machine once the run has installed it."
        yield warn(_UNSUPPORTED, f"the backup has files that cannot be parsed: {invalid}", hint)
    if problems:
        hint = "Give the machines the old names and addresses, or fix the files and take another backup."
        yield refuse(_UNSUPPORTED, "; ".join(dict.fromkeys(problems)), hint)


def rehearse_edits(surveys: Sequence[NodeSurvey]) -> Iterator[Finding]:
    """Check what the rehearsal of a restore does not: a member's replacement, and files that cannot be parsed."""
    members = [each for each in surveys if each.etcd]
    for refusal in check_joins(members if len(members) > 1 else ()):
        yield warn(RESTORE_BLOCKED, f"a member replacement would be refused: {refusal.text}", refusal.hint)
    if invalid := _invalid_files(surveys):
        text = f"a restore may fail on these files, because they cannot be parsed: {invalid}"
        yield warn(RESTORE_BLOCKED, text, "Fix their syntax, and keep each below 64 KiB. Or remove them if unused.")


def _invalid_files(surveys: Iterable[NodeSurvey]) -> str:
    files = ((survey.node, file) for survey in surveys if survey.settings for file in survey.settings.files)
    return ", ".join(dict.fromkeys(f"{file.path} on {node}" for node, file in files if file.is_unreadable))
