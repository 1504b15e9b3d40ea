"""The choice between copies, judged by the writes that generated copies really have."""

import random
from dataclasses import replace
from typing import Any

import pytest

from builders import restore_shapes
from builders.etcd_facts import etcd_facts, status
from builders.listings import day, id_of
from holdfast.common.naming import merged_backup_id
from holdfast.errors import RefusedError
from holdfast.models.data_copy import CopyKind, DataCopy, Remainder
from holdfast.models.restore_source import RestoreSource
from holdfast.restore.source.rules.copy_choice import (
    beyond_running_cluster,
    choose_copy,
    doubted_if_behind,
    undecided_import,
)
from holdfast.restore.source.rules.copy_list import reported_copies
from holdfast.restore.source.rules.remainder import remainder_of, settle_imports

KINDS: tuple[CopyKind, ...] = ("member", "file", "wal", "backup", "import", "log")
IMPORT = "20261120T154300Z-m-1a2b3c"


def generated(rng: random.Random) -> tuple[list[DataCopy], dict[str, int]]:
    """Return copies of one line of writes, and how many writes each really has."""
    writes = {f"copy-{number}": rng.randint(1, 6) for number in range(rng.randint(1, 7))}
    copies = []
    for name, count in writes.items():
        kind, is_read = rng.choice(KINDS), rng.random() < 0.7
        fields = {"condition": "verified", "revision": count, "objection": rng.choice(("", "", "doubted", "emptied"))}
        unread = {"condition": rng.choice(("damaged", "unreachable"))}
        copies.append(DataCopy.model_validate({"kind": kind, "name": name, **(fields if is_read else unread)}))
    return copies, writes


def test_every_copy_with_more_writes_than_the_source_is_in_the_remainder() -> None:
    for seed in range(500):
        rng = random.Random(seed)
        copies, writes = generated(rng)
        named = rng.choice([None, *(each for each in copies if each.revision)])
        found = choose_copy(copies, named)
        restored = writes[found.source.name] if found.source else 0
        assert {name for name, count in writes.items() if count > restored} <= {each.name for each in found.copies}
        behind = (each for each in found.copies if 0 < each.revision <= restored)
        assert all(each.objection == "emptied" or (each.objection and each.is_on_node) for each in behind)
        if found.source and not named:
            assert (found.source.condition, found.source.objection) == ("verified", "")


def test_a_backup_after_a_rewind_supersedes_higher_revisions_before_it() -> None:
    before = DataCopy(kind="backup", name="a", condition="verified", since="a", revision=90)
    after = DataCopy(kind="backup", name="b", condition="verified", since="b", revision=40)
    found = choose_copy([before, after])
    assert (found.source, found.copies) == (after, ())
    assert choose_copy([before, after], before).copies == (after,)


@pytest.mark.parametrize("is_complete", [True, False])
def test_only_a_majority_rules_out_that_an_unreachable_member_has_more(is_complete: bool) -> None:
    replay = DataCopy(kind="wal", name="n1", condition="read", revision=9, is_complete=is_complete)
    lost = choose_copy([replay, DataCopy(kind="file", name="n3", condition="unreachable")]).copies
    assert [each.name for each in lost] == ([] if is_complete else ["n3"])


def test_a_vendors_script_does_not_drop_a_newer_import_unasked() -> None:
    observed = replace(restore_shapes.observed_cluster(restore_shapes.Shape()), etcd=etcd_facts(status(1)))
    survivor = next(each for each in reported_copies(observed) if each.kind == "member")
    imported = DataCopy(kind="import", name=IMPORT, condition="verified", revision=survivor.revision + 1000)
    source = RestoreSource(kind="vendor", node=survivor.name)
    with pytest.raises(RefusedError, match=IMPORT):
        settle_imports(source, remainder_of([imported], observed, None, source), restore_shapes.request("etcd"))


def copy(kind: CopyKind, revision: int, **fields: Any) -> DataCopy:
    return DataCopy.model_validate({"kind": kind, "name": kind, "condition": "read", "revision": revision} | fields)


STORED = copy("backup", 50, name=id_of(1), backup=id_of(1), stored_at=day(1), identity="own", since="b")
MEMBER = copy("member", 50)
LATER: dict[str, Any] = {"objection": "doubted", "stored_at": day(2)}


