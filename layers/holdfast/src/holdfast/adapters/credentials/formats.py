"""Parse secrets into models, or raise `secret_malformed` naming the invalid field.

Each secret is an object. The field names that other tools use are accepted as aliases.

Errors are deliberately raised outside `except` blocks: pydantic keeps the rejected input, and exception chaining would
leak it into logs.

Apart from the documented fields, Holdfast accepts a bare SSH key, the output of `kubectl get secret NAME -o json` or
`aws iam create-access-key`, and PEM that is base64-encoded or has lost its line breaks.
"""

import re
from base64 import b64decode
from collections.abc import Callable, Mapping
from datetime import UTC, datetime

from pydantic import BaseModel, SecretStr, ValidationError

from holdfast.adapters.credentials.client_pair import leaf_first, normalize_key, not_after
from holdfast.adapters.credentials.decoding import decode_secret, find_object, strip_boms
from holdfast.adapters.credentials.failures import (
    ETCD_TLS,
    KUBERNETES,
    RANCHER,
    SLACK_APP,
    SSH_KEY,
    STORE_KEYS,
    WEBHOOK,
    SecretFormat,
    client_certificate_expired,
    secret_malformed,
)
from holdfast.adapters.credentials.kubeconfig import access_fields
from holdfast.adapters.slack.app_secret import bot_token, signing_secrets
from holdfast.models.credentials import EtcdTls, KubernetesAccess, RancherKey, SshKey, Webhook
from holdfast.models.pem import certificates, private_key
from holdfast.models.storage import StoreKeys

type Normalizer = Callable[[str], str]

MIN_KEY_LENGTH = 16
# Field names in a kubernetes.io/tls Secret, and file names used by kubeadm and K3s.
_ETCD_ALIASES = {
    "ca": ("ca.crt", "server-ca.crt", "etcd-ca.crt", "ca.pem"),
    "cert": ("tls.crt", "client.crt", "healthcheck-client.crt", "apiserver-etcd-client.crt"),
    "key": ("tls.key", "client.key", "healthcheck-client.key", "apiserver-etcd-client.key"),
}
# The field name in a kubernetes.io/ssh-auth Secret, and ssh-keygen's file names.
_SSH_ALIASES = {"private_key": ("ssh-privatekey", "id_ed25519", "id_ecdsa", "id_rsa", "identity")}
# The name of the CA certificate in a ServiceAccount's Secret.
_KUBERNETES_ALIASES = {"ca": ("ca.crt",)}
# Names used in the AWS CLI's output and configuration, and by MinIO's console.
_STORE_ALIASES = {
    "access_key": ("AccessKeyId", "aws_access_key_id", "AWS_ACCESS_KEY_ID", "accessKey"),
    "secret_key": ("SecretAccessKey", "aws_secret_access_key", "AWS_SECRET_ACCESS_KEY", "secretKey"),
    "session_token": ("SessionToken", "aws_session_token", "AWS_SESSION_TOKEN", "sessionToken"),
}
# Names used in Rancher's UI and in an HTTP header.
_RANCHER_ALIASES = {"token": ("Bearer Token", "bearer_token", "Authorization"), "ca": ("ca.crt", "cacerts")}
_PEM_NORMALIZERS = {"ca": certificates, "cert": certificates, "key": normalize_key}
# A JWT starts with eyJ, which is ZXlK in base64. A token that starts with ZXlK was copied from a Secret without being
# decoded.
_ENCODED_JWT = re.compile(r"ZXlK[A-Za-z0-9+/\s]+={0,2}\s*")


def parse_etcd_tls(name: str, text: str) -> EtcdTls:
    """Parse etcd client credentials: JSON {"ca", "cert", "key"}, plus "server_token" for K3s and RKE2.

    The PEM values are normalized.
    """
    fields = normalize_fields(
        name, resolve_aliases(decode_secret(name, text, ETCD_TLS), _ETCD_ALIASES), ETCD_TLS, _PEM_NORMALIZERS
    )
    fields = strip_fields(fields, "server_token")
    return validate_fields(name, EtcdTls, leaf_first(name, fields, ETCD_TLS), ETCD_TLS)


def parse_ssh_key(name: str, text: str) -> SshKey:
    """Parse JSON {"private_key": PEM, "passphrase": optional} or a bare key."""
    fields = find_object(text)
    if fields is None or any(str(each).startswith("PuTTY") for each in fields):
        fields = {"private_key": text}
    fields = strip_line_endings(resolve_aliases(fields, _SSH_ALIASES), "passphrase")
    return validate_fields(name, SshKey, normalize_fields(name, fields, SSH_KEY, {"private_key": private_key}), SSH_KEY)


def parse_kubernetes_access(name: str, text: str) -> KubernetesAccess:
    """Parse a kubeconfig, or JSON {"server", "ca", "token"}.

    Also raises `secret_expired`, and the `kubeconfig_…` errors in kubeconfig.py.
    """
    value = decode_secret(name, text, KUBERNETES)
    only_value = next(iter(value.values())) if len(value) == 1 else None
    # Cluster API and `kubectl create secret --from-file` nest the kubeconfig under its file name.
    value = (find_object(only_value) if isinstance(only_value, str) else None) or value
    if "clusters" in value or value.get("kind") == "Config":
        fields = access_fields(name, value)
    else:
        fields = normalize_fields(name, resolve_aliases(value, _KUBERNETES_ALIASES), KUBERNETES, _PEM_NORMALIZERS)
    fields = leaf_first(name, strip_fields(fields, "server", "token"), KUBERNETES)
    access = validate_fields(name, KubernetesAccess, fields | {"token": _decode_jwt(fields.get("token"))}, KUBERNETES)
    if access.cert is not None and (expires_at := not_after(access.cert.get_secret_value())) < datetime.now(UTC):
        raise client_certificate_expired(name, expires_at)
    return access


