"""The certificate authorities of this machine. botocore trusts only its own list, which lacks a company's CA."""

import os
import re
import ssl
from contextlib import suppress
from functools import cache
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import IO

from botocore.httpsession import get_cert_path

from holdfast.adapters.aws import AwsSession

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")
# The bundles of Debian and of Red Hat. A Python that was built elsewhere may not know them.
_BUNDLES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt")
_HASHED_NAME = "[0-9a-f]" * 8 + ".[0-9]"


def machine_ca_file(session: AwsSession | None = None) -> str | None:
    """Return a file with botocore's CAs and the machine's. Return None if that adds none, or the user names one."""
    if _has_configured_bundle(session):
        return None
    defaults = ssl.get_default_verify_paths()
    paths = [Path(name) for name in (defaults.cafile, *_BUNDLES) if name]
    if defaults.capath:
        paths += Path(defaults.capath).glob(_HASHED_NAME)
    known = _certificates(Path(get_cert_path(verify=True)))
    added = {certificate for path in paths for certificate in _certificates(path)} - known
    return _bundle(frozenset(known), frozenset(added)).name if added else None


def _has_configured_bundle(session: AwsSession | None) -> bool:
    if os.environ.get("AWS_CA_BUNDLE") or os.environ.get("REQUESTS_CA_BUNDLE"):
        return True
    inner = getattr(session, "botocore", None) or getattr(session, "_session", None)  # the latter is boto3's
    return bool(inner and inner.get_config_variable("ca_bundle"))


def _certificates(path: Path) -> set[str]:
    try:
        return set(_CERTIFICATE.findall(path.read_text(encoding="ascii", errors="replace")))
    except OSError:
        return set()


@cache
def _bundle(known: frozenset[str], added: frozenset[str]) -> IO[str]:
    """botocore rereads the file for every connection, so it is kept until the process exits."""
    file = NamedTemporaryFile("w", prefix="holdfast-ca-", suffix=".pem")  # noqa: SIM115
    file.writelines(f"{certificate}\n" for certificate in known)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    for certificate in added:
        with suppress(ssl.SSLError):  # one that is malformed would make the whole file unusable
            context.load_verify_locations(cadata=certificate)
            file.write(f"{certificate}\n")
    file.flush()
    return file
