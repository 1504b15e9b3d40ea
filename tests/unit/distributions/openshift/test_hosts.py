"""Diagnosing a lost OpenShift member, with the vendor's checks in the vendor's order."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from builders.etcd_facts import status
from builders.openshift_observations import (
    HOUR,
    NOW,
    cluster,
    crashing,
    lost_node,
    machine,
    machine_off,
    name,
    node,
    observed_cluster,
    pod,
    spec,
    without_member,
)
from holdfast.distributions import planner_of
from holdfast.distributions.openshift.hosts import Diagnosis, diagnose, kubernetes_name, new_machine_name
from holdfast.models.etcd import Alarm
from holdfast.models.openshift import Machine, OpenShiftCluster
from holdfast.restore.plan.rules.members import member_report

UNREACHABLE = (3,)


def diagnose_m3(state: OpenShiftCluster, **changes: Any) -> Diagnosis:
    diagnosis = diagnose(spec(), observed_cluster(state, **changes), "m3", NOW)
    assert diagnosis is not None
    return diagnosis


def machines(**changes: Any) -> tuple[Machine, ...]:
    return machine(1), machine(2), machine(3, **changes)


def nodes(**changes: Any) -> dict[str, Any]:
    return {"nodes": (node(1), node(2), lost_node(**changes))}


@pytest.mark.parametrize("state", ["stopped", "terminated", "TERMINATED", "poweredOff", "shutting-down"])
def test_machine_with_a_stopped_instance_is_not_running(state: str) -> None:
    diagnosis = diagnose_m3(machine_off(machines=machines(state=state)), unreachable=UNREACHABLE)
    assert (diagnosis.cause, diagnosis.may_return) == ("machine-not-running", "")
    assert state in diagnosis.reason
    assert diagnosis.machine is not None


@pytest.mark.parametrize("phase", ["Failed", "Deleting"])
def test_failed_or_deleting_machine_is_not_running(phase: str) -> None:
    diagnosis = diagnose_m3(machine_off(machines=machines(phase=phase, state="")), unreachable=UNREACHABLE)
    assert (diagnosis.cause, diagnosis.may_return) == ("machine-not-running", "")
    assert phase in diagnosis.reason


def test_node_without_a_machine_counts_as_machine_not_running() -> None:
    diagnosis = diagnose_m3(machine_off(machines=(machine(1), machine(2))), unreachable=UNREACHABLE)
    assert (diagnosis.cause, diagnosis.machine) == ("machine-not-running", None)


@pytest.mark.parametrize(
    "changes", [{"phase": "Provisioning", "state": ""}, {"phase": "Provisioned"}, {"state": "pending"}]
)
def test_starting_machine_returns_soon(changes: dict[str, Any]) -> None:
    diagnosis = diagnose_m3(machine_off(machines=machines(**changes)), unreachable=UNREACHABLE)
    assert (diagnosis.status, diagnosis.cause) == ("returns-soon", "machine-not-running")


@pytest.mark.parametrize("state", ["running", "RUNNING", "poweredOn", "ACTIVE", ""])
def test_node_is_checked_if_its_machine_is_running(state: str) -> None:
    diagnosis = diagnose_m3(machine_off(machines=machines(state=state)), unreachable=UNREACHABLE)
    assert (diagnosis.cause, diagnosis.may_return) == ("node-not-ready", "")
    assert "2026-11-21 14:00" in diagnosis.reason


def test_node_decides_in_a_cluster_without_machines() -> None:
    assert diagnose_m3(machine_off(machines=()), unreachable=UNREACHABLE).cause == "node-not-ready"
    diagnosis = diagnose_m3(machine_off(machines=(), nodes=(node(1), node(2))), unreachable=UNREACHABLE)
    assert (diagnosis.cause, diagnosis.reason) == ("node-not-ready", f"the API has no node {name(3)}")


@pytest.mark.parametrize(("minutes", "soon"), [(1, True), (14, True), (15, False), (600, False)])
def test_recently_lost_node_returns_soon(minutes: int, *, soon: bool) -> None:
    diagnosis = diagnose_m3(
        machine_off(machines=(), **nodes(ready_since=NOW - timedelta(minutes=minutes))), unreachable=UNREACHABLE
    )
    assert (diagnosis.status == "returns-soon") is soon
    assert diagnosis.cause == "node-not-ready"


def test_unreachable_taint_counts_before_the_ready_condition_changes() -> None:
    diagnosis = diagnose_m3(
        machine_off(machines=(), **nodes(ready="True", ready_since=NOW - 9 * HOUR)), unreachable=UNREACHABLE
    )
    assert (diagnosis.cause, diagnosis.may_return) == ("node-not-ready", "")


def test_crashing_pod_on_a_ready_node_is_crash_looping() -> None:
    diagnosis = diagnose_m3(crashing())
    assert (diagnosis.cause, diagnosis.may_return) == ("crash-looping", "")
    assert "CrashLoopBackOff after 12 restarts" in diagnosis.reason


@pytest.mark.parametrize(
    "changes",
    [{"restarts": 2, "reason": "CrashLoopBackOff"}, {"restarts": 0}, {"restarts": 1, "reason": "ContainerCreating"}],
)
def test_pod_with_few_restarts_may_still_be_starting(changes: dict[str, Any]) -> None:
    diagnosis = diagnose_m3(cluster(etcd_pods=(pod(1), pod(2), pod(3, ready=False, **changes))))
    assert (diagnosis.status, diagnosis.cause) == ("returns-soon", "crash-looping")


def test_ready_node_without_an_etcd_pod_counts_as_crash_looping() -> None:
    diagnosis = diagnose_m3(cluster(etcd_pods=(pod(1), pod(2))))
    assert diagnosis.cause == "crash-looping"
    assert "no etcd pod" in diagnosis.reason


def test_corrupt_member_is_lost_although_it_responds() -> None:
    observed = observed_cluster(cluster(), alive=(1, 2, 3))
    assert observed.etcd is not None
    corrupt = observed.etcd.model_copy(update={"alarms": (Alarm(member_id="a3", kind="CORRUPT"),)})
    diagnosis = diagnose(spec(), replace(observed, etcd=corrupt), "m3", NOW)
    assert diagnosis is not None
    assert (diagnosis.cause, diagnosis.may_return) == ("crash-looping", "")
    assert "CORRUPT" in diagnosis.reason


def test_member_without_a_leader_returns_soon() -> None:
    observed = observed_cluster(cluster())
    assert observed.etcd is not None
    statuses = (*observed.etcd.statuses, status(3, leader=0))
    leaderless = replace(observed, etcd=observed.etcd.model_copy(update={"statuses": statuses}))
    diagnosis = diagnose(spec(), leaderless, "m3", NOW)
    assert diagnosis is not None
    assert diagnosis.status == "returns-soon"


def test_responding_learner_returns_soon() -> None:
    observed = observed_cluster(cluster(etcd_pods=(pod(1), pod(2), pod(3, restarts=9))))
    assert observed.etcd is not None
    statuses = (*observed.etcd.statuses, status(3, is_learner=True))
    joining = replace(observed, etcd=observed.etcd.model_copy(update={"statuses": statuses}))
    diagnosis = diagnose(spec(), joining, "m3", NOW)
    assert diagnosis is not None
    assert diagnosis.status == "returns-soon"


def test_responding_member_is_healthy_regardless_of_its_machine() -> None:
    assert diagnose_m3(machine_off(), alive=(1, 2, 3)).cause == "healthy"


def test_unreachable_host_is_healthy_if_the_api_shows_it_ready() -> None:
    assert diagnose_m3(cluster(), unreachable=UNREACHABLE).cause == "healthy"


def test_pod_that_is_briefly_ready_between_crashes_is_not_healthy() -> None:
    diagnosis = diagnose_m3(cluster(etcd_pods=(pod(1), pod(2), pod(3, restarts=7))))
    assert (diagnosis.cause, diagnosis.may_return) == ("crash-looping", "")
    assert diagnose_m3(cluster()).status == "returns-soon"


def test_lost_quorum_takes_precedence() -> None:
    diagnosis = diagnose_m3(machine_off(), alive=(1,), unreachable=UNREACHABLE)
    assert diagnosis.cause == "quorum-lost"
    assert "1 of 3 voters healthy, 2 needed" in diagnosis.reason


def test_no_diagnosis_without_api_or_member_list() -> None:
    assert diagnose(spec(), observed_cluster(None), "m3", NOW) is None
    assert diagnose(spec(), observed_cluster(machine_off(), alive=()), "m3", NOW) is None


def test_removed_member_gets_the_same_diagnosis() -> None:
    diagnosis = diagnose(spec(), without_member(observed_cluster(machine_off(), unreachable=UNREACHABLE), 3), "m3", NOW)
    assert diagnosis is not None
    assert diagnosis.cause == "machine-not-running"


def test_lost_host_is_matched_by_address_or_name() -> None:
    observed = observed_cluster(machine_off(), unreachable=UNREACHABLE)
    assert kubernetes_name(spec(), observed, "m3") == name(3)
    gone = observed_cluster(machine_off(nodes=(node(1), node(2)), machines=()), unreachable=UNREACHABLE)
    assert kubernetes_name(spec(), gone, "master-3") == name(3)
    assert kubernetes_name(spec(), gone, "m3") == name(3)
    assert kubernetes_name(spec(), without_member(gone, 3), "m3") == "m3"
    assert kubernetes_name(spec(), observed, "m1") == name(1)


@pytest.mark.parametrize(
    ("old", "others", "new"),
    [
        ("prod-x7k2p-master-2", ("prod-x7k2p-master-0", "prod-x7k2p-master-1"), "prod-x7k2p-master-3"),
        ("prod-x7k2p-master-0", ("prod-x7k2p-master-11",), "prod-x7k2p-master-12"),
        ("odd", (), "odd-0"),
        ("odd", ("odd-0",), "odd-1"),
        ("a.b-master-1", ("axb-master-7",), "a.b-master-2"),
    ],
)
def test_new_machine_gets_the_next_free_number(old: str, others: tuple[str, ...], new: str) -> None:
    assert new_machine_name(old, tuple(Machine(name=each) for each in (old, *others))) == new


def test_member_status_shows_the_cause_and_the_member_of_the_lost_host() -> None:
    report = member_report(
        planner_of("openshift"), spec(), observed_cluster(machine_off(), unreachable=UNREACHABLE), NOW
    )
    (lost,) = report.replacements
    assert (lost.node, lost.member, lost.cause) == ("m3", name(3), "machine-not-running")
    assert "stopped" in lost.reason
    assert [row.node for row in report.members] == ["m1", "m2", "m3"]
