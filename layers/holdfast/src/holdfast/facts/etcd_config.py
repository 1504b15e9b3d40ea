"""Parse etcd's configuration file (--config-file) into the equivalent flags."""

from collections.abc import Mapping

from holdfast.facts.yaml_text import mapping, read_yaml, text_of

_NAMES = ("name", "data-dir", "listen-client-urls", "advertise-client-urls", "initial-advertise-peer-urls")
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
