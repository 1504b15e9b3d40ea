"""An update deletes no logs: log groups that the template no longer declares are kept. Runs against moto."""

import json
from typing import Any

from builders.moto_aws import SESSION, moto_aws
from holdfast.deployment.legacy_log_groups import log_groups_to_retain
from holdfast.deployment.target import Target

DAYS = {"LogRetentionDays": {"Type": "Number", "Default": 30}}


def group(name: str) -> dict[str, Any]:
    named = {"LogGroupName": {"Fn::Sub": f"/aws/lambda/${{AWS::StackName}}{name}"}}
    return {"Type": "AWS::Logs::LogGroup", "Properties": named | {"RetentionInDays": {"Ref": "LogRetentionDays"}}}


def template(resources: dict[str, Any]) -> str:
    return json.dumps({"Parameters": DAYS, "Resources": resources})


def test_log_groups_of_the_deployed_release_are_retained() -> None:
    current = {"FunctionLogs": group("")}
    with moto_aws() as client:
        stacks, logs = client("cloudformation"), client("logs")
        former = {"StartBackupLogs": group("-start-backup"), "BackupSealLogs": group("-backup-seal")}
        stacks.create_stack(StackName="holdfast", TemplateBody=template(former))
        target = Target(SESSION, None, "holdfast", "123456789012", "arn:aws:iam::123456789012:user/me")

        kept = log_groups_to_retain(target, current)
        stacks.update_stack(StackName="holdfast", TemplateBody=template(current | kept))

        assert set(kept) == set(former)
        assert {each["DeletionPolicy"] for each in kept.values()} == {"Retain"}
        assert {each["logGroupName"]: each["retentionInDays"] for each in logs.describe_log_groups()["logGroups"]} == {
            "/aws/lambda/holdfast": 30,
            "/aws/lambda/holdfast-start-backup": 30,
            "/aws/lambda/holdfast-backup-seal": 30,
        }
