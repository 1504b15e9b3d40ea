"""Which machine takes which one's place, what is refused, and what happens to the Nodes."""

import json
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import ValidationError

from builders import restore_shapes as shapes
from builders.moves import Move, backup_of, blank, recorded
from builders.restore_shapes import PKI, Shape
from holdfast.api.chat.rules.chat_command import parse_command
from holdfast.models.node import Inventory
from holdfast.models.restore import RestorePlan
from holdfast.restore.outcomes.rules.restore_advice import rerun_command
from holdfast.restore.plan.rules.hosts.node_objects import KnownNodes, with_nodes

ONE, THREE, EXTERNAL = Shape(1), Shape(), Shape(external=True)
ROLE = "node-role.kubernetes.io/control-plane"


def refusals(plan: RestorePlan) -> set[str]:
    return {each.code for each in plan.findings if each.level == "refuse"} - {"no_emergency_snapshot"}


def mapping(plan: RestorePlan) -> dict[str, str]:
    assert plan.hosts
    assert refusals(plan) == set()
    return {each.name: each.replaces for each in plan.hosts.moved}


@given(survivors=st.sets(st.sampled_from(THREE.nodes)), count=st.integers(1, 5), order=st.randoms())
def test_any_mix_of_survivors_and_new_machines_becomes_one_cluster(survivors: set[str], count: int, order: Any) -> None:
    machines = [*(recorded(THREE, each) for each in sorted(survivors)), *(blank(f"m{n + 4}") for n in range(count))]
    order.shuffle(machines)
    plan = Move.onto(backup_of(THREE), *machines).plan()

    lost = set(THREE.nodes) - survivors
    replaced = list(filter(None, mapping(plan).values()))
    assert len(set(replaced) & lost) == len(replaced) == min(count, len(lost))
    members = {f"{each.node}=https://{each.addresses[0]}:2380" for each in machines}
    assert all(set(each.values["initial_cluster"].split(",")) == members for each in plan.step("rebuild").commands)
    assert plan.hosts
    assert set(plan.hosts.retired) == lost
    assert all(f"10.0.0.{each[1]}:2380" in plan.step("check-alone").commands[0].values["urls"] for each in lost)


def test_machines_with_the_old_names_and_addresses_get_their_files_unchanged() -> None:
    plan = Move.onto(backup_of(ONE), blank("n1", addresses=("10.0.0.1",)), tools=()).plan()
    assert (plan.hosts, refusals(plan)) == (None, set())
    assert "adapt-files" not in [each.name for each in plan.steps]


def test_a_worker_stays_one_even_at_a_lost_machines_address() -> None:
    worker = blank("w7", node_name="w7", addresses=("10.0.0.1",))
    plan = Move.onto(backup_of(ONE), worker, blank("m4")).plan()
    assert (mapping(plan), set(plan.bundle_keys)) == ({"m4": "n1"}, {"m4"})


def test_a_machine_that_was_still_blank_in_the_backup_is_no_worker() -> None:
    assert mapping(Move.onto(backup_of(ONE, blank("m4")), blank("m4")).plan()) == {"m4": "n1"}


@pytest.mark.parametrize(
    ("old_host", "old_name", "entry", "name"),
    [
        ("ip-1", "ip-1.compute.example", "m4", "ip-4.compute.example"),
        ("ip-1", "chosen", "n1", "chosen"),
        ("ip-1", "i-0abc", "m4", "ip-4"),
    ],
)
def test_the_node_name_follows_the_old_convention(old_host: str, old_name: str, entry: str, name: str) -> None:
    backup = backup_of(ONE, recorded(ONE, "n1", hostname=old_host, node_name=old_name))
    assert mapping(Move.onto(backup, blank(entry, hostname="IP-4")).plan()) == {name: old_name}


def test_an_address_that_all_machines_have_is_not_used() -> None:
    machines = (blank(f"m{n}", addresses=("10.0.2.15", f"192.0.2.{n}")) for n in (4, 5))
    hosts = Move.onto(backup_of(THREE), *machines).plan().hosts
    assert hosts
    assert [each.address for each in hosts.machines] == ["192.0.2.4", "192.0.2.5"]


