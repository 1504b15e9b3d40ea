"""The checks before an OpenShift member replacement, and the steps of each of the vendor's procedures."""

from dataclasses import replace
from typing import Any

import pytest

from builders.openshift_observations import (
    NOW,
    cluster,
    crashing,
    lost_node,
    machine,
    machine_off,
    member,
    name,
    node,
    observed_cluster,
    spec,
    without_member,
)
from builders.restore_node import variables
from holdfast.distributions import REPORTS, distribution_of, planner_of
from holdfast.errors import RefusedError
from holdfast.models.etcd import Alarm
from holdfast.models.openshift import ClusterNode, Generation, OpenShiftCluster, OpenShiftHost
from holdfast.models.restore import ChangeRequest, RestorePlan, RestoreStep
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.runbooks.rules.runbook import runbook

RUN = "restore-0001"
PLANNER = planner_of("openshift")


def request(target: str = "m3", **changes: Any) -> ChangeRequest:
    return ChangeRequest.model_validate({"cluster": "prod-1", "replace": target} | changes)


def codes(observed: ObservedCluster, target: str = "m3", **changes: Any) -> list[str]:
    found = PLANNER.findings(spec(), observed, None, request(target, **changes), NOW)
    return [finding.code for finding in found if finding.level == "refuse"]


def plan(observed: ObservedCluster, target: str = "m3") -> RestorePlan:
    change = request(target)
    found = PLANNER.findings(spec(), observed, None, change, NOW)
    return PLANNER.plan(spec(), observed, None, change, run_id=RUN, emergency=None, findings=found, now=NOW)


def lost(state: OpenShiftCluster | None = None, **changes: Any) -> ObservedCluster:
    return observed_cluster(state or machine_off(**changes), unreachable=(3,))


def fenced(observed: ObservedCluster) -> ObservedCluster:
    """Make the first host's files show that Pacemaker runs etcd."""
    survey = observed.surveys[0]
    assert survey.openshift
    host = survey.openshift.host.model_copy(update={"pacemaker": True})
    view = survey.openshift.model_copy(update={"host": host})
    return replace(observed, surveys=(survey.model_copy(update={"openshift": view}), *observed.surveys[1:]))


def bare_metal(**changes: Any) -> ObservedCluster:
    machines = (machine(1, state=""), machine(2, state=""), machine(3, state=""))
    defaults: dict[str, Any] = {"machines": machines}
    return lost(platform="BareMetal", **(defaults | changes))


def user_provided() -> ObservedCluster:
    return lost(platform="None", machines=())


CASES = {
    "machine": lost(),
    "machine-set": lost(machine_set="Active"),
    "bare-metal": bare_metal(),
    "user-provided": user_provided(),
    "no-machine": lost(machines=(machine(1), machine(2))),
    "crash-looping": observed_cluster(crashing()),
    "corrupt": replace(
        observed_cluster(cluster(), alive=(1, 2, 3)),
        etcd=observed_cluster(cluster(), alive=(1, 2, 3)).etcd.model_copy(  # type: ignore[union-attr]
            update={"alarms": (Alarm(member_id="a3", kind="CORRUPT"),)}
        ),
    ),
    "old-release": lost(version="4.7.30"),
    "backported-guard": lost(version="4.8.57"),
    "off-the-list": without_member(lost(), 3),
}
MIDDLE = ["remove-member", "guard-off", "delete-secrets"]
END = ["rejoin", "members-settled", "guard-on", "report"]
TIDY_END = [*END[:-1], "tidy", "report"]


@pytest.mark.parametrize(
    ("case", "steps"),
    [
        ("machine", ["save-machine", *MIDDLE, "delete-machine", "create-machine", *END]),
        ("backported-guard", ["save-machine", *MIDDLE, "delete-machine", "create-machine", *END]),
        ("machine-set", [*MIDDLE, "delete-machine", "await-machine", *END]),
        ("bare-metal", [*MIDDLE, "await-host", *END]),
        ("user-provided", [*MIDDLE, "await-host", *END]),
        ("no-machine", [*MIDDLE, "await-machine", *END]),
        ("crash-looping", ["stop-etcd", "put-data-aside", *MIDDLE, *TIDY_END]),
        ("corrupt", ["stop-etcd", "put-data-aside", *MIDDLE, *TIDY_END]),
        (
            "old-release",
            [
                *("save-machine", "remove-member", "delete-secrets", "delete-machine", "create-machine"),
                *("rejoin", "members-settled", "report"),
            ],
        ),
        ("off-the-list", ["save-machine", "guard-off", "delete-secrets", "delete-machine", "create-machine", *END]),
    ],
)
def test_each_procedure_has_its_own_steps(case: str, steps: list[str]) -> None:
    assert codes(CASES[case]) == []
    assert [step.name for step in plan(CASES[case]).steps] == ["still-lost", *steps]


