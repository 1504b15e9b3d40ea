"""Parse what OpenShift's API reports about the release, nodes, operators, members and Machines.

scripts/openshift_survey.sh prints one section of jsonpath output per query: one row per line, with tab-separated fields
that may be empty.

Values are kept verbatim. Malformed rows are skipped, so that the rest stay usable.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Literal

from holdfast.backup.rules.version_watch import Release as ReportedRelease
from holdfast.models.node import NodeSurvey
from holdfast.models.openshift import (
    OPERATORS,
    ClusterNode,
    Encryption,
    EtcdPod,
    Generation,
    Machine,
    OpenShiftCluster,
    Operator,
)

GENERATIONS: tuple[Generation, ...] = ("4.4", "4.6", "4.9", "4.11", "4.18")
_VERSION = re.compile(r"(\d{1,3})\.(\d{1,3})\.(\d{1,4})(-[0-9A-Za-z.-]{1,60})?", re.ASCII)


@dataclass(frozen=True)
class Release:
    """An OpenShift version. `suffix` marks a release candidate or nightly build, such as "-rc.2"."""

    major: int
    minor: int
    patch: int
    suffix: str = ""

    @property
    def stream(self) -> tuple[int, int]:
        return self.major, self.minor


def read_release(version: str) -> Release | None:
    """Parse a ClusterVersion such as "4.18.12". Returns None if it is empty or invalid."""
    match = _VERSION.fullmatch(version.strip())
    return Release(int(match[1]), int(match[2]), int(match[3]), match[4] or "") if match else None


def generation_of(version: str) -> Generation | None:
    """Return which version ("generation") of the backup and restore scripts a release installs.

    A generation is named after the first release that has it. Returns None if `version` is invalid or older than 4.4.
    """
    release = read_release(version)
    if release is None:
        return None
    candidates = [each for each in GENERATIONS if stream_of(each) <= release.stream]
    return candidates[-1] if candidates else None


def stream_of(generation: Generation) -> tuple[int, int]:
    major, _, minor = generation.partition(".")
    return int(major), int(minor)


# The restore procedure:
#   four-pods (4.4 to 4.17): stop all control plane pods on every host, and force four rollouts afterwards.
#   etcd-alone (4.18 and later): stop only etcd. The etcd operator brings the other members back while the quorum guard
#     is off.
RestoreKind = Literal["four-pods", "etcd-alone"]


def reported_releases(surveys: Iterable[NodeSurvey]) -> tuple[ReportedRelease, ...]:
    """Return the release reported by each host's API server, if any."""
    reports = (survey.openshift.cluster for survey in surveys if survey.openshift)
    return tuple(
        ReportedRelease(each.version, each.progressing == "False") for each in reports if each and each.version
    )


def same_z_stream(backup: str, cluster: str) -> bool | None:
    """Return whether the releases are identical, as the vendor requires for a restore; None if one is unknown."""
    first, second = read_release(backup), read_release(cluster)
    return None if first is None or second is None else first == second


def restore_kind(generation: Generation) -> RestoreKind:
    """Choose the procedure by a host's scripts, because the version is unknown while the API is down."""
    return "etcd-alone" if stream_of(generation) >= (4, 18) else "four-pods"


_SECTION_PREFIX, _FAILED_SUFFIX = "api ", " failed"
# kubectl's errors for a missing object or kind. They are not failures, because some releases lack the object.
_NOT_FOUND = ("(NotFound)", "doesn't have a resource type")
_UNREACHABLE_TAINT = "node.kubernetes.io/unreachable"
_MAX_ROWS = 64


def api_error(output: Mapping[str, str]) -> str:
    """Return the first query's error if all queries failed, else ""."""
    if any(name.startswith(_SECTION_PREFIX) and not name.endswith(_FAILED_SUFFIX) for name in output):
        return ""
    return next((_last_line(text) for name, text in output.items() if name.startswith(_SECTION_PREFIX)), "")


def read_cluster(output: Mapping[str, str]) -> OpenShiftCluster | None:
    """Parse the API sections, or return None if no query succeeded."""
    if not any(name.startswith(_SECTION_PREFIX) and not name.endswith(_FAILED_SUFFIX) for name in output):
        return None
    version, progressing, created = _fields(_query_output(output, "version"), 3)
    topology, platform, infrastructure = _fields(_query_output(output, "infrastructure"), 3)
    guard, available, message = _lines(_query_output(output, "etcd"), 3)
    return OpenShiftCluster(
        version=version,
        progressing=progressing,
        created_at=_timestamp(created),
        topology=topology,
        platform=platform,
        infrastructure=infrastructure,
        operators=tuple(_operators(output)),
        encryption=tuple(_encryption(output)),
        proxy=_query_output(output, "proxy").strip() == "yes",
        members_available=available,
        members_message=message,
        guard_off=guard == "true",
        nodes=tuple(_nodes(output)),
        machines=tuple(
            Machine(name=name, node=node, phase=phase, state=state)
            for name, node, phase, state in _rows(output, "machines", 4)
        ),
        machine_set=_query_output(output, "machine-set").strip(),
        etcd_pods=tuple(_pods(output)),
        unanswered=tuple(_failed_queries(output)),
    )


def _operators(output: Mapping[str, str]) -> Iterator[Operator]:
    for name, available, progressing, degraded in _rows(output, "operators", 4):
        if name in OPERATORS:
            yield Operator(name=name, available=available, progressing=progressing, degraded=degraded)


