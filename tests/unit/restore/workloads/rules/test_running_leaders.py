"""Who leads after a restore, with the records of Patroni, CloudNativePG and Argo Rollouts.

scenario/test_leaders.py has a real Patroni judge the result.
"""

import json

import pytest

from builders.running import (
    Mixed,
    changed,
    disk,
    named,
    node,
    owned_by,
    pod,
    records,
    revision,
    service,
    using,
    workload,
)
from builders.undoes import Object
from holdfast.restore.workloads.rules.selection import effects_of_exact, select_without_pods

BASE = [named("Namespace", "shop"), node("w1")]
SCOPE = {"application": "patroni", "cluster-name": "pg"}
MEMBERS = workload("StatefulSet", name="pg", replicas=2, updateStrategy={"type": "OnDelete"})


def patroni(leader: int, kind: str = "Endpoints", uid: int = 0) -> list[Object]:
    """The lock comes first, then its mirror. `uid` is added to the numbers of the pods."""
    pods = [pod(f"pg-{n}", MEMBERS, number=1 + n + uid, **using(f"data-pg-{n}")) for n in range(2)]
    pods = [
        changed(each, "metadata labels role", "primary" if n == leader else "replica") for n, each in enumerate(pods)
    ]
    target = {"kind": "Pod"} | {name: pods[leader]["metadata"][name] for name in ("namespace", "name", "uid")}
    address, meta = pods[leader]["status"]["podIP"], {"labels": SCOPE, "annotations": {"leader": f"pg-{leader}"}}
    lock = named("Endpoints", "shop/pg", meta, subsets=[{"addresses": [{"ip": address, "targetRef": target}]}])
    labels = {
        "kubernetes.io/service-name": "pg",
        "endpointslice.kubernetes.io/managed-by": "endpointslicemirroring-controller.k8s.io",
    }
    endpoints = [{"addresses": [address], "targetRef": target}]
    mirror = named(
        "EndpointSlice", "shop/pg-x", {"labels": labels}, apiVersion="discovery.k8s.io/v1", endpoints=endpoints
    )
    locks = [lock, mirror] if kind == "Endpoints" else [named("ConfigMap", "shop/pg-leader", meta)]
    return [*locks, *pods, MEMBERS, revision(MEMBERS), named("Service", "shop/pg", spec={}), *BASE]


def cloudnative_pg(primary: int, instances: int = 2, *, has_lease: bool = True) -> list[Object]:
    """The Cluster comes first. It has no template, and owns its pods and claims."""
    status = dict.fromkeys(("currentPrimary", "targetPrimary"), f"db-{primary}") | {"timelineID": primary}
    spec, version = {"instances": instances}, "postgresql.cnpg.io/v1"
    cluster = named("Cluster", "shop/db", {"generation": instances}, apiVersion=version, spec=spec, status=status)
    holder = {"holderIdentity": f"db-{primary}"}
    lease = named("Lease", "shop/db", owned_by(cluster), apiVersion="coordination.k8s.io/v1", spec=holder)
    objects = [cluster, *[lease] * has_lease]
    for number in range(1, instances + 1):
        member, role = pod(f"db-{number}", cluster, number=number, **using(f"db-{number}")), number == primary
        volume, claim = disk(f"disk-{number}", f"db-{number}")
        objects += [volume, claim | {"metadata": claim["metadata"] | owned_by(cluster)}]
        objects.append(changed(member, "metadata labels cnpg.io/instanceRole", "primary" if role else "replica"))
    return [*objects, *BASE]


def rollout(version: int) -> list[Object]:
    """A blue-green Rollout, its active Service, and its ReplicaSet."""
    owner = changed(workload("Rollout", version, replicas=2), "apiVersion", "argoproj.io/v1alpha1")
    owner["status"] = {"stableRS": f"h{version}", "observedGeneration": str(version)}
    label = {"rollouts-pod-template-hash": f"h{version}"}
    template = changed(owner["spec"]["template"], "metadata labels", {"app": "a"} | label)
    spec = {"replicas": 2, "template": template}
    replica_set = named("ReplicaSet", f"shop/web-h{version}", owned_by(owner), apiVersion="apps/v1", spec=spec)
    pods = [pod(f"web-{version}{n}", replica_set, number=10 * version + n) for n in range(2)]
    pods = [changed(each, "metadata labels", {"app": "a"} | label) for each in pods]
    active, *endpoints = service(*pods)
    return [owner, changed(active, "spec selector", {"app": "a"} | label), replica_set, *pods, *endpoints, *BASE]


