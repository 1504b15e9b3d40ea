"""Parse etcd's configuration file (--config-file) into the equivalent flags."""

from holdfast.facts.yaml_text import mapping, read_yaml, text_of

_NAMES = ("name", "data-dir", "listen-client-urls", "advertise-client-urls", "initial-advertise-peer-urls")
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
    return {name: value for name, value in settings.items() if value}
