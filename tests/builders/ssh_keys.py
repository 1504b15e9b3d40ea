"""SSH keys: one that test nodes accept, and others that they do not."""

from functools import cache

from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat

from holdfast.models.credentials import SshKey
from holdfast_emulator.machines.keys import HostKey, host_key, new_key

__all__ = ["CLIENT", "HostKey", "client_key", "encrypted_pem", "host_key", "other_key"]

CLIENT = host_key("ed25519")


def client_key() -> SshKey:
    """Return the key that test nodes accept for `core` and root."""
    return SshKey.model_validate({"private_key": CLIENT.private})


@cache
def other_key(kind: str = "ed25519") -> SshKey:
    """Return a key that no node accepts."""
    return SshKey.model_validate({"private_key": host_key(kind).private})


def encrypted_pem(passphrase: str) -> str:
    """Return a new client key protected by a passphrase."""
    encryption = BestAvailableEncryption(passphrase.encode())
    return new_key("ed25519").private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, encryption).decode()
