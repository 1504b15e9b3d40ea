"""What must hold on real test nodes after a restore has failed, for every distribution with static pods."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Self

from builders.kubeadm_node import DATA
from builders.node_services import CLUSTER
from builders.restore_scene import RestoreScene
from holdfast.models.etcd import EtcdFacts
from holdfast.models.run import Outcome
from holdfast_emulator.machines.kubeadm_files import MANIFESTS
from holdfast_emulator.machines.machine import Machine

_SECRET_FILES = ("secrets", "private.pem", "sealed", "pass")
_WORK_FOLDERS = (
    *("var/lib/holdfast*", "var/lib/etcd.holdfast-*", "var/log", "tmp"),
    *("etc/kubernetes/holdfast-*", "home/core/holdfast-*"),
)


@dataclass(frozen=True)
class Baseline:
    """A cluster before a restore. `members` has the inode of each node's data; `hash` is HashKV at `revision`."""

    facts: EtcdFacts
    members: tuple[int, ...]
    manifests: tuple[dict[str, str], ...]
    revision: int
    hash: int

    @classmethod
    def of(cls, scene: RestoreScene) -> Self:
        facts = scene.cluster.client().facts()
        revision = min(status.revision for status in facts.statuses)
        (common_hash,) = hashes(scene, revision)
        return cls(facts, _inodes(scene), manifests(scene), revision, common_hash)


def hashes(scene: RestoreScene, revision: int) -> set[int]:
    return {scene.cluster.client().hash_kv(each, revision).hash for each in scene.cluster.endpoints}


def manifests(scene: RestoreScene) -> tuple[dict[str, str], ...]:
    folders = (node.path(MANIFESTS) for node in scene.cluster.nodes)
    return tuple({path.name: path.read_text() for path in folder.iterdir()} for folder in folders)


def assert_unchanged(scene: RestoreScene, before: Baseline) -> None:
    facts = scene.cluster.client().facts()
    assert facts.cluster_id == before.facts.cluster_id
    assert {each.member_id for each in facts.members} == {each.member_id for each in before.facts.members}
    assert hashes(scene, before.revision) == {before.hash}
    assert _inodes(scene) == before.members
    assert manifests(scene) == before.manifests


def assert_failed_safely(
    scene: RestoreScene, before: Baseline, outcome: Outcome, step: str, inodes_on: Callable[[Machine], set[int]]
) -> None:
    """Check what holds after any fault. `inodes_on` returns the inodes of a node's data directories, old ones too."""
    assert outcome.status == "failed"
    assert outcome.error is not None
    assert scene.services.notifier.outcomes[-1] == outcome
    assert step in outcome.error.message, outcome.error
    assert outcome.error.hint
    assert scene.services.leases.holder(CLUSTER) is None
    for node, member in zip(scene.cluster.nodes, before.members, strict=True):
        assert member in inodes_on(node)
        assert secrets_on(node) == []


def secrets_on(node: Machine) -> list[str]:
    """Return the secret files on a node, and the files and command lines that contain a presigned URL."""
    folders = [path for each in _WORK_FOLDERS for path in node.root.glob(each)]
    small = [path for each in folders for path in each.rglob("*") if path.is_file() and path.stat().st_size < 1 << 20]
    files = [str(path) for path in small if path.name in _SECRET_FILES or b"X-Amz-Signature" in path.read_bytes()]
    return files + [line for line in node.command_lines() if "X-Amz-Signature" in line]


def _inodes(scene: RestoreScene) -> tuple[int, ...]:
    return tuple((node.path(DATA) / "member").stat().st_ino for node in scene.cluster.nodes)
