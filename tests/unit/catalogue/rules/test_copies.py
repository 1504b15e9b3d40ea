"""The state of a copy: every object must exist and match the manifest, and the worst state wins."""

import pytest

from holdfast.catalogue.rules.copies import ExpectedObject, ReplicaObject, compare_copies

SHA = "sha256:AAAA-2"


def wanted(name: str = "snapshot.db.zst", replication: str = "COMPLETED", checksum: str = SHA) -> ExpectedObject:
    return ExpectedObject(name, 100, checksum, replication)


SAME = ReplicaObject(100, SHA)


def test_copy_with_the_same_size_and_checksum_matches() -> None:
    state = compare_copies(((wanted(), SAME),))
    assert (state.kind, state.compared) == ("there", True)


@pytest.mark.parametrize("found", [ReplicaObject(99, SHA), ReplicaObject(0, SHA), ReplicaObject(100, "sha256:BBBB-2")])
def test_different_size_or_checksum_is_reported_regardless_of_replication_status(found: ReplicaObject) -> None:
    for replication in ("COMPLETED", "PENDING", "FAILED", ""):
        assert compare_copies(((wanted(replication=replication), found),)).kind == "differs"


@pytest.mark.parametrize(
    ("source", "replica"), [("etag:a-2", "etag:b-2"), (SHA, "etag:a"), ("", "sha256:x"), (SHA, "")]
)
def test_incomparable_checksums_fall_back_to_the_size(source: str, replica: str) -> None:
    state = compare_copies(((wanted(checksum=source), ReplicaObject(100, replica)),))
    assert (state.kind, state.compared) == ("there", False)
    assert "the size matches" in state.reason


def test_object_being_replicated_is_pending() -> None:
    state = compare_copies(((wanted("manifest.json"), SAME), (wanted(replication="PENDING"), None)))
    assert state.kind == "pending"
    assert "snapshot.db.zst" in state.reason
    assert "manifest.json" not in state.reason


@pytest.mark.parametrize(
    ("replication", "reason"), [("FAILED", "could not"), ("", "older than"), ("COMPLETED", "removed")]
)
def test_absent_object_that_is_not_being_replicated_is_missing(replication: str, reason: str) -> None:
    state = compare_copies(((wanted("manifest.json", "PENDING"), None), (wanted(replication=replication), None)))
    assert state.kind == "missing"
    assert reason in state.reason


def test_differing_object_outranks_a_missing_one() -> None:
    assert (
        compare_copies(((wanted(replication="FAILED"), None), (wanted("manifest.json"), ReplicaObject(1, SHA)))).kind
        == "differs"
    )


def test_one_incomparable_checksum_is_enough_not_to_claim_a_comparison() -> None:
    assert not compare_copies(((wanted(), SAME), (wanted("manifest.json", checksum=""), SAME))).compared


@pytest.mark.parametrize(("replication", "kind"), [("PENDING", "pending"), ("COMPLETED", "missing")])
def test_a_bundle_without_a_status_is_pending_only_while_one_of_the_files_is(replication: str, kind: str) -> None:
    files = ((wanted("manifest.json"), SAME), (wanted(replication=replication), SAME))
    bundle = ExpectedObject("n1/bundle.tar", 100, SHA, None)
    assert compare_copies(files, ((bundle, None),)).kind == kind
    assert compare_copies(files[1:], ((bundle, None),)).kind == kind
