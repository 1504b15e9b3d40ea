"""Which records a restore keeps. scenario/test_serving.py has real controllers and requests judge the result."""

import random
from typing import Any

import pytest

from builders.running import Mixed, key_of, named, node, owned_by, pod, records, revision, service, workload
from builders.undoes import Object, obj, volume
from holdfast.restore.workloads.rules.kinds import KINDS
from holdfast.restore.workloads.rules.records import DoubtError
from holdfast.restore.workloads.rules.selection import select_running

W1, W2 = node("w1"), node("w2")
WEB, UPDATED = workload(), workload(version=2)
OLD, MOVED, NEWER = pod("old", WEB), pod("moved", WEB, "w2", number=2), pod("newer", UPDATED, number=3)
BACKUP = [W1, WEB, revision(WEB), OLD]
AFTER_REPLACEMENT = [W2, WEB, revision(WEB), MOVED]
AFTER_ROLLOUT = [W1, UPDATED, revision(UPDATED), NEWER]
TERMINATING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def _custom(api_version: str, kind: str, path: str, meta: Object | None = None, **fields: Any) -> Object:
    return named(kind, path, meta, apiVersion=api_version, **fields)


def test_nothing_differs_if_nothing_has_changed() -> None:
    mixed = Mixed([*BACKUP, *service(OLD)], [*BACKUP, *service(OLD)])
    assert (mixed.selection.changes, mixed.counts) == ({}, {"keep_running": 1})


def test_a_later_worker_stays_with_its_pods_and_their_endpoints() -> None:
    mixed = Mixed([*BACKUP, *service(OLD)], [*AFTER_REPLACEMENT, *service(MOVED)])
    assert all(mixed[each] == each for each in (*AFTER_REPLACEMENT, *service(MOVED)))
    assert (mixed.pods, mixed.counts) == ({"moved-2": "Running w2"}, {"keep_running": 1})


def test_a_node_that_has_left_is_unschedulable_and_gives_up_a_reused_range() -> None:
    left = Mixed([node("w1", podCIDR="192.0.2.0/24")], [node("w2", podCIDR="192.0.2.0/24")])[W1]
    assert left["spec"] == {"taints": [{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}]}
    assert [each["status"] for each in left["status"]["conditions"]] == ["Unknown"]


@pytest.mark.parametrize("uid", ["Node-w1", "registered-again"])
def test_a_node_gets_the_backups_labels_and_taints(uid: str) -> None:
    before = node("w1", {"labels": {"pool": "apps"}}, ready="False")
    now = node("w1", {"uid": uid}, unschedulable=True, taints=[{"key": "mistake", "effect": "NoExecute"}])
    restored = Mixed([before], [now])[W1]
    assert (restored["metadata"]["uid"], restored["metadata"]["labels"]) == (uid, {"pool": "apps"})
    assert (restored["spec"], restored["status"]) == ({"taints": []}, now["status"])


def test_a_changed_deployment_is_left_at_the_start_of_a_rolling_update() -> None:
    mixed = Mixed(BACKUP, AFTER_ROLLOUT)
    sets = [mixed[revision(each)] for each in (WEB, UPDATED)]
    assert (mixed[WEB], mixed.pods, mixed.counts) == (WEB, {"newer-3": "Running w1"}, {"roll_back": 1})
    assert [(each["spec"]["replicas"], each["status"]["availableReplicas"]) for each in sets] == [(0, 0), (1, 1)]


@pytest.mark.parametrize("kind", ["StatefulSet", "DaemonSet"])
def test_other_changed_workloads_keep_the_revision_of_their_pods(kind: str) -> None:
    old, new = workload(kind), workload(kind, 2)
    mixed = Mixed([W1, old, revision(old), pod("web-0", old)], [W1, new, revision(new), pod("web-0", new, number=2)])
    assert (mixed[old], mixed[revision(new)], mixed.counts) == (old, revision(new), {"roll_back": 1})


@pytest.mark.parametrize(("selector", "label"), [("renamed", "a"), ("other", "renamed")])
def test_a_pod_stays_in_a_service_whose_selector_goes_back_but_joins_no_other(selector: str, label: str) -> None:
    newer = NEWER | {"metadata": NEWER["metadata"] | {"labels": {"app": "renamed"}}}
    mixed = Mixed([*BACKUP, *service(OLD)], [*AFTER_ROLLOUT, newer, *service(newer, selector=selector)])
    assert mixed[newer]["metadata"]["labels"] == {"app": label}
    assert bool(mixed[service()[1]]["endpoints"]) == (label == "a")


