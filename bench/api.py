"""Measure the HTTP API's routing and validation overhead on a warm call.

The baseline is a bare handler that reads the same clusters and writes the same JSON.

python -m bench.api -o json
"""

import argparse
import json
import logging
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from statistics import median
from typing import Any, cast

from rich.console import Console
from rich.table import Table

from bench.command import describe_machine
from doubles.memory_state import MemoryAccess, MemoryClusters
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.api.app import respond
from holdfast.models.cluster import ClusterSpec
from holdfast.runs.services import Services

CLUSTERS = 50
EVENT: dict[str, Any] = {
    "resource": "/{proxy+}",
    "path": "/clusters",
    "httpMethod": "GET",
    "headers": {"accept": "application/json"},
    "queryStringParameters": None,
    "multiValueQueryStringParameters": None,
    "requestContext": {
        "stage": "v1",
        "path": "/v1/clusters",
        "identity": {"userArn": "arn:aws:iam::123456789012:user/ops"},
    },
    "body": None,
    "isBase64Encoded": False,
}


@dataclass(frozen=True)
class ApiServices:
    """The services that the route needs. The registry is in memory, to exclude DynamoDB from the measurement."""

    clusters: MemoryClusters = field(default_factory=MemoryClusters)
    access: MemoryAccess = field(default_factory=MemoryAccess)
    audit_trail: MemoryBucket = field(default_factory=MemoryBucket)
    folder: None = None


def services_with_clusters() -> ApiServices:
    services = ApiServices()
    for number in range(CLUSTERS):
        transport = {"kind": "etcd", "endpoints": ["https://192.0.2.10:2379"], "credentials": "holdfast/lab/etcd"}
        spec = {"id": f"lab-{number:02}", "driver": "kubeadm", "transport": transport}
        services.clusters.put(ClusterSpec.model_validate(spec), replace=False)
    return services


def bare_handler(services: ApiServices) -> dict[str, Any]:
    specs, _ = services.clusters.readable()
    page = {"next": "", "clusters": [spec.model_dump(mode="json") for spec in specs], "unreadable": [], "lost": []}
    return {"statusCode": 200, "body": json.dumps(page, separators=(",", ":"))}


def cpu_seconds_per_call(call: Callable[[], dict[str, Any]], times: int) -> float:
    """Return the CPU time of one call."""
    started = time.process_time()
    for _ in range(times):
        call()
    return (time.process_time() - started) / times


def measure(rounds: int, times: int) -> dict[str, object]:
    """Alternate between the API and the bare handler, so that background load affects both equally."""
    services = services_with_clusters()

    def call_api() -> dict[str, Any]:
        return respond(EVENT, None, cast("Services", services))  # type: ignore[arg-type] # no route uses the context

    if json.loads(call_api()["body"]) != json.loads(bare_handler(services)["body"]):
        raise ValueError("the API and the bare handler returned different responses")
    pairs = [
        (cpu_seconds_per_call(call_api, times), cpu_seconds_per_call(lambda: bare_handler(services), times))
        for _ in range(rounds)
    ]
    return {
        "machine": describe_machine(),
        "clusters": CLUSTERS,
        "api_ms": round(median(api for api, _ in pairs) * 1000, 3),
        "bare_ms": round(median(plain for _, plain in pairs) * 1000, 3),
        "ratio": round(median(api / plain for api, plain in pairs), 2),
    }


def main() -> int:
    parser = argparse.ArgumentParser(description="compare a warm call of the HTTP API with a bare handler")
    parser.add_argument("--repeat", type=int, default=7, help="rounds; the figures are medians (default 7)")
    parser.add_argument("--calls", type=int, default=100, help="calls in each round (default 100)")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments = parser.parse_args()
    logging.getLogger("holdfast").setLevel(logging.ERROR)
    figures = measure(arguments.repeat, arguments.calls)
    if arguments.output == "json":
        print(json.dumps(figures, indent=2))
        return 0
    table = Table("figure", "value", title="listing clusters through the HTTP API")
    for name, value in figures.items():
        table.add_row(name, str(value))
    Console().print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main())
