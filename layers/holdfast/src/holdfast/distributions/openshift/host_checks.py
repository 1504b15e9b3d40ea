"""Checks of OpenShift's control-plane hosts before a restore.

They cover scripts, layout, data, tools and disk space. They also verify that the backup is from this cluster and
release, as the vendor requires.
"""

from collections.abc import Iterator

from holdfast.backup.rules.node_requirements import tools_problem
from holdfast.backup.rules.version_watch import reported_release
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.text.figures import human_bytes
from holdfast.distributions.openshift.api import (
    TOPOLOGIES,
    TWO_NODE_FENCING,
    pacemaker_hosts,
    reported_releases,
    reported_topology,
    same_z_stream,
)
from holdfast.distributions.openshift.hosts import cluster_of, common_generation, host_of, hosts, recovery_host
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, refuse
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.restore_node_checks import DISK_SPACE_FACTOR, WAL_BYTES

# Expected entries in the data directory (revision.json from 4.18 on). Any others make the vendor's script fail.
_EXPECTED_ENTRIES = ("member", "revision.json")
_PERF_PREFIX = "etcd_perf"
_STRAY_FILES_DIR = "/var/lib/etcd-backup/extra-data-dir-contents"
_RESTORE, _DISABLE = "cluster-restore.sh", "disable-etcd.sh"


def topology(
    observed: ObservedCluster, backup_surveys: tuple[NodeSurvey, ...] = (), *, code: str = "topology_unsupported"
) -> Iterator[Finding]:
    """Refuse unsupported topologies.

    In a two-node cluster with fencing, the vendor's scripts have the usual names but make Pacemaker disable etcd on
    both nodes, so they must never run. Such a cluster is refused if either the API or a host's files show fencing. If
    the API is down, the topology in the backup's surveys (`backup_surveys`) is used.
    """
    reported, fenced_hosts = (
        reported_topology(observed.surveys) or reported_topology(backup_surveys),
        pacemaker_hosts(observed.surveys),
    )
    if reported == TWO_NODE_FENCING or fenced_hosts:
        evidence = f" (detected on {', '.join(fenced_hosts)})" if fenced_hosts else ""
        yield refuse(
            code,
            f"this is a two-node cluster with fencing: Pacemaker runs etcd{evidence}, so Holdfast cannot change it",
            "Follow the vendor's procedure for two-node clusters with fencing. Backups contain the files that it "
            "needs.",
        )
    elif reported not in TOPOLOGIES:
        external = reported == "External"
        yield refuse(
            code,
            f"the control plane's topology is {reported}"
            + (
                ": the control plane and its etcd are hosted in another cluster"
                if external
                else ", which Holdfast does not recognize"
            ),
            "Restore it in the cluster that hosts it."
            if external
            else "Follow the vendor's procedure for this topology.",
        )


def scripts(observed: ObservedCluster) -> Iterator[Finding]:
    problems: dict[str, str] = {}
    for survey in observed.surveys:
        host = host_of(survey)
        if host.generation is None or _RESTORE not in host.scripts:
            problems[survey.node] = f"it has no {_RESTORE}"
        elif host.generation == "4.18" and len(observed.surveys) > 1 and _DISABLE not in host.scripts:
            problems[survey.node] = f"it has no {_DISABLE}"
    if problems:
        yield refuse(
            "openshift_script_missing",
            "; ".join(f"{node}: {reason}" for node, reason in problems.items()),
            "List only control-plane hosts in the cluster file. The etcd pod installs the scripts in /usr/local/bin.",
        )


def layout(observed: ObservedCluster) -> Iterator[Finding]:
    unknown = {survey.node: survey.etcd_problem for survey in hosts(observed) if survey.etcd is None}
    if unknown:
        yield refuse(
            "layout_unknown",
            "; ".join(f"{node}: {reason or 'cannot determine how etcd runs'}" for node, reason in unknown.items()),
            "Check the etcd pod's manifest and etcd.env on the host.",
        )


