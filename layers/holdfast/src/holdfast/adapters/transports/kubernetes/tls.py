"""Build the TLS context for the API server in memory, keeping certificates and keys off the disk."""

import ssl

from holdfast.adapters.tls import load_key_pair
from holdfast.models.credentials import KubernetesAccess


def tls_context(access: KubernetesAccess) -> ssl.SSLContext:
    """Return a context that verifies the server against `ca`, or else against the system's CAs."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if access.ca is None:
        context.load_default_certs()
    else:
        context.load_verify_locations(cadata=access.ca.get_secret_value())
    if access.cert is not None and access.key is not None:
        load_key_pair(context, access.cert.get_secret_value(), access.key.get_secret_value())
    return context
