"""Map the control-plane machines in a backup to those that are there now.

The result includes the backup as if it had been taken on the new machines, so the other checks and steps need not know
of the move. distributions/kubeadm/move_steps.py makes the files match.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.addresses import host_of
from holdfast.models.node import NodeSurvey
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, with_restored_layout
from holdfast.restore.plan.rules.hosts.host_identity import (
    HostMove,
    former_hosts,
    hosts_of,
    is_other_machine,
    missing_ca_keys,
    move_host,
    service_urls,
    url_hosts,
)
from holdfast.restore.plan.rules.hosts.host_pairs import HostPair, in_listed_order, pair_hosts
from holdfast.restore.plan.rules.hosts.joined import is_joined_worker


@dataclass(frozen=True)
class Relocation:
    """Where a run puts the control plane.

    Attributes:
        moves: One for each machine that gets its files from the backup, even if it keeps its name and address.
        others: The listed machines that keep their files.
        lost: The backup's control-plane machines that have no successor.
        strays: The peer URLs of etcd's current members.
        api_address: The API's new HOST:PORT, or "".
    """

    moves: tuple[HostMove, ...]
    others: tuple[NodeSurvey, ...] = ()
    lost: tuple[NodeSurvey, ...] = ()
    strays: tuple[str, ...] = ()
    api_address: str = ""

    @property
    def moved(self) -> tuple[HostMove, ...]:
        return tuple(each for each in self.moves if each.is_moved)

    @property
    def changes_files(self) -> bool:
        return bool(self.moved or self.lost or self.api_address)

    @property
    def predecessors(self) -> tuple[NodeSurvey, ...]:
        return (*(each.before for each in self.moves if each.before), *self.lost)

    @property
    def outgoing_member(self) -> str:
        """In a member replacement: the name of the member that leaves, or ""."""
        return next((each.etcd.name for each in self.predecessors if each.etcd), "")

    @property
    def layouts(self) -> tuple[NodeSurvey, ...]:
        """All listed machines, as they will be."""
        return (*(each.after for each in self.moves), *self.others)

    @cached_property
    def successors(self) -> dict[str, str]:
        """Map each name and address that changes hands to its successor's address.

        Clients that used the address of a machine without a successor get that of the first API server.
        """
        first = next((host_of(each.apiserver.url) for each in self.layouts if each.apiserver), "")
        found = dict.fromkeys(former_hosts(self.lost, self.layouts), first) if first else {}
        for move in self.moves:
            found |= move.inherited
        return found

    @property
    def outside_urls(self) -> tuple[str, ...]:
        """Where members and API servers of this cluster may still run, on machines that the run does not stop."""
        urls = (*(url for each in self.predecessors for url in service_urls(each)), *self.strays)
        own = {host for each in self.moves for host in (*each.now.addresses, *url_hosts(each.after))}
        own |= {host for each in self.others for host in url_hosts(each)}
        return tuple(sorted({url for url in urls if host_of(url) not in own}))

    def etcd_servers(self, move: HostMove) -> tuple[str, ...]:
        """Return an API server's --etcd-servers. If it named the members, it names the new ones."""
        before = move.template.apiserver.etcd_servers if move.template.apiserver else ()
        members = {host for each in (*self.predecessors, *self.others) if each.etcd for host in hosts_of(each)}
        if members.intersection(map(host_of, before)) - set(hosts_of(move.template)):
            return self.client_urls
        return move.after.apiserver.etcd_servers if move.after.apiserver else ()

    @property
    def client_urls(self) -> tuple[str, ...]:
        return tuple(each.etcd.client_urls[0] for each in self.layouts if each.etcd)

    def applied_to(self, backup: ChosenBackup) -> ChosenBackup:
        """Return the backup as if it had been taken on these machines."""
        if backup.plan is None:
            return backup
        taken = {each.node for each in (*self.layouts, *self.predecessors)}
        surveys = (*self.layouts, *(each for each in backup.surveys if each.node not in taken))
        bundles = [each for each in backup.manifest.bundles if each.node not in taken]
        chosen = {each.now.node: backup.bundle_of(each.template.node) for each in self.moves}
        bundles += (bundle.model_copy(update={"node": node}) for node, bundle in chosen.items() if bundle)
        return replace(
            backup,
            plan=backup.plan.model_copy(update={"surveys": surveys}),
            manifest=backup.manifest.model_copy(update={"bundles": tuple(bundles)}),
        )

    def with_layouts(self, observed: ObservedCluster) -> ObservedCluster:
        """Give the machines that move, and have no etcd yet, the layout that they will have."""
        blank = {each.now.node: with_restored_layout(each.now, each.after) for each in self.moved if not each.now.etcd}
        surveys = tuple(blank.get(each.node, each) for each in observed.surveys)
        return replace(observed, surveys=surveys, reported=observed.reported_surveys)


