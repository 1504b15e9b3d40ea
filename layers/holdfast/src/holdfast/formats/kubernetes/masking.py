"""Mask the secret material in an object, keeping its structure.

    a Secret              every value, also if another object embeds the Secret, as an object or as YAML or JSON text
    `_SECRET_FIELDS`      the credentials that OpenShift and Rancher keep in other kinds
    any kind              private keys in PEM format (also in base64), and top-level fields that could not be decoded

Tools copy current and earlier values into annotations. So if an object holds any of these, its annotations are masked
too, unless they are known to be harmless.

A string with a Secret's YAML or JSON is masked whole, unless it is a `description`. So is the content of an unknown
kind, or of a Secret whose kind is damaged.

Before OpenShift 4.6, an OAuth token's name was the token itself: `list` and `diff` show a hash in its place, and `find`
omits it.
"""

import hashlib
import re
from typing import Any

from holdfast.errors import DamagedError
from holdfast.formats.kubernetes.decoder import read_json
from holdfast.formats.kubernetes.kinds import built_in_kind
from holdfast.formats.kubernetes.secret_text import has_private_key, has_secret_manifest, mentions_secrets

MASK = "***"

_SECRET_HEADER = ("apiVersion", "kind", "type", "immutable")
_SECRET_DATA = ("data", "stringData")
_OAUTH_TOKEN_KINDS = ("OAuthAccessToken", "OAuthAuthorizeToken", "UserOAuthAccessToken")
_RANCHER_FIELDS = (
    r"(?i:.*(password|passphrase|token|secret|(secret|private|api|service|shared|sp|ssh)_?key|credential|kubeconfig))"
)
# By API group and kind ("" for all kinds): the names of the fields whose text is secret, at any depth.
# (Source: the Go types of openshift/api and rancher/rancher.)
_SECRET_FIELDS = {
    ("build.openshift.io", ""): "secret",
    ("oauth.openshift.io", ""): "secret|additionalSecrets|authorizeToken|refreshToken|codeChallenge|state",
    ("route.openshift.io", "Route"): "key",
    ("template.openshift.io", ""): "parameters",
    ("cluster.cattle.io", "ClusterAuthToken"): "hash",
    ("ext.cattle.io", "Token"): "value|hash|bearerToken",
    ("management.cattle.io", "ClusterRegistrationToken"): "token|manifestUrl|.*[cC]ommand",
    ("management.cattle.io", ""): _RANCHER_FIELDS,
    ("project.cattle.io", ""): _RANCHER_FIELDS,
}
# The patterns are compiled on first use, because most commands import this module but mask nothing.
_SECRET_PARAMETER = r"(?i)pass|pwd|secret|token|key|credential"  # noqa: S105 - names, not a password
_URL_WITH_LOGIN = r"\w+://[^/@:\s]*:[^/@\s]+@"
_HARMLESS_ANNOTATION = r"""(?x)
      argocd\.argoproj\.io/(sync-options|sync-wave|tracking-id)
    | auth\.openshift\.io/certificate-(hostnames|issuer|not-after|not-before)
    | cert-manager\.io/(alt-names|certificate-name|common-name|ip-sans|issuer-(group|kind|name)|uri-sans)
    | (haproxy\.)?router\.openshift\.io/(balance|hsts_header|ip_(allow|white)list|rewrite-target|timeout)
    | helm\.sh/(hook|hook-delete-policy|hook-weight|resource-policy)
    | kubernetes\.io/service-account\.(name|uid)
    | meta\.helm\.sh/release-(name|namespace)
    | openshift\.io/(generated-by|host\.generated|owning-component|token-secret\.name)
    | service\.(alpha|beta)\.openshift\.io/(expiry|originating-service-(name|uid))
"""
_GZIP_IN_BASE64 = "H4sI"


def holds_secrets(obj: dict[str, Any]) -> bool:
    """Return whether the object may be shown in full only to a caller who may reveal Secrets."""
    return masked(obj) is not obj


def should_encrypt(obj: dict[str, Any], text: str) -> bool:
    """Like `holds_secrets`, but use the object's JSON `text` to spare most objects the full check.

    A CustomResourceDefinition never counts: its schema may have examples, and kinds must be known without a key.
    """
    if _is_secret(obj):
        return True
    is_candidate = obj["kind"] != "CustomResourceDefinition" and (_secret_fields(obj) or mentions_secrets(text))
    return bool(is_candidate) and holds_secrets(obj)


def masked(obj: dict[str, Any], resource: str = "") -> dict[str, Any]:
    """Return a copy with `MASK` in place of secret material, or the object itself if it has none.

    `resource` comes from the etcd key. If it holds credentials but the object names another kind, the object is
    damaged, and is masked like a Secret.
    """
    if _has_lost_its_kind(obj, resource):
        return _with_masked_metadata(_masked_object(obj, is_secret=True))
    shown = _masked_object(obj)
    annotations = obj.get("metadata", {}).get("annotations") or {}
    if _is_secret(obj) or shown != obj or any(_is_secret_copy(text, obj) for text in annotations.values()):
        return _with_masked_metadata(shown)
    return obj


def masked_name(kind: str, name: str) -> str:
    """Return the name to show for an object.

    Before OpenShift 4.6, an OAuth token's name was the token itself. A short hash tells such names apart.
    """
    if kind not in _OAUTH_TOKEN_KINDS or name.startswith(("sha256~", MASK)):
        return name
    return MASK + hashlib.sha256(name.encode(errors="backslashreplace")).hexdigest()[:12]


