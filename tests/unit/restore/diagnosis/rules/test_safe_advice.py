"""What the diagnosis makes of splits, blank machines and workloads, and which cures it withholds."""

import lzma
import subprocess
from dataclasses import replace
from datetime import timedelta
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from builders.recorded_outages import Recording, read_recordings
from builders.specs import cluster_spec
from holdfast.distributions import distribution_of
from holdfast.formats.node_output.etcdctl import last_error_line
from holdfast.formats.node_output.inventory import flag_mark
from holdfast.formats.node_output.settings_files import read_settings_file
from holdfast.models.health import ClusterState, CureCommand, Diagnosis, Effects, HealthProbe, Peer
from holdfast.models.node import OwnSnapshot
from holdfast.models.restore import ChangeRequest, RestoreFacts
from holdfast.models.restore_source import OwnHistory, RestoreSource
from holdfast.models.settings import NodeSettings
from holdfast.models.storage import Buckets
from holdfast.restore.diagnosis.rules.diagnosis import OutageFacts, diagnose_outage
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.plan_findings import check_repairs, cure_hint
from holdfast.restore.diagnosis.rules.repairs import repair_of
from holdfast.restore.diagnosis.rules.safety import safe_cure
from holdfast.restore.diagnosis.rules.without_stack import Login, Workstation, without_stack
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.rules.copy_snapshots import (
    own_snapshot_findings,
)
from holdfast.restore.source.rules.remainder import remainder_of
from holdfast.restore.source.rules.restore_loss import describe_remainder
from holdfast.runs.rules.node_facts import main_etcd


@cache
def healthy() -> Recording:
    reports = lzma.decompress((Path(__file__).parents[4] / "data/outage-reports.jsonl.xz").read_bytes())
    return read_recordings(next(each for each in reports.splitlines() if each.startswith(b'{"title":"load"')))[0]


def nodes_of(observed: ObservedCluster) -> tuple[InspectedNode, ...]:
    controls, base = distribution_of("kubeadm").controls, healthy()
    return tuple(
        InspectedNode(each.node, observed, base.backup, controls(each), OwnHistory(), base.now)
        for each in observed.surveys
    )


def diagnose(observed: ObservedCluster) -> Diagnosis:
    stored = RestoreSource(kind="backup", backup=healthy().backup.manifest.backup_id)
    return diagnose_outage(OutageFacts(healthy().spec, observed, nodes_of(observed), stored))


def only(*names: str, **probe: object) -> ObservedCluster:
    """Return the healthy cluster as seen through some of its nodes."""
    whole = healthy().observed
    etcds = tuple(each for each in whole.etcds if each.node in names)
    assert whole.etcd
    return ObservedCluster(
        surveys=tuple(each for each in whole.surveys if each.node in names),
        facts={
            name: each.model_copy(update={"health": each.health.model_copy(update=probe)})
            for name, each in whole.facts.items()
            if name in names and each.health
        },
        etcd=whole.etcd.model_copy(update={"statuses": tuple(each.status for each in etcds)}) if etcds else None,
        nodes={each.status.member_id: each.node for each in etcds},
        etcds=etcds,
    )


def with_blank(observed: ObservedCluster, name: str, *peers: Peer) -> ObservedCluster:
    host = healthy().observed.surveys[0]
    fields = host.model_dump(include={"boot_id", "machine", "clock_offset_s", "tools", "work_free", "data_free"})
    survey = type(host)(node=name, hostname=name, topology="none", addresses=("192.0.2.99",), **fields)
    facts = RestoreFacts(data_free=host.data_free, health=HealthProbe(service="down", peers=peers))
    return replace(observed, surveys=(*observed.surveys, survey), facts={**observed.facts, name: facts})


def peer(name: str, port: str) -> Peer:
    url = next(each.peer_urls[0] for each in healthy().observed.member_list() if each.name == name)
    return Peer.model_validate({"url": url, "port": port})


def test_one_member_with_a_leader_proves_the_quorum() -> None:
    verdict = diagnose(only("n2"))
    assert (only("n2").voters().has_quorum, verdict.cure, verdict.data) == (True, "none", "intact")
    assert "no login for n1" in verdict.summary


@pytest.mark.parametrize(("own_ports", "is_certain"), [("refused", True), ("blocked", False)])
def test_a_node_whose_connections_fail_cannot_show_that_the_quorum_is_lost(own_ports: str, is_certain: bool) -> None:
    probe = healthy().observed.facts["n1"].health
    assert probe
    seen = only("n1", ports=dict.fromkeys(probe.ports, own_ports), peers=(peer("n2", "blocked"),), programs={})
    verdict = diagnose(replace(seen, etcd=None, etcds=(), nodes={}))
    assert ("no quorum" in verdict.summary) == is_certain, verdict.summary


