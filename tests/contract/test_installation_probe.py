"""Probing an installation. CloudFormation is a stub that follows its API reference, and moto provides the rest."""

import json
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from typing import Any

import pytest
from botocore.exceptions import ClientError

from builders.installations import ACCOUNT, FUNCTION, REGION, STACK, TOPIC, outputs, policy_of
from builders.moto_aws import FailingClient, moto_aws
from holdfast.adapters.aws_account.aws import AwsInstallation
from holdfast.errors import HoldfastError
from holdfast.models.installation import InstallationFacts


class StubClient:
    """A client with one fixed response per operation. Paginators return a single page."""

    def __init__(self, **responses: Any) -> None:
        self._responses = responses

    def __getattr__(self, name: str) -> Any:
        return lambda **_: self._responses[name]

    def get_paginator(self, name: str) -> "StubClient":
        return StubClient(paginate=[self._responses[name]])


class RefusingClient(FailingClient):
    def get_paginator(self, _: str) -> "RefusingClient":
        return self


class Account:
    """One healthy resource of each kind in moto, named as in the stack's resource list."""

    def __init__(self, client: Callable[[str], Any]) -> None:
        self.client = client
        self.key = client("kms").create_key()["KeyMetadata"]["KeyId"]
        self.queue = client("sqs").create_queue(QueueName="dropped")["QueueUrl"]
        for name in ("SnapshotsBucket", "SecretsBucket"):
            bucket = {"Bucket": name.lower()}
            client("s3").create_bucket(**bucket, CreateBucketConfiguration={"LocationConstraint": REGION})
            client("s3").put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Enabled"})
            client("s3").put_bucket_policy(**bucket, Policy=json.dumps(policy_of(name)))
        client("sns").create_topic(Name=TOPIC.rpartition(":")[2])
        client("sns").subscribe(TopicArn=TOPIC, Protocol="email", Endpoint="ops@example.com")
        client("cloudwatch").put_metric_alarm(
            AlarmName="holdfast-stale-1X",
            AlarmDescription="holdfast freshness names it",
            ComparisonOperator="GreaterThanOrEqualToThreshold",
            EvaluationPeriods=1,
            MetricName="ClustersStale",
            Namespace="Holdfast",
            Period=60,
            Statistic="Maximum",
            Threshold=1,
        )
        client("scheduler").create_schedule_group(Name=STACK)
        self.subnet = self._subnet()

    def _subnet(self) -> str:
        """Create a subnet with a gateway endpoint for S3 and a KMS endpoint without private DNS."""
        ec2 = self.client("ec2")
        vpc = ec2.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
        subnet = str(ec2.create_subnet(VpcId=vpc, CidrBlock="10.0.0.0/24")["Subnet"]["SubnetId"])
        (table,) = ec2.describe_route_tables(Filters=[{"Name": "vpc-id", "Values": [vpc]}])["RouteTables"]
        name = f"com.amazonaws.{REGION}"
        ec2.create_vpc_endpoint(
            VpcId=vpc, ServiceName=f"{name}.s3", VpcEndpointType="Gateway", RouteTableIds=[table["RouteTableId"]]
        )
        ec2.create_vpc_endpoint(
            VpcId=vpc,
            ServiceName=f"{name}.kms",
            VpcEndpointType="Interface",
            SubnetIds=[subnet],
            PrivateDnsEnabled=False,
        )
        return subnet

    @property
    def cloudformation(self) -> StubClient:
        resources = {
            "SnapshotsKey": ("AWS::KMS::Key", self.key),
            "SnapshotsBucket": ("AWS::S3::Bucket", "snapshotsbucket"),
            "SecretsBucket": ("AWS::S3::Bucket", "secretsbucket"),
            "Dropped": ("AWS::SQS::Queue", self.queue),
            "BackupStaleAlarm": ("AWS::CloudWatch::Alarm", "holdfast-stale-1X"),
        }
        listed = [
            {"LogicalResourceId": name, "ResourceType": kind, "PhysicalResourceId": physical_id}
            for name, (kind, physical_id) in resources.items()
        ]
        stack = {
            "StackStatus": "CREATE_COMPLETE",
            "Outputs": [{"OutputKey": name, "OutputValue": value} for name, value in outputs().items()],
            "Parameters": [{"ParameterKey": "SubnetIds", "ParameterValue": self.subnet}],
        }
        return StubClient(describe_stacks={"Stacks": [stack]}, list_stack_resources={"StackResourceSummaries": listed})

    def inspect(self, **overrides: Any) -> InstallationFacts:
        """Probe the installation. `overrides` replaces clients, by service name."""
        clients = {"cloudformation": self.cloudformation, **overrides}
        return AwsInstallation(lambda service: clients.get(service) or self.client(service)).inspect(STACK)


