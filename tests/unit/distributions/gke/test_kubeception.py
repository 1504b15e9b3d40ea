"""User clusters whose control plane runs as pods: the survey, restore checks, the plan, and failures of each step.

tests/scenario/test_gke_kubeception.py runs a complete restore.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from builders import restore_shapes as shapes
from builders.broken_steps import FAILURE_MODES, FailureMode, FaultInjector, plan_restore, run_all_phases
from builders.etcd_facts import etcd_facts, status
from builders.frames import captured_output, framed_output
from builders.golden import golden_text
from builders.messages import mentions
from builders.restore_shapes import NOW, Shape
from builders.runbook_reader import assert_calls_only_stored_functions
from builders.specs import cluster_spec
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.cli.output.render import console, echo
from holdfast.cli.restores.plan_view import plan_view
from holdfast.distributions import distribution_of, planner_of
from holdfast.distributions.gke.kubeception import GkeKubeception
from holdfast.distributions.gke.kubeception_survey import FORMAT, control_plane_of
from holdfast.errors import PermanentError, RefusedError
from holdfast.formats.node_output.sections import sections
from holdfast.models.cluster import ClusterSpec, GkectlSpec
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import ChangeRequest, RestoreFacts
from holdfast.restore.inspection.observe import transport_of
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.runbooks.backup_runbook import runbook_of_backup

ONE, THREE = Shape(1), Shape(3)
GOLDEN = Path(__file__).resolve().parents[3] / "data" / "golden" / "restore-plan-kubeception.txt"
PLANNER = planner_of("gke-onprem-kubeception")
GKECTL = {"kubeconfig": "/home/ubuntu/kubeconfig", "user_cluster": "user-1"}
FACTS = RestoreFacts(data_exists=True, data_free=10**12, etcd_tool="3.5.16", tool_bumps=True, kubelet=False)


def spec(**gkectl: str) -> ClusterSpec:
    transport = shapes.spec(ONE).transport
    return cluster_spec(driver="gke-onprem-kubeception", transport=transport, gkectl=GKECTL | gkectl)


def survey(*changes: tuple[str, str], **replaced: str) -> NodeSurvey:
    """Return the captured survey, after applying the (old, new) substitutions and replacing whole sections."""
    output = dict(sections("ws", FORMAT, captured_output("gke-pods"))) | replaced
    for old, new in changes:
        assert any(old in text for text in output.values()), old
        output = {name: text.replace(old, new) for name, text in output.items()}
    about = output["about"].splitlines()
    output["about"] = "\n".join(
        [*(line for line in about if not line.startswith("now=")), f"now={int(NOW.timestamp())}"]
    )
    driver = GkeKubeception(GkectlSpec.model_validate(GKECTL))
    return driver.read_survey("n1", framed_output(FORMAT, output), asked_at=NOW, read_at=NOW)


def seen(workstation: NodeSurvey | None = None, facts: RestoreFacts = FACTS, **changes: Any) -> ObservedCluster:
    workstation = workstation or survey()
    defaults: dict[str, Any] = {"surveys": (workstation,), "facts": {"n1": facts}, "etcd": None}
    return shapes.observed_cluster(ONE, **defaults | changes)


def backup(**changes: Any) -> ChosenBackup:
    original = shapes.backup(THREE, **changes)
    assert original.plan
    plan = original.plan.model_copy(update={"surveys": (survey(),)})
    return ChosenBackup(
        original.state, original.manifest, original.verified, plan, original.signature, original.manifest_sha256
    )


def findings_at(
    level: str, observed: ObservedCluster, chosen: ChosenBackup | None = None, **gkectl: str
) -> dict[str, str]:
    findings = PLANNER.findings(spec(**gkectl), observed, chosen or backup(), shapes.request(), NOW)
    return {each.code: f"{each.text} {each.hint}" for each in findings if each.level == level}


PLAN = plan_restore(spec(), seen(), backup(), shapes.request())
READY = {"member_id": "a1", "cluster_id": "c1", "leader": "a1", "version": "3.5.16", "voters": 3, "learners": 0}
REBUILT = {"members": ["a1", "a2", "a3"], "tool": "etcdutl 3.5.16", "owner": "2001:2001", "mode": "700"}
RESTORE = FaultInjector(
    PLAN,
    spec(),
    {
        "gke/stop_workloads": {"stopped": ["statefulset/kube-etcd"]},
        "gke/start_workloads": {"started": ["statefulset/kube-etcd"]},
        "gke/put_workloads_back": {"back": ["statefulset/kube-etcd"], "down": []},
        "gke/rebuild_members": REBUILT | {"bumped": int(PLAN.step("rebuild").commands[0].values["bump"])},
        "gke/forget_members": {"removed": True},
        "gke/swap_members": {"kept": "/var/lib/etcd/.holdfast-run/old/member"},
        "gke/members_ready": READY | {"revision": 77, "at": 77, "alike": 3, "hash": 4711, "compact_revision": 0},
    },
)


def test_survey_reports_members_and_workloads_to_stop() -> None:
    workstation = survey()
    plane = control_plane_of(workstation)
    assert plane
    assert workstation.etcd
    assert (workstation.kubernetes_version, workstation.etcd.image, workstation.etcd.peer_urls) == (
        "v1.20.2",
        "k8s.gcr.io/etcd:3.5.16-0-busybox",
        ("https://kube-etcd-0.kube-etcd:2380",),
    )
    assert [(each.name, each.ready, each.volume) for each in plane.members] == [
        (f"kube-etcd-{number}", True, "") for number in range(3)
    ]
    assert plane.workloads == {
        "statefulset/kube-apiserver": 1,
        "statefulset/kube-etcd": 3,
        "deployment/gke-master-etcd-maintenance": 1,
        "deployment/kube-scheduler": 1,
    }


def test_control_plane_scaled_to_zero_gets_one_member_per_volume() -> None:
    stopped = survey(
        ("replicas=3", "replicas=0"), ("kube-etcd|3|", "kube-etcd|0|"), ("kube-apiserver|1|", "kube-apiserver|0|")
    )
    plane = control_plane_of(stopped)
    assert plane
    assert len(plane.members) == 3
    assert (plane.workloads["statefulset/kube-etcd"], plane.workloads["statefulset/kube-apiserver"]) == (3, 3)


@pytest.mark.parametrize(
    ("section", "text"),
    [
        ("etcd", "image=x\nmounts=[map[mountPath:/var/lib/etcd name:data]]"),
        ("etcd", "image=x\nmounts=[]"),
        ("disks", ""),
    ],
)
def test_invalid_survey_section_is_unreadable(section: str, text: str) -> None:
    with pytest.raises(PermanentError, match="node_output_unreadable"):
        survey(**{section: text})


def test_backup_uses_a_ready_member() -> None:
    other = survey(
        ("kube-etcd-0||StatefulSet/kube-etcd|Running|True", "kube-etcd-0||StatefulSet/kube-etcd|Pending|False")
    )
    driver = distribution_of("gke-onprem-kubeception")
    assert driver.why_unusable(other, 10**6) == ""
    values = driver.snapshot(other, member_id="a1", expected_bytes=10, part_bytes=10).values
    assert {name: values[name] for name in ("clients", "etcd_name", "pod_namespace", "kubeconfig")} == {
        "clients": "kubectl",
        "etcd_name": "kube-etcd-1",
        "pod_namespace": "user-1",
        "kubeconfig": "/home/ubuntu/kubeconfig",
    }


def test_restore_of_cluster_with_lost_etcd_has_no_findings() -> None:
    assert (findings_at("refuse", seen()), findings_at("warn", seen())) == ({}, {})


@pytest.mark.parametrize(
    ("code", "replaced", "expected"),
    [
        (
            "user_cluster_missing",
            {"etcd": ""},
            ("user-1", "no statefulset/kube-etcd"),
        ),
        (
            "user_cluster_missing",
            {"objects": "", "problem": "Unable to connect to the server: EOF"},
            ("n1: Unable to",),
        ),
        (
            "user_cluster_missing",
            {"etcd": "", "problem": "/home/ubuntu/kubeconfig is missing or unreadable"},
            ("n1: /home/ubuntu/kubeconfig is missing",),
        ),
    ],
)
def test_missing_user_cluster_is_refused(code: str, replaced: dict[str, str], expected: tuple[str, ...]) -> None:
    lost = seen(survey(**replaced))
    assert mentions(findings_at("refuse", lost)[code], *expected)
    with pytest.raises(RefusedError, match=code):
        plan_restore(spec(), lost, backup(), shapes.request())


@pytest.mark.parametrize(
    ("code", "change", "expected"),
    [
        (
            "user_cluster_upgrading",
            ("kube-etcd|3|/|||k8s.gcr.io/etcd:3.5.16", "kube-etcd|3|/|||k8s.gcr.io/etcd:3.5.21"),
            "statefulset/kube-etcd",
        ),
        ("layout_unknown", ("StatefulSet|kube-apiserver|", "StatefulSet|api|"), "no kube-apiserver"),
        ("volume_lost", ("Node|n1|True", "Node|n1|False"), "data-kube-etcd-1 is on n1"),
        ("volume_lost", ("Node|n1|", "Node|n7|"), "data-kube-etcd-2 is on n1"),
        ("volume_lost", ("data-kube-etcd-1||/|Bound", "data-kube-etcd-1||/|Lost"), "data-kube-etcd-1 is Lost"),
        (
            "unfinished_restore",
            ("|Running|True|docker.io/library/busybox:1.35|", "|Running|True|busybox|night-1"),
            "restore resume night-1",
        ),
        ("tool_missing", ("curl=curl", "carl=curl"), "it has no curl"),
    ],
)
def test_control_plane_that_cannot_be_restored_now_is_refused(
    code: str, change: tuple[str, str], expected: str
) -> None:
    refused = findings_at("refuse", seen(survey(change)))
    assert expected in refused[code]


def test_terminating_utility_pods_do_not_block_a_restore() -> None:
    terminating = ("|Running|True|docker.io/library/busybox:1.35|", "|Running2026-12-24T03:56:41Z|True|busybox|night-1")
    assert "unfinished_restore" not in findings_at("refuse", seen(survey(terminating)))


def test_healthy_cluster_is_refused_unless_overridden() -> None:
    healthy = seen(etcd=etcd_facts(status(1, version="3.5.16")))
    assert list(findings_at("refuse", healthy)) == ["cluster_healthy"]
    allowed = PLANNER.findings(spec(), healthy, backup(), shapes.request(allow=("cluster_healthy",)), NOW)
    assert [each.level for each in allowed if each.code == "cluster_healthy"] == ["warn"]
    assert findings_at("refuse", seen(etcd=etcd_facts(status(1, leader=0, version="3.5.16")))) == {}


def test_different_member_count_is_a_warning() -> None:
    database = backup().manifest.database.model_copy(update={"members": ("kube-etcd-0",)})
    assert (
        "1 members, but the cluster has 3"
        in findings_at("warn", seen(), backup(database=database))["member_count_differs"]
    )


def image_of(observed: ObservedCluster, **gkectl: str) -> tuple[str, bool]:
    """Return the utility pods' image, and whether the revision is bumped."""
    values = plan_restore(spec(**gkectl), observed, backup(), shapes.request()).step("rebuild").commands[0].values
    return json.loads(values["pod"])["spec"]["containers"][0]["image"], bool(values["bump"])


