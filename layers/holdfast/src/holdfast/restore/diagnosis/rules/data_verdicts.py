"""The verdicts on etcd's data: it is split, lost, corrupt, outdated or too large.

Over SSH and Systems Manager, each member makes a linearizable read, and then hashes its keys at one common revision.
Two members differ if

- their hashes differ at the same compact revision,
- one's read returns a lower revision than the other had reported before, or
- their revisions are more than 20 apart, allowing for the Raft entries that each has applied. Backups and the other
  transports use only this test before they choose a member.

A member is blamed only if it differs from a majority whose members do not differ. A replacement is refused with
`members_unequal` if the members that would stay differ.

Hashing may take three seconds, or eight if a member is down or corrupt. If it times out, or etcd compacts meanwhile, a
note says so. The cure and the plan of a replacement then warn you to compare the hashes yourself.

An etcd that a recorded restore has abandoned always loses. Otherwise the revisions of two histories are not comparable.
Holdfast keeps the side that has more members, unless it has started again empty under the same cluster id. Between
equal sides, the backups' cluster id decides. You choose if that leaves a tie, or if the smaller side may come from a
restore of which there is no record. Sides that share a cluster id and have no majority are rebuilt by a restore, which
saves each as a backup.
"""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.backup.rules.corruption import (
    alarmed_members,
    diverged_members,
    has_unattributed_corruption,
    has_unequal_members,
)
from holdfast.catalogue.rules.assessment import is_bumped
from holdfast.catalogue.rules.data_loss import describe_loss
from holdfast.common.text.advised_restore import advised_restore
from holdfast.common.text.figures import human_bytes, plural
from holdfast.common.text.name_lists import join_all
from holdfast.models.health import CureCommand, Effects
from holdfast.restore.diagnosis.rules.evidence import names
from holdfast.restore.diagnosis.rules.newest_writes import describe_abandoned, describe_newest
from holdfast.restore.diagnosis.rules.outage_facts import (
    OutageFacts,
    common_revision,
    highest_revision,
    is_behind_backup,
)
from holdfast.restore.diagnosis.rules.proof import combined_proof
from holdfast.restore.diagnosis.rules.repairs import Nodes
from holdfast.restore.diagnosis.rules.safety import is_empty_beside_the_data, kept_nodes
from holdfast.restore.diagnosis.rules.subjects.member_data import (
    compare_members,
    describe_revisions,
    reclaim_space,
    stop_members,
)
from holdfast.restore.diagnosis.rules.subjects.repair import Repair
from holdfast.restore.diagnosis.rules.unseen import (
    beyond_reach,
)
from holdfast.restore.diagnosis.rules.verdict import (
    Verdict,
    list_hosts,
    peer_names,
    recheck_command,
    repair_verdict,
    replace_command,
    restore_command,
    restore_verdict,
)
from holdfast.restore.inspection.rules.membership import host_of
from holdfast.restore.source.rules.source_plan import disagrees_with_peers
from holdfast.runs.rules.node_facts import claim_to_cluster, etcd_sides


def returned_members(facts: OutageFacts) -> Verdict | None:
    """A replacement stops the member and keeps its data, so the abandoned etcd needs no step of its own."""
    marks = {report.node: report.abandoned for report in facts.observed.etcds if report.abandoned}
    returned = [node for node in facts.nodes if node.name in marks]
    if not returned:
        return None
    sides = etcd_sides([report for report in facts.observed.etcds if report.abandoned])
    evidence = tuple(describe_abandoned(side, facts.newest_writes, marks[side[0].node].revision) for side in sides)
    problem = f"etcd is split: the restore {marks[returned[0].name].run_id} abandoned the etcd on {names(returned)}"
    verdict = Verdict("etcd_split", problem, "repair", nodes=returned, evidence=evidence, is_whole_sentence=True)
    salvage = "To get objects out of that data, use `holdfast snapshot salvage` and `holdfast snapshot get`."
    if not facts.observed.seen_voters().has_quorum or facts.observed.lost_data or is_behind_backup(facts):
        advice = (
            f"The restored etcd is not serving its data. Stop the abandoned one, so that clients cannot write "
            f"to it, and check again. {salvage}"
        )
        return replace(verdict, advice=advice, commands=(*stop_members(returned), recheck_command(facts)))
    advice = (
        f"Keep the restored etcd on {names(kept_nodes(facts.nodes))}, and join {names(returned)} to it. Until then, "
        f"clients may write to either. {salvage}"
    )
    commands = tuple(replace_command(facts, node) for node in returned)
    return replace(verdict, cure="replace_member", advice=advice, commands=commands)