@pytest.fixture(scope="module")
def aws() -> Iterator[Account]:
    with moto_aws() as client:
        yield Account(client)


def test_stack_is_reported_with_all_its_resources(aws: Account) -> None:
    facts = aws.inspect()
    assert (facts.account, facts.region) == (ACCOUNT, REGION)
    assert facts.clock_off_s is not None
    assert facts.stack is not None
    assert (facts.stack.status, facts.stack.outputs["StartFunctionArn"]) == ("CREATE_COMPLETE", FUNCTION)
    assert [(item.name, item.state) for item in facts.keys] == [("SnapshotsKey", "Enabled")]
    assert [(item.bucket, item.versioning, item.policy == policy_of(item.name)) for item in facts.buckets] == [
        ("snapshotsbucket", "on", True),
        ("secretsbucket", "on", True),
    ]
    assert facts.subscriptions is not None
    assert [item.endpoint for item in facts.subscriptions] == ["ops@example.com"]
    assert (facts.schedules, facts.alarms, [item.messages for item in facts.queues]) == ((), (), [0])
    assert [(item.what, item.why) for item in facts.unseen] == [("Lambda concurrency quota", "absent")], (
        "moto does not implement the quota"
    )


def test_secrets_of_holdfast_are_reported_with_their_keys(aws: Account) -> None:
    for name in ("holdfast/prod-1/ssh", "shop/database"):
        aws.client("secretsmanager").create_secret(Name=name, SecretString="x", KmsKeyId=aws.key)
    (secret,) = aws.inspect().secrets
    assert (secret.name, secret.key, secret.changed_at is not None) == ("holdfast/prod-1/ssh", aws.key, True)


def test_function_network_is_reported_with_its_routes_and_endpoints(aws: Account) -> None:
    network = aws.inspect().network
    assert network is not None
    assert network.subnets == (aws.subnet,)
    (table,) = network.route_tables
    assert (table.main, table.default_route) == (True, "")
    assert [(item.service, item.gateway, item.private_dns, item.route_tables) for item in network.endpoints] == [
        ("s3", True, False, (table.table,)),
        ("kms", False, False, ()),
    ]
    ec2 = aws.client("ec2")
    gateway = ec2.create_internet_gateway()["InternetGateway"]["InternetGatewayId"]
    ec2.attach_internet_gateway(InternetGatewayId=gateway, VpcId=network.vpc)
    ec2.create_route(RouteTableId=table.table, DestinationCidrBlock="0.0.0.0/0", GatewayId=gateway)
    again = aws.inspect().network
    assert again is not None
    assert again.route_tables[0].default_route == gateway


def test_broken_resources_are_reported(aws: Account) -> None:
    aws.client("kms").schedule_key_deletion(KeyId=aws.key, PendingWindowInDays=7)
    aws.client("s3").put_bucket_versioning(Bucket="secretsbucket", VersioningConfiguration={"Status": "Suspended"})
    aws.client("s3").delete_bucket_policy(Bucket="secretsbucket")
    aws.client("s3").delete_bucket(Bucket="snapshotsbucket")
    aws.client("sqs").send_message(QueueUrl=aws.queue, MessageBody="{}")
    aws.client("cloudwatch").set_alarm_state(AlarmName="holdfast-stale-1X", StateValue="ALARM", StateReason="a test")
    aws.client("scheduler").create_schedule(
        Name="prod-1",
        GroupName=STACK,
        ScheduleExpression="rate(6 hours)",
        FlexibleTimeWindow={"Mode": "OFF"},
        State="DISABLED",
        Target={"Arn": FUNCTION, "RoleArn": f"arn:aws:iam::{ACCOUNT}:role/schedules"},
    )
    facts = aws.inspect()
    assert facts.keys[0].state == "PendingDeletion"
    assert facts.keys[0].deleted_at is not None
    assert [(item.versioning, item.policy) for item in facts.buckets] == [("gone", None), ("off", {})]
    assert [(item.name, item.messages) for item in facts.queues] == [("Dropped", 1)]
    assert [(item.name, item.description) for item in facts.alarms] == [
        ("BackupStaleAlarm", "holdfast freshness names it")
    ]
    assert facts.schedules is not None
    assert [(item.name, item.enabled, item.target) for item in facts.schedules] == [("prod-1", False, FUNCTION)]
    assert facts.schedules[0].changed_at is not None


