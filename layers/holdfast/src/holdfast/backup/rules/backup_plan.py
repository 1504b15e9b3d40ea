"""Build the plan of a backup: the member, the sizes and the findings."""

from collections.abc import Sequence
from datetime import datetime

from holdfast.backup.rules.parts import node_part_size, part_size
from holdfast.common.naming import due_run_id, parse_backup_id
from holdfast.errors import RefusedError, TransientError
from holdfast.models.backup import Kind
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import BackupPlan, Finding, MemberChoice
from holdfast.models.run import BackupRun, RunRecord

# The size assumed if no member reports one. Few databases are larger.
ASSUMED_DATABASE_BYTES = 2 << 30


def plan_backup(
    spec: ClusterSpec,
    facts: EtcdFacts,
    member: MemberChoice,
    *,
    findings: tuple[Finding, ...],
    surveys: tuple[NodeSurvey, ...] = (),
    run_id: str,
    backup: str,
    kind: Kind,
    now: datetime,
    force: bool = False,
    saves_pair: bool = False,
    standbys: tuple[MemberChoice, ...] = (),
) -> BackupPlan:
    """Build the plan.

    `surveys` is empty unless the backup runs commands on nodes. `saves_pair` means that the distribution saves the
    snapshot and the secrets bundle together, as OpenShift does.
    """
    sizes = (status.db_size for status in facts.statuses if status.endpoint == member.endpoint)
    size = next(sizes, ASSUMED_DATABASE_BYTES)
    pair = bool(member.node) and saves_pair
    return BackupPlan(
        cluster_id=spec.id,
        run_id=run_id,
        backup_id=backup,
        kind=kind,
        made_at=now,
        driver=spec.driver,
        transport=spec.transport.kind,
        instances=spec.transport.instances,
        etcd_cluster_id=facts.cluster_id,
        member=member,
        expected_bytes=size,
        part_bytes=node_part_size(size) if surveys else part_size(size),
        surveys=surveys,
        force=force,
        pair=pair,
        standbys=standbys,
        findings=findings,
    )


def apply_force(findings: tuple[Finding, ...], codes: frozenset[str]) -> tuple[Finding, ...]:
    """Apply --force: downgrade the findings about a changing cluster, listed in `codes`, to warnings."""
    return tuple(
        finding.model_copy(update={"level": "warn"}) if finding.code in codes else finding for finding in findings
    )


def raise_if_refused(findings: tuple[Finding, ...]) -> None:
    """Raise the first permanent refusal as RefusedError, or else the first temporary one as TransientError."""
    refused = [finding for finding in findings if finding.level == "refuse"]
    for finding in sorted(refused, key=lambda each: each.passes):
        family = TransientError if finding.passes else RefusedError
        raise family(finding.code, finding.text, hint=finding.hint)


def is_overtaken(run: BackupRun, others: Sequence[RunRecord], now: datetime) -> bool:
    """Return whether a capture has started this run, and a later one has succeeded before it could begin.

    Backups are ordered by their names, so this one would pass newer data off as older.
    """
    is_due = run.run_id == due_run_id(run.cluster_id, parse_backup_id(run.backup_id)[0])
    return is_due and any(other.status == "succeeded" and run.started_at < other.started_at <= now for other in others)
