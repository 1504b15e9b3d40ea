"""The contract for identifying the caller. tests/contract checks every implementation against it."""

from typing import Protocol


class Identity(Protocol):
    def caller(self) -> str:
        """Return the IAM or STS ARN of the current credentials.

        Raises TransientError `identity_unavailable`, or PermanentError `identity_access_denied` or `identity_refused`.
        """

    def signer(self, proof: str, purpose: str) -> str:
        """Return the ARN of the identity in this account that signed `proof` for `purpose` (proof.py).

        Raises RefusedError `identity_unproven`, and the same errors as `caller`.
        """
