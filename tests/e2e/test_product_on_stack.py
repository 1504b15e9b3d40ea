"""The whole product on the embedded stack: the deployed template with IAM enforced, and a real etcd with TLS."""

import functools
import json
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, timedelta
from typing import Any

import pytest

from builders.history import HISTORY_START, entry
from builders.holding_proxy import HoldingProxy, holding_proxy
from builders.iam_record import TRIAL
from builders.proc import is_function, scan_processes
from builders.product import DEADLINE_S, TEMPLATE, Product, now
from builders.recorded_usage import assert_backup_matches_demand
from builders.stored_history import write_backups
from builders.waiting import wait_for
from holdfast.adapters.storage.base import LockState
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import list_backups, scan_objects
from holdfast.catalogue.holds import hold, lock_statuses, unhold
from holdfast.catalogue.removal import remove_backup
from holdfast.catalogue.retention import plan_retention
from holdfast.catalogue.signing import load_signed
from holdfast.common.naming import RUNBOOK_FUNCTIONS, SNAPSHOT, backup_key, bundle_key, scheduled_run_id
from holdfast.errors import RefusedError
from holdfast.fleet.status.status import fleet_status
from holdfast.models.audit import Configuration
from holdfast.runs.audit.trail import append, entries
from holdfast.runtime.workstation import template
from holdfast.runtime.workstation.etcd_binaries import etcd_version
from holdfast_emulator.deploy import STACK

pytestmark = pytest.mark.exhaustive
DAY = timedelta(days=1)
ALARM = "AWS::CloudWatch::Alarm"


@pytest.fixture(scope="module")
def events(product: Product) -> str:
    """Return the URL of a queue that receives every Holdfast event and every message on its topic."""
    sqs = product.client("sqs")
    url = str(sqs.create_queue(QueueName="heard")["QueueUrl"])
    arn = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    bus = product.client("events")
    bus.put_rule(Name="heard", EventPattern=json.dumps({"source": ["holdfast"]}))
    bus.put_targets(Rule="heard", Targets=[{"Id": "queue", "Arn": arn}])
    product.client("sns").subscribe(TopicArn=product.info.outputs["TopicArn"], Protocol="sqs", Endpoint=arn)
    return url


