"""The checks and the plan of a gkectl restore. tests/scenario/test_gke_advanced.py runs one."""

from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from builders import restore_shapes as shapes
from builders.changes import RUN
from builders.golden import golden_text
from builders.restore_shapes import NOW, Shape
from builders.specs import cluster_spec
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.cli.output.render import console, echo
from holdfast.cli.restores.plan_view import plan_view
from holdfast.distributions import distribution_of, planner_of
from holdfast.models.cluster import ClusterSpec
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.runbooks.rules.runbook import runbook
from holdfast.runs.rules.node_facts import merge_etcd_reports

ONE = Shape(1)
GOLDEN = Path(__file__).resolve().parents[3] / "data" / "golden"
PLANNER = planner_of("gke-onprem-advanced")
WORKSTATION_FACTS = {"gkectl": "gkectl 1.35.200-gke.9", "kubeconfig": "/home/ubuntu/kubeconfig", "readable": "yes"}


def spec(**gkectl: str) -> ClusterSpec:
    settings = {"kubeconfig": WORKSTATION_FACTS["kubeconfig"]} | (gkectl or {"user_cluster": "user-1"})
    return cluster_spec(driver="gke-onprem-advanced", transport=shapes.spec(ONE).transport, gkectl=settings)


def seen(**own: str) -> ObservedCluster:
    return shapes.observed_cluster(ONE, surveys=(_workstation(WORKSTATION_FACTS | own),), facts={}, etcd=None)


def _workstation(own: dict[str, str]) -> NodeSurvey:
    return shapes.survey(ONE, "n1").model_copy(update={"etcd": None, "apiserver": None, "own": own})


def backup(**changes: Any) -> ChosenBackup:
    original = shapes.backup(ONE, **changes)
    assert original.plan
    plan = original.plan.model_copy(update={"surveys": (_workstation(WORKSTATION_FACTS),)})
    return ChosenBackup(
        original.state, original.manifest, original.verified, plan, original.signature, original.manifest_sha256
    )


def request(**changes: Any) -> ChangeRequest:
    return ChangeRequest.model_validate({"cluster": "prod-1", "backup": shapes.BACKUP} | changes)


def finding_codes(
    level: str, observed: ObservedCluster, chosen: ChosenBackup, *, cluster: ClusterSpec | None = None, **elapsed: int
) -> set[str]:
    findings = PLANNER.findings(cluster or spec(), observed, chosen, request(), NOW + timedelta(**elapsed))
    return {each.code for each in findings if each.level == level}


def planned(cluster: ClusterSpec | None = None) -> RestorePlan:
    change, cluster = request(), cluster or spec()
    findings = PLANNER.findings(cluster, seen(), backup(), change, NOW)
    return PLANNER.plan(cluster, seen(), backup(), change, run_id=RUN, emergency=None, findings=findings, now=NOW)


def test_restore_of_lost_cluster_is_not_refused() -> None:
    assert finding_codes("refuse", seen(), backup()) == set()


def test_restore_that_gkectl_would_reject_is_refused_up_front() -> None:
    assert finding_codes("refuse", seen(gkectl=""), backup()) == {"gkectl_missing"}
    assert finding_codes("refuse", seen(readable="no"), backup()) == {"gkectl_missing"}
    assert finding_codes("refuse", seen(), backup(bundles=())) == {"bundle_missing"}
    assert finding_codes("refuse", seen(), backup(), days=366) == {"gkectl_archive_expired"}
    assert "gkectl_version_differs" in finding_codes("warn", seen(gkectl="gkectl 1.36.1"), backup())


@pytest.mark.parametrize(
    ("release", "codes"),
    [("1.30.400-gke.133", {"gkectl_outdated"}), ("1.31.0-gke.889", {"gkectl_outdated"}), ("1.32.0-gke.1085", set())],
)
def test_gkectl_too_old_for_advanced_clusters_is_refused(release: str, codes: set[str]) -> None:
    observed = seen(gkectl=f"gkectl {release} (git-0f2c7c16)")
    assert finding_codes("refuse", observed, backup()) == codes
    checked = distribution_of("gke-onprem-advanced").findings(observed.surveys, merge_etcd_reports((), (), ()), NOW)
    assert {each.code for each in checked if each.level == "refuse"} == codes


