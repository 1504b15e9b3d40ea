"""Each role allows only the calls that its function makes."""

import re
from collections.abc import Iterator
from dataclasses import replace
from fnmatch import fnmatchcase
from typing import Any

import pytest

from builders.cases import for_each
from holdfast.adapters.state import items
from holdfast.api.openapi import document
from holdfast.models.cluster import ApiTransport
from holdfast.objects.rules.api_secrets import restore_secrets
from template.handlers import USES
from template.stack import (
    Statement,
    bucket_statements,
    declared_machines,
    denials,
    functions,
    resources,
    stack,
    statements,
    text_of,
)

# Managed policies whose statements are attributed to every role that has them.
SHARED = ("DrillPolicy", "SnapshotsKeyReadPolicy", "SnapshotsKeyUsePolicy", "TellPolicy")

# The roles by which EKS clusters know Holdfast, and the functions that assume them.
EKS_ROLES = {
    "EksBackupRole": {"BackupStarted", "BackupSnapshot"},
    "EksRestoreRole": {"RestoreStarted", "RestorePhase"},
}


def roles_with(policy: str) -> set[str]:
    """Return the roles that have a managed policy unconditionally."""
    expected = {"Ref": policy}
    return {name for name, role in resources("AWS::IAM::Role").items() if expected in role.get("ManagedPolicyArns", ())}


def _by_role() -> Iterator[Statement]:
    for each in statements():
        yield each
        if each.owner in SHARED:
            yield from (replace(each, owner=role) for role in sorted(roles_with(each.owner)))


ALL = list(_by_role())

# The actions that AWS cannot restrict to a resource, by owner, with the reason.
ANY_RESOURCE = {
    "TelemetryPolicy": ("xray:", "X-Ray's write calls have no resource (Service Authorization Reference)"),
    "ClusterAccessPolicy": (
        "ssm:(Get|Cancel|Describe)",
        "a command or listing is not a resource (Service Authorization Reference)",
    ),
    "AuditorPolicy": (
        "cloudformation:ListStacks|ec2:Describe|lambda:GetAccountSettings|.*:List(Schedules|Secrets|StateMachines)",
        "account-wide listings and quotas have no resource (Service Authorization Reference)",
    ),
    "ApiRole": ("states:SendTask", "a task token is not a resource (Service Authorization Reference)"),
    "OperatorPolicy": ("states:SendTaskFailure", "a task token is not a resource (Service Authorization Reference)"),
    "ApproverPolicy": ("states:SendTaskSuccess", "a task token is not a resource (Service Authorization Reference)"),
    "ChatWorkerRole": ("states:SendTask", "a task token is not a resource (Service Authorization Reference)"),
    "VpcPolicy": ("ec2:", "Lambda calls these and requires them on all resources (Lambda developer guide, VPC)"),
    "StateMachineTelemetryPolicy": (
        "logs:|xray:",
        "log deliveries and traces have no resource (Step Functions developer guide)",
    ),
}