def test_similar_stacks_are_named_if_the_stack_does_not_exist(aws: Account) -> None:
    missing = FailingClient(aws.client("kms"), "ValidationError", message=f"Stack with id {STACK} does not exist")
    descriptions = {"sam-app": "Holdfast - backup and restore", "shop": "A shop", "bare": ""}
    summaries = [{"StackName": name, "TemplateDescription": text} for name, text in descriptions.items()]
    cloudformation = StubClient(list_stacks={"StackSummaries": summaries})
    vars(cloudformation)["describe_stacks"] = missing.describe_stacks
    facts = aws.inspect(cloudformation=cloudformation)
    assert (facts.stack, facts.was_checked("stack"), facts.alike) == (None, True, ("sam-app",))


def test_denied_check_is_recorded_with_its_permission_and_the_others_continue(aws: Account) -> None:
    facts = aws.inspect(
        **{name: RefusingClient(aws.client(name), "AccessDenied", 403) for name in ("scheduler", "kms", "s3")}
    )
    assert {item.right for item in facts.unseen if item.why == "denied"} == {
        "kms:DescribeKey",
        "s3:GetBucketPolicy",
        "s3:GetBucketVersioning",
        "scheduler:ListSchedules",
    }
    assert (facts.schedules, facts.keys) == (None, ())
    assert facts.subscriptions
    hidden = aws.inspect(cloudformation=RefusingClient(aws.client("kms"), "AccessDenied", 403))
    assert [item.what for item in hidden.unseen if item.why == "denied"] == ["stack", "other stacks"]


def test_concurrency_quota_is_the_unreserved_concurrency(aws: Account) -> None:
    limit = {"ConcurrentExecutions": 1000, "UnreservedConcurrentExecutions": 900}
    overrides = {"lambda": StubClient(get_account_settings={"AccountLimit": limit})}
    assert aws.inspect(**overrides).concurrency == 900


def event(name: str, status: str, reason: str = "") -> dict[str, str]:
    kind = "AWS::CloudFormation::Stack" if name == STACK else "AWS::Lambda::Function"
    fields = {"LogicalResourceId": name, "ResourceStatus": status, "ResourceType": kind}
    return fields | ({"ResourceStatusReason": reason} if reason else {})


def test_the_reasons_of_the_last_failure_are_read_from_its_events(aws: Account) -> None:
    events = [
        event(STACK, "UPDATE_ROLLBACK_COMPLETE"),
        event(STACK, "UPDATE_ROLLBACK_IN_PROGRESS", "The following resource(s) failed to update: [A, B]."),
        event("B", "UPDATE_FAILED", "Resource update cancelled"),
        event("A", "UPDATE_FAILED", "it takes no 3538 MB"),
        event(STACK, "UPDATE_IN_PROGRESS", "User Initiated"),
        event("C", "UPDATE_FAILED", "an older failure"),
    ]
    failed = StubClient(
        describe_stacks={"Stacks": [{"StackStatus": "UPDATE_ROLLBACK_COMPLETE"}]},
        describe_stack_events={"StackEvents": events},
        list_stack_resources={"StackResourceSummaries": []},
    )
    stack = aws.inspect(cloudformation=failed).stack
    assert stack is not None
    assert stack.failures == ("A: it takes no 3538 MB",)


def rejecting_sts(aws: Account, skew: timedelta) -> Any:
    """Return an STS client that rejects the signature, and whose clock differs from ours by `skew`."""
    response = {
        "Error": {
            "Code": "SignatureDoesNotMatch",
            "Message": "Signature expired: 20261120T154300Z is now earlier than",
        },
        "ResponseMetadata": {
            "HTTPStatusCode": 403,
            "HTTPHeaders": {"date": format_datetime(datetime.now(UTC) + skew, usegmt=True)},
        },
    }

    def get_caller_identity() -> None:
        raise ClientError(response, "GetCallerIdentity")

    sts = StubClient()
    vars(sts).update(meta=aws.client("sts").meta, get_caller_identity=get_caller_identity)
    return sts


def test_clock_skew_is_distinguished_from_wrong_credentials(aws: Account) -> None:
    facts = aws.inspect(sts=rejecting_sts(aws, timedelta(minutes=20)))
    assert facts.clock_off_s is not None
    assert -1300 < facts.clock_off_s < -1100
    assert (facts.account, facts.stack, facts.unseen) == ("", None, ())
    with pytest.raises(HoldfastError, match="identity_access_denied"):
        aws.inspect(sts=rejecting_sts(aws, timedelta(0)))
