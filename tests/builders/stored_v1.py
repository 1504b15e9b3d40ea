"""Data written by the first release's own code, loaded into the current services."""

import gzip
import json
from base64 import b64decode
from pathlib import Path
from typing import Any

from builders.moto_aws import TABLE, create_table, moto_aws
from builders.services import MemoryServices, services_with
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.state.dynamodb import DynamoClusters, DynamoRuns

STORED: dict[str, Any] = json.loads(
    gzip.decompress((Path(__file__).parents[1] / "data/stored-v1.json.gz").read_bytes())
)
CLUSTER, BACKUP, RESTORE = "prod-1", STORED["backup"], STORED["restore"]


def body_of(key: str) -> bytes:
    body = STORED["objects"][key]
    return body.encode() if isinstance(body, str) else b64decode(body["base64"])


def stored_services() -> MemoryServices:
    """Return services with that release's bucket and table, read through the current adapters."""
    services = services_with()
    services.signing = Signing(None, (b64decode(STORED["public_key"]),))
    for key in STORED["objects"]:
        services.bucket.put(key, body_of(key))
    with moto_aws() as client:
        table = client("dynamodb")
        create_table(table)
        for item in STORED["items"]:
            table.put_item(TableName=TABLE, Item=item)
        (spec,), unreadable = DynamoClusters(table, TABLE).readable()
        assert not unreadable
        services.clusters.put(spec, replace=True)
        for record in DynamoRuns(table, TABLE).list(CLUSTER, 10):
            services.runs.open(record)
    return services
