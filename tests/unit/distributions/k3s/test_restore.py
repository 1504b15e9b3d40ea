"""K3s restore plans: their steps, their checks, and a failure of each step on each server."""

import subprocess
from collections.abc import Iterator
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from builders import restore_shapes as shapes
from builders.changes import RUN
from builders.golden import golden_text
from builders.phases import PhaseScene, failing, phase_scene, ready
from builders.restore_shapes import NOW, Shape
from builders.services import services_with
from builders.specs import cluster_spec
from doubles.memory_transports import MemoryTransport
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.cli.output.render import console, echo
from holdfast.cli.restores.plan_view import plan_view
from holdfast.common import node_scripts as node
from holdfast.common.naming import TOKEN_BUNDLE
from holdfast.distributions import distribution_of, planner_of
from holdfast.distributions.k3s.moved_servers import cleanup_hints
from holdfast.distributions.k3s.restore import ServerTask, restore_steps
from holdfast.distributions.k3s.runbook import K3sRunbookText
from holdfast.distributions.k3s.survey import JOIN_URL
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.differences import ClusterComparison, Difference
from holdfast.models.node import EtcdLayout, NodeSurvey
from holdfast.models.restore import CHANGE_PHASES, ChangeRequest, RestorePlan
from holdfast.restore.execution.rules.restore_task import RestoreTask, TaskNode
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.members import member_report
from holdfast.restore.records.step_states import past_no_return

THREE = Shape(3)
DATA = "/var/lib/rancher/k3s"
GOLDEN = Path(__file__).resolve().parents[3] / "data" / "golden"


def spec() -> ClusterSpec:
    return cluster_spec(driver="k3s", transport=shapes.spec(THREE).transport)


def server(number: int, **changes: Any) -> NodeSurvey:
    layout = EtcdLayout(
        name=f"n{number}-4f1c2a9b",
        data_dir=f"{DATA}/server/db/etcd",
        host_data_dir=f"{DATA}/server/db/etcd",
        client_urls=(f"https://10.0.0.{number}:2379",),
        ca="/ca",
        cert="/cert",
        key="/key",
        container=False,
    )
    own = {"token": "generated", "joins": "no" if number == 1 else "yes"}
    fields = {"etcd": layout, "own": own, "kubernetes_version": "v1.31.3+k3s1", "static_pod_path": None}
    return shapes.survey(THREE, f"n{number}").model_copy(update=fields | changes)


def seen(*surveys: NodeSurvey) -> ObservedCluster:
    found = surveys or tuple(server(number) for number in (1, 2, 3))
    return shapes.observed_cluster(THREE, surveys=found, facts={each.node: shapes.facts(each) for each in found})


def backup(**changes: Any) -> ChosenBackup:
    original = shapes.backup(THREE, **changes)
    assert original.plan
    plan = original.plan.model_copy(update={"surveys": tuple(server(number) for number in (1, 2, 3))})
    return ChosenBackup(
        original.state, original.manifest, original.verified, plan, original.signature, original.manifest_sha256
    )


def request(**changes: Any) -> ChangeRequest:
    return ChangeRequest.model_validate({"cluster": "prod-1", "backup": shapes.BACKUP} | changes)


def planned(change: ChangeRequest | None = None, observed: ObservedCluster | None = None) -> RestorePlan:
    return planner_of("k3s").plan(
        spec(), observed or seen(), backup(), change or request(), run_id=RUN, emergency=None, findings=(), now=NOW
    )


def refusals(observed: ObservedCluster, chosen: ChosenBackup | None = None, **changes: Any) -> set[str]:
    found = planner_of("k3s").findings(spec(), observed, chosen or backup(), request(**changes), NOW)
    return {each.code for each in found if each.level == "refuse"}


PLANS = {"original servers": planned(), "new servers": planned(request(mode="new-hosts"))}


def test_one_server_gets_the_snapshot_and_the_others_join_it() -> None:
    assert [step.name for step in PLANS["original servers"].steps] == [
        *("fetch", "fetch-bundle", "check-server", "stop-servers", "etcd-gone"),
        *("put-aside", "reset", "start-server", "join-2", "join-3", "api-ready", "tidy", "report"),
    ]
    assert set(PLANS["original servers"].bundle_keys) == {"n1"}


def test_new_servers_also_get_their_configuration() -> None:
    plan = PLANS["new servers"]
    assert [step.name for step in plan.steps_of("Restore")] == ["put-aside", "put-files", "reset"]
    assert set(plan.bundle_keys) == {"n1", "n2", "n3"}


