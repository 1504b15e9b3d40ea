"""The gate: may a run take its next step, given what has happened since its plan was made?

An approval covers the situation in the plan's `assumes`. If only the revision has moved on, the newer writes are backed
up and the run continues. Any other change needs a new plan. restore/execution/gate.py gathers the facts and
acts on the verdict.

An approval covers etcd's cluster id, members, quorum and revision, the last restore, and the copies that are lost. What
has happened since the plan was made, and what the run then does:

- nothing changed, or only the revision within 30 seconds: continues.
- the plan replaces the nodes' files: takes another emergency backup, with those files, and continues.
- only the revision changed, over a longer time: takes another emergency backup, keeps the pods, disks and leaders in
  that one, and continues.
- etcd is still down but may have run, or five minutes have passed, and the emergency backup is of a database file:
  copies that file again, and continues.
- Holdfast chose the source, and a member, that copy, a backup or the continuous log now shows newer writes: is refused.
- a snapshot was imported that is ahead of the source and of the running members: is refused.
- Holdfast chose the nodes' own data, and a majority of the stopped members have run since: is refused.
- a stopped member that had no data has some now: is refused.
- a member that the plan leaves out as unreachable is back, perhaps with newer data: is refused.
- a cluster that was down or wiped has restarted empty: backs it up and continues.
- another restore began, the cluster id or members changed, the revision or Raft index fell, or the key of the backup's
  Secrets was removed: is refused.
- a node whose keys the restore keeps has another certificate authority, as after `kubeadm init`: is refused.
- the cluster, or the member to replace, has recovered: is refused.
- the nodes are unreachable, or etcd went down with more than 30 seconds of unsaved writes: waits two minutes, then is
  refused.

A refused run is rolled back. The gate honours the overrides in the approved plan: with `--allow cluster_healthy`, a
cluster that has recovered is backed up and restored; with `--allow no_emergency_snapshot`, the run continues although
etcd went down.

Before the point of no return, a restore cannot be resumed if it was aborted, if the cluster that it stopped has run
since, or if it ended over a day ago without stopping anything. After that point, a resumed run first backs up a cluster
that was started again.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Literal

from holdfast.backup.rules.encryption_keys import needed_keys
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.catalogue.rules.data_loss import CLUSTER_LOST_DATA
from holdfast.catalogue.rules.restore_history import PastRestore
from holdfast.common.text.figures import minute
from holdfast.formats.kubernetes.key_names import missing_keys
from holdfast.models.data_copy import DataCopy
from holdfast.models.gate import Assumptions, Datastore
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import RestoreFacts, RestorePlan
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.inspection.rules.quorum import healthy_voters, quorum_of
from holdfast.restore.source.rules.remainder import unplanned_losses
from holdfast.restore.source.rules.restore_loss import copy_name
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP

# A running cluster is written to all the time, so a restore always discards some writes that no backup has. An
# emergency backup is good enough until it is this old.
MAX_UNSAVED = timedelta(seconds=30)
# The copy of a stopped member's file lasts longer, as long as no member's log has changed.
_MAX_COPY_AGE = timedelta(minutes=5)
# How long to wait for nodes and members that may only be restarting.
MAX_WAIT = timedelta(minutes=2)
# A plan may already be this old when it is approved.
_MAX_PAUSE = timedelta(hours=24)
# Covers the retries of a function. Whoever resumes a run after that expects to follow a restore, not to start one.
_MAX_RESEND_DELAY = timedelta(minutes=15)
# More revisions than a cluster can use up between the gate and its shutdown.
_REVISION_HEADROOM = MIN_REVISION_BUMP // 100
# A wiped datastore that has gained more revisions than this, and overtaken the backup, probably has its old data again.
_MAX_WIPED_WRITES = 10_000
# An etcd that fails to start without its data leaves an empty database, which is smaller than this.
_EMPTY_DB_BYTES = 64 * 1024

# How far a run has got:
#   new           no step has started
#   prepared      only steps that leave the cluster running, such as the download
#   begun         a step that changes the cluster has started
#   quiet         clients can no longer write, because the API servers are stopped or the datastore is being stopped
#   stopped       the datastore is stopped on all nodes
#   irreversible  the point of no return may have been passed
Stage = Literal["new", "prepared", "begun", "quiet", "stopped", "irreversible"]


@dataclass(frozen=True)
class Inspection:
    """What the nodes report now.

    `unseen` are nodes that the plan changes, but whose state could not be read. `is_split` means that the members
    belong to several etcd clusters; `datastore` is then one of them. `is_saved` means that the plan's emergency backup
    is still in the store. `lost_keys` are the plan's encryption keys that a node no longer has, or None if unknown.
    `changed_logs` are the nodes whose write-ahead log differs from the one that the plan saw. `returned` are the
    member nodes that the plan leaves out as unreachable, but that respond again. `working_peers` are the addresses of
    members that have a leader, although no member has reported through its node. `refilled` are the nodes that have
    a database or a log which they lacked when the plan was made. `rekeyed` are those of `nodes_with_other_authority`.
    `has_files_to_save` is the result of `can_save_files`.
    """

    assumed: Datastore | None
    datastore: Datastore | None
    unseen: tuple[str, ...] = ()
    is_split: bool = False
    is_saved: bool = True
    waited: timedelta = timedelta()
    lost_keys: tuple[str, ...] | None = ()
    changed_logs: tuple[str, ...] = ()
    returned: tuple[str, ...] = ()
    working_peers: tuple[str, ...] = ()
    refilled: tuple[str, ...] = ()
    rekeyed: tuple[str, ...] = ()
    has_files_to_save: bool = False


@dataclass(frozen=True)
class Interruption:
    """What has happened since a run's last step.

    `later_backup` is a verified backup. `was_restored` comes from the catalogue, which also has the restores of
    releases that kept no history.
    """

    last_step_at: datetime
    later_backup: str | None = None
    was_restored: bool = False
    record_lost: bool = False


@dataclass(frozen=True)
class GateFacts:
    """`interruption` is set for a resumed run. `inspection` is None until the nodes have been queried."""

    now: datetime
    stage: Stage
    is_aborted: bool = False
    history: tuple[PastRestore, ...] = ()
    interruption: Interruption | None = None
    inspection: Inspection | None = None
    stored_since: int = 0  # a revision that has been stored since the plan was made, besides `copies`
    copies: tuple[DataCopy, ...] = ()  # the stored ones, listed again for the inspection


@dataclass(frozen=True)
class Verdict:
    """`reason` continues a sentence whose subject is the cluster.

    `wait` asks for another inspection. `try to back up` continues even if the backup fails: the datastore accepts no
    writes and no backup of it was promised, or the approver has accepted the loss.
    """

    action: Literal["proceed", "back up", "try to back up", "wait", "refuse", "abort"]
    reason: str = ""


def decide(plan: RestorePlan, facts: GateFacts) -> Verdict:
    """Return the verdict. Without an inspection, `proceed` means only that the stored records allow the step."""
    if facts.is_aborted and facts.stage != "irreversible":
        return Verdict("abort")
    if reason := _restored_since(plan, facts) or _outlived(plan, facts) or _loses_more(plan, facts):
        return Verdict("refuse", reason)
    seen = facts.inspection
    if seen is None:
        return Verdict("proceed")
    if seen.unseen and not (seen.datastore and seen.datastore.has_quorum):
        return _wait_or_refuse(seen, f"cannot be compared with the plan: no report from {', '.join(seen.unseen)}")
    if seen.lost_keys is None and facts.stage != "irreversible":
        return _wait_or_refuse(seen, "cannot be compared with the plan: a node does not report its encryption keys")
    can_stop = facts.stage != "irreversible" or (seen.datastore and seen.datastore.has_quorum)
    if seen.rekeyed and can_stop:
        nodes = ", ".join(seen.rekeyed)
        return Verdict("refuse", f"has a different certificate authority on {nodes} than when the plan was made")
    if seen.lost_keys and can_stop:
        return Verdict("refuse", f"no longer has the key of the backup's Secrets: {', '.join(seen.lost_keys)}")
    if seen.returned and facts.stage in ("new", "prepared"):
        return Verdict("refuse", f"has {', '.join(seen.returned)} back, whose data the plan leaves out")
    if seen.datastore is None:
        return _while_down(plan, facts, seen)
    # Rancher's restore comes here only while Rancher lacks the request, so the run has changed nothing.
    if facts.stage == "irreversible" and not plan.rancher:
        return _past_no_return(plan, facts, seen, seen.datastore)
    if reason := _change(plan, facts, seen, seen.datastore):
        return Verdict("refuse", reason)
    verdict = _save_writes(plan, facts, seen, seen.datastore)
    if verdict.action == "proceed" and seen.has_files_to_save and facts.stage in ("new", "prepared"):
        return Verdict("try to back up", "has files that the restore replaces")
    return verdict


def replaces_files(plan: RestorePlan) -> bool:
    return plan.job == "restore" and plan.mode in FILE_RESTORING_MODES and bool(plan.bundle_keys)


def can_save_files(plan: RestorePlan, surveys: Iterable[NodeSurvey]) -> bool:
    """Return whether the plan replaces files, and each of those nodes has some that an undo could bring back."""
    with_files = {survey.node for survey in surveys if survey.bundle_paths}
    return replaces_files(plan) and plan.emergency is not None and with_files.issuperset(plan.bundle_keys)


def assumptions_of(observed: ObservedCluster, plan: RestorePlan, backup: ChosenBackup | None = None) -> Assumptions:
    keys = _assumed_keys(observed, backup) if backup and plan.job == "restore" and not plan.bundle_keys else ()
    return Assumptions(
        datastore=datastore_of(observed, plan),
        last_restore=observed.last_restore,
        encryption_keys=keys,
        wal_sums={node: facts.wal_sum for node, facts in observed.facts.items() if facts.wal_sum},
        without_log=_without_log(observed) if rewinds_data(plan) and not observed.etcds else {},
    )


def assumed_authorities(observed: ObservedCluster, plan: RestorePlan) -> dict[str, tuple[str, ...]]:
    """Return the fingerprints of the certificate authorities that a restore leaves in place, by node."""
    if plan.job != "restore":
        return {}
    return _authorities(each for each in observed.reported_surveys if each.node not in plan.bundle_keys)


def nodes_with_other_authority(
    assumed: Mapping[str, Collection[str]], surveys: Iterable[NodeSurvey]
) -> tuple[str, ...]:
    """Return the nodes that have none of their `assumed_authorities` left. A rotation begins by adding one."""
    held = _authorities(surveys)
    return tuple(node for node in assumed if node in held and set(held[node]).isdisjoint(assumed[node]))


def _authorities(surveys: Iterable[NodeSurvey]) -> dict[str, tuple[str, ...]]:
    return {each.node: each.inventory.authorities for each in surveys if each.inventory and each.inventory.authorities}


def _without_log(observed: ObservedCluster) -> dict[str, int]:
    members = {each.node for each in observed.surveys if each.etcd}
    return {node: facts.db_size for node, facts in observed.facts.items() if node in members and not facts.wal_size}


def has_data_again(without_log: Mapping[str, int], node: str, facts: RestoreFacts) -> bool:
    """Compare a node with the plan's `Assumptions.without_log`."""
    return node in without_log and (facts.wal_size > 0 or facts.db_size > max(without_log[node], _EMPTY_DB_BYTES))


