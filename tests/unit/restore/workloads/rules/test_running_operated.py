"""What operators made stays. scenario/test_operators.py has a real operator and garbage collector judge the result."""

from typing import Any

import pytest

from builders.running import Mixed, changed, disk, named, node, owned_by, pod, revision, using, workload
from builders.undoes import Object, binding

SHOP = named("Namespace", "shop")
BASE = [SHOP, node("w1")]
TERMINATING = "metadata deletionTimestamp", "2026-01-01T00:00:00Z"
ENCRYPTED = b"k8s:enc:aescbc:v1:key1:"


def custom(kind: str, path: str, meta: Object | None = None, version: str = "v1", **fields: object) -> Object:
    return named(kind, path, meta, apiVersion=f"queue.example/{version}", **fields)


def below(owner: Object, each: Object) -> Object:
    return each | {"metadata": each["metadata"] | owned_by(owner)}


def written(each: Object, manager: str, fields: Object, hour: int = 1, **more: str) -> Object:
    entry = {"manager": manager, "operation": "Update", "time": f"2026-01-01T0{hour}:00:00Z", "fieldsV1": fields}
    return changed(each, "metadata managedFields", [*each["metadata"].get("managedFields", ()), entry | more])


def member(name: str, version: int = 1, **spec: Any) -> list[Object]:
    """Return a Deployment of the operator's, its ReplicaSet and its pod."""
    fields: Object = {"f:spec": {"f:replicas": {}, "f:selector": {}, "f:template": {}}}
    owner = written(below(ROOT, workload(name=name, version=version)), "operator", fields)
    return [owner, revision(owner), pod(f"{name}-{version}", owner, number=version, **spec)]


def mixed(backup: list[Object], newest: list[Object]) -> Mixed:
    return Mixed([*BASE, ROOT, *backup], [*BASE, ROOT, *newest])


def definition(plural: str, *versions: str) -> Object:
    """The last version is stored."""
    spec = {"versions": [{"name": each, "served": True, "storage": each == versions[-1]} for each in versions]}
    return named("CustomResourceDefinition", f"{plural}.queue.example", apiVersion="apiextensions.k8s.io/v1", spec=spec)


ROOT = custom("Queue", "shop/orders", {"generation": 1}, spec={"size": 1})
GROWN = ROOT | {"spec": {"size": 2}, "status": {"members": 2}} | {"metadata": ROOT["metadata"] | {"generation": 2}}
SECRET = below(ROOT, named("Secret", "shop/login", data={"key": "b2xk"}))


def test_only_the_root_goes_back_and_the_plan_leaves_the_pods_to_its_operator() -> None:
    now = [*member("b"), *member("c")]
    result = mixed([*member("a"), *member("b")], [GROWN, *now])
    assert result[ROOT] == changed(GROWN, "metadata generation", 3) | {"spec": ROOT["spec"]}
    assert [result[each] for each in (*now, *member("a"))] == [*now, {}, {}, {}]
    assert (result.counts, len(result.selection.operated)) == ({"left_to_operator": 2}, 6)
    assert [(each.code, each.subject) for each in result.selection.effects] == [
        ("operator_decides", "Queue shop/orders")
    ]


def test_a_custom_resource_below_the_root_stays_too_whether_or_not_its_owner_is_a_controller() -> None:
    owner = {"ownerReferences": [owned_by(ROOT)["ownerReferences"][0] | {"controller": False}]}
    old, new = (custom("PodSet", "shop/brokers", owner, spec={"pods": count}) for count in (1, 2))
    later = pod("broker-1", new, restartPolicy="Never")
    result = mixed([old], [GROWN, new, later])
    assert (result[new], result[later], result.counts) == (new, later, {"left_to_operator": 1})


def test_the_operators_own_annotations_stay_so_that_it_sees_the_spec_change() -> None:
    def state(root: Object, value: str) -> Object:
        root = changed(root, "metadata annotations", {"handled": value, "team": value})
        root = written(root, "kopf", {"f:metadata": {"f:annotations": {"f:handled": {}}}})
        return written(root, "deploy-script", {"f:metadata": {"f:annotations": {"f:team": {}}}, "f:spec": {}})

    result = mixed([state(ROOT, "old")], [state(GROWN, "new"), *member("a")])
    assert result[ROOT]["metadata"]["annotations"] == {"handled": "new", "team": "old"}