@pytest.mark.parametrize("name", ["n1", "other"])
@pytest.mark.parametrize(("port", "is_restored"), [("blocked", True), ("open", False)])
def test_blank_machines_are_restored_unless_the_old_ones_may_run(name: str, port: str, is_restored: bool) -> None:
    verdict = diagnose(with_blank(only(), name, peer("n2", port), peer("n3", port)))
    assert verdict.commands[-1].line.endswith("--new-hosts --wait") == is_restored
    assert "older than" not in verdict.summary


@pytest.mark.parametrize("name", ["n3", "other"])
def test_a_blank_machine_takes_the_place_of_a_lost_member(name: str) -> None:
    verdict = diagnose(with_blank(only("n1", "n2"), name, peer("n3", "blocked")))
    assert verdict.commands[-1].line == f"holdfast member replace {healthy().spec.id} {name} --wait"


@pytest.mark.parametrize(("cluster_id", "lead"), [("", 9), ("abc", 10**6)], ids=["forced", "restored"])
def test_the_majority_outranks_a_higher_revision(cluster_id: str, lead: int) -> None:
    first, *others = healthy().observed.etcds
    status = first.status.model_copy(
        update={"member_id": "1", "leader_id": "1", "revision": first.status.revision + lead}
    )
    alone = first.model_copy(update={"status": status, "members": (), "cluster_id": cluster_id or first.cluster_id})
    assert main_etcd([alone, *others]) == tuple(others)
    assert main_etcd([alone, others[0]]) == (others[0],)


@pytest.mark.parametrize(
    ("effects", "reason"),
    [
        (Effects(stops=("n1",), saves=("n1",)), "n1 may be working"),
        (Effects(removes=("n2",)), "n2 may be working"),
        (Effects(restores=True), "has a quorum"),
        (Effects(overwrites=("other",)), "would not be saved"),
    ],
)
def test_a_cure_that_breaks_a_rule_is_withheld(effects: Effects, reason: str) -> None:
    commands, recheck = (CureCommand(line="harm", effects=effects),), CureCommand(line="check")
    verdict = Diagnosis(cause="unknown", summary="", data="intact", cure="replace_member", commands=commands)
    checked = safe_cure(verdict, nodes_of(with_blank(only("n1", "n2"), "other")), recheck)
    assert (checked.cure, checked.commands, reason in checked.advice) == ("repair", (recheck,), True)


@pytest.mark.parametrize(
    ("pod", "lost_workers", "cause"),
    [
        ({"status": "CrashLoopBackOff", "age": "20s"}, 0, "workload_down"),
        ({"status": "Pending", "age": "9m"}, 0, "workload_down"),
        ({"status": "ContainerCreating", "age": "20s"}, 0, "healthy"),
        ({"status": "Terminating", "age": "9d"}, 0, "healthy"),
        ({"status": "Pending", "age": "9m"}, 1, "healthy"),
        ({"status": "Pending", "age": "9m"}, 3, "node_not_ready"),
    ],
)
def test_a_rollout_or_one_lost_worker_is_no_outage(pod: dict[str, Any], lost_workers: int, cause: str) -> None:
    state = {
        "nodes": 7,
        "conditions": [{"type": "NotReady", "count": lost_workers, "nodes": ["w1"]}] if lost_workers else [],
        "workloads": [{"kind": "deployment", "name": "coredns", "age": "40d"}],
        "pods": [{"name": "coredns-5d-x", **pod}],
    }
    assert diagnose(only("n1", "n2", "n3", cluster=ClusterState.model_validate(state))).cause == cause


def test_a_transport_without_hosts_is_healthy_and_says_what_it_skips() -> None:
    verdict = diagnose_outage(OutageFacts(healthy().spec, ObservedCluster((), {}, healthy().observed.etcd)))
    assert (verdict.cause, "cannot check" in verdict.summary) == ("healthy", True)


def test_etcdctls_error_outranks_the_exit_code_that_crictl_reports() -> None:
    error = "Failed to get the status of endpoint https://192.0.2.11:2379 (etcdserver: user name not found)"
    assert last_error_line(f'{error}\nlevel=fatal msg="execing command: terminated with exit code 1"') == error


def with_first_survey(**changes: object) -> ObservedCluster:
    first, *others = healthy().observed.surveys
    return replace(healthy().observed, surveys=(first.model_copy(update=changes), *others))


