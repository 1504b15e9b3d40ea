"""The choice between copies, judged by the writes that generated copies really have."""

import random
from dataclasses import replace

import pytest

from builders import restore_shapes
from builders.etcd_facts import etcd_facts, status
from holdfast.errors import RefusedError
from holdfast.models.data_copy import CopyKind, DataCopy
from holdfast.models.restore_source import RestoreSource
from holdfast.restore.source.rules.copy_choice import choose_copy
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
