"""Keep the deployed log groups that the new template no longer declares, so that their logs survive.

CloudFormation deletes a dropped resource unless the deployed template has `DeletionPolicy: Retain` for it. An update
cannot both add that policy and drop the resource, so these log groups are added back to the new template.
"""

from collections.abc import Container
from typing import Any

from holdfast.deployment.target import ERRORS, Target

_TYPE = "AWS::Logs::LogGroup"


def log_groups_to_retain(target: Target, resources: Container[str]) -> dict[str, dict[str, Any]]:
    """Return the log groups to add to the template, by logical id. `resources` are the ids already in it."""
    pages = target.client("cloudformation").get_paginator("list_stack_resources")
    with ERRORS.translate(f"list the resources of the stack {target.stack}"):
        deployed = [each for page in pages.paginate(StackName=target.stack) for each in page["StackResourceSummaries"]]
    return {
        each["LogicalResourceId"]: _retained_log_group(each["PhysicalResourceId"])
        for each in deployed
        if each["ResourceType"] == _TYPE
        and each["LogicalResourceId"] not in resources
        and not each["ResourceStatus"].startswith("DELETE")
    }


def _retained_log_group(name: str) -> dict[str, Any]:
    """Declare the log group as it is currently deployed, so that CloudFormation changes only its policies."""
    return {
        "Type": _TYPE,
        "DeletionPolicy": "Retain",
        "UpdateReplacePolicy": "Retain",
        "Properties": {"LogGroupName": name, "RetentionInDays": {"Ref": "LogRetentionDays"}},
    }