def _encryption(output: Mapping[str, str]) -> Iterator[Encryption]:
    prefix = f"{_SECTION_PREFIX}encryption "
    for name, text in output.items():
        if name.startswith(prefix) and not name.endswith(_FAILED_SUFFIX):
            reason, message = _lines(text, 2)
            yield Encryption(server=name.removeprefix(prefix), reason=reason, message=message)


def _nodes(output: Mapping[str, str]) -> Iterator[ClusterNode]:
    for name, ready, since, taints, addresses in _rows(output, "nodes", 5):
        yield ClusterNode(
            name=name,
            ready=ready,
            ready_since=_timestamp(since),
            unreachable=_UNREACHABLE_TAINT in taints.split(),
            addresses=tuple(addresses.split()[:16]),
        )


def _pods(output: Mapping[str, str]) -> Iterator[EtcdPod]:
    for name, node, phase, ready, restarts, reasons in _rows(output, "pods", 6):
        counts = [int(each) for each in restarts.split() if re.fullmatch(r"\d{1,9}", each, re.ASCII)]
        yield EtcdPod(
            name=name,
            node=node,
            phase=phase,
            ready=ready == "True",
            restarts=sum(counts),
            reason=next(iter(reasons.split()), ""),
        )


def _failed_queries(output: Mapping[str, str]) -> Iterator[str]:
    for name, text in output.items():
        if (
            name.startswith(_SECTION_PREFIX)
            and name.endswith(_FAILED_SUFFIX)
            and not any(each in text for each in _NOT_FOUND)
        ):
            yield f"{name.removeprefix(_SECTION_PREFIX).removesuffix(_FAILED_SUFFIX)}: {_last_line(text)}"


def _query_output(output: Mapping[str, str], query: str) -> str:
    return output.get(f"{_SECTION_PREFIX}{query}", "")


def _rows(output: Mapping[str, str], query: str, count: int) -> Iterator[tuple[str, ...]]:
    """Yield the rows that have a name."""
    for line in _query_output(output, query).splitlines()[:_MAX_ROWS]:
        row = _fields(line, count)
        if row[0]:
            yield row


def _fields(line: str, count: int) -> tuple[str, ...]:
    fields = [each.strip() for each in line.strip("\n").split("\t")]
    return (*fields[:count], *[""] * (count - len(fields)))


def _lines(text: str, count: int) -> tuple[str, ...]:
    """Split into `count` lines. The last one takes the remainder, because messages can span lines."""
    lines = text.split("\n", count - 1)
    return (*(each.strip() for each in lines), *[""] * (count - len(lines)))


def _last_line(text: str) -> str:
    lines = [line.strip() for line in text.splitlines() if line.strip()]
    return lines[-1] if lines else "failed with no output"


def _timestamp(text: str) -> datetime | None:
    """Parse a Kubernetes timestamp such as "2026-11-20T15:43:00Z", or return None."""
    try:
        return datetime.strptime(text, "%Y-%m-%dT%H:%M:%SZ").replace(tzinfo=UTC)
    except ValueError:
        return None


# Values of Infrastructure.status.controlPlaneTopology. Releases before 4.8 lack the field, and are HighlyAvailable.
REPLACEABLE_TOPOLOGIES = ("HighlyAvailable", "HighlyAvailableArbiter")
RESTORABLE_TOPOLOGIES = (*REPLACEABLE_TOPOLOGIES, "SingleReplica")
# Two nodes with fencing (4.20 and later), where Pacemaker runs etcd instead of kubelet.
TWO_NODE_FENCING = "DualReplica"
TOPOLOGIES = ("", *RESTORABLE_TOPOLOGIES, TWO_NODE_FENCING)


def reported_cluster(surveys: tuple[NodeSurvey, ...]) -> OpenShiftCluster | None:
    """Merge what the hosts' API servers reported, or return None if none responded.

    Queries can fail on any host, so each field comes from the most complete report that has it.
    """
    views = (survey.openshift for survey in sorted(surveys, key=lambda each: each.node) if survey.openshift)
    reports = [view.cluster for view in views if view.cluster]
    reports.sort(key=lambda cluster: (not cluster.version, len(cluster.unanswered)))
    if not reports:
        return None
    failed = [{line.partition(":")[0] for line in cluster.unanswered} for cluster in reports]
    merged = {name: _first_value(name, reports) for name in OpenShiftCluster.model_fields}
    merged["encryption"] = tuple(
        {each.server: each for report in reversed(reports) for each in report.encryption}.values()
    )
    merged["unanswered"] = tuple(
        line for line in reports[0].unanswered if all(line.partition(":")[0] in queries for queries in failed)
    )
    return reports[0].model_copy(update=merged)


def _first_value(name: str, reports: list[OpenShiftCluster]) -> object:
    """Return the field's first non-default value."""
    default = getattr(OpenShiftCluster(), name)
    return next((value for each in reports if (value := getattr(each, name)) != default), default)


def reported_topology(surveys: tuple[NodeSurvey, ...]) -> str:
    """Return the topology, or "" if it is unknown or the release is older than 4.8."""
    cluster = reported_cluster(surveys)
    return cluster.topology if cluster else ""


def pacemaker_hosts(surveys: tuple[NodeSurvey, ...]) -> tuple[str, ...]:
    """Return the hosts whose files show that Pacemaker runs etcd. This works without an API server."""
    return tuple(survey.node for survey in surveys if survey.openshift and survey.openshift.host.pacemaker)
