"""Workers in a move that changes the API's address. scenario/test_lost_machine.py has real ones judge the result."""

import json
import os
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from builders import restore_shapes as shapes
from builders.moves import Move, backup_of, blank, recorded
from builders.specs import cluster_spec
from builders.undoes import obj
from holdfast.distributions.kubeadm.configmaps import after_round
from holdfast.errors import HoldfastError
from holdfast.formats.kubernetes.workers import worker_addresses
from holdfast.models.advice import Task, Urgency
from holdfast.models.etcd import EndpointFailure
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import RestorePlan
from holdfast.models.restore_reports import ConfigMapsReport
from holdfast.models.settings import NodeSettings, Setting, SettingsFile
from holdfast.restore.approvals.brief import plan_brief
from holdfast.restore.inspection.rules.observed_cluster import Workers
from holdfast.restore.outcomes.rules.tasks import rank_sentences, reported_sentences
from holdfast.restore.plan.rules.hosts.node_objects import KnownNodes, with_nodes

SHAPE, OLD = shapes.Shape(1), "https://10.0.0.1:6443"
RECORDED = {"w10": "192.0.2.10", "w11": "192.0.2.11"}


def calling(name: str, server: str) -> NodeSettings:
    setting = Setting("server", server, 0, len(server))
    file = SettingsFile(path=f"/etc/kubernetes/{name}", kind="kubeconfig", size=99, digest="1-:0", settings=(setting,))
    return NodeSettings(files=(file,))


def worker(name: str, server: str = OLD) -> NodeSurvey:
    return blank(name, node_name=name, settings=calling("kubelet.conf", server))


def plan_with(workers: Workers, endpoint: str = OLD) -> RestorePlan:
    move = Move.onto(backup_of(SHAPE, recorded(SHAPE, "n1", settings=calling("admin.conf", endpoint))), blank("m4"))
    return with_nodes(replace(move, observed=replace(move.observed, workers=workers)).plan(), KnownNodes())[0]


def warning_of(plan: RestorePlan) -> str:
    return "".join(f"{each.text}. {each.hint}" for each in plan.findings if each.code == "workers_left_behind")


def test_listed_workers_are_reconnected_after_their_nodes_are_written_and_before_the_controllers_start() -> None:
    plan = plan_with(Workers(RECORDED, (worker("w10"), worker("w11"))))
    names = [step.name for step in plan.steps]
    assert names.index("update-nodes") < names.index("point-to-api") < names.index("start-controllers")
    on_workers = {(step.name, each.is_optional) for step in plan.steps for each in step.commands if each.node == "w10"}
    assert on_workers == {("point-to-api", True)}
    brief = dict(plan_brief(plan))
    assert "w10, w11" in brief["machines"]
    assert (warning_of(plan), "load balancer" in brief["to do"]) == ("", False)


@pytest.mark.parametrize(
    ("server", "allow", "levels"),
    [
        ("https://192.0.2.99:6443", (), ["refuse"]),
        ("https://127.0.0.1:6444", (), ["refuse"]),
        ("https://192.0.2.99:6443", ("cluster_healthy",), ["warn"]),
        ("https://192.0.2.4:6443", (), []),
    ],
)
def test_a_move_is_refused_while_the_workers_call_a_ready_server_elsewhere(
    server: str, allow: tuple[str, ...], levels: list[str]
) -> None:
    move = Move.onto(backup_of(SHAPE), blank("m4"))
    move = replace(move, observed=replace(move.observed, workers=Workers(ready_servers={"w10": server})))
    plan = move.plan(shapes.request("new-hosts").model_copy(update={"allow": allow}))
    assert [each.level for each in plan.findings if each.code == "cluster_healthy"] == levels