def test_utility_pods_use_the_etcd_image_unless_it_cannot_restore() -> None:
    own, named = "k8s.gcr.io/etcd:3.5.16-0-busybox", "gcr.io/gke-on-prem-release/etcd-util:1.16.3"
    no_tool = FACTS.model_copy(update={"etcd_tool": "", "tool_bumps": False})
    assert image_of(seen(), etcd_image=named) == (own, True)
    assert image_of(seen(facts=no_tool), etcd_image=named) == (named, False)
    assert "gkectl.etcd_image" in findings_at("refuse", seen(facts=no_tool))["tool_missing"]
    no_member_running = RestoreFacts(kubelet=False)
    assert image_of(seen(facts=no_member_running)) == (own, True)
    assert image_of(seen(facts=no_member_running), etcd_image=named) == (named, False)
    assert findings_at("refuse", seen(facts=no_member_running)) == {}


def test_full_volume_is_refused() -> None:
    assert (
        "has 5 B free"
        in findings_at("refuse", seen(facts=FACTS.model_copy(update={"data_free": 5})))["restore_disk_short"]
    )


@pytest.mark.parametrize(
    "change", [{"mode": "full"}, {"backup": None, "replace": "n1"}, {"backup": None, "quorum": True}]
)
def test_unsupported_request_is_refused(change: dict[str, Any]) -> None:
    request = ChangeRequest.model_validate({"cluster": "prod-1", "backup": shapes.BACKUP} | change)
    (refusal,) = PLANNER.findings(spec(), seen(), backup(), request, NOW)
    assert (refusal.level, refusal.code) == ("refuse", "mode_unsupported")