def _recreated(owner: Object) -> Object:
    return owner | {"metadata": owner["metadata"] | {"uid": "recreated"}}


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
@pytest.mark.parametrize(("version", "fate"), [(1, "keep_running"), (2, "roll_back")])
def test_a_recreated_workloads_pods_are_adopted(kind: str, version: int, fate: str) -> None:
    old, new = workload(kind), _recreated(workload(kind, version))
    mixed = Mixed([W1, old, revision(old), pod("web-0", old)], [W1, new, revision(new), pod("web-0", new, number=2)])
    assert (mixed.pods, mixed.counts) == ({"web-0-2": "Running w1"}, {fate: 1})
    assert "recreated" not in str(mixed.objects)


@pytest.mark.parametrize(
    "spec", [{"selector": {"matchLabels": {"app": "b"}}}, {"volumeClaimTemplates": [{"metadata": {"name": "logs"}}]}]
)
def test_a_pod_is_not_adopted_by_a_workload_that_it_does_not_fit(spec: Object) -> None:
    old, new = workload("StatefulSet", **spec), _recreated(workload("StatefulSet"))
    mixed = Mixed([W1, old, revision(old), pod("web-0", old)], [W1, new, revision(new), pod("web-0", new, number=2)])
    assert mixed.pods == {"web-0-1": "Pending w1"}


def test_a_pod_that_has_outlived_its_workload_keeps_its_new_address() -> None:
    old, new = workload("StatefulSet"), _recreated(workload("StatefulSet"))
    before, status = pod("web-0", old), {"status": MOVED["status"]}
    assert Mixed([W1, old, before], [W1, new, pod("web-0", new) | status])[before] == before | status


def test_a_later_workload_goes() -> None:
    mixed = Mixed([W1], BACKUP)
    assert (mixed.selection.changes, mixed.counts) == ({}, {"stop": 1})


def test_pods_beyond_the_backups_replicas_count_as_stopping() -> None:
    assert Mixed(BACKUP, [*BACKUP, W2, MOVED]).counts == {"keep_running": 1, "stop": 1}


@pytest.mark.parametrize(
    ("newest", "state"),
    [
        ([W1], "Pending w1"),
        ([W1, OLD | {"metadata": OLD["metadata"] | TERMINATING}], "Pending w1"),
        ([W2], "Pending"),
        ([OLD], "Pending"),
        ([node("w1", TERMINATING), OLD], "Pending"),
        ([node("w1", ready="Unknown")], "Pending"),
    ],
)
def test_deleted_pods_come_back_without_admission_and_get_no_requests_yet(newest: list[Object], state: str) -> None:
    mixed = Mixed([*BACKUP, *service(OLD)], newest)
    _, endpoint_slice, endpoints = map(mixed.__getitem__, service())
    assert (mixed.pods, mixed.counts) == ({"old-1": state}, {"come_back": 1})
    assert (endpoint_slice["endpoints"], endpoints["subsets"]) == ([], [])


def test_endpoints_that_people_wrote_are_restored() -> None:
    old, new = (named("Endpoints", "shop/web", subsets=[{"addresses": [{"ip": f"192.0.2.{n}"}]}]) for n in (8, 9))
    external = named("Service", "shop/web", spec={})
    assert Mixed([*BACKUP, external, old], [*AFTER_REPLACEMENT, external, new])[old] == old


@pytest.mark.parametrize("owner", [None, named("Job", "shop/import")])
def test_jobs_and_bare_pods_are_the_backups_but_never_on_a_node_that_has_left(owner: Object | None) -> None:
    old, new = (pod(name, owner, restartPolicy="Never") for name in ("old", "new"))
    assert Mixed([W1, old], [W1, new]).selection.changes == {}
    assert Mixed([W1, old], [W2]).pods == ({} if owner else {"old-1": "Pending"})
    assert owner or "['w1']" in str(Mixed([W1, old], [W2])[old]["spec"]["affinity"])


