"""Inspect an installation through AWS APIs. Each check names the permission that it needs."""

import json
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from functools import cache, partial
from itertools import batched
from typing import Any, Literal

from botocore.exceptions import ClientError

from holdfast.adapters.aws import AwsErrors, clock_skew_s, error_code, error_text, find_stack, outputs_of
from holdfast.adapters.aws_account.vpc import describe_network
from holdfast.errors import HoldfastError
from holdfast.models.installation import (
    CLOCK_REFUSE_S,
    BucketState,
    FiringAlarm,
    InstallationFacts,
    KeyState,
    QueueState,
    ScheduleState,
    SecretState,
    SkippedCheck,
    StackState,
    Subscription,
)

# The start of the template's description, which identifies Holdfast stacks.
DESCRIPTION_PREFIX = "Holdfast - "
_EXISTING_STATES = (
    *("CREATE_COMPLETE", "CREATE_FAILED", "CREATE_IN_PROGRESS", "ROLLBACK_COMPLETE", "ROLLBACK_FAILED"),
    *("UPDATE_COMPLETE", "UPDATE_COMPLETE_CLEANUP_IN_PROGRESS", "UPDATE_FAILED", "UPDATE_IN_PROGRESS"),
    *("UPDATE_ROLLBACK_COMPLETE", "UPDATE_ROLLBACK_FAILED", "UPDATE_ROLLBACK_IN_PROGRESS", "IMPORT_COMPLETE"),
)
_MAX_FAILURES = 5
_ERRORS = AwsErrors(
    unavailable="identity_unavailable",
    denied="identity_access_denied",
    refused="identity_refused",
    denied_hint="log in again; sts:GetCallerIdentity needs only valid credentials, no permission",
)


class AwsInstallation:
    """The InstallationProbe for AWS. `client` creates a client from a boto3 service name."""

    def __init__(self, client: Callable[[str], Any]) -> None:
        self._client = client

    def inspect(self, stack: str) -> InstallationFacts:
        return _Inspection(self._client, stack).run()


