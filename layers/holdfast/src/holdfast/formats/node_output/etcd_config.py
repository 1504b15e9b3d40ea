"""Parse etcd's configuration file (--config-file) into the equivalent flags."""

import posixpath
import re
from collections.abc import Callable, Mapping

from holdfast.formats.node_output.yaml_text import mapping, read_yaml, text_of
from holdfast.models.node import HTTP_URL

_HTTP_URLS = "listen-client-http-urls"
_NAMES = (
    *("name", "data-dir", "wal-dir"),
    *("listen-client-urls", _HTTP_URLS, "advertise-client-urls", "initial-advertise-peer-urls"),
)
_URL = re.compile(r"https://([A-Za-z0-9.-]{1,253}|\[[0-9A-Fa-f:.]{2,45}\]):([0-9]{1,5})/?")
_WILDCARDS = ("0.0.0.0", "[::]")  # noqa: S104 - only compared
_QUOTA = "quota-backend-bytes"
_DEFAULT_QUOTA_BYTES = 2 * 1024**3
_SECURITY = {
    "cert-file": "cert-file",
    "key-file": "key-file",
    "trusted-ca-file": "trusted-ca-file",
    "client-cert-auth": "client-cert-auth",
}


def read_etcd_config(source: str, text: str) -> dict[str, str]:
    """Return the member's name, data directory, URLs and TLS flags. Raises PermanentError `node_output_unreadable`."""
    config = read_yaml(source, text)
    client, peer = mapping(config.get("client-transport-security")), mapping(config.get("peer-transport-security"))
    settings = {name: text_of(config.get(name)) for name in _NAMES}
    settings |= {flag: text_of(client.get(name)) for name, flag in _SECURITY.items()}
    settings |= {f"peer-{flag}": text_of(peer.get(name)) for name, flag in _SECURITY.items()}
    settings[_QUOTA] = str(config.get(_QUOTA) or "")
    return {name: value for name, value in settings.items() if value}


def quota_bytes(settings: Mapping[str, str]) -> int:
    """Return the quota that etcd's settings give. It is 0 if a negative value turns it off, or if it is unreadable."""
    value = settings.get(_QUOTA, "0")
    if not (value.isascii() and value.isdecimal() and len(value) < 20):
        return 0
    return int(value) or _DEFAULT_QUOTA_BYTES


def separate_wal_dir(
    settings: Mapping[str, str], data_dir: str, host_path: Callable[[str], str | None] = lambda path: path
) -> str | None:
    """Return the write-ahead log's folder if it is not the usual one. `host_path` maps a container's paths."""
    folder = posixpath.normpath(posixpath.join("/", settings.get("wal-dir") or f"{data_dir}/member/wal"))
    if folder == posixpath.normpath(posixpath.join("/", data_dir, "member/wal")):
        return None
    return host_path(folder) or folder


def http_url_fact(settings: Mapping[str, str], client_url: str) -> dict[str, str]:
    """Return the entry for `NodeSurvey.own` if etcd serves HTTP on its own port, and only gRPC at `client_url`."""
    found = next(filter(None, map(_URL.fullmatch, settings.get(_HTTP_URLS, "").split(","))), None)
    if found is None:
        return {}
    origin = client_url.rpartition(":")[0] if found[1] in _WILDCARDS else f"https://{found[1]}"
    return {HTTP_URL: f"{origin}:{found[2]}"}