def exact(backup: list[Object], newest: list[Object] | None, code: str = "leader_stale") -> list[str]:
    effects = effects_of_exact(records(backup), records(newest) if newest else None, is_current=True)
    return [each.name or each.subject for each in effects if each.code == code]


@pytest.mark.parametrize("kind", ["Endpoints", "ConfigMap"])
@pytest.mark.parametrize("uid", [0, 10])
def test_patronis_lock_and_roles_stay_after_a_switchover(kind: str, uid: int) -> None:
    now = patroni(1, kind, uid)
    result = Mixed(patroni(0, kind), now)
    assert [result[each] for each in now] == now
    assert (result.selection.effects, result.selection.has_leaders) == ((), True)


def test_a_lock_that_was_released_stays_released() -> None:
    lock, mirror, *rest = patroni(1)
    now = [changed(lock, "metadata annotations", {}) | {"subsets": []}, mirror | {"endpoints": []}, *rest]
    result = Mixed(patroni(0), now)
    assert [result[each] for each in now[:2]] == now[:2]


def test_roles_stay_but_the_templates_labels_and_the_owner_go_back() -> None:
    now = patroni(1)
    orphan = changed(changed(now[3], "metadata labels", {"role": "primary"}), "metadata ownerReferences", [])
    restored = Mixed(patroni(0), [*now, orphan])[orphan]["metadata"]
    assert restored["labels"] == {"app": "a", "role": "primary"}
    assert restored["ownerReferences"] == owned_by(MEMBERS)["ownerReferences"]


def test_the_settings_in_a_lock_go_back() -> None:
    (old, *before), (new, *now) = patroni(0, "ConfigMap"), patroni(1, "ConfigMap")
    result = Mixed([old | {"data": {"level": "info"}}, *before], [new | {"data": {"level": "wrong"}}, *now])
    assert result[new] == new | {"data": {"level": "info"}}


@pytest.mark.parametrize(("uid", "expected"), [("first", "1"), ("second", "2")])
def test_a_database_that_was_set_up_again_keeps_its_system_id(uid: str, expected: str) -> None:
    old, new = (
        named("Endpoints", "shop/pg-config", {"uid": each, "labels": SCOPE, "annotations": {"initialize": system}})
        for each, system in (("first", "1"), (uid, "2"))
    )
    assert Mixed([*patroni(0), old], [*patroni(1), new])[old]["metadata"]["annotations"] == {"initialize": expected}


def test_cloudnative_pg_keeps_its_primary_and_its_operator_sees_the_spec_go_back() -> None:
    before, (cluster, *rest) = cloudnative_pg(1), cloudnative_pg(3, instances=3)
    result = Mixed(before, [cluster, *rest])
    assert result[cluster] == changed(cluster, "metadata generation", 4) | {"spec": {"instances": 2}}
    assert [result[each] for each in rest if each["kind"] != "PersistentVolume"] == [
        each for each in rest if each["kind"] != "PersistentVolume"
    ]
    assert (result.named("leader_stale"), result.named("volume_retained")) == ([], ["disk-3"])


def test_cloudnative_pgs_failover_quorum_names_the_current_primary() -> None:
    def quorum(cluster: Object, primary: str, standby: str) -> Object:
        status = {"primary": primary, "standbyNames": [standby]}
        return named("FailoverQuorum", "shop/db", owned_by(cluster), apiVersion=cluster["apiVersion"], status=status)

    before, later = cloudnative_pg(1), cloudnative_pg(2)
    current = quorum(later[0], "db-2", "db-1")
    assert Mixed([*before, quorum(before[0], "db-1", "db-2")], [*later, current])[current] == current


def test_a_member_with_a_stateful_set_of_its_own_stays() -> None:
    cluster = cloudnative_pg(1)[0]
    member = workload("StatefulSet", name="later")
    member["metadata"] |= owned_by(cluster)
    later = [member, revision(member), pod("later-0", member, number=9)]
    result = Mixed([cluster, *BASE], [cluster, *later, *BASE])
    assert [result[each] for each in later] == later


