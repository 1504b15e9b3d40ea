"""IAM authorization for API Gateway. LocalStack 4.14.0 neither enforces it nor passes the caller to the function.

As the SAM template specifies, every request must be signed by a role with `execute-api:Invoke`, and the Lambda function
receives the caller's ARN.
"""

from typing import Any

from localstack.services.plugins import Service, aws_provider

from holdfast_emulator.localstack_plugin import iam_facts, iam_gate
from holdfast_emulator.localstack_plugin.iam_actions import Check
from holdfast_emulator.localstack_plugin.sigv4 import is_valid_signature, signature_of

# The secret key of the default test credentials, which act as the account's root user.
ROOT_SECRET_KEY = "test"  # noqa: S105 - test value


@aws_provider(api="apigateway", name="iam")  # type: ignore[untyped-decorator]
def apigateway_with_iam() -> Any:
    from localstack.services.apigateway.next_gen.execute_api import handlers
    from localstack.services.apigateway.next_gen.provider import ApigatewayNextGenProvider
    from localstack.services.moto import MotoFallbackDispatcher

    handlers.preprocess_request.append(authorize)
    return Service.for_provider(ApigatewayNextGenProvider(), dispatch_table_factory=MotoFallbackDispatcher)


def authorize(_chain: object, context: Any, _response: object) -> None:
    """Authenticate and authorize a request. Runs in the API's handler chain, after routing."""
    from localstack.services.apigateway.next_gen.execute_api import gateway_response as refusals
    from localstack.utils.aws.request_context import get_account_id_from_request

    request = context.request
    signature = signature_of(request.headers.get("Authorization", ""))
    if signature is None:
        raise refusals.MissingAuthTokenError("Missing Authentication Token")
    session = iam_facts.session_of(context)
    secret = session.secret if session else ROOT_SECRET_KEY
    signed = is_valid_signature(
        signature,
        secret,
        method=request.method,
        path=(request.environ.get("RAW_URI") or request.path).partition("?")[0],
        query=[*request.args.items(multi=True)],
        headers={name.lower(): value for name, value in request.headers.items()},
        body=context.invocation_request["body"],
    )
    if not signed:
        raise refusals.InvalidSignatureError(
            "The request signature we calculated does not match the signature provided."
        )
    account = session.role.account if session else get_account_id_from_request(request)
    arn = f"arn:aws:iam::{account}:root"
    if session:
        role = session.role.arn.rpartition("/")[2]
        arn = f"arn:aws:sts::{account}:assumed-role/{role}/{session.name}"
        resource = f"{context.api_id}/{context.stage}/{request.method}{context.invocation_request['path']}"
        check = Check("execute-api:Invoke", f"arn:aws:execute-api:{context.region}:{context.account_id}:{resource}")
        if not iam_gate.allows(session, check):
            raise refusals.AccessDeniedError(f"User: {arn} is not authorized to perform: execute-api:Invoke")
    context.context_variables["identity"] |= {
        "accountId": account,
        "accessKey": signature.key,
        "caller": arn,
        "user": arn,
        "userArn": arn,
    }
