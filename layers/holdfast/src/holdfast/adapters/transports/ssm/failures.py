"""Errors of calls to Systems Manager, which may first have to assume the transport's role."""

from collections.abc import Iterator
from contextlib import contextmanager

from botocore.exceptions import ClientError

from holdfast.adapters.aws import AwsErrors

_ROLE_HINT = (
    "Add the role to the stack's parameter NodeRoleArns, and allow the caller and the external id in its trust "
    "policy: docs/reference/transports.md#other-accounts-and-regions"
)
_ELSEWHERE = "In another region, the stack's functions need transport.role."


@contextmanager
def translate_errors(action: str, denied_hint: str) -> Iterator[None]:
    """`action` completes "could not …" in the message."""
    with _errors(f"{denied_hint} {_ELSEWHERE}").translate(action):
        try:
            yield
        except ClientError as error:
            if error.operation_name != "AssumeRole":
                raise
            with _errors(_ROLE_HINT).translate("assume transport.role"):
                raise


def _errors(hint: str) -> AwsErrors:
    return AwsErrors(
        unavailable="ssm_unavailable", denied="node_access_denied", refused="ssm_refused", denied_hint=hint
    )