# Reading a cluster's credentials and running commands on its nodes. Functions that access clusters share one policy.
REACH = {
    "secretsmanager:GetSecretValue",
    "ssm:CancelCommand",
    "ssm:DescribeInstanceInformation",
    "ssm:GetCommandInvocation",
    "ssm:SendCommand",
}
REACHING = {"BackupCompareRole", "BackupStartedRole", "BackupSnapshotRole", "BackupSecretsRole", "BackupFailedRole"} | {
    "RestoreStartedRole",
    "RestorePhaseRole",
    "RestoreFailedRole",
    "RestoreStoppedRole",
    "ApiReachRole",
    "CopyLogRole",
    "DiagnoseRole",
    "CaptureRole",
}
NOTIFY_ACTIONS = {"events:PutEvents", "sns:Publish"}
REPORT = {"s3:GetObject", "s3:ListBucket", "s3:PutObject", *NOTIFY_ACTIONS}
# KMS actions are omitted, because they follow from the resources used. Every new permission must be reviewed and added
# here.
GRANTED: dict[str, set[str]] = {
    "StartBackupRole": {"dynamodb:GetItem", "dynamodb:Query", "states:StartExecution"},
    "BackupStartedRole": {
        "dynamodb:GetItem",
        "dynamodb:PutItem",
        "dynamodb:Query",
        "dynamodb:UpdateItem",
        "s3:AbortMultipartUpload",
        "s3:GetObject",
        "s3:ListBucket",
        "s3:ListBucketMultipartUploads",
        "s3:PutObject",
    },
    "BackupSnapshotRole": {
        "dynamodb:GetItem",
        "dynamodb:UpdateItem",
        "s3:AbortMultipartUpload",
        "s3:GetObject",
        "s3:ListBucket",
        "s3:ListBucketMultipartUploads",
        "s3:ListMultipartUploadParts",
        "s3:PutObject",
    },
    "BackupSecretsRole": {"dynamodb:GetItem", "dynamodb:UpdateItem", "s3:GetObject", "s3:ListBucket", "s3:PutObject"},
    "BackupSealRole": {"dynamodb:GetItem", "dynamodb:UpdateItem", "s3:GetObject", "s3:ListBucket", "s3:PutObject"},
    "BackupVerifyRole": {
        "dynamodb:GetItem",
        "dynamodb:UpdateItem",
        "s3:AbortMultipartUpload",
        "s3:GetObject",
        "s3:ListBucket",
        "s3:PutObject",
    },
    "BackupLockRole": {
        "dynamodb:GetItem",
        "dynamodb:UpdateItem",
        "s3:GetObjectRetention",
        "s3:ListBucket",
        "s3:PutObjectRetention",
    },
    "BackupCompareRole": {"dynamodb:GetItem", "dynamodb:UpdateItem", "s3:GetObject", "s3:ListBucket", "s3:PutObject"},
    "EvidenceRole": {
        "dynamodb:GetItem",
        "dynamodb:Query",
        "s3:GetObject",
        "s3:GetObjectLegalHold",
        "s3:GetObjectRetention",
        "s3:ListBucket",
        "s3:PutObject",
    },
    "BackupRetainRole": {
        "dynamodb:DeleteItem",
        "dynamodb:GetItem",
        "dynamodb:PutItem",
        "dynamodb:Query",
        "dynamodb:UpdateItem",
        "s3:DeleteObjectVersion",
        "s3:GetObject",
        "s3:GetObjectLegalHold",
        "s3:GetObjectRetention",
        "s3:ListBucket",
        "s3:ListBucketVersions",
        "s3:PutObject",
    },
    "BackupFinishedRole": {
        "dynamodb:Query",
        "dynamodb:DeleteItem",
        "dynamodb:GetItem",
        "dynamodb:UpdateItem",
        "s3:GetObject",
        "s3:ListBucket",
        "s3:PutObject",
        *NOTIFY_ACTIONS,
    },
    "BackupFailedRole": {
        "lambda:InvokeFunction",
        "dynamodb:Query",
        "dynamodb:DeleteItem",
        "dynamodb:GetItem",
        "dynamodb:UpdateItem",
        "s3:AbortMultipartUpload",
        "s3:DeleteObjectVersion",
        "s3:ListBucket",
        "s3:ListBucketMultipartUploads",
        "s3:ListBucketVersions",
        "s3:PutObject",
        *NOTIFY_ACTIONS,
    },
    "ScheduleRole": {"lambda:InvokeFunction"},
    # S3 assumes these roles. Their permissions are in separate policies (tests/template/test_storage.py).
    "SnapshotsReplicationRole": set(),
    "SecretsReplicationRole": set(),
    "RestoreStartedRole": {
        "dynamodb:DeleteItem",
        "dynamodb:GetItem",
        "dynamodb:PutItem",
        "dynamodb:Query",
        "dynamodb:UpdateItem",
        "s3:AbortMultipartUpload",
        "s3:GetObject",
        "s3:ListBucket",
        "s3:ListBucketMultipartUploads",
        "s3:ListMultipartUploadParts",
        "s3:PutObject",
        "states:DescribeExecution",
        "states:GetExecutionHistory",
        "states:StartExecution",
    },
    "RestoreApprovalRole": {
        "s3:PutObject",
        "dynamodb:GetItem",
        "dynamodb:UpdateItem",
        "s3:GetObject",
        "s3:ListBucket",
        *NOTIFY_ACTIONS,
    },
    "RestorePhaseRole": {
        "s3:AbortMultipartUpload",
        "s3:ListBucketMultipartUploads",
        "s3:ListMultipartUploadParts",
        "dynamodb:GetItem",
        "dynamodb:PutItem",
        "dynamodb:UpdateItem",
        "s3:GetObject",
        "s3:ListBucket",
        "s3:PutObject",
    },
    "RestoreReportRole": {
        "dynamodb:DeleteItem",
        "dynamodb:GetItem",
        "dynamodb:UpdateItem",
        "states:DescribeExecution",
        "states:StartExecution",
        *REPORT,
    },
    "RestoreFailedRole": {"dynamodb:GetItem", "s3:GetObject", "s3:ListBucket", "s3:PutObject"},
    "RestoreEndedRole": {
        "dynamodb:DeleteItem",
        "dynamodb:GetItem",
        "dynamodb:PutItem",
        "dynamodb:UpdateItem",
        *REPORT,
    },
    "RestoreStoppedRole": {"dynamodb:DeleteItem", "dynamodb:GetItem", "dynamodb:UpdateItem", *REPORT},
}
COPYING = ("SnapshotsReplicationPolicy", "SecretsReplicationPolicy")
# The signing key is asymmetric, so these policies use it directly rather than through a service.
SIGNING = ("SignPolicy", "CheckSignaturesPolicy")
GRANTED["CaptureRole"] = {
    "dynamodb:GetItem",
    "dynamodb:PutItem",
    "dynamodb:Query",
    "s3:GetObject",
    "s3:ListBucket",
    "s3:PutObject",
    "sns:Publish",
    "states:StartExecution",
}
GRANTED["RollupRole"] = {
    "dynamodb:GetItem",
    "dynamodb:PutItem",
    "s3:DeleteObjectVersion",
    "s3:GetObject",
    "s3:GetObjectLegalHold",
    "s3:GetObjectRetention",
    "s3:ListBucket",
    "s3:ListBucketVersions",
    "s3:PutObject",
    "s3:PutObjectRetention",
}
GRANTED["DrillRole"] = {"dynamodb:GetItem", "s3:GetObject", "s3:ListBucket", "s3:PutObject"}
GRANTED["ScheduleDrillsRole"] = {
    "dynamodb:GetItem",
    "dynamodb:Query",
    "s3:GetObject",
    "s3:ListBucket",
    "states:StartExecution",
}
GRANTED["CheckFreshnessRole"] = {
    "dynamodb:DeleteItem",
    "dynamodb:GetItem",
    "dynamodb:PutItem",
    "dynamodb:Query",
    "s3:GetObject",
    "s3:ListBucket",
    "s3:PutObject",
    *NOTIFY_ACTIONS,
}
GRANTED["ApiRole"] = {
    "dynamodb:GetItem",
    "dynamodb:Query",
    "dynamodb:UpdateItem",
    "lambda:InvokeFunction",
    "s3:GetObject",
    "s3:ListBucket",
    "s3:PutObject",
    "states:DescribeExecution",
    "states:GetExecutionHistory",
    "states:SendTaskFailure",
    "states:SendTaskSuccess",
    "states:StartExecution",
    "states:StopExecution",
    *NOTIFY_ACTIONS,
}
GRANTED["ApiObjectsRole"] = {"dynamodb:GetItem", "s3:GetObject", "s3:ListBucket", "s3:PutObject"}
GRANTED["CopyLogRole"] = {
    "dynamodb:GetItem",
    "s3:AbortMultipartUpload",
    "s3:GetObject",
    "s3:ListBucket",
    "s3:ListBucketMultipartUploads",
    "s3:ListMultipartUploadParts",
    "s3:PutObject",
}
GRANTED["DiagnoseRole"] = {"dynamodb:GetItem", "dynamodb:Query", "s3:GetObject", "s3:ListBucket", "s3:PutObject"}
GRANTED["ApiReachRole"] = {
    "dynamodb:GetItem",
    "dynamodb:Query",
    "s3:GetObject",
    "s3:GetObjectLegalHold",
    "s3:GetObjectRetention",
    "s3:ListBucket",
    "s3:PutObject",
    "s3:PutObjectLegalHold",
}
# The policies for people, and the role that they assume in an emergency.
PEOPLE: dict[str, set[str]] = {
    "AuditorPolicy": {
        "lambda:InvokeFunction",
        "cloudformation:DescribeStackEvents",
        "cloudformation:DescribeStacks",
        "cloudformation:ListStackResources",
        "cloudformation:ListStacks",
        "secretsmanager:ListSecrets",
        "states:DescribeStateMachine",
        "states:DescribeStateMachineForExecution",
        "states:ListExecutions",
        "states:ListStateMachines",
        "cloudwatch:DescribeAlarms",
        "dynamodb:GetItem",
        "dynamodb:Query",
        "ec2:DescribeRouteTables",
        "ec2:DescribeSubnets",
        "ec2:DescribeVpcEndpoints",
        "lambda:GetAccountSettings",
        "s3:GetBucketPolicy",
        "s3:GetBucketVersioning",
        "s3:GetObject",
        "s3:GetObjectLegalHold",
        "s3:GetObjectRetention",
        "s3:ListBucket",
        "scheduler:GetSchedule",
        "scheduler:ListSchedules",
        "sns:ListSubscriptionsByTopic",
        "states:DescribeExecution",
        "states:GetExecutionHistory",
    },
    "OperatorPolicy": {
        "cloudformation:DescribeStacks",
        "lambda:InvokeFunction",
        "dynamodb:UpdateItem",
        "s3:GetObject",
        "s3:PutObject",
        "s3:PutObjectLegalHold",
        "states:SendTaskFailure",
        "states:StartExecution",
        "states:StopExecution",
    },
    "ImporterPolicy": {"s3:AbortMultipartUpload", "s3:GetObject", "s3:PutObject"},
    "RegistrarPolicy": {
        "dynamodb:DeleteItem",
        "dynamodb:PutItem",
        "iam:PassRole",
        "s3:PutObject",
        "scheduler:CreateSchedule",
        "scheduler:DeleteSchedule",
        "scheduler:UpdateSchedule",
    },
    "ReviewerPolicy": {"s3:PutObject"},
    "ApproverPolicy": {"states:SendTaskSuccess"},
    "ObjectReaderPolicy": {"lambda:InvokeFunction", "s3:GetObject"},
    "SecretRevealPolicy": {"s3:PutObject"},
    "ApiCallerPolicy": {"execute-api:Invoke"},
    "BreakGlassRole": {
        "cloudformation:DescribeStacks",
        "dynamodb:DeleteItem",
        "dynamodb:GetItem",
        "dynamodb:PutItem",
        "dynamodb:Query",
        "dynamodb:UpdateItem",
        "s3:BypassGovernanceRetention",
        "s3:DeleteBucketPolicy",
        "s3:DeleteObject",
        "s3:DeleteObjectVersion",
        "s3:GetBucketObjectLockConfiguration",
        "s3:GetBucketPolicy",
        "s3:GetLifecycleConfiguration",
        "s3:GetObject",
        "s3:GetObjectLegalHold",
        "s3:GetObjectRetention",
        "s3:GetObjectVersion",
        "s3:ListBucket",
        "s3:ListBucketVersions",
        "s3:PutBucketObjectLockConfiguration",
        "s3:PutBucketPolicy",
        "s3:PutLifecycleConfiguration",
        "s3:PutObject",
        "s3:PutObjectLegalHold",
        "s3:PutObjectRetention",
    },
}
NOTIFY = {"NotifySlackRole": "SlackSecret", "NotifyWebhookRole": "WebhookSecret"}
GRANTED |= {role: {"secretsmanager:GetSecretValue"} for role in NOTIFY}
# Each of these roles reads only the secret that its parameter names.
ONE_SECRET = NOTIFY | {"ChatEndpointRole": "ChatSecret", "ChatWorkerRole": "ChatSecret"}
GRANTED["ChatEndpointRole"] = {"lambda:InvokeFunction", "secretsmanager:GetSecretValue"}
GRANTED["ChatWorkerRole"] = {
    "lambda:InvokeFunction",
    "dynamodb:DeleteItem",
    "dynamodb:GetItem",
    "dynamodb:PutItem",
    "dynamodb:Query",
    "dynamodb:UpdateItem",
    "s3:GetObject",
    "s3:ListBucket",
    "s3:PutObject",
    "secretsmanager:GetSecretValue",
    "states:DescribeExecution",
    "states:GetExecutionHistory",
    "states:SendTaskFailure",
    "states:SendTaskSuccess",
    "states:StartExecution",
    *NOTIFY_ACTIONS,
}
GRANTED["AmazonQAnswerRole"] = {
    "dynamodb:GetItem",
    "dynamodb:Query",
    "s3:GetObject",
    "s3:ListBucket",
    "states:DescribeExecution",
    "states:GetExecutionHistory",
    "states:StartExecution",
}
GRANTED["NotifyAmazonQRole"] = {"sns:Publish"}
# Its only permissions are in its guardrail policy, which has its own test.
GRANTED["AmazonQChannelRole"] = set()
MACHINES = {"StateMachineRole", "RestoreStateMachineRole", "PhaseStateMachineRole", "DrillStateMachineRole"}