def test_a_forgotten_force_flag_is_the_verdict_and_its_cure_removes_only_that_flag(tmp_path: Path) -> None:
    inventory = healthy().observed.surveys[0].inventory
    assert inventory
    forced = inventory.model_copy(update={"flags": {"etcd": flag_mark("force-new-cluster", "true")}})
    file, head = tmp_path / "etcd.yaml", "spec:\n containers:\n - command:\n"
    peer = "   - --initial-advertise-peer-urls=https://192.0.2.1:2380\n"
    file.write_text(f'{head}   - --force-new-cluster\n   - "--force-new-cluster=true" # rescue\n{peer}')
    settings = NodeSettings(files=(read_settings_file(str(file), "pod", file.read_text()),))
    verdict = diagnose(with_first_survey(inventory=forced, settings=settings))
    assert (verdict.cause, verdict.commands[0].nodes) == ("manifest_broken", ("n1",))
    subprocess.run(["sh", "-c", verdict.commands[0].line], check=True)
    assert file.read_text() == f"{head}   # rescue\n{peer}"


@pytest.mark.parametrize(("replaced", "level"), [(None, "refuse"), ("n1", "refuse"), ("n2", "warn")])
def test_a_data_folder_that_cannot_be_renamed_is_noted_and_blocks_runs(replaced: str | None, level: str) -> None:
    observed = with_first_survey(pinned_data_dir="/data/etcd")
    (finding,) = check_repairs(observed, ChangeRequest(cluster="prod", replace=replaced))
    verdict = diagnose(observed)
    assert (finding.level, verdict.cause, finding.text in verdict.notes[-1]) == (level, "healthy", True)


@pytest.mark.parametrize("days", [-9, 9], ids=["older", "newer"])
def test_a_servers_own_snapshot_is_adopted_first_if_it_is_newer_than_the_backup(days: int) -> None:
    at = healthy().now + timedelta(days=days)
    snapshot = OwnSnapshot(name="nightly", node="n1", path="/snapshots/nightly", size=1, taken_at=at)
    surveys = with_first_survey(own_snapshots=(snapshot,)).surveys
    observed = ObservedCluster(surveys, only("n1", "n2", "n3", data="damaged", api="down").facts)
    lines = [each.line for each in diagnose(observed).commands]
    assert lines[:-1] == ["holdfast backup adopt nodes nightly --wait"] * (days > 0)
    assert "restore run" in lines[-1]
    assert any(own_snapshot_findings("prod", observed, healthy().backup)) == (days > 0)
    lost = describe_remainder(remainder_of((), observed, healthy().backup, None))
    assert ("own snapshot" in str(lost)) == (days > 0)


def advice_without_layout(facts: RestoreFacts, **survey: object) -> Diagnosis:
    """Diagnose without a stack or a backup, while n3's member is down and its settings are unusable."""
    rest, driver = only("n1", "n2", peers=(peer("n3", "refused"),)), distribution_of("kubeadm")
    host = healthy().observed.surveys[2].model_copy(update={"etcd": None, "inventory": None, **survey})
    observed = replace(rest, surveys=(*rest.surveys, host), facts={**rest.facts, "n3": facts})
    nodes = tuple(replace(each, files=None) for each in nodes_of(observed))
    verdict = diagnose_outage(OutageFacts(healthy().spec, observed, nodes))
    logins = {each.name: Login(each.name) for each in nodes}
    return without_stack(verdict, nodes, driver.manual_steps, Workstation(logins))


@pytest.mark.parametrize("wal_size", [0, 64_000_000])
def test_a_moved_folder_with_a_log_is_read_before_anyone_goes_back(wal_size: int) -> None:
    facts = RestoreFacts(data_exists=True, data_free=2**40, wal_size=wal_size, health=HealthProbe(data="damaged"))
    surveys = tuple(
        each.model_copy(update={"etcd": each.etcd.model_copy(update={"host_data_dir": "/var/lib/new"})})
        for each in healthy().observed.surveys
        if each.etcd
    )
    verdict = diagnose(ObservedCluster(surveys, {each.node: facts for each in surveys}))
    assert (verdict.cause, "Either place may have" in verdict.advice) == ("data_misplaced", bool(wal_size))
    assert ("restore run nodes --allow node_needs_repair --wait" in verdict.advice) == bool(wal_size)
    assert "loses no data" not in cure_hint(verdict, "prod-1")


def test_the_stale_member_of_a_reinstalled_machine_is_removed() -> None:
    assert "member remove" in advice_without_layout(RestoreFacts()).commands[0].line
    assert "member remove" not in str(advice_without_layout(RestoreFacts(data_exists=True)).commands)


def test_a_member_that_starts_outside_its_volume_is_not_removed() -> None:
    facts = RestoreFacts(data_exists=True, health=HealthProbe(etcd_log="panic: tocommit(9) is out of range"))
    verdict = advice_without_layout(facts, etcd_problem="not on the host", data_outside_volumes=True)
    assert (verdict.cause, verdict.cure, "--data-dir" in verdict.summary) == ("data_misplaced", "repair", True)