@pytest.mark.parametrize("case", CASES)
def test_every_step_before_the_point_of_no_return_can_be_undone(case: str) -> None:
    replacement = plan(CASES[case])
    first = next(number for number, step in enumerate(replacement.steps) if step.no_return)
    assert replacement.steps[first].name == ("delete-secrets" if case == "off-the-list" else "remove-member")
    assert all(step.undo or step.name == "still-lost" for step in replacement.steps[:first])
    assert not any(step.undo for step in replacement.steps[first:])
    assert {step.phase for step in replacement.steps[:first]} == {"Shutdown"}


@pytest.mark.parametrize("case", CASES)
def test_every_script_has_a_report_and_the_variables_in_its_header(case: str) -> None:
    replacement = plan(CASES[case])
    for script, values in [(s, c.values) for step in replacement.steps for s in _scripts(step) for c in step.commands]:
        assert script in REPORTS
        assert set(variables(script)[0]) - set(values) == set()
    assert all(step.timeout_s > int(c.values.get("limit_s", "0")) for step in replacement.steps for c in step.commands)


def _scripts(step: RestoreStep) -> list[str]:
    return [each for each in (step.script, step.undo) if each]


@pytest.mark.parametrize("case", CASES)
def test_plan_has_a_runbook(case: str) -> None:
    page = runbook(plan(CASES[case]), distribution_of("openshift").runbook).page
    assert "Point of no return" in page
    assert page.count("```sh") >= len(plan(CASES[case]).steps) - 1


@pytest.mark.parametrize("case", ["machine", "machine-set", "bare-metal", "user-provided"])
def test_nothing_runs_on_a_lost_host(case: str) -> None:
    assert {command.node for step in plan(CASES[case]).steps for command in step.commands} == {"m2"}


def test_data_is_moved_on_the_crashing_host_and_the_rest_runs_on_a_follower() -> None:
    replacement = plan(CASES["crash-looping"])
    nodes_by_step = {
        step.name: [command.node for command in step.commands] for step in replacement.steps if step.commands
    }
    assert (nodes_by_step["stop-etcd"], nodes_by_step["put-data-aside"]) == (["m3"], ["m3"])
    assert nodes_by_step["remove-member"] == ["m2"]


def test_member_is_identified_by_id_and_node_name() -> None:
    replacement = plan(CASES["machine"])
    removed = replacement.step("remove-member").commands[0].values
    assert (removed["member_id"], removed["name"], removed["how"]) == ("a3", name(3), "openshift")
    secrets = replacement.step("delete-secrets").commands[0].values["secrets"]
    assert secrets == f"etcd-peer-{name(3)} etcd-serving-{name(3)} etcd-serving-metrics-{name(3)}"
    machines = replacement.step("create-machine").commands[0].values
    assert (machines["machine"], machines["new_machine"]) == ("prod-x7k2p-master-2", "prod-x7k2p-master-3")
    assert "2 of 3 voters healthy" in replacement.step("remove-member").title


@pytest.mark.parametrize(("case", "word"), [("bare-metal", "BareMetalHost"), ("user-provided", "ignition")])
def test_manual_procedure_has_short_instructions(case: str, word: str) -> None:
    instructions = plan(CASES[case]).step("await-host").commands[0].values["instructions"]
    assert word in instructions
    assert f"holdfast csr approve prod-1 --node {name(3)}. " in instructions
    assert instructions.endswith(f") holdfast restore resume {RUN}.")
    assert len(instructions) < 520


def test_missing_machine_is_created_manually() -> None:
    values = plan(CASES["no-machine"]).step("await-machine").commands[0].values
    assert (values["machine"], "oc apply a control-plane Machine" in values["instructions"]) == ("", True)
    assert "reinstall host" not in values["instructions"]


def test_approver_is_shown_the_cause_and_the_follow_up() -> None:
    found = PLANNER.findings(spec(), CASES["bare-metal"], None, request(), NOW)
    assert [finding.code for finding in found] == ["member_lost", "host_by_hand"]
    found = PLANNER.findings(spec(), CASES["machine"], None, request(), NOW)
    assert [finding.code for finding in found] == ["member_lost", "cluster_file_changes"]
    (why,) = [finding.text for finding in found if finding.code == "member_lost"]
    assert why.startswith("machine-not-running: its Machine prod-x7k2p-master-2")