@pytest.mark.parametrize(
    ("manager", "goes_back"),
    [("kubectl-edit", True), ("kubectl", True), ("helm", True), ("helm-operator", False), ("operator", False)],
)
def test_a_persons_edit_is_rolled_back(manager: str, goes_back: bool) -> None:
    (old, *before), (new, *now) = member("a"), member("a", 2)
    new = written(new, manager, {"f:spec": {"f:template": {}}}, hour=2)
    result = mixed([old, *before], [new, *now])
    assert result[old] == (old if goes_back else new)
    assert (result.pods, result.counts) == ({"a-2-2": "Running w1"}, {"roll_back" if goes_back else "keep_running": 1})


def test_an_edit_from_before_the_backup_does_not_make_the_operators_changes_a_persons() -> None:
    old, new = (written(member("a", each)[0], "kubectl-rollout", {"f:spec": {"f:template": {}}}) for each in (1, 2))
    assert mixed([old], [new])[old] == new


def test_a_later_member_stays_although_a_person_has_restarted_it() -> None:
    later = written(member("a")[0], "kubectl-rollout", {"f:spec": {"f:template": {}}})
    assert mixed([], [later])[later] == later


def test_of_a_persons_label_only_that_label_goes_back() -> None:
    new = changed(member("a", 2)[0], "metadata labels", {"paused": "yes", "version": "2"})
    labelled = written(new, "kubectl-label", {"f:metadata": {"f:labels": {"f:paused": {}}}})
    assert mixed(member("a"), [labelled])[new] == changed(labelled, "metadata labels", {"version": "2"})


def test_what_a_person_wrote_goes_back_although_an_operator_has_adopted_it() -> None:
    settings = written(below(ROOT, named("ConfigMap", "shop/a", data={"a": "1"})), "helm", {"f:data": {"f:a": {}}})
    assert (mixed([settings], [])[settings], mixed([], [settings])[settings]) == (settings, {})


def test_a_rotated_secret_stays_but_a_deleted_or_regenerated_one_comes_back() -> None:
    rotated = SECRET | {"data": {"key": "bmV3"}}
    assert mixed([SECRET], [rotated])[SECRET] == rotated
    for now in ([], [changed(rotated, "metadata uid", "other")], [changed(SECRET, *TERMINATING)]):
        assert mixed([SECRET], now)[SECRET] == SECRET


@pytest.mark.parametrize("uid", ["", "recreated"])
def test_a_claim_or_secret_outlives_an_owner_that_the_operator_has_replaced(uid: str) -> None:
    old = below(ROOT, workload("StatefulSet"))
    new, (volume, claim) = changed(old, "metadata uid", uid), disk("first", "data")
    now = [volume, below(new, claim), new] if uid else [volume, claim]
    result = mixed([old, volume, below(old, claim), below(old, SECRET)], now)
    for each in (claim, SECRET):
        assert result[each]["metadata"]["ownerReferences"] == (owned_by(new)["ownerReferences"] if uid else [])


def test_a_pod_does_not_stay_on_a_disk_that_its_claim_leaves() -> None:
    old, live = disk("old", "data", "Retain"), disk("live", "data")
    first, second = (pod("db", ROOT, number=each, **using("data")) for each in (1, 2))
    result = mixed([*old, first], [changed(old[0], "status phase", "Released"), *live, second])
    assert result.pods == {"db-1": "Pending w1"}


@pytest.mark.parametrize(
    "now",
    [
        [SHOP],
        [SHOP, changed(ROOT, *TERMINATING)],
        [SHOP, changed(ROOT, "metadata uid", "recreated")],
        [changed(SHOP, *TERMINATING), ROOT],
    ],
)
def test_everything_below_a_deleted_root_comes_back(now: list[Object]) -> None:
    result = Mixed([*BASE, ROOT, *member("a")], [node("w1"), *now])
    assert [result[each] for each in (ROOT, member("a")[0])] == [ROOT, member("a")[0]]
    assert (result.pods, result.selection.operated) == ({"a-1-1": "Pending w1"}, set())


