"""Normalize user-supplied addresses, and reject unusable ones with a suggested fix.

Stored addresses, which pydantic reads in JSON mode, were validated when written and are not checked again.
"""

import ipaddress
import re

from pydantic import ValidationInfo

_MAX_NAME_LENGTH = 253
_PLACEHOLDER = re.compile(r"[$<>{}]|%\w+%")
_NAME = re.compile(r"[a-z0-9_](?:[a-z0-9_.-]*[a-z0-9_])?\.?")
HOST_IN_URL = re.compile(r"(?<=://)(\[[^\]]*\]|[^:/]*)")


def validate_host(host: str) -> str:
    """Validate and lowercase a host name or IP address. IPv6 addresses have no brackets here."""
    host = host.lower()
    if _PLACEHOLDER.search(host):
        raise ValueError("contains a placeholder ($NODE, <ip>): write the real name or address")
    if re.search(r"\s", host):
        raise ValueError("contains whitespace")
    if host.count(":") == 1:
        raise ValueError("must not include a port")
    if ":" in host or re.fullmatch(r"[0-9.]+", host):
        return _checked_ip(host)
    if not _NAME.fullmatch(host) or ".." in host or len(host) > _MAX_NAME_LENGTH:
        raise ValueError("is not a valid host name: use letters a-z, digits, dots and hyphens")
    return host


def _checked_ip(text: str) -> str:
    address = _ip(text)
    if address is None:
        raise ValueError("is not a valid IP address: a number is missing, too large or has a leading zero")
    if address.is_unspecified:
        raise ValueError(f"{text} is a wildcard address: write the address that clients connect to")
    return text


def etcd_endpoint(url: str, info: ValidationInfo) -> str:
    """Normalize an endpoint to lowercase https://HOST:PORT."""
    url = url.strip().rstrip("/")
    if info.mode == "json" and url.startswith("https://"):
        return url.lower()
    if re.search(r"[,;]|\s\S+://", url):
        raise ValueError("contains several endpoints: write each on its own line, as a YAML list item")
    scheme, separator, authority = url.partition("://")
    if not separator:
        raise ValueError("an etcd endpoint must start with https://")
    if scheme.lower() != "https":
        raise ValueError(
            "an etcd endpoint must start with https:// (plain http would expose every Secret in the snapshot)"
        )
    if re.search(r"[/?#@]", authority):
        raise ValueError("an etcd endpoint must be https://HOST:PORT, without a path or user")
    host, port = _host_and_port(authority)
    if not port:
        raise ValueError("an etcd endpoint must be https://HOST:PORT: the port is missing (usually 2379)")
    if not re.fullmatch("[0-9]{1,5}", port) or not 1 <= int(port) <= 65_535:
        raise ValueError("must end with a port from 1 to 65535")
    host = validate_host(host)
    return f"https://[{host}]:{int(port)}" if ":" in host else f"https://{host}:{int(port)}"


def _host_and_port(authority: str) -> tuple[str, str]:
    if authority.startswith("["):
        host, _, rest = authority[1:].partition("]")
        if not isinstance(_ip(host), ipaddress.IPv6Address):
            raise ValueError("has an invalid IPv6 address in brackets")
        return host, rest.removeprefix(":")
    if authority.count(":") > 1:
        raise ValueError(f"put the IPv6 address in brackets: {_suggest_ipv6_url(authority)}")
    host, _, port = authority.partition(":")
    return host, port


def _suggest_ipv6_url(authority: str) -> str:
    """Suggest the URL for a bare IPv6 address, treating a final group of four or five digits as the port."""
    host, _, port = authority.rpartition(":")
    if _ip(host) and re.fullmatch("[0-9]{4,5}", port):
        return f"https://[{host}]:{port}"
    return f"https://[{authority if _ip(authority) else 'fd00::1'}]:2379"


def _ip(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None


def ssh_host(text: str, info: ValidationInfo) -> str:
    """Normalize a bare host name or address: lowercase, and without brackets around IPv6."""
    host = text.strip().rstrip("/").lower()
    if info.mode == "json":
        return host
    if "://" in host:
        raise ValueError("must be a host name or address, without ssh:// or https://")
    if "@" in host:
        raise ValueError("must be a host name or address: move the part before @ to the user field")
    bracketed = re.fullmatch(r"\[([^\]]*)\](?::([0-9]+))?", host)
    with_port = re.fullmatch(r"([^:]+):([0-9]+)", host)
    if match := bracketed or with_port:
        if match[2]:
            raise ValueError(f"must not include a port: write `port: {match[2]}` as a separate field")
        host = match[1]
    return validate_host(host)


def server_name(text: str, info: ValidationInfo) -> str:
    """Validate a TLS server name."""
    return text if info.mode == "json" else validate_host(text.strip())


def host_of(url: str) -> str:
    match = HOST_IN_URL.search(url)
    return match[0].strip("[]") if match else ""
