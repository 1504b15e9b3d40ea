"""Translate API server and network failures into Holdfast errors. No error contains a token.

The error for an RBAC denial names the verb, resource and namespace from the server's message (apiserver,
pkg/endpoints/handlers/responsewriters/errors.go). It also gives the Role rule that would allow the request.
"""

import json
import re
import ssl

from holdfast.errors import HoldfastError, PermanentError, TransientError

_RBAC = re.compile(
    r'cannot (?P<verb>\w+) resource "(?P<resource>[^"]+)" in API group "(?P<group>[^"]*)"'
    r'(?: in the namespace "(?P<namespace>[^"]+)")?'
)
_ADMISSION_HINT = (
    "Allow privileged pods in the namespace: label it pod-security.kubernetes.io/enforce=privileged. "
    "On OpenShift, grant the privileged SCC to the pod's ServiceAccount."
)
_UNAUTHORIZED_HINT = (
    "Store a new token or certificate in the cluster's secret: tokens expire (on EKS after 15 minutes)."
)


def response_error(action: str, status: int, body: bytes) -> HoldfastError:
    """Return the error for an unsuccessful response. `action` completes the phrase "could not …"."""
    detail = _message_of(body) or f"HTTP status {status}"
    message = f"could not {action}: {detail}"
    if status == 401:
        return PermanentError("kubernetes_unauthorized", message, hint=_UNAUTHORIZED_HINT)
    if status == 403:
        return _forbidden(message, detail)
    if status == 404 and is_proxy_error(body):
        hint = "Check the cluster in Rancher, which sent this response. The cluster is disconnected or was removed."
        return TransientError("kubernetes_unreachable", message, hint=hint)
    if status == 404:
        return PermanentError(
            "kubernetes_not_found", message, hint="Check the server's address and that the object still exists."
        )
    if status in {408, 409, 429} or status >= 500:
        return TransientError(
            "kubernetes_unreachable", message, hint="Try again: the API server is overloaded or starting."
        )
    return PermanentError(
        "kubernetes_refused", message, hint="Fix the problem that the API server reports, then try again."
    )


def is_proxy_error(body: bytes) -> bool:
    """Return whether the error came from Rancher's proxy and the request never reached the API server."""
    try:
        value = json.loads(body)
    except ValueError:
        return False
    return isinstance(value, dict) and value.get("type") == "error"


def _message_of(body: bytes) -> str:
    """Return a Status object's message, or the raw text, as one line of at most 500 characters."""
    text = body.decode(errors="replace")
    try:
        value = json.loads(text)
    except ValueError:
        value = None
    detail = value.get("message", "") if isinstance(value, dict) else text
    return " ".join(str(detail).split())[:500]


def _forbidden(message: str, detail: str) -> HoldfastError:
    match = _RBAC.search(detail)
    if match is None:
        return PermanentError("kubernetes_pod_refused", message, hint=_ADMISSION_HINT)
    verb, resource, group, namespace = match["verb"], match["resource"], match["group"], match["namespace"]
    scope = f"in {namespace}" if namespace else "in the whole cluster"
    kind = f"a Role in {namespace}" if namespace else "a ClusterRole"
    # Websockets open with GET: older servers check the verb `get`, and newer ones (1.35) also check `create`.
    verbs = '"get", "create"' if "/" in resource else f'"{verb}"'
    return PermanentError(
        "kubernetes_forbidden",
        message,
        hint=f"Grant the permission to {verb} {resource} {scope}. Add this rule to {kind}: "
        f'{{apiGroups: ["{group}"], resources: ["{resource}"], verbs: [{verbs}]}}',
    )


def connection_error(server: str, error: BaseException) -> HoldfastError:
    """Return the error for a request that got no response. urllib3 wraps the cause several times."""
    for cause in cause_chain(error):
        if isinstance(cause, ssl.SSLCertVerificationError):
            return PermanentError(
                "kubernetes_untrusted",
                f"{server}: cannot verify the server's certificate: {cause.verify_message}",
                hint="Add the API server's CA to the secret (certificate-authority-data or ca). If the host name "
                "differs from the one in the certificate, also set tls-server-name.",
            )
        if isinstance(cause, ssl.SSLError) and cause.reason in {"WRONG_VERSION_NUMBER", "HTTP_REQUEST"}:
            return PermanentError(
                "kubernetes_untrusted", f"{server}: the port does not use TLS", hint="Use the API server's HTTPS port."
            )
    return TransientError(
        "kubernetes_unreachable",
        f"{server}: {describe_cause(error)}",
        hint="Check the server's address, routes and security groups.",
    )


def stream_broken(where: str, error: object) -> HoldfastError:
    return TransientError(
        "kubernetes_stream_broken",
        f"{where}: the connection was interrupted: {error}",
        hint="If this persists, check the proxies and load balancers in front of the API server.",
    )


def cause_chain(error: BaseException | None) -> list[BaseException]:
    """Return the error and its chain of causes, nearest first."""
    chain: list[BaseException] = []
    pending = [error]
    while pending:
        cause = pending.pop(0)
        if isinstance(cause, BaseException) and cause not in chain:
            chain.append(cause)
            pending += [getattr(cause, "reason", None), cause.__cause__, cause.__context__]
    return chain


def describe_cause(error: BaseException) -> str:
    """Return the root cause in a few words, without the URL that urllib3 adds."""
    for cause in cause_chain(error):
        if isinstance(cause, OSError) and cause.strerror:
            return cause.strerror
    if any("timed out" in str(cause) for cause in cause_chain(error)):
        return "timed out"
    return type(cause_chain(error)[-1]).__name__