def map_hosts(
    observed: ObservedCluster, backup: ChosenBackup, listed: Collection[str], api_address: str = ""
) -> Relocation:
    """Map the backup's machines to the `listed` ones, for a restore onto new hosts.

    Machines are matched by their name in the cluster file, their host name and their address. The others take the
    vacant places in order, and any that remain are added. A machine that has joined as a worker stays one.
    """
    current = observed.reported_surveys
    recorded = [each for each in backup.surveys if each.topology != "none"]
    candidates = tuple(each for each in current if not is_joined_worker(each, backup))
    pairs = pair_hosts(ObservedCluster(candidates, {}), _without_workers(backup), listed)
    predecessors = {pair.now.node: pair.before for pair in pairs}
    unreachable = set(listed) - {each.node for each in current}
    vacant = [each for each in recorded if each not in predecessors.values() and each.node not in unreachable]
    newcomers = [each for each in candidates if each.node not in predecessors] if recorded else []
    newcomers = in_listed_order(newcomers, listed)
    roles: dict[str, str] = {node: before.topology for node, before in predecessors.items()}
    keeps_count = len(newcomers) == len(vacant)
    for now in sorted(newcomers, key=lambda each: not _evident_role(each, recorded)):
        role = _evident_role(now, recorded)
        if not role:
            role = vacant[0].topology if keeps_count else _scarcest_role(recorded, roles)
        roles[now.node] = role
        if before := next((each for each in vacant if each.topology == role), None):
            predecessors[now.node] = before
            vacant.remove(before)
    moves = tuple(
        plan_move(now, predecessors.get(now.node), roles[now.node], backup, current)
        for now in current
        if now.node in roles
    )
    return Relocation(
        moves=moves,
        others=tuple(each for each in current if each.node not in roles),
        lost=tuple(vacant),
        strays=tuple(url for each in observed.member_list() for url in each.peer_urls),
        api_address=api_address,
    )


def plan_move(
    now: NodeSurvey, before: NodeSurvey | None, role: str, backup: ChosenBackup, current: Sequence[NodeSurvey]
) -> HostMove:
    """Choose the files that a machine starts from, and its identity. `before` is its predecessor, if it has one."""
    if before and before in backup.surveys and not is_other_machine(HostPair(before, now)):
        return HostMove(now, before, before, before.model_copy(update={"node": now.node}))

    def preference(each: NodeSurvey) -> tuple[bool, bool, int, bool]:
        # kubeadm's guide to external etcd leaves the CA's key on one host. Older backups only count the files.
        bundle = backup.bundle_of(each.node)
        files = bundle.files if bundle and each.inventory is None and role == "external-etcd" else 0
        return bundle is not None, not missing_ca_keys(each), files, each == before

    template = max((each for each in backup.surveys if each.topology == role), key=preference)
    virtual = _repeated(host for each in backup.surveys for host in url_hosts(each))
    shared = _repeated(address for each in current for address in each.addresses)
    return move_host(now, before, template, virtual=virtual, shared=shared)


def _repeated(values: Iterable[str]) -> set[str]:
    return {value for value, count in Counter(values).items() if count > 1}


def _without_workers(backup: ChosenBackup) -> ChosenBackup:
    surveys = tuple(each for each in backup.surveys if each.topology != "none")
    return replace(backup, plan=backup.plan.model_copy(update={"surveys": surveys})) if backup.plan else backup


def _evident_role(now: NodeSurvey, recorded: Sequence[NodeSurvey]) -> str:
    """Return the role that the machine has, or that its name suggests, as etcd-4 follows etcd-1. "" if neither."""
    if any(each.topology == now.topology for each in recorded):
        return now.topology
    alike = {each.topology for each in recorded if _stem(each.node) == _stem(now.node)}
    return alike.pop() if len(alike) == 1 else ""


def _stem(name: str) -> str:
    return re.sub(r"[-_.]?[0-9]+|[-_.][a-z]$", "", name)


def _scarcest_role(recorded: Sequence[NodeSurvey], roles: Mapping[str, str]) -> str:
    wanted, filled = Counter(each.topology for each in recorded), Counter(roles.values())
    return min(wanted, key=lambda role: filled[role] / wanted[role])
