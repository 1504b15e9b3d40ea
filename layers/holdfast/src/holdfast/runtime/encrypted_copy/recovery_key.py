"""The recovery key: an identity file of age, with a comment that names the folder's signing key.

Anyone who knows a recipient can encrypt for it. So that comment, not the identity, makes a recovery trust the copy.
"""

import os
import re
from collections.abc import Collection, Iterable, Iterator
from functools import partial
from itertools import chain, count
from pathlib import Path
from typing import NamedTuple

import pyrage

from holdfast.adapters.credentials.decoding import decode_text
from holdfast.adapters.storage.encrypted import Identity, Recipient
from holdfast.adapters.system import sync_file, sync_folder
from holdfast.errors import InvalidInputError, PermanentError, none_on

# A password manager may have joined the lines, so these patterns do not rely on their ends.
_SIGNING_KEY = re.compile(r"#\s*signing key:\s*([0-9a-f]{64})(?=$|\s|#|AGE-)", re.IGNORECASE)
_AGE_KEY = re.compile(r"AGE-SECRET-KEY-[0-9A-Z]+", re.IGNORECASE)
_SSH_KEY = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?-----END [A-Z ]*PRIVATE KEY-----", re.DOTALL)
_MAX_BYTES = 64 * 1024
NEW_KEY_COMMAND = "holdfast copy --recovery-key"
_DEFAULT_NAME = "holdfast-recovery-key"


class RecoveryKey(NamedTuple):
    """`signing_keys` has the SHA-256 of each public key that may have signed the copy."""

    identities: tuple[Identity, ...]
    signing_keys: frozenset[str]


def default_key_file() -> Path:
    """Return the first default path that is free, with `~`. The others may have the keys of other folders."""
    names = chain([_DEFAULT_NAME], (f"{_DEFAULT_NAME}-{number}" for number in count(2)))
    paths = (Path(f"~/{name}.txt") for name in names)
    return next(path for path in paths if not os.path.lexists(os.path.expanduser(path)))  # noqa: PTH111 - never raises


def keys_at_default_paths(recipients: Collection[str]) -> Iterator[Path]:
    """Yield the files that have the private key of one of these recipients."""
    for path in sorted(Path(os.path.expanduser("~")).glob(f"{_DEFAULT_NAME}*.txt")):  # noqa: PTH111 - never raises
        key = none_on("recovery_key_invalid", partial(read_recovery_keys, [path]))
        if key and any(recipient in recipients for recipient in public_keys(key.identities)):
            yield path


def public_keys(identities: Iterable[Identity]) -> list[str]:
    """Return the recipients of the age identities. pyrage does not reveal those of SSH keys."""
    return [str(identity.to_public()) for identity in identities if isinstance(identity, pyrage.x25519.Identity)]


def signing_key_line(sha256: str) -> str:
    return f"# signing key: {sha256}"


def parse_recipient(text: str) -> Recipient:
    """Raises InvalidInputError `input_invalid`, which does not quote the text: it may be a private key."""
    try:
        return (pyrage.ssh.Recipient if text.startswith("ssh-") else pyrage.x25519.Recipient).from_str(text)
    except pyrage.RecipientError:
        hint = "Pass a public key that starts with age1 or ssh-. To print it: age-keygen -y FILE"
        raise InvalidInputError("input_invalid", "--recipient is not a valid age recipient", hint=hint) from None


def create_recovery_key(path: Path, root: Path, signing_key: str) -> str:
    """Write a new key, and return its recipient. Never replaces a file. Raises PermanentError `file_failed`."""
    identity = pyrage.x25519.Identity.generate()
    lines = (
        f"# The recovery key of Holdfast's data folder {root}. Keep this whole file, on another machine.",
        f"# public key: {identity.to_public()}",
        signing_key_line(signing_key),
        f"{identity}\n",
    )
    try:
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="utf-8") as file:
            try:
                file.write("\n".join(lines))
                file.flush()
                sync_file(file.fileno())
            except OSError:
                path.unlink()
                raise
        sync_folder(path.parent)
    except OSError as error:
        hint = f"Name a new file: {NEW_KEY_COMMAND} NEW-FILE"
        raise PermanentError("file_failed", f"cannot create {path}: {error.strerror}", hint=hint) from error
    return str(identity.to_public())


def read_recovery_keys(paths: Iterable[Path]) -> RecoveryKey:
    """Read age identities and SSH keys. Raises InvalidInputError `recovery_key_invalid`."""
    identities: list[Identity] = []
    signing_keys: set[str] = set()
    for path in paths:
        text = _read(path)
        signing_keys |= {sha256.lower() for sha256 in _SIGNING_KEY.findall(text)}
        try:
            found = _identities(text)
        except pyrage.IdentityError:
            raise _invalid(f"{path} has a key that is mistyped, or protected by a passphrase") from None
        if not found:
            raise _invalid(f"{path} has no line that starts with AGE-SECRET-KEY-, and no SSH key")
        identities += found
    return RecoveryKey(tuple(identities), frozenset(signing_keys))


def _identities(text: str) -> list[Identity]:
    lines = [line.strip() for line in text.splitlines()]
    of_ssh = _SSH_KEY.findall("\n".join(lines))
    return [
        *(pyrage.x25519.Identity.from_str(key) for key in _AGE_KEY.findall(text)),
        *(pyrage.ssh.Identity.from_buffer(f"{block}\n".encode()) for block in of_ssh),
    ]


def _read(path: Path) -> str:
    if re.search("AGE-SECRET-KEY-|PRIVATE KEY-", str(path), re.IGNORECASE):
        raise _invalid("--recovery-key takes the name of a file, not the key itself")
    try:
        with path.expanduser().open("rb") as file:
            text = decode_text(file.read(_MAX_BYTES))
    except OSError as error:
        raise _invalid(f"cannot read {path}: {error.strerror}") from error
    if text is None:
        raise _invalid(f"{path} is not a text file")
    return text


def _invalid(text: str) -> InvalidInputError:
    hint = "Pass the recovery key that Holdfast has written, or the identity of one of your own recipients."
    return InvalidInputError("recovery_key_invalid", text, hint=hint)
