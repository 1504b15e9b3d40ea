"""All checks that run before a restore changes anything. docs/reference/restore.md lists them."""

from collections.abc import Iterator
from datetime import datetime
from typing import get_args

from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import Finding, info, refuse
from holdfast.models.restore import Allowance, ChangeRequest
from holdfast.planning.backups.node_findings import in_order
from holdfast.planning.restores import restore_backup_checks as backup_checks
from holdfast.planning.restores import restore_node_checks as node_checks
from holdfast.planning.restores import restore_version_checks as version_checks
from holdfast.planning.restores.restore_seen import ChosenBackup, ObservedCluster
from holdfast.planning.restores.restore_task import RestoreDriver

OVERRIDABLE: frozenset[str] = frozenset(get_args(Allowance))


def restore_findings(
    driver: RestoreDriver,
    spec: ClusterSpec,
    seen: ObservedCluster,
    backup: ChosenBackup,
    request: ChangeRequest,
    now: datetime,
) -> tuple[Finding, ...]:
    """Check a restore. Findings are sorted by level, then in the order of the checks."""
    return ordered(request.allow, _run_checks(driver, spec, seen, backup, request, now))


def _run_checks(
    driver: RestoreDriver,
    spec: ClusterSpec,
    seen: ObservedCluster,
    backup: ChosenBackup,
    request: ChangeRequest,
    now: datetime,
) -> Iterator[Finding]:
    yield from backup_checks.state(backup)
    yield from backup_checks.signature(backup)
    yield from node_checks.unreachable(spec, seen, backup)
    yield from node_checks.owners(seen)
    yield from node_checks.root(seen)
    yield from node_checks.unfinished(seen)
    yield from backup_checks.bundles(driver, spec, seen, backup, request)
    yield from node_checks.layouts(seen, backup, request)
    yield from node_checks.mode_fits(seen, backup, request)
    yield from version_checks.versions(seen, backup, request)
    yield from version_checks.tools_fit(seen, backup, request)
    yield from version_checks.images(seen, backup, request)
    yield from version_checks.flags(seen, backup, request)
    yield from node_checks.etcd_tools(seen, backup, request)
    yield from backup_checks.encryption(seen, backup, request)
    yield from backup_checks.certificates(driver, seen, backup, request, now)
    yield from node_checks.disks(seen, backup, request)
    yield from node_checks.healthy(seen)
    yield from backup_checks.members(seen, backup)
    yield from node_checks.unlisted_members(seen)
    yield from backup_checks.kubernetes_versions(seen, backup)
    yield from node_checks.revision_reuse(seen, seen.facts)


def emergency_findings(
    seen: ObservedCluster, made: str | None, failure: EndpointFailure | None, allow: tuple[Allowance, ...]
) -> tuple[Finding, ...]:
    """Return findings about the emergency backup, given its id if it succeeded or its error if it failed."""
    if made is not None:
        return ()
    if seen.etcd is None or not seen.etcd.statuses:
        text = "no member responds, so no emergency backup can be taken"
        return (info("no_emergency_snapshot", text),)
    return ordered(allow, (emergency_backup_failed(failure),))


def emergency_backup_failed(failure: EndpointFailure | None) -> Finding:
    reason = f"{failure.code}: {failure.message}" if failure else "reason unknown"
    return refuse(
        "no_emergency_snapshot",
        f"the members still respond, but the emergency backup failed: {reason}",
        "The cause may be temporary: start another run, and fix the cause if it fails again. To accept losing "
        "everything written since the last backup: --allow no_emergency_snapshot.",
    )


def ordered(allow: tuple[Allowance, ...], findings: Iterator[Finding] | tuple[Finding, ...]) -> tuple[Finding, ...]:
    """Sort findings by level, turning the refusals that `allow` overrides into warnings."""
    return in_order(
        _overridden(finding) if finding.code in OVERRIDABLE & set(allow) else finding for finding in findings
    )


def _overridden(finding: Finding) -> Finding:
    if finding.level != "refuse":
        return finding
    return finding.model_copy(update={"level": "warn", "text": f"{finding.text} (allowed)", "hint": ""})
