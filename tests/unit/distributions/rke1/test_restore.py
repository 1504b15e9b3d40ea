"""RKE1 restore plans: their steps, their checks, and a failure of each step on each host."""

from pathlib import Path
from typing import Any

import pytest

from builders import restore_shapes as shapes
from builders.broken_steps import FaultInjector, plan_restore, run_all_phases
from builders.golden import golden_text
from builders.messages import mentions
from builders.restore_shapes import NOW, Shape
from builders.runbook_reader import assert_calls_only_stored_functions
from builders.specs import cluster_spec
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.cli.output.render import console, echo
from holdfast.cli.restores.plan_view import plan_view
from holdfast.distributions import distribution_of, planner_of
from holdfast.errors import RefusedError
from holdfast.models.node import ApiServerLayout, EtcdLayout, NodeSurvey
from holdfast.models.restore import ChangeRequest, RestoreFacts
from holdfast.models.storage import Buckets
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.runbooks.backup_runbook import runbook_of_backup

THREE = Shape(3)
SSL = "/etc/kubernetes/ssl"
GOLDEN = Path(__file__).resolve().parents[3] / "data" / "golden" / "restore-plan-rke1.txt"
SPEC = cluster_spec(driver="rke1", transport=shapes.spec(THREE).transport)


def host(number: int, **changes: Any) -> NodeSurvey:
    member = f"{SSL}/kube-etcd-10-0-0-{number}"
    etcd = EtcdLayout(
        name=f"etcd-n{number}",
        data_dir="/var/lib/rancher/etcd",
        host_data_dir="/var/lib/etcd",
        client_urls=(f"https://10.0.0.{number}:2379",),
        ca=f"{SSL}/kube-ca.pem",
        cert=f"{member}.pem",
        key=f"{member}-key.pem",
        container=True,
        image="rancher/mirrored-coreos-etcd:v3.5.21",
        peer_urls=(f"https://10.0.0.{number}:2380",),
    )
    api = ApiServerLayout(
        etcd_servers=(),
        url=f"https://10.0.0.{number}:6443",
        ca=f"{SSL}/kube-ca.pem",
        client_cert=f"{SSL}/kube-node.pem",
        client_key=f"{SSL}/kube-node-key.pem",
    )
    fields = {
        "etcd": etcd,
        "apiserver": api,
        "static_pod_path": None,
        "node_name": f"n{number}",
        "bundle_paths": (SSL,),
    }
    return shapes.survey(THREE, f"n{number}").model_copy(update=fields | changes)


def facts(survey: NodeSurvey) -> RestoreFacts:
    return distribution_of("rke1").assumed_facts(survey, shapes.VERSION)


def seen(*hosts: NodeSurvey, **changes: Any) -> ObservedCluster:
    surveys = hosts or tuple(host(number) for number in (1, 2, 3))
    defaults: dict[str, Any] = {"surveys": surveys, "facts": {each.node: facts(each) for each in surveys}}
    return shapes.observed_cluster(THREE, **defaults | changes)


def backup() -> ChosenBackup:
    original = shapes.backup(THREE)
    assert original.plan
    plan = original.plan.model_copy(update={"surveys": tuple(host(number) for number in (1, 2, 3))})
    return ChosenBackup(
        original.state, original.manifest, original.verified, plan, original.signature, original.manifest_sha256
    )


def refusals(observed: ObservedCluster, **changes: Any) -> dict[str, str]:
    found = planner_of("rke1").findings(SPEC, observed, backup(), shapes.request(**changes), NOW)
    return {each.code: f"{each.text} {each.hint}" for each in found if each.level == "refuse"}


def test_rancher_managed_cluster_warns_with_the_rancher_command() -> None:
    observed = seen(host(1, own={"rancher": "runs"}), host(2), host(3))
    found = planner_of("rke1").findings(SPEC, observed, backup(), shapes.request(), NOW)
    (finding,) = (each for each in found if each.code == "rancher_manages_nodes")
    assert (finding.level, "on n1," in finding.text) == ("warn", True)
    assert f"holdfast rancher restore {SPEC.id}" in finding.hint


RESTORE = FaultInjector(
    plan_restore(SPEC, seen(), backup(), shapes.request()),
    SPEC,
    {
        "rke1/stop_containers": {"stopped": ["etcd"]},
        "rke1/start_containers": {"started": ["etcd"]},
        "rke1/put_containers_back": {"back": ["etcd"], "down": []},
        "rke1/start_api": {"ready": True},
        "rke1/restart_containers": {"active": True},
    },
)


