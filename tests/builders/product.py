"""The product's template on the embedded stack with IAM enforced, and a real three-member etcd."""

import json
import uuid
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import boto3

from builders import embedded
from builders.real_etcd import real_snapshot
from builders.sessions import new_session
from builders.waiting import wait_for
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.cluster import ClusterSpec
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast_emulator.etcd_cluster import LocalEtcd
from holdfast_emulator.stack import StackInfo

TEMPLATE = embedded.PROJECT / "template.yaml"
# A first backup cold-starts seven functions, and on a busy machine each of them takes 20 seconds.
DEADLINE_S = 400
_CLIENTS: dict[tuple[str, str], Any] = {}


@dataclass
class Product:
    info: StackInfo
    etcd: LocalEtcd
    services: AwsServices
    iam_log: Path

    def client(self, service: str) -> Any:
        return client_on(self.info, service)

    @property
    def session(self) -> boto3.Session:
        return session_of(self.info)

    @property
    def bucket(self) -> str:
        return self.info.outputs["SnapshotsBucket"]

    def apply(self, cluster_id: str, **changes: Any) -> ClusterSpec:
        """Register the local etcd under this id, with its client certificate in Secrets Manager."""
        secret = f"holdfast/{cluster_id}/etcd"
        tls = self.etcd.tls
        value = {name: getattr(tls, name).get_secret_value() for name in ("ca", "cert", "key")}
        self.client("secretsmanager").create_secret(
            Name=secret, SecretString=json.dumps(value), KmsKeyId=self.info.outputs["SecretsKeyArn"]
        )
        transport = {"kind": "etcd", "endpoints": list(self.etcd.endpoints), "credentials": secret}
        fields: dict[str, Any] = {"id": cluster_id, "driver": "kubeadm", "transport": transport}
        spec = ClusterSpec.model_validate(fields | changes)
        apply_cluster(self.services, spec)
        return spec

    def start(self, payload: str, name: str = "") -> str:
        """Start the state machine as the console does, and return the execution's ARN."""
        started = self.client("stepfunctions").start_execution(
            stateMachineArn=self.info.outputs["StateMachineArn"], name=name or f"console-{uuid.uuid4()}", input=payload
        )
        return str(started["executionArn"])

    def wait_for_end(self, execution: str) -> dict[str, Any]:
        def ended() -> dict[str, Any] | None:
            described = self.client("stepfunctions").describe_execution(executionArn=execution)
            return None if described["status"] == "RUNNING" else dict(described)

        return wait_for(ended, f"the end of {execution}", DEADLINE_S)

    def run(self, cluster_id: str) -> dict[str, Any]:
        return self.wait_for_end(self.start(json.dumps({"cluster": cluster_id})))

    def unfinished_uploads(self, cluster_id: str) -> list[str]:
        response = self.client("s3").list_multipart_uploads(Bucket=self.bucket, Prefix=f"{cluster_id}/")
        return [upload["Key"] for upload in response.get("Uploads", [])]


def session_of(info: StackInfo) -> boto3.Session:
    environment = info.environment
    return new_session(environment["AWS_ACCESS_KEY_ID"], environment["AWS_SECRET_ACCESS_KEY"], region=info.region)


def client_on(info: StackInfo, service: str) -> Any:
    """Return the stack's shared client of a service: tests poll, and a new client costs more than a call."""
    if (info.stack_id, service) not in _CLIENTS:
        _CLIENTS[info.stack_id, service] = session_of(info).client(service, endpoint_url=info.endpoint)
    return _CLIENTS[info.stack_id, service]


def product_on(info: StackInfo, etcd: LocalEtcd, iam_log: Path) -> Product:
    services = AwsServices(Settings.from_outputs(info.outputs), session_of(info), info.endpoint)
    return Product(info, etcd, services, iam_log)


def etcd_from_real_snapshot(folder: Path) -> LocalEtcd:
    snapshot = folder / "source.db"
    snapshot.write_bytes(real_snapshot("a"))
    return LocalEtcd.start(folder / "etcd", snapshot=snapshot)


def now() -> datetime:
    return datetime.now(UTC)
