"""Map API calls to the IAM actions and resources that they need, for the services that Holdfast uses.

A call to any other service needs the action `service:Operation` on resource `*`. This module does no I/O.

Source: the Service Authorization Reference,
https://docs.aws.amazon.com/service-authorization/latest/reference/
"""

import math
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

# Logging, tracing and metrics are always allowed: LocalStack makes some of these calls itself with the function's role.
NOT_CHECKED = frozenset({"sts", "logs", "xray", "cloudwatch"})

S3_ACTIONS = {
    "AbortMultipartUpload": ["AbortMultipartUpload"],
    "CompleteMultipartUpload": ["PutObject"],
    "CopyObject": ["PutObject"],
    "CreateMultipartUpload": ["PutObject"],
    "DeleteObjects": ["DeleteObject"],
    "GetBucketEncryption": ["GetEncryptionConfiguration"],
    "GetBucketLifecycleConfiguration": ["GetLifecycleConfiguration"],
    "GetObjectAttributes": ["GetObject", "GetObjectAttributes"],
    "DeleteBucketEncryption": ["PutEncryptionConfiguration"],
    "DeleteBucketLifecycle": ["PutLifecycleConfiguration"],
    "DeleteBucketOwnershipControls": ["PutBucketOwnershipControls"],
    "DeleteBucketReplication": ["PutReplicationConfiguration"],
    "DeletePublicAccessBlock": ["PutBucketPublicAccessBlock"],
    "GetObjectLockConfiguration": ["GetBucketObjectLockConfiguration"],
    "GetBucketReplication": ["GetReplicationConfiguration"],
    "GetPublicAccessBlock": ["GetBucketPublicAccessBlock"],
    "HeadBucket": ["ListBucket"],
    "HeadObject": ["GetObject"],
    "ListBuckets": ["ListAllMyBuckets"],
    "ListMultipartUploads": ["ListBucketMultipartUploads"],
    "ListObjects": ["ListBucket"],
    "ListObjectsV2": ["ListBucket"],
    "ListObjectVersions": ["ListBucketVersions"],
    "ListParts": ["ListMultipartUploadParts"],
    "PutBucketEncryption": ["PutEncryptionConfiguration"],
    "PutBucketLifecycleConfiguration": ["PutLifecycleConfiguration"],
    "PutBucketReplication": ["PutReplicationConfiguration"],
    "PutObjectLockConfiguration": ["PutBucketObjectLockConfiguration"],
    "PutPublicAccessBlock": ["PutBucketPublicAccessBlock"],
    "UploadPart": ["PutObject"],
    "UploadPartCopy": ["PutObject"],
}
# Request parameters that need an additional permission.
S3_EXTRA = {
    "Tagging": "PutObjectTagging",
    "ObjectLockMode": "PutObjectRetention",
    "ObjectLockLegalHoldStatus": "PutObjectLegalHold",
    "BypassGovernanceRetention": "BypassGovernanceRetention",
}
# Request parameters and their condition keys.
S3_CONTEXT = {
    "Prefix": "s3:prefix",
    "ServerSideEncryption": "s3:x-amz-server-side-encryption",
    "SSEKMSKeyId": "s3:x-amz-server-side-encryption-aws-kms-key-id",
    "SSECustomerAlgorithm": "s3:x-amz-server-side-encryption-customer-algorithm",
    "ObjectLockMode": "s3:object-lock-mode",
    "ObjectLockLegalHoldStatus": "s3:object-lock-legal-hold",
    "VersionId": "s3:VersionId",
}
S3_VERSIONED_OPERATIONS = frozenset(
    {"GetObject", "HeadObject", "DeleteObject", "GetObjectAttributes", "GetObjectTagging"}
)


@dataclass(frozen=True)
class Check:
    action: str
    resource: str
    context: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Call:
    """An API call.

    `resolve_arn` resolves the name of a secret, key or stack to an ARN. `tags` returns an instance's tags. Object Lock
    durations count from `now`.
    """

    service: str
    operation: str
    parameters: Mapping[str, Any]
    region: str
    account: str
    resolve_arn: Callable[[str, str], str]
    tags: Callable[[str], Mapping[str, str]] = lambda _: {}
    now: datetime = datetime(1970, 1, 1, tzinfo=UTC)

    def arn(self, service: str, resource: str) -> str:
        return f"arn:aws:{service}:{self.region}:{self.account}:{resource}"

    def days_left(self, until: datetime) -> int:
        """Return the remaining days, rounded up as in S3's condition key."""
        return math.ceil((until.astimezone(UTC) - self.now) / timedelta(days=1))


