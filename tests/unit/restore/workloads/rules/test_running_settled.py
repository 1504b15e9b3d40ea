"""What was settled after the backup stays so, whether or not the pods can be kept."""

import json
from collections.abc import Callable

import pytest

from builders.running import changed, disk, key_of, named, owned_by, pod, records
from builders.undoes import Object, binding, obj, pod_template
from holdfast.restore.workloads.rules.selection import Selection, select_running, select_without_pods
from holdfast.restore.workloads.rules.settled import Rewind

SHOP = named("Namespace", "shop")
JOB = named("Job", "shop/migrate", spec={"template": pod_template()})
ADMIN = binding("outside", "cluster-admin", "contractor")
SYSTEM = binding("system:basic-user", "system:basic-user", "system:authenticated", meta={"uid": "first"})
CROWD = [binding(f"user-{number}", "view", f"user-{number}") for number in range(9)]

type Select = Callable[..., Selection]


@pytest.fixture(params=[select_running, select_without_pods])
def select(request: pytest.FixtureRequest) -> Select:
    def run(backup: list[Object], newest: list[Object], **rewind: object) -> Selection:
        selection: Selection = request.param(
            records([SHOP, *backup]),
            records([SHOP, *newest]),
            is_current=True,
            rewind=Rewind(**rewind),  # type: ignore[arg-type]
        )
        return selection

    return run


def restored(selection: Selection, original: Object) -> Object:
    key = key_of(original)
    if key not in selection.changes:
        return original
    version = selection.changes[key]
    return json.loads(version.value(key)) if version else {}


def ended(job: Object, condition: str = "Complete") -> Object:
    return job | {"status": {"conditions": [{"type": condition, "status": "True"}]}}


@pytest.mark.parametrize("condition", ["Complete", "Failed"])
def test_a_finished_job_stays_finished_without_its_running_pod(select: Select, condition: str) -> None:
    worker = pod("migrate-x", JOB)
    selection = select([JOB, worker], [ended(JOB, condition)])
    assert (restored(selection, JOB), restored(selection, worker)) == (ended(JOB, condition), {})


def test_another_job_of_the_same_name_does_not_finish_the_backups(select: Select) -> None:
    assert restored(select([JOB], [changed(ended(JOB), "metadata uid", "other")]), JOB) == JOB


def test_a_volume_keeps_retain(select: Select) -> None:
    before, after = disk("ledger", "data"), disk("ledger", "data", "Retain")
    assert restored(select(before, after), before[0])["spec"]["persistentVolumeReclaimPolicy"] == "Retain"


@pytest.mark.parametrize(
    "revoked",
    [ADMIN, binding("shop/team", "edit", "anna"), ADMIN | {"subjects": [{"kind": "Group", "name": "interns"}]}],
    ids=["user", "in a namespace", "group"],
)
def test_a_binding_of_people_stays_deleted(select: Select, revoked: Object) -> None:
    selection = select([revoked], [], source="prod-1 BACKUP")
    assert restored(selection, revoked) == {}
    (effect,) = selection.effects
    assert f"holdfast object restore prod-1 BACKUP {key_of(revoked).resource}/" in effect.to_do


@pytest.mark.parametrize(
    "deleted",
    [
        binding("outside", "view", "shop/ci"),
        binding("outside", "view", "system:anonymous"),
        binding("outside", "view", "kubeadm:cluster-admins"),
        binding("outside", "view", "anna", meta=owned_by(SHOP)),
    ],
    ids=["account", "system", "kubeadm", "owned"],
)
def test_other_bindings_return(select: Select, deleted: Object) -> None:
    assert restored(select([deleted], []), deleted) == deleted


@pytest.mark.parametrize(
    ("backup", "newest"),
    [
        ([], [binding("renamed", "cluster-admin", "contractor")]),
        (CROWD, []),
        ([SYSTEM], []),
        ([SYSTEM], [changed(SYSTEM, "metadata uid", "second")]),
    ],
    ids=["renamed", "ten people", "all bindings", "all bindings, and a restart"],
)
def test_a_binding_returns_if_its_deletion_was_no_revocation(
    select: Select, backup: list[Object], newest: list[Object]
) -> None:
    assert restored(select([ADMIN, *backup], newest), ADMIN) == ADMIN


def test_a_binding_returns_with_its_namespace(select: Select) -> None:
    team = binding("archive/team", "edit", "anna")
    assert restored(select([obj("Namespace", "archive"), team], []), team) == team


def test_only_the_deletion_that_is_being_undone_returns(select: Select) -> None:
    selection = select([ADMIN, CROWD[0]], [], deleted=("clusterrolebindings//outside",))
    assert (restored(selection, ADMIN), restored(selection, CROWD[0])) == (ADMIN, {})
