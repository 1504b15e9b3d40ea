"""In-process moto clients, and the resources that the stack would have created."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import Lock
from typing import Any

import boto3
from botocore.config import Config
from moto import mock_aws
from moto.core.config import DefaultConfig

REGION = "eu-central-1"
ACCOUNT = "123456789012"
TABLE = "holdfast"


# Shared by all tests because it caches service models, which take 20 times as long to load as a client to create.
SESSION = boto3.Session(aws_access_key_id="test", aws_secret_access_key="test", region_name=REGION)


@contextmanager
def moto_aws(config: DefaultConfig | None = None) -> Iterator[Callable[[str], Any]]:
    """Yield a client factory. moto's state lasts until the block ends."""
    with mock_aws(config=config):
        yield lambda service: SESSION.client(
            service, config=Config(retries={"mode": "standard", "total_max_attempts": 1})
        )


def create_table(dynamodb: Any) -> None:
    """Create the table as in template.yaml: two string keys, and the local index by_start for listing runs."""
    key = [{"AttributeName": "pk", "KeyType": "HASH"}]
    dynamodb.create_table(
        TableName=TABLE,
        BillingMode="PAY_PER_REQUEST",
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in ("pk", "sk", "started_at")],
        KeySchema=[*key, {"AttributeName": "sk", "KeyType": "RANGE"}],
        LocalSecondaryIndexes=[
            {
                "IndexName": "by_start",
                "KeySchema": [*key, {"AttributeName": "started_at", "KeyType": "RANGE"}],
                "Projection": {"ProjectionType": "ALL"},
            }
        ],
    )


class SerializedClient:
    """A client that serializes its calls. DynamoDB applies writes to an item atomically, but moto does not lock."""

    def __init__(self, client: Any) -> None:
        self._client = client
        self._lock = Lock()

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._client, name)
        if not callable(attribute):
            return attribute

        def call(**arguments: Any) -> Any:
            with self._lock:
                return attribute(**arguments)

        return call


class FailingClient:
    """A client that fails every call with one AWS error, for codes that moto never returns."""

    def __init__(self, client: Any, code: str, status: int = 400, message: str = "on demand") -> None:
        self._error: dict[str, Any] = {
            "Error": {"Code": code, "Message": message},
            "ResponseMetadata": {"HTTPStatusCode": status},
        }
        self.exceptions = client.exceptions

    def __getattr__(self, name: str) -> Any:
        def call(**_: Any) -> Any:
            raise self.exceptions.from_code(self._error["Error"]["Code"])(self._error, name)

        return call
