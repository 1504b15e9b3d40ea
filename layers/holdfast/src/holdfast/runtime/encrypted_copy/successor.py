"""Find out whether another folder has taken this one's copy over. Once it knows, a folder does not forget that."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from holdfast.adapters.sqlite import Database
from holdfast.adapters.state.folder_identity import FolderIdentity
from holdfast.catalogue.rules.ownership import Claims, describe_owner, is_replaced, parse_claim, parse_claims
from holdfast.errors import HoldfastError, RefusedError, none_on
from holdfast.models.ownership import OwnerClaim
from holdfast.runtime.encrypted_copy.destinations import OWNERS, Destination, open_destination, require_response
from holdfast.runtime.encrypted_copy.ledger import REPLACED_NOTE, stored_state
from holdfast.runtime.encrypted_copy.settings import read_keys, read_settings
from holdfast.runtime.wiring.folder import RECOVERED_NOTE

_MAX_CLAIM_BYTES = 64 * 1024


@dataclass
class SuccessorCheck:
    """Runs before a folder changes a cluster. An unreachable copy blocks nothing, and is tried only once."""

    root: Path
    database: Database
    identity: Callable[[], FolderIdentity]
    report: Callable[[str], None]
    _is_unreachable: bool = False

    def refusal(self) -> RefusedError | None:
        settings = none_on("file_failed", lambda: read_settings(self.root))
        if settings is None or self.database.note(RECOVERED_NOTE):
            return None
        if not (known_successor(self.database) or self._is_unreachable):
            try:
                destination = open_destination(settings.address, partial(read_keys, self.root))
                require_response(destination, settings.address)
                note_successor(self.database, self.identity(), destination, destination.sizes(OWNERS))
            except HoldfastError as error:
                self._is_unreachable = True
                self.report(f"warning: it is unknown whether another folder has replaced this one: {error.message}")
        successor = known_successor(self.database)
        return replaced_error(successor, "see how to take the copy back: holdfast status") if successor else None


def known_successor(database: Database) -> str:
    """Return a description of the folder that has replaced this one, or "". It is "" too while it is taken back."""
    return "" if database.note(RECOVERED_NOTE) else database.note(REPLACED_NOTE) or ""


def note_successor(
    database: Database, identity: FolderIdentity, destination: Destination, sizes: Mapping[str, int]
) -> None:
    """Remember it if the claims among `sizes` show that this folder was replaced."""
    state = stored_state(database)
    claims = parse_claims({state.claim if state else "", *(key.removeprefix(OWNERS) for key in sizes)})
    if is_replaced(claims, identity.folder_id, is_recovered=bool(database.note(RECOVERED_NOTE))):
        claim = read_claim(destination, claims, sizes)
        database.put_note(REPLACED_NOTE, describe_owner(claim, host=identity.host, path=identity.path))


def read_claim(destination: Destination, claims: Claims, sizes: Mapping[str, int]) -> OwnerClaim | None:
    """Return the owner's claim, or None if it is unreadable. Its name decides; its content is mostly for people."""
    key = f"{OWNERS}{claims.current}"
    with suppress(HoldfastError):
        return parse_claim(b"".join(destination.chunks(key, min(sizes.get(key, 0), _MAX_CLAIM_BYTES))))
    return None


def replaced_error(successor: str, way_back: str) -> RefusedError:
    text = f"this folder was replaced: its encrypted copy belongs to {successor}, so it changes no cluster and no copy"
    hint = f"Use that folder, and stop this machine's scheduler. If that was only a rehearsal, {way_back}"
    return RefusedError("folder_copy_taken", text, hint=hint)
