"""Decide which data folder may write to a store: one writer, without conditional puts.

A folder claims the store by adding an object named `<generation>-<folder id>.json`. Claims are never changed or
removed, and the highest name wins. If two folders claim the same generation at once, both see the same winner when they
list the claims again.

A scheduler claims only a store that has no owner. Taking over needs an approved change, or a backup that a user has
asked for, in a folder that was recovered from the store or is a copy of its owner. Applying a recovered cluster's file
asks for its scheduled backups. A folder that has been replaced must be recovered again, so that the cron jobs of a
machine that returns take nothing back. Until then it changes no cluster either, because its backups are outdated.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from pydantic import ValidationError

from holdfast.common.text.figures import minute
from holdfast.models.ownership import OwnerClaim

_NAME = re.compile(r"([0-9]{8})-([0-9a-f]{16})\.json")


@dataclass(frozen=True)
class Claims:
    """The names of a store's claims, oldest first."""

    names: tuple[str, ...]

    @property
    def current(self) -> str | None:
        return self.names[-1] if self.names else None

    def is_owner(self, folder_id: str) -> bool:
        return self.current is not None and _folder_of(self.current) == folder_id

    def was_owner(self, folder_id: str) -> bool:
        return any(_folder_of(name) == folder_id for name in self.names)

    def next_name(self, folder_id: str) -> str:
        generation = int(self.current.partition("-")[0]) if self.current else 0
        return f"{generation + 1:08}-{folder_id}.json"


def parse_claims(names: Iterable[str]) -> Claims:
    """Return the claims among the names of some objects."""
    return Claims(tuple(sorted(name for name in names if _NAME.fullmatch(name))))


def parse_claim(body: bytes | None) -> OwnerClaim | None:
    """Return None for a claim that is missing or unreadable."""
    try:
        return OwnerClaim.model_validate_json(body or b"")
    except ValidationError:
        return None


def _folder_of(name: str) -> str:
    return name.removesuffix(".json").partition("-")[2]


def may_claim_unasked(claims: Claims, *, is_recovered: bool) -> bool:
    """Return whether any write may make a folder the owner. Releases before 0.10 left no claim."""
    return claims.current is None and not is_recovered


def may_take_over(claims: Claims, folder_id: str, *, is_recovered: bool, has_owners_key: bool) -> bool:
    """Return whether an approved change, or a backup that a user has asked for, makes a folder the owner.

    `is_recovered` says that `holdfast recover` has run since the folder was last the owner.
    """
    if is_recovered or claims.current is None:
        return True
    return has_owners_key and not claims.was_owner(folder_id)


def is_replaced(claims: Claims, folder_id: str, *, is_recovered: bool) -> bool:
    """Return whether another folder has taken over from this one, and the user has not asked to take it back."""
    return claims.was_owner(folder_id) and not claims.is_owner(folder_id) and not is_recovered


def describe_owner(claim: OwnerClaim | None, *, host: str = "", path: str = "") -> str:
    """Name the owner, for the folder at `path` on `host`. None stands for a claim that is missing or unreadable."""
    if claim is None:
        return "another data folder"
    if (claim.host, claim.path) == (host, path):
        return "the data folder that had this path before a move, a replacement or the loss of state/"
    return f"the data folder {claim.path} on {claim.host} (since {minute(claim.at)})"