class _Inspection:
    """One inspection of the whole stack. Each method fetches one thing and needs one permission."""

    def __init__(self, client: Callable[[str], Any], stack: str) -> None:
        self._client, self._stack = cache(client), stack
        self._skipped: list[SkippedCheck] = []

    def run(self) -> InstallationFacts:
        facts: dict[str, Any] = {"stack_name": self._stack, **self._caller()}
        if facts.get("account"):
            facts["concurrency"] = self._try("Lambda concurrency quota", "lambda:GetAccountSettings", self._concurrency)
            facts["stack"] = stack = self._try("stack", "cloudformation:DescribeStacks", self._describe_stack)
            if stack is None:
                others = self._try("other stacks", "cloudformation:ListStacks", self._other_stacks) or {}
                facts["alike"] = tuple(name for name, deleted_at in others.items() if deleted_at is None)
                facts["deleted_at"] = others.get(self._stack)
            else:
                facts |= self._inspect_resources(stack)
        return InstallationFacts(**facts, unseen=tuple(self._skipped))

    def _try[Result](self, subject: str, permission: str, check: Callable[[], Result]) -> Result | None:
        """Run one check. If it fails, record why and return None."""
        try:
            with _ERRORS.translate(f"check the {subject}"):
                try:
                    return check()
                except ClientError as error:
                    if not _is_unimplemented(error):
                        raise
                    self._skipped.append(SkippedCheck(what=subject, right=permission, why="absent"))
        except HoldfastError as error:
            denied = error.code == _ERRORS.denied
            self._skipped.append(
                SkippedCheck(
                    what=subject, right=permission, why="denied" if denied else "failed", message=error.message
                )
            )
        return None

    def _caller(self) -> dict[str, Any]:
        sts = self._client("sts")
        facts: dict[str, Any] = {"region": sts.meta.region_name or ""}
        with _ERRORS.translate("identify the caller"):
            try:
                response = sts.get_caller_identity()
            except ClientError as error:
                offset = clock_skew_s(error.response)
                if offset is None or abs(offset) < CLOCK_REFUSE_S:
                    raise
                return facts | {"clock_off_s": offset}
        return facts | {"account": response["Account"], "clock_off_s": clock_skew_s(response)}

    def _concurrency(self) -> int:
        limit = self._client("lambda").get_account_settings()["AccountLimit"]
        return int(limit.get("UnreservedConcurrentExecutions", limit["ConcurrentExecutions"]))

    def _describe_stack(self) -> StackState | None:
        """Describe the stack, or return None if it does not exist."""
        response = find_stack(self._client("cloudformation"), self._stack)
        if response is None:
            return None
        status = str(response["StackStatus"])
        failed = "FAILED" in status or "ROLLBACK" in status
        events = self._try("stack's events", "cloudformation:DescribeStackEvents", self._failures) if failed else ()
        return StackState(
            status=status,
            created_at=_in_utc(response.get("CreationTime")),
            outputs=outputs_of(response),
            parameters={
                each["ParameterKey"]: each.get("ParameterValue", "") for each in response.get("Parameters", ())
            },
            failures=events or (),
        )

    def _failures(self) -> tuple[str, ...]:
        """List the failures since the latest "User Initiated" event, ignoring resources that were only cancelled."""
        failures = []
        for event in self._client("cloudformation").describe_stack_events(StackName=self._stack)["StackEvents"]:
            reason = event.get("ResourceStatusReason", "")
            if reason == "User Initiated":
                break
            is_resource = event["ResourceType"] != "AWS::CloudFormation::Stack"
            if is_resource and event["ResourceStatus"].endswith("_FAILED") and reason and "cancelled" not in reason:
                failures.append(f"{event['LogicalResourceId']}: {reason}")
        return tuple(reversed(failures))[:_MAX_FAILURES]

    def _other_stacks(self) -> dict[str, datetime | None]:
        """Map each Holdfast stack's name to its deletion time, or to None if it still exists.

        CloudFormation lists deleted stacks for 90 days.
        """
        statuses = [*_EXISTING_STATES, "DELETE_COMPLETE"]
        pages = self._client("cloudformation").get_paginator("list_stacks").paginate(StackStatusFilter=statuses)
        stacks = [
            (summary["StackName"], _in_utc(summary.get("DeletionTime")))
            for page in pages
            for summary in page["StackSummaries"]
            if summary.get("TemplateDescription", "").startswith(DESCRIPTION_PREFIX)
        ]
        # The list is newest first; if a name was reused, the newest stack wins.
        return dict(reversed(stacks))

    def _inspect_resources(self, stack: StackState) -> dict[str, Any]:
        """Inspect the stack's resources. Keys, buckets, queues and alarms are named by their logical ids."""
        resources = self._try("stack's resources", "cloudformation:ListStackResources", self._resources) or {}
        keys = dict(resources.get("AWS::KMS::Key", {}))
        if signing := stack.outputs.get("SigningKeyArn"):  # may be an external key
            keys["SigningKey"] = signing
        facts: dict[str, Any] = {
            "keys": tuple(self._try_each("key", "kms:DescribeKey", keys, self._key)),
            "buckets": tuple(self._bucket(*each) for each in resources.get("AWS::S3::Bucket", {}).items()),
            "queues": tuple(
                self._try_each("queue", "sqs:GetQueueAttributes", resources.get("AWS::SQS::Queue", {}), self._queue)
            ),
        }
        alarms = resources.get("AWS::CloudWatch::Alarm", {})
        facts["alarms"] = self._try("alarms", "cloudwatch:DescribeAlarms", lambda: self._firing_alarms(alarms)) or ()
        facts["secrets"] = self._try("secrets' keys", "secretsmanager:ListSecrets", self._secrets) or ()
        if group := stack.outputs.get("ScheduleGroup"):
            facts["schedules"] = self._try("schedules", "scheduler:ListSchedules", lambda: self._schedules(group))
        if topics := [stack.outputs[name] for name in ("TopicArn", "AlarmTopicArn") if stack.outputs.get(name)]:
            facts["subscriptions"] = self._try(
                "subscriptions",
                "sns:ListSubscriptionsByTopic",
                lambda: tuple(each for topic in topics for each in self._subscriptions(topic)),
            )
        if subnets := tuple(filter(None, stack.parameters.get("SubnetIds", "").split(","))):
            permissions = "ec2:DescribeSubnets, ec2:DescribeRouteTables, ec2:DescribeVpcEndpoints"
            facts["network"] = self._try("network", permissions, lambda: describe_network(self._client("ec2"), subnets))
        return facts

    def _resources(self) -> dict[str, dict[str, str]]:
        """Map logical to physical ids, grouped by resource type."""
        ids: dict[str, dict[str, str]] = {}
        pages = self._client("cloudformation").get_paginator("list_stack_resources").paginate(StackName=self._stack)
        for summary in (summary for page in pages for summary in page["StackResourceSummaries"]):
            if physical_id := summary.get("PhysicalResourceId"):
                ids.setdefault(summary["ResourceType"], {})[summary["LogicalResourceId"]] = physical_id
        return ids

    def _try_each[Result](
        self, subject: str, permission: str, resources: Mapping[str, str], check: Callable[[str, str], Result]
    ) -> Iterator[Result]:
        for name, physical_id in resources.items():
            result = self._try(f"{subject} {name}", permission, partial(check, name, physical_id))
            if result is not None:
                yield result

    def _key(self, name: str, key: str) -> KeyState:
        try:
            response = self._client("kms").describe_key(KeyId=key)["KeyMetadata"]
        except ClientError as error:
            if error_code(error) != "NotFoundException":
                raise
            return KeyState(name=name, key=key, state="missing")
        return KeyState(
            name=name, key=key, state=response["KeyState"], deleted_at=_in_utc(response.get("DeletionDate"))
        )

    def _secrets(self) -> tuple[SecretState, ...]:
        prefix = [{"Key": "name", "Values": ["holdfast"]}]
        pages = self._client("secretsmanager").get_paginator("list_secrets").paginate(Filters=prefix)
        return tuple(
            SecretState(
                name=secret["Name"], key=secret.get("KmsKeyId", ""), changed_at=_in_utc(secret.get("LastChangedDate"))
            )
            for page in pages
            for secret in page["SecretList"]
        )

    def _bucket(self, name: str, bucket: str) -> BucketState:
        versioning = self._try(f"versioning of {name}", "s3:GetBucketVersioning", lambda: self._versioning(bucket))
        policy = None
        if versioning != "gone":
            policy = self._try(f"policy of {name}", "s3:GetBucketPolicy", lambda: self._policy(bucket))
        return BucketState(name=name, bucket=bucket, versioning=versioning, policy=policy)

    def _versioning(self, bucket: str) -> Literal["on", "off", "gone"]:
        try:
            response = self._client("s3").get_bucket_versioning(Bucket=bucket)
        except ClientError as error:
            if error_code(error) != "NoSuchBucket":
                raise
            return "gone"
        return "on" if response.get("Status") == "Enabled" else "off"

    def _policy(self, bucket: str) -> Mapping[str, Any]:
        try:
            return dict(json.loads(self._client("s3").get_bucket_policy(Bucket=bucket)["Policy"]))
        except ClientError as error:
            if error_code(error) != "NoSuchBucketPolicy":
                raise
            return {}

    def _queue(self, name: str, url: str) -> QueueState:
        requested = ["ApproximateNumberOfMessages"]
        response = self._client("sqs").get_queue_attributes(QueueUrl=url, AttributeNames=requested)["Attributes"]
        return QueueState(name=name, messages=int(response[requested[0]]))

    def _firing_alarms(self, alarms: Mapping[str, str]) -> tuple[FiringAlarm, ...]:
        names = {physical: logical for logical, physical in alarms.items()}
        batches = [list(batch) for batch in batched(names, 100, strict=False)]  # the API's limit per call
        pages = [self._client("cloudwatch").describe_alarms(AlarmNames=batch)["MetricAlarms"] for batch in batches]
        return tuple(
            FiringAlarm(
                name=names[alarm["AlarmName"]],
                description=alarm.get("AlarmDescription", ""),
                since=_in_utc(alarm.get("StateUpdatedTimestamp")),
            )
            for page in pages
            for alarm in page
            if alarm["StateValue"] == "ALARM"
        )

    def _schedules(self, group: str) -> tuple[ScheduleState, ...]:
        pages = self._client("scheduler").get_paginator("list_schedules").paginate(GroupName=group)
        return tuple(
            ScheduleState(
                name=schedule["Name"],
                enabled=schedule.get("State", "ENABLED") == "ENABLED",
                target=schedule.get("Target", {}).get("Arn", ""),
                changed_at=_in_utc(schedule.get("LastModificationDate")),
            )
            for page in pages
            for schedule in page["Schedules"]
        )

    def _subscriptions(self, topic: str) -> tuple[Subscription, ...]:
        pages = self._client("sns").get_paginator("list_subscriptions_by_topic").paginate(TopicArn=topic)
        return tuple(
            Subscription(
                protocol=subscription["Protocol"],
                endpoint=subscription["Endpoint"],
                confirmed=subscription["SubscriptionArn"].startswith("arn:"),
            )
            for page in pages
            for subscription in page["Subscriptions"]
        )


def _is_unimplemented(error: ClientError) -> bool:
    """Return whether the call was rejected as not implemented, as happens on the embedded stack."""
    status = int(error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0))
    return status == 501 or "not yet implemented" in error_text(error).lower()


def _in_utc(moment: datetime | None) -> datetime | None:
    return None if moment is None else moment.astimezone(UTC)