@pytest.mark.parametrize(("name", "file"), [("original servers", "k3s"), ("new servers", "k3s-new-hosts")])
def test_plan_matches_golden_file(name: str, file: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The golden files are what `holdfast restore plan` prints for a cluster that is down."""
    screen = console()
    for part in plan_view(PLANS[name]):
        echo(screen, part)
    shown = "".join(f"{line.rstrip()}\n" for line in capsys.readouterr().out.splitlines())
    shown = shown.replace(PLANS[name].digest, "<SHA-256 of the plan>")
    assert shown == golden_text(GOLDEN / f"restore-plan-{file}.txt", shown), "run: make golden"


def test_api_only_servers_stop_with_the_others_and_start_after_etcd() -> None:
    """Otherwise they would keep serving cached data. They may also be the only servers with an API."""
    nodes = tuple(
        TaskNode(node=name, name=name, data_dir=f"{DATA}/server/db/etcd", unit="k3s") for name in ("n1", "n2", "api")
    )
    restored = RestoreTask(RUN, "etcd", nodes, "", "00", 4096, "zstd", 9000, 0)
    task = ServerTask(
        restored, "k3s", DATA, "v1.31.3+k3s1", nodes[0], nodes[1:2], new_hosts=False, without_etcd=nodes[2:]
    )
    nodes_by_step = {step.name: [command.node for command in step.commands] for step in restore_steps(task)}
    assert (
        nodes_by_step["stop-servers"] == nodes_by_step["etcd-gone"] == nodes_by_step["put-aside"] == ["n1", "n2", "api"]
    )
    started = [name for name in nodes_by_step if name.startswith(("start", "join", "api"))]
    assert started == ["start-server", "join-2", "start-others", "api-ready"]
    assert nodes_by_step["start-others"] == nodes_by_step["api-ready"] == ["api"]


def test_plan_includes_api_only_servers() -> None:
    api = server(3, etcd=None, own={"joins": "yes", "datastore": "elsewhere"}, topology="control-plane")
    plan = planned(observed=seen(server(1), server(2), api))
    nodes_by_step = {step.name: [command.node for command in step.commands] for step in plan.steps}
    assert nodes_by_step["stop-servers"] == ["n1", "n2", "n3"]
    assert nodes_by_step["start-others"] == ["n3"]
    assert {command.values["data_dir"] for command in plan.step("put-aside").commands} == {f"{DATA}/server/db/etcd"}


def test_runbook_rolls_back_to_the_old_data_and_keys(tmp_path: Path) -> None:
    """The restored data is kept too, because the operator may still need either copy."""
    server, plan = tmp_path / "k3s/server", PLANS["original servers"]
    kept = f"holdfast-{plan.run_id}"
    for path, text in {
        f"db/etcd.{kept}/old/member/db": "old",
        f"db/etcd.{kept}/old/name": "n1-old",
        "db/etcd/member/db": "restored",
        f"tls.{kept}/server-ca.key": "old",
        "tls/server-ca.key": "restored",
    }.items():
        (server / path).parent.mkdir(parents=True, exist_ok=True)
        (server / path).write_text(text)
    (tmp_path / "functions.sh").write_text(node.runbook_functions("k3s"))
    page = "\n".join(K3sRunbookText().after_no_return(plan)).replace("/root/holdfast", str(tmp_path))
    block = page.partition("```sh\n")[2].partition("\n```")[0].replace(DATA, str(tmp_path / "k3s"))
    subprocess.run(["sh"], input=block, text=True, check=True, timeout=20)
    assert (server / "db/etcd/member/db").read_text() == (server / "tls/server-ca.key").read_text() == "old"
    assert (server / "db/etcd/name").read_text() == "n1-old"
    assert (server / f"db/etcd.{kept}/restored/member/db").read_text() == "restored"
    assert (server / f"tls.{kept}.restored/server-ca.key").read_text() == "restored"


def test_outcome_lists_the_pods_to_restart() -> None:
    (advice,) = distribution_of("k3s").follow_up_actions(PLANS["original servers"])
    assert "kubectl delete pods -n kube-system -l k8s-app=kube-dns" in advice


def test_restore_of_a_down_cluster_is_not_refused() -> None:
    assert refusals(seen()) == set()


def test_joining_server_is_never_restored_first() -> None:
    """A second server without `server:` is refused, because it would start its own cluster."""
    other = {"token": "set", "joins": "yes"}
    alone = {"token": "set", "joins": "no"}
    swapped = seen(server(1, own=other), server(2, own=alone), server(3))
    assert refusals(swapped) == set()
    assert planned(observed=swapped).step("reset").commands[0].node == "n2"
    assert refusals(seen(server(1), server(2, own=alone), server(3))) == {"server_joins"}


def test_a_server_whose_join_address_belongs_to_no_server_joins_the_restored_one() -> None:
    """That is the state after the first server was replaced by a machine with another address."""
    stale, current = ({"token": "set", "joins": "yes", JOIN_URL: f"https://10.0.0.{host}:6443"} for host in (99, 1))
    plan = planned(observed=seen(server(1), server(2, own=stale), server(3, own=current)))
    names = [step.name for step in plan.steps]
    assert names[names.index("start-server") + 1 :][:4] == ["set-join-url", "join-2", "join-3", "unset-join-url"]
    (command,) = plan.step("set-join-url").commands
    assert (command.node, command.values["join_url"]) == ("n2", "https://10.0.0.1:6443")


@pytest.mark.parametrize(
    ("ports", "expected"),
    [({"https-listen-port": "7443"}, 7443), ({"https-listen-port": "7443", "supervisor-port": "9345"}, 9345)],
)
def test_servers_join_at_the_configured_port(ports: dict[str, str], expected: int) -> None:
    first = server(1, own={"token": "set", "joins": "no"} | ports)
    stale = server(2, own={"token": "set", "joins": "yes", JOIN_URL: "https://192.0.2.99:7443"})
    (command,) = planned(observed=seen(first, stale, server(3))).step("set-join-url").commands
    assert command.values["join_url"].endswith(f":{expected}")


def test_plan_stops_each_server_by_the_name_of_its_unit() -> None:
    plan = planned(observed=seen(server(1, host_settings={"unit": "k3s-prod"}), server(2), server(3)))
    assert [each.values["unit"] for each in plan.step("stop-servers").commands] == ["k3s-prod", "k3s", "k3s"]


def test_new_server_needs_the_unit_that_has_its_arguments() -> None:
    def named(unit: str) -> tuple[NodeSurvey, ...]:
        return tuple(server(number, host_settings={"unit": unit}) for number in (1, 2, 3))

    original = backup()
    assert original.plan
    chosen = replace(original, plan=original.plan.model_copy(update={"surveys": named("k3s-prod")}))
    assert refusals(seen(*named("k3s")), chosen, mode="new-hosts") == {"node_needs_repair"}
    assert refusals(seen(*named("k3s-prod")), chosen, mode="new-hosts") == set()


def test_backup_without_bundle_needs_the_token_of_the_original_servers() -> None:
    def plan(mode: str) -> RestorePlan:
        return planner_of("k3s").plan(
            spec(), seen(), backup(bundles=()), request(mode=mode), run_id=RUN, emergency=None, findings=(), now=NOW
        )

    assert refusals(seen(), backup(bundles=())) == set()
    assert [each.node for each in plan("etcd").step("check-server").commands if "own_token" in each.values] == ["n1"]
    assert refusals(seen(), backup(bundles=()), mode="new-hosts") == {"bundle_missing"}
    with pytest.raises(RefusedError):
        plan("new-hosts")


def test_empty_servers_need_mode_new_hosts() -> None:
    empty = seen(*(server(number, own={}) for number in (1, 2, 3)))
    assert refusals(empty) == {"layout_unknown"}
    assert refusals(empty, mode="new-hosts") == set()


@pytest.mark.parametrize(
    ("is_imported", "mode", "advice"),
    [(False, "etcd", "add --new-hosts"), (True, "etcd", "empty cluster"), (True, "new-hosts", "empty cluster")],
)
def test_servers_that_have_never_run_get_a_way_forward(is_imported: bool, mode: str, advice: str) -> None:
    empty = seen(*(server(number, own={}, etcd=None, topology="none") for number in (1, 2, 3)))
    token = backup().manifest.bundles[0].model_copy(update={"node": TOKEN_BUNDLE})
    chosen = replace(backup(bundles=(token,)), plan=None) if is_imported else backup()
    found = planner_of("k3s").findings(spec(), empty, chosen, request(mode=mode), NOW)
    assert advice in next(each.hint for each in found if each.code == "layout_unknown")


@pytest.mark.parametrize("is_replaced", [True, False])
def test_a_lost_server_needs_a_replacement_only_if_it_has_none(is_replaced: bool) -> None:
    differences = (Difference(kind="lost", node="n3"), *[Difference(kind="added", node="n4")] * is_replaced)
    plan = PLANS["original servers"].model_copy(update={"comparison": ClusterComparison(differences=differences)})
    assert any("join new servers" in each for each in cleanup_hints(plan)) is not is_replaced


@pytest.mark.parametrize("change", [{"mode": "full"}, {"backup": None, "csrs": True}])
def test_unsupported_request_is_refused(change: dict[str, Any]) -> None:
    assert refusals(seen(), **change) == {"mode_unsupported"}
    with pytest.raises(RefusedError) as refused:
        planned(request(**change))
    assert refused.value.code == "mode_unsupported"


def test_member_status_shows_that_a_replacement_needs_a_quorum() -> None:
    report = member_report(planner_of("k3s"), spec(), seen(), NOW)
    codes = {each.node: [refusal.code for refusal in each.refusals] for each in report.replacements}
    assert codes == {node: ["quorum_would_be_lost"] for node in ("n1", "n2", "n3")}


SCRIPT_REPORTS: dict[str, dict[str, Any]] = {
    "fetch": {"bytes": 4_096},
    "fetch_bundle": {"files": 60},
    "forget_new": {"removed": True},
    "stop_unit": {"unit": "k3s"},
    "put_unit_back": {"back": ["k3s"]},
    "k3s/put_aside": {"kept": f"{DATA}/server/db/etcd.holdfast-run/old/member"},
    "k3s/check_server": {"ready": True},
    "k3s/etcd_gone": {"ready": True},
    "k3s/put_files": {"files": 3},
    "k3s/reset": {"ready": True},
    "k3s/start_server": ready() | {"revision": 0, "hash": 0},
    "k3s/api_ready": {"ready": True},
}
CASES = [
    pytest.param(name, step.name, command.node, id=f"{name}-{step.name}-{command.node}")
    for name, plan in PLANS.items()
    for step in plan.steps
    for command in step.commands
]


def scene_of(name: str) -> PhaseScene:
    scene = phase_scene(PLANS[name], services_with(spec()))
    scene.transport = MemoryTransport(THREE.nodes, scene.nodes.program)
    scene.services.transport = scene.transport
    scene.nodes.reports = {script: (lambda _node, report=report: report) for script, report in SCRIPT_REPORTS.items()}  # type: ignore[misc]
    return scene


def run_all_phases(scene: PhaseScene) -> None:
    for phase in CHANGE_PHASES:
        scene.run_phase(phase)


def done(scene: PhaseScene) -> set[tuple[str, str]]:
    return {(each.step, each.node) for each in scene.journal.records() if each.status == "done" and not each.undo}


def all_commands(plan: RestorePlan) -> set[tuple[str, str]]:
    return {(step.name, command.node) for step in plan.steps for command in step.commands}


def earlier_uses(plan: RestorePlan, at: str, node: str) -> Iterator[str]:
    """Yield the steps before `at` that run the same script on the node."""
    script = plan.step(at).script
    for step in plan.steps[: plan.steps.index(plan.step(at))]:
        if step.script == script and node in {each.node for each in step.commands}:
            yield step.name


@pytest.mark.parametrize(("name", "at", "node"), CASES)
def test_failed_step_is_rolled_back_or_resumed(name: str, at: str, node: str) -> None:
    scene = scene_of(name)
    script, calls, before = scene.plan.step(at).script, count(), len(list(earlier_uses(scene.plan, at, node)))
    normal = scene.nodes.reports[script]
    scene.nodes.reports[script] = lambda host: failing() if host == node and next(calls) == before else normal(host)
    with pytest.raises(HoldfastError, match="the test says so"):
        run_all_phases(scene)
    if past_no_return(scene.plan, scene.journal):
        run_all_phases(scene)
        assert {each for each in done(scene) if each[1].startswith("n")} == all_commands(scene.plan)
    else:
        scene.run_phase("Rollback")
        ran = {script for script, _ in scene.nodes.ran}
        assert not ran & {"k3s/put_aside", "k3s/reset"}
        stopped = {host for script, host in scene.nodes.ran if script == "stop_unit"}
        assert {host for script, host in scene.nodes.ran if script == "put_unit_back"} == stopped


def test_rancher_managed_cluster_is_refused_while_the_agent_runs() -> None:
    """Rancher's agent rewrites the configuration. If Rancher is gone, the operator stops the agents and retries."""
    own = server(1).own | {"rancher": "runs", "rancher-url": "https://rancher.example.com"}
    managed = seen(server(1, own=own), server(2), server(3))
    found = {each.code: each for each in planner_of("k3s").findings(spec(), managed, backup(), request(), NOW)}
    assert found["rancher_manages_nodes"].level == "refuse"
    assert "https://rancher.example.com manages n1" in found["rancher_manages_nodes"].text
    assert "holdfast rancher restore prod-1" in found["rancher_manages_nodes"].hint
    assert "systemctl disable --now rancher-system-agent" in found["rancher_manages_nodes"].hint

    stopped = seen(server(1, own=own | {"rancher": "stopped"}), server(2), server(3))
    assert refusals(stopped) == set()
    codes = {each.code for each in planner_of("k3s").findings(spec(), stopped, backup(), request(), NOW)}
    assert "rancher_may_return" in codes