def _assumed_keys(observed: ObservedCluster, backup: ChosenBackup) -> tuple[str, ...]:
    """Return the backup's keys that every API server has. The plan's findings deal with the others."""
    needed = needed_keys(backup.verified)
    servers = [observed.facts.get(survey.node) for survey in observed.surveys if survey.apiserver]
    missing = {key for facts in servers for key in missing_keys(needed, facts.encryption_keys if facts else ())}
    return tuple(sorted(needed - missing)) if servers else ()


def datastore_of(observed: ObservedCluster, plan: RestorePlan) -> Datastore | None:
    """Summarize the members' reports. Return None if there are none.

    The gate compares no hashes, so what a plan has learned from those does not count either.
    """
    if observed.etcd is None or not observed.etcd.statuses:
        return None
    etcd = observed.etcd.model_copy(update={"digests": {}, "outvoted": ()})
    newest = max(etcd.statuses, key=lambda status: status.revision)
    # Every revision takes a raft entry, and a restore starts a new raft log.
    was_born_empty = newest.is_sqlite or newest.raft_index >= newest.revision
    return Datastore(
        cluster_id=etcd.cluster_id,
        revision=newest.revision,
        members=tuple(sorted(member.member_id for member in etcd.members)),
        healthy=tuple(sorted(observed.nodes[each] for each in healthy_voters(etcd) if each in observed.nodes)),
        has_quorum=replace(observed, etcd=etcd).voters().has_quorum,
        is_wiped=plan.job == "restore" and was_born_empty and 0 < newest.revision < plan.revision,
        raft_index=max(status.raft_index for status in etcd.statuses),
    )


