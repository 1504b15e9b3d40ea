"""Every driver handles each difference between the backup's cluster and the current one, or refuses it in the plan."""

from dataclasses import dataclass, replace
from typing import Any, get_args

import pytest

from builders import openshift_shapes
from builders import restore_shapes as shapes
from builders.restore_shapes import NOW, RUN, Shape
from builders.specs import cluster_spec
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions import ALL, planner_of
from holdfast.models.cluster import ClusterSpec
from holdfast.models.differences import DifferenceKind
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import ChangeRequest, ChangeRun, RestorePlan
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.stages.node_plan import findings_of, plan_of

OLD, NEW = "10.0.0.3", "192.0.2.77"
OWN_FILES = {"lost", "added", "entry", "name", "address"}
KUBEADM: dict[RestoreMode, set[str]] = {
    "etcd": OWN_FILES,
    "one-first": OWN_FILES,
    "full": {"lost"},
    "new-hosts": {"lost"},
}
K3S: dict[RestoreMode, set[str]] = {
    "etcd": {*OWN_FILES, "stale-address"},
    "new-hosts": {"lost", "entry", "name", "address", "stale-address"},
}
# What each driver handles in each of its modes. It must refuse the rest.
HANDLED: dict[str, dict[RestoreMode, set[str]]] = {
    "kubeadm": KUBEADM | {"new-hosts": {*OWN_FILES, "stale-address"}},
    "gke-onprem-admin": KUBEADM,
    "gke-onprem-user": KUBEADM,
    "k3s": K3S,
    "rke2": K3S,
    "rke1": {"etcd": OWN_FILES},
    "openshift": {"etcd": {"lost", "entry"}},
}
# Their only node is a workstation, which is not part of the cluster.
FROM_A_WORKSTATION = {"gke-onprem-advanced", "gke-onprem-kubeception"}
# The steps that have to know the old addresses.
READDRESSING = ("readdress", "adapt-files", "check-alone", "publish-address")
MODES = [(driver, mode) for driver, modes in HANDLED.items() for mode in modes]


@dataclass(frozen=True)
class Situation:
    """A cluster of three hosts that is down, and its backup."""

    driver: str
    surveys: tuple[NodeSurvey, ...]
    backup: ChosenBackup

    @property
    def spec(self) -> ClusterSpec:
        nodes = [{"name": each.node, "host": f"{each.node}.example", "host_keys": []} for each in self.surveys]
        transport = {"kind": "ssh", "nodes": nodes, "user": "root", "credentials": "holdfast/prod-1/ssh"}
        return cluster_spec(driver=self.driver, transport=transport)

    @property
    def observed(self) -> ObservedCluster:
        facts = {each.node: shapes.facts(each, tools=("openssl",)) for each in self.surveys}
        return ObservedCluster(self.surveys, facts)

    def with_last(self, **changes: Any) -> "Situation":
        return replace(self, surveys=(*self.surveys[:-1], self.surveys[-1].model_copy(update=changes)))

    def plan(self, mode: RestoreMode, *allow: str) -> RestorePlan:
        request: ChangeRequest = shapes.request(mode, allow=allow)
        run = ChangeRun(run_id=RUN, execution=RUN, cluster_id="prod-1", job="restore", started_at=NOW)
        findings = findings_of(self.spec, self.observed, self.backup, request, None, NOW)
        return plan_of(self.spec, self.observed, self.backup, request, run, None, findings, NOW)


def situation(driver: str) -> Situation:
    backup = openshift_shapes.backup(openshift_shapes.MIDDLE) if driver == "openshift" else shapes.backup(Shape())
    backup = shapes.with_authorities(backup) if driver == "kubeadm" else backup
    assert backup.plan
    joins = {"joins": "yes", "joined": "https://10.0.0.1:6443"}
    surveys = tuple(
        each.model_copy(
            update={
                "addresses": (f"10.0.0.{number}",),
                "kubernetes_version": "v1.30.4",
                "own": joins if number > 1 else {"joins": "no", "joined": ""},
            }
        )
        for number, each in enumerate(backup.surveys, start=1)
    )
    return Situation(driver, surveys, replace(backup, plan=backup.plan.model_copy(update={"surveys": surveys})))


def moved(survey: NodeSurvey, **changes: Any) -> NodeSurvey:
    """Return the last host with another address, which its configuration has too."""
    return NodeSurvey.model_validate_json(survey.model_copy(update=changes).model_dump_json().replace(OLD, NEW))


def with_difference(before: Situation, kind: DifferenceKind) -> Situation:
    *others, last = before.surveys
    return {
        "lost": replace(before, surveys=tuple(others)),
        "added": replace(before, surveys=(*before.surveys, moved(last, node="x4", hostname="x4", node_name="x4"))),
        "entry": before.with_last(node="x3"),
        "name": before.with_last(hostname="renamed"),
        "address": replace(before, surveys=(*others, moved(last))),
        "stale-address": before.with_last(addresses=(NEW,)),
    }[kind]