def _decode_jwt(token: object) -> object:
    if not isinstance(token, str) or not _ENCODED_JWT.fullmatch(token):
        return token
    try:
        return b64decode("".join(token.split()), validate=True).decode("ascii")
    except ValueError:
        return token


def parse_store_keys(name: str, text: str) -> StoreKeys:
    """Parse S3 keys: JSON {"access_key", "secret_key", "session_token": optional}."""
    fields = resolve_aliases(_unwrap(decode_secret(name, text, STORE_KEYS)), _STORE_ALIASES)
    return validate_fields(name, StoreKeys, strip_fields(fields, *_STORE_ALIASES), STORE_KEYS)


def _unwrap(fields: Mapping[str, object]) -> Mapping[str, object]:
    """Unwrap the output of `aws iam create-access-key` or `aws sts assume-role`."""
    for wrapper in ("AccessKey", "Credentials"):
        inner = fields.get(wrapper)
        if isinstance(inner, dict):
            return inner
    return fields


def parse_webhook(name: str, text: str) -> Webhook:
    """Parse JSON {"url", "key": optional, "ca": optional PEM}."""
    # Do not trim the key: the receiver may read the same secret to verify signatures, so both must use identical bytes.
    fields = strip_fields(decode_secret(name, text, WEBHOOK), "url")
    fields = normalize_fields(name, fields, WEBHOOK, {"ca": certificates, "key": _check_key_length})
    return validate_fields(name, Webhook, fields, WEBHOOK)


def parse_slack_token(name: str, text: str) -> SecretStr:
    """Parse the bot token. The signing secret is required too: without it, the endpoint rejects every request."""
    token = bot_token(text)
    fields = {"signing_secret": signing_secrets(text), "bot_token": token}
    if missing := [field for field, value in fields.items() if not value]:
        raise secret_malformed(name, f"it has no {' and no '.join(missing)}", SLACK_APP)
    return SecretStr(token)


def parse_signing_secrets(name: str, text: str) -> tuple[SecretStr, ...]:
    secrets = signing_secrets(text)
    if not secrets:
        raise secret_malformed(name, "it has no signing_secret", SLACK_APP)
    return tuple(map(SecretStr, secrets))


def _check_key_length(key: str) -> str:
    if len(key) < MIN_KEY_LENGTH:
        raise ValueError(f"has fewer than {MIN_KEY_LENGTH} characters")
    return key


def parse_rancher_key(name: str, text: str) -> RancherKey:
    """Parse JSON {"token", "ca": optional PEM} or a bare token."""
    fields = resolve_aliases(find_object(text) or {"token": text}, _RANCHER_ALIASES)
    fields = normalize_fields(name, fields, RANCHER, {"token": _strip_bearer_prefix, "ca": certificates})
    return validate_fields(name, RancherKey, fields, RANCHER)


def _strip_bearer_prefix(token: str) -> str:
    return re.sub(r"(?:Authorization:\s*)?Bearer\s+", "", strip_boms(token).strip("\"'"), count=1, flags=re.IGNORECASE)


def resolve_aliases(fields: Mapping[str, object], names: Mapping[str, tuple[str, ...]]) -> dict[str, object]:
    """Map other tools' field names to ours. Our own names take precedence."""
    result = dict(fields)
    for canonical, aliases in names.items():
        alias = next((name for name in aliases if name in fields), None)
        if canonical not in result and alias is not None:
            result[canonical] = fields[alias]
    return result


def normalize_fields(
    name: str, fields: Mapping[str, object], secret_format: SecretFormat, normalizers: Mapping[str, Normalizer]
) -> dict[str, object]:
    """Apply each normalizer to its field, if that is a string. Raises `secret_malformed` listing their errors."""
    normalized = dict(fields)
    problems: list[str] = []
    for field, normalize in normalizers.items():
        value = fields.get(field)
        if isinstance(value, str):
            try:
                normalized[field] = normalize(value)
            except ValueError as error:
                problems.append(f'"{field}" {error}')
    if problems:
        raise secret_malformed(name, "; ".join(problems), secret_format)
    return normalized


def strip_fields(fields: Mapping[str, object], *names: str) -> dict[str, object]:
    """Strip surrounding whitespace and byte-order marks from the fields in `names`."""
    return dict(fields) | {name: strip_boms(value) for name in names if isinstance(value := fields.get(name), str)}


def strip_line_endings(fields: Mapping[str, object], name: str) -> dict[str, object]:
    """Strip line endings and byte-order marks from one field. Spaces are kept: they may be part of a passphrase."""
    value = fields.get(name)
    return dict(fields) | ({name: value.strip("\r\n\ufeff")} if isinstance(value, str) else {})


def validate_fields[M: BaseModel](
    name: str, model: type[M], fields: Mapping[str, object], secret_format: SecretFormat
) -> M:
    """Build `model` from the fields that it declares. Raises `secret_malformed` naming the invalid fields."""
    declared = {field: fields[field] for field in model.model_fields if field in fields}
    problems: list[str] = []
    try:
        return model.model_validate(declared)
    except ValidationError as error:
        for each in error.errors(include_input=False, include_context=False, include_url=False):
            field = ".".join(map(str, each["loc"]))
            message = each["msg"].removeprefix("Value error, ")
            problems.append(f'"{field}": {message}' if field else message)
    raise secret_malformed(name, "; ".join(problems), secret_format)