def test_an_operators_namespace_comes_back_if_deleted_and_stays_if_new() -> None:
    tenant = custom("Tenant", "team")
    made = [below(tenant, named("Namespace", "team")), below(tenant, named("ConfigMap", "team/quota"))]
    for result in (mixed([tenant, *made], [tenant]), mixed([tenant], [tenant, *made])):
        assert [result[each] for each in made] == made
    assert mixed([tenant], [tenant, named("Namespace", "team"), made[1]])[made[1]] == {}


@pytest.mark.parametrize(("versions", "stays"), [((), False), (("v1",), False), (("v2", "v1"), True)])
def test_nothing_stays_in_a_kind_or_version_that_the_backup_lacks(versions: tuple[str, ...], stays: bool) -> None:
    shard = custom("Shard", "shop/a", owned_by(ROOT), "v2")
    settings = below(shard, named("ConfigMap", "shop/a"))
    result = mixed(
        [definition("shards", *versions)] * bool(versions), [definition("shards", "v1", "v2"), shard, settings]
    )
    assert (bool(result[shard]), bool(result[settings])) == (stays, stays)


def test_an_encrypted_secret_goes_back_unless_a_later_member_needs_it() -> None:
    old, new, later, unused = (
        named("Secret", f"shop/{name}", stored=ENCRYPTED + value)
        for name, value in (("login", b"1"), ("login", b"2"), ("b", b"3"), ("c", b"4"))
    )
    now = member("b", volumes=[{"name": each, "secret": {"secretName": each}} for each in ("login", "b")])
    result = mixed([old], [new, later, unused, *now])
    assert [result[each] for each in (old, later, unused, *now)] == [old, later, {}, *now]
    assert result.named("pods_outdated") == ["shop/b"]


def test_a_later_workers_storage_records_stay() -> None:
    record = named("Node", "shop/w2", apiVersion="longhorn.io/v1beta2")
    manager = below(record, named("InstanceManager", "shop/manager", apiVersion="longhorn.io/v1beta2"))
    now = [node("w2"), record, manager, pod("manager", manager, "w2", restartPolicy="Never")]
    assert [mixed([], now)[each] for each in now] == now
    assert [mixed([], now[1:3])[each] for each in now[1:3]] == [{}, {}]


def test_a_record_of_who_may_take_over_stays() -> None:
    old, new = (custom("FailoverQuorum", "shop/a", owned_by(ROOT), status={"primary": each}) for each in ("a", "b"))
    assert mixed([old], [new])[old] == new


def test_an_operators_permission_is_named_if_it_stays() -> None:
    later = binding("shop/members", "view", "shop/member", meta={"uid": "later"} | owned_by(ROOT))
    result = mixed([], [later])
    assert (result[later], result.named("permission_kept")) == (later, ["RoleBinding shop/members (its operator's)"])


def test_owners_that_form_a_circle_keep_nothing() -> None:
    first, second = named("ConfigMap", "shop/a"), named("ConfigMap", "shop/b")
    assert mixed([], [below(second, first), below(first, second)]).selection.changes == {}


def database(size: int) -> Object:
    return written(workload("StatefulSet", name="orders", replicas=size), "operator", {"f:spec": {"f:replicas": {}}})


@pytest.mark.parametrize(("root", "policy"), [(GROWN, "Retain"), (ROOT, "Delete")])
def test_a_later_members_volume_is_retained_if_the_root_goes_back_although_nothing_owns_its_claim(
    root: Object, policy: str
) -> None:
    old, new = (below(ROOT, database(size)) for size in (1, 2))
    volume, claim = disk("later", "data-orders-1")
    result = mixed([old], [root, new, volume, claim, pod("orders-1", new, **using("data-orders-1"))])
    assert result[volume]["spec"]["persistentVolumeReclaimPolicy"] == policy
    assert result.named("volume_retained") == ["later"] * (policy == "Retain")


