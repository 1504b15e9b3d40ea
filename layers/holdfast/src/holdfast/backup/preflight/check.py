"""`holdfast cluster check`: a backup's preflight checks, without the backup."""

from collections.abc import Callable
from contextlib import closing

from holdfast.adapters.storage.probing import StoreProbe
from holdfast.backup.api.preflight import gap_findings
from holdfast.backup.own_snapshots import list_bucket_snapshots
from holdfast.backup.preflight.machines import find_machines
from holdfast.backup.preflight.observe import ClusterObservation, etcd_of
from holdfast.backup.preflight.rehearsal import observe_and_rehearse
from holdfast.backup.preflight.snapshot_stream import StreamError, can_stream, snapshot_stream
from holdfast.backup.preflight.store_route import route_findings
from holdfast.backup.rules.store_findings import store_findings
from holdfast.backup.rules.streaming import no_way_left
from holdfast.catalogue.signing import signing_findings
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.base import Model
from holdfast.models.cluster import ClusterSpec, NodeTransport, node_transport
from holdfast.models.etcd import EndpointFailure, MemberStatus
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, MemberChoice, info, refuse, warn
from holdfast.models.run import Pending
from holdfast.models.storage import BucketKind, StorageSpec
from holdfast.runs.roles import reach_finding
from holdfast.runs.services import Services


class ClusterCheck(Model):
    """The result of a check. `choice` is the member that a backup would use, or None if no member is usable."""

    cluster_id: str
    findings: tuple[Finding, ...]
    choice: MemberChoice | None = None
    members: tuple[MemberStatus, ...] = ()
    nodes: tuple[NodeSurvey, ...] = ()
    failures: tuple[EndpointFailure, ...] = ()

    @property
    def refused(self) -> bool:
        return self.choice is None or any(finding.level == "refuse" for finding in self.findings)


def check_cluster(
    services: Services, spec: ClusterSpec, check_id: str, *, wait: Callable[[Pending], None]
) -> ClusterCheck:
    """Check a cluster, calling `wait` between polls. Raises an error if the cluster is entirely unreachable.

    The check takes no lease, and writes only temporary probe objects to the cluster's store.
    """
    store_findings_here = _store_findings(services, spec, check_id)
    store_results = (*store_findings_here, *_own_snapshot_findings(services, spec))
    spec, answers = find_machines(services, spec, wait)
    observed = observe_and_rehearse(services, spec, check_id, answers, is_urgent=True)
    while isinstance(observed, Pending):
        wait(observed)
        observed = observe_and_rehearse(services, spec, check_id, observed, is_urgent=True)
    extra_findings = (*signing_findings(services.signing), *store_results, *_sqlite_findings(spec, observed))
    result = check_result(spec.id, observed, extra_findings)
    if spec.objects_only:
        return result.model_copy(update={"findings": (*result.findings, *gap_findings(services, spec))})
    if result.choice is None:
        return result
    if (transport := node_transport(spec.transport)) is None:
        last_findings = _snapshot_findings(services, spec, result.choice.endpoint)
    elif any(finding.level == "refuse" for finding in store_findings_here):
        return result  # the nodes would only repeat that
    else:
        last_findings = route_findings(services, spec, transport, observed, check_id, wait)
        last_findings += _stream_findings(services, spec, transport, observed)
    return result.model_copy(update={"findings": (*result.findings, *last_findings)})


def check_with_stack(
    services: Services, spec: ClusterSpec, check_id: str, *, wait: Callable[[Pending], None]
) -> ClusterCheck:
    """Like `check_cluster`, and have the stack's functions try their own route to the cluster."""
    try:
        result = check_cluster(services, spec, check_id, wait=wait)
    except HoldfastError as error:
        reach = reach_finding(services, spec)
        if reach.hint != error.hint:
            error.hint = f"{error.hint}\nThat was your own access. Separately, {reach.text}. {reach.hint}".strip()
        raise
    return result.model_copy(update={"findings": (reach_finding(services, spec), *result.findings)})


def _sqlite_findings(spec: ClusterSpec, observed: ClusterObservation) -> tuple[Finding, ...]:
    if spec.continuous is None or not observed.etcd.is_sqlite:
        return ()
    text = "`continuous` captures nothing: it watches etcd, and this server uses SQLite"
    return (warn("continuous_needs_etcd", text, "Remove `continuous`, and use a more frequent schedule."),)