def refusals(plan: RestorePlan) -> dict[str, str]:
    return {each.code: f"{each.text} {each.hint}" for each in plan.findings if each.level == "refuse"}


def test_every_driver_and_mode_is_covered() -> None:
    planners = {each.name: each.planner for each in ALL}
    assert {name for name, each in planners.items() if not each.nodes_are_hosts} == FROM_A_WORKSTATION
    assert {(name, mode) for name, each in planners.items() if each.nodes_are_hosts for mode in each.modes} == {*MODES}


@pytest.mark.parametrize(("driver", "mode"), MODES)
def test_unchanged_cluster_has_no_differences_and_its_plan_states_the_release(driver: str, mode: RestoreMode) -> None:
    plan = situation(driver).plan(mode)
    summary = dict(estimate_impact(plan))
    assert summary["release"] == "Kubernetes v1.30.4 before, v1.30.4 after"
    assert "differs" not in summary
    assert not {"hosts_differ", "kubernetes_downgrade"} & set(refusals(plan))


@pytest.mark.parametrize(("driver", "mode"), MODES)
def test_each_difference_is_shown_and_either_handled_or_refused(driver: str, mode: RestoreMode) -> None:
    for kind in get_args(DifferenceKind):
        changed = with_difference(situation(driver), kind)
        plan = changed.plan(mode)
        assert plan.comparison
        (difference,) = plan.comparison.differences
        assert difference.kind == kind
        summary = dict(estimate_impact(plan))
        if plan.hosts and plan.hosts.moved:
            assert [each.node for each in plan.hosts.moved] == [difference.node]
            assert difference.now in summary["machines"]
        else:
            assert str(difference) in summary["differs"]
        if kind not in HANDLED[driver][mode]:
            assert str(difference) in refusals(plan)["hosts_differ"]
            continue
        assert refusals(plan).keys() == refusals(situation(driver).plan(mode)).keys(), kind
        commands = [command for step in plan.steps if step.name not in READDRESSING for command in step.commands]
        assert {each.node for each in commands} == {each.node for each in changed.surveys}
        if kind in ("lost", "address", "stale-address"):
            assert OLD not in str([each.values for each in commands]), kind


@pytest.mark.parametrize(("driver", "mode"), MODES)
def test_only_an_explicit_choice_undoes_an_upgrade(driver: str, mode: RestoreMode) -> None:
    before = situation(driver)
    surveys = tuple(each.model_copy(update={"kubernetes_version": "v1.31.2"}) for each in before.surveys)
    upgraded = replace(before, surveys=surveys).with_last(kubelet_version="v1.30.4")
    plan = upgraded.plan(mode)
    release = dict(estimate_impact(plan))["release"]
    if "full" not in HANDLED[driver] or mode in ("etcd", "one-first"):
        assert release == "Kubernetes v1.31.2 before, v1.31.2 after; the backup is from v1.30.4"
        assert "kubernetes_downgrade" not in refusals(plan)
        return
    assert release == "Kubernetes v1.31.2 before, v1.30.4 after"
    assert "follow to v1.30.4 on n1 (v1.31.2), n2 (v1.31.2) and on any" in refusals(plan)["kubernetes_downgrade"]
    assert refusals(upgraded.plan(mode, "kubernetes_downgrade")) == {}


@pytest.mark.parametrize("driver", sorted(FROM_A_WORKSTATION))
def test_another_workstation_is_no_difference(driver: str) -> None:
    changed = with_difference(situation("kubeadm"), "name")
    assert planner_of(driver).compare(changed.spec, changed.observed, changed.backup, "etcd").differences == ()


def test_address_that_never_was_on_the_host_is_no_difference() -> None:
    """Behind NAT, a host advertises an address that none of its interfaces has."""
    before = situation("kubeadm").with_last(addresses=(NEW,))
    assert before.backup.plan
    for recorded in (before.surveys, before.with_last(addresses=()).surveys):  # older backups have no addresses
        backup = replace(before.backup, plan=before.backup.plan.model_copy(update={"surveys": recorded}))
        assert refusals(replace(before, backup=backup).plan("full")) == {}


def test_backup_without_surveys_is_compared_by_its_member_names() -> None:
    before = with_difference(situation("openshift"), "lost")
    plan = replace(before, backup=replace(before.backup, plan=None)).plan("etcd")
    assert plan.comparison
    assert [str(each) for each in plan.comparison.differences] == ["master-3.prod.example is lost"]


@pytest.mark.parametrize("mode", ["etcd", "new-hosts"])
def test_servers_cannot_join_through_a_lost_server(mode: RestoreMode) -> None:
    before = situation("k3s")
    plan = replace(before, surveys=before.surveys[1:]).plan(mode)
    if mode == "etcd":
        assert "on n3 Set it to https://10.0.0.2:6443" in refusals(plan)["server_joins"]
    else:
        assert refusals(plan) == {}
        assert plan.step("readdress").commands[0].values["replacements"] == "10.0.0.1:6443 10.0.0.2:6443"
