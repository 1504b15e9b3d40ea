"""`holdfast doctor` on moto, from the options to the exit code."""

import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from builders.installations import FUNCTION, NOW, STACK, outputs
from builders.messages import mentions
from builders.moto_aws import ACCOUNT, REGION, TABLE, create_table, moto_aws
from builders.specs import cluster_spec
from holdfast.adapters.state.dynamodb import DynamoClusters
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.cli.context import Session
from holdfast.cli.main import main
from holdfast.models.audit import Configuration
from holdfast.runs.audit.trail import append
from holdfast.version import release

Clients = Callable[[str], Any]
BUCKET = "holdfast-snapshots"


@pytest.fixture
def aws(monkeypatch: pytest.MonkeyPatch) -> Iterator[Clients]:
    """A stack with the outputs of this release, one registered cluster, and its schedule."""
    monkeypatch.delenv("AWS_ENDPOINT_URL", raising=False)
    monkeypatch.delenv("AWS_PROFILE", raising=False)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    reported = outputs(Release=release(), Table=TABLE, SnapshotsBucket=BUCKET)
    template = {
        "Description": "Holdfast - for a test",
        "Resources": {"Topic": {"Type": "AWS::SNS::Topic", "Properties": {"TopicName": "holdfast-outcomes"}}},
        "Outputs": {name: {"Value": value} for name, value in reported.items()},
    }
    with moto_aws() as client:
        client("cloudformation").create_stack(StackName=STACK, TemplateBody=json.dumps(template))
        create_table(client("dynamodb"))
        public = {"kind": "etcd", "endpoints": ["https://etcd.example:2379"], "credentials": "holdfast/prod-1/etcd"}
        DynamoClusters(client("dynamodb"), TABLE).put(cluster_spec("prod-1", transport=public), replace=False)
        client("scheduler").create_schedule_group(Name=STACK)
        client("scheduler").create_schedule(
            Name="prod-1",
            GroupName=STACK,
            ScheduleExpression="rate(6 hours)",
            FlexibleTimeWindow={"Mode": "OFF"},
            Target={"Arn": FUNCTION, "RoleArn": f"arn:aws:iam::{ACCOUNT}:role/schedules"},
        )
        yield client


def doctor(*more: str) -> int:
    return main(("doctor", "--region", REGION, *more), Session())


def test_exits_with_0_if_healthy_and_otherwise_with_1_and_a_fix(
    aws: Clients, capsys: pytest.CaptureFixture[str]
) -> None:
    assert doctor() == 0
    output = capsys.readouterr().out.splitlines()
    assert output[0] == f"stack holdfast in {ACCOUNT}, {REGION}: CREATE_COMPLETE, release {release()}, 1 cluster"
    assert any(line.startswith("note") and "looks_missing" in line for line in output), "moto has no quota of functions"
    assert output[-1] == "no problems found"

    aws("scheduler").delete_schedule(GroupName=STACK, Name="prod-1")
    assert doctor("-o", "json") == 1
    value = json.loads(capsys.readouterr().out)
    assert set(value) == {"doctor"}
    reported = value["doctor"]
    assert (reported["status"], reported["clusters"]) == ("CREATE_COMPLETE", 1)
    (wrong,) = [each for each in reported["findings"] if each["level"] == "refuse"]
    assert wrong["code"] == "schedule_missing"
    assert "holdfast cluster apply" in wrong["hint"]


def test_missing_stack_is_reported_with_its_region_and_similar_stacks(
    aws: Clients, capsys: pytest.CaptureFixture[str]
) -> None:
    assert doctor("--stack", "typed-wrong") == 1
    output = capsys.readouterr().out
    assert mentions(output, "no stack typed-wrong", ACCOUNT, REGION)
    assert "Found holdfast: pass --stack." in output
    assert output.splitlines()[-1] == "problems: stack_missing"


def findings(capsys: pytest.CaptureFixture[str]) -> dict[str, str]:
    assert doctor("-o", "json") == 1
    return {each["code"]: each["hint"] for each in json.loads(capsys.readouterr().out)["doctor"]["findings"]}


def test_a_lost_cluster_is_a_problem_and_its_schedule_is_not_called_left_over(
    aws: Clients, capsys: pytest.CaptureFixture[str]
) -> None:
    aws("s3").create_bucket(Bucket=BUCKET, CreateBucketConfiguration={"LocationConstraint": REGION})
    append(S3Bucket(aws("s3"), BUCKET), Configuration(subject="prod-1", at=NOW, settings={"id": "prod-1"}))
    DynamoClusters(aws("dynamodb"), TABLE).remove("prod-1")
    found = findings(capsys)
    assert "holdfast recover" in found["cluster_lost"]
    assert "schedule_without_cluster" not in found


def test_a_deleted_table_leads_to_its_point_in_time_recovery(aws: Clients, capsys: pytest.CaptureFixture[str]) -> None:
    aws("dynamodb").delete_table(TableName=TABLE)
    assert mentions(findings(capsys)["state_table_missing"], "point-in-time recovery", "docs/how-to/recover.md")
