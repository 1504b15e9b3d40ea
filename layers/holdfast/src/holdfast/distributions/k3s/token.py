"""The K3s and RKE2 server token, which encrypts the CA keys in the database."""

import gzip
import hashlib
import io
import re
import tarfile

# The token's path in a token-only bundle (scripts/functions/k3s.sh: brought_token).
PATH = "server-token"
_FULL_TOKEN = re.compile(r"K10[^:]*::[^:]*:(.+)", re.DOTALL)


def token_key(token: str) -> str:
    """Return the etcd key that exists only in a database that uses this token.

    The key's name contains the hash of the token's password. Source: k3s `pkg/cluster/encrypt.go`, unchanged since the
    first release with etcd.
    """
    match = _FULL_TOKEN.fullmatch(token)
    return f"/bootstrap/{hashlib.sha256((match[1] if match else token).encode()).hexdigest()[:12]}"


def token_bundle(token: str) -> bytes:
    """Return a reproducible gzipped tar that contains the token."""
    body = f"{token}\n".encode()
    entry = tarfile.TarInfo(PATH)
    entry.size, entry.mode = len(body), 0o600
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        archive.addfile(entry, io.BytesIO(body))
    return gzip.compress(packed.getvalue(), mtime=0)