DELETING = ("BackupRetainRole", "BackupFailedRole")
JSON = ("manifest.json", "manifest.sig", "verified.json", "damaged.json")
SNAPSHOTS = ["${SnapshotsBucket.Arn}/*/snapshot.db.zst", "${SnapshotsBucket.Arn}/*/snapshot.db.gz"]
SIGNATURE = "${SnapshotsBucket.Arn}/*/manifest.sig"
SECRETS = ["${SecretsBucket.Arn}/*/bundle.tar", "${SecretsBucket.Arn}/*/certificates.pem"]


def names(letter: str) -> str:
    """Return the ARN pattern of the catalogue entries for backups in one state."""
    return f"${{SnapshotsBucket.Arn}}/*/catalog/*.{letter}.*"


def resources_of(owner: str, action: str) -> list[str]:
    """Return the resources on which `owner` may perform `action`, as text."""
    return [
        text_of(resource)
        for statement in ALL
        for resource in statement.resources
        if statement.owner == owner and action in statement.actions
    ]


@for_each(ALL)
def test_no_action_has_a_wildcard(statement: Statement) -> None:
    assert not [action for action in statement.actions if "*" in action]


@for_each(ALL)
def test_wildcard_resource_is_used_only_where_aws_requires_it(statement: Statement) -> None:
    if "*" in statement.resources:
        pattern, reason = ANY_RESOURCE.get(statement.owner, ("(?!)", "none"))
        assert all(re.match(pattern, action) for action in statement.actions), f"known reason: {reason}"


def test_every_listed_reason_is_still_needed() -> None:
    assert {statement.owner for statement in ALL if "*" in statement.resources} == set(ANY_RESOURCE)


@pytest.mark.parametrize("owner", sorted({**GRANTED, **PEOPLE}))
def test_role_allows_exactly_the_listed_actions(owner: str) -> None:
    found = {action for statement in ALL if statement.owner == owner for action in statement.actions}
    assert {action for action in found if not action.startswith("kms:")} == {**GRANTED, **PEOPLE}[owner]


def test_every_role_and_policy_is_covered_by_these_tests() -> None:
    assert set(resources("AWS::IAM::Role")) == {
        *GRANTED,
        *MACHINES,
        *EKS_ROLES,
        "FleetStateMachineRole",
        "BreakGlassRole",
    }
    shared = {
        "AmazonQGuardrail",
        "TelemetryPolicy",
        "StateMachineTelemetryPolicy",
        "VpcPolicy",
        "ClusterAccessPolicy",
        "NoRestoreTokenPolicy",
        "ReadTimelinesPolicy",
        *SHARED,
        *SIGNING,
        *STORES,
        *COPYING,
    }
    assert set(resources("AWS::IAM::ManagedPolicy")) == {*PEOPLE, *shared} - {"BreakGlassRole"}


def test_no_role_exceeds_the_quota_of_managed_policies() -> None:
    """The default quota is ten (IAM user guide, "IAM and AWS STS quotas")."""
    counts = {name: len(role.get("ManagedPolicyArns", ())) for name, role in resources("AWS::IAM::Role").items()}
    assert {name: count for name, count in counts.items() if count > 10} == {}


def test_only_the_two_cleanup_functions_share_a_role() -> None:
    users: dict[str, set[str]] = {}
    for name, function in functions().items():
        users.setdefault(function.role, set()).add(name)
    shared = {role: names for role, names in users.items() if len(names) > 1}
    assert shared == {"BackupFailedRole": {"backup_failed", "backup_stopped"}}


def test_only_retention_cleanup_and_break_glass_can_delete() -> None:
    deleting = {each.owner for each in ALL for action in each.actions if action.startswith("s3:Delete")}
    assert deleting == {*DELETING, "BreakGlassRole", "RollupRole"}
    assert resources_of("RollupRole", "s3:DeleteObjectVersion") == [
        "${SnapshotsBucket.Arn}/*/log/*.segment",
        "${SnapshotsBucket.Arn}/*/log/*.upload",
        "${SnapshotsBucket.Arn}/*/log/*.damaged",
    ]


def owners_of(action: str, key: str) -> set[str]:
    arn = f"${{SnapshotsBucket.Arn}}/{key}"
    return {each.owner for each in ALL if any(fnmatchcase(arn, found) for found in resources_of(each.owner, action))}


def test_each_kind_of_log_file_has_one_writer() -> None:
    writers = {name: owners_of("s3:PutObject", f"prod/log/t/f.{name}") for name in ("segment", "rollup", "rollup.sig")}
    assert writers == {"segment": {"CaptureRole"}, "rollup": {"RollupRole"}, "rollup.sig": {"RollupRole"}}


def test_only_the_rollup_records_timelines_and_only_retention_trims_them() -> None:
    assert owners_of("s3:PutObject", "prod/timelines.json") == {"RollupRole"}
    assert owners_of("s3:PutObject", "prod/trimmed.json") == {"BackupRetainRole", "BreakGlassRole"}


@pytest.mark.parametrize("name", ["segment", "rollup", "rollup.sig"])
def test_people_read_the_log_exactly_if_they_read_snapshots(name: str) -> None:
    people = {*PEOPLE, "DrillPolicy"}
    readers = owners_of("s3:GetObject", "prod/backup/snapshot.db.zst")
    assert owners_of("s3:GetObject", f"prod/log/t/f.{name}") & people == readers & people