def stray_files(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    """Check for stray files in the data directory of hosts that run cluster-restore.sh."""
    for survey in surveys:
        names = [each for each in host_of(survey).data_entries if not _is_expected(each)]
        moved = host_of(survey).moves_strays
        if names:
            yield Finding(
                level="warn" if moved else "refuse",
                code="openshift_data_stray",
                text=f"{survey.node}: /var/lib/etcd has stray files: {', '.join(names)}"
                + (f"; the vendor's script moves them to {_STRAY_FILES_DIR}" if moved else ""),
                hint=""
                if moved
                else "Move them elsewhere: they would make the vendor's script fail after etcd has been stopped.",
            )


def _is_expected(name: str) -> bool:
    """Return whether an entry is expected.

    The vendor's script deletes etcd_perf* files, but not directories, which the survey marks with a trailing /.
    """
    return name in _EXPECTED_ENTRIES or (name.startswith(_PERF_PREFIX) and not name.endswith("/"))


def tools(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    reasons = {survey.node: "it has no crictl" for survey in hosts(observed) if "crictl" not in survey.tools}
    recovery, compression = recovery_host(observed, backup), backup.manifest.snapshot.compression
    if recovery and (missing := _missing_tool(recovery, compression)):
        reasons[recovery.node] = missing
    if reasons:
        yield refuse(
            "tool_missing",
            "; ".join(f"{node}: {reason}" for node, reason in reasons.items()),
            "Check the host: every intact control-plane host has these tools.",
        )


def _missing_tool(recovery: NodeSurvey, compression: str) -> str:
    if not host_of(recovery).has_oc:
        return "it has no oc"
    if compression not in recovery.tools:
        return f"no {compression} to decompress the snapshot"
    return tools_problem(recovery)


def disks(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    recovery = recovery_host(observed, backup)
    if recovery:
        yield from disk_space(recovery, backup.manifest.snapshot.raw_size)


def disk_space(survey: NodeSurvey, size: int) -> Iterator[Finding]:
    needed = DISK_SPACE_FACTOR * size + WAL_BYTES
    if survey.data_free < needed:
        yield refuse(
            "restore_disk_short",
            f"{survey.node} has {human_bytes(survey.data_free)} free on etcd's file system; "
            f"{human_bytes(needed)} are needed",
            "Free up space: the old data is kept. Data from earlier restores is in /var/lib/holdfast-old.",
        )


def generations(observed: ObservedCluster) -> Iterator[Finding]:
    by_node = {survey.node: host_of(survey).generation for survey in hosts(observed)}
    if by_node and common_generation(hosts(observed)) is None:
        yield refuse(
            "openshift_hosts_differ",
            "the hosts have vendor scripts from different releases: "
            + "; ".join(f"{node}: {generation} or later" for node, generation in by_node.items()),
            "Check for an incomplete upgrade. A restore needs the same release on all hosts and in the backup.",
        )


def versions(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    """Check that the backup is from the cluster's release.

    If the API is down or an upgrade is running, compare the image digests of etcd and the API server instead: we assume
    that no two releases share both. Different digests do not prove a different release, so the user can override that
    refusal.
    """
    backup_version, current = (
        backup.manifest.source.platform_version,
        reported_release(reported_releases(observed.surveys)),
    )
    same = same_z_stream(backup_version, current)
    if same:
        return
    if same is False:
        yield refuse(
            "openshift_version_differs",
            f"the backup is from OpenShift {backup_version}, but the cluster runs {current}",
            "Choose a backup from after the upgrade: holdfast backup list. A restore requires the exact same release.",
        )
    elif not _same_images(observed, backup):
        yield refuse(
            "openshift_version_unknown",
            f"the backup is from OpenShift {backup_version or '(unknown)'}, and the cluster's version is "
            f"{current or _describe_unknown_version(observed)}; the images on the hosts do not confirm a match",
            "Check that both are exactly the same release, as a restore requires. If they are: --allow "
            "openshift_version_unknown.",
        )


def _describe_unknown_version(observed: ObservedCluster) -> str:
    cluster = cluster_of(observed.surveys)
    if cluster is None or not cluster.version:
        return "unknown: no API server responds"
    return f"unknown: it is upgrading to {cluster.version}"


def _same_images(observed: ObservedCluster, backup: ChosenBackup) -> bool:
    backup_images = _images(backup.plan.surveys if backup.plan else ())
    return len(backup_images) == 1 and _images(hosts(observed)) == backup_images


def _images(surveys: tuple[NodeSurvey, ...]) -> set[tuple[str, str]]:
    """Return the hosts' (etcd, API server) images, or an empty set if any is not pinned by digest."""
    images = {(host_of(survey).etcd_image, host_of(survey).apiserver_image) for survey in surveys}
    return images if all("@sha256:" in image for pair in images for image in pair) else set()


def same_cluster(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    current, backed_up = cluster_of(observed.surveys), cluster_of(backup.plan.surveys if backup.plan else ())
    if (
        current
        and backed_up
        and current.infrastructure
        and backed_up.infrastructure
        and current.infrastructure != backed_up.infrastructure
    ):
        yield refuse(
            "backup_of_other_cluster",
            f"the backup is from cluster {backed_up.infrastructure}, but this is {current.infrastructure}",
            "Choose a backup of this installation: a reinstalled cluster has different machines and certificates.",
        )
