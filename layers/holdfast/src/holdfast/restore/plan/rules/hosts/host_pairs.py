"""Match the hosts in a backup with the hosts that are there now, and their old addresses with their new ones.

A machine is matched with one in the backup by its name in the cluster file, then by its host name, then by its address.
The others take the vacant places in the order of the file, and any that remain are added. With external etcd, a name
such as `etcd-4` takes the role of `etcd-1`. A machine that has joined as a worker stays one.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv6Address, ip_address
from urllib.parse import urlsplit

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.node import NodeSurvey
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.hosts.joined import is_joined_worker

_LOCALHOST = ("127.0.0.1", "::1")


@dataclass(frozen=True)
class HostPair:
    """A host as the backup recorded it, and the same host or its replacement now."""

    before: NodeSurvey
    now: NodeSurvey

    @property
    def moved_addresses(self) -> dict[str, str]:
        """Map each address that the control plane used, and that the host no longer has, to its successor.

        An advertised address may reach a host through NAT. So it counts only if the host had it or, in a backup that
        does not record that, if the host has stopped advertising it.
        """
        advertised, still_advertised = advertised_addresses(self.before), advertised_addresses(self.now)
        if self.before.addresses and self.now.addresses:
            used = [each for each in self.before.addresses if each in advertised or not advertised]
        else:
            used = [each for each in advertised if each not in still_advertised]
        available = self.now.addresses or still_advertised
        gone = [each for each in used if each not in available]
        preferred = [each for each in still_advertised if each in available] or available
        return {each: _closest(each, preferred) for each in gone} if available else {}


def pair_hosts(
    observed: ObservedCluster, backup: ChosenBackup, listed: Iterable[str] = (), *, new_hosts: bool = False
) -> tuple[HostPair, ...]:
    """Match hosts by their name in the cluster file, then by host name, then by address.

    With `new_hosts`, the remaining hosts replace the remaining control-plane hosts, in order. `listed` are the nodes in
    the cluster file: one that is unreachable keeps its place.
    """
    listed = tuple(listed)
    current = in_listed_order(observed.reported_surveys, listed)
    unreachable = set(listed) - {survey.node for survey in current}
    recorded = [survey for survey in backup.surveys if survey.node not in unreachable]
    recorded.sort(key=lambda survey: survey.etcd is None)
    rules: tuple[Callable[[NodeSurvey, NodeSurvey], bool], ...] = (
        lambda before, now: before.node == now.node,
        lambda before, now: short_name(before) == short_name(now),
        lambda before, now: bool({*advertised_addresses(before)} & {*now.addresses, *advertised_addresses(now)}),
        lambda before, _now: new_hosts and before.topology != "none",
    )
    pairs: dict[str, HostPair] = {}
    for matches in rules:
        for now in current:
            is_worker = is_joined_worker(now, backup)
            fitting = (each for each in recorded if not is_worker or each.topology == "none" or each.node == now.node)
            before = next((each for each in fitting if matches(each, now)), None)
            if before and now.node not in pairs:
                pairs[now.node] = HostPair(before, now)
                recorded.remove(before)
    return tuple(pairs[survey.node] for survey in observed.reported_surveys if survey.node in pairs)


def in_listed_order(surveys: Iterable[NodeSurvey], listed: Iterable[str]) -> list[NodeSurvey]:
    """Sort the surveys as the cluster file lists their nodes."""
    places = {node: place for place, node in enumerate(listed)}
    return sorted(surveys, key=lambda survey: places.get(survey.node, len(places)))


def with_current_names(backup: ChosenBackup, pairs: Iterable[HostPair]) -> ChosenBackup:
    """Return the backup with each survey and secrets bundle under the name that its host has in the cluster file."""
    names = {pair.before.node: pair.now.node for pair in pairs}
    if backup.plan is None:
        return backup
    surveys = tuple(each.model_copy(update={"node": names.get(each.node, each.node)}) for each in backup.surveys)
    bundles = tuple(
        each.model_copy(update={"node": names.get(each.node, each.node)}) for each in backup.manifest.bundles
    )
    return replace(
        backup,
        plan=backup.plan.model_copy(update={"surveys": surveys}),
        manifest=backup.manifest.model_copy(update={"bundles": bundles}),
    )


def short_name(survey: NodeSurvey) -> str:
    """Return the host name without its domain, which DHCP may add or drop."""
    return survey.hostname.lower().partition(".")[0]


def advertised_addresses(survey: NodeSurvey) -> tuple[str, ...]:
    """Return the IP addresses in the URLs of the node's etcd member and API server."""
    urls = [*survey.etcd.peer_urls, *survey.etcd.client_urls] if survey.etcd else []
    urls += [survey.apiserver.url] if survey.apiserver else []
    found: list[str] = []
    for url in urls:
        with suppress(ValueError):  # a DNS name
            found.append(str(ip_address(urlsplit(url).hostname or "")))
    return tuple(each for each in dict.fromkeys(found) if each not in _LOCALHOST)


def successor_address(old: str, candidates: Iterable[str]) -> str:
    """Choose among a new host's addresses, or return "". The family stays, because the Services' range has it."""
    same_family = [each for each in candidates if ip_address(each).version == ip_address(old).version]
    return _closest(old, same_family) if same_family else ""


def _closest(old: str, candidates: Iterable[str]) -> str:
    """Choose among a host's addresses: prefer the same family, then the same scope, then the longest common prefix."""
    wanted = ip_address(old)

    def distance(address: IPv4Address | IPv6Address) -> tuple[bool, bool, int]:
        differing_bits = (int(address) ^ int(wanted)).bit_length()
        return address.version != wanted.version, address.is_private != wanted.is_private, differing_bits

    return str(min(map(ip_address, candidates), key=distance))
