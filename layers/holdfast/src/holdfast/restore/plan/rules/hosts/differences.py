"""Compare the cluster in a backup with the one that is there: hosts, names, addresses and Kubernetes releases.

A planner says what its restore does about each difference (`Planner.handling`). Any other difference is refused.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.cluster import ClusterSpec
from holdfast.models.differences import ClusterComparison, Difference, DifferenceKind
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, node_names
from holdfast.restore.plan.rules.hosts.host_pairs import HostPair, advertised_addresses, pair_hosts, short_name
from holdfast.runs.rules.etcd_versions import is_newer, same_minor

# What a restore does if it replaces only the database, and takes the member list from the nodes' own configuration.
WITH_OWN_FILES: Mapping[DifferenceKind, str] = {
    "lost": "the cluster is restored without it",
    "added": "it is restored like the others, but the backup has no Node for it",
    "entry": "it keeps its own configuration",
    "name": "it keeps its own configuration",
    "address": "it keeps its own configuration",
}
# The findings of a backup that did not survey every member's host.
_INCOMPLETE = ("nodes_missing", "endpoint_failed")
# The random part of a member name such as "server-1-4f1c2a9b".
_MEMBER_SUFFIX = re.compile(r"-[0-9a-f]{8}$")


def host_differences(
    spec: ClusterSpec,
    observed: ObservedCluster,
    backup: ChosenBackup,
    mode: RestoreMode,
    pairs: Sequence[HostPair] = (),
) -> tuple[Difference, ...]:
    """Return the differences between the control-plane hosts. Unreachable hosts are not compared."""
    listed = node_names(spec, observed)
    pairs = pairs or pair_hosts(observed, backup, listed, new_hosts=mode == "new-hosts")
    remaining = {*listed, *(pair.before.node for pair in pairs)}
    gone = (each for each in backup.surveys if each.topology != "none" and each.node not in remaining)
    lost = {kubernetes_name(each): each.node for each in gone}
    paired = {pair.now.node for pair in pairs}
    unpaired = [each for each in observed.reported_surveys if each.node not in paired]
    unsurveyed = _unsurveyed_members(backup)
    if all(observed.survey_of(node) for node in listed):
        lost |= {name: name for name in unsurveyed if not any(name in _names(each) for each in unpaired)}
    added = [each.node for each in unpaired if each.topology != "none" and not _names(each) & set(unsurveyed)]
    return (
        *(Difference(kind="lost", node=name, before=entry) for name, entry in lost.items()),
        *(Difference(kind="added", node=node) for node in added if backup.surveys or unsurveyed),
        *(each for pair in pairs if pair.before.topology != "none" for each in _changes(pair)),
    )


def kubernetes_name(survey: NodeSurvey) -> str:
    return survey.node_name or survey.hostname.lower()


def _names(survey: NodeSurvey) -> set[str]:
    member = _MEMBER_SUFFIX.sub("", survey.etcd.name) if survey.etcd else ""
    return {survey.node, kubernetes_name(survey), short_name(survey), member}


def _unsurveyed_members(backup: ChosenBackup) -> list[str]:
    """Return the members whose hosts the backup has no survey of.

    Complete surveys take precedence over the database's member list, where etcd 3.4 keeps the names from before a
    restore.
    """
    if backup.plan and backup.surveys and not any(each.code in _INCOMPLETE for each in backup.plan.findings):
        return []
    surveyed = {name for survey in backup.surveys for name in _names(survey)}
    names = {_MEMBER_SUFFIX.sub("", name) for name in backup.manifest.database.members if name}
    return sorted(names - surveyed)


def _changes(pair: HostPair) -> Iterator[Difference]:
    before, now = pair.before, pair.now
    if before.node != now.node:
        yield Difference(kind="entry", node=now.node, before=before.node, now=now.node)
    if short_name(before) != short_name(now):
        yield Difference(kind="name", node=now.node, before=before.hostname, now=now.hostname)
    for old, new in pair.moved_addresses.items():
        kind: DifferenceKind = "stale-address" if old in advertised_addresses(now) else "address"
        yield Difference(kind=kind, node=now.node, before=old, now=new)


def compare_releases(observed: ObservedCluster, backup: ChosenBackup, *, from_backup: bool) -> ClusterComparison:
    """Compare the Kubernetes releases. `from_backup` means that the restore brings back the backup's."""
    surveys = observed.reported_surveys
    in_backup = _releases(each for each in backup.surveys if _runs_api(each))
    before = _releases(each for each in surveys if _runs_api(each))
    installed = _releases(pair.now for pair in pair_hosts(observed, backup, new_hosts=True) if _runs_api(pair.before))
    after = in_backup if from_backup else before or installed
    kubelets = {each.node: each.kubelet_version or each.kubernetes_version for each in surveys}
    newer = {
        node: version
        for node, version in kubelets.items()
        if after and is_newer(version, after[-1]) and not same_minor(version, after[-1])
    }
    return ClusterComparison(in_backup=in_backup, before=before, after=after, newer_kubelets=newer)