def test_external_etcd_takes_the_files_of_the_only_host_with_the_key() -> None:
    keyless = Inventory(files={f"{PKI}/etcd/ca.crt": "", "/etc/hosts": ""})
    backup = backup_of(EXTERNAL, *(recorded(EXTERNAL, each, inventory=keyless) for each in ("e1", "e3")))
    plan = Move.onto(backup, blank("n4"), blank("e5")).plan()
    assert mapping(plan) == {"n4": "n1", "e5": "e1"}
    assert "/e2/" in plan.bundle_keys["e5"]


def test_fewer_machines_fill_both_roles() -> None:
    assert mapping(Move.onto(backup_of(EXTERNAL), blank("m4"), blank("m5")).plan()) == {"m4": "e1", "m5": "n1"}


@pytest.mark.parametrize(
    ("machine", "facts", "code"),
    [
        ({"addresses": ()}, {}, "layout_unknown"),
        ({"addresses": ("2001:db8::4",)}, {}, "layout_unknown"),
        ({"hostname": "localhost.localdomain"}, {}, "layout_unknown"),
        ({"hostname": "m5"}, {}, "layout_unknown"),
        ({}, {"tools": ()}, "tool_missing"),
        ({}, {"data_exists": True}, "cluster_mismatch"),
    ],
)
def test_what_cannot_work_is_refused(machine: dict[str, Any], facts: dict[str, Any], code: str) -> None:
    move = Move.onto(backup_of(THREE), blank("m4", **machine), blank("m5"), **facts)
    assert refusals(move.plan()) == {code}
    assert refusals(move.plan(shapes.request("new-hosts", allow=["cluster_mismatch"]))) == {code} - {"cluster_mismatch"}


def test_an_external_authority_is_refused() -> None:
    backup = backup_of(ONE, recorded(ONE, "n1", inventory=Inventory(files={f"{PKI}/ca.crt": "", "/etc/hosts": ""})))
    assert refusals(Move.onto(backup, blank("m4")).plan()) == {"ca_key_missing"}


def test_only_this_clusters_certificate_at_an_old_address_is_refused() -> None:
    backup = backup_of(ONE)
    expiry = int(backup.manifest.bundles[0].certificates[0].not_after.timestamp())
    for served, expected in ((expiry, {"cluster_still_runs"}), (expiry + 1, set[str]())):
        assert refusals(Move.onto(backup, blank("m4"), served=(("https://10.0.0.1:6443", served),)).plan()) == expected


def test_the_hint_for_old_machines_that_still_run_leads_with_keeping_their_data() -> None:
    backup = backup_of(ONE)
    expiry = int(backup.manifest.bundles[0].certificates[0].not_after.timestamp())
    plan = Move.onto(backup, blank("m4"), served=(("https://10.0.0.1:6443", expiry),)).plan()
    (hint,) = (each.hint for each in plan.findings if each.code == "cluster_still_runs")
    assert hint.index("newer data") < hint.index("shut them down")


def member_move(*listed: str, shape: Shape = THREE) -> RestorePlan:
    move = Move.onto(backup_of(shape), *(recorded(THREE, each) for each in listed), blank("m4"))
    observed = replace(shapes.one_down(THREE), surveys=move.observed.surveys, facts=move.observed.facts)
    members = tuple(each.model_copy(update={"name": f"n{each.name[-1]}"}) for each in observed.members)
    return replace(move, observed=replace(observed, members=members)).plan(shapes.replacement("m4"))


@pytest.mark.parametrize("in_backup", [3, 2])
def test_a_blank_machine_replaces_the_member_that_no_listed_machine_has(in_backup: int) -> None:
    plan = with_nodes(member_move("n1", "n2", shape=Shape(in_backup)), KnownNodes())[0]
    assert mapping(plan) == {"m4": "n3"}
    assert plan.step("remove-member").commands[0].values.items() >= {"member_id": "a3", "name": "n3"}.items()
    order = ["check-alone", "remove-member", "update-nodes", "start-kubelet"]
    assert [each.name for each in plan.steps if each.name in order] == order


def test_a_member_whose_machine_is_still_listed_does_not_move() -> None:
    assert refusals(member_move("n1", "n2", "n3")) == {"layout_unknown"}


@pytest.mark.parametrize(
    ("typed", "address"),
    [
        ("API.example", "api.example:6443"),
        ("https://api.example:8443/", "api.example:8443"),
        ("https://api.example", "api.example:443"),
        ("[2001:db8::1]:6443", "[2001:db8::1]:6443"),
    ],
)
def test_the_address_survives_the_command_that_a_plan_suggests(typed: str, address: str) -> None:
    plan = Move.onto(backup_of(ONE), blank("m4")).plan(shapes.request("new-hosts", api_address=typed))
    assert parse_command(rerun_command(plan)).api_address == address


