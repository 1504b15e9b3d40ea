"""Continuous backup on the embedded stack, where every function's role is enforced."""

import json
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import pytest

from builders.http_client import HttpClient
from builders.logged_objects import TERMINATING
from builders.product import DEADLINE_S, Product
from builders.recorded_usage import recorded
from builders.stack_roles import make_role, physical_id, services_as, session_as
from builders.waiting import wait_for
from holdfast.catalogue.rules.drill_record_key import new_drill_id
from holdfast.common.log_keys import upload_key
from holdfast.continuous.log import list_log
from holdfast.continuous.merge_runs import merge_point
from holdfast.continuous.points import resolve_point
from holdfast.continuous.records import load_records
from holdfast.continuous.timeline import load_proof, read_timeline
from holdfast.fleet.drills.lookup import wait_for_drill
from holdfast.fleet.drills.start import start_drill
from holdfast.fleet.registry.clusters import apply_cluster, remove_cluster
from holdfast.fleet.registry.rules.demand import COMMON_SERVICES, cluster_demand
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.models.drill import DrillRequest
from holdfast.objects.stored_backup import open_backup
from holdfast.runtime.wiring import AwsServices

pytestmark = pytest.mark.exhaustive
CLUSTER = "logged"
KEY = b"/registry/configmaps/default/short-lived"
CONFIG_MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "short-lived", "namespace": "default"}}


@dataclass(frozen=True)
class Logged:
    """A cluster whose log has a ConfigMap that exists at `revision`, and in no backup."""

    product: Product
    revision: int

    def invoke(self, function: str, event: dict[str, Any]) -> Any:
        response = self.product.client("lambda").invoke(FunctionName=f"holdfast-{function}", Payload=json.dumps(event))
        result = json.loads(response["Payload"].read())
        assert "FunctionError" not in response, result
        return result

    def person(self, *policies: str) -> AwsServices:
        product, role = self.product, f"logged-{'-'.join(policies)}"
        make_role(product.client("iam"), role, *(physical_id(product, f"{each}Policy") for each in policies))
        return services_as(product, session_as(product, role, "anna"))


@pytest.fixture(scope="module")
def logged(product: Product) -> Iterator[Logged]:
    """Let the schedule start the log and its first backup."""
    services, writer = product.services, product.etcd.writer()
    spec = product.apply(
        CLUSTER, continuous={"every": "10s", "notice_deletions": True}, lock={"mode": "governance", "days": 1}
    )

    def is_idle() -> bool:
        return all(run.outcome for run in services.runs.list(CLUSTER, 5))

    def end_of_log() -> int:
        return max((each.last_revision for each in read_timeline(services.reader, CLUSTER).ranges), default=0)

    try:
        wait_for(lambda: end_of_log() and is_idle(), "the first range", DEADLINE_S)
        revision = writer.put(KEY, json.dumps(CONFIG_MAP | {"data": {"colour": "blue"}}).encode())
        writer.delete_prefix(KEY)
        wait_for(lambda: end_of_log() > revision, "the capture of the deletion", DEADLINE_S)
        yield Logged(product, revision)
    finally:
        apply_cluster(services, spec.model_copy(update={"continuous": ContinuousSpec(paused=True)}))
        wait_for(is_idle, "the end of the last run", DEADLINE_S)
        remove_cluster(services, CLUSTER)


def test_the_log_is_rolled_up_signed_and_locked(logged: Logged) -> None:
    services = logged.product.services

    (key,) = logged.invoke("rollup", {"cluster": CLUSTER})["written"]
    logged.invoke("rollup", {"cluster": CLUSTER})

    assert key in [file.key for file in list_log(services.reader, CLUSTER)]
    assert {services.locks.lock_state(each).mode for each in (key, f"{key}.sig")} == {"governance"}
    records = load_records(services.reader, services.signing, CLUSTER)
    assert records is not None
    assert (len(records.timelines), bool(records.signature)) == (1, True)
    point = resolve_point(logged.person("Auditor", "ObjectReader"), CLUSTER, RecoveryTarget(revision=logged.revision))
    assert [(each.action, each.revision) for each in point.next_changes] == [("delete", logged.revision + 1)]