def checks(call: Call) -> list[Check]:
    if call.service in NOT_CHECKED:
        return []
    mapper = CHECKS_BY_SERVICE.get(call.service)
    return mapper(call) if mapper else [Check(f"{call.service}:{call.operation}", "*")]


def _s3(call: Call) -> list[Check]:
    p, operation = call.parameters, call.operation
    actions = list(S3_ACTIONS.get(operation, [operation]))
    if p.get("VersionId") and operation in S3_VERSIONED_OPERATIONS:
        actions = [name.replace("Object", "ObjectVersion", 1) for name in actions]
    actions += [action for name, action in S3_EXTRA.items() if p.get(name)]
    bucket = f"arn:aws:s3:::{p.get('Bucket', '*')}"
    context = _s3_context(call, actions)
    if operation == "DeleteObjects":
        entries = p["Delete"]["Objects"]
        names = ["s3:DeleteObjectVersion" if entry.get("VersionId") else "s3:DeleteObject" for entry in entries]
        extra = [action for action in actions if action != "DeleteObject"]
        return [
            Check(name, f"{bucket}/{entry['Key']}")
            for action, entry in zip(names, entries, strict=True)
            for name in (action, *(f"s3:{each}" for each in extra))
        ]
    resource = f"{bucket}/{p['Key']}" if p.get("Key") else bucket
    required = [Check(f"s3:{action}", resource, context) for action in actions]
    if source := p.get("CopySource"):
        source = f"{source['Bucket']}/{source['Key']}" if isinstance(source, dict) else str(source).lstrip("/")
        required.append(Check("s3:GetObject", f"arn:aws:s3:::{source.partition('?')[0]}"))
    return required


def _s3_context(call: Call, actions: list[str]) -> dict[str, str]:
    p = call.parameters
    context = {name: str(p[parameter]) for parameter, name in S3_CONTEXT.items() if p.get(parameter)}
    if "ListBucket" in actions or "ListBucketVersions" in actions:
        context["s3:prefix"] = p.get("Prefix") or ""
    hold, lock = p.get("LegalHold") or {}, p.get("Retention") or {}
    if hold.get("Status"):
        context["s3:object-lock-legal-hold"] = str(hold["Status"])
    if lock.get("Mode"):
        context["s3:object-lock-mode"] = str(lock["Mode"])
    until = lock.get("RetainUntilDate") or p.get("ObjectLockRetainUntilDate")
    if until is not None:
        context["s3:object-lock-remaining-retention-days"] = str(call.days_left(until))
    return context


def _dynamodb(call: Call) -> list[Check]:
    p = call.parameters

    def table(name: str, index: str | None = None) -> str:
        full = name if name.startswith("arn:") else call.arn("dynamodb", f"table/{name}")
        return f"{full}/index/{index}" if index else full

    if call.operation == "TransactWriteItems":
        pairs = [(kind, item) for entry in p["TransactItems"] for kind, item in entry.items()]
        names = {
            "Put": "PutItem",
            "Update": "UpdateItem",
            "Delete": "DeleteItem",
            "ConditionCheck": "ConditionCheckItem",
        }
        return [Check(f"dynamodb:{names[kind]}", table(item["TableName"])) for kind, item in pairs]
    if call.operation == "TransactGetItems":
        return [Check("dynamodb:GetItem", table(entry["Get"]["TableName"])) for entry in p["TransactItems"]]
    if call.operation in ("BatchGetItem", "BatchWriteItem"):
        return [Check(f"dynamodb:{call.operation}", table(name)) for name in p["RequestItems"]]
    resource = table(p["TableName"], p.get("IndexName")) if p.get("TableName") else "*"
    return [Check(f"dynamodb:{call.operation}", resource, _leading_key(p))]


def _leading_key(parameters: Mapping[str, Any]) -> dict[str, str]:
    """Return the call's partition key as a condition key, assuming that the attribute is named pk."""
    item = parameters.get("Key") or parameters.get("Item") or {}
    condition = re.match(r"pk = (:\w+)", parameters.get("KeyConditionExpression", ""))
    if condition:
        item = {"pk": parameters["ExpressionAttributeValues"][condition[1]]}
    return {"dynamodb:LeadingKeys": item["pk"]["S"]} if "pk" in item else {}


