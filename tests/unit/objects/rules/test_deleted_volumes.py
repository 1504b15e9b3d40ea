"""The cure for `kubectl delete pv --all`, which leaves the claims and the disks in place."""

from dataclasses import dataclass
from typing import Any

import pytest

from builders.running import key_of
from builders.undoes import Object, obj, volume
from holdfast.models.object_restore import ObjectEntry, ObjectRequest
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.decisions import decide
from holdfast.objects.rules.manifest import manifest_of
from holdfast.objects.rules.terminating import finish_deletion_hint


@dataclass
class _OnlyClaim:
    claim: Object

    def served_version(self, _: Candidate) -> str:
        return "v1"

    def current(self, _: Candidate) -> None:
        return None

    def owner(self, *_: object) -> None:
        return None

    def neighbours(self, *query: str) -> list[Object]:
        return [self.claim] if query == ("v1", "PersistentVolumeClaim", "shop", "ledger") else []


@pytest.mark.parametrize(
    ("claim", "action"),
    [
        ({"uid": "first"}, "create"),
        ({"uid": "second"}, "lost"),
        ({"uid": "first", "deletionTimestamp": "2026-01-01T00:00:00Z"}, "lost"),
    ],
)
def test_a_volume_comes_back_if_its_claim_was_never_deleted(claim: Object, action: str) -> None:
    disk = volume("disk", "Delete")
    disk["spec"]["claimRef"]["uid"] = "first"
    candidate = Candidate(key_of(disk), "PersistentVolume", "v1", disk, manifest_of(disk))
    cluster: Any = _OnlyClaim(obj("PersistentVolumeClaim", "shop/ledger", claim))
    (item,) = decide([candidate], cluster, ObjectRequest(namespace="shop"), None)
    assert item.action == action


def test_a_bound_volume_is_retained_and_then_loses_its_finalizers() -> None:
    retain, finish = finish_deletion_hint([ObjectEntry(kind="PersistentVolume", name="disk")], ["disk"]).splitlines()
    assert retain.startswith("Retain disk first")
    assert finish.endswith("""kubectl patch pv disk -p '{"metadata":{"finalizers":null}}'""")