def restored_revision(plan: RestorePlan) -> int:
    """Return the revision at which the restored cluster starts."""
    return plan.revision + _bump(plan)


def rewinds_data(plan: RestorePlan) -> bool:
    """Return whether the plan replaces the cluster's data, unlike a member replacement or an object restore."""
    return plan.job in ("restore", "restore-quorum")


def _bump(plan: RestorePlan) -> int:
    if plan.merged_snapshot:
        return plan.merged_snapshot.hash_kv.revision - plan.revision
    return max((int(each.values.get("bump") or 0) for step in plan.steps for each in step.commands), default=0)


def _restored_since(plan: RestorePlan, facts: GateFacts) -> str:
    known = plan.assumes.last_restore if plan.assumes else 0
    later = [each for each in facts.history if each.serial > known and each.run_id != plan.run_id]
    return f"has been restored by {later[-1].run_id} since the plan was made" if later else ""


def _outlived(plan: RestorePlan, facts: GateFacts) -> str:
    """Return why a run that was interrupted before its point of no return cannot be resumed, or ""."""
    pause = facts.interruption
    if pause is None or facts.stage == "irreversible":
        return ""
    if pause.was_restored and (rewinds_data(plan) or pause.record_lost):
        return f"has been restored since the last step of {plan.run_id}"
    has_begun_restoring = rewinds_data(plan) and facts.stage != "new"
    is_only_prepared = has_begun_restoring and facts.stage == "prepared"
    # A cluster that was never stopped is expected to run on. The inspection then deals with its writes.
    may_have_run = not pause.record_lost and (not has_begun_restoring or is_only_prepared)
    if pause.later_backup and not may_have_run:
        return f"has run since the last step of {plan.run_id} (backup {pause.later_backup})"
    if is_only_prepared and facts.now - pause.last_step_at > _MAX_PAUSE:
        return f"was not stopped by {plan.run_id}, whose last step was over a day ago"
    return ""