def test_plan_matches_golden_file(capsys: pytest.CaptureFixture[str]) -> None:
    """The golden file is what `holdfast restore plan` prints for a cluster that is down."""
    screen = console()
    for part in plan_view(RESTORE.plan):
        echo(screen, part)
    shown = "".join(f"{line.rstrip()}\n" for line in capsys.readouterr().out.splitlines())
    shown = shown.replace(RESTORE.plan.digest, "<SHA-256 of the plan>")
    assert shown == golden_text(GOLDEN, shown), "run: make golden"


def test_all_old_members_stop_between_the_rebuild_and_the_swap() -> None:
    names = [step.name for step in RESTORE.plan.steps]
    assert {each.node for each in RESTORE.plan.step("stop-etcd").commands} == {"n1", "n2", "n3"}
    assert names.index("rebuild") < names.index("stop-api") < names.index("stop-etcd") < names.index("swap")


def test_plan_completes_when_no_step_fails() -> None:
    scene = RESTORE.scene()
    run_all_phases(scene)
    assert RESTORE.finished_cases(scene) == set(RESTORE.cases)


@pytest.mark.parametrize(("at", "node"), RESTORE.cases)
def test_failed_step_is_rolled_back_or_resumed(at: str, node: str) -> None:
    RESTORE.assert_recovers(at, node, "gives up")


@pytest.mark.parametrize("at", [step.name for step in RESTORE.plan.steps if step.commands])
def test_step_on_a_lost_host_is_rolled_back_or_resumed(at: str) -> None:
    RESTORE.assert_recovers(at, RESTORE.plan.step(at).commands[-1].node, "is gone")


def test_restore_of_a_down_cluster_is_not_refused() -> None:
    assert refusals(seen()) == {}


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"etcd": None}, "has none"),
        ({"apiserver": None}, "had an API server"),
    ],
)
def test_host_with_an_unexpected_layout_is_refused(changes: dict[str, Any], expected: str) -> None:
    found = refusals(seen(host(1), host(2), host(3, **changes)))
    assert "n3: " in found["layout_unknown"]
    assert expected in found["layout_unknown"]


def test_containers_stopped_by_another_run_are_reported_with_instructions() -> None:
    node_facts = {each.node: facts(each) for each in seen().surveys}
    node_facts["n2"] = node_facts["n2"].model_copy(update={"unfinished": ("an-old-run",)})
    found = refusals(seen(facts=node_facts))["unfinished_restore"]
    assert mentions(found, "n2", "containers", "stopped", "an-old-run")
    assert "docker start" in found
    assert "/etc/kubernetes/holdfast-an-old-run" in found


@pytest.mark.parametrize(
    "change",
    [
        {"backup": shapes.BACKUP, "mode": "new-hosts"},
        {"backup": shapes.BACKUP, "mode": "full"},
        {"replace": "n1"},
        {"quorum": True},
        {"csrs": True},
    ],
)
def test_operation_left_to_rke_is_refused_with_a_link_to_the_docs(change: dict[str, Any]) -> None:
    request = ChangeRequest.model_validate({"cluster": "prod-1"} | change)
    (found,) = planner_of("rke1").findings(SPEC, seen(), backup(), request, NOW)
    assert (found.level, found.code) == ("refuse", "mode_unsupported")
    page = next(word for word in found.hint.split() if word.startswith("docs/")).rstrip(".")
    assert (Path(__file__).parents[4] / page).is_file()
    with pytest.raises(RefusedError, match="mode_unsupported"):
        plan_restore(SPEC, seen(), backup(), request)


def test_runbook_restores_with_docker() -> None:
    rendered = runbook_of_backup(SPEC, backup(), NOW)
    assert rendered
    assert_calls_only_stored_functions(rendered)
    page, functions = rendered
    assert "disable_restart() {" in functions
    assert page.count("### ") > len([step for step in RESTORE.plan.steps if step.commands])
    assert "9 (start-api)" in page.partition("Start everything")[2]


def test_a_data_folders_runbook_copies_the_state_file_without_aws() -> None:
    rendered = runbook_of_backup(SPEC, backup(), NOW, Buckets("/my data/snapshots", "/my data/secrets"))
    assert rendered
    page = rendered.page
    assert "cp '/my data/secrets'/prod-1/" in page
    assert "aws " not in page


def test_plan_warns_that_rke1_is_end_of_life(capsys: pytest.CaptureFixture[str]) -> None:
    found = planner_of("rke1").findings(SPEC, seen(), backup(), shapes.request(), NOW)
    for part in plan_view(RESTORE.plan.model_copy(update={"findings": found})):
        echo(console(), part)
    assert "end of life on 31 July 2025" in " ".join(capsys.readouterr().out.split())
