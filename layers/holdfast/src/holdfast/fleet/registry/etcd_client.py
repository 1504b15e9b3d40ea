"""Obtaining an etcd client certificate and storing it in a secret.

A control-plane node of kubeadm, K3s or RKE2 can issue one. OpenShift needs none.
"""

import json
import re
from collections.abc import Callable
from datetime import datetime
from shlex import quote
from typing import Literal

from cryptography import x509
from pydantic import SecretStr, TypeAdapter, ValidationError

from holdfast.adapters.credentials.decoding import decode_text, find_object
from holdfast.adapters.credentials.failures import ETCD_TLS, SecretFormat, secret_malformed
from holdfast.adapters.credentials.formats import parse_etcd_tls
from holdfast.adapters.credentials.writer import SecretWriter, secret_exists
from holdfast.adapters.state.base import ClusterRegistry
from holdfast.common import node_scripts as node
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError, RefusedError, none_on
from holdfast.models.base import ClusterId, Model, Utc
from holdfast.models.cluster import Transport
from holdfast.models.credentials import EtcdTls

# Errors of node_scripts/etcd_client.sh and node_scripts/kubeconfig.sh.
_SCRIPT_ERRORS: dict[str, tuple[type[HoldfastError], str]] = {
    "etcd_authority_missing": (
        PermanentError,
        "Use a node that runs etcd or an API server. To store your own certificate: holdfast credentials put ID",
    ),
    "kubeconfig_missing": (PermanentError, "Use a host that has the kubeconfig, or pass its path: --file PATH."),
    "node_not_root": (RefusedError, "Log in as root, or give the user passwordless sudo."),
    "node_sudo_refused": (
        PermanentError,
        "Log in as root, or allow the user to run /bin/sh with passwordless sudo.",
    ),
    "node_tool_failed": (PermanentError, "Check that openssl 1.0.2 or newer works on the node."),
}
# The size limit of Secrets Manager.
MAX_SECRET_BYTES = 65_536
# A login script may print other lines first.
_RESULT_LINE = re.compile(r'^\{"(?:source|code)":.*\}$', re.MULTILINE)


class StoredCertificate(Model):
    """A stored certificate.

    `source` is "issued" for a new certificate, and "given" for one that the user supplied. For an existing certificate
    that was copied from the node, `source` is the certificate's name.
    """

    cluster_id: ClusterId
    secret: str
    change: Literal["created", "replaced"]
    source: str
    subject: str
    not_after: Utc


def certificate_script(days: int, namespace: str = "") -> str:
    """Return a script, to run as root, that prints a certificate and its key. `namespace` is for etcd in pods."""
    return f"days={days}\nroot=\nnamespace={quote(namespace)}\n{node.script('etcd_client')}"


def known_transport(clusters: ClusterRegistry, cluster_id: str) -> Transport | None:
    """Return a cluster's transport, or None if it is unregistered. Raises InvalidInputError `cluster_id_invalid`."""
    try:
        TypeAdapter(ClusterId).validate_python(cluster_id)
    except ValidationError:
        raise InvalidInputError(
            "cluster_id_invalid",
            f"{cluster_id[:60]!r} is not a valid cluster id",
            hint="Use up to 48 lowercase letters, digits and hyphens.",
        ) from None
    return none_on("cluster_unknown", lambda: clusters.get(cluster_id).transport)


def secret_name(clusters: ClusterRegistry, cluster_id: str) -> str:
    """Return the secret named in the cluster's file, or the default name."""
    transport = known_transport(clusters, cluster_id)
    return (transport.etcd_secret if transport else None) or f"holdfast/{cluster_id}/etcd"


def refuse_existing(writer: SecretWriter, name: str, *, replace: bool) -> None:
    """Raise if the secret exists and `replace` is not set.

    Call this before a certificate is issued, because issued certificates cannot be revoked.
    """
    if not replace and writer.exists(name):
        raise secret_exists(name)


def store_certificate(
    writer: SecretWriter, cluster_id: str, name: str, data: bytes, *, replace: bool, now: Callable[[], datetime]
) -> StoredCertificate:
    """Store the script's output or a user's file.

    Raises the script's error, `node_output_unreadable`, `secret_malformed`, `secret_expired`, and the same errors as
    SecretWriter.
    """
    text = decode_input(name, data, ETCD_TLS, "no certificate was received")
    output = find_object(text) or {}
    if "code" in output and "key" not in output:
        raise script_error(str(output["code"]), str(output.get("message", "")))
    tls = parse_etcd_tls(name, text)
    if tls.client_not_after <= now():
        raise PermanentError(
            "secret_expired",
            f"the client certificate expired on {tls.client_not_after:%Y-%m-%d %H:%M} UTC; nothing was stored",
            hint="Renew it on the node: kubeadm certs renew apiserver-etcd-client",
        )
    new = writer.put(name, _as_secret(tls), replace=replace)
    return StoredCertificate(
        cluster_id=cluster_id,
        secret=name,
        change="created" if new else "replaced",
        source=str(output.get("source", "given")),
        subject=_subject(tls),
        not_after=tls.client_not_after,
    )


def decode_input(name: str, data: bytes, secret_format: SecretFormat, empty_message: str) -> str:
    """Decode a script's output or a user's file, dropping the output of login scripts.

    Raises PermanentError `secret_malformed`. If `data` is empty, raises `node_output_unreadable` with `empty_message`
    as its message.
    """
    if not data.strip():
        raise PermanentError(
            "node_output_unreadable", empty_message, hint="Check the errors of the previous command in the pipe."
        )
    text = decode_text(data)
    if text is None or len(data) > MAX_SECRET_BYTES:
        reason = "it is not UTF-8 text" if text is None else f"it is larger than {MAX_SECRET_BYTES // 1024} KiB"
        raise secret_malformed(name, reason, secret_format)
    line = _RESULT_LINE.search(text)
    return line[0] if line else text


def script_error(code: str, message: str) -> HoldfastError:
    if code not in _SCRIPT_ERRORS:
        return PermanentError(
            "node_output_unreadable",
            "the input is neither a secret nor recognized script output",
            hint="Use this version's script: holdfast credentials script",
        )
    family, hint = _SCRIPT_ERRORS[code]
    return family(code, message, hint=hint)


def _as_secret(tls: EtcdTls) -> SecretStr:
    texts = {name: value.get_secret_value() for name in type(tls).model_fields if (value := getattr(tls, name))}
    return SecretStr(json.dumps(texts))


def _subject(tls: EtcdTls) -> str:
    """Return the certificate's subject. With etcd authentication, its common name is the user."""
    return x509.load_pem_x509_certificates(tls.cert.get_secret_value().encode())[0].subject.rfc4514_string()
