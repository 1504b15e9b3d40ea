"""The plan that approves certificate requests and does nothing else."""

import io
from dataclasses import replace
from typing import Any

import pytest
from pydantic import ValidationError
from rich.console import Console

from builders import openshift_observations
from builders.messages import mentions
from holdfast.cli.restores.plan_view import plan_view
from holdfast.distributions import distribution_of, planner_of
from holdfast.distributions.openshift.csr_plan import api_host
from holdfast.errors import RefusedError
from holdfast.models.restore import ChangeRequest
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.runbooks.rules.runbook import runbook
from holdfast.restore.stages.node_plan import findings_of

REQUEST = ChangeRequest(cluster="prod-1", csrs=True, nodes=("worker-3",))


def seen(**changes: Any) -> ObservedCluster:
    return openshift_observations.observed_cluster(openshift_observations.cluster(**changes))


def test_both_waves_run_on_one_host_with_a_working_api() -> None:
    observed = seen()
    spec = openshift_observations.spec()
    found = findings_of(spec, observed, None, REQUEST, None, openshift_observations.NOW)
    plan = planner_of("openshift").plan(
        spec, observed, None, REQUEST, run_id="prod-1-x", emergency=None, findings=found, now=openshift_observations.NOW
    )
    assert plan.job == REQUEST.job == "approve-csrs"
    assert [(step.name, step.commands[0].node, step.rounds) for step in plan.steps] == [
        ("csrs-client", "m1", "csrs"),
        ("csrs-serving", "m1", "csrs"),
    ]
    assert plan.steps[0].commands[0].values["named"] == "worker-3"
    assert plan.backup_id is None
    assert not plan.backup_after


def test_no_emergency_backup_is_planned_or_mentioned() -> None:
    """This holds even if a member is reachable, which a restore would back up first."""
    found = findings_of(openshift_observations.spec(), seen(), None, REQUEST, None, openshift_observations.NOW)
    assert [(each.level, each.code) for each in found] == [("info", "nodes_named")]
    assert "worker-3" in found[0].text


def test_approval_is_refused_without_a_working_api() -> None:
    spec, observed = openshift_observations.spec(), openshift_observations.observed_cluster(None)
    found = findings_of(spec, observed, None, REQUEST, None, openshift_observations.NOW)
    assert [(each.level, each.code) for each in found] == [("refuse", "openshift_api_silent")]
    with pytest.raises(RefusedError) as caught:
        planner_of("openshift").plan(
            spec,
            observed,
            None,
            REQUEST,
            run_id="prod-1-x",
            emergency=None,
            findings=found,
            now=openshift_observations.NOW,
        )
    assert caught.value.code == "openshift_api_silent"


def test_host_with_the_fewest_failed_queries_is_chosen() -> None:
    observed = openshift_observations.observed_cluster(openshift_observations.cluster(unanswered=("machines",)))
    better = openshift_observations.survey(2, openshift_observations.cluster())
    surveys = tuple(better if each.node == "m2" else each for each in observed.surveys)
    host = api_host(replace(observed, surveys=surveys))
    assert host
    assert host.node == "m2"


def test_request_is_refused_on_other_distributions() -> None:
    with pytest.raises(RefusedError) as caught:
        planner_of("kubeadm").findings(openshift_observations.spec(), seen(), None, REQUEST, openshift_observations.NOW)
    assert caught.value.code == "mode_unsupported"


@pytest.mark.parametrize(
    "fields", [{"nodes": ["w"], "replace": "m1"}, {"csrs": True, "replace": "m1"}, {"csrs": True, "nodes": ["a b"]}]
)
def test_ambiguous_request_is_invalid(fields: dict[str, object]) -> None:
    with pytest.raises(ValidationError):
        ChangeRequest.model_validate({"cluster": "prod-1", **fields})


def test_plan_and_runbook_give_manual_steps_and_promise_no_backup() -> None:
    spec, observed = openshift_observations.spec(), seen()
    found = planner_of("openshift").findings(spec, observed, None, REQUEST, openshift_observations.NOW)
    plan = planner_of("openshift").plan(
        spec, observed, None, REQUEST, run_id="prod-1-x", emergency=None, findings=found, now=openshift_observations.NOW
    )
    page = runbook(plan, distribution_of("openshift").runbook).page
    assert "# Approve kubelet certificate requests of prod-1 manually" in page
    assert page.count("oc adm certificate approve NAME") == 2
    assert "Rolling back" not in page
    text = io.StringIO()
    shown = Console(file=text, width=200)
    for line in plan_view(plan):
        shown.print(line)
    assert mentions(text.getvalue(), "fallback", "no backup", "not change")