def _loses_more(plan: RestorePlan, facts: GateFacts) -> str:
    """Return which stored copy the approver has not agreed to lose, or "".

    Naming the source, or allowing a running cluster, gives up the cluster's later writes, but not an import.
    """
    if facts.stage == "irreversible":
        return ""
    copies = [each for each in facts.copies if each.objection != "emptied" and each.condition != "damaged"]
    if facts.stored_since:
        copies.append(DataCopy(kind="log", name="", condition="unread", revision=facts.stored_since))
    running = facts.inspection.datastore if facts.inspection and not _was_emptied(plan) else None
    for copy in unplanned_losses(plan, copies):
        if copy.kind == "import" and not (running and running.revision >= copy.revision):
            return f"has {copy_name(copy)} by now, at revision {copy.revision}, whose data the plan would drop"
        # Only a verification can tell the data of an emptied cluster from what it has lost.
        if promises_newest_state(plan) and not (_was_emptied(plan) and copy.condition == "unread"):
            return f"has run since the plan was made, and revision {copy.revision} is stored by now"
    return ""


def _was_emptied(plan: RestorePlan) -> bool:
    return any(each.code == CLUSTER_LOST_DATA for each in plan.findings)


def why_not_sent_again(first_attempt_at: datetime, now: datetime) -> str:
    """Return why a request that never reached Rancher needs a new plan, or "" if it may still be sent."""
    if now - first_attempt_at <= _MAX_RESEND_DELAY:
        return ""
    return f"was to be restored at {minute(first_attempt_at)}, which is too long ago to request that again"


def _while_down(plan: RestorePlan, facts: GateFacts, seen: Inspection) -> Verdict:
    if facts.interruption and facts.interruption.later_backup and facts.stage == "irreversible":
        backup = facts.interruption.later_backup
        return Verdict("refuse", f"has run since the last step (backup {backup}), and can no longer be backed up")
    if facts.stage in ("quiet", "stopped", "irreversible"):
        return Verdict("proceed", "was stopped by this run")
    if seen.working_peers and rewinds_data(plan) and "cluster_healthy" not in plan.allowed:
        return Verdict("refuse", f"has a quorum again, with the members at {', '.join(seen.working_peers)}")
    if seen.refilled:
        return Verdict("refuse", f"has data on {', '.join(seen.refilled)} again, which the plan has not read or saved")
    if _may_have_had_quorum(plan, seen):
        nodes = ", ".join(seen.changed_logs)
        return Verdict("refuse", f"may have taken writes since the plan was made: etcd has run again on {nodes}")
    if plan.emergency is None:
        return Verdict("proceed", "is down, and the plan promised no emergency backup")
    if _is_backup_recent(plan, facts, seen):
        return Verdict("proceed", "is down, and its emergency backup is recent")
    if seen.assumed is None:  # its emergency backup is of a database file
        must_succeed = _promises_own_data(plan) and "no_emergency_snapshot" not in plan.allowed
        return Verdict("back up" if must_succeed else "try to back up", "may have run since its file was copied")
    verdict = _wait_or_refuse(seen, "no longer responds, so its writes since the plan was made cannot be backed up")
    if verdict.action == "refuse" and "no_emergency_snapshot" in plan.allowed:
        return Verdict("try to back up", verdict.reason)
    return verdict