def split_etcd(facts: OutageFacts) -> Verdict | None:
    etcds, kept = facts.observed.etcds, kept_nodes(facts.nodes)
    strays = [node for node in facts.nodes if node.status and node not in kept]
    if not strays:
        return None
    backup = kept[0].files
    recorded = backup.manifest.source.etcd_cluster_id if backup else ""
    evidence = ["revisions: " + ", ".join(f"{each.node} {each.status.revision}" for each in etcds)]
    newest = [line for side in etcd_sides(etcds) for line in describe_newest(side, facts.newest_writes)]
    may_be_restored = _may_be_restored(facts, strays, kept)
    evidence += newest if may_be_restored or not facts.is_registered else ()
    evidence += () if may_be_restored else _own_writes(strays)
    has_one_id = len({each.cluster_id for each in etcds}) == 1
    if backup and not has_one_id and (original := [each.node for each in etcds if each.cluster_id == recorded]):
        evidence.append(f"the backup {backup.manifest.backup_id} has the cluster id of {join_all(original)}")
    problem = f"etcd is split: the data on {names(strays)} is separate from the data on {names(kept)}"
    if len({each.cluster_id for each in etcds}) == len(etcds) > 2:
        problem = f"etcd is split: each of {join_all(sorted(each.node for each in etcds))} runs a separate etcd"
    verdict = Verdict("etcd_split", problem, "repair", evidence=tuple(evidence), is_whole_sentence=True)
    if is_empty_beside_the_data(facts.nodes):
        advice = f"The etcd on {names(kept)} is empty. Stop it, and check again to restore the data on {names(strays)}."
        return replace(verdict, advice=advice, commands=(*stop_members(kept), recheck_command(facts)))
    claims = {each.node: claim_to_cluster(each, etcds, recorded) for each in etcds}
    is_sound = facts.voters.has_quorum and not has_unequal_members(facts.observed.etcd)
    has_majority = is_sound and max(claims[node.name][1] for node in kept) > len(strays)
    if has_one_id and not has_majority:
        advice = (
            "No side has a majority. Stop whatever writes to the cluster, and rebuild it from the etcd that the plan "
            "names. The others are saved as backups, from which you can restore their objects."
        )
        command = restore_command(facts, "cluster_healthy")
        return replace(verdict, cure="restore_own_data", advice=advice, commands=(command,))
    if may_be_restored or max(claims[node.name] for node in strays) == max(claims.values()):
        reason = (
            "Neither a majority nor a backup shows which side is the cluster, and their revisions are not comparable."
        )
        if may_be_restored:
            reason = (
                "Size does not show which side is the cluster: after a restore, the smaller one has the new writes."
            )
        elif facts.is_registered:
            verdict = replace(verdict, evidence=(evidence[0], *newest, *evidence[1:]))
        advice = f"{reason} Choose one. On the others, stop etcd, and move its member folder to a safe place."
        advice += " Then check again."
        return replace(verdict, advice=advice, commands=(recheck_command(facts),))
    advice = (
        f"Keep the etcd on {names(kept)}. What was written only on {names(strays)} leaves the cluster. To get those "
        "objects back, make a snapshot of the saved data with `holdfast snapshot salvage`, and read it with `holdfast "
        "snapshot get`."
    )
    rejoin = replace_command(facts, strays[0])
    if has_one_id:
        return replace(verdict, cure="replace_member", advice=advice, commands=(rejoin,))
    advice = f"If you have listed a host of another cluster, only remove it from the list. {advice}"
    if has_majority and facts.observed.seen_voters().has_quorum and len(strays) == 1 and strays[0].member:
        rejoin = rejoin.model_copy(update={"effects": Effects(removes=(strays[0].name,))})
        return replace(verdict, cure="replace_member", advice=advice, commands=(*stop_members(strays), rejoin))
    return replace(verdict, advice=advice, commands=(*stop_members(strays), recheck_command(facts)))