def _states(call: Call) -> list[Check]:
    p = call.parameters
    resource = p.get("executionArn") or p.get("stateMachineArn") or p.get("activityArn") or "*"
    return [Check(f"states:{call.operation}", resource)]


def _lambda(call: Call) -> list[Check]:
    name = call.parameters.get("FunctionName")
    if not name:
        return [Check(f"lambda:{call.operation}", "*")]
    action = "InvokeFunction" if call.operation == "Invoke" else call.operation
    return [Check(f"lambda:{action}", name if name.startswith("arn:") else call.arn("lambda", f"function:{name}"))]


def _secretsmanager(call: Call) -> list[Check]:
    secret = call.parameters.get("SecretId")
    resource = call.resolve_arn("secretsmanager", secret) if secret else "*"
    return [Check(f"secretsmanager:{call.operation}", resource)]


def _kms(call: Call) -> list[Check]:
    p = call.parameters
    condition_keys = {"SigningAlgorithm": "kms:SigningAlgorithm", "MessageType": "kms:MessageType"}
    context = {key: str(p[name]) for name, key in condition_keys.items() if p.get(name)}
    context |= {f"kms:EncryptionContext:{name}": value for name, value in (p.get("EncryptionContext") or {}).items()}
    return [Check(f"kms:{call.operation}", call.resolve_arn("kms", p["KeyId"]) if p.get("KeyId") else "*", context)]


def _events(call: Call) -> list[Check]:
    if call.operation != "PutEvents":
        return [Check(f"events:{call.operation}", "*")]
    required = []
    for entry in call.parameters["Entries"]:
        bus = entry.get("EventBusName") or "default"
        resource = bus if bus.startswith("arn:") else call.arn("events", f"event-bus/{bus}")
        context = {"events:source": entry.get("Source", ""), "events:detail-type": entry.get("DetailType", "")}
        required.append(Check("events:PutEvents", resource, context))
    return required


def _sns(call: Call) -> list[Check]:
    return [Check(f"sns:{call.operation.removesuffix('Batch')}", call.parameters.get("TopicArn") or "*")]


def _scheduler(call: Call) -> list[Check]:
    p = call.parameters
    group = p.get("GroupName") or "default"
    resource = call.arn("scheduler", f"schedule/{group}/{p['Name']}") if p.get("Name") else "*"
    required = [Check(f"scheduler:{call.operation}", resource)]
    role = (p.get("Target") or {}).get("RoleArn")
    if role:
        required.append(Check("iam:PassRole", role, {"iam:PassedToService": "scheduler.amazonaws.com"}))
    return required


def _cloudformation(call: Call) -> list[Check]:
    stack = call.parameters.get("StackName")
    return [Check(f"cloudformation:{call.operation}", call.resolve_arn("cloudformation", stack) if stack else "*")]


def _ssm(call: Call) -> list[Check]:
    """SendCommand needs permission on the document and on each node. ARNs of AWS documents have no account."""
    p = call.parameters
    if call.operation != "SendCommand":
        resource = "*" if not p.get("Name") else call.arn("ssm", f"parameter/{p['Name'].lstrip('/')}")
        return [Check(f"ssm:{call.operation}", resource)]
    name = p["DocumentName"]
    document = f"arn:aws:ssm:{call.region}::document/{name}" if name.startswith("AWS-") else name
    required = [Check("ssm:SendCommand", document)]
    for instance in p.get("InstanceIds") or ():
        hybrid = instance.startswith("mi-")
        arn = call.arn("ssm", f"managed-instance/{instance}") if hybrid else call.arn("ec2", f"instance/{instance}")
        context = {f"ssm:resourceTag/{tag}": value for tag, value in call.tags(instance).items()}
        required.append(Check("ssm:SendCommand", arn, context))
    return required


CHECKS_BY_SERVICE: dict[str, Callable[[Call], list[Check]]] = {
    "s3": _s3,
    "dynamodb": _dynamodb,
    "stepfunctions": _states,
    "lambda": _lambda,
    "secretsmanager": _secretsmanager,
    "kms": _kms,
    "events": _events,
    "sns": _sns,
    "scheduler": _scheduler,
    "ssm": _ssm,
    "cloudformation": _cloudformation,
}