def test_plan_matches_golden_file(capsys: pytest.CaptureFixture[str]) -> None:
    for part in plan_view(PLAN):
        echo(console(), part)
    shown = "".join(f"{line.rstrip()}\n" for line in capsys.readouterr().out.splitlines())
    shown = shown.replace(PLAN.digest, "<SHA-256 of the plan>")
    assert shown == golden_text(GOLDEN, shown), "run: make golden"


def test_plan_completes_when_no_step_fails() -> None:
    scene = RESTORE.scene()
    run_all_phases(scene)
    assert RESTORE.finished_cases(scene) == set(RESTORE.cases)


@pytest.mark.parametrize("way", FAILURE_MODES)
@pytest.mark.parametrize(("at", "node"), RESTORE.cases)
def test_failed_step_is_rolled_back_or_resumed(at: str, node: str, way: FailureMode) -> None:
    RESTORE.assert_recovers(at, node, way)


def test_runbook_restores_with_kubectl() -> None:
    rendered = runbook_of_backup(spec(), backup(), NOW)
    assert rendered
    assert_calls_only_stored_functions(rendered)
    page = rendered.page + rendered.functions
    for part in (
        "kube() {",
        "holdfast-MEMBER",
        "## After step swap",
        "$0/restored",
        "## Restoring again",
        "$0.until-$1",
    ):
        assert part in page


def test_port_forward_transport_is_refused_with_a_link_to_the_right_driver() -> None:
    transport = {
        "kind": "kubernetes",
        "credentials": "holdfast/a",
        "etcd_credentials": "holdfast/b",
        "etcd_namespace": "user-1",
    }
    with pytest.raises(RefusedError, match="restore_needs_nodes") as refused:
        transport_of(cluster_spec(driver="gke-onprem-user", transport=transport))
    page = next(word for word in refused.value.hint.split() if word.startswith("docs/")).rstrip(".")
    assert "driver: gke-onprem-kubeception" in (GOLDEN.parents[3] / page).read_text()