@pytest.mark.parametrize("was_recreated", [False, True])
def test_a_pod_keeps_the_account_that_its_token_names(was_recreated: bool) -> None:
    account = named("ServiceAccount", "shop/it")
    earlier = named("ServiceAccount", "shop/it", {"uid": "earlier"}, imagePullSecrets=[{"name": "registry"}])
    newer = pod("newer", UPDATED, serviceAccountName="it")
    mixed = Mixed([*BACKUP, *[earlier] * was_recreated], [W1, UPDATED, revision(UPDATED), account, newer])
    assert mixed.pods == {"newer-1": "Running w1"}
    assert mixed[account] == (earlier | {"metadata": account["metadata"]} if was_recreated else account)


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        ("ConfigMap", {"volumes": [{"configMap": {"name": "it"}}]}),
        ("ConfigMap", {"initContainers": [{"envFrom": [{"configMapRef": {"name": "it"}}]}]}),
        ("Secret", {"volumes": [{"secret": {"secretName": "it"}}]}),
        ("Secret", {"volumes": [{"projected": {"sources": [{"secret": {"name": "it"}}]}}]}),
        ("Secret", {"containers": [{"env": [{"valueFrom": {"secretKeyRef": {"name": "it"}}}]}]}),
    ],
)
def test_a_pod_does_not_keep_undone_settings(kind: str, spec: Object) -> None:
    def counts(owner: Object, **changes: Any) -> Object:
        settings = named(kind, "shop/it", data={"level": "aW5mbw=="})
        return Mixed(
            [*BACKUP, settings], [W1, owner, revision(owner), settings | changes, pod("new", owner, **spec)]
        ).counts

    assert counts(WEB, immutable=True) == {"keep_running": 1}
    assert counts(WEB, data={}) == counts(WEB, stored=b"k8s:enc:aescbc:v1:key1:other") == {"roll_back": 1}
    assert counts(UPDATED, data={}) == {"roll_back": 1}


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        ("Deployment", {"paused": True}),
        ("DaemonSet", {"updateStrategy": {"type": "OnDelete"}}),
        ("StatefulSet", {"updateStrategy": {"type": "OnDelete"}}),
        ("StatefulSet", {"updateStrategy": {"rollingUpdate": {"partition": 1}}}),
        ("StatefulSet", {"updateStrategy": {"type": "OfALaterRelease"}}),
        ("Deployment", {"strategy": {"type": "OfALaterRelease"}}),
        ("ReplicaSet", {}),
    ],
)
def test_a_workload_that_would_not_roll_back_keeps_its_pods_and_is_named(kind: str, spec: Object) -> None:
    old, new = workload(kind, **spec), workload(kind, 2)
    backup = [W1, old, revision(old), pod("web-0", old)]
    updated = Mixed(backup, [W1, new, revision(new), pod("web-0", new, number=2)])
    moved = Mixed(backup, [*backup, pod("web-0", old, number=2)])
    assert updated.pods == moved.pods == {"web-0-2": "Running w1"}
    assert (updated.named("pods_outdated"), moved.named("pods_outdated")) == (["shop/web"], [])


def test_a_pod_that_is_not_ready_cannot_block_its_stateful_set() -> None:
    old, new = workload("StatefulSet", replicas=2), workload("StatefulSet", 2, replicas=2)
    backup = [W1, old, revision(old), pod("web-0", old), pod("web-1", old)]
    mixed = Mixed(backup, [*backup, new, revision(new), pod("web-1", new, number=2, ready="False")])
    assert (mixed.pods, mixed.selection.not_kept) == (
        {"web-0-1": "Running w1", "web-1-1": "Pending w1"},
        {"not ready": 1},
    )


def test_an_operators_pod_is_kept_and_named_if_its_resource_goes_back() -> None:
    old, new = (_custom("db.example/v1", "Database", "shop/db", spec={"version": each}) for each in (1, 2))
    backup, later = [W1, old, pod("db-1", old)], pod("db-2", old)
    unchanged, changed = Mixed(backup, [W1, old, later]), Mixed(backup, [W1, new, later])
    assert unchanged.pods == changed.pods == {"db-2-1": "Running w1"}
    assert (unchanged.named("operator_decides"), changed.named("operator_decides")) == ([], ["Database shop/db"])
    assert (unchanged.counts, changed.counts) == ({"keep_running": 1}, {"left_to_operator": 1})


def test_attachments_and_drivers_come_from_the_same_state_as_the_pods() -> None:
    old, new, unknown = (
        _custom(
            "storage.k8s.io/v1", "VolumeAttachment", f"{disk}-{on}", spec={"source": {"persistentVolumeName": disk}}
        )
        for disk, on in (("data", "w1"), ("data", "w2"), ("later", "w2"))
    )
    drivers = _custom("storage.k8s.io/v1", "CSINode", "w2")
    mixed = Mixed([*BACKUP, volume("data", "Delete"), old], [*AFTER_REPLACEMENT, new, unknown, drivers])
    assert [mixed[each] for each in (old, new, unknown, drivers)] == [{}, new, {}, drivers]