def _runs_api(survey: NodeSurvey) -> bool:
    return survey.topology in ("stacked", "control-plane")


def _releases(surveys: Iterable[NodeSurvey]) -> tuple[str, ...]:
    found = {each.kubernetes_version for each in surveys} - {""}
    return tuple(sorted(found, key=lambda release: (sum(is_newer(release, other) for other in found), release)))


def check_comparison(comparison: ClusterComparison, *, can_move: bool = False) -> Iterator[Finding]:
    """Refuse the differences that the restore cannot handle, and a downgrade."""
    if unhandled := [each for each in comparison.differences if not each.handling]:
        move = (
            "To give them their own certificates and settings, use --new-hosts. Otherwise choose"
            if can_move
            else "Choose"
        )
        yield refuse(
            "hosts_differ",
            f"this restore needs the hosts as they were in the backup: {'; '.join(map(str, unhandled))}",
            f"{move} a backup of these hosts, or {'; '.join(map(_remedy, unhandled))}. If you know that the control "
            "plane will start anyway: --allow hosts_differ.",
        )
    yield from _check_downgrade(comparison)


def _remedy(difference: Difference) -> str:
    node, before = difference.node, difference.before
    return {
        "lost": f"list {node} in the cluster file",
        "added": f"shut {node} down and remove it from the cluster file",
        "entry": f"list {node} as {before} in the cluster file",
        "name": f"give {node} the host name {before}",
    }.get(difference.kind, f"give {node} the address {before}")


def _check_downgrade(comparison: ClusterComparison) -> Iterator[Finding]:
    before, after = comparison.before, comparison.after
    kubelets = ", ".join(f"{node} ({version})" for node, version in comparison.newer_kubelets.items())
    if before and after and is_newer(before[-1], after[-1]):
        text = f"the restore downgrades the control plane from Kubernetes {before[-1]} to {after[-1]}"
        if not same_minor(before[-1], after[-1]):
            where = f"on {kubelets} and on any other upgraded node" if kubelets else "on every upgraded node"
            text += f"; kubelet must follow to {after[-1]} {where}"
        yield refuse(
            "kubernetes_downgrade",
            text,
            f"To keep {before[-1]}, use --mode etcd or a newer backup. To undo the upgrade "
            "(docs/how-to/undo-an-upgrade.md): --allow kubernetes_downgrade.",
        )
    elif kubelets:
        yield warn(
            "kubelets_newer",
            f"kubelet is newer than the restored control plane, and must follow to {after[-1]} on {kubelets}",
            "Kubernetes does not support a kubelet that is newer than the API server.",
        )


def describe_comparison(comparison: ClusterComparison) -> Iterator[tuple[str, str]]:
    """Yield (label, value) pairs for a plan's summary."""
    before, after = (" and ".join(each) or "unknown" for each in (comparison.before, comparison.after))
    is_other = comparison.in_backup and comparison.in_backup != comparison.after
    origin = f"; the backup is from {' and '.join(comparison.in_backup)}" if is_other else ""
    yield "release", f"Kubernetes {before} before, {after} after{origin}"
    if comparison.differences:
        lines = (f"{each}: {each.handling or 'not handled'}" for each in comparison.differences)
        yield "differs", "\n".join(lines)
