"""Checks before a control plane, or one member, moves to other machines.

The refusals, with their causes and cures:

- `ca_key_missing`: The backup lacks the key of a certificate authority. What to do: Use the old names and addresses.
- `cluster_mismatch`: A machine has etcd data or a control plane, but not this cluster's authority. What to do: Check
  the file. With `--allow cluster_mismatch`, that data is kept in `/var/lib/etcd.holdfast-RUN`.
- `layout_unknown`: Two machines have the same name, or one has no usable name or address. What to do: Fix the machine.
- `mode_unsupported`: There is a second etcd for events, and the number of machines differs. What to do: List as many
  machines as before.
- `restore_layout_unsupported`: A manifest takes the machine's name or address from a variable, or `kubelet.conf` cannot
  be parsed. What to do: Use the old names and addresses.
"""

import re
from collections import defaultdict
from collections.abc import Iterator

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.text.name_lists import join_all
from holdfast.formats.kubernetes.key_names import missing_keys
from holdfast.models.addresses import host_of
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.restore.execution.rules.restore_failures import FAILURES
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.hosts.cloud_names import substituted_name
from holdfast.restore.plan.rules.hosts.differences import kubernetes_name
from holdfast.restore.plan.rules.hosts.host_identity import HostMove, authorities_of, missing_ca_keys, url_hosts
from holdfast.restore.plan.rules.hosts.host_moves import Relocation
from holdfast.restore.plan.rules.hosts.host_pairs import HostPair
from holdfast.restore.plan.rules.hosts.workers import new_endpoint

HOSTS_REPLACED = "hosts_replaced"
_STILL_RUNS = "cluster_still_runs"
_CA_KEY_MISSING = "ca_key_missing"
_NODE_NAME = re.compile(r"(?!localhost\b)[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")