@pytest.mark.parametrize(("release", "keeps"), [("1.32.0-gke.1085", ""), ("1.32.100-gke.106", "1"), ("1.36.0", "1")])
def test_backups_in_vsphere_are_kept_if_gkectl_supports_it(release: str, keeps: str) -> None:
    (workstation,) = seen(gkectl=f"gkectl {release}").surveys
    command = distribution_of("gke-onprem-advanced").snapshot(workstation, member_id="", expected_bytes=0, part_bytes=1)
    assert command.values["keep_all"] == keeps


def test_plan_suggests_quorum_restore_and_lists_gkectl_requirements() -> None:
    first, second = (each for each in planned().findings if each.level == "warn")
    assert first.code == "quorum_restore_instead"
    assert (
        f"restore cluster --cluster-name user-1 --kubeconfig {WORKSTATION_FACTS['kubeconfig']} --control-plane-node"
        in first.hint
    )
    assert second.code == "gkectl_resets_nodes"
    assert "SSH key" in second.hint
    assert all(member in second.text for member in backup().manifest.database.members)


def test_admin_cluster_restore_needs_its_configuration_file() -> None:
    admin = spec(kubeconfig="/home/ubuntu/kubeconfig")
    assert finding_codes("refuse", seen(), backup(), cluster=admin) == {"gkectl_config_missing"}
    assert finding_codes("refuse", seen(), backup(), cluster=spec(config="/home/ubuntu/admin-cluster.yaml")) == set()


def test_restored_admin_cluster_needs_new_kubeconfig_on_the_workstation() -> None:
    driver = distribution_of("gke-onprem-advanced")
    assert len(driver.follow_up_actions(planned())) == 1
    stored, replaced = driver.follow_up_actions(planned(spec(config="/home/ubuntu/admin-cluster.yaml")))
    assert f"/var/lib/holdfast-old/{RUN} on n1" in stored
    assert "holdfast credentials kubeconfig prod-1 --ssh n1" in stored
    assert "/home/ubuntu/kubeconfig on n1" in replaced


@pytest.mark.parametrize(
    "change", [{"mode": "full"}, {"backup": None, "replace": "n1"}, {"backup": None, "quorum": True}]
)
def test_unsupported_request_is_refused_with_the_quorum_restore_command(change: dict[str, Any]) -> None:
    admin = spec(config="/home/ubuntu/admin-cluster.yaml")
    (finding,) = PLANNER.findings(admin, seen(), backup(), request(**change), NOW)
    assert finding.code == "mode_unsupported"
    command = (
        f"gkectl restore admin --kubeconfig {WORKSTATION_FACTS['kubeconfig']} --config /home/ubuntu/admin-cluster.yaml"
    )
    assert f"{command} --control-plane-node IP --ssh-key FILE" in finding.hint


def test_plan_matches_golden_file(capsys: pytest.CaptureFixture[str]) -> None:
    plan = planned()
    for part in plan_view(plan):
        echo(console(), part)
    shown = "".join(f"{line.rstrip()}\n" for line in capsys.readouterr().out.splitlines())
    shown = shown.replace(plan.digest, "<SHA-256 of the plan>")
    assert shown == golden_text(GOLDEN / "restore-plan-gkectl.txt", shown), "run: make golden"


def test_runbook_fetches_the_archive_and_runs_gkectl() -> None:
    page = "".join(runbook(planned(), distribution_of("gke-onprem-advanced").runbook))
    for part in (
        "bundle-n1.packed",
        "gzip -c /root/holdfast/bundle.tar",
        'restore "$@" --backup-file',
        "## Restoring again",
        "--control-plane-node IP --ssh-key FILE",
    ):
        assert part in page
