"""Running or failed upgrades of older GKE clusters: how they are detected, and how they affect backups and restores."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import get_args

import pytest

from builders import restore_shapes as shapes
from builders.node_queries import NodeShell
from builders.restore_shapes import NOW, Shape
from builders.shell import Shell
from builders.specs import cluster_spec
from holdfast.distributions import distribution_of, planner_of
from holdfast.models.node import NodeSurvey
from holdfast.runs.rules.node_facts import merge_etcd_reports

ONE = Shape(1)
CODE = "upgrade_unfinished"
# A kubectl that knows one kind, which has one object in the given state. It fails for any other query.
KUBECTL = """#!/bin/sh
[ "$1 $2" = "--kubeconfig {root}/etc/kubernetes/admin.conf" ] || exit 1
case $* in
*" get {kind} --all-namespaces "*) echo state={state} ;;
*) echo "error: the server doesn't have a resource type" >&2 && exit 1 ;;
esac
"""


def in_state(state: str) -> NodeSurvey:
    return shapes.survey(ONE, "n1", own={"state": state} if state else {})


@pytest.mark.parametrize("shell", get_args(Shell))
@pytest.mark.parametrize(
    ("driver", "kind", "own"),
    [
        ("gke-onprem-admin", "onpremadminclusters", {"state": "UPGRADING"}),
        ("gke-onprem-user", "onpremuserclusters", {"state": "UPGRADING"}),
        ("gke-onprem-user", "onpremadminclusters", {}),
        ("kubeadm", "onpremadminclusters", {}),
    ],
)
def test_survey_reports_the_state_of_its_own_cluster(
    tmp_path: Path, shell: Shell, driver: str, kind: str, own: dict[str, str]
) -> None:
    (tmp_path / "var/lib").mkdir(parents=True)
    asker = NodeShell(tmp_path / "node", shell)
    kubectl = tmp_path / "node" / "bin" / "kubectl"
    kubectl.write_text(KUBECTL.format(root=tmp_path, kind=kind, state="UPGRADING"))
    kubectl.chmod(0o755)
    distribution, now = distribution_of(driver), datetime.now(UTC)
    result = asker.run(distribution.survey(), root=str(tmp_path))
    assert distribution.read_survey("n1", result, asked_at=now, read_at=now).own == own


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        ("", []),
        ("RUNNING", []),
        ("RECONCILING", []),
        ("UPDATING", []),
        ("UPGRADING", ["warn"]),
        ("ERROR", ["warn"]),
        ("PROVISIONING", ["warn"]),
        ("DELETING", ["warn"]),
    ],
)
def test_backup_during_an_upgrade_only_warns(state: str, expected: list[str]) -> None:
    found = distribution_of("gke-onprem-admin").findings((in_state(state),), merge_etcd_reports((), (), ()), NOW)
    assert [finding.level for finding in found if finding.code == CODE] == expected


@pytest.mark.parametrize(
    ("current_state", "backup_state", "expected"),
    [
        ("", "", None),
        ("RUNNING", "RUNNING", None),
        ("UPGRADING", "RUNNING", "is in state UPGRADING"),
        ("ERROR", "", "is in state ERROR"),
        ("RUNNING", "UPGRADING", "was in state UPGRADING"),
        ("", "ERROR", "was in state ERROR"),
        ("DELETING", "RUNNING", "is in state DELETING"),
        ("UPDATING", "RUNNING", "is in state UPDATING"),
        ("RUNNING", "UPDATING", None),
    ],
)
def test_restore_during_or_from_an_upgrade_is_refused_unless_overridden(
    current_state: str, backup_state: str, expected: str | None
) -> None:
    spec = cluster_spec(driver="gke-onprem-admin", transport=shapes.spec(ONE).transport)
    seen = shapes.observed_cluster(ONE, surveys=(in_state(current_state),))
    backup = shapes.backup(ONE)
    assert backup.plan
    backup = replace(backup, plan=backup.plan.model_copy(update={"surveys": (in_state(backup_state),)}))
    for allow, level in (((), "refuse"), ((CODE,), "warn")):
        found = planner_of(spec.driver).findings(spec, seen, backup, shapes.request(allow=allow), NOW)
        reported = [(each.level, each.text) for each in found if each.code == CODE]
        assert [level for level, _ in reported] == ([level] if expected else [])
        assert all(expected and expected in text for _, text in reported)
