"""Three rules for every driver's restore.

1. Whatever a restore will wait for, its plan checks first.
2. Once the control plane serves the data, trouble elsewhere is a warning, and no guard is left off.
3. What a new host needs is derived from the settings of the host that it replaces.

Rancher's restores have no steps on nodes: unit/cli/test_rancher_machines.py has their cases. The scenarios run the
rules on doubles that are untidy by default.
"""

from dataclasses import replace

import pytest

from builders import restore_shapes as shapes
from builders.restore_shapes import NOW
from contract.test_cluster_differences import MODES, Situation, refusals, situation
from holdfast.distributions import ALL, REPORTS, distribution_of
from holdfast.models.etcd import EndpointFailure
from holdfast.models.health import HealthProbe
from holdfast.models.restore import RestorePlan, RestoreStep
from holdfast.models.restore_options import RestoreMode
from holdfast.models.restore_source import OwnHistory
from holdfast.restore.diagnosis.rules.diagnosis import OutageFacts, diagnose_outage
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.stages.node_plan import findings_of

for_every_driver = pytest.mark.parametrize(("driver", "mode"), MODES)
# The scripts after which the API is known to serve the restored data.
SERVING = {"start_api", "k3s/api_ready", "rke1/start_api", "openshift/api_back"}
# Later scripts that may fail the run, because they concern nothing but the control plane's own hosts.
OF_THE_CONTROL_PLANE = {
    *("add_learner", "promote", "join_files", "etcd_ready", "count_keys", "start_pods", "start_api", "node_ready"),
    *(
        "restart_kubelet",
        "enable_units",
        "api_writes",
        "forget_new",
        "rke1/start_containers",
        "rke1/restart_containers",
    ),
    *("openshift/api_back", "openshift/redeploy", "openshift/members_settled", "openshift/nodes_ready"),
    *("openshift/guard_off", "openshift/guard_on", "openshift/tidy"),
}


def refused_by(before: Situation, observed: ObservedCluster, mode: RestoreMode) -> dict[str, str]:
    """Return the refusals that the untouched cluster does not have."""
    findings = findings_of(before.spec, observed, before.backup, shapes.request(mode), None, NOW)
    known = refusals(before.plan(mode))
    return {each.code: each.text for each in findings if each.level == "refuse" and each.code not in known}


def after_serving(plan: RestorePlan) -> tuple[RestoreStep, ...]:
    first = next(number for number, step in enumerate(plan.steps) if step.script in SERVING)
    return tuple(step for step in plan.steps[first + 1 :] if step.script)


@for_every_driver
def test_host_that_a_step_needs_is_named_if_it_cannot_be_reached(driver: str, mode: RestoreMode) -> None:
    before = situation(driver)
    for lost in before.surveys:
        others = replace(before, surveys=tuple(each for each in before.surveys if each != lost))
        failure = EndpointFailure(endpoint=lost.node, code="node_access_denied", message=f"{lost.node}: denied")
        assert lost.node in refused_by(before, replace(others.observed, failures=(failure,)), mode)["node_unreachable"]


@for_every_driver
def test_host_that_could_not_start_the_control_plane_is_refused(driver: str, mode: RestoreMode) -> None:
    before, controls = situation(driver), distribution_of(driver).controls
    last = before.surveys[-1].node
    broken = before.observed.facts[last].model_copy(update={"health": HealthProbe(runtime="down")})
    observed = replace(before.observed, facts={**before.observed.facts, last: broken})
    nodes = (InspectedNode(each.node, observed, None, controls(each), OwnHistory(), NOW) for each in before.surveys)
    observed = replace(observed, diagnosis=diagnose_outage(OutageFacts(before.spec, observed, tuple(nodes))))
    assert last in refused_by(before, observed, mode)["node_needs_repair"]


@for_every_driver
def test_later_steps_wait_only_for_the_control_plane_or_report_the_rest(driver: str, mode: RestoreMode) -> None:
    for step in after_serving(situation(driver).plan(mode)):
        can_warn = step.rounds or "warnings" in REPORTS[step.script].model_fields
        assert can_warn or step.script in OF_THE_CONTROL_PLANE, step.script


@for_every_driver
def test_guard_that_is_switched_off_is_switched_on_by_a_later_step(driver: str, mode: RestoreMode) -> None:
    scripts, guards = (
        [step.script for step in situation(driver).plan(mode).steps],
        distribution_of(driver).guard_scripts,
    )
    assert all(on in scripts[scripts.index(off) :] for off, on in guards.items() if off in scripts)


def test_every_script_that_switches_something_off_is_declared_as_a_guard() -> None:
    declared = {script for each in ALL for script in each.guard_scripts}
    assert {script for script in REPORTS if script.endswith("_off")} == declared != set()


@pytest.mark.parametrize("driver", [driver for driver, mode in MODES if mode == "new-hosts"])
def test_every_new_host_gets_the_files_of_its_predecessor_or_is_refused(driver: str) -> None:
    before = situation(driver)
    assert set(before.plan("new-hosts").bundle_keys) == {each.node for each in before.surveys}
    bundles = tuple(each for each in before.backup.manifest.bundles if each.node != before.surveys[-1].node)
    manifest = before.backup.manifest.model_copy(update={"bundles": bundles})
    without = replace(before, backup=replace(before.backup, manifest=manifest))
    findings = findings_of(without.spec, without.observed, without.backup, shapes.request("new-hosts"), None, NOW)
    assert ("refuse", "bundle_missing") in {(each.level, each.code) for each in findings}


@pytest.mark.parametrize(
    ("driver", "settings", "host", "remedy"),
    [
        ("rke2", {"profile": "cis"}, {"etcd-in-passwd": "no"}, "useradd"),
        ("rke2", {"profile": "cis-1.23"}, {"kernel.panic": "0"}, "kernel.panic=10"),
        ("k3s", {"protect-kernel-defaults": "true"}, {"vm.overcommit_memory": "0"}, "vm.overcommit_memory=1"),
        ("k3s", {}, {"etcd-in-passwd": "no", "kernel.panic": "0"}, ""),
    ],
)
def test_new_host_needs_the_user_and_kernel_settings_that_the_old_server_demanded(
    driver: str, settings: dict[str, str], host: dict[str, str], remedy: str
) -> None:
    before = situation(driver)
    assert before.backup.plan
    recorded = before.with_last(own=before.surveys[-1].own | settings).surveys
    backup = replace(before.backup, plan=before.backup.plan.model_copy(update={"surveys": recorded}))
    found = refusals(replace(before, backup=backup).with_last(host_settings=host).plan("new-hosts"))
    assert remedy in found["node_needs_repair"] if remedy else "node_needs_repair" not in found