def check_relocation(relocation: Relocation, observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    """`backup` is the one that was stored. The run repeats what it can with the bundle, before it changes anything."""
    yield from _check_old_machines(relocation, observed, backup)
    yield from _check_other_clusters(relocation, observed, backup)
    if problems := list(_identity_problems(relocation)):
        hint = "Give each machine its own lowercase host name and its own address, and install iproute2 on it."
        yield refuse("layout_unknown", "; ".join(problems), hint)
    yield from _check_signing(relocation, observed)
    yield from _check_events(relocation)
    yield from _check_cloud_names(relocation)
    addresses = [each.apiserver.url for each in relocation.layouts if each.apiserver]
    is_called_directly = len(addresses) == 1 and new_endpoint(relocation) in addresses
    if relocation.moved and addresses and not is_called_directly:
        servers = join_all([url.removeprefix("https://") for url in addresses])
        hint = "If a load balancer or DNS name leads to them, update it before you approve the run."
        yield info(HOSTS_REPLACED, f"the API servers will be at {servers}", hint)


def _check_cloud_names(relocation: Relocation) -> Iterator[Finding]:
    for move in relocation.moved:
        old = move.before or move.template
        if old.has_cloud_provider and not substituted_name(HostPair(old, move.now)):
            yield warn(
                HOSTS_REPLACED,
                f"the Node name for {move.now.node} cannot be derived from {old.node_name}, so the cloud controller "
                f"may find no instance for {move.after.node_name}, and taint or delete that Node",
                "If it does, set kubelet's --provider-id on that machine, delete the Node, and restart kubelet.",
            )


def _check_old_machines(relocation: Relocation, observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    """A blank machine has no CA to verify a server with, so a certificate is recognized by its second of expiry."""
    known = {int(each.not_after.timestamp()) for bundle in backup.manifest.bundles for each in bundle.certificates}
    served = {url: expiry for facts in observed.facts.values() for url, expiry in facts.served}
    responding = [url for url in relocation.outside_urls if url in served]
    if running := [url for url in responding if served[url] in known]:
        text = f"this cluster still runs at {join_all(running)}, which the run would not stop"
        yield refuse(_STILL_RUNS, text, FAILURES[_STILL_RUNS][1])
    elif responding:
        text = f"a server responds at {join_all(responding)}; the run stops before any change if it is this cluster's"
        yield info(_STILL_RUNS, text)


def _check_other_clusters(relocation: Relocation, observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    if nodes := [each.now.node for each in relocation.moved if holds_other_cluster(each, observed, backup)]:
        yield refuse(
            "cluster_mismatch",
            f"there is etcd data or a control plane on {join_all(nodes)}, without this cluster's certificate authority",
            "Check that the cluster file lists the right machines. To stop what runs there, and keep its data and "
            "files in *.holdfast-RUN next to etcd's data directory: --allow cluster_mismatch.",
        )


def holds_other_cluster(move: HostMove, observed: ObservedCluster, backup: ChosenBackup) -> bool:
    """Return whether the machine has data or a control plane, and nothing shows that they are this cluster's."""
    facts, bundle = observed.facts.get(move.now.node), backup.bundle_of(move.template.node)
    if facts is None or bundle is None or not (facts.data_exists or move.now.topology != "none"):
        return False
    own = {int(each.not_after.timestamp()) for each in bundle.certificates if each.is_ca}
    present = {expiry for path, expiry in facts.certificates if path in authorities_of(move.template)}
    return present.isdisjoint(own)


def _identity_problems(relocation: Relocation) -> Iterator[str]:
    owners: dict[str, set[str]] = defaultdict(set)
    for each in relocation.layouts:
        for identity in (kubernetes_name(each), *(each.etcd.peer_urls if each.etcd else ())):
            owners[identity].add(each.node)
    for move in relocation.moved:
        node, name = move.now.node, kubernetes_name(move.after)
        if not _NODE_NAME.fullmatch(name):
            yield f"{node}: {name[:80]!r} cannot be the name of a Node"
        if unplaced := [old for old in url_hosts(move.template) if move.replacements.get(old) == ""]:
            yield f"{node} reports no address of its own, in the same IP family, to replace {join_all(unplaced)}"
    moved = {each.now.node for each in relocation.moved}
    for identity, nodes in owners.items():
        if len(nodes) > 1 and nodes & moved:
            yield f"{join_all(sorted(nodes))} would share {identity}"


def _check_signing(relocation: Relocation, observed: ObservedCluster) -> Iterator[Finding]:
    signing = [each for each in relocation.moves if each.is_moved or (relocation.api_address and each.after.apiserver)]
    if authorities := sorted({path for each in signing for path in missing_ca_keys(each.template)}):
        text = f"the backup has no key for {join_all(authorities)}, so it cannot issue certificates for new addresses"
        yield refuse(_CA_KEY_MISSING, text, FAILURES[_CA_KEY_MISSING][1])
    nodes = [each.now.node for each in signing if each.now.node in observed.facts]
    if without_tool := [node for node in nodes if "openssl" not in observed.facts[node].tools]:
        text = f"no openssl on {join_all(without_tool)} to issue the machine's certificates"
        yield refuse("tool_missing", text, "Install openssl on the node.")


def _check_events(relocation: Relocation) -> Iterator[Finding]:
    """Holdfast knows the members of a second etcd only as hosts in its settings, which it can replace one for one."""
    is_resized = bool(relocation.lost) or any(each.before != each.template for each in relocation.moves)
    is_restore = not any(each.etcd for each in relocation.others)
    if is_restore and is_resized and any(_has_second_etcd(each.template) for each in relocation.moved):
        yield refuse(
            "mode_unsupported",
            "the etcd for events can move only if each of its machines has a successor and its own secrets bundle",
            "List as many machines as the backup has.",
        )


def _has_second_etcd(survey: NodeSurvey) -> bool:
    files = survey.inventory.files if survey.inventory else ()
    manifests = [path for path in files if path.startswith(f"{survey.static_pod_path}/etcd")]
    return bool(survey.events_unit or (survey.apiserver and survey.apiserver.stored_elsewhere and len(manifests) > 1))


def check_moved_member(relocation: Relocation, observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    """Check that a member on another machine fits the cluster that keeps running."""
    (move,), cluster = relocation.moves, backup.manifest.cluster_id
    voters, bundle = observed.voters(), backup.bundle_of(move.template.node)
    if move.before is None and voters.has_quorum and voters.healthy < voters.voters:
        yield refuse(
            "layout_unknown",
            f"{move.now.node} replaces no machine, because the member that is down is on a listed, reachable one",
            "Shut that machine down, and remove it from the cluster file.",
        )
    in_use = {
        key for each in relocation.others if (facts := observed.facts.get(each.node)) for key in facts.encryption_keys
    }
    if bundle and move.after.apiserver and (missing := missing_keys(in_use, bundle.encryption_keys)):
        yield refuse(
            "encryption_key_missing",
            f"the other API servers have encryption keys that {backup.manifest.backup_id} lacks: {join_all(missing)}",
            f"Take a new backup first: holdfast backup run {cluster} --wait",
        )
    stale = [
        each.node
        for each in relocation.others
        if each.apiserver
        and any(move.inherited.get(host, host) != host for host in map(host_of, each.apiserver.etcd_servers))
    ]
    if stale:
        yield warn(
            HOSTS_REPLACED,
            f"the API server on {join_all(stale)} still names the old member. After the run, set this flag in its "
            f"manifest, on one node at a time: --etcd-servers={','.join(relocation.client_urls)}",
        )