@pytest.mark.parametrize(("manager", "expected"), [("operator", ["Queue shop/orders"]), ("helm", [])])
def test_a_resource_is_named_if_its_operator_made_a_stateful_set_of_that_name_without_an_owner(
    manager: str, expected: list[str]
) -> None:
    members = written(workload("StatefulSet", name="orders"), manager, {"f:spec": {"f:replicas": {}}})
    running = [members, revision(members), pod("orders-0", members)]
    result = mixed(running, [GROWN, *running])
    assert result.named("operator_decides") == expected
    assert result.counts == {"left_to_operator" if expected else "keep_running": 1}


def test_the_disk_of_a_member_that_its_operator_may_keep_is_not_offered_for_deletion_at_once() -> None:
    volume, claim = disk("later", "data-orders-1")
    effects = mixed([], [GROWN, volume, below(ROOT, claim)]).selection.effects
    (retained,) = (each for each in effects if each.code == "volume_retained")
    assert retained.to_do.startswith("Once no pod uses it")


@pytest.mark.parametrize(
    ("root", "manager", "policy"),
    [
        (GROWN, "operator", "Retain"),
        (changed(GROWN, "metadata uid", "recreated"), "operator", "Retain"),
        (GROWN, "helm", "Delete"),
        (ROOT, "operator", "Delete"),
    ],
)
def test_a_later_volume_is_retained_if_only_its_namespace_ties_its_claim_to_a_root_that_goes_back(
    root: Object, manager: str, policy: str
) -> None:
    volume, claim = disk("later", "data-members-1")
    result = mixed([], [root, volume, written(claim, manager, {"f:spec": {"f:resources": {}}})])
    assert result[volume]["spec"]["persistentVolumeReclaimPolicy"] == policy
    assert result.named("volume_retained") == ["later"] * (policy == "Retain")


def members(size: int, running: int | None = None) -> list[Object]:
    """Return the operator's StatefulSet with a disk for each member, and the pods of the first `running` ones."""
    owner = below(ROOT, database(size))
    disks = [each for number in range(size) for each in disk(f"disk-{number}", f"data-orders-{number}")]
    numbers = range(size if running is None else running)
    return [owner, *disks, *(pod(f"orders-{each}", owner, **using(f"data-orders-{each}")) for each in numbers)]


@pytest.mark.parametrize(
    ("backup", "retained"),
    [
        pytest.param(members(2), ["disk-0", "disk-1"], id="the member had not stopped yet"),
        pytest.param(members(2, running=1), ["disk-1"], id="only its claim was left"),
        pytest.param(members(1), ["disk-1"], id="the scale-down had finished"),
    ],
)
def test_a_volume_that_is_in_use_again_outlasts_the_scale_down_during_which_the_backup_was_taken(
    backup: list[Object], retained: list[str]
) -> None:
    result = mixed(backup, [GROWN, *members(2)])
    assert sorted(result.named("volume_retained")) == retained
    assert result[disk("disk-1", "data-orders-1")[0]]["spec"]["persistentVolumeReclaimPolicy"] == "Retain"


def test_no_volume_is_retained_for_a_number_that_does_not_count_the_members() -> None:
    old, new = (ROOT | {"spec": {"size": 2, "pools": [{"name": "a", "threads": count}]}} for count in (1, 8))
    assert Mixed([*BASE, old, *members(2)], [*BASE, new, *members(2)]).named("volume_retained") == []


def test_a_later_volume_beside_the_pods_of_a_resource_without_a_namespace_is_retained() -> None:
    old, new = (custom("Queue", "everywhere", spec={"size": size}) for size in (1, 2))
    owner = below(old, database(1))
    running = [owner, pod("orders-0", owner)]
    volume, claim = disk("later", "data-orders-1")
    result = Mixed([*BASE, old, *running], [*BASE, new, *running, volume, claim])
    assert result.named("volume_retained") == ["later"]