def test_a_node_claim_stays_with_its_node_if_the_backup_has_its_pool() -> None:
    pool = _custom("karpenter.sh/v1", "NodePool", "default")
    claim = _custom("karpenter.sh/v1", "NodeClaim", "default-x", owned_by(pool), status={"nodeName": "w2"})
    newest = [pool, claim, node("w2", owned_by(claim))]
    assert (Mixed([pool], newest)[claim], Mixed([], newest)[claim]) == (claim, {})


def _calico(user: Object, cidr: str, version: str = "crd.projectcalico.org/v1") -> list[Object]:
    name, host, handle = (
        cidr.replace(".", "-").replace("/", "-"),
        user["spec"]["nodeName"],
        f"k8s-pod-network.{user['metadata']['uid']}",
    )
    attributes = [
        {"handle_id": handle, "secondary": {"namespace": "shop", "node": host, "pod": user["metadata"]["name"]}}
    ]
    block = {
        "cidr": cidr,
        "affinity": f"host:{host}",
        "allocations": [0, None],
        "unallocated": [1],
        "attributes": attributes,
    }
    return [
        _custom(version, "IPAMBlock", name, spec=block),
        _custom(version, "IPAMHandle", handle, spec={"handleID": handle, "block": {cidr: 1}}),
        _custom(version, "BlockAffinity", f"{host}-{name}", spec={"cidr": cidr, "node": host, "state": "confirmed"}),
    ]


def _cilium(user: Object, identity: int) -> list[Object]:
    status = {"identity": {"id": identity}, "networking": {"addressing": [{"ipv4": user["status"]["podIP"]}]}}
    return [
        _custom("cilium.io/v2", "CiliumNode", user["spec"]["nodeName"], spec={"ipam": {"podCIDRs": ["192.0.2.0/24"]}}),
        _custom("cilium.io/v2", "CiliumEndpoint", f"shop/{user['metadata']['name']}", owned_by(user), status=status),
        _custom("cilium.io/v2", "CiliumIdentity", str(identity)) | {"security-labels": {"k8s:app": "a"}},
    ]


def _whereabouts(user: Object) -> list[Object]:
    path, spec = f"kube-system/{user['status']['podIP']}", {"podref": f"shop/{user['metadata']['name']}"}
    return [_custom("whereabouts.cni.cncf.io/v1alpha1", "OverlappingRangeIPReservation", path, spec=spec)]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (_calico(OLD, "192.0.2.0/31"), _calico(MOVED, "192.0.2.2/31")),
        (_calico(OLD, "192.0.2.0/31", "projectcalico.org/v3"), _calico(MOVED, "192.0.2.2/31", "projectcalico.org/v3")),
        (_cilium(OLD, 1001), _cilium(MOVED, 1002)),
        (_whereabouts(OLD), _whereabouts(MOVED)),
    ],
)
def test_allocations_come_from_the_same_state_as_the_pods(old: list[Object], new: list[Object]) -> None:
    mixed = Mixed([*BACKUP, *old], [*AFTER_REPLACEMENT, *new])
    assert [mixed[each] for each in new] == new
    assert not any(mixed[each] for each in old)


def test_a_pod_that_comes_back_does_not_claim_its_old_address() -> None:
    annotations = {"cni.projectcalico.org/podIP": "192.0.2.1/32", "team": "shop"}
    restored = Mixed([*BACKUP, OLD | {"metadata": OLD["metadata"] | {"annotations": annotations}}], [W1])[OLD]
    assert ("192.0.2.1" in str(restored), restored["metadata"]["annotations"]) == (False, {"team": "shop"})


_DEFINITION = _custom("apiextensions.k8s.io/v1", "CustomResourceDefinition", "ciliumnodes.cilium.io")


