"""`member status` notes the namespaces, CRDs and system workloads that were deleted since the last backup."""

from builders.bolt_writer import etcd_database, put
from holdfast.formats.kubernetes.landmarks import FOLDERS
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.source import BytesSource
from holdfast.models.node import MemberContents
from holdfast.restore.diagnosis.rules.deleted_objects import deletion_notes, landmark_notes

KEYS = ("namespaces/default", "namespaces/shop", "deployments/shop/web", "daemonsets/kube-system/kube-proxy")


def notes(live: dict[str, tuple[str, ...]]) -> list[str]:
    database = etcd_database([put(number, f"/registry/{key}".encode()) for number, key in enumerate(KEYS, 2)])
    backed_up = read_summary(BytesSource(database), "0" * 64, len(database)).landmarks
    return list(deletion_notes("prod-1", backed_up, live, is_encrypted=False))


def test_each_kind_gets_its_command() -> None:
    namespace, workload = notes({**dict.fromkeys(FOLDERS, ()), "namespaces": ("default", "new")})
    assert namespace.endswith("holdfast object restore prod-1 --before-deletion ns/shop --wait")
    assert workload.endswith("--before-deletion daemonset/kube-system/kube-proxy --wait")


def test_list_that_was_not_read_is_unknown() -> None:
    (note,) = notes({"namespaces": ("default", "shop")})
    assert note.startswith("not checked")


def test_terminating_and_recreated_namespaces_are_noted_but_new_ones_are_not() -> None:
    database = etcd_database([put(number, f"/registry/{key}".encode()) for number, key in enumerate(KEYS[:2], 2)])
    created = {"default": 2, "shop": 9, "fresh": 10, "stuck": 11}
    live = MemberContents(
        keys=4,
        landmarks=(("namespaces", tuple(created)),),
        created=tuple(("namespaces", *each) for each in created.items()),
        terminating=("stuck",),
    )
    found = landmark_notes("prod-1", read_summary(BytesSource(database), "0" * 64, len(database)), [live])
    assert [[name for name in created if f"ns/{name}" in note] for note in found] == [["stuck"], ["shop"]]
