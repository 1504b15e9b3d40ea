"""A run keeps the nodes and the store that it started with, whatever happens in the registry."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from builders.changes import RUN, end, restore_plan
from builders.fake_nodes import nodes_spec
from builders.moto_aws import SESSION, TABLE, create_table, moto_aws
from builders.phases import CLUSTER, STEPS, phase_scene
from builders.runs import run_record
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from builders.stores import storage
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.run import RunRecord
from holdfast.restore.commands import abort_change
from holdfast.runs.run_spec import pin_run_storage, spec_of_run
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices

SPEC = nodes_spec()
RECORD = run_record(RUN, job="restore", spec=SPEC.model_dump_json())


def registered(spec: ClusterSpec | None) -> MemoryServices:
    services = services_with(spec or SPEC)
    if spec is None:
        services.clusters.remove(CLUSTER)
    return services


@pytest.mark.parametrize("now", [None, nodes_spec(count=1), cluster_spec(), nodes_spec(storage={"folder": "team"})])
def test_a_run_keeps_its_spec_if_the_cluster_is_removed_or_moved(now: ClusterSpec | None) -> None:
    services = registered(now)
    assert spec_of_run(services, RECORD) == SPEC
    assert services.pinned_specs[CLUSTER] == SPEC


def test_corrected_credentials_take_effect_during_a_run() -> None:
    corrected = SPEC.model_dump(mode="json")
    corrected["transport"]["credentials"] = "holdfast/prod-1/another-key"
    now = ClusterSpec.model_validate(corrected)
    assert spec_of_run(registered(now), RECORD) == now


@pytest.mark.parametrize("saved", ["", '{"id": "prod-1", "from": "a newer release"}'])
def test_a_run_without_a_readable_spec_uses_the_registry(saved: str) -> None:
    record = run_record(RUN, job="restore", spec=saved)
    assert spec_of_run(registered(nodes_spec(count=1)), record) == nodes_spec(count=1)
    gone = registered(None)
    pin_run_storage(gone, record)
    with pytest.raises(PermanentError, match="cluster_unknown"):
        spec_of_run(gone, record)


def test_the_spec_of_an_old_run_with_the_same_name_is_ignored() -> None:
    services = registered(nodes_spec(count=1))
    services.runs.open(RECORD)
    later = RECORD.model_copy(update={"started_at": RECORD.started_at.replace(year=2027), "spec": ""})
    assert spec_of_run(services, later) == nodes_spec(count=1)


def test_a_restore_rolls_back_after_its_cluster_was_removed() -> None:
    scene = phase_scene(restore_plan(steps=STEPS))
    scene.run_phase("Shutdown")
    scene.services.clusters.remove(CLUSTER)
    scene.run_phase("Rollback")
    assert [name for name, _ in scene.nodes.ran].count("put_pods_back") == 6
    end(scene.services, code="run_aborted", phase="Shutdown")
    with pytest.raises(RefusedError, match="run_taken_back"):  # nothing is left to roll back
        abort_change(scene.services, CLUSTER, RUN, aborted_by="ops", sleep=lambda _: None)


OTHER_STORAGE = storage(endpoint=None, region="eu-central-1", bucket="away", secrets_bucket="away-secrets").model_dump(
    mode="json"
)


@pytest.fixture
def wired() -> Iterator[tuple[AwsServices, Any]]:
    with moto_aws() as client:
        create_table(client("dynamodb"))
        s3 = client("s3")
        for name in ("own", "own-secrets", "away", "away-secrets"):
            s3.create_bucket(Bucket=name, CreateBucketConfiguration={"LocationConstraint": "eu-central-1"})
        for name in ("holdfast-store/lab", "holdfast-store-secrets/lab"):
            secret = json.dumps({"access_key": "AK", "secret_key": "s"})
            client("secretsmanager").create_secret(Name=name, SecretString=secret)
        yield AwsServices(Settings(snapshots_bucket="own", secrets_bucket="own-secrets", table=TABLE), SESSION), s3


def open_run(services: AwsServices, name: str, spec: ClusterSpec) -> RunRecord:
    record = run_record(name, spec=spec.model_dump_json())
    services.runs.open(record)
    return services.runs.get(CLUSTER, name)


def keys_in(s3: Any, bucket: str) -> list[str]:
    return [each["Key"] for each in s3.list_objects_v2(Bucket=bucket).get("Contents", ())]


def test_every_run_uses_the_store_that_it_started_with(wired: tuple[AwsServices, Any]) -> None:
    """A function stays warm for hours, so it serves runs from before and after a storage move, in any order."""
    services, s3 = wired
    old, new = cluster_spec(storage=OTHER_STORAGE), cluster_spec()
    services.clusters.put(old, replace=False)
    before = open_run(services, "before", old)
    pin_run_storage(services, before)
    services.writer.put("prod-1/a", b"x")
    services.clusters.put(new, replace=True)
    after = open_run(services, "after", new)
    for run, key in ((after, "prod-1/b"), (before, "prod-1/c"), (after, "prod-1/d")):
        pin_run_storage(services, run)
        services.writer.put(key, b"x")
    assert (keys_in(s3, "away"), keys_in(s3, "own")) == (["prod-1/a", "prod-1/c"], ["prod-1/b", "prod-1/d"])
    services.clusters.remove(CLUSTER)
    pin_run_storage(services, before)
    assert [info.key for info in services.reader.list("prod-1/")] == ["prod-1/a", "prod-1/c"]
