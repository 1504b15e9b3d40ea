"""Identify the caller with STS GetCallerIdentity.

The call needs only valid credentials; no policy can deny it (AWS STS API reference, "GetCallerIdentity").
"""

from typing import Any

from holdfast.adapters.aws import AwsErrors
from holdfast.adapters.identity.proof import signer_of, unproven
from holdfast.errors import PermanentError

_ERRORS = AwsErrors(
    unavailable="identity_unavailable",
    denied="identity_access_denied",
    refused="identity_refused",
    denied_hint="log in again; sts:GetCallerIdentity needs only valid credentials, no permission",
)


class StsIdentity:
    def __init__(self, sts: Any) -> None:
        self._sts = sts

    def caller(self) -> str:
        with _ERRORS.translate("identify the caller"):
            arn = self._sts.get_caller_identity().get("Arn")
        if not isinstance(arn, str) or not arn:
            raise PermanentError("identity_refused", "STS returned no ARN for the current credentials")
        return arn

    def signer(self, proof: str, purpose: str) -> str:
        arn = signer_of(proof, purpose, self._sts.meta.endpoint_url)
        # Anyone can create an identity of any name in an account of their own.
        if arn.split(":")[4:5] != self.caller().split(":")[4:5]:
            raise unproven(f"{arn} belongs to another AWS account")
        return arn
