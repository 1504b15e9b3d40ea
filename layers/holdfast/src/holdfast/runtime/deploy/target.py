"""The target of a deployment: account, region and stack name.

A deployment's tags also apply to a new artifact bucket and new secrets. A dry run uploads only the template and creates
a change set, and deletes both afterwards.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import boto3

from holdfast.adapters.aws import AwsErrors, client_config, find_stack

ERRORS = AwsErrors(
    unavailable="aws_unavailable",
    denied="aws_access_denied",
    refused="aws_refused",
    denied_hint="attach the deployment policy from docs/install.md",
)


@dataclass(frozen=True)
class Target:
    """A stack in an account and region. `caller` is the ARN of the deploying identity."""

    session: boto3.Session
    endpoint_url: str | None
    stack: str
    account: str
    caller: str

    @property
    def region(self) -> str:
        return str(self.session.region_name)

    def client(self, service: str) -> Any:
        return _client(self.session, self.endpoint_url, service)

    def find_stack(self) -> Mapping[str, Any] | None:
        """Return the stack's DescribeStacks entry, or None."""
        with ERRORS.translate(f"describe the stack {self.stack}"):
            return find_stack(self.client("cloudformation"), self.stack)


def resolve_target(session: boto3.Session, endpoint_url: str | None, stack: str) -> Target:
    """Resolve the account and caller with STS."""
    with ERRORS.translate("identify the caller"):
        caller = _client(session, endpoint_url, "sts").get_caller_identity()
    return Target(session, endpoint_url, stack, str(caller["Account"]), str(caller["Arn"]))


def _client(session: boto3.Session, endpoint_url: str | None, service: str) -> Any:
    return session.client(service, endpoint_url=endpoint_url, config=client_config())