def corrupt_majority(facts: OutageFacts) -> Verdict | None:
    """While the corrupt members accept writes, the sound one's data would change between any plan and its restore."""
    outvoted = facts.observed.etcd.outvoted if facts.observed.etcd else ()
    corrupt = [node for node in facts.nodes if node.status and node.status.member_id in outvoted]
    sound = [node for node in facts.nodes if node.data == "intact"]
    if not sound or len(corrupt) < facts.voters.needed:
        return None
    problem = f"etcd on {names(corrupt)} has data that an earlier comparison refuted"
    advice = f"Stop those members, and check again to restore the data on {names(sound)}."
    return Verdict("data_damaged", problem, "repair", advice, (*stop_members(corrupt), recheck_command(facts)), corrupt)


def _may_be_restored(facts: OutageFacts, strays: Nodes, kept: Nodes) -> bool:
    """Return whether a restore of which there is no record may have abandoned the larger side.

    Without any history, a stray is known not to be the cluster only if it is far behind, as after a wipe, or if it was
    restored with etcd's default peer URL, at which no other member could join it.
    """
    reached = max(node.status.revision for node in kept if node.status)
    revisions = [node.status.revision for node in strays if node.status]
    if facts.is_registered:
        return any(is_bumped(reached, revision) for revision in revisions)
    reports = [report for report in facts.observed.etcds if any(report.node == node.name for node in strays)]
    peer_urls = [url for report in reports for member in report.members for url in member.peer_urls]
    if peer_urls and all(host_of(url) == "localhost" for url in peer_urls):
        return False
    began = {report.node: report.contents.created_at for report in facts.observed.etcds if report.contents}
    founded = facts.observed.data_began
    are_younger = all(founded and (at := began.get(node.name)) and at > founded for node in strays)
    return not are_younger and 2 * max(revisions) >= reached


def _own_writes(strays: Nodes) -> Iterator[str]:
    """A write takes a revision and a Raft entry, and a restore or a wipe starts a new Raft log."""
    for node in strays:
        if node.status and node.status.raft_index and node.status.revision:
            writes = plural(min(node.status.raft_index, node.status.revision - 1), "write")
            yield f"{node.name} has taken at most {writes} that the others lack"


def unseen_split(facts: OutageFacts) -> Verdict | None:
    others = [each for each in beyond_reach(facts.nodes) if each.member is None and each.state == "working"]
    kept = kept_nodes(facts.nodes)
    if not (others and kept and facts.observed.member_list()):
        return None
    problem = f"etcd is split: the data on {names(kept)} is separate from the data at {peer_names(others)}"
    repair = list_hosts("Change nothing until Holdfast can log in on both sides.")
    return replace(repair_verdict(facts, "etcd_split", problem, repair, ()), is_whole_sentence=True)


def unequal_members(facts: OutageFacts) -> Verdict | None:
    """They share a leader and a Raft log, so etcd itself notices nothing."""
    if not (facts.nodes and has_unequal_members(facts.observed.etcd)):
        return None
    advice = "Replace no member: each may have writes that the others lack. Stop whatever writes to the cluster."
    if facts.restores_own_data:
        advice += " The restore saves the members as backups, and rebuilds etcd from the one that its plan names."
    else:
        advice += " Save a snapshot of every member, and then read in the restore's plan what it would use."
    return Verdict(
        "etcd_split",
        "etcd's members have different data, and no majority shows which is right",
        "restore_own_data" if facts.restores_own_data else "restore_backup",
        advice,
        (restore_command(facts, "cluster_healthy"),),
        evidence=(describe_revisions(facts.observed),),
        is_whole_sentence=True,
    )


def lost_data(facts: OutageFacts) -> Verdict | None:
    loss = facts.observed.lost_data
    if loss is None or (facts.predecessor and not loss.last_good and not facts.restores_own_data):
        return None
    warning = "Do not join other nodes to it: they would copy the empty data."
    if not (loss.last_good or facts.restores_own_data):
        warning = f"Unless the cluster was set up then, with an existing certificate authority: {warning}"
    verdict = restore_verdict(facts, "data_lost", describe_loss(loss), facts.nodes, warning)
    return replace(verdict, is_whole_sentence=True)


