"""What a restore's plan says about its backup, and about the newer ones that it passes over."""

from dataclasses import replace

import pytest

from builders.listings import DAMAGED, EMERGENCY, FAILED, GOOD, SEALED, UNDONE, Fields, history
from builders.restore_shapes import Shape, backup
from holdfast.catalogue.rules.assessment import assess_backups
from holdfast.catalogue.rules.backup_doubts import (
    assessment_facts,
    corruption_warnings,
    doubt_warnings,
    passed_over_findings,
)
from holdfast.models.backup import ClusterWarning
from holdfast.models.plan import refuse, warn


def test_a_doubt_opens_the_plans_summary() -> None:
    (assessment,) = assess_backups(history(UNDONE | FAILED))
    findings = [*doubt_warnings(assessment), warn("clock_skew", "other"), refuse("backup_not_verified", "refused")]
    assert dict(assessment_facts(findings)) == {"doubt": f"{assessment.backup_id} {assessment.objection}"}


def test_a_plan_repeats_that_the_members_differed_at_the_backup() -> None:
    warnings = (
        ClusterWarning(code="clock_skew", text="other"),
        ClusterWarning(code="corrupt_alarm", text="n2 differs"),
    )
    manifest = backup(Shape()).manifest.model_copy(update={"cluster_warnings": warnings})
    assert [finding.text.partition(": ")[2] for finding in corruption_warnings(manifest)] == ["n2 differs"]


@pytest.mark.parametrize(
    ("fields", "level", "can_be_verified"),
    [
        (DAMAGED, "warn", False),
        (UNDONE, "info", False),
        (SEALED, "info", False),
        (SEALED | EMERGENCY, "info", True),
        (SEALED | EMERGENCY | UNDONE, "info", False),
        (SEALED | EMERGENCY | {"possibly_dirty": True}, "info", False),
    ],
)
def test_a_newer_backup_is_named_and_offered_if_it_only_needs_a_verification(
    fields: Fields, level: str, can_be_verified: bool
) -> None:
    (finding,) = passed_over_findings(assess_backups(history(GOOD, fields))[:1])
    assert (finding.level, "holdfast backup verify" in finding.text) == (level, can_be_verified)


def test_a_backup_has_the_clusters_keys_only_with_sound_bundles_of_its_own() -> None:
    chosen = backup(Shape())
    without_bundles = replace(chosen, manifest=chosen.manifest.model_copy(update={"bundles": ()}))
    others = (without_bundles, replace(chosen, plan=None), replace(chosen, has_damaged_bundle=True))
    assert [each.has_keys for each in (chosen, *others)] == [True, False, False, False]


def test_a_backups_cluster_is_known_only_from_its_verification() -> None:
    chosen = backup(Shape())
    assert chosen.verified
    database = chosen.verified.database.model_copy(update={"cluster_uid": "uid"})
    verified = replace(chosen, verified=chosen.verified.model_copy(update={"database": database}))
    assert (verified.cluster_uid, replace(chosen, verified=None).cluster_uid) == ("uid", "")