def test_roles_that_delete_cannot_write_backups() -> None:
    putting = {resource for role in DELETING for resource in resources_of(role, "s3:PutObject")}
    assert putting == {
        "${SnapshotsBucket.Arn}/*/runs/*/report.json",
        "${SnapshotsBucket.Arn}/*/trimmed.json",
        "${SnapshotsBucket.Arn}/_evidence/removals/*.json",
    }


UPLOADS = ["${SnapshotsBucket.Arn}/*/imports/*.import", "${SecretsBucket.Arn}/*/imports/*.import"]


def test_only_importers_upload_files_and_they_write_nothing_else() -> None:
    assert owners_of("s3:PutObject", "prod/imports/run.import") == {"ImporterPolicy"}
    assert resources_of("ImporterPolicy", "s3:PutObject") == UPLOADS


def test_the_clean_up_cannot_touch_a_manifest() -> None:
    role = "BackupFailedRole"
    urls = "${SnapshotsBucket.Arn}/*/runs/*/upload.txt"
    assert resources_of(role, "s3:DeleteObjectVersion") == [*SNAPSHOTS, SIGNATURE, urls, *SECRETS, *UPLOADS]
    assert resources_of(role, "s3:PutObject") == ["${SnapshotsBucket.Arn}/*/runs/*/report.json"]


MARKING_DAMAGE = {"BackupVerifyRole", "CheckFreshnessRole", "DrillRole", "RestorePhaseRole", "RestoreStartedRole"}
DAMAGE_MARKS = ("${SnapshotsBucket.Arn}/*/damaged.json", "${SnapshotsBucket.Arn}/*/catalog/*.d.*")


def test_each_backup_file_has_only_its_intended_writers() -> None:
    putting = {
        name: {each.owner for each in ALL if "s3:PutObject" in each.actions and _covers(each, name)}
        for name in (*JSON, "snapshot.db.zst", "snapshot.db.gz", "bundle.tar")
    }
    assert putting == {
        "manifest.json": {"BackupSealRole", "RestorePhaseRole", "RestoreStartedRole"},
        "manifest.sig": {"BackupSealRole", "RestorePhaseRole", "RestoreStartedRole"},
        "verified.json": {"BackupVerifyRole"},
        "damaged.json": {*MARKING_DAMAGE, "DrillPolicy", "BreakGlassRole"},
        "snapshot.db.zst": {"BackupSnapshotRole", "RestorePhaseRole", "RestoreStartedRole"},
        "snapshot.db.gz": {"BackupSnapshotRole", "RestorePhaseRole", "RestoreStartedRole"},
        "bundle.tar": {"BackupSecretsRole", "RestorePhaseRole"},
    }


def test_catalogue_entries_have_their_intended_writers_and_no_function_removes_a_hold() -> None:
    writers = {
        letter: {owner for owner in GRANTED if names(letter) in resources_of(owner, "s3:PutObject")}
        for letter in ("s", "v", "d")
    }
    assert writers == {
        "s": {"BackupSealRole", "RestorePhaseRole", "RestoreStartedRole"},
        "v": {"BackupVerifyRole"},
        "d": MARKING_DAMAGE,
    }
    removing = [each for each in resources_of("BackupRetainRole", "s3:DeleteObjectVersion") if "/catalog/" in each]
    assert removing == [*(names(letter) for letter in "svd"), "${SnapshotsBucket.Arn}/*/catalog/*.accept"]
    assert not [
        each for owner in GRANTED for each in resources_of(owner, "s3:DeleteObjectVersion") if each.endswith(".hold")
    ]
    assert resources_of("ApiReachRole", "s3:PutObject") == [
        "${SnapshotsBucket.Arn}/*/catalog/*.hold",
        "${SnapshotsBucket.Arn}/*/held.json",
    ]
    assert owners_of("s3:DeleteObjectVersion", "prod/backup/held.json") == {"BreakGlassRole"}
    others = GRANTED.keys() - {"ApiReachRole"}
    assert not [
        each for owner in others for each in resources_of(owner, "s3:PutObject") if each.endswith(("/*", ".hold"))
    ]


def _covers(statement: Statement, name: str) -> bool:
    return any(text_of(resource).endswith((f"/{name}", ".Arn}/*")) for resource in statement.resources)


def test_only_functions_that_access_clusters_can_read_holdfasts_credentials() -> None:
    found = {action for each in ALL if each.owner == "ClusterAccessPolicy" for action in each.actions}
    assert {action for action in found if not action.startswith("kms:")} == {*REACH, "sts:AssumeRole"}
    assert resources_of("ClusterAccessPolicy", "sts:AssumeRole") == ["NodeRoleArns"]
    assert roles_with("ClusterAccessPolicy") == REACHING
    assert {each.owner for each in ALL if REACH & set(each.actions)} - {*STORES, *ONE_SECRET} == {"ClusterAccessPolicy"}
    (secret,) = resources_of("ClusterAccessPolicy", "secretsmanager:GetSecretValue")
    assert secret.endswith(":secret:holdfast/*")


def test_only_functions_of_restores_can_read_the_token_for_restores() -> None:
    assert roles_with("NoRestoreTokenPolicy") == {role for role in REACHING if not role.startswith("Restore")}
    (denial,) = (each for each in denials() if each.owner == "NoRestoreTokenPolicy")
    assert (denial.actions, denial.condition) == (("secretsmanager:GetSecretValue",), {})
    pattern = text_of(denial.resources[0]).partition(":secret:")[2]
    backups = "holdfast/shop/backup"
    names = (*restore_secrets("shop", ApiTransport(kind="api", credentials=backups)), backups)
    assert [fnmatchcase(f"{name}-a1B2c3", pattern) for name in names] == [True, False, False]


STORES = {
    "StoreCredentialsPolicy": ("HasStoreCredentials", "secretsmanager:GetSecretValue"),
    "SecretsStoreCredentialsPolicy": ("HasStoreCredentials", "secretsmanager:GetSecretValue"),
    "StoreRolesPolicy": ("HasStoreRoles", "sts:AssumeRole"),
    "SecretsStoreRolesPolicy": ("HasSecretsStoreRoles", "sts:AssumeRole"),
}


@pytest.mark.parametrize("policy", STORES)
def test_other_stores_are_reached_only_where_the_installation_allows_it(policy: str) -> None:
    condition, action = STORES[policy]
    assert stack()["Resources"][policy]["Condition"] == condition
    found = {each for statement in ALL if statement.owner == policy for each in statement.actions}
    assert {each for each in found if not each.startswith("kms:")} == {action}


def test_store_keys_and_roles_are_separate_for_snapshots_and_secrets() -> None:
    secret = "arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:"
    assert resources_of("StoreCredentialsPolicy", "secretsmanager:GetSecretValue") == [f"{secret}holdfast-store/*"]
    assert resources_of("SecretsStoreCredentialsPolicy", "secretsmanager:GetSecretValue") == [
        f"{secret}holdfast-store-secrets/*"
    ]
    assert resources_of("StoreRolesPolicy", "sts:AssumeRole") == ["StoreRoleArns"]
    assert resources_of("SecretsStoreRolesPolicy", "sts:AssumeRole") == ["SecretsStoreRoleArns"]


# Services that access objects in the snapshots bucket, or in a cluster's own store.
OBJECTS = {"reader", "writer", "remover", "grants", "locks"}