@pytest.mark.parametrize("typed", ["http://api.example", "api.example:0", "api.example/x", "a#b", "<lb>", "[::]"])
def test_an_invalid_address_is_rejected(typed: str) -> None:
    with pytest.raises(ValidationError, match="api_address"):
        shapes.request("new-hosts", api_address=typed)


def node(*labels: str, ready: str = "True", annotations: Any = None, **spec: Any) -> dict[str, Any]:
    metadata = {"labels": dict.fromkeys(labels, ""), "annotations": annotations}
    return {"metadata": metadata, "spec": spec, "status": {"conditions": [{"type": "Ready", "status": ready}]}}


def node_writes(plan: RestorePlan) -> dict[str, Any]:
    texts = (step.commands[0].values["nodes"] for step in plan.steps if step.script == "update_nodes")
    lines = [line.split(" ", 2) for text in texts for line in text.splitlines()]
    return {" ".join(each[:2]): json.loads("".join(each[2:]) or "{}") for each in lines}


def restore_in_place(known: KnownNodes, machine: str = "n1") -> RestorePlan:
    return with_nodes(Move.onto(backup_of(ONE), recorded(THREE, machine)).plan(shapes.request()), known)[0]


def test_a_successor_inherits_nothing_that_describes_the_old_machine() -> None:
    old = node(ROLE, "team", "topology.kubernetes.io/zone", "kubernetes.io/hostname", podCIDR="a", providerID="b")
    plan = with_nodes(Move.onto(backup_of(ONE), blank("n1")).plan(), KnownNodes({"n1": old}))[0]
    expected = {"metadata": {"name": "n1", "labels": {ROLE: "", "team": ""}, "annotations": {}}, "spec": {"taints": []}}
    writes = node_writes(plan)
    assert {"cpu", "memory", "pods"} <= set(writes["create n1"].pop("status")["allocatable"]), "kubelet would kill etcd"
    assert list(writes.items()) == [("remove n1", {}), ("create n1", expected)]


def test_live_workers_come_back_with_their_ranges_and_a_conflict_is_named() -> None:
    restored = {"n1": node(ROLE), "left": node(podCIDR="192.0.2.0/25")}
    joined = node("gpu", podCIDR="192.0.2.0/25", annotations={"example/join-token": "swordfish"})
    plan = restore_in_place(KnownNodes(restored, {"n1": node(ROLE), "w2": joined, "dead": node(ready="Unknown")}))
    assert {name: each["spec"]["podCIDR"] for name, each in node_writes(plan).items()} == {
        "recreate w2": "192.0.2.0/25"
    }
    assert "w2 keeps 192.0.2.0/25, which the backup gives to left" in str(plan.findings)
    assert "swordfish" not in plan.model_dump_json()
    assert plan.steps[plan.steps.index(plan.step("update-nodes")) + 1].name == "start-controllers"


def test_a_machine_that_joined_later_gets_its_role_and_only_a_retired_one_is_removed() -> None:
    writes = node_writes(restore_in_place(KnownNodes(), "n2"))
    assert (list(writes), writes["create n2"]["spec"]["taints"][0]["key"]) == (["remove n1", "create n2"], ROLE)
    for still_there in (node(), node(ROLE)):
        known = KnownNodes({"n1": node(ROLE)}, {"n1": still_there, "n2": node(ROLE)})
        assert list(node_writes(restore_in_place(known, "n2"))) == ["recreate n2"]


def test_the_plan_says_how_to_pause_cluster_api() -> None:
    owner = {"cluster.x-k8s.io/cluster-name": "shop", "cluster.x-k8s.io/cluster-namespace": "fleet"}
    plan = Move.onto(backup_of(ONE), recorded(ONE, "n1"), from_cluster_api=True).plan(shapes.request())
    named = with_nodes(plan, KnownNodes({"n1": node(ROLE, annotations=owner)}))[0]
    for each, target in ((plan, "NAME -n NAMESPACE"), (named, "shop -n fleet")):
        (finding,) = (finding for finding in each.findings if finding.code == "cluster_api_manages")
        assert f"kubectl patch clusters.cluster.x-k8s.io {target} " in finding.hint
