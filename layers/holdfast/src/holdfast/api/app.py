"""Route an API Gateway event and return its response.

API Gateway allows 29 seconds per request, so an unresponsive node is not retried. Responses contain the names of
credentials, never their values. Cluster files and plans do contain node addresses and paths.
"""

import re
import time
from collections.abc import Callable, Mapping
from typing import Any

from aws_lambda_powertools.event_handler import APIGatewayRestResolver, Response
from aws_lambda_powertools.event_handler.exceptions import NotFoundError
from aws_lambda_powertools.event_handler.openapi.exceptions import RequestValidationError
from aws_lambda_powertools.utilities.typing import LambdaContext

from holdfast.adapters.state.failures import NotRegisteredError
from holdfast.api import (
    access,
    backups,
    clusters,
    continuous,
    drills,
    live_routes,
    objects,
    points,
    report,
    restores,
    runs,
)
from holdfast.api.body import with_decoded_body
from holdfast.api.problems import as_json, invalid_input_error, problem_response, to_lambda_response
from holdfast.api.request_context import (
    RequestContext,
    TimeBudget,
    authenticated_caller,
    current_request,
    out_of_time,
    set_current_request,
)
from holdfast.api.time_limit import OutOfTimeError
from holdfast.common.access import format_caller
from holdfast.common.text.log_query import log_query
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError
from holdfast.fleet.registry.lookup import explain_error
from holdfast.runs.services import Services
from holdfast.runtime.handler import logger, metrics, services

app = APIGatewayRestResolver(enable_validation=True, serializer=as_json)
for module in (access, clusters, report, backups, points, drills, runs, restores, live_routes, objects, continuous):
    app.include_router(module.router)

# Names of clusters, nodes, backups and runs need no other characters.
_PATH = re.compile(r"(/[A-Za-z0-9._-]+)+")
_SUBJECTS = re.compile(r"/clusters/([^/]+)(?:/(?:runs|restores|points)/([^/]+))?")


def _known_error(error: HoldfastError) -> Response[str]:
    logger.info(error.message, extra={"code": error.code, "family": error.family})
    return problem_response(error)


def _not_registered(error: NotRegisteredError) -> Response[str]:
    return _known_error(explain_error(current_request().services, error))


def _out_of_time(error: OutOfTimeError) -> Response[str]:
    return _known_error(out_of_time(f"Use the CLI, which has no time limit: {error.command}"))


def _invalid_request(error: RequestValidationError) -> Response[str]:
    return problem_response(invalid_input_error(error.errors()))


def _unknown_route(_error: NotFoundError) -> Response[str]:
    hint = "See docs/reference/api.md for the list of routes."
    return problem_response(InvalidInputError("route_unknown", "no route matches this path and method", hint=hint))


def _unexpected(_error: Exception) -> Response[str]:
    """Log an unexpected error and return a generic response, because the message may contain sensitive data."""
    logger.exception("unexpected")
    hint = f"Find the cause in the function's log: {log_query(level='ERROR', phase='Api')}"
    return problem_response(PermanentError("unclassified", "internal error", hint=hint))


for error_type, error_handler in (
    (HoldfastError, _known_error),
    (NotRegisteredError, _not_registered),
    (OutOfTimeError, _out_of_time),
    (RequestValidationError, _invalid_request),
    (NotFoundError, _unknown_route),
    (Exception, _unexpected),
):
    app.exception_handler(error_type)(error_handler)


def respond(
    event: dict[str, Any],
    context: LambdaContext,
    request_services: Services,
    sleep: Callable[[float], None] | None = None,
) -> dict[str, Any]:
    """Return the response to one request. `sleep` is for tests."""
    budget = sleep if isinstance(sleep, TimeBudget) else TimeBudget(sleep=sleep or time.sleep)
    try:
        caller = authenticated_caller(event)
        cluster, run = subjects_in_path(event)
        logger.append_keys(caller=format_caller(caller), phase="Api", cluster=cluster or None, run=run or None)
        set_current_request(RequestContext(request_services, caller, budget, cluster, run))
        require_canonical_path(event)
        decoded = with_decoded_body(event)
    except HoldfastError as error:
        return to_lambda_response(_known_error(error))
    response = app.resolve(decoded, context)
    # Log every change for auditing: API Gateway's logs are off, and CloudTrail records no data events by default.
    if event.get("httpMethod") != "GET":
        logger.info("%s %s", event.get("httpMethod"), event.get("path"), extra={"status": response["statusCode"]})
    return response


@logger.inject_lambda_context(clear_state=True)
@metrics.log_metrics
def handler(event: dict[str, Any], context: LambdaContext) -> dict[str, Any]:
    return respond(event, context, services())


def require_canonical_path(event: Mapping[str, Any]) -> None:
    """Raise InvalidInputError `route_unknown` for a trailing slash, a double slash or encoded characters.

    The router would accept such a path, but an IAM policy that denies the route would not match it.
    """
    path = str(event.get("path") or "")
    raw_path = str((event.get("requestContext") or {}).get("path") or path)
    if event.get("httpMethod") != "GET" and not (_PATH.fullmatch(path) and _PATH.fullmatch(raw_path)):
        raise InvalidInputError(
            "route_unknown",
            "the path has a trailing slash, a double slash or encoded characters",
            hint="Use the path exactly as it is listed in docs/reference/api.md.",
        )


def subjects_in_path(event: Mapping[str, Any]) -> tuple[str, str]:
    """Return the ids of the cluster and the run that the request is about. Each may be empty."""
    match = _SUBJECTS.match(str(event.get("path") or ""))
    return (match[1], match[2] or "") if match else ("", "")