@pytest.mark.parametrize(("removed", "cause"), [("n3", "member_missing"), ("", "service_down")])
def test_a_server_whose_member_was_removed_is_not_just_restarted(removed: str, cause: str) -> None:
    base, others = healthy(), only("n1", "n2")
    assert others.etcd
    members = tuple(each for each in others.etcd.members if each.name != removed)
    observed = replace(
        others,
        surveys=base.observed.surveys,
        facts={
            **others.facts,
            "n3": RestoreFacts(data_exists=True, data_free=2**40, health=HealthProbe(service="down")),
        },
        etcd=others.etcd.model_copy(update={"members": members}),
    )
    controls = replace(nodes_of(observed)[0].controls, service_is_etcd=True)
    assert InspectedNode("n3", observed, base.backup, controls, OwnHistory(), base.now).fault.cause == cause


def without_members(*dropped: str, has_data: bool = True) -> ObservedCluster:
    """Return a cluster that went on without some members, and has overtaken their revision."""
    whole = healthy().observed
    others = only(*(each.node for each in whole.surveys if each.node not in dropped))
    assert others.etcd
    members = tuple(each for each in others.etcd.members if each.name not in dropped)
    probe = HealthProbe(data="sound", revision=others.etcds[0].status.revision - 1) if has_data else HealthProbe()
    facts = RestoreFacts(data_exists=has_data, data_free=2**40, health=probe)
    return replace(
        others,
        surveys=whole.surveys,
        facts={**others.facts, **dict.fromkeys(dropped, facts)},
        etcd=others.etcd.model_copy(update={"members": members}),
    )


@pytest.mark.parametrize(("dropped", "data"), [(("n3",), "intact"), (("n2", "n3"), "unknown")])
def test_members_that_a_forced_start_may_have_dropped_may_have_newer_data(dropped: tuple[str, ...], data: str) -> None:
    observed = without_members(*dropped)
    verdict, nodes = diagnose(observed), nodes_of(observed)
    workstation = Workstation({node.name: Login(node.name) for node in nodes})
    manual = without_stack(verdict, nodes, distribution_of("kubeadm").manual_steps, workstation)
    assert (verdict.cause, verdict.cure, verdict.data) == ("member_missing", "replace_member", data)
    assert ("n2 and n3 may have writes" in verdict.summary) == (data == "unknown")
    for advice in (verdict.advice, manual.advice):
        assert (advice.count("may have writes"), "have all the data" in advice) == (1, False)


def test_a_removed_member_without_data_has_nothing_to_salvage() -> None:
    verdict = diagnose(without_members("n3", has_data=False))
    assert (verdict.cure, verdict.data, "salvage" in verdict.advice) == ("replace_member", "intact", False)


def test_a_member_that_was_added_again_onto_its_old_data_is_replaced() -> None:
    base, others = healthy(), only("n1", "n2")
    assert others.etcd
    members = tuple(each.model_copy(update={"name": ""}) if each.name == "n3" else each for each in others.etcd.members)
    facts = RestoreFacts(data_exists=True, data_free=2**40, health=HealthProbe(data="sound", revision=10**7))
    observed = replace(
        others,
        surveys=base.observed.surveys,
        facts={**others.facts, "n3": facts},
        etcd=others.etcd.model_copy(update={"members": members}),
    )
    node = InspectedNode("n3", observed, base.backup, nodes_of(observed)[0].controls, OwnHistory(), base.now)
    assert (node.fault.cause, "added again" in node.fault.text) == ("member_missing", True)


@pytest.mark.parametrize(("missing", "stops"), [("/etc/kubernetes/pki", True), ("/etc/kubernetes/pki/sa.key", False)])
def test_containers_are_restarted_only_if_the_folder_that_they_mount_was_deleted(missing: str, stops: bool) -> None:
    base = healthy()
    facts = base.observed.facts["n1"].model_copy(update={"health": HealthProbe(client="crictl")})
    observed = replace(base.observed, facts={**base.observed.facts, "n1": facts})
    node = InspectedNode("n1", observed, base.backup, nodes_of(observed)[0].controls, OwnHistory(), base.now)
    vars(node)["missing_files"] = (missing,)
    commands = repair_of("files_missing", [node], cluster_spec(), Buckets()).commands
    assert ("crictl stop" in commands[-1].line) == stops


def test_an_expired_certificate_in_kubelets_kubeconfig_stops_no_control_plane() -> None:
    path = "/etc/kubernetes/kubelet.conf"
    file = read_settings_file(path, "kubeconfig", "users: [{user: {client-certificate-data: `9`}}]\n")
    observed = with_first_survey(kubelet_files=(), settings=NodeSettings(files=(file,)))
    expired = observed.facts["n1"].model_copy(update={"certificates": ((path, 1),)})
    verdict = diagnose(replace(observed, reported=(), facts={**observed.facts, "n1": expired}))
    assert "kubeadm kubeconfig user" in verdict.advice
    assert not any(each.nodes for each in verdict.commands)
