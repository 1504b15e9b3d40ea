"""The object stores that a benchmark can run against."""

import contextlib
import sys
import uuid
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from typing import Any

import boto3

from bench.problem import BenchError
from builders.ceph import CephError, CephGateway, ceph_gateway
from builders.embedded import bare_localstack
from holdfast.adapters.storage.s3_client import Checksums, s3_client
from holdfast.models.storage import StorageSpec

REGION = "eu-central-1"


@cache
def _session(access_key: str, secret_key: str) -> boto3.Session:
    """Share one session, as a function does. Each loads its own copy of botocore's service models."""
    return boto3.Session(aws_access_key_id=access_key, aws_secret_access_key=secret_key, region_name=REGION)


@dataclass(frozen=True)
class Target:
    """A bucket and its store, in a form that can be passed to a child process."""

    name: str
    url: str
    checksums: Checksums
    access_key: str = "test"
    secret_key: str = "test"  # noqa: S105 - the emulators' default
    bucket: str = ""

    def client(self) -> Any:
        session = _session(self.access_key, self.secret_key)
        return s3_client(session, StorageSpec(checksums=self.checksums), endpoint_url=self.url)

    @property
    def environment(self) -> dict[str, str]:
        """Return the settings that point the AWS CLI at this store."""
        no_checksums = {
            "AWS_REQUEST_CHECKSUM_CALCULATION": "when_required",
            "AWS_RESPONSE_CHECKSUM_VALIDATION": "when_required",
        }
        return {
            "AWS_ENDPOINT_URL": self.url,
            "AWS_ACCESS_KEY_ID": self.access_key,
            "AWS_SECRET_ACCESS_KEY": self.secret_key,
            "AWS_DEFAULT_REGION": REGION,
            **(no_checksums if self.checksums == "none" else {}),
        }


@contextlib.contextmanager
def store(name: str, folder: Path) -> Iterator[Target]:
    """Yield a new bucket. `name` is "ceph", "localstack", or the URL of an S3 server that accepts the key "test"."""
    if name == "ceph":
        with _ceph(folder / "ceph") as gateway:
            user = gateway.new_user("bench")
            yield with_bucket(Target(name, gateway.plain_url, "none", user.access_key, user.secret_key))
    elif name == "localstack":
        with bare_localstack(folder / "localstack", _log) as url:
            yield with_bucket(Target(name, url, "sha256"))
    else:
        yield with_bucket(Target("url", name, "sha256"))


def with_bucket(target: Target) -> Target:
    """Return the same store with a new bucket."""
    bucket = f"bench-{uuid.uuid4().hex[:10]}"
    location = {} if target.name == "ceph" else {"CreateBucketConfiguration": {"LocationConstraint": REGION}}
    target.client().create_bucket(Bucket=bucket, **location)
    return replace(target, bucket=bucket)


@contextlib.contextmanager
def _ceph(folder: Path) -> Iterator[CephGateway]:
    try:
        with ceph_gateway(folder, memory_mb=6144) as gateway:
            yield gateway
    except CephError as error:
        raise BenchError(str(error)) from error


def _log(line: str) -> None:
    """Print to standard error, because standard output is for the results."""
    print(line, file=sys.stderr)
