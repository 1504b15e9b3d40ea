"""Sessions for the roles of the product's embedded stack, and for user roles that tests create."""

import json
from typing import Any, Protocol

import boto3

from builders.sessions import new_session
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast_emulator.deploy import STACK
from holdfast_emulator.stack import StackInfo

TRUST_POLICY = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"}],
}


class DeployedStack(Protocol):
    """A deployed stack of the product."""

    info: StackInfo

    def client(self, service: str) -> Any: ...


def physical_id(product: DeployedStack, logical_id: str) -> str:
    response = product.client("cloudformation").describe_stack_resource(StackName=STACK, LogicalResourceId=logical_id)
    return str(response["StackResourceDetail"]["PhysicalResourceId"])


def session_as(product: DeployedStack, role: str, name: str, *, client: Any = None) -> boto3.Session:
    """Assume the stack's role named `role`. Pass an STS `client` to assume a role in another account."""
    sts = client or product.client("sts")
    account = sts.get_caller_identity()["Account"]
    credentials = sts.assume_role(RoleArn=f"arn:aws:iam::{account}:role/{role}", RoleSessionName=name)["Credentials"]
    keys = credentials["AccessKeyId"], credentials["SecretAccessKey"], credentials["SessionToken"]
    return new_session(*keys, region=product.info.region)


def make_role(iam: Any, name: str, *policies: str, statements: list[dict[str, Any]] | None = None) -> str:
    """Create a role with these managed policies, or the inline statements `statements`, and return its name."""
    iam.create_role(RoleName=name, AssumeRolePolicyDocument=json.dumps(TRUST_POLICY))
    for arn in policies:
        iam.attach_role_policy(RoleName=name, PolicyArn=arn)
    if statements:
        document = {"Version": "2012-10-17", "Statement": statements}
        iam.put_role_policy(RoleName=name, PolicyName="own", PolicyDocument=json.dumps(document))
    return name


def services_as(product: DeployedStack, session: boto3.Session) -> AwsServices:
    return AwsServices(Settings.from_outputs(product.info.outputs), session, product.info.endpoint)