def _snapshot_findings(services: Services, spec: ClusterSpec, endpoint: str) -> tuple[Finding, ...]:
    """Start a snapshot to test for permission. With etcd authentication, only the root user may take snapshots."""
    try:
        with etcd_of(services, spec).snapshot(endpoint) as blobs:
            next(blobs, None)
    except HoldfastError as error:
        return (refuse(error.code, f"cannot take a snapshot: {error.message}", error.hint),)
    return ()


def _stream_findings(
    services: Services, spec: ClusterSpec, transport_spec: NodeTransport, observed: ClusterObservation
) -> tuple[Finding, ...]:
    """If no node has room to save a snapshot, start a stream to test it. Any one member's is enough."""
    driver = distribution_of(spec.driver)
    if not can_stream(services, spec, driver, observed.surveys):
        return ()
    size = max(status.db_size for status in observed.etcd.statuses)
    surveys = {survey.node: survey for survey in observed.surveys}
    members = (observed.choose(), *observed.standbys())
    shortages = [driver.why_unusable(surveys[member.node], size) for member in members]
    if not all(shortages):
        return ()
    reasons = []
    with closing(services.nodes(transport_spec)) as transport:
        for member in members:
            try:
                with snapshot_stream(
                    transport, driver, surveys[member.node], member.member_id, size, services.clock
                ) as blobs:
                    next(blobs, None)
            except StreamError as error:
                reasons.append(str(error))
            else:
                return ()
    return (no_way_left(reasons[0], shortages[0]),)


def _store_findings(services: Services, spec: ClusterSpec, check_id: str) -> tuple[Finding, ...]:
    return probe_store(services.store_probe, spec, spec.storage or services.default_storage, check_id)


def probe_store(probe: StoreProbe, spec: ClusterSpec, storage: StorageSpec, check_id: str) -> tuple[Finding, ...]:
    """Check the snapshots bucket, and the secrets bucket if backups have a secrets bundle."""
    has_bundle = not spec.transport.reaches_only_etcd or distribution_of(spec.driver).bundle_needed
    bucket_kinds: tuple[BucketKind, ...] = ("snapshots", "secrets") if has_bundle else ("snapshots",)
    findings: list[Finding] = []
    for bucket_kind in bucket_kinds:
        facts = probe.inspect(spec.id, storage, bucket_kind, check_id)
        found = store_findings(storage, facts, require_lock=spec.lock is not None)
        # One bucket has its problems only once.
        is_same_bucket = storage.bucket is not None and storage.bucket_of(bucket_kind) == storage.bucket
        reported = {finding.code for finding in findings} if is_same_bucket else set()
        findings += [finding for finding in found if finding.code not in reported]
    return tuple(findings)


def _own_snapshot_findings(services: Services, spec: ClusterSpec) -> tuple[Finding, ...]:
    """Check the bucket with the cluster's own snapshots. An error blocks backups only if `schedule.adopt` is set."""
    if spec.own_snapshots is None:
        return ()
    try:
        snapshots = list_bucket_snapshots(services, spec)
    except HoldfastError as error:
        level = refuse if spec.schedule is not None and spec.schedule.adopt else warn
        return (level(error.code, f"own snapshots: {error.message}", error.hint),)
    summary = f"{len(snapshots)} (newest: {snapshots[0].name})" if snapshots else "there are none"
    return (info("own_snapshots", f"own snapshots in {spec.own_snapshots.bucket}: {summary}"),)


def check_result(
    cluster_id: str, observed: ClusterObservation, extra_findings: tuple[Finding, ...] = ()
) -> ClusterCheck:
    findings, choice = [*observed.findings, *extra_findings], None
    try:
        choice = observed.choose()
    except RefusedError as error:
        findings.append(refuse(error.code, error.message, error.hint))
    return ClusterCheck(
        cluster_id=cluster_id,
        findings=tuple(findings),
        choice=choice,
        members=observed.etcd.statuses,
        nodes=observed.surveys,
        failures=observed.etcd.failures,
    )
