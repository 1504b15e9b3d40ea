"""What `holdfast cluster check` shows for an OpenShift cluster."""

import io
from typing import Any

from rich.console import Console

from builders.openshift_facts import STABLE_OPERATORS, openshift_survey
from holdfast.backup.preflight.check import ClusterCheck
from holdfast.cli.clusters.check_view import check_view
from holdfast.distributions.openshift.view import openshift_rows
from holdfast.models.openshift import Machine


def rows_for(*, silence: str = "", **changes: Any) -> dict[str, str]:
    surveys = (openshift_survey(1, cluster=changes), openshift_survey(2, cluster=None, silence=silence))
    return dict(openshift_rows(surveys))


def test_release_topology_members_and_scripts_are_shown() -> None:
    rows = rows_for(silence="connection refused", machines=(Machine(name="m"),), machine_set="Active")
    assert rows == {
        "release": "4.18.12, installed 2026-03-01",
        "control plane": "HighlyAvailable on AWS",
        "operators": "4 settled",
        "encryption": "kubeapiserver EncryptionCompleted",
        "members": "3 members are available",
        "machines": "1 in the control plane, ControlPlaneMachineSet Active",
        "no API response": "n2 (connection refused)",
        "scripts": "4.18 on n1, n2",
    }


def test_rollouts_and_upgrades_are_shown() -> None:
    progressing = (STABLE_OPERATORS[0].model_copy(update={"progressing": "True"}), *STABLE_OPERATORS[1:])
    rows = rows_for(operators=progressing, progressing="True", encryption=(), infrastructure="prod-x7k2p")
    assert rows["operators"] == "progressing: etcd"
    assert rows["release"].endswith("upgrade in progress")
    assert rows["control plane"] == "HighlyAvailable on AWS (prod-x7k2p)"
    assert (rows["encryption"], rows["machines"][:4]) == ("none", "none")


def test_scripts_are_shown_without_an_api() -> None:
    rows = dict(openshift_rows((openshift_survey(1, cluster=None, host={"generation": "4.6"}),)))
    assert rows == {"no API response": "n1 (not queried)", "scripts": "4.6 on n1"}


def test_other_distributions_get_no_extra_rows() -> None:
    assert tuple(openshift_rows(())) == ()
    survey = openshift_survey(1, openshift=None)
    assert tuple(openshift_rows((survey,))) == ()


def test_api_errors_are_not_interpreted_as_markup() -> None:
    surveys = (openshift_survey(1, cluster=None, silence="[/bold] [red]down"),)
    screen = Console(file=io.StringIO(), width=200)
    for each in check_view(ClusterCheck(cluster_id="prod-1", findings=(), nodes=surveys), openshift_rows(surveys)):
        screen.print(each)
    assert isinstance(screen.file, io.StringIO)
    assert "n1 ([/bold] [red]down)" in screen.file.getvalue()