@pytest.mark.parametrize("name", sorted(functions()))
def test_function_has_store_policies_only_for_the_buckets_that_it_uses(name: str) -> None:
    """This relies on USES in handlers.py, which another test compares with the services that are actually used."""
    role = resources("AWS::IAM::Role")[functions()[name].role]
    attached = [each["Fn::If"] for each in role.get("ManagedPolicyArns", ()) if "Fn::If" in each]
    found = {policy["Ref"]: condition for condition, policy, _ in attached if policy["Ref"] in STORES}
    expected: set[str] = set()
    if USES[name] & OBJECTS:
        expected |= {"StoreCredentialsPolicy", "StoreRolesPolicy"}
    if any(each.startswith("secrets_") for each in USES[name]):
        expected |= {"SecretsStoreCredentialsPolicy", "SecretsStoreRolesPolicy"}
    assert found == {policy: STORES[policy][0] for policy in expected}


@pytest.mark.parametrize("name", sorted(name for name, used in USES.items() if used & OBJECTS))
def test_function_that_accesses_objects_can_look_up_the_clusters_store(name: str) -> None:
    assert "dynamodb:GetItem" in GRANTED[functions()[name].role]
    assert "HOLDFAST_TABLE" in functions()[name].environment


def test_commands_run_only_on_tagged_nodes_and_with_one_document() -> None:
    sending = [each for each in ALL if "ssm:SendCommand" in each.actions]
    on_nodes = [each for each in sending if each.condition]
    assert [text_of(resource) for each in sending if not each.condition for resource in each.resources] == [
        "arn:${AWS::Partition}:ssm:${AWS::Region}::document/AWS-RunShellScript"
    ]
    values = ["node", {"Ref": "AWS::StackName"}]
    assert [each.condition for each in on_nodes] == [{"StringEquals": {"ssm:resourceTag/holdfast": values}}]


def test_every_role_gets_the_permissions_boundary() -> None:
    boundary = {"Fn::If": ["HasBoundary", {"Ref": "PermissionsBoundary"}, {"Ref": "AWS::NoValue"}]}
    roles = resources("AWS::IAM::Role")
    assert [name for name, role in roles.items() if role.get("PermissionsBoundary") != boundary] == []
    # SAM would generate a role without the boundary for each of these.
    assert all("Role" in each.properties for each in functions().values())
    assert all("Role" in each and "Events" not in each for each in declared_machines().values())


def test_only_restores_and_drills_read_a_secrets_bundle() -> None:
    """A presigned URL has the permissions of its signer."""
    reading = {
        (each.owner, text_of(resource))
        for each in ALL
        for resource in each.resources
        if "SecretsBucket" in text_of(resource) and "s3:GetObject" in each.actions
    }
    assert reading == {
        ("BackupSecretsRole", "${SecretsBucket.Arn}/*/certificates.pem"),
        ("BackupSecretsRole", "${SecretsBucket.Arn}/*/imports/*.import"),
        ("DrillRole", "${SecretsBucket.Arn}/*/bundle.tar"),
        ("RestorePhaseRole", "${SecretsBucket.Arn}/*/bundle.tar"),
        ("RestorePhaseRole", "${SecretsBucket.Arn}/*/certificates.pem"),
        ("RestorePhaseRole", "${SecretsBucket.Arn}/*/runs/*/overwritten/*.objects"),
        ("BreakGlassRole", "${SecretsBucket.Arn}/*"),
    }


def test_only_an_approved_restore_writes_to_both_buckets() -> None:
    """Copies of overwritten objects and uploads for imports do not count, because they are part of no backup."""
    writing = {
        (each.owner, text_of(resource).partition(".")[0])
        for each in ALL
        for resource in each.resources
        if "s3:PutObject" in each.actions and not text_of(resource).endswith(("/overwritten/*.objects", ".import"))
    }
    owners = {bucket: {owner for owner, prefix in writing if prefix == bucket} for _, bucket in writing}
    assert owners["${SecretsBucket"] == {"BackupSecretsRole", "RestorePhaseRole"}
    assert "BackupSecretsRole" not in owners["${SnapshotsBucket"]


# The bucket that each key encrypts. With an S3 bucket key, the encryption context is the bucket's ARN.
THROUGH_S3 = {"SnapshotsKey": "SnapshotsBucket", "SecretsKey": "SecretsBucket"}


FOR_SNAPSHOT_KEYS = {"StringEquals": {"kms:EncryptionContext:holdfast:purpose": "snapshot-key"}}


def test_one_role_generates_a_snapshots_key_and_another_unwraps_it() -> None:
    assert [(each.owner, each.actions) for each in ALL if each.condition == FOR_SNAPSHOT_KEYS] == [
        ("BackupSnapshotRole", ("kms:GenerateDataKey",)),
        ("BackupSecretsRole", ("kms:Decrypt",)),
    ]


def test_keys_are_used_only_through_their_service_and_for_our_resources() -> None:
    for statement in (each for each in ALL if each.condition != FOR_SNAPSHOT_KEYS):
        if statement.owner not in COPYING and {"kms:Decrypt", "kms:GenerateDataKey"} & set(statement.actions):
            assert statement.condition == _use_of(statement), statement.owner


def _use_of(statement: Statement) -> dict[str, Any]:
    def through(service: str) -> dict[str, Any]:
        return {"kms:ViaService": {"Fn::Sub": f"{service}.${{AWS::Region}}.amazonaws.com"}}

    (key,) = statement.resources
    name = key["Fn::GetAtt"][0]
    if name == "SecretsKey" and (secrets := resources_of(statement.owner, "secretsmanager:GetSecretValue")):
        secret = {"Fn::Sub": secrets[0]}
        return {
            "StringEquals": through("secretsmanager"),
            "StringLike": {"kms:EncryptionContext:SecretARN": secret},
        }
    if name == "TopicKey":
        return {"StringEquals": through("sns")}
    return {
        "StringEquals": {
            **through("s3"),
            "kms:EncryptionContext:aws:s3:arn": {"Fn::GetAtt": [THROUGH_S3[name], "Arn"]},
        }
    }


@pytest.mark.parametrize("bucket", ["SnapshotsBucket", "SecretsBucket"])
def test_both_buckets_encrypt_with_a_bucket_key(bucket: str) -> None:
    """Without one, S3 would use each object's ARN as the encryption context, and no role could use the key."""
    (rule,) = resources("AWS::S3::Bucket")[bucket]["BucketEncryption"]["ServerSideEncryptionConfiguration"]
    assert rule["BucketKeyEnabled"] is True


@pytest.mark.parametrize("owner", COPYING)
def test_replication_uses_both_keys_only_through_s3(owner: str) -> None:
    kind = owner.removesuffix("ReplicationPolicy")
    used = {
        text_of(each.resources[0]): each.condition
        for each in ALL
        if each.owner == owner and any(action.startswith("kms:") for action in each.actions)
    }
    assert used == {
        f"{kind}Key.Arn": {
            "StringEquals": {
                "kms:ViaService": {"Fn::Sub": "s3.${AWS::Region}.amazonaws.com"},
                "kms:EncryptionContext:aws:s3:arn": {"Fn::GetAtt": [f"{kind}Bucket", "Arn"]},
            }
        },
        # The replica's key may be in another region.
        f"Replica{kind}KeyArn": {"StringLike": {"kms:ViaService": "s3.*.amazonaws.com"}},
    }


def test_only_sealing_drill_and_evidence_roles_can_sign_and_only_digests() -> None:
    (signs,) = [each for each in ALL if "kms:Sign" in each.actions]
    assert signs.owner == "SignPolicy"
    assert signs.condition == {"StringEquals": {"kms:SigningAlgorithm": "ECDSA_SHA_256", "kms:MessageType": "DIGEST"}}
    assert attached("SignPolicy") == {
        "BackupSealRole",
        "DrillRole",
        "EvidenceRole",
        "RestorePhaseRole",
        "RestoreStartedRole",
        "RollupRole",
    }