@pytest.mark.parametrize(
    ("before", "now", "reason"),
    [
        ([], [obj("Namespace", "kube-system", {"uid": "second"})], "different cluster"),
        ([], [node("w2", release="v1.35.0")], "Kubernetes v1.35.0"),
        ([], [MOVED | {"stored": b"k8s:enc:aescbc:v1:key1:secret"}], "encrypts its pods"),
        ([], [MOVED | {"stored": b"k8s\0\xff"}], "pods/shop/moved cannot be decoded"),
        ([], [_custom("kubeovn.io/v1", "IP", "moved.shop")], "ips.kubeovn.io may allocate"),
        (
            [],
            [_custom("net.example/v1", "AddressGrant", "a", spec={"ip": "192.0.2.2/32"})],
            "addressgrants.net.example",
        ),
        ([], [_custom("crd.projectcalico.org/v1", "IPPool", "later")], "lacks the address pool later"),
        ([], [_DEFINITION, *_cilium(MOVED, 1002)], "ciliumnodes.cilium.io was installed"),
        (_calico(OLD, "192.0.2.0/26"), _calico(OLD, "192.0.2.64/26"), "ipamblocks.crd.projectcalico.org were deleted"),
    ],
)
def test_in_doubt_the_restore_is_exact(before: list[Object], now: list[Object], reason: str) -> None:
    with pytest.raises(DoubtError, match=reason):
        Mixed([*BACKUP, *before], [*AFTER_REPLACEMENT, *now])


def test_a_new_encryption_key_makes_the_restore_exact() -> None:
    with pytest.raises(DoubtError, match="another encryption key"):
        select_running(records(BACKUP, ["aescbc:v1:key1"]), records(AFTER_ROLLOUT, ["aescbc:v1:key2"]))


def test_a_load_balancers_pool_is_no_allocator_of_pods() -> None:
    pool = _custom("metallb.io/v1beta1", "IPAddressPool", "shop/public", spec={"addresses": ["192.0.2.200/29"]})
    assert Mixed(BACKUP, [*AFTER_REPLACEMENT, pool]).counts == {"keep_running": 1}


def _random_state(chance: random.Random) -> list[Object]:
    nodes = [
        node(name, ready=chance.choice(["True", "True", "Unknown"])) for name in chance.sample(["w1", "w2", "w3"], 2)
    ]
    objects = [*nodes, named("ConfigMap", "shop/settings", data={"value": str(chance.random())})]
    for kind in chance.sample(["Deployment", "StatefulSet", "DaemonSet"], 2):
        version = chance.randint(1, 2)
        owner = workload(kind, version, kind.lower(), replicas=2)
        objects += [owner, revision(owner)]
        for ordinal in chance.sample(range(3), chance.randint(0, 2)):
            on, ready = chance.choice(nodes)["metadata"]["name"], chance.choice(["True", "True", "False"])
            number = 10 * version + int(on[1])
            name = f"{kind.lower()}-{ordinal}" + ("" if kind == "StatefulSet" else f"-{number}")
            objects.append(pod(name, owner, on, number=number, ready=ready))
    return [*objects, *service(*(each for each in objects if each["kind"] == "Pod"))]


def test_any_two_states_give_a_consistent_cluster_with_the_backups_settings() -> None:
    for seed in range(400):
        chance = random.Random(seed)
        backup, newest = _random_state(chance), _random_state(chance)
        mixed, running = Mixed(backup, newest), {each["metadata"]["uid"] for each in newest}
        uids = {each["metadata"]["uid"] for each in mixed.objects.values()}
        assert {key.resource for key in mixed.selection.changes} <= KINDS.keys(), seed
        assert sum(mixed.counts.values()) - mixed.selection.pods.come_back == len(records(newest).keys_of("pods")), seed
        for key, each in mixed.objects.items():
            assert key == key_of(each), seed
            assert {owner["uid"] for owner in each["metadata"].get("ownerReferences", ())} <= uids, seed
            assert {target["targetRef"]["uid"] for target in each.get("endpoints", ())} <= uids & running, seed
        for uid, state in mixed.pods.items():
            phase, _, on = state.partition(" ")
            assert (phase == "Running") == (uid in running), seed
            assert not on or f"Node-{on}" in running, seed


@pytest.mark.parametrize(("labels", "is_kept"), [({}, True), ({"node-role.kubernetes.io/etcd": "true"}, False)])
def test_a_reinstalled_agent_keeps_its_encrypted_node_password(labels: dict[str, str], is_kept: bool) -> None:
    old, new = (
        named("Secret", "kube-system/w1.node-password.rke2", stored=b"k8s:enc:aescbc:v1:key:" + each)
        for each in (b"old", b"new")
    )
    agent = node("w1", {"labels": labels})
    changes = select_running(records([agent, old]), records([agent, new])).changes
    assert [version and version.value(key) for key, version in changes.items()] == [new["stored"]] * is_kept