@pytest.mark.parametrize(
    ("source", "other", "is_lost"),
    [
        pytest.param(STORED, copy("file", 60, backup=id_of(1)), False, id="the file that it was made from"),
        pytest.param(STORED, copy("backup", 60, backup=id_of(2)), True, id="another backup"),
        pytest.param(STORED, copy("backup", 40, is_diverged=True), True, id="contradicting records"),
        pytest.param(MEMBER, copy("file", 40, history=1), True, id="another history on a node"),
        pytest.param(MEMBER, copy("file", 40, objection="doubted"), False, id="a doubted node behind a member"),
        pytest.param(STORED, copy("file", 40, objection="doubted"), True, id="a doubted node may have been rewound"),
        pytest.param(STORED, copy("file", 50, objection="doubted"), False, id="unless it is level"),
        pytest.param(STORED, copy("backup", 40, **LATER), True, id="so may a later backup"),
        pytest.param(STORED, copy("backup", 40, objection="doubted", stored_at=day(1)), False, id="but no other"),
        pytest.param(STORED, copy("backup", 40, name=merged_backup_id(day(2), ""), **LATER), False, id="nor a point"),
        pytest.param(STORED, copy("import", 40, identity="other"), True, id="another cluster"),
        pytest.param(STORED, copy("import", 40, identity="own"), False, id="the same cluster"),
        pytest.param(STORED, copy("import", 40), False, id="an unknown cluster"),
        pytest.param(STORED, copy("backup", 5, objection="emptied"), True, id="writes since a wipe"),
        pytest.param(STORED, copy("member", 40, is_complete=True), True, id="a cluster that went back"),
        pytest.param(MEMBER, copy("wal", 40, is_complete=True), False, id="a replay that ends earlier"),
        pytest.param(STORED, copy("backup", 90, since="a"), False, id="from before the cluster went back"),
    ],
)
def test_a_lower_revision_does_not_prove_that_nothing_is_lost(source: DataCopy, other: DataCopy, is_lost: bool) -> None:
    assert bool(choose_copy([other], source).copies) == is_lost


def test_the_gate_doubts_lagging_nodes_but_not_their_backups() -> None:
    lagging = [copy("backup", 40, **LATER), copy("file", 40, objection="doubted")]
    assert [each.kind for each in choose_copy(lagging, STORED, at_gate=True).copies] == ["file"]


def test_a_node_belongs_to_the_present_even_if_it_is_behind_an_earlier_line() -> None:
    backups = [copy("backup", 90, since="a"), copy("backup", 45, since="b")]
    assert choose_copy([*backups, MEMBER]).copies == ()


@pytest.mark.parametrize(("revision", "objection"), [(50, ""), (51, "doubted")])
def test_the_nodes_are_doubted_if_none_reaches_the_source(revision: int, objection: str) -> None:
    assert {each.objection for each in doubted_if_behind([copy("file", 40), MEMBER], revision)} == {objection}


@pytest.mark.parametrize(("has_quorum", "expected"), [(True, [60]), (False, [50, 45, 60])])
def test_a_backup_of_a_cluster_with_a_quorum_covers_all_but_what_is_ahead(
    has_quorum: bool, expected: list[int]
) -> None:
    lost = (copy("member", 50, is_complete=has_quorum), copy("file", 45), copy("import", 60))
    assert [each.revision for each in beyond_running_cluster(Remainder(copies=lost))] == expected


@pytest.mark.parametrize(
    ("other", "is_undecided"),
    [
        (copy("import", 51, since="b"), True),
        (copy("import", 51, since="b", objection="doubted"), True),
        (copy("import", 50, since="b"), False),
        (copy("import", 51, since="a"), False),
        (copy("import", 51, since="b", objection="unproved"), False),
        (copy("import", 51, since="b", condition="damaged"), False),
        (copy("backup", 51, since="b"), False),
    ],
)
def test_only_a_plausible_import_that_goes_further_needs_a_decision(other: DataCopy, is_undecided: bool) -> None:
    assert bool(undecided_import(Remainder(source=STORED, copies=(other,)))) == is_undecided
