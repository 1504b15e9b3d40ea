"""Decisions follow fields, however a message is worded. Records of earlier releases are still read by their text."""

import pytest

from builders.continuous_log import CLUSTER, logged_cluster
from builders.fake_node_backups import manifest_of, run, three_node_cluster
from builders.fake_nodes import failure
from builders.lambdas import function_error
from builders.object_restores import scene_with, stored_object
from holdfast.common.text.failure import error_of
from holdfast.continuous.log import open_log
from holdfast.continuous.rollup import roll_up
from holdfast.errors import DamagedError, PermanentError, RefusedError
from holdfast.fleet.drills.rules.verdict import next_step
from holdfast.models.backup import Manifest
from holdfast.models.drill import DrillCheck
from holdfast.models.object_restore import RestoredObject
from holdfast.models.run import ErrorInfo
from holdfast.restore.objects.writer import is_gone, is_unfinished, unlinked
from holdfast.restore.outcomes.rules.restore_advice import with_step
from holdfast.runtime.handler import for_step_functions


def created(**fields: object) -> RestoredObject:
    return RestoredObject.model_validate(
        {"kind": "Job", "namespace": "shop", "name": "a", "result": "created"} | fields
    )


def test_an_object_is_unfinished_although_its_note_was_cut_off() -> None:
    result = unlinked(created(reason="x" * 400), "a webhook")
    assert "without" not in result.reason
    assert is_unfinished(RestoredObject.model_validate_json(result.model_dump_json()))


def test_a_restore_records_that_an_object_lacks_its_owner() -> None:
    owner = {"apiVersion": "shop.example/v1", "kind": "Coupon", "name": "spring", "uid": "old", "controller": True}
    scene = scene_with(stored_object("v1", "PersistentVolumeClaim", "data", metadata={"ownerReferences": [owner]}))
    results = scene.results(scene.restore(namespace="shop", kind="pvc"))
    assert results["PersistentVolumeClaim/data"].unfinished_parts == ("owners",)


def test_an_expired_job_is_gone_without_a_note() -> None:
    assert (is_gone(created(has_expired=True)), is_gone(created())) == (True, False)


def test_results_of_an_earlier_release_are_judged_by_their_notes() -> None:
    assert is_unfinished(created(reason="without its field managers: denied"))
    assert not is_unfinished(created(reason="the cluster changed spec.replicas"))
    assert is_gone(created(reason="has ended and was removed; its result is unknown"))


@pytest.mark.parametrize("dropped", ["", "warnings", "failed_bundle_nodes"])
def test_either_record_of_a_failed_bundle_suffices(dropped: str) -> None:
    services, nodes = three_node_cluster()
    nodes.bundle_results = {name: [failure("node_tool_missing")] for name in ("n2", "n3")}
    stored = manifest_of(services, run(services)).model_dump_json(exclude={dropped})
    assert Manifest.model_validate_json(stored).nodes_without_bundle == ("n2", "n3")


def test_unused_fields_are_not_stored_so_that_earlier_records_keep_their_digests() -> None:
    services, _ = three_node_cluster()
    assert "failed_bundle_nodes" not in manifest_of(services, run(services)).model_dump()
    assert not {"unfinished_parts", "has_expired"} & created().model_dump().keys()
    assert "cause" not in DrillCheck(name="health", status="failed").model_dump()
    assert "step" not in ErrorInfo.of(PermanentError("run_aborted", "stopped")).model_dump()


def test_the_refusal_of_an_unsigned_rollup_carries_its_key() -> None:
    cluster = logged_cluster()
    services = cluster.services
    cluster.put("/registry/configmaps/shop/a")
    header = cluster.capture()
    roll_up(services, CLUSTER)
    log = open_log(services, CLUSTER, header.timeline)
    (rollup,) = (each for each in log.files if each.kind == "rollup")
    services.bucket.remove([key for key in services.bucket.objects if key.endswith(".sig")])
    with pytest.raises(RefusedError) as refusal:
        list(log.events(header.after, cluster.revision))
    assert (refusal.value.code, refusal.value.key) == ("log_unsigned", rollup.key)


@pytest.mark.parametrize(
    ("name", "cause", "advice"),
    [
        ("health", "no_space", "etcdctl alarm disarm"),
        ("health", "", "Take a new backup and test it"),
        ("decryption", "", "EncryptionConfiguration"),
        ("values", "no_objects", "the right etcd"),
        ("values", "unknown_version", "CustomResourceDefinition"),
        ("values", "", "delete their keys"),
        ("lists", "", "delete their keys"),
    ],
)
def test_the_advice_after_a_drill_follows_the_failed_check(name: str, cause: str, advice: str) -> None:
    error = ErrorInfo.of(DamagedError("drill_check_failed", "in other words"))
    check = DrillCheck(name=name, status="failed", cause=cause)
    assert advice in next_step(error, CLUSTER, "a-drill", None, check=check)


def test_an_error_keeps_its_step_on_the_way_through_step_functions() -> None:
    caught = function_error(for_step_functions(PermanentError("node_disk_full", "swap failed", step="swap"), "Phase"))
    error = with_step(error_of(caught.name, caught.cause), "stop")
    assert (error.step, error.message) == ("swap", "swap failed")


def test_an_error_that_only_speaks_of_a_step_gets_its_name() -> None:
    error = ErrorInfo.of(PermanentError("node_step_lost", "n1: the step's process disappeared"))
    assert with_step(error, "swap").message.endswith("at the step swap")