def _is_secret(obj: dict[str, Any]) -> bool:
    match obj:
        case {"kind": "ConfigMap", "metadata": {"labels": {"owner": "helm"}}, "data": {"release": _}}:
            return True  # a release's record has its values and rendered Secrets
    return (obj.get("apiVersion", "v1"), obj.get("kind")) == ("v1", "Secret")


def _has_lost_its_kind(obj: dict[str, Any], resource: str) -> bool:
    known = built_in_kind(resource)
    if known and _secret_fields({"apiVersion": f"{known.group}/v1", "kind": known.kind}):
        return obj.get("kind") != known.kind or _secret_fields(obj) is None
    return resource == "secrets" and not _is_secret(obj)


def _group(obj: dict[str, Any]) -> str:
    return str(obj.get("apiVersion")).rpartition("/")[0]


def _secret_fields(obj: dict[str, Any]) -> re.Pattern[str] | None:
    group, kind = _group(obj), str(obj.get("kind"))
    if not group:  # Templates may still name OpenShift's kinds without their group.
        group = {"BuildConfig": "build.openshift.io", "Route": "route.openshift.io"}.get(kind, "")
    names = _SECRET_FIELDS.get((group, kind)) or _SECRET_FIELDS.get((group, ""))
    # A number is the name of a field that could not be decoded.
    return re.compile(rf"{names}|\d+") if names else None


def _masked_object(obj: dict[str, Any], *, is_secret: bool = False) -> dict[str, Any]:
    """Mask an object, which may be embedded in another one and therefore have any shape."""
    is_secret, fields = is_secret or _is_secret(obj), _secret_fields(obj)
    shown = {}
    for name, value in obj.items():
        if name == "metadata":
            shown[name] = _masked_value(value, None)
        elif name == "items" and obj.get("kind") == "SecretList" and isinstance(value, list):
            shown[name] = [_masked_list_item(each) for each in value]
        elif name.isdecimal() or (is_secret and name not in _SECRET_HEADER):
            shown[name] = _masked_data(value)
        else:
            shown[name] = _masked_field(name, value, fields)
    match obj:
        case {"kind": str(kind), "metadata": {"name": str(name)}} if masked_name(kind, name) != name:
            shown["metadata"] |= {"name": masked_name(kind, name)}
            shown["metadata"].pop("selfLink", None)
    return shown


def _masked_list_item(item: Any) -> Any:
    """Mask an item of a SecretList, which need not name its kind."""
    return _with_masked_metadata(_masked_object(item, is_secret=True)) if isinstance(item, dict) else MASK


def _masked_field(name: str, value: Any, fields: re.Pattern[str] | None) -> Any:
    if fields and value and fields.fullmatch(name):
        if isinstance(value, str):
            return MASK
        if isinstance(value, list):
            return [_masked_field(name, _masked_parameter(each), fields) for each in value]
    if name == "description" and isinstance(value, str):  # a schema may show a Secret as an example
        return MASK if _has_credential(value, fields) else value
    return _masked_value(value, fields)


def _has_credential(text: str, fields: re.Pattern[str] | None) -> bool:
    return has_private_key(text) or bool(fields and re.match(_URL_WITH_LOGIN, text))


def _masked_value(value: Any, fields: re.Pattern[str] | None) -> Any:
    match value:
        case str() if _has_credential(value, fields) or has_secret_manifest(value):
            return MASK
        case list():
            return [_masked_value(each, fields) for each in value]
        case {"kind": str(), "metadata": dict()}:
            shown = _masked_object(value)
            return value if shown == value else _with_masked_metadata(shown)
        case {"kind": "SecretList"}:
            return _masked_object(value)
        case dict():
            # A Secret may be embedded without metadata, as in a Kyverno rule that generates one.
            data = _SECRET_DATA if _is_secret(value) else ()
            return {
                name: _masked_data(each) if name in data else _masked_field(name, each, fields)
                for name, each in value.items()
            }
    return value


def _masked_data(value: Any) -> Any:
    return dict.fromkeys(value, MASK) if isinstance(value, dict) else MASK


def _masked_parameter(parameter: Any) -> Any:
    """Mask the value of a Template's parameter if its name suggests a credential. Return anything else unchanged."""
    match parameter:
        case {"name": str(name), "value": str(value)} if value and re.search(_SECRET_PARAMETER, name):
            return parameter | {"value": MASK}
    return parameter


def _with_masked_metadata(obj: dict[str, Any]) -> dict[str, Any]:
    if not isinstance(obj.get("metadata"), dict):
        return obj
    metadata = {name: MASK if name.isdecimal() else value for name, value in obj["metadata"].items()}
    if isinstance(annotations := metadata.get("annotations"), dict):
        metadata["annotations"] = {
            name: text if re.fullmatch(_HARMLESS_ANNOTATION, name) else MASK for name, text in annotations.items()
        }
    return obj | {"metadata": metadata}


def _is_secret_copy(annotation: str | None, obj: dict[str, Any]) -> bool:
    """Return whether an annotation may hold an earlier version of the object that still had secret material."""
    text, fields = (annotation or "").lstrip(), _secret_fields(obj)
    if not text.startswith(("{", "[")):
        return text.startswith(_GZIP_IN_BASE64) and fields is not None
    try:
        copy = read_json(text.encode(errors="replace"), "")
    except DamagedError:
        return fields is not None
    return bool(_masked_value(copy, fields) != copy)