def test_the_plan_names_each_worker_that_it_leaves_behind_with_the_cost_and_the_cure() -> None:
    silent = EndpointFailure(endpoint="w12", code="node_unreachable", message="w12: timed out")
    plan = plan_with(Workers(RECORDED, (worker("w10"), worker("w13", "https://192.0.2.99:6443")), (silent,)))
    warning = warning_of(plan)
    assert "w12 (node_unreachable), w13 (its kubelet calls https://192.0.2.99:6443), w11 (not in" in warning
    assert "Services stop sending requests" in warning
    assert "\nholdfast cluster init prod-1 --update --ssh root@192.0.2.11\n" in warning
    assert [each.node for each in plan.step("point-to-api").commands] == ["w10"]
    assert not [each for each in plan.findings if each.level == "refuse" and "w1" in each.text]


def test_behind_a_load_balancer_the_workers_are_not_mentioned() -> None:
    plan = plan_with(Workers(RECORDED), endpoint="https://api.example:6443")
    assert (warning_of(plan), "load balancer" in dict(plan_brief(plan))["to do"]) == ("", True)


def moved_tasks() -> tuple[str, ...]:
    values = {"endpoint": "https://192.0.2.4:6443", "old_server": OLD, "count": "2"}
    return reported_sentences(after_round(values, ConfigMapsReport(configmaps="", has_failed=False)).report)


def test_the_outcome_has_a_task_on_the_workers_only_if_one_may_be_left() -> None:
    assert rank_sentences(moved_tasks(), have_all_nodes_reported=True)[1] == ("your workstation",)
    assert rank_sentences(moved_tasks())[1] == ("each worker", "your workstation")
    assert rank_sentences([*moved_tasks(), Task("silent", "w11", Urgency.SILENT)])[1] == ("w11", "your workstation")


@pytest.mark.parametrize("verb", ["restart", "start"])
def test_the_task_on_the_workers_starts_no_kubelet_that_was_stopped(tmp_path: Path, verb: str) -> None:
    for name in ("kubectl", "systemctl"):
        (tmp_path / name).touch(mode=0o755)
        (tmp_path / name).write_text(f'#!/bin/sh\necho "{name} $*" >>{tmp_path}/calls\n')
    command = moved_tasks()[0].partition("as root:")[2]
    subprocess.run(["sh", "-c", command], env={"PATH": f"{tmp_path}:{os.defpath}"}, check=True)
    calls = (tmp_path / "calls").read_text().splitlines()
    assert (calls[-1], f"systemctl {verb} kubelet" in calls) == ("systemctl try-restart kubelet", False)


def stored_node(labels: dict[str, str], *addresses: tuple[str, str]) -> bytes:
    status = {"addresses": [{"type": kind, "address": address} for kind, address in addresses]}
    return json.dumps(obj("Node", "any", {"labels": labels}, status=status)).encode()


def test_a_worker_is_known_by_its_internal_address_and_never_by_text_that_its_kubelet_chose() -> None:
    nodes = {
        "n1": stored_node({"node-role.kubernetes.io/control-plane": ""}, ("InternalIP", "192.0.2.1")),
        "w1": stored_node({}, ("ExternalIP", "198.51.100.1"), ("InternalIP", "2001:db8::1")),
        "w2": stored_node({}, ("InternalIP", "-oProxyCommand=id"), ("Hostname", "other.example")),
    }
    assert worker_addresses(nodes) == {"w1": "2001:db8::1", "w2": "w2"}
    assert worker_addresses(nodes | {"w3": b"k8s:enc:aescbc:v1:key1:"}) is None


def test_a_machine_is_either_a_node_or_a_worker() -> None:
    node = {"name": "n1", "host": "192.0.2.1"}
    transport = {"kind": "ssh", "user": "root", "credentials": "holdfast/ssh", "nodes": [node]}
    listed = cluster_spec(transport=transport | {"workers": [{"name": "w1", "host": "192.0.2.10"}]})
    assert listed.transport.node_names == ("n1",)
    with pytest.raises((ValueError, HoldfastError), match="same machine"):
        cluster_spec(transport=transport | {"workers": [node | {"name": "w1"}]})
