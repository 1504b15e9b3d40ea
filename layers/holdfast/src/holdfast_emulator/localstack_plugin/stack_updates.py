"""Update resources in place, as CloudFormation does.

This works around bugs in LocalStack 4.14.0:

- It ignores changed policy documents, REST API definitions and stages.
- It replaces a resource whose immutable property refers to a changed resource, even if the value stays the same.
  Creating the replacement then fails (a stage), or deleting the original removes both (a bucket policy).
- When a role's managed policies change, it recreates the role under a new name, but state machines still refer to the
  deleted role.
- An updated state machine loses its `Name` attribute.
"""

import json
from typing import Any


def install() -> None:
    from localstack.services.apigateway.resource_providers.aws_apigateway_restapi import ApiGatewayRestApiProvider
    from localstack.services.apigateway.resource_providers.aws_apigateway_stage import ApiGatewayStageProvider
    from localstack.services.cloudformation.engine.v2.change_set_model_describer import ChangeSetModelDescriber
    from localstack.services.cloudformation.engine.v2.change_set_model_executor import ChangeSetModelExecutor
    from localstack.services.iam.resource_providers.aws_iam_managedpolicy import IAMManagedPolicyProvider
    from localstack.services.iam.resource_providers.aws_iam_role import IAMRoleProvider
    from localstack.services.s3.resource_providers.aws_s3_bucketpolicy import S3BucketPolicyProvider
    from localstack.services.stepfunctions.resource_providers.aws_stepfunctions_statemachine import (
        StepFunctionsStateMachineProvider,
    )

    update_definition = StepFunctionsStateMachineProvider.update

    def update_state_machine(provider: Any, request: Any) -> Any:
        update_definition(provider, request)
        return _success(request)

    ChangeSetModelExecutor._execute_resource_change = _replacing_rarely(ChangeSetModelExecutor._execute_resource_change)
    ChangeSetModelDescriber._describe_resource_change = _replacing_rarely(
        ChangeSetModelDescriber._describe_resource_change
    )
    StepFunctionsStateMachineProvider.update = update_state_machine
    IAMRoleProvider.update = _update_role
    IAMManagedPolicyProvider.update = _update_managed_policy
    S3BucketPolicyProvider.update = _update_bucket_policy
    ApiGatewayRestApiProvider.update = _update_rest_api
    ApiGatewayStageProvider.update = _update_stage


def _replacing_rarely(handle_change: Any) -> Any:
    """Let a change replace its resource only if an immutable property gets another value."""
    from localstack.services.cloudformation.resource_provider import ResourceProviderExecutor

    def handle(visitor: Any, name: str, before: Any, after: Any) -> None:
        if before and after and after.requires_replacement:
            provider = ResourceProviderExecutor.try_load_resource_provider(after.resource_type)
            immutable = [each.removeprefix("/properties/") for each in provider.SCHEMA["createOnlyProperties"]]
            old, new = before.properties.properties, after.properties.properties
            after.requires_replacement = any(old.get(each) != new.get(each) for each in immutable)
        handle_change(visitor, name, before, after)

    return handle


def _update_role(_provider: Any, request: Any) -> Any:
    """Grant before revoking, so that running functions keep the permissions that both versions have."""
    iam, desired = request.aws_client_factory.iam, request.desired_state
    role = request.previous_state["RoleName"]
    managed = set(desired.get("ManagedPolicyArns", ()))
    inline = {each["PolicyName"]: each["PolicyDocument"] for each in desired.get("Policies", ()) if each}
    attached = {each["PolicyArn"] for each in iam.list_attached_role_policies(RoleName=role)["AttachedPolicies"]}

    iam.update_assume_role_policy(RoleName=role, PolicyDocument=_as_json(desired["AssumeRolePolicyDocument"]))
    for arn in managed - attached:
        iam.attach_role_policy(RoleName=role, PolicyArn=arn)
    for name, document in inline.items():
        iam.put_role_policy(RoleName=role, PolicyName=name, PolicyDocument=_as_json(document))
    for arn in attached - managed:
        iam.detach_role_policy(RoleName=role, PolicyArn=arn)
    for name in set(iam.list_role_policies(RoleName=role)["PolicyNames"]) - inline.keys():
        iam.delete_role_policy(RoleName=role, PolicyName=name)
    return _success(request)


def _update_managed_policy(_provider: Any, request: Any) -> Any:
    iam, arn = request.aws_client_factory.iam, request.previous_state["Id"]
    previous = iam.get_policy(PolicyArn=arn)["Policy"]["DefaultVersionId"]
    document = _as_json(request.desired_state["PolicyDocument"])
    iam.create_policy_version(PolicyArn=arn, PolicyDocument=document, SetAsDefault=True)
    iam.delete_policy_version(PolicyArn=arn, VersionId=previous)  # IAM keeps at most five
    return _success(request)


def _update_bucket_policy(_provider: Any, request: Any) -> Any:
    desired = request.desired_state
    request.aws_client_factory.s3.put_bucket_policy(
        Bucket=desired["Bucket"], Policy=_as_json(desired["PolicyDocument"])
    )
    return _success(request)


def _update_rest_api(_provider: Any, request: Any) -> Any:
    request.aws_client_factory.apigateway.put_rest_api(
        restApiId=request.previous_state["RestApiId"],
        mode="overwrite",
        parameters={"basepath": "ignore"},
        body=_as_json(request.desired_state["Body"]).encode(),
    )
    return _success(request)


def _update_stage(_provider: Any, request: Any) -> Any:
    desired = request.desired_state
    request.aws_client_factory.apigateway.update_stage(
        restApiId=desired["RestApiId"],
        stageName=desired["StageName"],
        patchOperations=[{"op": "replace", "path": "/deploymentId", "value": desired["DeploymentId"]}],
    )
    return _success(request)


def _as_json(document: dict[str, Any]) -> str:
    from localstack.services.cloudformation.provider_utils import remove_none_values

    return json.dumps(remove_none_values(document))


def _success(request: Any) -> Any:
    from localstack.services.cloudformation.resource_provider import OperationStatus, ProgressEvent

    return ProgressEvent(status=OperationStatus.SUCCESS, resource_model=request.previous_state | request.desired_state)