def test_replacing_a_member_that_may_return_needs_an_override() -> None:
    recently_lost = lost(machines=(), nodes=(node(1), node(2), lost_node(ready_since=NOW)))
    assert codes(recently_lost) == ["member_may_return"]
    assert codes(recently_lost, allow=("member_may_return",)) == []


@pytest.mark.parametrize(
    ("observed", "code"),
    [
        (observed_cluster(machine_off(), alive=(1,), unreachable=(3,)), "quorum_would_be_lost"),
        (observed_cluster(machine_off(), alive=(), unreachable=(3,)), "quorum_would_be_lost"),
        (observed_cluster(None, unreachable=(3,)), "openshift_api_silent"),
        (observed_cluster(cluster(), alive=(1, 2, 3)), "member_healthy"),
        (lost(topology="DualReplica"), "openshift_topology_unsupported"),
        (lost(topology="External"), "openshift_topology_unsupported"),
        (lost(topology="SingleReplica"), "openshift_topology_unsupported"),
        (lost(topology="SomethingNew"), "openshift_topology_unsupported"),
        (fenced(lost()), "openshift_topology_unsupported"),
        (fenced(lost(topology="")), "openshift_topology_unsupported"),
        (fenced(observed_cluster(None, unreachable=(3,))), "openshift_topology_unsupported"),
        (observed_cluster(crashing(), unreachable=(3,)), "node_unreachable"),
    ],
)
def test_unsafe_replacement_is_refused(observed: ObservedCluster, code: str) -> None:
    assert code in codes(observed)


def test_node_missing_from_the_cluster_file_is_refused() -> None:
    assert codes(lost(), "m9")[0] == "node_unknown"


def after_restore(*nodes: ClusterNode, generation: Generation = "4.11") -> ObservedCluster:
    """Return a cluster that was restored on m1, which is now its only member."""
    observed = observed_cluster(machine_off(nodes=nodes), alive=(1,), unreachable=(2, 3))
    (survey,) = observed.surveys
    assert survey.openshift
    view = survey.openshift.model_copy(update={"host": OpenShiftHost(generation=generation)})
    alone = replace(observed, surveys=(survey.model_copy(update={"openshift": view}),))
    return without_member(without_member(alone, 2), 3)


def test_lost_host_that_only_the_api_lists_is_replaced_without_waiting_for_other_lost_hosts() -> None:
    observed = after_restore(node(1), node(2, ready="Unknown"), lost_node())
    assert codes(observed, name(3)) == []
    replacement = plan(observed, name(3))
    assert [step.name for step in replacement.steps][-3:] == ["create-machine", "guard-on", "report"]
    assert name(2) in next(each.hint for each in replacement.findings if each.code == "other_hosts_lost")


@pytest.mark.parametrize(("generation", "rollouts"), [("4.11", 4), ("4.18", 0)])
def test_last_replacement_after_a_restore_waits_for_every_host(generation: Generation, rollouts: int) -> None:
    replacement = plan(after_restore(node(1), node(2), lost_node(), generation=generation), name(3))
    assert replacement.step("members-settled").commands[0].values["voters"] == "3"
    assert sum(step.name.startswith("redeploy-") for step in replacement.steps) == rollouts


def test_reachable_host_that_is_briefly_not_ready_does_not_cut_the_replacement_short() -> None:
    replacement = plan(lost(nodes=(node(1, ready="Unknown"), node(2), lost_node())))
    assert [step.name for step in replacement.steps][-4:] == END


def test_half_joined_member_blocks_the_replacement() -> None:
    observed = lost()
    assert observed.etcd is not None
    members = (*observed.members, member(4, name="", is_learner=True))
    observed = replace(observed, members=members, etcd=observed.etcd.model_copy(update={"members": members}))
    assert codes(observed) == ["member_half_joined"]


def test_disk_without_space_for_old_and_new_data_is_refused() -> None:
    observed = observed_cluster(crashing())
    facts = {**observed.facts, "m3": observed.facts["m3"].model_copy(update={"data_free": 1000})}
    assert codes(replace(observed, facts=facts)) == ["restore_disk_short"]


def test_a_guard_left_off_is_reported() -> None:
    found = PLANNER.findings(spec(), lost(guard_off=True), None, request(), NOW)
    assert "openshift_guard_off" in [finding.code for finding in found if finding.level == "warn"]


def test_no_plan_without_a_host_that_reaches_the_api() -> None:
    observed = observed_cluster(None, unreachable=(3,))
    with pytest.raises(RefusedError) as caught:
        plan(observed)
    assert caught.value.code == "openshift_api_silent"