def _may_have_had_quorum(plan: RestorePlan, seen: Inspection) -> bool:
    """A minority acknowledges no write, but may well write to its logs each time that it is restarted."""
    if not (seen.changed_logs and plan.source and plan.assumes and promises_newest_state(plan)):
        return False
    if _was_emptied(plan) and not plan.source.is_own_data:
        return False
    unseen = len(plan.source.left_out)
    return 2 * (len(seen.changed_logs) + unseen) > len(plan.assumes.wal_sums) + unseen


def promises_newest_state(plan: RestorePlan) -> bool:
    """Return whether the approver left the source to Holdfast, and has not accepted that the cluster runs on."""
    return plan.job == "restore" and plan.source is not None and "cluster_healthy" not in plan.allowed


def _promises_own_data(plan: RestorePlan) -> bool:
    """Return whether the approver expects to lose nothing that the nodes have."""
    return plan.source is not None and plan.source.is_own_data and promises_newest_state(plan)


def why_source_is_outdated(plan: RestorePlan, revision: int) -> str:
    """Return why the nodes' data, which is now at this revision, needs a new plan, or ""."""
    if plan.source and plan.source.folder and _was_emptied(plan):
        return ""  # the emptied cluster counts its own revisions, and no etcd writes to that folder
    is_promised = _promises_own_data(plan) or (promises_newest_state(plan) and not _was_emptied(plan))
    data = DataCopy(kind="member", name="", condition="unread", revision=revision)
    if not (is_promised and revision and unplanned_losses(plan, [data])):
        return ""
    return f"has run since the plan was made: its data is at revision {revision}, but the plan restores {plan.revision}"


def _wait_or_refuse(seen: Inspection, reason: str) -> Verdict:
    return Verdict("wait" if timedelta() <= seen.waited < MAX_WAIT else "refuse", reason)


def _change(plan: RestorePlan, facts: GateFacts, seen: Inspection, now: Datastore) -> str:
    """Return how the datastore differs from the plan's, apart from newer writes, or ""."""
    assumed = seen.assumed
    if seen.is_split:
        return "has members of several etcd clusters"
    if plan.source and plan.source.left_out and _are_left_out_nodes_back(plan.source.left_out, now):
        return f"has a leader again, so {' or '.join(plan.source.left_out)} must be running, but the plan leaves it out"
    if _bump(plan) and now.revision + _REVISION_HEADROOM > restored_revision(plan):
        return f"is at revision {now.revision}, too high for the plan's revision bump (to {restored_revision(plan)})"
    if facts.stage == "stopped" and now.has_quorum and rewinds_data(plan):
        return "was started again after this run had stopped it"
    if (assumed is None or now.revision > assumed.revision) and (reason := why_source_is_outdated(plan, now.revision)):
        return reason
    if now.is_wiped and (assumed is None or assumed.is_wiped):
        return ""  # it crash-loops or restarts empty, and a new plan would be outdated just as fast
    if assumed is None:
        may_run = rewinds_data(plan) and "cluster_healthy" in plan.allowed
        return "was down when the plan was made, and is running again" if now.has_quorum and not may_run else ""
    if reason := _other_datastore(assumed, now):
        return reason
    if _may_have_data_again(assumed, now) and now.revision - assumed.revision > _MAX_WIPED_WRITES:
        return f"may have its data again: its revision rose from {assumed.revision} to {now.revision} since the plan"
    # Every revision takes a raft entry, so only a restored datastore has fewer entries than revisions.
    if assumed.is_wiped and 0 < now.raft_index < now.revision:
        return "was empty when the plan was made, and has been restored since"
    if assumed.members and now.members and assumed.members != now.members:
        return "has other members than when the plan was made"
    if rewinds_data(plan) and now.has_quorum and not assumed.has_quorum and "cluster_healthy" not in plan.allowed:
        return "had no quorum when the plan was made, and has recovered"
    if plan.replaced in now.healthy and plan.replaced not in assumed.healthy:
        return f"has a healthy member on {plan.replaced} again"
    return ""


