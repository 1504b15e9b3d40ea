"""Parse the output of `oc get csr -o json`, as compressed by scripts/restore/csr_round.sh.

Names, users and the request itself are untrusted: anyone with node or bootstrap credentials can write them. The API
server encodes the JSON, so no value can pose as another field. The schema is CertificateSigningRequest in
certificates.k8s.io v1, or v1beta1 before Kubernetes 1.19.
"""

import base64
import binascii
import gzip
import io
import json
import warnings
from typing import Annotated, Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.utils import CryptographyDeprecationWarning
from cryptography.x509.oid import NameOID
from pydantic import BeforeValidator, Field, ValidationError

from holdfast.formats.node_output.unreadable import unreadable
from holdfast.models.base import StoredModel, Utc
from holdfast.models.csr import RequestContents, SigningRequest

_COMMAND = "oc get csr -o json"
_MAX_UNPACKED_BYTES = 16 * 1024 * 1024
# A kubelet's request is about 350 bytes long, or somewhat more with an RSA key and addresses.
_MAX_REQUEST_BYTES = 8192
# extensionRequest (RFC 2985).
_EXTENSION_REQUEST_OID = x509.ObjectIdentifier("1.2.840.113549.1.9.14")
_SHORT_NAMES = {NameOID.COMMON_NAME: "CN", NameOID.ORGANIZATION_NAME: "O"}
# The parser's errors. One unreadable request must not block the others.
_PARSE_ERRORS = (
    ValueError,
    TypeError,
    OverflowError,
    InvalidSignature,
    UnsupportedAlgorithm,
    x509.DuplicateExtension,
    x509.InvalidVersion,
    x509.UnsupportedGeneralNameType,
)
_CURVES = ("secp256r1", "secp384r1", "secp521r1")
_MIN_RSA_BITS = 2048

# The API omits empty lists, or sets them to null.
_Strings = Annotated[tuple[str, ...], BeforeValidator(lambda value: value or ())]


class _Metadata(StoredModel):
    name: str
    uid: str
    created_at: Utc = Field(alias="creationTimestamp")


class _Spec(StoredModel):
    request: str
    signer: str = Field(default="", alias="signerName")
    username: str = ""
    groups: _Strings = ()
    usages: _Strings = ()


class _Condition(StoredModel):
    type: str


class _Status(StoredModel):
    conditions: Annotated[tuple[_Condition, ...], BeforeValidator(lambda value: value or ())] = ()


class _Item(StoredModel):
    metadata: _Metadata
    spec: _Spec
    status: Annotated[_Status, BeforeValidator(lambda value: value or {})] = _Status()


def read_requests(packed: str) -> tuple[SigningRequest, ...]:
    """Parse a single request or a list of requests. Returns () if `packed` is empty.

    Raises PermanentError `node_output_unreadable` for output that the API would never produce. Bad content in a request
    only sets its `flaw`.
    """
    if not packed:
        return ()
    parsed = _unpack(packed)
    items = parsed.get("items") if "items" in parsed else [parsed]
    if not isinstance(items, list):
        raise unreadable(_COMMAND, "its items are not a list")
    return tuple(_request(item) for item in items)


def _unpack(packed: str) -> dict[str, Any]:
    try:
        with gzip.GzipFile(fileobj=io.BytesIO(base64.b64decode(packed, validate=True))) as stream:
            text = stream.read(_MAX_UNPACKED_BYTES + 1)
        parsed = json.loads(text) if len(text) <= _MAX_UNPACKED_BYTES else None
    except (OSError, EOFError, binascii.Error, ValueError, RecursionError) as error:
        raise unreadable(_COMMAND, "it is not compressed JSON") from error
    if not isinstance(parsed, dict):
        raise unreadable(_COMMAND, "it is not an object")
    return parsed


def _request(item: Any) -> SigningRequest:
    try:
        csr = _Item.model_validate(item)
    except ValidationError as error:
        fields = sorted({".".join(str(part) for part in each["loc"]) for each in error.errors()})
        raise unreadable(_COMMAND, f"a request has an invalid {', '.join(fields)[:200]}") from None
    return SigningRequest(
        name=csr.metadata.name,
        uid=csr.metadata.uid,
        created_at=csr.metadata.created_at,
        signer=csr.spec.signer,
        username=csr.spec.username,
        groups=csr.spec.groups,
        usages=csr.spec.usages,
        decided=tuple(each.type for each in csr.status.conditions),
        asked=read_contents(csr.spec.request),
    )


def read_contents(text: str) -> RequestContents:
    """Parse `spec.request`, which is base64-encoded PEM. Invalid input sets `flaw` instead of raising."""
    try:
        pem = base64.b64decode(text, validate=True)
    except binascii.Error, ValueError:
        return RequestContents(flaw="it is not base64")
    if len(pem) > _MAX_REQUEST_BYTES:
        return RequestContents(flaw=f"it is too large ({len(pem)} bytes)")
    if pem.count(b"-----BEGIN") != 1:
        return RequestContents(flaw="it is not a single PEM block")
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", CryptographyDeprecationWarning)
            return _contents(x509.load_pem_x509_csr(pem))
    except _PARSE_ERRORS:
        return RequestContents(flaw="it is not a valid certificate request")


def _contents(request: x509.CertificateSigningRequest) -> RequestContents:
    flaw = _flaw(request)
    if flaw:
        return RequestContents(flaw=flaw)
    dns, ips = _names(request)
    subject = tuple((_SHORT_NAMES.get(each.oid, each.oid.dotted_string), str(each.value)) for each in request.subject)
    return RequestContents(subject=subject, dns=dns, ips=ips)


def _flaw(request: x509.CertificateSigningRequest) -> str:
    if not request.is_signature_valid:
        return "it is not signed with its own key"
    if flaw := _key_problem(request.public_key()):
        return flaw
    if any(len(each) != 1 for each in request.subject.rdns):
        return "its subject has a multi-valued RDN"
    if any(attribute.oid != _EXTENSION_REQUEST_OID for attribute in request.attributes):
        return "it has attributes that kubelets do not use"
    unexpected = [each.oid.dotted_string for each in request.extensions if not _is_alt_names(each.value)]
    if unexpected:
        return f"it requests the extensions {', '.join(unexpected)[:100]}"
    kinds = {type(name) for each in request.extensions if _is_alt_names(each.value) for name in each.value}
    if kinds - {x509.DNSName, x509.IPAddress}:
        return "it requests names that are neither DNS names nor addresses"
    return ""


def _is_alt_names(extension: x509.ExtensionType) -> bool:
    return isinstance(extension, x509.SubjectAlternativeName)


def _key_problem(key: object) -> str:
    """Return why the key is unacceptable, or "". Kubelets use ECDSA with P-256."""
    if isinstance(key, ec.EllipticCurvePublicKey):
        return "" if key.curve.name in _CURVES else f"its key uses the unsupported curve {key.curve.name}"
    if isinstance(key, rsa.RSAPublicKey):
        return "" if key.key_size >= _MIN_RSA_BITS else f"its RSA key has only {key.key_size} bits"
    return "" if isinstance(key, ed25519.Ed25519PublicKey) else "it has a key type that kubelets do not use"


def _names(request: x509.CertificateSigningRequest) -> tuple[tuple[str, ...], tuple[str, ...]]:
    for extension in request.extensions:
        if isinstance(extension.value, x509.SubjectAlternativeName):
            names = extension.value
            addresses = names.get_values_for_type(x509.IPAddress)
            return tuple(names.get_values_for_type(x509.DNSName)), tuple(str(each) for each in addresses)
    return (), ()
