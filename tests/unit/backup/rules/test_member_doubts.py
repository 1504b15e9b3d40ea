"""Which members a comparison puts in doubt, and what ends that."""

from typing import Any

import pytest

from holdfast.backup.rules.member_doubts import doubt_of, doubts_after, without_replaced
from holdfast.models.backup import MemberDoubt
from holdfast.models.comparison import Comparison, MemberHash
from holdfast.models.etcd import HashKV


def comparison(snapshot: int, *hashes: int | None, **fields: Any) -> Comparison:
    def hashed(value: int) -> HashKV:
        return HashKV(hash=value, revision=100, compact_revision=1)

    members = (
        MemberHash(member=f"n{number}", hash_kv=hashed(value) if value else None)
        for number, value in enumerate(hashes, start=1)
    )
    return Comparison(result="different", snapshot=hashed(snapshot), members=tuple(members), **fields)


def doubts(revision: int = 90, **contradictions: Any) -> tuple[MemberDoubt, ...]:
    return tuple(
        MemberDoubt(member=node, member_id=f"id-{node}", contradiction=contradiction, revision=revision)
        for node, contradiction in contradictions.items()
    )


OUTVOTED, DISPUTED = "outvoted", "disputed"


@pytest.mark.parametrize(
    ("found", "before", "expected"),
    [
        pytest.param(comparison(7, 7, 7, 8), (), {"n3": OUTVOTED}, id="a majority"),
        pytest.param(comparison(8, 7, 7, 7), (), {}, id="only the snapshot differs"),
        pytest.param(comparison(7, 7, 7, 8, None), (), dict.fromkeys(("n1", "n2", "n3"), DISPUTED), id="half"),
        pytest.param(comparison(7, 7, 8, None), doubts(n2=OUTVOTED), {"n2": OUTVOTED}, id="it differs again"),
        pytest.param(
            comparison(7, 7, 8, None),
            doubts(n2=DISPUTED),
            {"n1": DISPUTED, "n2": DISPUTED},
            id="so does a disputed one",
        ),
        pytest.param(
            comparison(8, 7, 8, 8), doubts(n3=OUTVOTED), {"n2": OUTVOTED, "n3": OUTVOTED}, id="its data has spread"
        ),
        pytest.param(
            comparison(9, 7, 8, 8),
            doubts(n3=OUTVOTED),
            {"n1": DISPUTED, "n2": OUTVOTED, "n3": OUTVOTED},
            id="and the snapshot agrees with nobody",
        ),
        pytest.param(comparison(9, 7, 7, 7), doubts(n3=OUTVOTED), {}, id="all members agree, without the snapshot"),
        pytest.param(comparison(7, 7, 7, 7), doubts(100, n3=OUTVOTED), {}, id="it agrees again"),
        pytest.param(
            comparison(7, 7, 7, 7, compared_revision=80), doubts(n3=OUTVOTED), {"n3": OUTVOTED}, id="by an old hash"
        ),
        pytest.param(comparison(7, 7, 7, None), doubts(n3=OUTVOTED), {"n3": OUTVOTED}, id="it was not compared"),
        pytest.param(comparison(7, 7, None, None), doubts(n1=DISPUTED), {"n1": DISPUTED}, id="with nobody else"),
        pytest.param(comparison(7, 7, 7, None, None, None), doubts(n1=DISPUTED), {}, id="with a trusted member"),
        pytest.param(
            comparison(7, 7, 7, None, None, None),
            doubts(n1=DISPUTED, n2=DISPUTED),
            {"n1": DISPUTED, "n2": DISPUTED},
            id="with a doubted one",
        ),
    ],
)
def test_a_doubt_starts_and_ends_only_with_evidence(
    found: Comparison, before: tuple[MemberDoubt, ...], expected: dict[str, str]
) -> None:
    ids = {each.member: f"id-{each.member}" for each in found.members}
    assert {doubt.member: doubt.contradiction for doubt in doubts_after(found, before, ids)} == expected


@pytest.mark.parametrize(
    ("node", "member_id", "expected"),
    [
        ("n1", "id-n1", OUTVOTED),
        ("n1", "", OUTVOTED),
        ("renamed", "id-n1", OUTVOTED),
        ("n1", "new", ""),
        ("n2", "", ""),
    ],
)
def test_a_doubt_follows_the_member_and_a_stopped_ones_node(node: str, member_id: str, expected: str) -> None:
    assert doubt_of(doubts(n1=OUTVOTED), node, member_id) == expected


@pytest.mark.parametrize(
    ("responding", "listed", "remains"),
    [
        ({}, ["id-n1"], True),
        ({}, ["new"], False),
        ({}, [], True),
        ({"n1": "id-n1"}, [], True),
        ({"n1": "new"}, [], False),
    ],
)
def test_a_doubt_ends_when_its_member_is_known_to_have_left(
    responding: dict[str, str], listed: list[str], remains: bool
) -> None:
    assert bool(without_replaced(doubts(n1=OUTVOTED), responding, listed)) == remains
