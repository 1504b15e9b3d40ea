"""A restore ends under keys that the workers trust, or says that it does not."""

from dataclasses import replace

import pytest

from builders import restore_shapes as shapes
from builders.restore_shapes import KUBEADM, NOW, Shape, request
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.health import ClusterState, HealthProbe, NodeCondition
from holdfast.models.node import Inventory, MemberContents, NodeSurvey
from holdfast.models.restore import ChangeRequest
from holdfast.restore.inspection.rules.cluster_keys import compare_keys
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.key_findings import KEYS_DIFFER, check_cluster_keys
from holdfast.restore.plan.rules.restore_scope import mode_for_keys

ONE = Shape(members=1)


def with_keys(authorities: str, signing_key: str) -> NodeSurvey:
    inventory = Inventory(authorities=tuple(authorities.split()), signing_keys=tuple(signing_key.split()))
    return shapes.survey(ONE, "n1", inventory=inventory)


def backup(authority: str = "ca", *, has_keys: bool = True, backup_id: str = shapes.BACKUP) -> ChosenBackup:
    bundles = (shapes.bundle("n1"),) if has_keys else ()
    chosen = shapes.backup(ONE, backup_id=backup_id, bundles=bundles, imported=not has_keys)
    assert chosen.plan
    assert chosen.verified
    database = chosen.verified.database.model_copy(update={"cluster_uid": "old", "authorities": (authority,)})
    survey = with_keys(authority, f"sa-{authority}") if has_keys else with_keys("", "")
    return replace(
        chosen,
        plan=chosen.plan.model_copy(update={"surveys": (survey,)}),
        verified=chosen.verified.model_copy(update={"database": database}),
    )


def nodes(authorities: str, signing_key: str, uid: str = "", worker: str = "") -> ObservedCluster:
    """`uid` is the running cluster's, and `worker` the state of its only worker."""
    survey = with_keys(authorities, signing_key)
    conditions = (NodeCondition(type=worker, count=1, nodes=("w1",)),) if worker == "NotReady" else ()
    health = HealthProbe(cluster=ClusterState(nodes=2, conditions=conditions)) if worker else None
    contents = {"a1": MemberContents(keys=1, cluster_uid=uid)} if uid else {}
    return ObservedCluster((survey,), {"n1": shapes.facts(survey, health=health)}, contents=contents)


def planned(observed: ObservedCluster, chosen: ChosenBackup, asked: ChangeRequest) -> tuple[str, list[str]]:
    keys = compare_keys(observed, chosen)
    asked = asked.model_copy(update={"mode": mode_for_keys(KUBEADM.planner, observed, chosen, keys, asked)})
    return asked.mode, [each.level for each in check_cluster_keys(replace(chosen, keys=keys), asked)]


@pytest.mark.parametrize(
    ("observed", "origin", "mode"),
    [
        pytest.param(nodes("ca", "sa-ca"), "same", "etcd", id="unchanged"),
        pytest.param(nodes("new ca", "sa-ca", "old"), "same", "etcd", id="during a rotation"),
        pytest.param(nodes("", ""), "unknown", "etcd", id="blank"),
        pytest.param(nodes("new", "sa-new", "old", "Ready"), "trusted", "etcd", id="rotated"),
        pytest.param(nodes("new", "sa-ca"), "rotated", "etcd", id="rotated, and etcd is down"),
        pytest.param(nodes("ca", "sa-new", "old"), "rotated", "etcd", id="the signing key was rotated"),
        pytest.param(nodes("new", "sa-new", "new"), "foreign", "full", id="kubeadm init"),
        pytest.param(nodes("new", "sa-new"), "foreign", "full", id="kubeadm init, and etcd is down"),
        pytest.param(nodes("ca", "sa-new", "new"), "foreign", "full", id="kubeadm init with the old CA"),
        pytest.param(nodes("new", "sa-new", "old", "NotReady"), "foreign", "full", id="restored under a new CA"),
    ],
)
def test_only_another_clusters_keys_are_replaced(observed: ObservedCluster, origin: str, mode: str) -> None:
    assert compare_keys(observed, backup()).origin == origin
    chosen, levels = planned(observed, backup(), request())
    assert (chosen, "refuse" in levels) == (mode, False)


@pytest.mark.parametrize(("shift_s", "mode"), [(0, "etcd"), (60, "full")])
def test_a_backup_without_fingerprints_knows_its_authority_by_its_expiry(shift_s: int, mode: str) -> None:
    observed, older = nodes("any", "any"), shapes.with_authorities(shapes.backup(ONE))
    certificates = tuple((path, expiry + shift_s) for path, expiry in observed.facts["n1"].certificates)
    facts = observed.facts["n1"].model_copy(update={"certificates": certificates})
    assert planned(replace(observed, facts={"n1": facts}), older, request())[0] == mode


def test_a_later_backup_shows_a_rotation_while_etcd_is_down() -> None:
    later = backup("new", backup_id="20261121T000000Z-r-1a2b3c")
    assert compare_keys(nodes("new", "sa-new"), backup(), later).origin == "trusted"


def test_a_rotation_is_not_undone_unasked() -> None:
    assert planned(nodes("new", "sa-new", "old", "Ready"), backup(), request("full")) == ("full", ["refuse"])


def test_the_keys_go_to_a_machine_with_another_address_through_a_move() -> None:
    observed = nodes("new", "sa-new", "new")
    moved = observed.surveys[0].model_copy(update={"node": "m2", "hostname": "m2"})
    assert planned(replace(observed, surveys=(moved,)), backup(), request())[0] == "new-hosts"


def test_without_the_keys_the_plan_is_refused_and_its_override_rejoins_the_workers() -> None:
    observed, chosen = nodes("new", "sa-new", "new"), backup(has_keys=False)
    chosen = replace(chosen, keys=compare_keys(observed, chosen))
    (refusal,) = check_cluster_keys(chosen, request())
    assert (refusal.level, "every worker must join again" in refusal.text) == ("refuse", True)
    assert refusal.hint.endswith(f"holdfast restore run prod-1 {shapes.BACKUP} --allow {KEYS_DIFFER} --wait")

    allowed, spec = request(allow=(KEYS_DIFFER,)), shapes.spec(ONE)
    findings = KUBEADM.planner.findings(spec, observed, chosen, allowed, NOW)
    plan = KUBEADM.planner.plan(
        spec, observed, chosen, allowed, run_id=shapes.RUN, emergency=None, findings=findings, now=NOW
    )
    assert {each.level for each in findings if each.code == KEYS_DIFFER} == {"warn"}
    assert "kubeadm token create --print-join-command" in KUBEADM.follow_up_actions(plan)[0]


def test_new_keys_never_replace_the_clusters_own() -> None:
    chosen = backup(has_keys=False)
    bundles = (shapes.bundle("n1", has_new_keys=True),)
    chosen = replace(chosen, manifest=chosen.manifest.model_copy(update={"bundles": bundles}))
    chosen = replace(chosen, keys=compare_keys(nodes("ca", "sa-ca"), chosen))
    assert [each.code for each in check_cluster_keys(chosen, request("full", allow=(KEYS_DIFFER,)))] == [
        "bundle_missing"
    ]
