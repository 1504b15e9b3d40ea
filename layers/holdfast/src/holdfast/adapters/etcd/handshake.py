"""Diagnose a failed connection with a plain TLS handshake.

gRPC reports UNAVAILABLE for a closed port, an untrusted server and a rejected client alike, and its details vary
between releases. A second handshake with Python's ssl reveals the cause, without sending a request.
"""

import socket
import ssl

from holdfast.adapters.etcd.connection import Dial, expected_server_name, resolve_address
from holdfast.adapters.tls import load_key_pair
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.credentials import EtcdTls

_NAME_MISMATCH_CODES = {62, 64}  # X509_V_ERR_HOSTNAME_MISMATCH, X509_V_ERR_IP_ADDRESS_MISMATCH
_EXPIRED = 10  # X509_V_ERR_CERT_HAS_EXPIRED
# OpenSSL's names for certificate alerts. Go servers such as etcd nearly always send BAD_CERTIFICATE.
_CERTIFICATE_ALERTS = ("CERTIFICATE", "UNKNOWN_CA", "ACCESS_DENIED", "DECRYPT_ERROR")
# How long to wait for a rejection of the client certificate. A server that rejects it does so immediately; a server
# that accepts it sends data or stays silent.
_REJECTION_WAIT_S = 1.0


def connection_failure(
    endpoint: str, tls: EtcdTls, server_name: str | None, timeout_s: float, dial: Dial | None = None
) -> HoldfastError | None:
    """Return the reason why a TLS connection to `endpoint` fails, or None if it succeeds."""
    name = expected_server_name(endpoint, server_name)
    try:
        with resolve_address(endpoint, dial) as address, socket.create_connection(address, timeout=timeout_s) as plain:
            context = tls_context(tls, "h2")
            with context.wrap_socket(plain, server_hostname=name) as secure:
                return _rejection_after_handshake(endpoint, secure)
    except HoldfastError as error:  # from `dial`, which has the most specific cause
        return error
    except ssl.SSLCertVerificationError as error:
        return _untrusted(endpoint, error)
    except ssl.SSLEOFError, ssl.SSLZeroReturnError:  # this is how a tunnel or a proxy shows a closed port
        return _unreachable(endpoint, "the connection was closed during the TLS handshake")
    except ssl.SSLError as error:
        return _handshake_failure(endpoint, error)
    except TimeoutError:
        return TransientError(
            "etcd_timeout",
            f"{endpoint}: no TLS connection within {timeout_s:g} s",
            hint="Check whether a security group or firewall drops packets to the port, or the member is hanging.",
        )
    except OSError as error:
        return _unreachable(endpoint, error.strerror or str(error))


def _unreachable(endpoint: str, reason: str) -> HoldfastError:
    return TransientError(
        "etcd_unreachable",
        f"{endpoint}: {reason}",
        hint="Check that etcd is running, and check the endpoint, routes and security groups.",
    )


def _rejection_after_handshake(endpoint: str, secure: ssl.SSLSocket) -> HoldfastError | None:
    """Detect a rejected client certificate. In TLS 1.3, the rejection arrives only on the first read."""
    secure.settimeout(_REJECTION_WAIT_S)
    try:
        secure.recv(1)
    except TimeoutError:
        return None
    except ssl.SSLError as error:
        return _handshake_failure(endpoint, error)
    return None


def _handshake_failure(endpoint: str, error: ssl.SSLError) -> HoldfastError:
    if error.reason in {"WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "HTTP_REQUEST"}:
        return PermanentError(
            "etcd_not_tls",
            f"{endpoint}: the port does not use TLS",
            hint="Use etcd's TLS client port (usually 2379), not its metrics port.",
        )
    if any(alert in (error.reason or "") for alert in _CERTIFICATE_ALERTS):
        reason = (error.reason or "").replace("_", " ").lower()
        return PermanentError(
            "etcd_client_certificate_rejected",
            f"{endpoint}: the member rejected the client certificate ({reason})",
            hint="Issue a client certificate from etcd's CA, and check the member's clock.",
        )
    return PermanentError("etcd_handshake_failed", f"{endpoint}: {error.reason or error}", hint="See the member's log.")


def _untrusted(endpoint: str, error: ssl.SSLCertVerificationError) -> HoldfastError:
    if error.verify_code in _NAME_MISMATCH_CODES:
        return PermanentError(
            "etcd_name_mismatch",
            f"{endpoint}: {error.verify_message}",
            hint="Set transport.server_name to a name in the member's certificate.",
        )
    hint = "Set the secret's `ca` to the CA that signed etcd's server certificates (kubeadm: etcd/ca.crt)."
    if error.verify_code == _EXPIRED:
        hint = "Renew whichever has expired: the member's certificate, or the CA certificate in the secret's `ca`."
    return PermanentError(
        "etcd_untrusted", f"{endpoint}: cannot verify the member's certificate: {error.verify_message}", hint=hint
    )


def tls_context(tls: EtcdTls, protocol: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # Like gRPC, trust every certificate in `ca`, including intermediates.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.load_verify_locations(cadata=tls.ca.get_secret_value())
    context.set_alpn_protocols([protocol])
    load_key_pair(context, tls.cert.get_secret_value(), tls.key.get_secret_value())
    return context
