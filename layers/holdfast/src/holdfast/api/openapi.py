"""Generate the OpenAPI 3.1 document from the routes and models. `make openapi` writes it."""

import json
import re
import sys
from typing import Any

from holdfast.api.app import app
from holdfast.api.problems import CONTENT_TYPE, Problem

_VERSION = "1"
_DESCRIPTION = (
    "Sign requests with AWS credentials (Signature Version 4, service execute-api). See docs/reference/api.md for "
    "examples and docs/reference/access.md for permissions."
)
_LOCATION_HEADER = {"description": "The URL of the run, relative to this request's path", "schema": {"type": "string"}}
# Clients are generated from the schemas' published names, which differ from these models' names.
_BODIES = ("Approval", "Backup", "Hold", "Point", "Removal", "Replacement", "Requests", "Restore")
_PUBLISHED = {"MergedSnapshot": "Mixture"} | {f"{name}Body": f"{name}Wish" for name in _BODIES}
_PROBLEM_REF = "#/components/schemas/Problem"


def document() -> dict[str, Any]:
    text = app.get_openapi_json_schema(
        title="Holdfast", version=_VERSION, description=_DESCRIPTION, openapi_version="3.1.0"
    )
    schema_document: dict[str, Any] = json.loads(re.sub(r"\w+", lambda word: _PUBLISHED.get(word[0], word[0]), text))
    schema_document["servers"] = [{"url": "/v1"}]
    schemas = schema_document["components"]["schemas"]
    for unused in ("HTTPValidationError", "ResponseValidationError", "ValidationError"):
        schemas.pop(unused, None)
    schemas["Problem"] = Problem.model_json_schema()
    schema_document["components"]["securitySchemes"] = {
        "sigv4": {
            "type": "apiKey",
            "name": "Authorization",
            "in": "header",
            "x-amazon-apigateway-authtype": "awsSigv4",
        }
    }
    schema_document["security"] = [{"sigv4": []}]
    for path in schema_document["paths"].values():
        for operation in path.values():
            operation["responses"].pop("422", None)
            content = {CONTENT_TYPE: {"schema": {"$ref": _PROBLEM_REF}}}
            if "202" in operation["responses"]:
                operation["responses"]["202"]["headers"] = {"Location": _LOCATION_HEADER}
            operation["responses"]["default"] = {"description": "An error", "content": content}
    return schema_document


if __name__ == "__main__":
    sys.stdout.write(json.dumps(document(), indent=1, sort_keys=True, ensure_ascii=False) + "\n")