def _are_left_out_nodes_back(left_out: tuple[str, ...], now: Datastore) -> bool:
    """A member that has a leader without a visible quorum has peers that only Holdfast cannot reach."""
    is_visible = now.has_quorum and len(now.healthy) >= quorum_of(len(now.members))
    return any(node in now.healthy for node in left_out) or bool(now.healthy and not is_visible)


def _may_have_data_again(assumed: Datastore, now: Datastore) -> bool:
    """A node that started without its data disk keeps its cluster id and member id when the disk comes back."""
    return assumed.is_wiped and not now.is_wiped


def _other_datastore(assumed: Datastore, now: Datastore) -> str:
    if now.cluster_id != assumed.cluster_id:
        return f"now runs etcd cluster {now.cluster_id}, but the plan was made for {assumed.cluster_id}"
    if now.revision < assumed.revision:
        return f"has gone back from revision {assumed.revision} to {now.revision} since the plan was made"
    # A manual restore can keep the cluster id and the revision, but it starts a new Raft log.
    if 0 < now.raft_index < assumed.raft_index:
        return f"has gone back from Raft index {assumed.raft_index} to {now.raft_index} since the plan was made"
    return ""


def _past_no_return(plan: RestorePlan, facts: GateFacts, seen: Inspection, now: Datastore) -> Verdict:
    """Judge a datastore that responds although the run may have replaced it: it may be old, restored or empty."""
    restored = restored_revision(plan)
    change = _other_datastore(seen.assumed, now) if seen.assumed else "has been started since the plan was made"
    if change and now.has_quorum:
        is_own_work = now.is_wiped or 0 <= now.revision - restored < MIN_REVISION_BUMP
        if not is_own_work or (facts.interruption and facts.interruption.later_backup):
            return Verdict("refuse", change)
    if change and now.revision == restored:
        return Verdict("proceed", "has the restored data")
    if not change and _bump(plan) and now.revision + _REVISION_HEADROOM > restored:
        return Verdict("refuse", f"is at revision {now.revision}, too high for the plan's revision bump")
    return _save_writes(plan, facts, seen, now)


def _save_writes(plan: RestorePlan, facts: GateFacts, seen: Inspection, now: Datastore) -> Verdict:
    assumed, is_irreversible = seen.assumed, facts.stage == "irreversible"
    is_loss_accepted = "no_emergency_snapshot" in plan.allowed
    if assumed is None:
        may_fail = is_loss_accepted or not now.has_quorum
        return Verdict("try to back up" if may_fail else "back up", "responds again")
    if plan.emergency is None:
        return Verdict("proceed", "is to be changed without an emergency backup, as approved")
    # A datastore that was wiped again has the same id, and can reach the same revision with other writes.
    is_same = (now.cluster_id, now.revision) == (assumed.cluster_id, assumed.revision) and not now.is_wiped
    if seen.is_saved and now.revision and is_same:
        return Verdict("proceed", "has had no writes since its emergency backup")
    # If the run had stopped the cluster, someone has put it back into service, and there is no approval prompt left.
    is_back_in_use = (is_irreversible and now.has_quorum) or _may_have_data_again(assumed, now)
    if _is_backup_recent(plan, facts, seen) and not is_back_in_use:
        return Verdict("proceed", "has a recent emergency backup")
    reason = "has been written to since its emergency backup" if seen.is_saved else "has lost its emergency backup"
    may_fail = is_loss_accepted or (is_irreversible and not now.has_quorum)
    return Verdict("try to back up" if may_fail else "back up", reason)


def _is_backup_recent(plan: RestorePlan, facts: GateFacts, seen: Inspection) -> bool:
    """The backup began when the plan was made. A plan from the future shows a wrong clock, so its age is unknown."""
    has_stood_still = seen.assumed is None and plan.assumes and plan.assumes.wal_sums and not seen.changed_logs
    limit = _MAX_COPY_AGE if has_stood_still else MAX_UNSAVED
    return seen.is_saved and timedelta() <= facts.now - plan.made_at <= limit