@pytest.mark.parametrize(("leader", "replicas"), [(1, 2), (2, 3)])
def test_a_scale_down_does_not_stop_the_leader(leader: int, replicas: int) -> None:
    third = pod("pg-2", MEMBERS, number=3, **using("data-pg-2"))
    lock = changed(patroni(0, "ConfigMap")[0], "metadata annotations leader", f"pg-{leader}")
    later = [*patroni(0, "ConfigMap"), lock, third, changed(MEMBERS, "spec replicas", 3)]
    result = Mixed(patroni(0, "ConfigMap"), later)
    assert result[MEMBERS]["spec"]["replicas"] == replicas
    assert result.named("pods_outdated") == ["shop/pg"] * (replicas == 3)


def test_the_scale_down_that_is_left_to_a_person_deletes_no_disk() -> None:
    owner = changed(MEMBERS, "spec persistentVolumeClaimRetentionPolicy", {"whenScaled": "Delete"})
    lock = changed(patroni(0, "ConfigMap")[0], "metadata annotations leader", "pg-2")
    third = [pod("pg-2", owner, number=3, **using("data-pg-2")), *disk("third", "data-pg-2")]
    before = [*patroni(0, "ConfigMap"), owner]
    result = Mixed(before, [*before, lock, *third, changed(owner, "spec replicas", 3)])
    assert result[third[1]]["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
    assert (result[owner]["spec"]["replicas"], result.named("volume_retained")) == (3, ["third"])


def test_a_role_stays_although_the_template_has_that_label() -> None:
    owner = changed(MEMBERS, "spec template metadata labels", {"app": "a", "role": "replica"})
    result = Mixed([*patroni(0), owner], [*patroni(1), owner])
    assert [result[each]["metadata"]["labels"]["role"] for each in patroni(0)[2:4]] == ["replica", "primary"]


def stolon(master: str) -> list[Object]:
    """The record comes first. It calls its members by ids of its own."""
    spec = {"standbyConfig": {"primaryConninfo": "password=secret"}}
    annotations = {
        "control-plane.alpha.kubernetes.io/leader": json.dumps({"holderIdentity": "91aa7090"}),
        "stolon-clusterdata": json.dumps({"cluster": {"spec": spec, "status": {"master": master}}}),
    }
    return [named("ConfigMap", "shop/stolon", {"annotations": annotations}), *patroni(0)[2:]]


def test_a_lock_that_names_no_pod_stays() -> None:
    result = Mixed(stolon("5c1e"), stolon("77d0"))
    assert (result[stolon("5c1e")[0]], result.selection.effects) == (stolon("77d0")[0], ())
    assert result.selection.has_leaders


def test_a_rollout_keeps_serving_from_its_active_revision_until_its_controller_switches() -> None:
    before, (owner, *now) = rollout(1), rollout(2)
    result = Mixed(before, [owner, *now])
    assert (result[owner]["spec"], result[owner]["status"]) == (before[0]["spec"], owner["status"])
    assert str(result[owner]["metadata"]["generation"]) != owner["status"]["observedGeneration"]
    assert [result[each] for each in now] == now
    assert (result.named("service_interrupted"), result.named("operator_decides")) == ([], ["Rollout shop/web"])


@pytest.mark.parametrize(("label", "expected"), [("pod-name", "pg-1"), ("role", "pg-0")])
def test_a_selector_stays_only_if_it_names_the_leader(label: str, expected: str) -> None:
    def state(leader: int) -> list[Object]:
        objects = patroni(leader)
        named_pods = [changed(each, "metadata labels pod-name", each["metadata"]["name"]) for each in objects[2:4]]
        return [*objects, *named_pods, named("Service", "shop/rw", spec={"selector": {label: f"pg-{leader}"}})]

    assert Mixed(state(0), state(1))[state(0)[-1]]["spec"]["selector"] == {label: expected}


@pytest.mark.parametrize(
    ("backup", "later", "leader"),
    [
        (patroni(0), patroni(1), "shop/pg-0"),
        (patroni(0, "ConfigMap"), patroni(1, "ConfigMap"), "shop/pg-0"),
        (cloudnative_pg(1), cloudnative_pg(2), "shop/db-1"),
        (stolon("5c1e"), stolon("77d0"), "shop/5c1e"),
        (cloudnative_pg(1, has_lease=False), cloudnative_pg(2, has_lease=False), "shop/db-1"),
    ],
)
def test_a_lock_that_may_be_stale_is_one_danger(backup: list[Object], later: list[Object], leader: str) -> None:
    assert exact(backup, None) == exact(backup, later) == [leader]
    assert exact(backup, backup) == []


@pytest.mark.parametrize(
    ("backup", "later", "leader"),
    [
        (stolon("5c1e"), stolon("77d0"), "shop/5c1e"),
        (cloudnative_pg(1), cloudnative_pg(2), "shop/db-1"),
        (cloudnative_pg(1, has_lease=False), cloudnative_pg(2, has_lease=False), "shop/db-1"),
    ],
)
def test_a_record_that_cannot_be_emptied_stays_a_danger(backup: list[Object], later: list[Object], leader: str) -> None:
    result = Mixed(later, backup, is_current=False)
    assert (result.named("leader_stale"), result.named("leader_released")) == ([leader], [])
    assert not select_without_pods(records(backup), None, is_current=False).changes


@pytest.mark.parametrize("kind", ["Endpoints", "ConfigMap"])
@pytest.mark.parametrize("newest", ["outdated", "deleted"])
def test_a_lock_that_may_be_stale_comes_back_without_a_holder(kind: str, newest: str) -> None:
    lock = changed(patroni(0, kind)[0], "metadata annotations optime", "83886080")
    backup = [*patroni(0, kind), lock]
    result = Mixed(backup, backup, is_current=False) if newest == "outdated" else Mixed(backup, BASE)
    assert result[lock] == changed(lock, "metadata annotations", {"optime": "83886080"})
    assert (len(result.named("leader_released")), result.named("leader_stale")) == (1, [])


def test_every_record_of_a_former_leader_is_released_and_the_plan_names_it_once() -> None:
    sync = named("Endpoints", "shop/pg-sync", {"annotations": {"leader": "pg-0", "sync_standby": "pg-1"}})
    result = Mixed([*patroni(0), sync], [*patroni(0), sync], is_current=False)
    assert result[sync]["metadata"]["annotations"] == {"sync_standby": "pg-1"}
    assert result.named("leader_released") == ["endpoints shop/pg (was pg-0)"]


def test_an_election_of_members_with_data_is_released_as_client_go_does_it() -> None:
    record = {"holderIdentity": "pg-0_5c0f7a0e", "leaderTransitions": 3}
    lease = named("Lease", "shop/pg", apiVersion="coordination.k8s.io/v1", spec=record)
    name = "control-plane.alpha.kubernetes.io/leader"
    older = named("ConfigMap", "shop/pg", {"annotations": {name: json.dumps(record)}})
    state = [lease, older, *patroni(0)[2:]]
    result = Mixed(state, state, is_current=False)
    assert result[lease]["spec"] == {"leaderTransitions": 3}
    assert json.loads(result[older]["metadata"]["annotations"][name]) == record | {"holderIdentity": ""}


def test_the_advice_stops_no_kubelet_that_runs_the_control_plane() -> None:
    machine = changed(node("w1"), "metadata labels", {"node-role.kubernetes.io/control-plane": ""})
    (danger,) = effects_of_exact(records([*patroni(0), machine]), None, is_current=False)
    assert "switch over to pg-0" in danger.to_prepare
    assert "stop kubelet" not in danger.to_prepare


def test_a_lone_member_has_no_stale_lock() -> None:
    assert exact(cloudnative_pg(1, instances=1), None) == []


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
@pytest.mark.parametrize("record", ["Lease", "ConfigMap"])
def test_a_stateless_controller_keeps_its_lock_and_raises_no_warning(kind: str, record: str) -> None:
    controller = workload(kind, replicas=2)

    def state(leader: int) -> list[Object]:
        holder = {"holderIdentity": f"web-{leader}_5c0f7a0e"}
        meta = {"annotations": {"control-plane.alpha.kubernetes.io/leader": json.dumps(holder)}}
        lease = named("Lease", "shop/web", apiVersion="coordination.k8s.io/v1", spec=holder)
        pods = (pod(f"web-{n}", controller, number=n + 1) for n in range(2))
        return [
            lease if record == "Lease" else named(record, "shop/web", meta),
            controller,
            revision(controller),
            *pods,
            *BASE,
        ]

    result = Mixed(state(0), state(1))
    assert (result[state(1)[0]], result.selection.has_leaders) == (state(1)[0], False)
    assert exact(state(0), None) == exact(state(0), state(1)) == []


def test_an_encrypted_config_map_does_not_make_the_restore_exact() -> None:
    old, new = (named("ConfigMap", "shop/a", stored=b"k8s:enc:aescbc:v1:key1:" + each) for each in (b"1", b"2"))
    assert Mixed([*patroni(0), old], [*patroni(1), new])[patroni(1)[0]] == patroni(1)[0]
