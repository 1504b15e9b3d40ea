"""A GKE on-prem user cluster whose control plane runs as pods: three real etcd members and a `kubectl` double.

tests/cluster/test_control_plane_in_pods.py runs the same scenario on a real cluster.
"""

from pathlib import Path

import pytest

from builders.hosted_objects import OWNER, member_names
from builders.node_services import CLUSTER
from builders.pods_restore_scene import fake_pods_scene
from doubles.gke.pods import VOLUMES
from holdfast.catalogue.catalog import load_manifest

pytestmark = pytest.mark.exhaustive
KEPT, ADDED_LATER = "/registry/configmaps/default/kept", "/registry/configmaps/default/since"


def test_members_with_destroyed_data_are_restored_in_their_volumes(tmp_path: Path) -> None:
    with fake_pods_scene(tmp_path) as scene:
        scene.put(KEPT)
        outcome = scene.back_up()
        assert outcome.status == "succeeded", outcome.error
        (bundle,) = load_manifest(scene.services.reader, CLUSTER, str(outcome.backup_id))[0].bundles
        assert bundle.files == 5
        scene.put(ADDED_LATER)
        volumes = [scene.workstation.path(f"{VOLUMES}/data-{name}") for name in member_names()]
        for volume in volumes:
            (volume / "member/snap/db").write_bytes(b"nothing that etcd could read")
        scene.kubectl("delete", "pod", *member_names())
        restored = scene.change(backup=outcome.backup_id)
        assert restored.status == "succeeded", restored.error
        assert scene.keys("/registry/") == {KEPT}
        for volume in volumes:
            member = (volume / "member").stat()
            assert (member.st_uid, member.st_gid, oct(member.st_mode)[-3:]) == (OWNER, OWNER, "700")
            (old,) = volume.glob(".holdfast-*/old/member/snap/db")
            assert old.read_bytes() == b"nothing that etcd could read"
        assert "holdfast-" not in scene.kubectl("get", "pods", "-o", "jsonpath={.items[*].metadata.name}")
        assert list(scene.workstation.path("/var/lib/holdfast-old").iterdir()) == []
