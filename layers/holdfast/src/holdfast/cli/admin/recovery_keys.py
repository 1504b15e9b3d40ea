"""Give a data folder its recovery key, and use that key to read the secrets in a lost folder's store."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from holdfast.cli.admin.copy_address import absolute
from holdfast.cli.context import Session
from holdfast.cli.output.render import print_note
from holdfast.errors import InvalidInputError

if TYPE_CHECKING:
    from pyrage import x25519

    from holdfast.adapters.storage.encrypted import Identity, Recipient
    from holdfast.fleet.recovery.source import Source
    from holdfast.models.cluster import ClusterSpec
    from holdfast.models.plan import Finding
    from holdfast.models.recovery import RecoveryPlan


def ensure_recovery_key(session: Session, specs: Iterable["ClusterSpec"], *, dry_run: bool = False) -> None:
    """Create a key if one of the clusters has a store, and the folder has none."""
    from holdfast.runtime.encrypted_copy.recovery_key import default_key_file
    from holdfast.runtime.encrypted_copy.settings import has_settings, recovery_keys

    root = session.folder.root
    if has_settings(root) or recovery_keys(root).recipients:
        return
    if not any(spec.storage and spec.storage.bucket for spec in specs):
        return
    if dry_run:
        print_note(f"would create a recovery key in {default_key_file()}")
    else:
        set_up_recovery_keys(session, default_key_file(), ())


def set_up_recovery_keys(session: Session, key_file: Path | None, recipients: Sequence[str]) -> None:
    """Set the keys of a folder that has no copy."""
    from holdfast.runtime.encrypted_copy.sending import copy_lock
    from holdfast.runtime.encrypted_copy.settings import recovery_keys
    from holdfast.runtime.encrypted_copy.setup import set_up_keys

    key_file = key_file and absolute(key_file)
    with copy_lock(session.folder):
        had_keys = bool(recovery_keys(session.folder.root).recipients)
        keys = set_up_keys(session.folder, [text.strip() for text in recipients], key_file)
    hand_over(key_file, keys.signing_key if recipients else "", "the clusters' keys in a store")
    if had_keys and key_file:
        print_note("warning: only the earlier keys open what is stored already. Keep them until that has expired.")


def hand_over(key_file: Path | None, signing_key: str, subject: str) -> None:
    """Say what to do with a new key, and with `signing_key`, what to add to the user's own keys."""
    from holdfast.runtime.encrypted_copy.recovery_key import signing_key_line

    if key_file:
        print_note(
            f"The recovery key is in {key_file}. Move it off this machine: without it, nobody can read {subject}."
        )
    if signing_key:
        line = signing_key_line(signing_key)
        print_note(f"Add this line to your own keys' files, so that a recovery can trust the copy:\n  {line}")


@dataclass(frozen=True)
class StoreUnlocking:
    """What the user's recovery `keys` open in a source. `opened` are the identities of the folders that wrote it."""

    keys: tuple["Identity", ...] = ()
    opened: tuple["x25519.Identity", ...] = ()

    @classmethod
    def of(cls, source: "Source", key_files: Sequence[Path]) -> "StoreUnlocking":
        """Raises InvalidInputError `recovery_key_invalid`, also if the source is encrypted for other keys only."""
        from holdfast.fleet.recovery.source import Folder
        from holdfast.runtime.data_folder.keyring import has_identities, stored_identities
        from holdfast.runtime.encrypted_copy.recovery_key import read_recovery_keys

        if not key_files:
            return cls()
        keys, store = read_recovery_keys(key_files).identities, Folder(source.snapshots, source.folder)
        encrypted = [cluster_id for cluster_id in source.cluster_ids() if has_identities(store, cluster_id)]
        opened = tuple(identity for cluster_id in encrypted for identity in stored_identities(store, cluster_id, keys))
        if encrypted and not opened:
            hint = "Pass the key that the old folder has created. To recover only the snapshots, omit --recovery-key."
            raise InvalidInputError("recovery_key_invalid", f"this is not the recovery key of {source.name}", hint=hint)
        return cls(keys, opened)

    def identities(self) -> tuple["Identity", ...]:
        return (*self.keys, *self.opened)

    def recipients(self) -> tuple["Recipient", ...]:
        return ()

    def decrypting(self, source: "Source") -> "Source":
        """Return the source with plain secrets, for a recovery that copies them."""
        from holdfast.adapters.storage.encrypted import DecryptingReader

        return replace(source, secrets=DecryptingReader(source.secrets, self)) if source.secrets else source

    def findings(self, session: Session, source: "Source", plan: "RecoveryPlan") -> Iterator["Finding"]:
        from holdfast.fleet.recovery.source import Folder
        from holdfast.models.plan import warn
        from holdfast.runtime.data_folder.keyring import has_identities

        store = Folder(source.snapshots, source.folder)
        known = (*self.opened, *(session.folder.keyring.identities() if session.options.data else ()))
        for cluster in plan.clusters:
            name, is_unreadable = cluster.cluster_id, cluster.folder is None and not session.options.data
            if has_identities(store, name, other_than=() if is_unreadable else known):
                text = (
                    f"the certificates and keys of {name} are encrypted for the old folder's recovery key. "
                    "The snapshots do not need it, but a restore onto new machines does"
                )
                hint = "Repeat this command with --recovery-key FILE."
                if not source.endpoint:  # without an id, a bare name would be taken for a copy's directory
                    hint = f"Then pass that key: holdfast recover {name} --from {source.name} --recovery-key KEY-FILE"
                if is_unreadable:
                    hint = (
                        f"A stack cannot read them in that store, so take a backup: holdfast backup run {name} --wait"
                    )
                yield warn("recovery_key_missing", text, hint)

    def keep(self, session: Session) -> None:
        """Let the folder read the store from now on. Unless it has a copy, it also encrypts for the same keys."""
        from holdfast.runtime.encrypted_copy.recovery_key import public_keys
        from holdfast.runtime.encrypted_copy.settings import has_settings, recovery_keys, write_recovery_keys

        folder = session.folder
        if set(public_keys(self.opened)) <= set(public_keys(folder.keyring.identities())):
            return
        folder.keyring.add(self.opened)
        if not has_settings(folder.root):
            own = recovery_keys(folder.root)
            recipients = tuple(dict.fromkeys((*own.recipients, *public_keys(self.keys))))
            write_recovery_keys(folder.root, own.model_copy(update={"recipients": recipients}))
