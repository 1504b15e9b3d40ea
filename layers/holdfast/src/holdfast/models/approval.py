"""Approval requests and responses. Both identify the plan by its digest."""

from typing import Annotated, Literal

from pydantic import Field, StringConstraints

from holdfast.models.base import ClusterId, Sha256Hex, StoredModel, Utc
from holdfast.models.text import SafeText

TaskToken = Annotated[str, StringConstraints(min_length=1, max_length=2048)]


class ApprovalRequest(StoredModel):
    """A pending approval request. Anyone with the token can approve, so never display it."""

    token: TaskToken = Field(repr=False)
    digest: Sha256Hex
    asked_at: Utc
    expires_at: Utc


class Approval(StoredModel):
    """A person's approval, with the `digest` of the plan that they saw and the `cluster` id that they typed."""

    cluster: ClusterId
    digest: Sha256Hex
    approved_by: SafeText
    approved_at: Utc
    # The break-glass reason, if the requester approved their own run under the four-eyes rule; otherwise "".
    alone: SafeText = ""


class ProvenApproval(StoredModel):
    """An approval from CloudShell. It names nobody: `proof` identifies the approver (adapters/identity/proof.py).

    `plan_sha256` is the hash of the `plan.json` that the approver read.
    """

    cluster: SafeText
    plan_sha256: SafeText
    proof: str = Field(repr=False)


# A response to an approval request. If it has a proof, any name in it is ignored.
ApprovalResponse = Annotated[ProvenApproval | Approval, Field(union_mode="left_to_right")]


class RunDecision(StoredModel):
    """A person's decision about a restore. "announce" declares that they intend to approve their own request."""

    what: Literal["start", "announce", "approve", "abort", "resume"]
    at: Utc
    by: SafeText  # an ARN or slack:TEAM/USER, as in Approval
    person: SafeText  # the name in the access file
    via: Literal["api", "slack", "command-line"]
    digest: Sha256Hex | None = None  # the plan's digest; None before there is a plan
    reason: SafeText = ""
