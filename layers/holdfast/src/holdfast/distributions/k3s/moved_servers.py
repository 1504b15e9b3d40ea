"""What a K3s or RKE2 restore changes if servers are lost, or have other names or addresses than in the backup.

Before a new machine is changed, the step `check-alone` fails with `cluster_still_runs` if this cluster's etcd, or its
API, responds at an address in the backup. It cannot see servers that were added since.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_address
from urllib.parse import urlsplit

from holdfast.distributions.k3s.agents import reconnect_command
from holdfast.distributions.k3s.survey import JOIN_URL, api_port
from holdfast.models.addresses import host_of
from holdfast.models.advice import Task, Urgency
from holdfast.models.differences import DifferenceKind
from holdfast.models.hosts import LOCAL_HOSTS, url_host
from holdfast.models.node import AGENT_URL, NodeSurvey
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.restore import RestorePlan
from holdfast.restore.plan.rules.hosts.differences import kubernetes_name
from holdfast.restore.plan.rules.hosts.host_pairs import HostPair, advertised_addresses, short_name

STALE_JOIN_URL = "join_url_stale"
ON_NEW_HOSTS: Mapping[DifferenceKind, str] = {
    "lost": "the cluster is restored without it",
    "entry": "it gets that server's configuration",
    "name": "it registers under the new name, unless its configuration sets node-name",
    "address": "the restored configuration gets the new address",
    "stale-address": "the restored configuration gets the new address",
}


@dataclass(frozen=True)
class MovedServers:
    """`recorded` are the backup's surveys, and `first` is the current survey of the server that is restored first."""

    recorded: tuple[NodeSurvey, ...]
    pairs: tuple[HostPair, ...]
    first: NodeSurvey

    @property
    def addresses(self) -> dict[str, str]:
        return {old: new for pair in self.pairs for old, new in pair.moved_addresses.items()}

    @property
    def first_host(self) -> str:
        """The host part of a URL that reaches the first server."""
        pair = next((each for each in self.pairs if each.now.node == self.first.node), None)
        known = (*advertised_addresses(self.first), *(advertised_addresses(pair.before) if pair else ()))
        current = [self.addresses.get(each, each) for each in known]
        host = next(iter((*current, *self.first.addresses)), self.first.hostname)
        return f"[{host}]" if ":" in host else host

    def new_join_url(self, url: str) -> str:
        """Return the URL that must replace one that names a lost or moved server, or "" if `url` can stay."""
        host, port = split_url(url)
        target = self._server_at(host)
        if target is None or port is None or host == self.first_host.strip("[]"):
            return ""
        pair = next((each for each in self.pairs if each.before == target), None)
        is_renamed = pair and short_name(pair.before) != short_name(pair.now) and host not in _addresses(target)
        return f"https://{self.first_host}:{port}" if pair is None or pair.moved_addresses or is_renamed else ""

    def agent_urls(self, agents: Iterable[NodeSurvey]) -> list[tuple[NodeSurvey, str]]:
        """Return the agents that join a lost or moved server, each with the URL to join instead."""
        urls = ((agent, self.new_join_url(agent.own.get(AGENT_URL, ""))) for agent in agents)
        return [(agent, url) for agent, url in urls if url] if self.addresses else []

    @property
    def successors(self) -> dict[str, str]:
        """Like `addresses`, but the first server also takes over from those that are lost."""
        paired = [pair.before for pair in self.pairs]
        lost = (address for server in self.recorded if server not in paired for address in advertised_addresses(server))
        return dict.fromkeys(lost, self.first_host.strip("[]")) | self.addresses

    def replacements(self) -> dict[str, str]:
        """Return the text to replace in the backup's configuration: join URLs without their scheme, then addresses."""
        urls = {url: self.new_join_url(url) for each in self.pairs if (url := each.before.own.get(JOIN_URL))}
        return {urlsplit(old).netloc: urlsplit(new).netloc for old, new in urls.items() if new} | self.addresses

    def check(self, join_urls: Mapping[str, str], *, new_hosts: bool) -> Iterator[Finding]:
        """Check that the servers can join. `join_urls` has the setting of each server but the first."""
        changed = {node: new for node, url in join_urls.items() if (new := self.new_join_url(url))}
        nodes, new_url = ", ".join(changed), next(iter(changed.values()), "")
        if changed and new_hosts:
            yield info("join_url_changes", f"`server:` is set to {new_url} on {nodes}")
        elif changed:
            yield refuse(
                "server_joins",
                f"`server:` names a server that is lost or has moved, on {nodes}",
                f"Set it to {new_url} there, and plan again.",
            )
        shared = sorted({url for url in join_urls.values() if url and not self._server_at(split_url(url)[0])})
        if shared and self.addresses:
            yield warn(
                "join_url_external",
                f"servers join through {', '.join(shared)}, which must lead to the new addresses",
                f"Point that load balancer or DNS name at {self.first_host} before you approve the plan.",
            )

    def unknown_join_address(self, url: str) -> bool:
        """Return whether the URL names an IP address that no server has. It may be that of a replaced server."""
        host, port = split_url(url)
        try:
            ip_address(host)
        except ValueError:
            return False
        is_current = any(host in (*_addresses(each.now), *each.now.addresses) for each in self.pairs)
        return port is not None and not is_current and self._server_at(host) is None

    def _server_at(self, host: str) -> NodeSurvey | None:
        def is_at(survey: NodeSurvey) -> bool:
            return host in _addresses(survey) or host == kubernetes_name(survey) or label == short_name(survey)

        label = host.partition(".")[0]
        return next(filter(is_at, self.recorded), None) if host else None


