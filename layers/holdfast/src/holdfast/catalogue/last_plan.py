"""What the last backup recorded about a cluster's machines."""

from collections.abc import Iterable
from contextlib import suppress
from itertools import islice

from holdfast.catalogue.assessment import assessments_of
from holdfast.catalogue.catalog import UNUSABLE_MANIFEST, list_backups, load_manifest
from holdfast.catalogue.plans import read_backup_plan
from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.errors import HoldfastError
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import BackupPlan
from holdfast.runs.permission import with_recorded_machines
from holdfast.runs.rules.shared_nodes import SharedNodes
from holdfast.runs.rules.tagged_machines import KnownCluster
from holdfast.runs.services import Services

_MAX_PLANS_READ = 10


def last_plan(services: Services, cluster_id: str) -> BackupPlan | None:
    return _first_plan(services, _witnesses(services, cluster_id))


def known_cluster(services: Services, cluster_id: str) -> KnownCluster:
    entries = _witnesses(services, cluster_id)
    identity, plan = next((each.identity for each in entries if each.identity), ""), _first_plan(services, entries)
    if plan is None:
        return KnownCluster(identity=identity)
    was_restored = any(each.undone or each.next_restore for each in entries if each.backup_id == plan.backup_id)
    return KnownCluster(plan.instances, plan.surveys, plan.etcd_cluster_id, identity, was_restored)


def with_known_machines(services: Services, spec: ClusterSpec) -> ClusterSpec:
    """Give a spec with tags the machines of its last backup, if they are known. This contacts none of them."""
    if spec.transport.open_tags:
        with suppress(HoldfastError):  # the caller may have no access to the backups
            return spec.with_instances(known_cluster(services, spec.id).instances)
    return spec


def shared_nodes(services: Services, fleet: Iterable[ClusterSpec]) -> SharedNodes:
    return SharedNodes(with_recorded_machines(services, fleet))


def _witnesses(services: Services, cluster_id: str) -> list[BackupEntry]:
    """Return the ordinary backups, newest first. Those of a cluster that has lost its data come last."""
    ranked = assessments_of(services.reader, list_backups(services.reader, cluster_id), services.clock())
    identity = next((each.entry.identity for each in ranked if each.entry.identity and not each.has("data_loss")), "")

    def is_doubtful(each: BackupAssessment) -> bool:
        return each.has("future_dated") or (each.has("data_loss") and each.entry.identity != identity)

    return [
        each.entry for each in sorted(ranked, key=is_doubtful) if not (each.entry.emergency or each.entry.imported_at)
    ]


def _first_plan(services: Services, entries: Iterable[BackupEntry]) -> BackupPlan | None:
    for entry in islice(entries, _MAX_PLANS_READ):
        try:
            plan = read_backup_plan(
                services.reader, load_manifest(services.reader, entry.cluster_id, entry.backup_id)[0]
            )
        except HoldfastError as error:
            if error.code not in (*UNUSABLE_MANIFEST, "backup_plan_changed"):
                raise
        else:
            if plan:
                return plan
    return None
