"""Find out before a backup what would block its restore, by running the restore planner's own checks.

The rehearsal checks the present machines, and blank ones with the same programs, images and disks, which takes one more
command on each control-plane node. The findings, and whether each is announced:

- `restore_blocked`: A restore would be refused, for example for lack of `etcdutl`, of disk space, or of a key for the
  Secrets. Announced: yes.
- `restore_limited`: Only Rancher can restore the cluster, or it cannot move to other addresses. Announced: no.
- `backup_without_cluster`: The database has no namespace `kube-system` under any prefix, so it is not the API server's.
  Listings show it as `no cluster`, and it displaces no good backup. Driver `other` is exempt. Announced: yes.

The keys and `kube-system` are checked when the backup is verified, so `cluster check` omits them. Refusals that depend
on the disaster, such as `node_unreachable` and `hosts_differ`, cannot be foreseen. If the transport cannot restore at
all, `status` lists the cluster under "Database only".
"""

from collections.abc import Iterator, Mapping
from datetime import datetime
from itertools import count

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.catalogue.rules.cluster_findings import RESTORE_BLOCKED, RESTORE_LIMITED
from holdfast.models.backup import Manifest, SecretsBundle, SnapshotObject
from holdfast.models.cluster import ClusterSpec
from holdfast.models.database import DatabaseHead
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import BackupPlan, Finding, info, warn
from holdfast.models.restore import ChangeRequest, RestoreFacts
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.diagnosis.rules.plan_findings import check_repairs
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.edits.findings import rehearse_edits
from holdfast.restore.plan.rules.member_planner import MemberPlanner
from holdfast.restore.plan.rules.planner import Planner

# The refusals that depend on the disaster: on what is left by then, or on the backup that is chosen.
DEPENDS_ON_DISASTER = frozenset(
    (
        *("cluster_healthy", "cluster_mismatch", "cluster_still_runs", "no_emergency_snapshot", "node_unreachable"),
        *("unfinished_restore", "upgrade_unfinished", "user_cluster_missing", "user_cluster_upgrading", "volume_lost"),
        *("hosts_differ", "kubernetes_downgrade", "datastore_differs", "server_release_older"),
        *("quorum_no_data", "quorum_restore_instead"),
        *("backup_damaged", "backup_not_verified", "backup_of_other_cluster", "backup_possibly_dirty"),
        *("manifest_unsigned", "cluster_keys_differ"),
    )
)
# With these obstacles, the cluster can still be restored in another way. They are shown, but not announced.
_BY_DESIGN, _ELSEWHERE = "rancher_manages_nodes", " onto other addresses"
_NO_HASH = "0" * 64


def rehearse(
    planner: Planner,
    spec: ClusterSpec,
    plan: BackupPlan,
    surveys: tuple[NodeSurvey, ...],
    facts: Mapping[str, RestoreFacts],
    etcd: EtcdFacts,
    nodes: Mapping[str, str],
    now: datetime,
) -> Iterator[Finding]:
    """Yield each lasting obstacle once: for these machines, for blank ones, and for blank ones at other addresses."""
    observed = ObservedCluster(surveys, facts, etcd, etcd.members, etcd.failures, nodes)
    backup = _expected_backup(plan, observed)
    passing = {*DEPENDS_ON_DISASTER, *planner.disaster_codes}
    if len({each.version for each in etcd.statuses}) > 1:
        passing.add("version_differs")  # an upgrade is under way
    if any(observed.survey_of(each.endpoint) is None for each in observed.failures):
        passing |= {"bundle_missing", "server_joins"}
        passing |= set() if any(each.apiserver for each in observed.surveys) else {"layout_unknown"}
    for where, mode, machines in _scenes(planner, observed):
        request = ChangeRequest(cluster=spec.id, backup=plan.backup_id, mode=mode)
        found = (*planner.findings(spec, machines, backup, request, now), *check_repairs(machines, request))
        refusals = [each for each in found if each.level == "refuse" and each.code not in passing]
        passing |= {each.code for each in refusals}
        yield from (_as_obstacle(each, where) for each in refusals)
    if isinstance(planner, MemberPlanner):
        yield from rehearse_edits(observed.surveys)


def _as_obstacle(refusal: Finding, where: str) -> Finding:
    text = f"a restore{where} would be refused ({refusal.code}): {refusal.text}"
    if refusal.code == _BY_DESIGN or where == _ELSEWHERE:
        return info(RESTORE_LIMITED, text, refusal.hint)
    return warn(RESTORE_BLOCKED, text, refusal.hint)


def _scenes(planner: Planner, observed: ObservedCluster) -> Iterator[tuple[str, RestoreMode, ObservedCluster]]:
    yield "", planner.modes[0], observed
    if "new-hosts" not in planner.modes or not planner.nodes_are_hosts:
        return
    facts = {node: _without_data(each) for node, each in observed.facts.items()}
    blank = tuple(map(_blank, observed.surveys))
    yield " onto blank machines", "new-hosts", ObservedCluster(observed.surveys, facts, reported=blank)
    if planner.moves_hosts:
        moved = tuple(map(_elsewhere, blank, count(1)))
        yield _ELSEWHERE, "new-hosts", ObservedCluster(moved, facts)


def _blank(survey: NodeSurvey) -> NodeSurvey:
    """Return a machine of the same make: it has the programs, the images and the disks, but no files."""
    if survey.topology == "none":
        return survey
    files = {"etcd": None, "apiserver": None, "node_name": "", "kubelet_files": (), "bundle_paths": ()}
    return survey.model_copy(update={"topology": "none", **files})


def _elsewhere(survey: NodeSurvey, number: int) -> NodeSurvey:
    return survey.model_copy(update={"addresses": (f"192.0.2.{number}", f"2001:db8::{number}")})


def _without_data(facts: RestoreFacts) -> RestoreFacts:
    """Only new machines need openssl, so its absence today is no obstacle."""
    return facts.model_copy(update={"pods": (), "data_exists": False, "tools": (*facts.tools, "openssl")})


def _expected_backup(plan: BackupPlan, observed: ObservedCluster) -> ChosenBackup:
    """Describe the backup that the plan will take. The checks read none of the hashes and counts that it lacks."""
    source = observed.survey_of(plan.member.node)
    stored = {"key": "", "size": 0, "object_sha256": _NO_HASH}
    stored["compression"] = "zstd" if source and "zstd" in source.tools else "gzip"
    times = {"started_at": plan.made_at, "finished_at": plan.made_at}
    snapshot = {**stored, **times, "raw_size": plan.expected_bytes, "sha256": _NO_HASH, "checksum": ""}
    if source and source.uses_sqlite:
        snapshot["sqlite"] = {"revision": 0, "compact_revision": 0}
    names = tuple(each.name for each in observed.member_list())
    manifest = Manifest(
        cluster_id=plan.cluster_id,
        backup_id=plan.backup_id,
        run_id=plan.run_id,
        kind=plan.kind,
        sealed_at=plan.made_at,
        holdfast_version="",
        source=plan.snapshot_source(),
        snapshot=SnapshotObject.model_validate(snapshot),
        database=DatabaseHead(page_size=0, high_water_pages=0, txid=1, revision=0, compact_revision=-1, members=names),
        bundles=tuple(SecretsBundle.model_validate({**stored, "node": node, "files": 0}) for node in plan.bundle_nodes),
    )
    return ChosenBackup("verified", manifest, plan=plan)
