"""The copy has one writer, by the rule of a store: catalogue/rules/ownership.py."""

from typing import TYPE_CHECKING

from holdfast.catalogue.rules.ownership import (
    Claims,
    describe_owner,
    may_claim_unasked,
    may_take_over,
    parse_claims,
)
from holdfast.errors import RefusedError
from holdfast.models.folder_copy import CopySettings
from holdfast.models.ownership import OwnerClaim
from holdfast.runtime.encrypted_copy.destinations import OWNERS, Destination, put
from holdfast.runtime.encrypted_copy.health import known_replacement, recover_command
from holdfast.runtime.encrypted_copy.ledger import REPLACED_NOTE, Ledger
from holdfast.runtime.encrypted_copy.recovered import is_recovered, newer_state, unfetched_backups
from holdfast.runtime.encrypted_copy.successor import note_successor, read_claim
from holdfast.runtime.wiring.folder import RECOVERED_NOTE, USER_RUN_NOTE

if TYPE_CHECKING:
    from holdfast.runtime.data_folder.folder import DataFolder


class Ownership:
    """`is_asked` after an approval or a requested backup since the last round, or during the copy's set-up."""

    def __init__(
        self, folder: "DataFolder", settings: CopySettings, destination: Destination, ledger: Ledger, *, is_setup: bool
    ) -> None:
        self._folder, self._settings, self._destination, self._ledger = folder, settings, destination, ledger
        self._identity = folder.services.folder_identity
        self.is_asked = is_setup or bool(folder.database.note(USER_RUN_NOTE))
        self.took_over_from = ""

    def require(self, sizes: dict[str, int]) -> int:
        """Return the generation of this folder's claim, given those in the copy. Raises `folder_copy_taken`."""
        claims, folder_id, own = _claims(sizes), self._identity.folder_id, self._ledger.state.claim
        if own and own not in claims.names and parse_claims([own]).is_owner(folder_id):
            self._refuse_newer_state()  # this may be another disk in the same place
            claims = self._claim(own)  # the destination has lost it
        if not claims.is_owner(folder_id):
            claims = self._take_over(claims, sizes)
        self._clear(USER_RUN_NOTE)
        if not (claims.current and claims.is_owner(folder_id)):
            note_successor(self._folder.database, self._identity, self._destination, sizes)
            raise known_replacement(self._folder, self._settings.address) or self.refusal(claims)
        self._clear(RECOVERED_NOTE)
        self._clear(REPLACED_NOTE)
        if own != claims.current:
            self._ledger.save(claim=claims.current)
        return int(claims.current.partition("-")[0])

    def refusal(self, claims: Claims | None = None) -> RefusedError:
        """Without `claims`, the owner is unknown."""
        owner = self._read(claims, self._destination.sizes(OWNERS)) if claims else None
        name = describe_owner(owner, host=self._identity.host, path=self._identity.path)
        text = f"the encrypted copy belongs to {name}, so this folder changes nothing in it"
        cluster_id = next((spec.id for spec in self._folder.services.clusters.readable()[0]), "ID")
        backup = f"holdfast backup run {cluster_id} --wait"
        if claims and self._may_take_over(claims, owner):
            hint = f"In a rehearsal, leave it so. To replace that folder, start a restore or a backup here: {backup}"
            return RefusedError("folder_copy_taken", text, hint=hint)
        hint = (
            "If that folder has replaced this one, stop this machine's scheduler. "
            f"To take the copy back instead: {recover_command(self._settings.address)}. Then: {backup}"
        )
        return RefusedError("folder_copy_taken", text, hint=hint)

    def _take_over(self, claims: Claims, sizes: dict[str, int]) -> Claims:
        name = claims.next_name(self._identity.folder_id)
        if may_claim_unasked(claims, is_recovered=is_recovered(self._folder)):
            return self._claim(name)
        if not self.is_asked or not self._may_take_over(claims, former := self._read(claims, sizes)):
            return claims
        self._refuse_newer_state()
        self.took_over_from = describe_owner(former) if claims.current else ""
        return self._claim(name)

    def _refuse_newer_state(self) -> None:
        copy = self._folder, self._settings, self._destination
        if newer := newer_state(*copy) or unfetched_backups(*copy):
            self._clear(USER_RUN_NOTE)
            raise RefusedError("folder_copy_taken", f"{newer.text}, so this one does not take it over", hint=newer.hint)

    def _may_take_over(self, claims: Claims, owner: OwnerClaim | None) -> bool:
        has_key = owner is not None and owner.key_sha256 == self._settings.signing_key
        return may_take_over(
            claims, self._identity.folder_id, is_recovered=is_recovered(self._folder), has_owners_key=has_key
        )

    def _claim(self, name: str) -> Claims:
        """Add a claim, and return those that the copy then has. A listing may lag behind a write."""
        identity, now = self._identity, self._folder.services.clock()
        claim = OwnerClaim(host=identity.host, path=identity.path, key_sha256=self._settings.signing_key, at=now)
        put(self._destination, OWNERS + name, claim.model_dump_json(indent=2).encode())
        return _claims({OWNERS + name: 0} | self._destination.sizes(OWNERS))

    def _read(self, claims: Claims, sizes: dict[str, int]) -> OwnerClaim | None:
        return read_claim(self._destination, claims, sizes)

    def _clear(self, name: str) -> None:
        if self._folder.database.note(name):
            self._folder.database.put_note(name, "")


def _claims(sizes: dict[str, int]) -> Claims:
    return parse_claims(key.removeprefix(OWNERS) for key in sizes)