def test_verifiers_can_only_read_the_public_key() -> None:
    readers = [each for each in ALL if "kms:GetPublicKey" in each.actions]
    assert [(each.owner, each.actions) for each in readers] == [
        (owner, ("kms:GetPublicKey",)) for owner in ("CheckSignaturesPolicy", "AuditorPolicy")
    ]
    assert attached("CheckSignaturesPolicy") == {
        "CaptureRole",
        "ApiObjectsRole",
        "ApiReachRole",
        "DiagnoseRole",
        "BackupCompareRole",
        "BackupSealRole",
        "BackupSnapshotRole",
        "BackupStartedRole",
        "BackupVerifyRole",
        "BreakGlassRole",
        "DrillRole",
        "EvidenceRole",
        "RestorePhaseRole",
        "RestoreStartedRole",
        "RollupRole",
    }


def test_only_signature_policies_and_auditors_use_the_signing_key() -> None:
    users = {each.owner for each in ALL if any("SigningKey" in str(resource) for resource in each.resources)}
    assert users == {*SIGNING, "AuditorPolicy"}


def attached(policy: str) -> set[str]:
    """Return the roles that have a managed policy when signing is enabled."""
    expected = {"Fn::If": ["Signs", {"Ref": policy}, {"Ref": "AWS::NoValue"}]}
    return {name for name, role in resources("AWS::IAM::Role").items() if expected in role.get("ManagedPolicyArns", ())}


def test_roles_that_read_or_write_objects_can_use_the_key() -> None:
    for role in GRANTED:
        kms = {action for each in ALL if each.owner == role for action in each.actions if action.startswith("kms:")}
        if "s3:PutObject" in GRANTED[role]:
            assert {"kms:GenerateDataKey", "kms:Decrypt"} <= kms, role  # a bucket key may need both
        if "s3:GetObject" in GRANTED[role]:
            assert "kms:Decrypt" in kms, role


def test_the_scheduler_may_start_backups_for_this_stack_only() -> None:
    role: dict[str, Any] = resources("AWS::IAM::Role")["ScheduleRole"]
    (trust,) = role["AssumeRolePolicyDocument"]["Statement"]
    assert trust["Principal"] == {"Service": "scheduler.amazonaws.com"}
    assert set(trust["Condition"]["StringEquals"]) == {"aws:SourceAccount", "aws:SourceArn"}
    assert resources_of("ScheduleRole", "lambda:InvokeFunction") == [
        "StartBackupFunction.Arn",
        "CaptureFunction.Arn",
        "RollupFunction.Arn",
    ]


@pytest.mark.parametrize("name", ["backup", "restore", "phase"])
def test_a_state_machine_may_invoke_its_own_functions_only(name: str) -> None:
    declared = declared_machines()[name]
    expected = {f"{each}.Arn" for each in declared["DefinitionSubstitutions"] if each != "PhaseStateMachine"}
    assert set(resources_of(declared["Role"]["Fn::GetAtt"][0], "lambda:InvokeFunction")) == expected


def test_a_restore_may_start_and_stop_its_phases_and_no_other_execution() -> None:
    """startExecution.sync needs these (Step Functions guide, "Manage AWS Step Functions executions")."""
    arn = "arn:${AWS::Partition}:%s:${AWS::Region}:${AWS::AccountId}:%s"
    executions = arn % ("states", "execution:${PhaseStateMachine.Name}:*")
    rule = arn % ("events", "rule/StepFunctionsGetEventsForStepFunctionsExecutionRule")
    found = {
        action: [text_of(resource) for resource in each.resources]
        for each in ALL
        if each.owner in MACHINES
        for action in each.actions
        if action.startswith(("states:", "events:"))
    }
    assert found == {
        "states:StartExecution": ["PhaseStateMachine"],
        "states:DescribeExecution": [executions],
        "states:StopExecution": [executions],
        "events:DescribeRule": [rule],
        "events:PutRule": [rule],
        "events:PutTargets": [rule],
    }
    stopping = {each.owner for each in ALL if "states:StopExecution" in each.actions}
    assert stopping == {"ApiRole", "FleetStateMachineRole", "RestoreStateMachineRole", "OperatorPolicy"}


def test_only_the_api_the_chat_and_people_can_answer_an_approval_request() -> None:
    """The API and the chat act on behalf of their callers (restore/authorized.py).

    The CLI calls Step Functions directly, with the caller's own permissions.
    """
    senders = {each.owner for each in ALL for action in each.actions if action.startswith("states:SendTask")}
    assert senders == {"ApiRole", "ChatWorkerRole", "OperatorPolicy", "ApproverPolicy"}


def test_chat_endpoint_can_invoke_only_its_worker() -> None:
    assert resources_of("ChatEndpointRole", "lambda:InvokeFunction") == ["ChatWorkerFunction.Arn"]


