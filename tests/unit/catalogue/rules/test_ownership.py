"""Which data folder may write to a store."""

import pytest

from holdfast.catalogue.rules.ownership import Claims, is_replaced, may_claim_unasked, may_take_over, parse_claims

OWN, OTHER = "f" * 16, "0" * 16


def claims_of(*folders: str) -> Claims:
    claims = parse_claims(())
    for folder in folders:
        claims = parse_claims((claims.next_name(folder), *claims.names, "notes.txt"))
    return claims


def test_the_last_claim_wins_whatever_its_folders_id() -> None:
    claims = claims_of(OWN, OTHER)
    assert claims.names == (f"00000001-{OWN}.json", f"00000002-{OTHER}.json")
    assert (claims.is_owner(OTHER), claims.is_owner(OWN)) == (True, False)


@pytest.mark.parametrize(
    ("owners", "is_recovered", "expected"),
    [
        ((OWN, OTHER), False, True),
        ((OWN, OTHER), True, False),
        ((OWN, OTHER, OWN), False, False),
        ((OTHER,), False, False),
        ((), False, False),
    ],
)
def test_a_folder_is_replaced_until_it_is_recovered_again(
    owners: tuple[str, ...], is_recovered: bool, expected: bool
) -> None:
    assert is_replaced(claims_of(*owners), OWN, is_recovered=is_recovered) == expected


@pytest.mark.parametrize(
    ("owners", "is_recovered", "has_owners_key", "expected"),
    [
        pytest.param((), False, False, True, id="no owner"),
        pytest.param((OTHER,), False, False, False, id="a stranger"),
        pytest.param((OTHER,), False, True, True, id="a copy of the owner"),
        pytest.param((OWN, OTHER), False, True, False, id="a replaced folder returns"),
        pytest.param((OWN, OTHER), True, False, True, id="it was recovered again"),
    ],
)
def test_only_a_recovered_folder_or_a_new_copy_of_the_owner_takes_over(
    owners: tuple[str, ...], is_recovered: bool, has_owners_key: bool, expected: bool
) -> None:
    assert may_take_over(claims_of(*owners), OWN, is_recovered=is_recovered, has_owners_key=has_owners_key) == expected


def test_a_scheduler_claims_only_a_store_without_an_owner_or_a_past() -> None:
    assert may_claim_unasked(claims_of(), is_recovered=False)
    assert not may_claim_unasked(claims_of(), is_recovered=True)
    assert not may_claim_unasked(claims_of(OTHER), is_recovered=False)
