"""Parsing, storing and describing retention rules, and the digest of the removals."""

import pytest
from pydantic import ValidationError

from holdfast.catalogue.rules.retention import describe_retention, summarize_retention
from holdfast.models.retention import RetentionPlan, RetentionSpec, Verdict


@pytest.mark.parametrize("given", [{}, {"keep_at_least": 5}, {"unverified_days": 1, "manual": {"keep_days": 9}}])
def test_default_keeps_the_newest_thirty(given: dict[str, object]) -> None:
    assert RetentionSpec.model_validate(given).active_rules == {"last": 30}


def test_explicit_rule_replaces_the_default() -> None:
    assert RetentionSpec.model_validate({"keep_daily": 7}).active_rules == {"daily": 7}


@pytest.mark.parametrize("given", [{"keep_last": 0}, {"manual": {}}, {"keep_at_least": 0}, {"keep_days": -1}])
def test_a_rule_that_keeps_nothing_is_refused(given: dict[str, object]) -> None:
    with pytest.raises(ValidationError):
        RetentionSpec.model_validate(given)


def test_a_spec_is_read_back_as_it_was_stored() -> None:
    spec = RetentionSpec.model_validate({"keep_daily": 7, "manual": {"keep_days": 9}, "keep_at_least": 2})
    assert RetentionSpec.model_validate_json(spec.model_dump_json()) == spec


def test_spec_is_described_as_text() -> None:
    spec = RetentionSpec.model_validate({"keep_last": 5, "keep_daily": 7, "manual": {"keep_days": 90}})
    assert summarize_retention(spec) == "the newest 5, 7 daily; manual: 90 days"
    assert describe_retention(spec) == (
        "recurring: the newest 5, 7 daily; manual: 90 days; at least 3 of each; unverified: 7 days"
    )
    assert "manual: the same" in describe_retention(RetentionSpec())


def verdict(number: int, *, keep: bool, size: int = 10) -> Verdict:
    backup = f"2026112{number}T000000Z-r-000000"
    return Verdict(backup_id=backup, kind="recurring", state="verified", size=size, keep=keep, reason="so")


def test_digest_covers_only_the_cluster_and_its_removals() -> None:
    plan = RetentionPlan(cluster_id="prod", verdicts=(verdict(2, keep=True), verdict(1, keep=False)))
    with_another_kept = plan.model_copy(update={"verdicts": (verdict(3, keep=True), *plan.verdicts)})
    assert with_another_kept.digest == plan.digest
    others = (
        {"cluster_id": "prod-2"},
        {"orphans": ("20261120T000000Z-r-000000",)},
        {"verdicts": (verdict(2, keep=False), verdict(1, keep=False))},
        {"verdicts": (verdict(1, keep=False).model_copy(update={"state": "damaged"}),)},
    )
    assert len({plan.digest, *(plan.model_copy(update=each).digest for each in others)}) == 5


def test_removals_are_oldest_first_and_their_sizes_are_summed() -> None:
    plan = RetentionPlan(
        cluster_id="prod",
        verdicts=(verdict(3, keep=False, size=1), verdict(2, keep=True), verdict(1, keep=False, size=4)),
    )
    assert [each.backup_id[7] for each in plan.removals] == ["1", "3"]
    assert plan.freed == 5
