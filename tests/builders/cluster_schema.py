"""Print the JSON schema of a cluster file, for `make cluster-schema`."""

import json
import sys

from holdfast.models.cluster import ClusterSpec


def schema_text() -> str:
    schema = {"$schema": "https://json-schema.org/draft/2020-12/schema", **ClusterSpec.model_json_schema()}
    return json.dumps(schema, indent=2) + "\n"


if __name__ == "__main__":
    sys.stdout.write(schema_text())
