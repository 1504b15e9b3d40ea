"""The HTTP API without a network: each request becomes the event that API Gateway would send."""

import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qs

from holdfast.api.app import respond
from holdfast.api.request_context import TimeBudget
from holdfast.runs.services import Services

ANNA = "arn:aws:sts::123456789012:assumed-role/platform/anna"


@dataclass
class Context:
    """The fields of the Lambda context that Powertools reads."""

    function_name: str = "f"
    memory_limit_in_mb: int = 128
    invoked_function_arn: str = "arn:aws:lambda:eu-west-1:111111111111:function:f"
    aws_request_id: str = "request-1"


@dataclass(frozen=True)
class HttpResponse:
    status: int
    headers: Mapping[str, str]
    text: str

    @property
    def value(self) -> Any:
        return json.loads(self.text)


def event_of(
    method: str,
    path: str,
    *,
    body: str | None = None,
    headers: Mapping[str, str] | None = None,
    query: Mapping[str, list[str]] | None = None,
    caller: str | None = ANNA,
    base64: bool = False,
) -> dict[str, Any]:
    """Return an API Gateway event (developer guide, "Input format of a Lambda function for proxy integration")."""
    request_headers, parameters = dict(headers or {}), dict(query or {})
    return {
        "resource": "/{proxy+}",
        "path": path,
        "httpMethod": method,
        "headers": request_headers,
        "multiValueHeaders": {name: [value] for name, value in request_headers.items()},
        "queryStringParameters": {name: values[-1] for name, values in parameters.items()} or None,
        "multiValueQueryStringParameters": parameters or None,
        "pathParameters": {"proxy": path.lstrip("/")},
        "stageVariables": None,
        "requestContext": {"stage": "v1", "path": f"/v1{path}", "httpMethod": method, "identity": {"userArn": caller}},
        "body": body,
        "isBase64Encoded": base64,
    }


@dataclass
class HttpApi:
    services: Services
    caller: str | None = ANNA
    headers: dict[str, str] = field(default_factory=lambda: {"Content-Type": "application/json"})
    time_budget: TimeBudget | None = None

    def call(self, method: str, path: str, payload: Any = None, **more: Any) -> HttpResponse:
        """Send a request. `payload` is the body as a JSON value; pass `body` in `more` for raw text."""
        body = more.pop("body", None) if payload is None else json.dumps(payload)
        headers = self.headers | more.pop("headers", {})
        return self.send(event_of(method, path, body=body, headers=headers, caller=self.caller, **more))

    def send(self, event: dict[str, Any]) -> HttpResponse:
        budget = self.time_budget or TimeBudget(sleep=lambda _: None)
        response = respond(event, Context(), self.services, budget)  # type: ignore[arg-type]
        headers = {name: str(value) for name, value in (response.get("headers") or {}).items()}
        headers |= {name: ", ".join(values) for name, values in (response.get("multiValueHeaders") or {}).items()}
        return HttpResponse(response["statusCode"], headers, response["body"])

    def get(self, path: str, **query: str) -> HttpResponse:
        return self.call("GET", path, query={name: [value] for name, value in query.items()})

    def post(self, path: str, payload: Any = None, *, key: str = "") -> HttpResponse:
        return self.call("POST", path, payload, headers={"Idempotency-Key": key} if key else {})


def wsgi(
    services: Callable[[], Services],
) -> Callable[[dict[str, Any], Callable[[str, list[tuple[str, str]]], object]], Iterable[bytes]]:
    """Return the API as a WSGI application, for tools that call one in process."""

    def application(
        environment: dict[str, Any], start: Callable[[str, list[tuple[str, str]]], object]
    ) -> Iterable[bytes]:
        request_headers = {
            name[5:].replace("_", "-").title(): value for name, value in environment.items() if name[:5] == "HTTP_"
        }
        if environment.get("CONTENT_TYPE"):
            request_headers["Content-Type"] = environment["CONTENT_TYPE"]
        body = environment["wsgi.input"].read(int(environment.get("CONTENT_LENGTH") or 0)).decode("utf-8", "replace")
        path = environment["PATH_INFO"].removeprefix("/v1") or "/"
        query = parse_qs(environment.get("QUERY_STRING", ""), keep_blank_values=True)
        event = event_of(environment["REQUEST_METHOD"], path, body=body or None, headers=request_headers, query=query)
        response = HttpApi(services()).send(event)
        start(f"{response.status} -", list(response.headers.items()))
        return [response.text.encode()]

    return application
