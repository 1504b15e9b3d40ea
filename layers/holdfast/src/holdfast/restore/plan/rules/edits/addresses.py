"""Replace the names and addresses of machines in the values of settings."""

import re
from collections.abc import Iterator, Mapping

from holdfast.models.addresses import host_of
from holdfast.models.hosts import LOCAL_HOSTS, url_host
from holdfast.models.settings import NodeSettings
from holdfast.restore.plan.rules.edits.splices import FileEdit

# A word that ends with "=" is the name of a member, and not a host.
_HOST = re.compile(r"\[[0-9a-fA-F:]+\]|[\w.-]+=?")


def with_hosts(value: str, hosts: Mapping[str, str]) -> str:
    """Replace the hosts in an address, or in a list of URLs."""

    def replaced(match: re.Match[str]) -> str:
        return url_host(hosts.get(match[0].strip("[]"), "")) or match[0]

    return hosts.get(value) or _HOST.sub(replaced, value)


def current_server(url: str, successors: Mapping[str, str], api_address: str = "") -> str:
    """Return where a client of this URL finds the API now. A proxy on the client's own machine stays."""
    old = host_of(url)
    if api_address and old not in LOCAL_HOSTS:
        return f"https://{api_address}"
    return url.replace(f"://{url_host(old)}", f"://{url_host(successors.get(old) or old)}", 1)


def readdressed(settings: NodeSettings, replacements: Mapping[str, str]) -> Iterator[FileEdit]:
    """Replace whole addresses, with or without their ports, in the files of a K3s or RKE2 server."""
    for file in settings.of_kind("addresses"):
        yield FileEdit(file, {each: with_hosts(each.value or "", replacements) for each in file.settings})