def _addresses(survey: NodeSurvey) -> tuple[str, ...]:
    """Return the server's own addresses. Prefer the advertised one: the others may include a shared virtual IP."""
    return advertised_addresses(survey) or survey.addresses


def split_url(url: str) -> tuple[str, int | None]:
    try:
        parts = urlsplit(url)
        return parts.hostname or "", parts.port
    except ValueError:
        return "", None


def cleanup_hints(plan: RestorePlan) -> Iterator[str]:
    """Yield what is left to do about the old servers."""
    yield from (f"{each.text}. {each.hint}" for each in plan.findings if each.code == STALE_JOIN_URL)
    if plan.comparison is None:
        return
    lost = [each.node for each in plan.comparison.of_kind("lost")]
    if old := [*lost, *(each.before.lower() for each in plan.comparison.of_kind("name"))]:
        yield f"delete the old servers' Nodes if they stay NotReady: kubectl delete node {' '.join(old)}"
    if len(lost) > len(plan.comparison.of_kind("added")):
        text = f"to replace {', '.join(lost)}, join new servers with the same token, and add them to the cluster file"
        yield Task(text, "the new servers", Urgency.REPLACE)
    if moved := plan.comparison.of_kind("address", "stale-address"):
        changes = ", ".join(f"{each.before} is now {each.now}" for each in moved)
        text = f"update the server's address in kubeconfigs and load balancers: {changes}"
        yield Task(text, "the cluster's clients", Urgency.RECONNECT)
        command = reconnect_command(plan.driver, {change.before: change.now for change in moved})
        text = f"give it the server's new address; as root, run: {command}"
        is_any_listed = any(step.name == "point-agents" for step in plan.steps)
        yield Task(text, "each agent that was not reconnected" if is_any_listed else "each agent", Urgency.RECONNECT)


def outside_urls(product: str, recorded: Iterable[NodeSurvey], listed: Sequence[NodeSurvey]) -> tuple[str, ...]:
    """Return the URLs of the recorded servers' etcd and API, unless a listed machine has or may have that address."""
    own = {host for each in listed for host in (*each.addresses, *map(host_of, _etcd_urls(each)))} | LOCAL_HOSTS
    unknown = {each.node for each in listed if each.topology != "none" and not each.addresses}
    urls: set[str] = set()
    for server in (each for each in recorded if each.topology != "none" and each.node not in unknown):
        hosts = [*map(host_of, _etcd_urls(server))] or server.addresses
        port = api_port(product, server.own)
        urls.update(_etcd_urls(server), (f"https://{url_host(host)}:{port}" for host in hosts))
    return tuple(sorted(url for url in urls if host_of(url) not in own))


def _etcd_urls(server: NodeSurvey) -> tuple[str, ...]:
    return server.etcd.client_urls if server.etcd and not server.uses_sqlite else ()
