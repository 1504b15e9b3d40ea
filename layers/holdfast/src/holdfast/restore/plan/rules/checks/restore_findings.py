"""All checks that run before a restore changes anything. docs/reference/errors.md lists them.

`--allow CODE` turns any of the following refusals into a warning: `backup_not_verified`, `backup_over_quota`,
`backup_possibly_dirty`, `encryption_key_missing`, `hosts_differ`, `kubernetes_downgrade`, `log_unsigned`,
`manifest_unsigned`, `cluster_healthy` (etcd has a quorum), `no_emergency_snapshot`, `node_needs_repair`,
`cluster_mismatch`, and on some distributions `member_may_return`, `openshift_version_unknown`, `quorum_restore_instead`
and `upgrade_unfinished`. No other refusal can be overridden. If you restore an unverified backup, there are no object
counts to compare afterwards.
"""

from collections.abc import Iterator
from datetime import datetime
from typing import get_args

from holdfast.backup.rules.node_findings import sort_findings
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import Finding, info, refuse
from holdfast.models.restore import ChangeRequest
from holdfast.models.restore_options import Allowance
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.execution.rules.restore_task import RestoreDriver
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks import restore_backup_checks as backup_checks
from holdfast.restore.plan.rules.checks import restore_node_checks as node_checks
from holdfast.restore.plan.rules.checks import restore_version_checks as version_checks
from holdfast.restore.plan.rules.checks.safeguards import Scene, with_safeguards
from holdfast.restore.plan.rules.checks.worker_findings import ApiMove

OVERRIDABLE: frozenset[str] = frozenset(get_args(Allowance))


def restore_findings(
    driver: RestoreDriver,
    spec: ClusterSpec,
    observed: ObservedCluster,
    backup: ChosenBackup,
    request: ChangeRequest,
    now: datetime,
    api_move: ApiMove | None = None,
) -> tuple[Finding, ...]:
    """Check a restore. Findings are sorted by level, then in the order of the checks."""
    restores_files = request.mode in FILE_RESTORING_MODES
    scene = Scene(spec, observed, backup, request, now, driver, api_move or ApiMove(), restores_release=restores_files)
    own = (
        *backup_checks.check_bundles(driver, spec, observed, backup, request),
        *node_checks.check_layouts(observed, backup, request),
        *node_checks.check_mode(observed, backup, request),
        *version_checks.check_images(observed, backup, request),
        *version_checks.check_removed_flags(observed, backup, request),
    )
    return override_and_sort(request.allow, with_safeguards(scene, {}, own))


def emergency_findings(
    observed: ObservedCluster, backup_id: str | None, failure: EndpointFailure | None, allow: tuple[Allowance, ...]
) -> tuple[Finding, ...]:
    """Return findings about the emergency backup, given its id if it succeeded or its error if it failed."""
    if backup_id is not None:
        return ()
    if observed.etcd is None or not observed.etcd.statuses:
        text = "no member responds, so no emergency backup can be taken"
        if any(facts.db_size for facts in observed.facts.values()):
            text = "no member responds, so an emergency backup is possible only from a readable database file"
        return (info("no_emergency_snapshot", text),)
    return override_and_sort(allow, (emergency_backup_failed(failure),))


def emergency_backup_failed(failure: EndpointFailure | None) -> Finding:
    reason = f"{failure.code}: {failure.message}" if failure else "reason unknown"
    return refuse(
        "no_emergency_snapshot",
        f"the members still respond, but the emergency backup failed: {reason}",
        "The cause may be temporary: start another run, and fix the cause if it fails again. To accept losing "
        "everything written since the last backup: --allow no_emergency_snapshot.",
    )


def override_and_sort(
    allow: tuple[Allowance, ...], findings: Iterator[Finding] | tuple[Finding, ...]
) -> tuple[Finding, ...]:
    """Sort findings by level, turning the refusals that `allow` overrides into warnings."""
    return sort_findings(
        _overridden(finding) if finding.code in OVERRIDABLE & set(allow) else finding for finding in findings
    )


def _overridden(finding: Finding) -> Finding:
    if finding.level != "refuse":
        return finding
    return finding.model_copy(update={"level": "warn", "text": f"{finding.text} (allowed)", "hint": ""})
