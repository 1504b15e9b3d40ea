"""A node's address, and its connections to the control plane's ports."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

from holdfast.common.text.name_lists import join_first
from holdfast.formats.node_output.etcd_log import (
    shows_lost_address,
)
from holdfast.models.health import Effects, Fault
from holdfast.restore.diagnosis.rules.controls import needed_ports
from holdfast.restore.diagnosis.rules.lines import ChangeLine, ReadLine, chained
from holdfast.restore.diagnosis.rules.restarts import start_stopped
from holdfast.restore.diagnosis.rules.subjects.repair import Repair, RepairTable, on_nodes
from holdfast.restore.diagnosis.rules.subjects.reported_node import address_in
from holdfast.restore.diagnosis.rules.subjects.running import ProcessFacts


@dataclass(frozen=True, eq=False)
class NetworkFacts(ProcessFacts):
    @property
    def peer_addresses(self) -> list[str]:
        """The IP addresses in the other members' peer URLs."""
        others = (each.etcd for each in self.observed.surveys if each.etcd and each.node != self.name)
        return sorted({address_in(url) for each in others for url in each.peer_urls} - {""})

    @cached_property
    def lost_address(self) -> str:
        """The address in etcd's URLs that the host had, but no longer has. Behind NAT, a host never has it."""
        urls = (*self.layout.peer_urls, *self.layout.client_urls) if self.layout else ()
        if self.status:  # K3s and RKE2 start etcd at the new address, and wait because the member list has the old one
            listed = (each for each in self.observed.member_list() if each.member_id == self.status.member_id)
            urls = tuple(url for each in listed for url in each.peer_urls if url not in urls and self.api != "up")
        elif self.controls.restore_readdresses and self.member:
            urls += self.member.peer_urls
        own = self.survey.addresses if self.survey else ()
        for address in filter(None, map(address_in, urls)):
            had_it = self.before is not None and address in self.before.addresses
            if own and address not in own and (had_it or shows_lost_address(self.probe.etcd_log)):
                return address
        return ""


def address_faults(node: NetworkFacts) -> Iterator[Fault]:
    if node.survey and node.lost_address and not node.is_blank:
        yield Fault(
            cause="address_changed",
            text="the IP address of {nodes} has changed",
            detail=f"etcd needs {node.lost_address}, but the host has {', '.join(node.survey.addresses)}",
            blocks_restore="never" if node.controls.restore_readdresses else "always",
        )


def port_faults(node: NetworkFacts) -> Iterator[Fault]:
    """A refusal is normal while nothing listens, and a host that has lost the address has its own fault."""
    surveys = {each.node: each for each in node.observed.reported_surveys}
    listening = {each.node for each in node.observed.etcds} - {node.name}
    blocked = []
    for port, owner in needed_ports(node.survey, tuple(surveys.values())).items() if node.survey else ():
        state, address, addresses = node.probe.ports.get(port), address_in(f"//{port}"), surveys[owner].addresses
        if address and addresses and address not in addresses:
            continue
        if state == "blocked" or (state == "refused" and owner in listening):
            blocked.append(port)
    if blocked:
        yield Fault(
            cause="port_blocked",
            text=f"connections from {{nodes}} to port {blocked[0].rpartition(':')[2]} fail",
            detail=f"cannot connect to {join_first(blocked, 3)}",
            blocks_restore="always",
        )


def _return_address(nodes: Sequence[NetworkFacts]) -> Repair:
    """etcd rejects a peer whose source address is not in its certificate, so the routes to the peers change too.

    The kernel drops those routes with the address. A route to one of the host's own addresses would outlive it.
    """

    def steps(node: NetworkFacts) -> Iterator[str]:
        address = node.lost_address
        yield ChangeLine(f"ip address add {address} dev {node.probe.device or 'DEVICE'}", Effects(assigns=address))
        own = node.survey.addresses if node.survey else ()
        if peers := " ".join(peer for peer in node.peer_addresses if peer not in own):
            route = "$(ip -o route get $peer | sed 's/ src .*//')"
            yield f"for peer in {peers}; do ip route replace {route} src {address}; done"
        yield node.controls.restart

    advice = (
        "The certificates and etcd's member list name the old address. Check that no other machine has it now, give it "
        "back, and make that permanent in DHCP or the host's network settings."
    )
    if nodes[0].controls.restore_readdresses:
        advice += " To keep the new address instead, run the server once with --cluster-reset, and rejoin any others."
    return Repair(advice, on_nodes(nodes, lambda node: [chained(*steps(node))]))


def show_network(node: NetworkFacts) -> list[ReadLine]:
    commands = ("ip rule", "ip route", "iptables -S", "nft list ruleset", "ss -ltnp")
    return [ReadLine("; ".join(each for each in commands if node.has_program(each.split()[0])))]


def _open_port(nodes: Sequence[NetworkFacts]) -> Repair:
    def lines(node: NetworkFacts) -> Iterator[str]:
        yield from show_network(node)
        if node.api != "up" and not node.controls.service_is_etcd:
            yield start_stopped(node)

    advice = "Open the port: check the routes and firewalls at both ends and in between, and the address it listens on."
    return Repair(advice, on_nodes(nodes, lines))


REPAIRS: RepairTable[NetworkFacts] = {
    "address_changed": _return_address,
    "port_blocked": _open_port,
}