def test_chat_worker_writes_only_notes_and_decisions_to_the_table() -> None:
    written = {
        action: each.condition
        for each in ALL
        if each.owner == "ChatWorkerRole"
        for action in each.actions
        if action in ("dynamodb:DeleteItem", "dynamodb:PutItem", "dynamodb:UpdateItem")
    }
    notes = {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": [items.CHAT]}}
    decisions = {"ForAllValues:StringLike": {"dynamodb:LeadingKeys": ["DECIDED#*"]}}
    assert written == {"dynamodb:DeleteItem": notes, "dynamodb:PutItem": notes, "dynamodb:UpdateItem": decisions}


@pytest.mark.parametrize("name", ["ChatApi", "ChatEndpointFunction", "ChatWorkerFunction", "ChatFailedAlarm"])
def test_chat_resources_exist_only_with_an_app_secret(name: str) -> None:
    assert stack()["Resources"][name]["Condition"] == "HasChat"
    assert stack()["Conditions"]["HasChat"] == {"Fn::Not": [{"Fn::Equals": [{"Ref": "ChatSecret"}, ""]}]}


def test_amazon_q_may_call_one_function_and_nothing_else() -> None:
    """One policy serves as both role and guardrail. Without a guardrail, AWS would default to administrator access."""
    guardrail = {"Ref": "AmazonQGuardrail"}
    (only,) = [each for each in ALL if each.owner == "AmazonQGuardrail"]
    assert (only.actions, [text_of(each) for each in only.resources]) == (
        ("lambda:InvokeFunction",),
        ["AmazonQAnswerFunction.Arn"],
    )
    role = resources("AWS::IAM::Role")["AmazonQChannelRole"]
    assert (role["ManagedPolicyArns"], "Policies" in role) == ([guardrail], False)
    for kind in ("MicrosoftTeamsChannelConfiguration", "SlackChannelConfiguration"):
        (channel,) = resources(f"AWS::Chatbot::{kind}").values()
        assert channel["GuardrailPolicies"] == [guardrail]
        assert channel["IamRoleArn"] == {"Fn::GetAtt": ["AmazonQChannelRole", "Arn"]}


def test_amazon_q_can_start_backups_but_cannot_restore_or_write() -> None:
    assert resources_of("AmazonQAnswerRole", "states:StartExecution") == ["StateMachine", "DrillStateMachine"]
    reading = {"GetItem", "Query", "GetObject", "ListBucket", "DescribeExecution", "GetExecutionHistory"}
    assert {action.partition(":")[2] for action in GRANTED["AmazonQAnswerRole"]} - reading == {"StartExecution"}


def test_with_four_eyes_no_policy_can_both_request_and_approve() -> None:
    route = "arn:${AWS::Partition}:execute-api:${AWS::Region}:${AWS::AccountId}:${Api}/v1/POST/clusters/*/"
    starts = ("restores", "members/*/replacement", "certificate-requests/approval")
    of_people = (each for each in denials() if each.owner in PEOPLE)
    assert [(each.owner, each.actions, [text_of(one) for one in each.resources]) for each in of_people] == [
        ("OperatorPolicy", ("states:SendTaskSuccess",), ["*"]),
        ("OperatorPolicy", ("execute-api:Invoke",), [f"{route}restores/*/approval"]),
        ("ApproverPolicy", ("states:StartExecution",), ["RestoreStateMachine"]),
        ("ApproverPolicy", ("execute-api:Invoke",), [f"{route}{each}" for each in starts]),
    ]


def test_every_route_that_requests_a_run_for_approval_is_denied_to_approvers() -> None:
    """Every new restore route must be classified as either requesting or approving."""
    denied = {text_of(each).partition("/POST")[2].replace("*", "{}") for one in denials() for each in one.resources} - {
        ""
    }
    routes = {
        re.sub(r"\{\w+\}", "{}", path)
        for path, methods in document()["paths"].items()
        if "restores" in methods.get("post", {}).get("tags", ())
    }
    assert routes - denied == {"/clusters/{}/restores/{}/abort", "/clusters/{}/restores/{}/resume"}
    assert denied <= routes


@pytest.mark.parametrize("owner", ["AuditorPolicy", "BreakGlassRole"])
def test_cli_users_can_describe_the_stack_by_name(owner: str) -> None:
    """DescribeStacks may be authorized against `stack/NAME/*`, which the stack's own ARN does not match."""
    (arn,) = resources_of(owner, "cloudformation:DescribeStacks")
    assert arn.endswith(":stack/${AWS::StackName}/*")


def test_auditor_cannot_read_snapshots_or_presigned_urls() -> None:
    assert resources_of("AuditorPolicy", "s3:GetObject") == [
        "${SnapshotsBucket.Arn}/*/*.json",
        "${SnapshotsBucket.Arn}/*/manifest.sig",
        "${SnapshotsBucket.Arn}/*/runbook.md",
        "${SnapshotsBucket.Arn}/*/functions.sh",
        "${SnapshotsBucket.Arn}/*/objects.history",
        "${SnapshotsBucket.Arn}/*/catalog/*.hold",
        "${SnapshotsBucket.Arn}/_evidence/reports/*.html",
    ]


def test_restore_writes_only_run_files_markers_and_its_emergency_backup() -> None:
    markers = {*DAMAGE_MARKS, "${SnapshotsBucket.Arn}/*/catalog/*.restored.*"}
    putting = {
        owner: set(resources_of(owner, "s3:PutObject")) - markers for owner in GRANTED if owner.startswith("Restore")
    }
    runs = "${SnapshotsBucket.Arn}/*/runs/*/"
    sealing = {"${SnapshotsBucket.Arn}/*/manifest.json", SIGNATURE, names("s")}
    files = ("members.json", "outvoted.json", "disputed.json")
    indexed = (f"catalog/*.v.{name}" for name in ("members-differ", "outvoted", "disputed"))
    member_doubts = {f"${{SnapshotsBucket.Arn}}/*/{name}" for name in (*files, *indexed)}
    assert putting.pop("RestoreStartedRole") - {*sealing, *SNAPSHOTS, *member_doubts} == {
        *(runs + name for name in ("plan.json", "plan.sig", "surveys.json", "planned/*.json")),
        *(runs + name for name in ("runbook.md", "functions.sh")),
        *(runs + name for name in ("emergency.json", "upload.txt")),
    }
    assert putting.pop("RestorePhaseRole") - {*sealing, *SNAPSHOTS} == {
        *(runs + name for name in ("approval.json", "gate.json", "steps/*.json", "overwritten/*.objects")),
        *(runs + name for name in ("emergency.json", "upload.txt")),
        "${SnapshotsBucket.Arn}/*/restores/*.entry",
        "${SnapshotsBucket.Arn}/*/bundle-damaged.json",
        "${SecretsBucket.Arn}/*/runs/*/overwritten/*.objects",
        "${SecretsBucket.Arn}/*/bundle.tar",
        "${SecretsBucket.Arn}/*/certificates.pem",
    }
    assert {resource for found in putting.values() for resource in found} == {
        runs + name for name in ("report.json", "summary.json", "upload.txt", "steps/guard-off*.-.*.json")
    }


@pytest.mark.parametrize("role", ONE_SECRET)
def test_notifier_reads_only_the_secret_that_its_parameter_names(role: str) -> None:
    (secret,) = resources_of(role, "secretsmanager:GetSecretValue")
    assert secret.endswith(f":secret:${{{ONE_SECRET[role]}}}-??????")
    pattern = stack()["Parameters"][ONE_SECRET[role]]["AllowedPattern"]
    assert re.fullmatch(pattern, "holdfast-notify/slack" if role in NOTIFY else "holdfast-chat/slack")
    assert not re.fullmatch(pattern, "holdfast/prod-1/etcd")


def test_freshness_check_reads_no_snapshot_and_writes_only_its_findings() -> None:
    role = "CheckFreshnessRole"
    assert resources_of(role, "s3:GetObject") == [
        "${SnapshotsBucket.Arn}/_evidence/configuration/*.json",
        "${SnapshotsBucket.Arn}/*/verified.json",
        "${SnapshotsBucket.Arn}/*/drills/*.json",
        "${SnapshotsBucket.Arn}/*/manifest.json",
        "${SnapshotsBucket.Arn}/*/damaged.json",
        "${SnapshotsBucket.Arn}/*/round.json",
        "${SnapshotsBucket.Arn}/*/members.json",
        "${SnapshotsBucket.Arn}/*/accepted.json",
        "${SnapshotsBucket.Arn}/*/catalog/*.hold",
        "${SnapshotsBucket.Arn}/*/runs/*/plan.json",
    ]
    assert resources_of(role, "s3:PutObject") == [
        "${SnapshotsBucket.Arn}/_evidence/alerts/*.json",
        *DAMAGE_MARKS,
        "${SnapshotsBucket.Arn}/*/round.json",
        *(
            f"${{SnapshotsBucket.Arn}}/*/{name}.json"
            for name in ("held", "accepted", "foreign", "outvoted", "disputed")
        ),
    ]
    keys = {
        action: each.condition["ForAllValues:StringEquals"]["dynamodb:LeadingKeys"]
        for each in ALL
        if each.owner == role
        for action in each.actions
        if action.startswith("dynamodb:") and not text_of(each.resources[0]).endswith("/by_start")
    }
    assert keys["dynamodb:PutItem"] == keys["dynamodb:DeleteItem"] == [items.REPORTED]
    assert keys["dynamodb:Query"] == [items.CAPTURES, items.SPECS, items.REPORTED]
    assert keys["dynamodb:GetItem"] == [items.CAPTURES, items.SPECS]


def test_break_glass_requires_mfa_except_for_one_configured_role() -> None:
    """AWS does not see the MFA of IAM Identity Center and SAML sessions (IAM user guide)."""
    with_mfa, without = resources("AWS::IAM::Role")["BreakGlassRole"]["AssumeRolePolicyDocument"]["Statement"]
    assert with_mfa["Condition"] == {"Bool": {"aws:MultiFactorAuthPresent": "true"}}
    assert set(with_mfa["Principal"]) == {"AWS"}
    condition, trusted, otherwise = without["Fn::If"]
    assert stack()["Conditions"][condition] == {"Fn::Not": [{"Fn::Equals": [{"Ref": "BreakGlassWithoutMfa"}, ""]}]}
    assert trusted["Condition"] == {"ArnLike": {"aws:PrincipalArn": {"Ref": "BreakGlassWithoutMfa"}}}
    assert otherwise == {"Ref": "AWS::NoValue"}


ROLE = "arn:aws:iam::111111111111:role/"


@pytest.mark.parametrize(
    ("arn", "accepted"),
    [
        ("", True),
        (f"{ROLE}saml-admins", True),
        (f"{ROLE}aws-reserved/sso.amazonaws.com/AWSReservedSSO_BreakGlass_0123456789abcdef", True),
        (f"{ROLE}aws-reserved/sso.amazonaws.com/eu-west-1/AWSReservedSSO_BreakGlass_*", True),
        (f"{ROLE}*", False),
        (f"{ROLE}saml-*", False),
        (f"{ROLE}aws-reserved/sso.amazonaws.com/*", False),
        (f"{ROLE}aws-reserved/sso.amazonaws.com/eu-west-1/AWSReservedSSO_*", False),
        ("arn:aws:iam::111111111111:root", False),
        ("*", False),
    ],
)
def test_mfa_exemption_must_name_a_single_role(arn: str, accepted: bool) -> None:
    pattern = stack()["Parameters"]["BreakGlassWithoutMfa"]["AllowedPattern"]
    assert bool(re.fullmatch(pattern, arn)) is accepted


def test_only_backups_assume_the_eks_role_for_backups_and_only_restores_the_other() -> None:
    for name, users in EKS_ROLES.items():
        role = resources("AWS::IAM::Role")[name]
        assert not role.keys() & {"Policies", "ManagedPolicyArns"}
        (trust,) = role["AssumeRolePolicyDocument"]["Statement"]
        assert len(trust["Principal"]["AWS"]) == len(users)
        assert set(re.findall(r"(\w+)Role\b", str(trust["Principal"]))) == users
        configured = (
            each for each, function in resources("AWS::Serverless::Function").items() if name in str(function)
        )
        assert {each.removesuffix("Function") for each in configured} == users


def test_every_role_trusts_one_service() -> None:
    roles = {name: role for name, role in resources("AWS::IAM::Role").items() if name not in EKS_ROLES}
    del roles["BreakGlassRole"]
    for name, role in roles.items():
        (trust,) = role["AssumeRolePolicyDocument"]["Statement"]
        assert re.fullmatch(r"(chatbot|lambda|s3|states|scheduler)\.amazonaws\.com", trust["Principal"]["Service"]), (
            name
        )


# The principals that are exempt from each Deny statement, by Sid. "CloudFormation" is any call made through it.
EXEMPT: dict[str, set[str]] = {
    "TlsOnly": set(),
    "NoForeignAccount": set(),
    "NoOtherEncryption": set(),
    "NoOtherKey": set(),
    "NoKeyOfTheCaller": set(),
    "OnlyBreakGlassChangesTheBucket": {"BreakGlassRole", "DeploymentRole", "CloudFormation"},
    "OnlyRetentionDeletes": {"BreakGlassRole", *DELETING},
    "NobodyHides": {"BreakGlassRole"},
    "OnlyBreakGlassGetsAroundLocks": {"BreakGlassRole"},
    "OnlyLockSetsLocks": {"BackupLockRole", "BreakGlassRole"},
    "OnlyBreakGlassReleasesHolds": {"BreakGlassRole"},
    "NoOtherReader": {"DrillRole", "BackupSecretsRole", "RestorePhaseRole", "BreakGlassRole", "SecretsReplicationRole"},
}


@pytest.mark.parametrize("statement", list(bucket_statements()), ids=lambda each: f"{each.owner}-{each.sid}")
def test_bucket_policy_denies_everyone_except_the_listed_principals(statement: Statement) -> None:
    assert statement.effect == "Deny"
    rolls_up = statement.owner == "SnapshotsBucket" and statement.sid in ("OnlyRetentionDeletes", "OnlyLockSetsLocks")
    assert _exempt(statement) == EXEMPT[statement.sid] | ({"RollupRole"} if rolls_up else set())


@pytest.mark.parametrize("bucket", THROUGH_S3.values())
@pytest.mark.parametrize(
    ("action", "resource"),
    [
        ("s3:DeleteObject", "${{{}.Arn}}/*"),
        ("s3:BypassGovernanceRetention", "${{{}.Arn}}/*"),
        ("s3:PutBucketPolicy", "{}.Arn"),
        ("s3:DeleteBucketPolicy", "{}.Arn"),
    ],
)
def test_no_administrator_can_hide_or_unlock_backups_or_change_the_policy(
    bucket: str, action: str, resource: str
) -> None:
    (denial,) = (each for each in bucket_statements() if each.owner == bucket and action in each.actions)
    assert resource.format(bucket) in map(text_of, denial.resources)
    assert denial.condition.keys() <= {"ArnNotLike", "ForAllValues:StringNotEquals"}
    assert _exempt(denial) <= {"BreakGlassRole", "DeploymentRole", "CloudFormation"}


def _exempt(statement: Statement) -> set[str]:
    named = statement.condition.get("ArnNotLike", {}).get("aws:PrincipalArn", [])
    found = {_named(each) for each in (named if isinstance(named, list) else [named])}
    if "ForAllValues:StringNotEquals" in statement.condition:
        assert statement.condition["ForAllValues:StringNotEquals"] == {"aws:CalledVia": "cloudformation.amazonaws.com"}
        found.add("CloudFormation")
    return found


def _named(principal: dict[str, Any]) -> str:
    if "Fn::If" in principal:
        return _named(principal["Fn::If"][1])
    if "Ref" in principal:
        return str(principal["Ref"])
    return str(principal["Fn::GetAtt"][0])


def test_buckets_have_the_same_denials_and_secrets_also_restrict_readers() -> None:
    sids = {
        bucket: [each.sid for each in bucket_statements() if each.owner == bucket] for bucket in THROUGH_S3.values()
    }
    assert sids["SecretsBucket"] == [*sids["SnapshotsBucket"], "NoOtherReader"] == list(EXEMPT)


def test_api_function_writes_only_decisions_and_abort_marks_to_the_table() -> None:
    writing, _abort_mark = [each for each in ALL if each.owner == "ApiRole" and "dynamodb:UpdateItem" in each.actions]
    assert writing.condition == {"ForAllValues:StringLike": {"dynamodb:LeadingKeys": ["DECIDED#*"]}}
    assert items.decisions_key("prod-1", "run")["pk"]["S"].startswith("DECIDED#")


@pytest.mark.parametrize("owner", ["ApiRole", "OperatorPolicy"])
def test_those_who_abort_a_run_can_write_only_its_direction(owner: str) -> None:
    *_, marking = [each for each in ALL if each.owner == owner and "dynamodb:UpdateItem" in each.actions]
    assert marking.condition == {
        "ForAllValues:StringLike": {"dynamodb:LeadingKeys": [items.partition("*")]},
        "ForAllValues:StringEquals": {"dynamodb:Attributes": ["pk", "sk", items.DIRECTION]},
    }


def test_api_function_has_no_access_to_clusters_or_secrets() -> None:
    granted = [text_of(resource) for each in ALL if each.owner == "ApiRole" for resource in each.resources]
    assert not [each for each in granted if "Secret" in each]
    assert "ApiRole" not in roles_with("ClusterAccessPolicy")
