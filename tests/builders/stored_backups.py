"""A cluster with a real etcd whose backups go to one S3 service through the product's real adapters.

Phases and CLI commands run in this process. LocalStack provides the table, secrets, signing key and notifications.
"""

import json
import uuid
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import cached_property
from typing import Any

from builders.command_line import CliResult, holdfast
from builders.machine import BackupMachine
from builders.moto_aws import TABLE, create_table
from builders.s3_server import SESSION, new_bucket, unfinished_uploads
from builders.sites import Site
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.common.naming import MANIFEST, backup_key, backup_prefix
from holdfast.models.cluster import ClusterSpec
from holdfast.models.retention import RetentionSpec
from holdfast.models.run import Outcome
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast_emulator.etcd_cluster import LocalEtcd

SECRET = "holdfast/interop/etcd"


@dataclass(frozen=True)
class StackResources:
    """A stack's resources other than buckets, and an etcd to back up. `secret` holds its client certificate."""

    url: str
    settings: Settings
    etcd: LocalEtcd
    secret: str = SECRET

    def client(self, service: str) -> Any:
        return SESSION.client(service, endpoint_url=self.url)

    def put_secret(self, name: str, value: str) -> None:
        self.client("secretsmanager").create_secret(Name=name, SecretString=value)

    def with_etcd(self, etcd: LocalEtcd, secret: str) -> "StackResources":
        """Return the same stack with another etcd."""
        tls = {name: getattr(etcd.tls, name).get_secret_value() for name in ("ca", "cert", "key")}
        self.put_secret(secret, json.dumps(tls))
        return replace(self, etcd=etcd, secret=secret)


def create_stack_resources(etcd: LocalEtcd, url: str) -> StackResources:
    """Create the resources in the LocalStack at `url`. moto will not do, because its KMS signs the wrong digest."""
    resources = StackResources(url, Settings(), etcd)
    create_table(resources.client("dynamodb"))
    key = resources.client("kms").create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["Arn"]
    topic = resources.client("sns").create_topic(Name="holdfast")["TopicArn"]
    stack = {"snapshots_bucket": "of-the-stack", "secrets_bucket": "of-the-stack-too"}
    settings = Settings(table=TABLE, topic_arn=topic, signing_key_arn=key, **stack)
    return replace(resources, settings=settings).with_etcd(etcd, SECRET)


@dataclass(frozen=True)
class StoredCluster:
    """One cluster, its two buckets (versioned, with Object Lock), and the bucket owner's `client`."""

    stack: StackResources
    site: Site
    spec: ClusterSpec
    client: Any

    @cached_property
    def services(self) -> AwsServices:
        return AwsServices(self.stack.settings, SESSION, self.stack.url)

    @property
    def cluster(self) -> str:
        return self.spec.id

    @property
    def snapshots(self) -> str:
        return str(self.spec.storage and self.spec.storage.bucket)

    @property
    def secrets(self) -> str:
        return str(self.spec.storage and self.spec.storage.secrets_bucket)

    def as_seen_by(self, other: Site) -> "StoredCluster":
        """Put another user's keys in the secret, and return the cluster as that user sees it."""
        name = str(self.spec.storage and self.spec.storage.credentials)
        self.stack.client("secretsmanager").put_secret_value(SecretId=name, SecretString=other.keys)
        return replace(self, site=other)

    def backup(
        self,
        at: datetime | None = None,
        *,
        on_phase: Callable[[str], None] = lambda _: None,
        on_wait: Callable[[int], None] = lambda _: None,
    ) -> Outcome:
        """Run a backup. `at` is the scheduled time, which becomes the backup's time."""
        machine = BackupMachine(self.services, on_phase=on_phase, on_wait=on_wait)
        return machine.execute(self.cluster, at or datetime.now(UTC))

    def holdfast(self, *arguments: str) -> CliResult:
        return holdfast(*arguments, "-o", "json", services=self.services)

    def list_backups(self) -> list[Any]:
        """Return the backups that `holdfast backup list` shows."""
        result = self.holdfast("backup", "list", self.cluster)
        assert result.code == 0, result.stderr
        return list(result.value["backups"])

    def stored_keys(self) -> list[str]:
        """Return the keys of all objects in the snapshots bucket."""
        return [info.key for info in S3Bucket(self.client, self.snapshots).list("")]

    def keys_of(self, backup: str) -> list[str]:
        return [info.key for info in self.services.reader.list(backup_prefix(self.cluster, backup))]

    def manifest_key(self, backup: str) -> str:
        return backup_key(self.cluster, backup, MANIFEST)

    def protections(self, backup: str) -> list[Any]:
        """Return the holds and locks that `holdfast backup show` reports."""
        return list(self.holdfast("backup", "show", self.cluster, backup).value["locks"])

    def with_rule(self, **retention: Any) -> "StoredCluster":
        """Change the cluster's retention rule."""
        spec = self.spec.model_copy(update={"retention": RetentionSpec.model_validate(retention)})
        self.services.clusters.put(spec, replace=True)
        return replace(self, spec=spec)

    def versions(self, prefix: str) -> list[str]:
        """Return each key below the prefix, once per version and delete marker."""
        pages = self.client.get_paginator("list_object_versions").paginate(Bucket=self.snapshots, Prefix=prefix)
        return [
            entry["Key"] for page in pages for kind in ("Versions", "DeleteMarkers") for entry in page.get(kind, ())
        ]

    def unfinished_uploads(self) -> list[str]:
        return unfinished_uploads(self.client, self.snapshots)


def register_cluster(
    stack: StackResources, site: Site, *, storage: dict[str, Any] | None = None, **changes: Any
) -> StoredCluster:
    """Register a cluster with new buckets.

    `changes` are top-level fields of its file, and `storage` adds storage options.
    """
    client, cluster = site.client(), f"c-{uuid.uuid4().hex[:8]}"
    snapshots, secrets = (new_bucket(client, locks=True) for _ in range(2))
    credentials = {
        "credentials": f"holdfast-store/{cluster}",
        "secrets_credentials": f"holdfast-store-secrets/{cluster}",
    }
    for name in credentials.values():
        stack.put_secret(name, site.keys)
    fields: dict[str, Any] = {
        "id": cluster,
        "driver": "kubeadm",
        "transport": {"kind": "etcd", "endpoints": list(stack.etcd.endpoints), "credentials": stack.secret},
        "storage": site.storage(bucket=snapshots, secrets_bucket=secrets, **credentials, **(storage or {})),
    }
    stored_cluster = StoredCluster(stack, site, ClusterSpec.model_validate(fields | changes), client)
    stored_cluster.services.clusters.put(stored_cluster.spec, replace=True)
    return stored_cluster
