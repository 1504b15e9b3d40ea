"""What a restore's plan says first: the doubts about its backup, and the newer backups that `latest` passes over."""

from collections.abc import Iterator, Sequence

from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.catalogue.rules.falls import RESTORE_CANDIDATE
from holdfast.common.text.figures import plural
from holdfast.models.backup import DoubtCode, Manifest
from holdfast.models.plan import Finding, info, warn

PASSED_OVER = "backup_passed_over"
ASSESSMENT_UNKNOWN = "backup_standing_unknown"
LACKS_BUNDLE = "backup_lacks_bundle"
_PROVISIONAL = "backup_provisional"
# The code and hint of each doubt's warning. `check_backup_state` reports the other doubts from the backup's own files.
_WARNINGS: dict[DoubtCode, tuple[str, str]] = {
    "data_loss": ("backup_after_data_loss", "Look for a backup from before the loss: holdfast backup list {}"),
    "shrunk": (
        "backup_after_data_loss",
        "If the deletion was a mistake, choose an earlier one: holdfast backup list {}",
    ),
    "undone": ("backup_undone", "Unless you want those changes back, choose another: holdfast backup list {}"),
    "stale": (
        "backup_revision_fell",
        "Unless it has writes of its own, choose the one before: holdfast backup list {}",
    ),
    "inexact": (_PROVISIONAL, "Review the salvage's report, or choose another: holdfast backup list {}"),
    "uncommitted": (_PROVISIONAL, "If the other members ran on without it, choose another: holdfast backup list {}"),
    "outvoted": (_PROVISIONAL, "It is probably corrupt. Choose another: holdfast backup list {}"),
    "disputed": (_PROVISIONAL, "It may be corrupt. Choose another: holdfast backup list {}"),
    "future_dated": ("backup_future_dated", "Check whether a more recent backup exists: holdfast backup list {}"),
    "missing_bundle": (LACKS_BUNDLE, "If the nodes lost their files, choose another: holdfast backup list {}"),
    "unknown": (ASSESSMENT_UNKNOWN, "Rebuild the catalogue: holdfast backup index {}"),
}
_DOUBT_CODES = frozenset(
    (*(code for code, _ in _WARNINGS.values()), "backup_not_verified", "backup_failed_drill", "backup_incomplete")
)
# A cluster that is backed up every five minutes has hundreds of newer backups a day after it lost its data.
_MAX_NAMED = 10


def doubt_warnings(assessment: BackupAssessment) -> Iterator[Finding]:
    for doubt in assessment.doubts:
        if doubt.code in _WARNINGS:
            code, hint = _WARNINGS[doubt.code]
            yield warn(code, f"{assessment.backup_id} {doubt.text}", hint.format(assessment.entry.cluster_id))


def corruption_warnings(manifest: Manifest) -> Iterator[Finding]:
    """Repeat a backup's warning that the members' data differed."""
    for each in (each for each in manifest.cluster_warnings if each.code == "corrupt_alarm"):
        hint = f"Compare it with another backup: holdfast object diff {manifest.cluster_id} {manifest.backup_id} OTHER"
        yield warn(_PROVISIONAL, f"when {manifest.backup_id} was taken: {each.text}", hint)


def passed_over_findings(newer: Sequence[BackupAssessment]) -> Iterator[Finding]:
    """Name the backups that `latest` passes over. Unverified and undone ones are routine around a restore."""
    for assessment in newer[:_MAX_NAMED]:
        finding = info if assessment.doubts[0].code in ("not_verified", "undone") else warn
        entry, text = assessment.entry, f"{assessment.backup_id} is newer, but {assessment.objection}"
        if entry.emergency and assessment.has("not_verified") and not (entry.undone or entry.possibly_dirty):
            text += f". To use it, first run: holdfast backup verify {entry.cluster_id} {entry.backup_id}"
        yield finding(PASSED_OVER, text)
    if rest := newer[_MAX_NAMED:]:
        oldest = rest[-1]
        text = (
            f"{plural(len(rest), 'more backup')}, back to {oldest.backup_id}, which {oldest.objection}. "
            f"To see all: holdfast backup list {oldest.entry.cluster_id}"
        )
        yield warn(PASSED_OVER, text)


def is_about_assessment(finding: Finding) -> bool:
    """Return whether `assessment_facts` reports the finding."""
    return finding.code in (*_DOUBT_CODES, PASSED_OVER, RESTORE_CANDIDATE)


def assessment_facts(findings: Sequence[Finding]) -> Iterator[tuple[str, str]]:
    """Yield the (label, value) pairs that open a plan's summary. The summary shows refusals anyway."""
    doubts = [each.text for each in findings if each.code in _DOUBT_CODES and each.level != "refuse"]
    newer = [each.text for each in findings if each.code == PASSED_OVER]
    candidates = [each.text for each in findings if each.code == RESTORE_CANDIDATE]
    facts = {"doubt": doubts, "passed over": newer, "candidates": candidates}
    yield from ((label, "\n".join(texts)) for label, texts in facts.items() if texts)
