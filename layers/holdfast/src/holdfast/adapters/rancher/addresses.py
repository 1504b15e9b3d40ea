"""URLs of a Rancher server and of the clusters that it proxies."""

import re
import unicodedata
from urllib.parse import urlsplit

from holdfast.errors import InvalidInputError

MAX_ID_LENGTH = 48
_PROXY = "/k8s/clusters/"
_EXAMPLE = "use a URL such as https://rancher.example.com"


def rancher_url(text: str) -> str:
    """Normalize a pasted Rancher URL, which may include a dashboard path or lack the scheme.

    Raises InvalidInputError `rancher_url_invalid`.
    """
    url = text.strip().strip("\"'<>").strip()
    if "://" not in url:
        url = f"https://{url}"
    try:
        parts = urlsplit(url)
        host, port = parts.hostname or "", parts.port
    except ValueError:  # incomplete IPv6 address or non-numeric port
        host, port, parts = "", None, urlsplit("")
    if parts.username is not None:
        raise _invalid("it contains a user name or token", "pass the token with --credentials, not in the URL")
    if parts.scheme == "http":
        raise _invalid("http would send the token unencrypted", f"https is required: {_EXAMPLE}")
    if parts.scheme != "https" or not re.fullmatch(r"[a-z0-9._-]+|[0-9a-f:.]+", host):
        raise _invalid("expected https and a host name", _EXAMPLE)
    netloc = f"[{host}]" if ":" in host else host
    return f"https://{netloc}" + (f":{port}" if port not in (None, 443) else "")


def _invalid(reason: str, hint: str) -> InvalidInputError:
    """Build the error without quoting the input, which may be a pasted token."""
    return InvalidInputError("rancher_url_invalid", f"invalid Rancher URL: {reason}", hint=hint)


def proxy_url(url: str, cluster: str) -> str:
    """Return a cluster's API server URL, as it appears in Rancher's kubeconfigs."""
    return f"{url}{_PROXY}{cluster}"


def split_proxy_url(server: str) -> tuple[str, str] | None:
    """Split a proxied API server URL into Rancher's URL and the cluster id; return None for any other server."""
    base_url, separator, cluster = server.rstrip("/").partition(_PROXY)
    if not separator or not cluster or "/" in cluster:
        return None
    try:
        return rancher_url(base_url), cluster
    except InvalidInputError:
        return None


def slug(name: str) -> str:
    """Convert a name to a cluster id."""
    plain = unicodedata.normalize("NFKD", name).encode("ascii", "ignore").decode().lower()
    return re.sub(r"[^a-z0-9]+", "-", plain).strip("-")[:MAX_ID_LENGTH].strip("-")