def lost_wal(facts: OutageFacts) -> Verdict | None:
    indexes = {node: node.status.raft_index for node in facts.nodes if node.status}
    is_behind = bool(indexes) and all(node.has_lost_wal for node in indexes)
    has_stale_lease = combined_proof(facts.observed, "kube-scheduler").state == "failed"
    if not (is_behind and has_stale_lease and facts.voters.has_quorum):
        return None
    return Verdict(
        "data_damaged",
        f"etcd has lost its write-ahead log on {names(list(indexes))}, so it serves reads but drops every write",
        "restore_own_data",
        "Rebuild etcd from its own database.",
        (restore_command(facts, "cluster_healthy"),),
        evidence=tuple(
            f"{node.name}: the write-ahead log ends at entry {index}, but the database is at {node.probe.start_index}"
            for node, index in indexes.items()
        ),
        is_whole_sentence=True,
    )


def over_quota(facts: OutageFacts) -> Verdict | None:
    etcd = facts.observed.etcd
    if etcd is None or not any(alarm.kind == "NOSPACE" for alarm in etcd.alarms):
        return None
    largest = max(etcd.statuses, key=lambda status: status.db_size)
    quota = f" of {human_bytes(largest.db_size_quota)}" if largest.db_size_quota else ""
    node = next((each for each in facts.nodes if each.status and each.status.leader_id != "0"), None)
    repair = reclaim_space(
        node, common_revision(facts), [other for other in facts.nodes if other.status and other is not node]
    )
    problem = f"etcd has reached its quota{quota} and raised a NOSPACE alarm, so it rejects writes; its data is intact"
    evidence = (
        f"the database has {human_bytes(largest.db_size)}, of which {human_bytes(largest.db_size_in_use)} are in use"
    )
    verdict = repair_verdict(facts, "quota_exceeded", problem, repair, facts.with_first_fault("api_down"))
    return replace(verdict, evidence=(evidence,), is_whole_sentence=True)


def disagreeing_member(facts: OutageFacts) -> Verdict | None:
    """The majority is not always right: it may have started from old disk images."""
    nodes = [node for node in facts.nodes if not node.is_damaged and disagrees_with_peers(facts.observed, node.name)]
    if not (nodes and facts.voters.has_quorum):
        return None
    problem = (
        f"etcd does not start on {names(nodes)}, because its data differs from the running members'; it is corrupt, or "
        "has writes that the cluster has lost"
    )
    advice = (
        "Save and compare both sides first: this run changes nothing until you approve it. To keep the running "
        "cluster, decline it, replace the member, and restore any missing objects from the saved backup."
    )
    command = CureCommand(line=advised_restore(facts.spec.id, allow=["cluster_healthy"]), needs_stack=True)
    return Verdict("etcd_split", problem, "repair", advice, (command,), nodes, is_whole_sentence=True)


def unattributed_corruption(facts: OutageFacts) -> Verdict | None:
    """Cover a difference that no node is blamed for, also because the transport reaches none."""
    etcd = facts.observed.etcd
    diverged = () if facts.nodes else diverged_members(etcd)
    if not (diverged or has_unattributed_corruption(etcd)):
        return None
    problem = "etcd's members have different data, and no majority shows which is right"
    if diverged:
        endpoints = [each.endpoint for each in etcd.statuses if each.member_id in diverged] if etcd else []
        problem = f"etcd's data at {join_all(endpoints)} differs from the other members'"
    elif alarmed_members(etcd):
        problem = "etcd rejects writes because of a CORRUPT alarm, which names none of its members"
    repair = compare_members(facts.nodes, facts.spec.id, common_revision(facts))
    verdict = repair_verdict(facts, "data_damaged", problem, repair, ())
    revisions = describe_revisions(facts.observed)
    return replace(verdict, evidence=(revisions,) if revisions else (), is_whole_sentence=True)


def behind_history(facts: OutageFacts) -> Verdict | None:
    if not is_behind_backup(facts):
        return None
    cluster = facts.spec.id
    problem = f"etcd has gone back to revision {highest_revision(facts)}, although a backup has {facts.stored_revision}"
    advice = (
        f"After a manual restore, confirm it with a backup: holdfast backup run {cluster}. Otherwise an old disk "
        "or machine image is in use: put the current one back, or see what a restore would bring. Both discard the "
        "writes since it went back, but a restore saves them first."
    )
    repair = Repair(advice, (CureCommand(line=f"holdfast restore plan {cluster} latest --allow cluster_healthy"),))
    return replace(repair_verdict(facts, "data_behind", problem, repair, ()), is_whole_sentence=True)