def test_the_rollup_leaves_no_version_of_a_nodes_upload(logged: Logged) -> None:
    s3, bucket, key = logged.product.client("s3"), logged.product.bucket, upload_key(CLUSTER, 0)
    for body in (b"events with Secrets", b""):
        s3.put_object(Bucket=bucket, Key=key, Body=body)

    logged.invoke("rollup", {"cluster": CLUSTER})

    assert not s3.list_object_versions(Bucket=bucket, Prefix=key).keys() & {"Versions", "DeleteMarkers"}


def test_the_calls_of_captures_match_the_clusters_demand(logged: Logged) -> None:
    demand = cluster_demand(logged.product.services.clusters.get(CLUSTER))
    seen, expected = recorded(logged.product.iam_log, "Capture"), demand.continuous

    assert seen.services - COMMON_SERVICES == demand.services - COMMON_SERVICES == {"states"}
    # Each poll writes one segment. While the first backup is due, it reads more.
    for field in ("table_reads", "table_writes"):
        per_poll = getattr(seen.usage, field) / seen.usage.s3_writes
        assert 1 / 3 < per_poll / (getattr(expected, field) / expected.s3_writes) < 3, (seen.usage, expected)


def test_an_operator_merges_the_point_before_a_deletion(logged: Logged) -> None:
    target = RecoveryTarget(before_deletion="cm/short-lived", namespace="default")

    merged = merge_point(logged.person("Auditor", "Operator"), CLUSTER, target, "seed", sleep=time.sleep)

    assert merged.point.revision == logged.revision
    with open_backup(logged.product.services, CLUSTER, merged.backup_id) as snapshot:
        assert json.loads(snapshot.get("configmap", "short-lived", "default").value)["data"] == {"colour": "blue"}


def test_the_api_shows_the_timeline_and_an_objects_history(logged: Logged) -> None:
    api = HttpClient(logged.product.info.api, logged.product.session)

    timeline = api.get(f"/clusters/{CLUSTER}/timeline").value
    history = api.get(f"/clusters/{CLUSTER}/object-history?kind=configmap&name=short-lived&namespace=default").value

    assert (len(timeline["ranges"]), timeline["gaps"]) == (1, []), timeline
    assert [each["revision"] for each in history["versions"]] == [logged.revision + 1, logged.revision], history


def test_the_next_backup_proves_the_log(logged: Logged) -> None:
    result = logged.product.run(CLUSTER)
    assert result["status"] == "SUCCEEDED", result.get("cause")

    proof = load_proof(logged.product.services.reader, CLUSTER, json.loads(result["output"])["backup_id"])

    assert proof is not None
    assert proof.result == "proved", proof.reason
    assert logged.invoke("check-freshness", {"check": "freshness"})["unknown"] == 0


def test_the_capture_reports_a_deleted_namespace(logged: Logged) -> None:
    product, key = logged.product, b"/registry/namespaces/doomed"
    sqs, writer = product.client("sqs"), product.etcd.writer()
    url = sqs.create_queue(QueueName="deletions")["QueueUrl"]
    arn = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    only = {"FilterPolicy": json.dumps({"status": ["deletion"]})}
    product.client("sns").subscribe(
        TopicArn=product.info.outputs["TopicArn"], Protocol="sqs", Endpoint=arn, Attributes=only
    )
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "doomed"}}
    revision = writer.put(key, json.dumps(namespace).encode())
    writer.put(key, json.dumps(namespace | {"metadata": {"name": "doomed"} | TERMINATING}).encode())
    writer.delete_prefix(key)

    (message,) = wait_for(
        lambda: sqs.receive_message(QueueUrl=url, WaitTimeSeconds=1).get("Messages"), "the notice", DEADLINE_S
    )

    assert f"object restore {CLUSTER} -n doomed --revision {revision} " in json.loads(message["Body"])["Message"]


def test_a_point_is_drilled(logged: Logged) -> None:
    services, drill_id = logged.product.services, new_drill_id(datetime.now(UTC), "point")
    target = RecoveryTarget(before_deletion="cm/short-lived", namespace="default")

    start_drill(services, DrillRequest(cluster=CLUSTER, target=target), drill_id)

    record = wait_for_drill(services, CLUSTER, drill_id, time.sleep)
    assert (record.error, record.point and record.point.revision) == (None, logged.revision)
