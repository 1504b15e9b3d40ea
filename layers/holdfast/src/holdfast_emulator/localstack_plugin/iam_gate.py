"""Check each call that a role session makes against the role's policies.

The mode `record` logs the decision; `enforce` also rejects denied calls. Each log line is a JSON object: role, session,
action, resource, context, decision.

The default test credentials act as their account's root user. They are unrestricted in that account, so the local user
can always deploy or undo a lockout caused by a test. Other accounts' bucket policies still apply to them.
"""

import json
import threading
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from holdfast_emulator.localstack_plugin import iam_facts
from holdfast_emulator.localstack_plugin.iam_actions import Call, Check, checks
from holdfast_emulator.localstack_plugin.iam_facts import Session
from holdfast_emulator.localstack_plugin.iam_keys import key_checks
from holdfast_emulator.localstack_plugin.iam_policy import (
    Decision,
    Principal,
    combine_decisions,
    decide,
    statements_for,
)
from holdfast_emulator.localstack_plugin.ssm_nodes import managed_node

S3_ARN_PREFIX = "arn:aws:s3:::"
# Plain HTTP to LocalStack on loopback counts as TLS. This header simulates a request without TLS.
PLAIN_HTTP_HEADER = "x-holdfast-local-plain-http"


class IamGate:
    """A handler in LocalStack's request chain; it runs after the request is parsed and before the service."""

    def __init__(self, mode: str, record: Path, nodes: Path) -> None:
        if mode not in ("record", "enforce"):
            raise ValueError(f"HOLDFAST_LOCAL_IAM is {mode!r}, not record or enforce")
        self._enforce = mode == "enforce"
        self._record = record
        self._nodes = nodes
        self._lock = threading.Lock()

    def __call__(self, _chain: object, context: Any, _response: object) -> None:
        if not context.service or not context.operation:
            return
        session = iam_facts.session_of(context)
        call = Call(
            service=context.service.service_name,
            operation=context.operation.name,
            parameters=dict(context.service_request or {}),
            region=context.region,
            account=context.account_id,
            resolve_arn=lambda service, name: iam_facts.resolve_arn(service, name, context.account_id, context.region),
            tags=self._tags,
            now=datetime.now(UTC),
        )
        session = session or _cross_account_session(context, call)
        if session is None:
            return
        if call.operation == "AssumeRole":
            self._check_other_account(session, call)
        needed = checks(call)
        needed += key_checks(call, iam_facts.key_use(call)) if needed else []
        secure = PLAIN_HTTP_HEADER not in context.request.headers
        for check in needed:
            if not self.allows(session, check, secure=secure):
                raise _denied(call.service, session, check)

    def allows(self, session: Session, check: Check, *, secure: bool = True) -> bool:
        """Log the decision and return whether to allow the call. `record` mode allows everything."""
        decision = _decision(session.role, check, secure=secure)
        self._write(session, check, decision)
        return decision == "allowed" or not self._enforce

    def _check_other_account(self, session: Session, call: Call) -> None:
        """Another account's role needs both the caller's permission and its own trust."""
        check = Check("sts:AssumeRole", call.parameters["RoleArn"])
        role, caller = Principal(check.resource, check.resource.split(":")[4]), session.role
        if role.account == caller.account:
            return
        root = Principal(f"arn:aws:iam::{caller.account}:root", caller.account)
        trust = iam_facts.trust_statements(role)
        statements = [{**each, "Resource": "*"} for one in (caller, root) for each in statements_for(trust, one)]
        context = {"aws:PrincipalArn": caller.arn, "sts:ExternalId": call.parameters.get("ExternalId", "")}
        is_trusted = decide(statements, check.action, check.resource, context) == "allowed"
        if not self.allows(session, check) or (self._enforce and not is_trusted):
            raise _denied(call.service, session, check)

    def _tags(self, instance: str) -> Mapping[str, str]:
        node = managed_node(self._nodes, instance)
        return node.tags if node else {}

    def _write(self, session: Session, check: Check, decision: str) -> None:
        line = {
            "role": session.role.arn.rpartition("/")[2],
            "session": session.name,
            "action": check.action,
            "resource": check.resource,
            "context": check.context,
            "decision": decision,
        }
        with self._lock, self._record.open("a") as record:
            record.write(json.dumps(line) + "\n")


def _cross_account_session(context: Any, call: Call) -> Session | None:
    """Return a root session if test credentials access another account's bucket."""
    if call.service != "s3" or context.is_internal_call:
        return None
    owner = iam_facts.bucket_owner(call.parameters.get("Bucket") or "")
    if owner in (None, call.account):
        return None
    return Session(Principal(f"arn:aws:iam::{call.account}:root", call.account), "root")


def _decision(principal: Principal, check: Check, *, secure: bool) -> Decision:
    context = {
        "aws:SecureTransport": "true" if secure else "false",
        "aws:PrincipalArn": principal.arn,
        "aws:PrincipalAccount": principal.account,
        "aws:PrincipalIsAWSService": "false",
        **check.context,
    }
    is_root = principal.arn.endswith(":root")
    identity_decision = (
        "allowed" if is_root else decide(iam_facts.role_statements(principal), check.action, check.resource, context)
    )
    if not check.resource.startswith(S3_ARN_PREFIX):
        return identity_decision
    bucket = check.resource.removeprefix(S3_ARN_PREFIX).partition("/")[0]
    statements = statements_for(iam_facts.bucket_statements(bucket), principal)
    bucket_decision = decide(statements, check.action, check.resource, context)
    return combine_decisions(
        identity_decision, bucket_decision, same_account=iam_facts.bucket_owner(bucket) in (None, principal.account)
    )


def _denied(service: str, session: Session, check: Check) -> Exception:
    from localstack.aws.api import CommonServiceException

    code = {"s3": "AccessDenied", "sts": "AccessDenied", "sns": "AuthorizationError"}.get(
        service, "AccessDeniedException"
    )
    user = session.role.arn.replace(":iam:", ":sts:").replace(":role/", ":assumed-role/")
    text = f"User: {user} is not authorized to perform: {check.action} on resource: {check.resource}"
    error: Exception = CommonServiceException(code, text, status_code=403, sender_fault=True)
    return error


_installed: list[IamGate] = []


def install(mode: str, record: Path, nodes: Path) -> None:
    from localstack.aws import handlers

    _installed.append(IamGate(mode, record, nodes))
    handlers.serve_custom_service_request_handlers.append(_installed[0])


def allows(session: Session, check: Check) -> bool:
    """Check a request that bypasses the AWS service handler chain, such as a call through API Gateway."""
    return _installed[0].allows(session, check)
