"""Presigned requests to STS GetCallerIdentity, whose signature and signer LocalStack 4.14.0 ignores.

Holdfast relies on both for a proof of identity (adapters/identity/proof.py).
"""

from datetime import UTC, datetime, timedelta
from typing import Any

from holdfast_emulator.localstack_plugin import iam_facts
from holdfast_emulator.localstack_plugin.api_callers import ROOT_SECRET_KEY
from holdfast_emulator.localstack_plugin.sigv4 import Signature, is_valid_signature

# STS ignores X-Amz-Expires (aws-iam-authenticator, pkg/token/token.go).
_LIFETIME = timedelta(minutes=15)


def install() -> None:
    from localstack.aws import handlers

    handlers.preprocess_request.append(_answer)


def _answer(chain: Any, context: Any, _response: object) -> None:
    from localstack.constants import DEFAULT_AWS_ACCOUNT_ID

    request = context.request
    query = request.args
    if query.get("Action") != "GetCallerIdentity" or "X-Amz-Signature" not in query:
        return
    context.account_id = DEFAULT_AWS_ACCOUNT_ID
    session = iam_facts.session_of(context)
    key, _, scope = query["X-Amz-Credential"].partition("/")
    is_valid = is_valid_signature(
        Signature(key, scope, tuple(query["X-Amz-SignedHeaders"].split(";")), query["X-Amz-Signature"]),
        session.secret if session else ROOT_SECRET_KEY,
        method=request.method,
        path=request.path,
        query=[(name, value) for name, value in query.items() if name != "X-Amz-Signature"],
        headers={name.lower(): value for name, value in request.headers.items()} | {"x-amz-date": query["X-Amz-Date"]},
        body=b"",
    )
    if not is_valid or datetime.now(UTC) - datetime.fromisoformat(query["X-Amz-Date"]) > _LIFETIME:
        chain.respond(403, "<ErrorResponse><Error><Code>SignatureDoesNotMatch</Code></Error></ErrorResponse>")
        return
    arn = f"arn:aws:iam::{context.account_id}:root"
    if session:
        arn = f"arn:aws:sts::{context.account_id}:assumed-role/{session.role.arn.rpartition('/')[2]}/{session.name}"
    result = f"<GetCallerIdentityResult><Arn>{arn}</Arn></GetCallerIdentityResult>"
    chain.respond(200, f"<GetCallerIdentityResponse>{result}</GetCallerIdentityResponse>")
