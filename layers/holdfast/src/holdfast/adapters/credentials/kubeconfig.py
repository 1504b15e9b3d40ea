"""Convert between a kubeconfig's current context and KubernetesAccess.

Only self-contained, secure kubeconfigs are accepted. A Lambda function lacks the files and programs that a kubeconfig
can refer to, and without certificate verification the token could go to an impostor. The format is defined in
client-go's tools/clientcmd/api/v1.
"""

import json
from base64 import b64encode
from collections.abc import Callable, Mapping

from pydantic import SecretStr

from holdfast.adapters.credentials.client_pair import normalize_key
from holdfast.adapters.credentials.failures import KUBERNETES, secret_malformed
from holdfast.errors import RefusedError
from holdfast.models.credentials import KubernetesAccess
from holdfast.models.pem import certificates

type Section = Mapping[str, object]

_REDACTED = ("REDACTED", "DATA+OMITTED", "<REDACTED>")
_FLATTEN_HINT = "embed the files: kubectl config view --flatten --minify --raw"
_SERVICE_ACCOUNT_HINT = (
    "use a token or a client certificate; for EKS and other clusters with an auth plugin, use a ServiceAccount token"
)


def access_fields(name: str, config: Section) -> dict[str, object]:
    """Return the unvalidated fields of a KubernetesAccess.

    Raises `secret_malformed`, or RefusedError `kubeconfig_runs_programs`, `kubeconfig_names_files`,
    `kubeconfig_insecure` or `kubeconfig_unsupported`.
    """
    current = config.get("current-context")
    if not isinstance(current, str) or not current:
        raise secret_malformed(name, "the kubeconfig has no current-context", KUBERNETES)
    context = _find_entry(name, config, "context", current)
    cluster = _find_entry(name, config, "cluster", context.get("cluster"))
    user = _find_entry(name, config, "user", context.get("user"))
    _refuse_redacted(name, cluster)
    _refuse_redacted(name, user)
    _check_cluster(name, cluster)
    _check_user(name, user)
    return {
        "server": cluster.get("server"),
        "server_name": cluster.get("tls-server-name") or None,
        "ca": _pem(name, cluster, "certificate-authority-data", certificates),
        "token": user.get("token") or None,
        "cert": _pem(name, user, "client-certificate-data", certificates),
        "key": _pem(name, user, "client-key-data", normalize_key),
    }


def build_kubeconfig(name: str, access: KubernetesAccess) -> SecretStr:
    """Build a kubeconfig in JSON, which kubectl accepts. `name` is used for the cluster, user and context."""
    cluster: dict[str, str] = {"server": access.server} | _base64_field("certificate-authority-data", access.ca)
    if access.server_name:
        cluster["tls-server-name"] = access.server_name
    user = {"token": access.token.get_secret_value()} if access.token else {}
    user |= _base64_field("client-certificate-data", access.cert) | _base64_field("client-key-data", access.key)
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": name, "cluster": cluster}],
        "users": [{"name": name, "user": user}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
        "current-context": name,
    }
    return SecretStr(json.dumps(config))


def _base64_field(field: str, pem: SecretStr | None) -> dict[str, str]:
    return {} if pem is None else {field: b64encode(pem.get_secret_value().encode()).decode()}


def _find_entry(name: str, config: Section, kind: str, entry_name: object) -> Section:
    """Return the entry called `entry_name` from the list `<kind>s`.

    The error omits `entry_name`, because a broken file could have a secret in its place.
    """
    entries = config.get(f"{kind}s")
    for entry in entries if isinstance(entries, list) else []:
        if (
            isinstance(entry, dict)
            and entry_name
            and entry.get("name") == entry_name
            and isinstance(entry.get(kind), dict)
        ):
            return dict(entry[kind])
    raise secret_malformed(name, f"the kubeconfig's current context refers to a missing {kind}", KUBERNETES)


def _check_cluster(name: str, cluster: Section) -> None:
    if cluster.get("insecure-skip-tls-verify"):
        raise RefusedError(
            "kubeconfig_insecure",
            f"the kubeconfig in {name} disables server certificate verification",
            hint="replace insecure-skip-tls-verify with the cluster's CA in certificate-authority-data",
        )
    if str(cluster.get("server", "")).lower().startswith("http:"):
        raise RefusedError(
            "kubeconfig_insecure",
            f"the kubeconfig in {name} points to a server without TLS",
            hint="use a server URL that starts with https://",
        )
    _refuse_files(name, cluster, "certificate-authority")
    # Our websockets do not support proxies. Refuse now rather than fail during an incident.
    _refuse_unsupported(name, cluster, "proxy-url", hint="give Holdfast a direct route to the server")


def _check_user(name: str, user: Section) -> None:
    for field in ("exec", "auth-provider"):
        if user.get(field):
            raise RefusedError(
                "kubeconfig_runs_programs",
                f'the kubeconfig in {name} authenticates with "{field}", which runs a program',
                hint=_SERVICE_ACCOUNT_HINT,
            )
    _refuse_files(name, user, "tokenFile", "client-certificate", "client-key")
    _refuse_unsupported(name, user, "username", "password", hint=_SERVICE_ACCOUNT_HINT)
    _refuse_unsupported(
        name,
        user,
        "as",
        "as-uid",
        "as-groups",
        "as-user-extra",
        hint="grant the required permissions to the user directly",
    )


def _refuse_files(name: str, section: Section, *fields: str) -> None:
    for field in fields:
        # As in client-go, embedded data takes precedence over a path.
        if section.get(field) and not section.get(f"{field}-data"):
            raise RefusedError(
                "kubeconfig_names_files", f'the kubeconfig in {name} references a file in "{field}"', hint=_FLATTEN_HINT
            )


def _refuse_unsupported(name: str, section: Section, *fields: str, hint: str) -> None:
    for field in fields:
        if section.get(field):
            raise RefusedError(
                "kubeconfig_unsupported",
                f'the kubeconfig in {name} sets "{field}", which Holdfast does not support',
                hint=hint,
            )


def _pem(name: str, section: Section, field: str, read: Callable[[str], str]) -> str | None:
    value = section.get(field)
    if not value:
        return None
    problem = "is not a string"
    if isinstance(value, str):
        try:
            return read(value)
        except ValueError as error:
            problem = str(error)
    raise secret_malformed(name, f'the kubeconfig\'s "{field}" {problem}', KUBERNETES)


def _refuse_redacted(name: str, section: Section) -> None:
    """Reject the placeholders that kubectl prints by default instead of secret values."""
    for field, value in section.items():
        if isinstance(value, str) and value.strip() in _REDACTED:
            raise secret_malformed(
                name,
                f'kubectl redacted "{field}" in the kubeconfig; export it again with --flatten --raw',
                KUBERNETES,
            )
