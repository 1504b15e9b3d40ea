"""Derive a new machine's Node name from its predecessor's, so that a cloud controller finds its instance.

Without a provider id, AWS's controller matches a Node only by the instance's private DNS name or id.
"""

import re

from holdfast.restore.plan.rules.hosts.differences import kubernetes_name
from holdfast.restore.plan.rules.hosts.host_pairs import HostPair, advertised_addresses, short_name, successor_address

_INSTANCE = re.compile(r"\bi-(?:[0-9a-f]{17}|[0-9a-f]{8})\b")
_DOMAIN = re.compile(r"\.(?:ec2|[a-z0-9-]+\.compute)\.internal$")


def is_private_dns_name(name: str) -> bool:
    return bool(_DOMAIN.search(name))


def substituted_name(pair: HostPair) -> str:
    """Return the old name with the new machine's instance id, address or host name, and its region.

    Return "" if the old name has none of these, or if the new machine's is unknown.
    """
    old, now = kubernetes_name(pair.before), pair.now
    if _INSTANCE.search(old):
        instance = _INSTANCE.search(f"{now.instance} {now.hostname.lower()}")
        name = _INSTANCE.sub(instance[0], old) if instance else ""
    else:
        name = _with_address(old, pair) or _replace_word(old, short_name(pair.before), short_name(now))
    if now.region:
        return _DOMAIN.sub(".ec2.internal" if now.region == "us-east-1" else f".{now.region}.compute.internal", name)
    domain = _DOMAIN.search(now.hostname.lower())
    return _DOMAIN.sub(domain[0], name) if domain else name


def _with_address(name: str, pair: HostPair) -> str:
    available = pair.now.addresses
    named = [each for each in available if _replace_word(pair.now.hostname, each.replace(".", "-"), each)]
    for old in (*pair.before.addresses, *advertised_addresses(pair.before)):
        new = old if old in available else successor_address(old, named or available)
        for separator in "-." if new else "":
            if found := _replace_word(name, old.replace(".", separator), new.replace(".", separator)):
                return found
    return ""


def _replace_word(name: str, old: str, new: str) -> str:
    """Return "" if the name lacks the word."""
    replaced, count = re.subn(rf"\b{re.escape(old)}\b", lambda _: new, name, count=1)
    return replaced if count and old else ""
