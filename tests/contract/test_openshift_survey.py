"""The survey's queries, sent by our `oc` to the fake OpenShift API over HTTP."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.openshift_api import FAKE_OC, OpenShiftApi, openshift_api
from builders.openshift_survey_contract import SurveyContract, run_survey


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenShiftApi]:
    with openshift_api(tmp_path_factory.mktemp("openshift")) as running:
        yield running


class TestSurvey(SurveyContract):
    """The shared survey suite, run against the fake."""


def test_user_without_permissions_gets_no_cluster_facts(server: OpenShiftApi, tmp_path: Path) -> None:
    unprivileged = OpenShiftApi(
        kubeconfig=server.unprivileged_kubeconfig, unprivileged_kubeconfig=server.unprivileged_kubeconfig
    )
    view = run_survey(tmp_path, unprivileged, FAKE_OC)
    assert view.cluster is None
    assert "cannot get" in view.silence
