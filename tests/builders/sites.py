"""The S3 services that can store backups, for tests that run against each of them."""

import json
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import boto3

from builders.ceph import CephGateway, CephUser
from builders.presigned_urls import PresignedStore, over_client, over_http
from builders.s3_server import SESSION, client_of, new_bucket
from builders.sessions import new_session
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_client import Checksums

REGION = "us-east-1"


@dataclass(frozen=True)
class Site:
    """One service as one user sees it. `checksums` is what it supports, and `ca_file` is the CA for an https `url`."""

    name: str
    url: str
    session: boto3.Session
    checksums: Checksums
    ca_file: Path | None = None

    def client(self, **options: Any) -> Any:
        settings = {"checksums": self.checksums, "session": self.session, "ca_file": self.ca_file} | options
        return client_of(self.url, **settings)

    def bucket(self, *, versioned: bool = False, locks: bool = False) -> S3Bucket:
        """Create a bucket."""
        client = self.client()
        name = new_bucket(client, versioned=versioned, locks=locks)
        # Among these services, the one without checksums also ignores conditional puts.
        return S3Bucket(client, name, checksums=self.checksums, conditional_puts=self.checksums == "sha256")

    def bucket_with_grants(self, *, versioned: bool = False) -> PresignedStore:
        """Create a bucket and return helpers for its presigned URLs."""
        client, ca = self.client(), self.ca_file.read_text() if self.ca_file else ""
        bucket = new_bucket(client, versioned=versioned)
        return over_client(client, bucket, checksums=self.checksums, send=partial(over_http, ca=ca))

    @property
    def keys(self) -> str:
        """The value of this user's `holdfast-store/…` secret."""
        credentials = self.session.get_credentials()
        return json.dumps({"access_key": credentials.access_key, "secret_key": credentials.secret_key})

    def storage(self, **changes: Any) -> dict[str, Any]:
        """Return the `storage:` section of a cluster file for this service. `changes` name buckets and secrets."""
        fields: dict[str, Any] = {"endpoint": self.url, "region": REGION, "attempts": 3, "read_timeout_s": 5}
        if self.ca_file:
            fields["ca"] = self.ca_file.read_text()
        if self.checksums == "none":
            fields |= {"checksums": "none", "conditional_puts": False}
        return fields | changes

    def as_user(self, user: CephUser) -> "Site":
        return replace(self, session=_session(user))


def ceph_site(gateway: CephGateway, user: CephUser) -> Site:
    return Site("ceph", gateway.url, _session(user), "none", gateway.ca_file)


def localstack_site(url: str) -> Site:
    return Site("localstack", url, SESSION, "sha256")


def _session(user: CephUser) -> boto3.Session:
    return new_session(user.access_key, user.secret_key, region=REGION)