def wait_for_notifications(product: Product, queue: str, run_id: str) -> dict[str, Any]:
    """Wait for the event and the message about a run, and return them under "event" and "message"."""
    found: dict[str, Any] = {}

    def both() -> dict[str, Any] | None:
        response = product.client("sqs").receive_message(QueueUrl=queue, MaxNumberOfMessages=10, WaitTimeSeconds=1)
        for message in response.get("Messages", []):
            product.client("sqs").delete_message(QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"])
            body = json.loads(message["Body"])
            if body.get("source") == "holdfast" and body["detail"].get("run_id") == run_id:
                found["event"] = body
            elif run_id in body.get("Message", ""):
                found["message"] = body["Message"]
        return found if len(found) == 2 else None

    return wait_for(both, f"event and message about {run_id}", DEADLINE_S)


def test_backup_of_a_real_etcd_is_verified_and_announced_on_both_channels(product: Product, events: str) -> None:
    spec = product.apply("whole")
    start = product.iam_log.stat().st_size if product.iam_log.exists() else 0
    execution = product.start('{"cluster":"whole"}')
    (run,) = wait_for(lambda: fleet_status(product.services, ["whole"]).clusters[0].runs, "the run in the status")
    finished = product.wait_for_end(execution)
    assert finished["status"] == "SUCCEEDED", finished.get("cause")
    assert_backup_matches_demand(spec, product.iam_log, start)
    outcome = json.loads(finished["output"])
    assert run.run_id == outcome["run_id"]
    (after,) = fleet_status(product.services, ["whole"]).clusters
    assert (after.backup_id, after.runs, after.needs_attention) == (outcome["backup_id"], (), False)
    entry = list_backups(product.services.reader, "whole")[0]
    assert (entry.state, entry.backup_id) == ("verified", outcome["backup_id"])
    # Seal signs; Verify and this test check the signature. Each calls KMS with its own permissions.
    assert load_signed(product.services, "whole", entry.backup_id).signature == "valid"
    assert load_report(product.services.reader, "whole", entry.backup_id).signature == "valid"
    report = load_report(product.services.reader, "whole", entry.backup_id)
    live = product.etcd.client().hash_kv(product.etcd.endpoints[0], report.database.head.revision)
    assert report.database.hash_kv is not None
    assert report.database.hash_kv.hash == live.hash
    assert ("etcd 3.5.1" in " ".join(outcome["warnings"])) == (etcd_version() == "3.5.1")
    reported = wait_for_notifications(product, events, outcome["run_id"])
    assert reported["event"]["detail-type"] == "Holdfast Backup Succeeded"
    assert "whole" in reported["message"]


def test_group_schedule_backs_up_a_cluster_without_its_own_schedule(product: Product) -> None:
    """The embedded scheduler fires a new `rate` schedule immediately."""
    product.apply("of-a-site", group="site")
    product.apply("site-admin", group="site", schedule={"rate": "1 day", "group": True})

    def finished() -> tuple[str, ...] | None:
        runs = [*product.services.runs.list("site-admin", 1), *product.services.runs.list("of-a-site", 1)]
        statuses = tuple(run.outcome.status for run in runs if run.outcome)
        return statuses if len(statuses) == 2 else None

    assert wait_for(finished, "both backups of the group", DEADLINE_S) == ("succeeded", "succeeded")


def test_backup_is_locked_as_configured_and_can_be_held(product: Product) -> None:
    product.apply("locked", lock={"mode": "governance", "days": 2})
    finished = product.run("locked")
    assert finished["status"] == "SUCCEEDED", finished.get("cause")
    (entry,) = list_backups(product.services.reader, "locked")
    assert (entry.state, entry.live_keys > 0) == ("verified", True)
    # The runbook is written after locking and is not part of the backup.
    until = finished["startDate"].astimezone(UTC).replace(microsecond=0) + timedelta(days=2)
    seen = {
        each.key.rpartition("/")[2]: each.state for each in lock_statuses(product.services, "locked", entry.backup_id)
    }
    locked = LockState("governance", until)
    assert {name for name, actual in seen.items() if actual == locked} == {
        "manifest.json",
        "manifest.sig",
        "snapshot.db.zst",
        "verified.json",
    }
    hold(product.services, "locked", entry.backup_id)
    assert list_backups(product.services.reader, "locked")[0].held
    unhold(product.services, "locked", entry.backup_id)
    with pytest.raises(RefusedError) as refused:
        remove_backup(product.services, "locked", entry.backup_id)
    assert refused.value.code == "object_locked"


def test_retention_removes_expired_backups_from_both_buckets_unless_held_or_locked(product: Product) -> None:
    services, secrets = product.services, S3Bucket(product.client("s3"), product.info.outputs["SecretsBucket"])
    product.apply("pruned", retention={"keep_last": 1, "keep_at_least": 1})
    at = functools.partial(entry, kind="manual", cluster="pruned", size=7)
    locked, held, expired = at(HISTORY_START), at(HISTORY_START + DAY, held=True), at(HISTORY_START + 2 * DAY)
    # A raw size of 0 keeps any backup from looking suspicious. The unsealed entry is a leftover.
    history = [each.model_copy(update={"raw_size": 0}) for each in (locked, held, expired)]
    write_backups(services.writer, secrets, [*history, at(HISTORY_START + 3 * DAY, "unsealed")])
    services.writer.put(backup_key("pruned", expired.backup_id, RUNBOOK_FUNCTIONS), b"")
    until = now().replace(microsecond=0) + DAY
    services.locks.lock(backup_key("pruned", locked.backup_id, SNAPSHOT), "governance", until)
    secrets.put(bundle_key("pruned", at(HISTORY_START + DAY / 2).backup_id, "n1"), b"alone")
    finished = product.run("pruned")
    assert finished["status"] == "SUCCEEDED", finished.get("cause")
    created = json.loads(finished["output"])["backup_id"]
    kept = [created, held.backup_id, locked.backup_id]
    assert [each.backup_id for each in scan_objects(services.reader, "pruned")] == kept
    assert [each.backup_id for each in list_backups(services.reader, "pruned")] == kept
    left = {key.split("/")[1] for key in (each.key for each in services.secrets_reader.list("pruned/"))}
    assert left - {created} == {held.backup_id, locked.backup_id}
    plan = plan_retention(services, "pruned").plan
    assert [each.reason for each in plan.verdicts][1:] == [
        "held by a person",
        f"locked until {until:%Y-%m-%dT%H:%M:%SZ}",
    ]


def test_one_schedule_event_delivered_three_times_makes_one_backup(product: Product) -> None:
    product.apply("thrice")
    moment = now().replace(microsecond=0)
    event = {"cluster": "thrice", "scheduled_time": moment.isoformat().replace("+00:00", "Z"), "kind": "recurring"}
    function = product.info.outputs["StartFunctionArn"]

    def deliver(_: int) -> dict[str, Any]:
        response = product.client("lambda").invoke(FunctionName=function, Payload=json.dumps(event))
        assert "FunctionError" not in response
        return dict(json.loads(response["Payload"].read()))

    with ThreadPoolExecutor(3) as pool:
        responses = list(pool.map(deliver, range(3)))
    name = scheduled_run_id("thrice", moment)
    assert {response["run_id"] for response in responses} == {name}
    machine = product.info.outputs["StateMachineArn"]
    finished = product.wait_for_end(f"{machine.replace(':stateMachine:', ':execution:')}:{name}")
    assert finished["status"] == "SUCCEEDED", finished.get("cause")
    assert deliver(4)["new"] is False
    listed = product.client("stepfunctions").list_executions(stateMachineArn=machine)["executions"]
    assert [each["name"] for each in listed].count(name) == 1
    assert len(list_backups(product.services.reader, "thrice")) == 1


def test_version_watch_event_ends_in_unchanged_and_records_no_run(product: Product) -> None:
    """This cluster reports no version, but the check needs the same permissions and ends like any other."""
    product.apply("watched")
    created = product.run("watched")
    assert created["status"] == "SUCCEEDED", created.get("cause")
    moment = now().replace(microsecond=0)
    time = moment.isoformat().replace("+00:00", "Z")
    event = {"cluster": "watched", "scheduled_time": time, "kind": "recurring", "when": "version-changed"}
    function = product.info.outputs["StartFunctionArn"]
    response = product.client("lambda").invoke(FunctionName=function, Payload=json.dumps(event))
    assert "FunctionError" not in response
    name = scheduled_run_id("watched", moment, "version-changed")
    machine = product.info.outputs["StateMachineArn"]
    finished = product.wait_for_end(f"{machine.replace(':stateMachine:', ':execution:')}:{name}")
    assert finished["status"] == "SUCCEEDED", finished.get("cause")
    assert "no API server" in json.loads(finished["output"])["skipped"]
    assert product.services.executions.view(name).phases == ("Entered", "Started", "StartedDone", "Unchanged")
    assert len(list_backups(product.services.reader, "watched")) == 1
    assert name not in [record.run_id for record in product.services.runs.list("watched", 10)]


@pytest.mark.parametrize(
    ("payload", "code"),
    [
        ("{}", "input_invalid"),
        ('"a text"', "input_invalid"),
        ("[]", "input_invalid"),
        ('{"cluster": "../../etc"}', "input_invalid"),
        ('{"cluster": "whole", "run": {}, "error": 1}', "input_invalid"),
        ('{"cluster": "ghost"}', "cluster_unknown"),
    ],
)
def test_invalid_console_input_fails_with_a_readable_error(product: Product, payload: str, code: str) -> None:
    finished = product.wait_for_end(product.start(payload))
    assert finished["status"] == "FAILED"
    assert code in finished["error"] + finished["cause"]


def start_stalled_backup(product: Product, cluster_id: str, proxy: HoldingProxy) -> str:
    """Start an execution and return it once its Snapshot phase is uploading, stalled by the proxy."""
    transport = {"kind": "etcd", "endpoints": [proxy.url], "credentials": f"holdfast/{cluster_id}/etcd"}
    product.apply(cluster_id, transport=transport)
    execution = product.start(json.dumps({"cluster": cluster_id}))
    wait_for(lambda: product.unfinished_uploads(cluster_id), "an upload under way", DEADLINE_S)
    return execution


def test_function_killed_during_upload_leaves_no_parts_and_the_next_run_works(product: Product, events: str) -> None:
    with holding_proxy(product.etcd.endpoints[0]) as proxy:
        execution = start_stalled_backup(product, "killed", proxy)
        os.kill(sandbox_of(product, "backup-snapshot"), signal.SIGKILL)
        finished = product.wait_for_end(execution)
        assert finished["status"] == "FAILED"
        assert product.unfinished_uploads("killed") == []
        assert scan_objects(product.services.reader, "killed") == []
        reported = wait_for_notifications(product, events, execution.rpartition(":")[2])
        assert reported["event"]["detail"]["error"]["code"] == "function_killed"
        proxy.release()
        again = product.run("killed")
    assert again["status"] == "SUCCEEDED", again.get("cause")
    assert [entry.state for entry in list_backups(product.services.reader, "killed")] == ["verified"]


def sandbox_of(product: Product, function: str) -> int:
    """Return the pid of the process that runs this function's handler."""
    name = f"{STACK}-{function}"
    found = scan_processes(lambda each: int(each.name) if is_function(each, name, product.info.pid) else None)
    assert found, f"no sandbox of {function} is running"
    return found[0]


def test_stopped_execution_is_cleaned_up(product: Product, events: str) -> None:
    with holding_proxy(product.etcd.endpoints[0]) as proxy:
        execution = start_stalled_backup(product, "stopped", proxy)
        product.client("stepfunctions").stop_execution(executionArn=execution, cause="by a test")
        # The embedded stack reports a stop only after the running task ends, whereas AWS reports it immediately.
        proxy.release()
        reported = wait_for_notifications(product, events, execution.rpartition(":")[2])
        assert reported["event"]["detail"]["error"]["code"] == "run_aborted"
        assert scan_objects(product.services.reader, "stopped") == []
        again = product.run("stopped")
    assert again["status"] == "SUCCEEDED", again.get("cause")
    assert product.unfinished_uploads("stopped") == []


def test_unreachable_cluster_fails_with_the_reason(product: Product, events: str) -> None:
    closed = {"kind": "etcd", "endpoints": ["https://127.0.0.1:1"], "credentials": "holdfast/closed/etcd"}
    product.apply("closed", transport=closed)
    execution = product.start(json.dumps({"cluster": "closed"}))
    finished = product.wait_for_end(execution)
    assert finished["status"] == "FAILED"
    reported = wait_for_notifications(product, events, execution.rpartition(":")[2])
    assert reported["event"]["detail"]["error"]["hint"]
    assert "https://127.0.0.1:1" in reported["event"]["detail"]["error"]["message"]


def test_freshness_check_reports_each_change_once_and_the_alarms_exist(product: Product) -> None:
    before = invoke_freshness_check(product)
    settings = product.apply("looked-at", schedule={"cron": "0 3 1 1 *"}).model_dump(mode="json", exclude_defaults=True)
    assert invoke_freshness_check(product)["late"] == before["late"]  # its first backup is not due yet
    # With such a record, the trail no longer shows since when the schedule has been in force.
    trail = product.services.audit_trail
    label = list(entries(trail, Configuration, "looked-at"))[-1].label
    append(trail, Configuration(subject="looked-at", at=now(), settings=settings, observed=True), label)
    first, again = invoke_freshness_check(product), invoke_freshness_check(product)
    assert first["late"] == before["late"] + 1
    assert (first["told"], again["told"]) == (True, False)
    assert product.run("looked-at")["status"] == "SUCCEEDED"
    after = invoke_freshness_check(product)
    assert (after["late"], after["told"]) == (first["late"] - 1, True)
    alarms = {each["AlarmName"] for each in product.client("cloudwatch").describe_alarms()["MetricAlarms"]}
    pages = product.client("cloudformation").get_paginator("list_stack_resources").paginate(StackName="holdfast")
    created = {
        each["LogicalResourceId"]: each["PhysicalResourceId"]
        for page in pages
        for each in page["StackResourceSummaries"]
        if each["ResourceType"] == ALARM
    }
    declared = template.read(TEMPLATE)["Resources"].items()
    # The test stack enables chat, Amazon Q and scheduled drills, and no other template condition.
    actual = (None, "HasChat", "HasAmazonQ", "SchedulesDrills")
    expected = {name for name, each in declared if each["Type"] == ALARM and each.get("Condition") in actual}
    assert set(created) == expected
    assert set(created.values()) <= alarms


def invoke_freshness_check(product: Product) -> dict[str, Any]:
    response = product.client("lambda").invoke(
        FunctionName="holdfast-check-freshness", Payload=json.dumps({"check": "freshness"})
    )
    reported: dict[str, Any] = json.loads(response["Payload"].read())
    assert "FunctionError" not in response, reported
    return reported


def test_no_function_call_was_denied_by_iam(product: Product) -> None:
    """Keep this test last in the module, so that every function has run."""
    calls = [json.loads(line) for line in product.iam_log.read_text().splitlines()]
    assert len({call["role"] for call in calls}) >= 10
    # Calls that tests expect to be denied use the TRIAL session.
    assert [call for call in calls if call["decision"] != "allowed" and call["session"] != TRIAL] == []
