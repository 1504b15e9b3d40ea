"""SSH client and host keys in OpenSSH format."""

import base64
import hashlib
from dataclasses import dataclass

from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from holdfast.errors import PermanentError

type PrivateKey = ed25519.Ed25519PrivateKey | ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey


@dataclass(frozen=True)
class HostKey:
    """A host key. `kind` is the key type in sshd's file names; `fingerprint` matches `ssh-keygen -lf`."""

    kind: str
    private: str
    public: str

    @property
    def fingerprint(self) -> str:
        blob = base64.b64decode(self.public.split()[1])
        return "SHA256:" + base64.b64encode(hashlib.sha256(blob).digest()).decode().rstrip("=")


def new_key(kind: str) -> PrivateKey:
    match kind:
        case "ed25519":
            return ed25519.Ed25519PrivateKey.generate()
        case "ecdsa":
            return ec.generate_private_key(ec.SECP256R1())
        case "rsa":
            return rsa.generate_private_key(65_537, 2048)
    raise PermanentError("machine_failed", f"unknown SSH key type: {kind}")


def host_key(kind: str = "ed25519") -> HostKey:
    """Generate a host key."""
    key = new_key(kind)
    private = key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()).decode()
    return HostKey(kind, private, key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode())
